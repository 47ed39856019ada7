//! The data directories of release 0.1.1.

use std::fs;
use std::os::unix::fs::FileExt;

use zk_tests::fixture::RawSession;

use super::checks::{CLIENT_PORT, assert_contains};
use super::unpacked::Unpacked;
use super::znodes::{self, assert_same, served_by};

/// The offset of the stale mark in the second segment of `unsynced`.
const STALE_MARK_OFFSET: u64 = 104_272;

fn unpack(archive: &str) -> Unpacked {
    Unpacked::new("ea414aaa", &[archive])
}

#[test]
fn a_log_with_stale_marks_opens_with_every_transaction() {
    let files = unpack("unsynced");
    files.run("zk-agent", "verify --strict unsynced/data");
    files.run("zk-agent", "export --data-dir unsynced/data exported");
    assert_contains(&files.run("zk-agent", "snapshot --json exported"), "/after-2/n00000004x");

    let mut server = files.start("unsynced", CLIENT_PORT);
    RawSession::open(server.address).create("/appended", 0);
    server.restart();
    let mut conn = RawSession::open(server.address);
    conn.stat("/appended");
    for round in 0..3 {
        assert_eq!(conn.children(&format!("/before-{round}")).len(), 11);
        assert_eq!(conn.children(&format!("/after-{round}")).len(), 5);
    }
}

#[test]
fn damage_next_to_a_stale_mark_is_detected() {
    for offset in [STALE_MARK_OFFSET - 100, STALE_MARK_OFFSET + 80] {
        let files = unpack("unsynced");
        let segment = files.path("unsynced/data/zk-agent/log-0000000000000002");
        let segment = fs::File::options().write(true).open(segment).unwrap();
        segment.write_all_at(b"damage", offset).unwrap();
        let output = files.command("zk-agent", "verify unsynced/data").output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert_contains(&String::from_utf8_lossy(&output.stdout), "this record is unreadable");
    }
}

#[test]
fn a_reused_segment_is_opened() {
    let files = unpack("reused");
    files.run("zk-agent", "verify reused/data");
    let server = files.start("reused", CLIENT_PORT);
    assert_same(&znodes::parse(&files.read("reused.znodes.jsonl.gz")), &served_by(&server));
}

#[test]
fn an_old_template_does_not_undo_the_stored_reconfigs() {
    let files = unpack("ensemble");
    let _ports = files.keep_ports_near(29_101);
    let mut servers = [1, 2, 3].map(|id| {
        let home = format!("ensemble/{id}");
        files.write(&format!("{home}/zoo.cfg"), &files.read(&format!("{home}/zoo.cfg.template")));
        files.spawn(&home, 29_100 + id)
    });
    let recorded = znodes::parse(&files.read("ensemble.znodes.jsonl.gz"));
    for server in &mut servers {
        server.wait_serving();
        assert_same(&recorded, &served_by(server));
    }
}
