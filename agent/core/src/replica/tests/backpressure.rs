//! A server pauses a connection when a queue is full, and resumes it when the queue has drained.
//!
//! Method: requests wait because the disk or the network of server 1 is stalled.

use zk_wire::header::{RequestHeader, xid};
use zk_wire::request::{encode_create, encode_path, encode_path_watch};
use zk_wire::{Acl, Op};

use super::standalone::StandaloneDriver;
use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::config::Config;
use crate::conn::WAITING_MAX;
use crate::event::Event;
use crate::ids::ConnId;

const CLIENT: ConnId = ConnId(1);

/// Checks that the client is paused by the last of `count` requests, and resumed by the disk.
fn check_paused_after(bed: &mut TestEnsemble, count: usize, send: fn(&mut TestEnsemble)) {
    for sent in 0..count {
        assert!(bed.nodes[&1].paused.is_empty(), "paused after {sent} of {count} requests");
        send(bed);
    }
    assert!(bed.nodes[&1].paused.contains(&CLIENT), "not paused after {count} requests");
    bed.resume_disk(1);
    assert!(bed.nodes[&1].paused.is_empty());
    assert!(bed.client(1, CLIENT).replies.len() >= count);
}

fn create(bed: &mut TestEnsemble) {
    bed.send_create(1, CLIENT, "/missing/child", 0);
}

fn ping(bed: &mut TestEnsemble) {
    bed.send(1, CLIENT, xid::PING, Op::PING, &[]);
}

fn read_large(bed: &mut TestEnsemble) {
    let mut body = Vec::new();
    encode_path_watch(&mut body, "/large", false);
    bed.send(1, CLIENT, 2, Op::GET_DATA, &body);
}

fn stalled(change: fn(&mut Config)) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1], change);
    bed.open_session(1, CLIENT, 20_000);
    bed.slow.insert(1);
    bed
}

#[test]
fn too_many_pending_transactions_pause_their_client() {
    check_paused_after(&mut stalled(|config| config.outstanding_max = 2), 3, create);
    // An error transaction has 36 bytes.
    check_paused_after(&mut stalled(|config| config.pending_bytes_max = 150), 5, create);
}

#[test]
fn too_many_throttled_requests_pause_their_client() {
    let mut bed = stalled(|config| {
        config.outstanding_max = 2;
        config.throttle_requests_max = 1;
    });
    check_paused_after(&mut bed, 4, create);
}

#[test]
fn too_many_requests_after_a_write_pause_their_client() {
    let mut bed = stalled(|_| {});
    create(&mut bed);
    check_paused_after(&mut bed, WAITING_MAX, ping);
}

#[test]
fn too_many_requests_during_the_handshake_pause_their_client() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.slow.insert(1);
    bed.connect_client(1, CLIENT, &NEW_SESSION);
    check_paused_after(&mut bed, WAITING_MAX + 1, ping);
}

/// Goal: the replies that one commit can release are limited to 8 MiB for all connections.
#[test]
fn large_reads_stay_unread_once_their_replies_reach_the_limit() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.request(1, Op::CREATE, |out| {
        encode_create(out, "/large", Some(&vec![0; 1_000_000]), &Acl::open(), 0, None);
    });
    let conns = [CLIENT, ConnId(2)];
    for conn in conns {
        bed.open_session(1, conn, 20_000);
    }
    bed.slow.insert(1);
    for conn in conns {
        bed.send_create(1, conn, "/missing/child", 0);
    }

    let mut frame = Vec::new();
    RequestHeader { xid: 2, op: Op::GET_DATA }.encode(&mut frame);
    encode_path_watch(&mut frame, "/large", false);
    for (queued, conn) in conns.into_iter().cycle().take(10).enumerate() {
        assert_eq!(bed.replica(1).admit_read(conn, &frame), queued < 9, "{queued} are queued");
        bed.step(1, Event::ClientRequest { conn, frame: &frame });
    }
}

