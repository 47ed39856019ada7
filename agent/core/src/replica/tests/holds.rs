//! A held client is disconnected as soon as it cannot be served, and the log explains why.
//!
//! Method: the client is connected to server 1, and server 3 leads.

use zk_wire::header::xid;
use zk_wire::request::{encode_create, encode_path_watch};
use zk_wire::{Acl, Code, Op};

use super::testbed::TestEnsemble;
use crate::config::Config;
use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::ConnId;
use crate::log_events::{CLIENTS_HELD, CLIENTS_RELEASED};
use crate::members::Sid;
use crate::zab::packet::{QuorumPacket, kind};

const CLIENT: ConnId = ConnId(1);

fn connected(change: fn(&mut Config)) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], change);
    bed.open_session(1, CLIENT, 20_000);
    bed
}

fn send_large_write(bed: &mut TestEnsemble) {
    let mut body = Vec::new();
    encode_create(&mut body, "/a", Some(&[0; 2_000]), &Acl::open(), 0, None);
    bed.send(1, CLIENT, 1, Op::CREATE, &body);
}

/// Checks that the hold on server `sid` has ended by disconnecting the client for `reason`.
fn check_disconnected(bed: &TestEnsemble, sid: Sid, reason: &str) {
    assert!(bed.client(sid, CLIENT).closed, "{}", bed.logs());
    let report = bed.nodes[&sid].lines.iter().find(|line| line.starts_with(CLIENTS_RELEASED));
    let report = report.expect("the end of a hold is logged");
    assert!(report.contains("count=0 closed=1") && report.contains(reason), "{report}");
}

/// Leaves server 1 without a quorum, and checks that `end_hold` then disconnects its client.
fn check_hold_ends(change: fn(&mut Config), end_hold: fn(&mut TestEnsemble), reason: &str) {
    let mut bed = connected(change);
    bed.crash(2);
    bed.crash(3);
    bed.deliver();
    assert_eq!(bed.count_lines(1, &format!("{CLIENTS_HELD} count=1")), 1, "{}", bed.logs());
    assert!(!bed.client(1, CLIENT).closed);

    end_hold(&mut bed);
    check_disconnected(&bed, 1, reason);
}

#[test]
fn a_hold_ends_when_the_server_stops() {
    check_hold_ends(|_| {}, |bed| bed.step(1, Event::Stopped), "this server is stopping");
}

#[test]
fn a_hold_ends_when_no_leader_is_found_in_time() {
    check_hold_ends(|_| {}, |bed| bed.advance_time(3_100), "agent.holdMs");
}

#[test]
fn a_hold_ends_when_read_only_mode_begins() {
    let change = |config: &mut Config| config.read_only_after_ms = Some(500);
    check_hold_ends(change, |bed| bed.advance_time(1_100), "read-only mode");
}

#[test]
fn a_hold_ends_when_too_many_requests_are_waiting() {
    let change = |config: &mut Config| config.pending_bytes_max = 1_000;
    check_hold_ends(change, send_large_write, "too many requests");
}

/// Goal: held clients can move to another server at once, because a reload may take long.
#[test]
fn a_hold_ends_before_the_tree_is_reloaded() {
    let mut bed = connected(|_| {});
    bed.create(2, "/opens-the-session");
    bed.slow.insert(1);
    bed.create(2, "/applied-ahead");
    bed.step(1, Event::DiskSpace { available: false });
    bed.step(1, Event::LogStuck);
    assert!(!bed.client(1, CLIENT).closed, "{}", bed.logs());

    let now = bed.now;
    let mut effects = Effects::new();
    bed.replica(1).step(now, Event::LogStuck, &mut effects);
    assert!(effects.list.contains(&Effect::ReloadState { cut: None }), "{:?}", effects.list);
    assert!(effects.list.contains(&Effect::Close { conn: CLIENT }), "{:?}", effects.list);
}

