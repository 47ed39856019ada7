//! No request waits for a timer.
//!
//! Timers repeat most of the server's pending work, so a missing wakeup would only show as latency.
//! These tests therefore stop the clock.

use zk_wire::request::{encode_create, encode_path, encode_path_watch, flags};
use zk_wire::{Acl, Code, Op};

use super::testbed::TestEnsemble;
use crate::config::{Config, LocalSessionMode};
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::Sid;

const CLIENT: ConnId = ConnId(1);

/// Runs `test` with a new session on a follower and on the leader of various ensembles.
fn in_every_ensemble(test: fn(&mut TestEnsemble, Sid, i64)) {
    let settings: [fn(&mut Config); 5] = [
        |_| {},
        |config| config.linearizable_reads = true,
        |config| config.hold_ms = 0,
        |config| config.local_sessions = LocalSessionMode::Upgraded,
        |config| config.throttle_requests_max = 1,
    ];
    for change in settings {
        for (voters, sid) in [(1, 1), (3, 1), (3, 3), (5, 1), (5, 5)] {
            let mut bed = TestEnsemble::with(&Vec::from_iter(1..=voters), change);
            let session = bed.open_session(sid, CLIENT, 20_000);
            test(&mut bed, sid, session);
        }
    }
}

/// Delivers all packets, and ends the turn of each server that asks for an immediate tick.
fn end_turns(bed: &mut TestEnsemble) {
    bed.deliver();
    let now = bed.now;
    for sid in Vec::from_iter(bed.nodes.keys().copied()) {
        if bed.replica(sid).deadline(now) <= now.mono_ms {
            bed.step(sid, Event::Tick);
            bed.deliver();
        }
    }
}

/// Sends a request about `/a`.
fn send(bed: &mut TestEnsemble, sid: Sid, op: Op) {
    let mut body = Vec::new();
    match op {
        Op::CREATE => encode_create(&mut body, "/a", None, &Acl::open(), flags::EPHEMERAL, None),
        Op::EXISTS => encode_path_watch(&mut body, "/a", false),
        Op::SYNC => encode_path(&mut body, "/a"),
        _ => {}
    }
    bed.send(sid, CLIENT, 1, op, &body);
    end_turns(bed);
}

fn codes(bed: &TestEnsemble, sid: Sid) -> Vec<Code> {
    bed.client(sid, CLIENT).replies.iter().map(|reply| reply.code).collect()
}

#[test]
fn single_requests_are_answered_at_once() {
    in_every_ensemble(|bed, sid, _| {
        let mut expected = Vec::new();
        for (op, code) in [
            (Op::SYNC, Code::OK),
            (Op::EXISTS, Code::NO_NODE),
            (Op::CREATE, Code::OK),
            (Op::CREATE, Code::NODE_EXISTS),
            (Op::PING, Code::OK),
            (Op::CLOSE_SESSION, Code::OK),
        ] {
            send(bed, sid, op);
            expected.push(code);
            assert_eq!(codes(bed, sid), expected, "{op:?} on {sid}: {}", bed.logs());
        }
        assert!(bed.client(sid, CLIENT).closed);
    });
}

#[test]
fn queued_requests_are_answered_as_soon_as_the_disks_have_synced() {
    in_every_ensemble(|bed, sid, _| {
        let sids = Vec::from_iter(bed.nodes.keys().copied());
        bed.slow.extend(&sids);
        for op in [Op::CREATE, Op::SYNC, Op::EXISTS, Op::SYNC] {
            send(bed, sid, op);
        }
        assert!(codes(bed, sid).is_empty());
        for slow in sids {
            bed.resume_disk(slow);
        }
        end_turns(bed);
        assert_eq!(codes(bed, sid), [Code::OK; 4], "server {sid}: {}", bed.logs());
    });
}

#[test]
fn handshakes_are_answered_at_once() {
    in_every_ensemble(|bed, sid, session| {
        // An ephemeral znode makes a local session global.
        send(bed, sid, Op::CREATE);
        let leader = bed.leader().unwrap();
        for (conn, to, requested, granted) in
            [(2, sid, session, session), (3, leader, session, session), (4, sid, 1, 0)]
        {
            bed.resume_session(to, ConnId(conn), requested);
            end_turns(bed);
            let response = bed.client(to, ConnId(conn)).connect_response.as_ref();
            assert_eq!(response.map(|response| response.session_id), Some(granted), "{conn}");
        }
        assert!(bed.client(sid, CLIENT).closed);
    });
}
