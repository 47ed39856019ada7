//! A member answers a client only while the session is safe from expiry.

use zk_wire::header::xid;
use zk_wire::request::{ReconfigRequest, encode_create, encode_path_watch, flags};
use zk_wire::{Acl, Code, Op};

use super::testbed::TestEnsemble;
use crate::config::LocalSessionMode;
use crate::ids::ConnId;
use crate::zab::packet::kind;

const CLIENT: ConnId = ConnId(1);
const TIMEOUT_MS: i32 = 6_000;
/// How long a client trusts its session after a reply.
const TRUST_MS: i64 = 4_000;

/// Goal: a reply renews the session, even if its client has been silent while it waited.
/// Method: only the client's own server has a stalled disk, so the wait does not renew the session.
#[test]
fn a_session_outlives_a_late_reply() {
    for sid in [1, 3] {
        let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
            config.ensemble.as_mut().unwrap().sync_ticks = 20;
            // No server has cache space to apply transactions before they are on its disk.
            config.cache_bytes_max = 1;
        });
        let session = bed.open_session(sid, CLIENT, TIMEOUT_MS);
        bed.slow.insert(sid);
        bed.send_create(sid, CLIENT, "/a", 0);
        bed.advance_time(9_000);
        assert!(bed.client(sid, CLIENT).replies.is_empty());

        bed.resume_disk(sid);
        assert_eq!(bed.client(sid, CLIENT).replies.len(), 1, "{}", bed.logs());
        bed.advance_time(TRUST_MS);
        assert!(bed.replica(2).knows_session(session), "server {sid}: {}", bed.logs());
    }
}

/// Goal: the limit of 64 MiB applies to the output that is delayed at one time.
/// Method: the client of a follower is idle until its lease is too short, and then reads 1 MB
/// values.
#[test]
fn delayed_replies_are_limited_until_they_are_sent() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.request(2, Op::CREATE, |out| {
        encode_create(out, "/large", Some(&vec![0; 1_000_000]), &Acl::open(), 0, None);
    });
    bed.open_session(1, CLIENT, TIMEOUT_MS);
    let mut read = Vec::new();
    encode_path_watch(&mut read, "/large", false);

    for (reads, replies_total, is_closed) in [(35, 35, false), (35, 70, false), (70, 70, true)] {
        bed.advance_time(3_000);
        let replies_before = bed.client(1, CLIENT).replies.len();
        for xid in 1..=reads {
            bed.send(1, CLIENT, xid, Op::GET_DATA, &read);
        }
        assert_eq!(bed.client(1, CLIENT).replies.len(), replies_before);
        assert!(bed.nodes[&1].paused.contains(&CLIENT));

        bed.deliver();
        let client = bed.client(1, CLIENT);
        assert_eq!((client.replies.len(), client.closed), (replies_total, is_closed));
    }
}

#[test]
fn a_connection_is_resumed_although_a_request_ended_during_the_delay() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, TIMEOUT_MS);
    bed.advance_time(3_000);
    // The follower refuses these malformed requests itself.
    bed.send(1, CLIENT, 1, Op::CREATE, &[]);
    bed.send(1, CLIENT, 2, Op::CREATE, &[]);
    assert!(bed.nodes[&1].paused.contains(&CLIENT));
    bed.deliver();
    assert_eq!(bed.client(1, CLIENT).replies.len(), 2);
    assert!(bed.nodes[&1].paused.is_empty());
}

/// Goal: the client has time to find the next leader, even if the old one keeps its role for long.
#[test]
fn a_client_is_disconnected_if_its_lease_is_not_renewed() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.ensemble.as_mut().unwrap().sync_ticks = 20;
    });
    bed.open_session(3, CLIENT, TIMEOUT_MS);
    bed.delayed.insert(3);
    bed.advance_time(2_500);
    bed.send(3, CLIENT, 1, Op::PING, &[]);
    bed.advance_time(TRUST_MS + 100 - 2_500);
    let client = bed.client(3, CLIENT);
    assert!(client.closed && client.replies.is_empty(), "{client:?}");
}

/// Goal: delayed replies wait for one round trip, and never for a timer.
/// Method: the clock jumps beyond the leases without any tick, and then stands still.
#[test]
fn an_outdated_lease_is_renewed_at_once() {
    for (voters, sid) in [(1, 1), (3, 1), (3, 3)] {
        let mut bed = TestEnsemble::of(&Vec::from_iter(1..=voters));
        let conns = [CLIENT, ConnId(2)];
        for conn in conns {
            bed.open_session(sid, conn, TIMEOUT_MS);
        }
        bed.advance_time(500);
        bed.now.mono_ms += 2_500;
        for conn in conns {
            bed.send_ping(sid, conn);
            bed.deliver();
            assert_eq!(bed.results(sid, conn), [(xid::PING, Code::OK)], "{sid} of {voters}");
        }
    }
}