/// Goal: a write that the old leader never received is answered, or its client is disconnected.
#[test]
fn a_held_write_is_resent_unless_the_disk_is_full() {
    for has_space in [true, false] {
        let mut bed = connected(|_| {});
        bed.delayed.insert(3);
        bed.send_create(1, CLIENT, "/a", 0);
        bed.step(1, Event::DiskSpace { available: has_space });
        bed.crash(3);
        bed.advance_time(500);
        assert!(bed.nodes[&1].serves, "{}", bed.logs());

        let client = bed.client(1, CLIENT);
        let code = client.replies.first().map(|reply| reply.code);
        assert_eq!((code, client.closed), (has_space.then_some(Code::OK), !has_space));
    }
}

#[test]
fn a_hold_ends_under_a_leader_that_does_not_log_resumes() {
    let mut bed = connected(|_| {});
    bed.step(
        2,
        Event::SettingsReloaded {
            hold_ms: 0,
            logs_authors: true,
            enforce_quota: false,
            requests_certificates: false,
        },
    );
    bed.crash(3);
    bed.advance_time(500);
    check_disconnected(&bed, 1, "has agent.holdMs=0");
}

#[test]
fn a_hold_ends_when_too_many_writes_would_have_to_be_resent() {
    let mut bed = connected(|config| config.pending_bytes_max = 1_000);
    bed.delayed.insert(3);
    send_large_write(&mut bed);
    bed.crash(3);
    bed.deliver();
    check_disconnected(&bed, 1, "too many requests");
}

/// Method: 70 reads of 1 MB wait for a write that server 1 only receives from the next leader.
#[test]
fn a_hold_ends_when_too_much_output_is_buffered() {
    let mut bed = connected(|_| {});
    bed.request(2, Op::CREATE, |out| {
        encode_create(out, "/large", Some(&vec![0; 1_000_000]), &Acl::open(), 0, None);
    });
    bed.delayed.insert(1);
    bed.send_create(1, CLIENT, "/a", 0);
    let mut read = Vec::new();
    encode_path_watch(&mut read, "/large", false);
    (2..72).for_each(|xid| bed.send(1, CLIENT, xid, Op::GET_DATA, &read));

    bed.crash(3);
    bed.drop_delayed();
    bed.delayed.clear();
    bed.advance_time(500);
    check_disconnected(&bed, 1, "too much output");
}

/// Method: the write waits for a rollover, which a follower delays until the leader steps down.
#[test]
fn a_hold_ends_when_the_leader_has_discarded_a_write() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.epoch_txns_max = 10);
    bed.open_session(3, CLIENT, 20_000);
    bed.slow.insert(1);
    for number in 0..12 {
        bed.create(2, &format!("/{number}"));
    }
    bed.advance_time(300);
    bed.send_create(3, CLIENT, "/discarded", 0);
    bed.crash(1);
    bed.crash(2);
    bed.advance_time(1_100);

    bed.slow.clear();
    bed.start(1);
    bed.start(2);
    bed.advance_time(1_000);
    check_disconnected(&bed, 3, "a write was lost");
}

#[test]
fn a_long_listing_is_repeated_after_a_hold() {
    let mut bed = connected(|config| config.listed_at_once_max = 1);
    bed.create(2, "/a");
    let mut read = Vec::new();
    encode_path_watch(&mut read, "/", false);
    bed.send(1, CLIENT, 1, Op::GET_CHILDREN, &read);
    assert!(bed.client(1, CLIENT).replies.is_empty());
    bed.crash(3);
    bed.advance_time(500);
    assert_eq!(bed.client(1, CLIENT).replies.len(), 1, "{}", bed.logs());
}

/// Replaces the leader while server 1 has missed the creation of a znode that its client watches.
fn fail_over_with_missed_event(bed: &mut TestEnsemble) {
    bed.send_read(1, CLIENT, Op::EXISTS, "/a", true);
    bed.delayed.insert(1);
    bed.create(2, "/a");
    bed.crash(3);
    bed.drop_delayed();
    bed.delayed.clear();
    bed.advance_time(500);
}

#[test]
fn a_held_client_gets_the_events_that_its_server_had_missed() {
    let mut bed = connected(|_| {});
    fail_over_with_missed_event(&mut bed);
    assert_eq!(bed.results(1, CLIENT), [(1, Code::NO_NODE), (xid::NOTIFICATION, Code::OK)]);
}

