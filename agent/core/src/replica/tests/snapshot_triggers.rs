//! A snapshot begins when one is needed, and no export is running.

use zk_wire::request::encode_create;
use zk_wire::{Acl, Op};

use super::standalone::StandaloneDriver;
use super::testbed::TestEnsemble;
use crate::config::Config;
use crate::event::Event;
use crate::replica::Replica;

fn check_snapshot_follows(end_export: fn(&mut Replica)) {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.create(0, 1, "/a", 0);
    let mut out = Vec::new();
    assert!(driver.replica.begin_export(&mut out).is_some());
    assert_eq!(driver.replica.begin_export(&mut out), None, "only one export can run");
    driver.step(Event::SnapshotRequested);
    assert_eq!(driver.snapshot, None);

    end_export(&mut driver.replica);
    assert!(!driver.replica.is_exporting());
    assert_eq!(driver.replica.export_slice(1_000, &mut out), None);
    driver.step(Event::Tick);
    assert_eq!(driver.snapshot, Some(driver.replica.status().zxid));
}

#[test]
fn a_postponed_snapshot_begins_when_the_export_is_complete() {
    check_snapshot_follows(|replica| {
        assert_eq!(replica.export_slice(1 << 20, &mut Vec::new()), Some(true));
    });
}

#[test]
fn a_postponed_snapshot_begins_when_the_export_is_canceled() {
    check_snapshot_follows(Replica::end_export);
}

/// Completes the running snapshot. Returns false if no snapshot is running.
fn finish_snapshot(driver: &mut StandaloneDriver) -> bool {
    let Some(zxid) = driver.snapshot.take() else { return false };
    while driver.replica.has_snapshot_slices() {
        driver.step(Event::SnapshotSlice { bytes_max: usize::MAX });
    }
    driver.step(Event::SnapshotTaken { zxid });
    true
}

#[test]
fn the_size_of_the_log_triggers_a_snapshot() {
    let config = Config { snapshot_log_bytes: 4_000, ..Config::default() };
    let mut driver = StandaloneDriver::new(config);
    driver.connect(0);
    for (xid, data_bytes, is_due) in [(1, 1_000, false), (2, 3_000, true), (3, 1_000, false)] {
        driver.request(0, xid, Op::CREATE, |out| {
            let data = vec![0; data_bytes];
            encode_create(out, &format!("/{xid}"), Some(&data), &Acl::open(), 0, None);
        });
        assert_eq!(finish_snapshot(&mut driver), is_due, "write {xid}");
    }
}

#[test]
fn an_unchanged_tree_is_saved_again_only_if_its_snapshot_is_lost() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    for (is_lost, is_saved) in [(false, true), (false, false), (true, true)] {
        if is_lost {
            driver.step(Event::SnapshotLost);
        }
        driver.step(Event::SnapshotRequested);
        assert_eq!(finish_snapshot(&mut driver), is_saved);
    }
}

#[test]
fn a_snapshot_stops_waiting_for_the_log_when_the_role_ends() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.slow.insert(1);
    bed.create(2, "/applied-ahead");
    bed.step(1, Event::SnapshotRequested);
    assert!(bed.replica(1).is_writing_snapshot());
    bed.crash(3);
    bed.deliver();
    assert!(!bed.replica(1).is_writing_snapshot());
}

/// Goal: a member whose full log needs a snapshot takes it as soon as it catches up.
/// Method: the retry of a failed snapshot falls due while the member has no leader.
#[test]
fn a_retry_that_was_due_without_a_leader_happens_during_the_catch_up() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.snapshot_txns = 4);
    bed.full.insert(1);
    for number in 0..6 {
        bed.create(2, &format!("/seen-{number}"));
    }
    bed.step(1, Event::DiskSpace { available: false });
    bed.slow.insert(1);
    bed.delayed.insert(1);
    bed.create(2, "/missed");
    while bed.nodes[&1].serves {
        bed.advance_time(100);
    }
    bed.drop_delayed();
    bed.full.clear();
    bed.advance_time(61_000);
    let count = |bed: &TestEnsemble, text: &str| {
        bed.nodes[&1].lines.iter().filter(|line| line.contains(text)).count()
    };
    assert_eq!([count(&bed, "by=DIFF"), count(&bed, "snapshot: taken")], [1, 0]);

    bed.release(1);
    while count(&bed, "by=DIFF") == 1 {
        bed.advance_time(5);
    }
    assert_eq!(count(&bed, "snapshot: taken"), 1, "{}", bed.logs());
}

#[test]
fn a_snapshot_stops_waiting_for_the_log_when_the_server_stops_serving() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.slow.insert(1);
    bed.create(2, "/applied-ahead");
    bed.step(1, Event::SnapshotRequested);
    bed.step(1, Event::Stopped);
    assert!(!bed.replica(1).is_writing_snapshot());
}

#[test]
fn the_delay_after_a_failed_snapshot_doubles_until_one_succeeds() {
    let mut driver = StandaloneDriver::new(Config::default());
    for conn in 0..2 {
        driver.connect(conn);
        driver.step(Event::SnapshotRequested);
        for delay_ms in [1_000, 2_000] {
            driver.snapshot.take().expect("a snapshot is running");
            driver.step(Event::SnapshotFailed);
            for (wait_ms, is_retried) in [(delay_ms - 1, false), (1, true)] {
                driver.now.mono_ms += wait_ms;
                driver.step(Event::Tick);
                assert_eq!(driver.snapshot.is_some(), is_retried, "{delay_ms} ms");
            }
        }
        assert!(finish_snapshot(&mut driver));
    }
}
