//! A session's order holds across its connections.
//!
//! Method: a write is held up by a slow disk or a held packet, and its session connects again with the same
//! xid. Server 3 leads.

use zk_wire::connect::{ConnectRequest, session_password};
use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op, Writer};

use super::extra_client::ExtraClient;
use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::ids::ConnId;
use crate::members::Sid;
use crate::zab::message::ExtensionMessage;

const OLD: ConnId = ConnId(1);
const NEW: ConnId = ConnId(2);

fn connect(bed: &mut TestEnsemble, sid: Sid, conn: ConnId, session_id: i64) {
    let password = session_password(session_id);
    let request = ConnectRequest { session_id, password: Some(&password), ..NEW_SESSION };
    bed.connect_client(sid, conn, &request);
    bed.deliver();
}

fn guest(bed: &TestEnsemble, sid: Sid, conn: ConnId) -> &ExtraClient {
    &bed.nodes[&sid].extra_clients[&conn]
}

fn open(sid: Sid) -> (TestEnsemble, i64) {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    connect(&mut bed, sid, OLD, 0);
    let session = guest(&bed, sid, OLD).connect_response.as_ref().unwrap().session_id;
    (bed, session)
}

fn create(bed: &mut TestEnsemble, sid: Sid, conn: ConnId, path: &str) {
    let mut body = Vec::new();
    encode_create(&mut body, path, None, &Acl::open(), 0, None);
    bed.send(sid, conn, 1, Op::CREATE, &body);
    bed.deliver();
}

fn codes(bed: &TestEnsemble, sid: Sid, conn: ConnId) -> Vec<Code> {
    guest(bed, sid, conn).replies.iter().map(|reply| reply.code).collect()
}

#[test]
fn a_returning_client_sees_its_write_and_gets_its_own_reply() {
    for (from, to) in [(3, 1), (1, 3), (1, 2), (1, 1), (3, 3)] {
        let (mut bed, session) = open(from);
        bed.slow.insert(to);
        create(&mut bed, from, OLD, "/a");
        connect(&mut bed, to, NEW, session);
        let mut exists = Vec::new();
        exists.put_string("/a");
        exists.put_boolean(false);
        bed.send(to, NEW, 7, Op::EXISTS, &exists);
        create(&mut bed, to, NEW, "/no/parent");
        bed.resume_disk(to);
        assert_eq!(codes(&bed, to, NEW), [Code::OK, Code::NO_NODE], "from {from} to {to}");
    }
}

#[test]
fn a_leader_lets_a_returning_client_in_only_when_a_quorum_still_follows_it() {
    let (mut bed, session) = open(1);
    bed.delayed.extend([1, 2]);
    connect(&mut bed, 3, NEW, session);
    create(&mut bed, 3, NEW, "/a");
    assert!(guest(&bed, 3, NEW).connect_response.is_none());
    bed.release(2);
    assert_eq!(codes(&bed, 3, NEW), [Code::OK]);
}

#[test]
fn the_earlier_connection_gets_no_reply_of_the_later_one() {
    for to in [2, 3] {
        let (mut bed, session) = open(1);
        bed.delayed.insert(1);
        connect(&mut bed, to, NEW, session);
        create(&mut bed, to, NEW, "/a");
        create(&mut bed, 1, OLD, "/no/parent");
        bed.release(1);
        assert_eq!((codes(&bed, 1, OLD), codes(&bed, to, NEW)), (vec![], vec![Code::OK]));
        assert!(guest(&bed, 1, OLD).closed);
    }
}

#[test]
fn a_late_write_is_refused_also_when_the_client_has_left_the_leader_again() {
    let (mut bed, session) = open(1);
    bed.delayed.insert(1);
    connect(&mut bed, 3, NEW, session);
    bed.step(3, crate::event::Event::ClientClosed { conn: NEW });
    create(&mut bed, 1, OLD, "/late");
    bed.release(1);
    assert!(!bed.has(3, "/late"));
}

#[test]
fn only_the_later_of_two_concurrent_handshakes_keeps_the_session() {
    let (mut bed, session) = open(2);
    bed.resume_session(1, OLD, session);
    bed.resume_session(1, NEW, session);
    bed.deliver();
    assert!(guest(&bed, 1, OLD).closed);
    assert!(guest(&bed, 1, NEW).connect_response.is_some() && !guest(&bed, 1, NEW).closed);
}

/// Goal: a read on the old connection cannot show writes that the client sends later on the new one.
#[test]
fn a_long_listing_on_a_connection_whose_session_has_moved_is_answered_at_once() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.listed_at_once_max = 1);
    let conn = ConnId(1);
    let session = bed.open_session(1, conn, 20_000);
    bed.create(2, "/a");
    bed.resume_session(2, conn, session);
    bed.deliver();
    for (sid, replies) in [(1, 1), (2, 0)] {
        bed.send_read(sid, conn, Op::GET_CHILDREN, "/", false);
        assert_eq!(bed.results(sid, conn).len(), replies, "server {sid}");
    }
}

/// Method: the leader's packets are recorded instead of delivered.
#[test]
fn a_move_is_announced_to_every_learner_except_the_one_that_resumes_the_session() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let session = bed.open_session(2, ConnId(1), 20_000);
    bed.resume_session(1, ConnId(1), session);
    let learners = bed.replica(3).overview().unwrap().learners;
    assert_eq!(learners.len(), 2);
    for learner in &learners {
        bed.links.remove(&(3, learner.peer));
    }
    bed.deliver();

    let moved = ExtensionMessage::Moved(session).encode();
    for learner in &learners {
        let sent = &bed.nodes[&3].unlinked_output[&learner.peer];
        let is_told = sent.windows(moved.len()).any(|bytes| bytes == moved);
        assert_eq!(is_told, learner.sid == 2, "server {}", learner.sid);
    }
}