#[test]
fn buffered_output_is_discarded_if_the_new_leader_never_confirms_the_hold() {
    let mut bed = connected(|_| {});
    bed.edit_sent = |_, bytes| {
        let first = QuorumPacket::decode_prefix(bytes);
        if let Ok(Some((QuorumPacket { kind: kind::SYNC, .. }, length))) = first {
            bytes.drain(..length);
        }
    };
    fail_over_with_missed_event(&mut bed);
    assert!(bed.has(1, "/a"));
    bed.advance_time(3_000);
    check_disconnected(&bed, 1, "agent.holdMs");
    assert_eq!(bed.results(1, CLIENT), [(1, Code::NO_NODE)]);
}

#[test]
fn a_sync_that_the_old_leader_lost_is_answered_when_the_hold_ends() {
    let mut bed = connected(|_| {});
    bed.send(1, CLIENT, 1, Op::SYNC, b"\0\0\0\x01/");
    bed.crash(3);
    bed.advance_time(500);
    assert_eq!(bed.results(1, CLIENT), [(1, Code::OK)]);
}

#[test]
fn a_held_connection_is_paused_from_its_first_request_until_the_release() {
    let mut bed = connected(|_| {});
    bed.crash(3);
    bed.deliver();
    bed.send_ping(1, CLIENT);
    assert!(bed.nodes[&1].paused.contains(&CLIENT));
    bed.advance_time(500);
    assert!(bed.nodes[&1].paused.is_empty());
    assert_eq!(bed.results(1, CLIENT), [(xid::PING, Code::OK)]);
}

#[test]
fn activity_that_was_not_reported_before_a_hold_still_renews_the_session() {
    let mut bed = connected(|_| {});
    bed.advance_time(4_000);
    bed.send_ping(1, CLIENT);
    assert_eq!(bed.results(1, CLIENT), [(xid::PING, Code::OK)]);
    let peer = bed.quorum_link(1);
    for (sid, peer) in [bed.links[&(1, peer)], (1, peer)] {
        bed.step(sid, Event::PeerClosed { peer });
    }
    bed.advance_time(500);
    assert_eq!(bed.count_lines(1, &format!("{CLIENTS_RELEASED} count=1")), 1, "{}", bed.logs());
    let session = bed.replica(3).sessions_from(false, 0).next().unwrap();
    assert!(session.expires_in_ms >= 19_500, "{session:?}");
}

#[test]
fn a_server_without_clients_reports_no_hold() {
    let mut bed = connected(|_| {});
    bed.crash(3);
    bed.advance_time(500);
    assert_eq!([1, 2].map(|sid| bed.count_lines(sid, CLIENTS_RELEASED)), [1, 0]);
}

#[test]
fn a_server_that_does_not_hold_clients_stops_serving_with_its_role() {
    let mut bed = connected(|config| config.hold_ms = 0);
    bed.crash(3);
    bed.deliver();
    assert!(!bed.nodes[&1].serves && bed.client(1, CLIENT).closed);
}

#[test]
fn a_connection_with_a_throttled_request_is_not_held() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.throttle_requests_max = 1);
    let conns = [ConnId(1), ConnId(2)];
    for conn in conns {
        bed.open_session(3, conn, 20_000);
    }
    bed.slow.extend([1, 2]);
    bed.create(3, "/a");
    bed.send_read(3, conns[1], Op::EXISTS, "/a", false);
    bed.step(3, Event::HandingOver);
    assert_eq!(conns.map(|conn| bed.client(3, conn).closed), [false, true]);
}

#[test]
fn a_server_that_holds_no_clients_does_not_report_a_hold() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.hold_ms = if config.session_tag == 1 { 0 } else { 3_000 };
    });
    bed.open_session(1, ConnId(1), 20_000);
    bed.crash(3);
    bed.deliver();
    assert!(bed.client(1, ConnId(1)).closed);
    assert_eq!(bed.count_lines(1, CLIENTS_HELD), 0, "{}", bed.logs());
}
