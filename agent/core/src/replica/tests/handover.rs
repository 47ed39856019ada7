//! A stopping server hands over only what the next process can continue.
//!
//! Method: the client is connected to server 1, and server 3 leads.

use zk_wire::header::xid;
use zk_wire::request::{encode_path, encode_path_watch};
use zk_wire::{Code, Op};

use super::standalone::StandaloneDriver;
use super::testbed::TestEnsemble;
use crate::config::Config;
use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::ConnId;
use crate::leader_command::LeaderCommand;
use crate::load::StateLoader;
use crate::replica::Replica;

const CLIENT: ConnId = ConnId(1);

fn connected() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, 20_000);
    bed
}

/// Stops server 1, and returns the header and the state of the connection.
fn hand_over(bed: &mut TestEnsemble) -> Result<(Vec<u8>, Vec<u8>), &'static str> {
    bed.step(1, Event::Stopping);
    bed.step(1, Event::HandingOver);
    let now = bed.now;
    let head = bed.replica(1).hand_over(now.mono_ms)?;
    let mut conn = Vec::new();
    bed.replica(1).hand_over_conn(now, CLIENT, &mut conn)?;
    Ok((head, conn))
}

#[test]
fn a_tree_that_is_ahead_of_the_disk_is_not_handed_over() {
    let mut bed = connected();
    bed.slow.insert(1);
    bed.create(2, "/a");
    assert_eq!(hand_over(&mut bed), Err("the last transactions did not reach the disk in time"));
}

#[test]
fn a_connection_that_waits_for_a_sync_is_not_handed_over() {
    let mut bed = connected();
    let mut path = Vec::new();
    encode_path(&mut path, "/");
    bed.send(1, CLIENT, 1, Op::SYNC, &path);
    assert_eq!(hand_over(&mut bed), Err("a request is still in progress"));
}

#[test]
fn a_session_is_adopted_on_only_one_connection() {
    let mut bed = connected();
    let (head, conn) = hand_over(&mut bed).unwrap();
    bed.crash(1);
    bed.start(1);
    let conns = [(CLIENT, &conn[..]), (ConnId(2), &conn[..])];
    bed.step(1, Event::ConnectionsAdopted { head: &head, conns: &conns });
    assert_eq!(bed.count_lines(1, "connections=1 closed=1"), 1, "{}", bed.logs());
}

#[test]
fn a_standalone_server_does_not_adopt_the_clients_of_a_member() {
    let (head, conn) = hand_over(&mut connected()).unwrap();
    let mut driver = StandaloneDriver::new(Config::default());
    let mut effects = Effects::new();
    let event = Event::ConnectionsAdopted { head: &head, conns: &[(CLIENT, &conn[..])] };
    driver.replica.step(driver.now, event, &mut effects);
    let [Effect::Close { conn: CLIENT }, Effect::Log { line, .. }] = &effects.list[..] else {
        panic!("{:?}", effects.list);
    };
    assert!(line.contains("has joined or left an ensemble"), "{line}");
}

#[test]
fn a_connection_is_not_handed_over_if_its_hold_would_end_during_the_restart() {
    let mut bed = connected();
    hand_over(&mut bed).unwrap();
    bed.now.mono_ms += 2_750;
    let now = bed.now;
    let result = bed.replica(1).hand_over_conn(now, CLIENT, &mut Vec::new());
    assert_eq!(result, Err("the restart would take longer than the client can be held"));
}

/// Goal: the zxid does not move back, although the first zxid of an epoch is in no log.
#[test]
fn the_next_process_continues_at_the_start_of_an_epoch_without_transactions() {
    let mut bed = connected();
    bed.command(1, &LeaderCommand::TransferLeadership(1)).unwrap();
    bed.advance_time(500);
    let zxid = bed.replica(1).status().zxid;
    assert_eq!(zxid.counter(), 0, "{}", bed.logs());

    let (head, conn) = hand_over(&mut bed).unwrap();
    bed.crash(1);
    bed.start(1);
    bed.step(1, Event::ConnectionsAdopted { head: &head, conns: &[(CLIENT, &conn[..])] });
    assert_eq!(bed.replica(1).status().zxid, zxid, "{}", bed.logs());
}

#[test]
fn a_standalone_server_serves_adopted_clients_at_once_and_keeps_their_watches() {
    let mut old = StandaloneDriver::new(Config::default());
    old.connect(CLIENT.0);
    old.request(CLIENT.0, 1, Op::EXISTS, |out| encode_path_watch(out, "/a", true));
    old.step(Event::HandingOver);
    let head = old.replica.hand_over(old.now.mono_ms).unwrap();
    let mut conn = Vec::new();
    old.replica.hand_over_conn(old.now, CLIENT, &mut conn).unwrap();

    let mut loader = StateLoader::new(&Config::default());
    for (zxid, txn) in &old.log {
        loader.replay_txn(*zxid, txn).unwrap();
    }
    let mut new = StandaloneDriver::new(Config::default());
    new.replica = Replica::new(Config::default(), loader.finish(), new.now);
    new.step(Event::ConnectionsAdopted { head: &head, conns: &[(CLIENT, &conn[..])] });
    new.create(CLIENT.0, 2, "/a", 0);
    assert_eq!(new.headers(), [(1, xid::NOTIFICATION, 2, Code::OK), (1, 2, 2, Code::OK)]);
}
