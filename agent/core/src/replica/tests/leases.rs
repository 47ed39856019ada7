//! A member answers a client only while the session is safe from expiry.

use zk_wire::request::{encode_create, encode_path_watch};
use zk_wire::{Acl, Op};

use super::testbed::TestEnsemble;
use crate::ids::ConnId;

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