/// Goal: a read is expected to return as much as an earlier write that has not been executed yet.
#[test]
fn reads_after_a_large_write_during_the_handshake_pause_their_client() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.slow.insert(1);
    bed.connect_client(1, CLIENT, &NEW_SESSION);
    let mut write = Vec::new();
    encode_create(&mut write, "/large", Some(&vec![0; 1_000_000]), &Acl::open(), 0, None);
    bed.send(1, CLIENT, 1, Op::CREATE, &write);
    check_paused_after(&mut bed, 4, read_large);
}

/// Goal: queued reads cannot exhaust the memory when their znode has grown in the meantime.
#[test]
fn unexpectedly_large_replies_close_their_connection() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, 20_000);
    bed.delayed.insert(1);
    bed.request(2, Op::CREATE, |out| {
        encode_create(out, "/large", Some(&vec![0; 1_000_000]), &Acl::open(), 0, None);
    });
    create(&mut bed);
    (0..50).for_each(|_| read_large(&mut bed));
    bed.release(1);
    let client = bed.client(1, CLIENT);
    assert!(client.closed && client.replies.len() < 40, "{} replies", client.replies.len());
}

#[test]
fn a_former_large_reader_does_not_use_the_limit_of_the_others() {
    let former = ConnId(2);
    let mut bed = TestEnsemble::of(&[1]);
    bed.create_sized(1, "/large", 1_040_000);
    bed.create_sized(1, "/medium", 120_000);
    for conn in [CLIENT, former] {
        bed.open_session(1, conn, 20_000);
    }
    bed.slow.insert(1);
    for conn in [CLIENT, former] {
        bed.send_create(1, conn, "/missing/child", 0);
    }

    let mut frame = Vec::new();
    RequestHeader { xid: 2, op: Op::GET_DATA }.encode(&mut frame);
    encode_path_watch(&mut frame, "/large", false);
    assert!(bed.replica(1).admit_read(former, &frame));
    bed.send_read(1, former, Op::GET_DATA, "/medium", false);
    (0..8).for_each(|_| read_large(&mut bed));
    assert!(bed.replica(1).admit_read(CLIENT, &frame));
}

#[test]
fn unexpectedly_large_replies_after_a_handshake_close_their_connection() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.delayed.insert(1);
    bed.create_sized(2, "/large", 1_000_000);
    bed.connect_client(1, CLIENT, &NEW_SESSION);
    (0..40).for_each(|_| read_large(&mut bed));
    bed.release(1);
    let client = bed.client(1, CLIENT);
    assert!(client.closed && client.replies.len() < 40, "{} replies", client.replies.len());
}

#[test]
fn unexpectedly_large_replies_from_the_throttle_close_their_connection() {
    let mut bed = TestEnsemble::with(&[1], |config| config.throttle_requests_max = 1);
    bed.open_session(1, CLIENT, 20_000);
    bed.create(1, "/opens-the-session");
    bed.slow.insert(1);
    bed.create(1, "/fills-the-throttle");
    bed.create_sized(1, "/large", 1_000_000);
    (0..40).for_each(|_| read_large(&mut bed));
    bed.resume_disk(1);
    let client = bed.client(1, CLIENT);
    assert!(client.closed && client.replies.len() < 40, "{} replies", client.replies.len());
}

#[test]
fn a_count_of_descendants_stays_unread_only_while_it_would_have_to_wait() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    let mut count = Vec::new();
    RequestHeader { xid: 2, op: Op::GET_ALL_CHILDREN_NUMBER }.encode(&mut count);
    encode_path(&mut count, "/");
    assert!(driver.replica.admit_read(ConnId(0), &count));
    driver.is_disk_stalled = true;
    driver.create(0, 1, "/a", 0);
    assert!(!driver.replica.admit_read(ConnId(0), &count));
    assert!(driver.replica.admit_read(ConnId(0), &[]), "a malformed request is refused at once");
}
