//! Tests how watch events interact with the expiry of a silent client's session.

use zk_wire::connect::ConnectRequest;
use zk_wire::header::xid;
use zk_wire::request::{encode_create, encode_path_watch, flags};
use zk_wire::{Acl, Op};

use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::config::LocalSessionMode;
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::Sid;

const LEADER: Sid = 3;
const FOLLOWER: Sid = 1;
const WATCHED: &str = "/watched";

/// Opens a session that watches for the creation of [`WATCHED`].
fn connect_watcher(bed: &mut TestEnsemble, sid: Sid, conn: ConnId, timeout_ms: i32) {
    bed.connect_client(sid, conn, &ConnectRequest { timeout_ms, ..NEW_SESSION });
    bed.deliver();
    let mut body = Vec::new();
    encode_path_watch(&mut body, WATCHED, true);
    bed.send(sid, conn, 1, Op::EXISTS, &body);
    bed.deliver();
}

fn has_event(bed: &TestEnsemble, sid: Sid, conn: ConnId) -> bool {
    let replies = &bed.nodes[&sid].extra_clients[&conn].replies;
    replies.iter().any(|reply| reply.xid == xid::NOTIFICATION)
}

/// Goal: a session whose expiry has been proposed gets no watch event, because the event would make
/// the client trust that session.
///
/// Method: the followers' disks stall while the leader proposes a create and then the expiry. Only
/// the create is committed. A second session with a longer timeout does get the event.
#[test]
fn an_expiring_session_gets_no_watch_event() {
    let [expiring, alive] = [1, 2].map(ConnId);
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(LEADER, "/opens-the-session");
    connect_watcher(&mut bed, LEADER, expiring, 10_000);
    connect_watcher(&mut bed, LEADER, alive, 20_000);
    bed.advance_time(9_800);

    bed.slow.extend([1, 2]);
    bed.create(LEADER, WATCHED);
    let (zxid, _) = *bed.nodes[&LEADER].log.last().unwrap();
    bed.advance_time(1_500);
    assert!(bed.logs().contains("session: expired"), "{}", bed.logs());

    bed.step(FOLLOWER, Event::Durable { zxid });
    bed.advance_time(100);
    assert!(has_event(&bed, LEADER, alive), "{}", bed.logs());
    assert!(!bed.nodes[&LEADER].extra_clients[&expiring].closed);

    bed.resume_disk(FOLLOWER);
    assert!(bed.nodes[&LEADER].extra_clients[&expiring].closed);
    assert!(!has_event(&bed, LEADER, expiring));
}

/// Goal: a watch event does not extend the session of a client that has fallen silent.
///
/// Method: the client's last request upgrades its local session, so the follower never reports that
/// request as activity. The event follows shortly before the timeout.
#[test]
fn a_late_watch_event_does_not_renew_an_upgraded_session() {
    let conn = ConnId(1);
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.local_sessions = LocalSessionMode::Upgraded;
    });
    connect_watcher(&mut bed, FOLLOWER, conn, 10_000);
    bed.advance_time(100);
    let mut body = Vec::new();
    encode_create(&mut body, "/lock", None, &Acl::open(), flags::EPHEMERAL, None);
    bed.send(FOLLOWER, conn, 2, Op::CREATE, &body);
    bed.advance_time(8_000);

    bed.create(LEADER, WATCHED);
    bed.advance_time(500);
    assert!(has_event(&bed, FOLLOWER, conn), "{}", bed.logs());
    assert!(bed.has(LEADER, "/lock"));

    bed.advance_time(3_000);
    assert!(!bed.has(LEADER, "/lock"), "the session has outlived its timeout: {}", bed.logs());
}
