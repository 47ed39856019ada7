//! A stopping server hands over only what the next process can continue.
//!
//! Method: the client is connected to server 1, and server 3 leads.

use zk_wire::header::xid;
use zk_wire::request::{encode_path, encode_path_watch};
use zk_wire::{Code, Op, Zxid};

use super::standalone::{StandaloneDriver, TIMEOUT_MS};
use super::testbed::TestEnsemble;
use crate::config::Config;
use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::ConnId;
use crate::leader_command::LeaderCommand;
use crate::load::StateLoader;
use crate::replica::{Replica, saved_identities};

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

/// Returns the header and the connection's state from a standalone server that stops.
fn stop(old: &mut StandaloneDriver) -> (Vec<u8>, Vec<u8>) {
    old.step(Event::HandingOver);
    let mut conn = Vec::new();
    old.replica.hand_over_conn(old.now, CLIENT, &mut conn).unwrap();
    (old.replica.hand_over(old.now.mono_ms).unwrap(), conn)
}

/// Starts the next process from the log and the keys of `old`, and lets it adopt the connection.
fn adopt(old: &StandaloneDriver, head: &[u8], conn: &[u8]) -> StandaloneDriver {
    let config = Config { session_keys: old.session_keys, ..old.replica.config().clone() };
    let mut loader = StateLoader::new(&config);
    for (zxid, txn) in &old.log {
        loader.replay_txn(*zxid, txn).unwrap();
    }
    let mut new = StandaloneDriver::new(config.clone());
    new.replica = Replica::new(config, loader.finish(), new.now);
    new.step(Event::ConnectionsAdopted { head, conns: &[(CLIENT, conn)] });
    new
}

/// Method: change one number in the header at a time.
#[test]
fn clients_are_adopted_only_with_the_state_that_they_have_seen_on_this_boot() {
    const APPLIED: usize = 0;
    const DIGEST: usize = 2;
    const CONFIRMED: usize = 4;
    const STOPPED: usize = 5;
    let mut old = StandaloneDriver::new(Config::default());
    old.connect(CLIENT.0);
    let (head, conn) = stop(&mut old);
    let now_ms = old.now.mono_ms;
    for (field, value, is_adopted) in [
        (APPLIED, 1, true),
        (APPLIED, 0, false),
        (APPLIED, 2, false),
        (APPLIED, 1 << 32, false),
        (DIGEST, 7, false),
        (CONFIRMED, now_ms, true),
        (CONFIRMED, now_ms + 1, false),
        (STOPPED, now_ms + 1, false),
        (STOPPED, -1, false),
    ] {
        let mut head = head.clone();
        head[1 + 8 * field..][..8].copy_from_slice(&i64::to_be_bytes(value));
        let new = adopt(&old, &head, &conn);
        assert_eq!(new.closed.is_empty(), is_adopted, "field {field} is {value}");
    }
}

#[test]
fn a_member_continues_at_a_later_zxid_only_if_that_begins_an_epoch_that_it_has_entered() {
    for (applied, last_txn, is_adopted) in [
        (Zxid::new(2, 0), Zxid::new(1, 1), true),
        (Zxid::new(2, 0), Zxid::new(1, 2), false),
        (Zxid::new(2, 1), Zxid::new(1, 1), false),
        (Zxid::new(3, 0), Zxid::new(1, 1), false),
        (Zxid::new(1, 0), Zxid::new(1, 1), false),
    ] {
        let mut bed = connected();
        bed.command(1, &LeaderCommand::TransferLeadership(1)).unwrap();
        bed.advance_time(500);
        let (mut head, conn) = hand_over(&mut bed).unwrap();
        head[1..17]
            .copy_from_slice([applied, last_txn].map(|zxid| zxid.0.to_be_bytes()).as_flattened());
        bed.crash(1);
        bed.start(1);
        bed.step(1, Event::ConnectionsAdopted { head: &head, conns: &[(CLIENT, &conn[..])] });
        assert_eq!(
            bed.replica(1).conn_status(CLIENT).is_some(),
            is_adopted,
            "{applied} {last_txn}"
        );
    }
}

#[test]
fn a_handover_needs_a_leader_and_a_hold_that_outlasts_the_restart() {
    for (hold_ms, can) in [(299, false), (300, true)] {
        let driver = StandaloneDriver::new(Config { hold_ms, ..Config::default() });
        assert_eq!(driver.replica.can_hand_over(driver.now), can);
    }

    let mut bed = connected();
    (2..=3).for_each(|sid| bed.crash(sid));
    for (waited_ms, can) in [(100, true), (5_000, false)] {
        bed.advance_time(waited_ms);
        let now = bed.now;
        assert_eq!(bed.replica(1).can_hand_over(now), can);
    }
}

#[test]
fn the_state_of_a_connection_names_its_session_and_identities() {
    let mut old = StandaloneDriver::new(Config::default());
    let session = old.connect(CLIENT.0);
    old.step(Event::ClientLoggedIn { conn: CLIENT, user: "ann" });
    let ids = old.replica.conn_status(CLIENT).unwrap().ids.to_vec();
    let (head, conn) = stop(&mut old);
    assert_eq!(saved_identities(&conn).unwrap(), (session, ids.clone()));
    assert_eq!(adopt(&old, &head, &conn).replica.conn_status(CLIENT).unwrap().ids, ids);
}

/// Goal: only a connection from a release without keys brings back the formula. Its client keeps
/// that connection for a third of its timeout.
#[test]
fn an_adopted_connection_keeps_its_key() {
    for has_key in [true, false] {
        let config = Config { may_use_session_key: true, ..Config::default() };
        let mut old = StandaloneDriver::new(config);
        old.connect(CLIENT.0);
        let (head, conn) = stop(&mut old);
        let mut new = adopt(&old, &head, &conn[..conn.len() - if has_key { 0 } else { 8 }]);
        assert_eq!(new.replica.passwords().is_changing(), !has_key);
        new.advance_time(TIMEOUT_MS / 3);
        assert_eq!(new.closed, []);
        new.advance_time(200);
        assert_eq!(new.closed.is_empty(), has_key);
    }
}

/// Goal: only the leader decides whether an ensemble accepts passwords that anyone can compute.
#[test]
fn a_member_keeps_its_keys_when_it_adopts_a_connection_without_a_key() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.may_use_session_key = true;
        config.startup_secret = config.session_tag.into();
    });
    bed.advance_time(3_000);
    bed.open_session(1, CLIENT, 20_000);
    let keys = bed.nodes[&1].config.session_keys;
    assert!(keys.accepted().all(|key| key.is_secret()));

    let (head, conn) = hand_over(&mut bed).unwrap();
    bed.crash(1);
    bed.start(1);
    let conns = [(CLIENT, &conn[..conn.len() - 8])];
    bed.step(1, Event::ConnectionsAdopted { head: &head, conns: &conns });
    assert!(bed.replica(1).conn_status(CLIENT).is_some(), "{}", bed.logs());
    assert_eq!(bed.nodes[&1].config.session_keys, keys);
}

#[test]
fn a_server_that_uses_the_formula_begins_no_transition_for_a_connection_without_a_key() {
    let mut old = StandaloneDriver::new(Config::default());
    old.connect(CLIENT.0);
    let (head, conn) = stop(&mut old);
    let new = adopt(&old, &head, &conn[..conn.len() - 8]);
    assert_eq!(new.closed, []);
    assert_eq!(new.replica.passwords().keys, old.session_keys);
}