#[test]
fn a_short_lease_delays_neither_longer_leases_nor_local_sessions() {
    let [long, local] = [2, 3].map(ConnId);
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.local_sessions = LocalSessionMode::Upgraded;
    });
    for (conn, timeout_ms) in [(CLIENT, TIMEOUT_MS), (long, 20_000)] {
        bed.open_session(1, conn, timeout_ms);
        bed.send_create(1, conn, "/upgraded", flags::EPHEMERAL);
    }
    bed.open_session(1, local, TIMEOUT_MS);
    bed.advance_time(3_000);
    for (conn, is_answered) in [(CLIENT, false), (long, true), (local, true)] {
        bed.send_ping(1, conn);
        assert_eq!(bed.results(1, conn).contains(&(xid::PING, Code::OK)), is_answered, "{conn:?}");
    }
}

/// Goal: an elected leader renews no lease before it serves, because the end of the session may be
/// in its log, waiting to be committed.
/// Method: an idle client removes the leader. Its server answers in the step that elects it.
#[test]
fn a_successor_answers_an_idle_client_only_once_it_has_a_quorum() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, TIMEOUT_MS);
    bed.advance_time(3_000);
    let mut body = Vec::new();
    ReconfigRequest { joining: None, leaving: Some("3".into()), members: None, config_id: -1 }
        .encode(&mut body);
    bed.slow.insert(1);
    bed.send(1, CLIENT, 1, Op::RECONFIG, &body);
    bed.deliver();

    bed.delayed.insert(2);
    bed.resume_disk(1);
    assert_eq!(bed.count_lines(1, "elected leader=1"), 1, "{}", bed.logs());
    assert_eq!(bed.results(1, CLIENT), []);

    bed.release(2);
    bed.advance_time(200);
    assert_eq!(bed.results(1, CLIENT), [(1, Code::OK)], "{}", bed.logs());
}

/// Returns an ensemble in which server 1 delays the reply to a ping.
fn with_delayed_ping() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, TIMEOUT_MS);
    bed.advance_time(3_000);
    bed.send_ping(1, CLIENT);
    assert_eq!(bed.results(1, CLIENT), []);
    bed
}

#[test]
fn a_final_reply_needs_no_lease_and_follows_the_delayed_ones() {
    let mut bed = with_delayed_ping();
    bed.send(1, CLIENT, 1, Op(9_999), &[]);
    assert_eq!(bed.results(1, CLIENT), [(xid::PING, Code::OK), (1, Code::UNIMPLEMENTED)]);
}

#[test]
fn a_connection_that_is_closed_without_a_reply_loses_its_delayed_output() {
    let mut bed = with_delayed_ping();
    bed.begin_closing(1, CLIENT);
    bed.advance_time(100);
    assert_eq!(bed.results(1, CLIENT), []);
}

/// Goal: a client never receives a reply that follows a discarded one.
/// Method: one step answers a read that exceeds the limit, another client, and a later write.
#[test]
fn no_reply_follows_an_overflow_of_the_delayed_output() {
    let other = ConnId(2);
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.cache_bytes_max = 1);
    bed.create_sized(2, "/large", 1_000_000);
    let sessions = [CLIENT, other].map(|conn| bed.open_session(1, conn, TIMEOUT_MS));
    bed.advance_time(3_000);
    bed.delayed.insert(3);
    bed.slow.insert(1);
    (0..67).for_each(|_| bed.send_read(1, CLIENT, Op::GET_DATA, "/large", false));

    for (conn, session) in [(CLIENT, sessions[0]), (other, sessions[1]), (CLIENT, sessions[0])] {
        bed.send_create(1, conn, "/missing/child", 0);
        bed.send_read(1, conn, Op::GET_DATA, "/large", false);
        let zxid = bed.replica(1).status().logged.next().unwrap();
        bed.inject_proposal(1, zxid, (session, 1), Op::ERROR, &Code::NO_NODE.0.to_be_bytes());
        bed.inject_packet(1, kind::COMMIT, zxid, None);
    }
    assert!(!bed.client(1, CLIENT).closed);
    bed.resume_disk(1);
    assert!(bed.client(1, CLIENT).closed);
    assert_eq!(bed.results(1, CLIENT), []);
}

/// Goal: a dead client does not keep its locks for as long as its server's disk is stalled.
#[test]
fn a_silent_session_expires_although_its_write_waits_for_the_local_disk() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.ensemble.as_mut().unwrap().sync_ticks = 20;
        config.cache_bytes_max = 1;
    });
    let session = bed.open_session(1, CLIENT, TIMEOUT_MS);
    bed.slow.insert(1);
    bed.send_create(1, CLIENT, "/a", 0);
    bed.advance_time(TRUST_MS + i64::from(TIMEOUT_MS) + 2_000);
    assert!(!bed.replica(3).knows_session(session));
}
