//! Tests the transaction log and snapshots across restarts and disk faults.
//!
//! Goal: every transaction that was reported durable is recovered.
//!
//! Method: use real directories and threads, and simulate faults by modifying the files.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use zk_wire::Zxid;

use crate::disk::directory::layout::{list_segments, list_snapshots, list_spares};
use crate::disk::log::segment::{RECORDS_START, SEGMENT_BYTES_MIN};
use crate::disk::log::segment_set::{LogItem, SegmentSet};
use crate::disk::recovery::recover::wipe;
use crate::disk::snapshots::purge::{FreeSpaceAssumption, RetentionPolicy, SnapshotRetention};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::disk::testing::{TestLog, assert_txns, recover_all, txn, wait_until};
use crate::disk::{DiskError, LogWriter, LogWriterEvent};
use crate::testing::TEST_TIMEOUT;

fn take_snapshot(path: &std::path::Path, zxid: i64, cluster: u128) {
    let dir = path.join("zk-agent");
    let mut file = SnapshotFile::create(&dir, Zxid(zxid), cluster).unwrap();
    file.write_piece(format!("state at {zxid}").as_bytes()).unwrap();
    file.finish().unwrap();
}

#[test]
fn a_log_grows_over_segments_and_comes_back() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_eq!((recovery.last, state.txns.len()), (Zxid::ZERO, 0));
    let mut log = TestLog::start(recovery);
    for batch in 0..50 {
        log.write(batch * 100 + 1..=batch * 100 + 100, 1000);
    }
    assert!(log.writer.stats().syncs >= 50);
    assert_eq!(log.writer.queued_bytes(), 0);
    log.writer.close().unwrap();
    drop(dir);
    assert!(list_segments(&test.path().join("zk-agent")).unwrap().len() >= 3);

    let (dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_txns(&state, 1..=5000, 1000);
    assert_eq!(recovery.last, Zxid(5000));
    let mut log = TestLog::start(recovery);
    log.write(5001..=5001, 1000);
    drop(log);
    drop(dir);

    let (_dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_txns(&state, 1..=5001, 1000);
    assert_eq!(recovery.notes, Vec::<String>::new());
}

#[test]
fn a_txn_larger_than_a_segment_gets_one_of_its_own_size() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    log.writer.append(Zxid(1), &txn(1, 9 << 20));
    log.writer.append(Zxid(2), &txn(2, 100));
    log.writer.submit();
    log.wait(|report| *report == LogWriterEvent::Durable(Zxid(2)));
    log.writer.close().unwrap();
    drop(dir);
    let (_dir, _, state) = recover_all(test.path()).unwrap();
    assert_eq!(state.txns, [(Zxid(1), txn(1, 9 << 20)), (Zxid(2), txn(2, 100))]);
}

#[test]
fn a_snapshot_cuts_the_log_short_and_old_segments_are_cleared() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let cluster = dir.identity().directory_id;
    let mut log = TestLog::start(recovery);
    for round in 0..8i64 {
        log.write(round * 100 + 1..=round * 100 + 100, 8000);
        take_snapshot(test.path(), round * 100 + 100, cluster);
        let kept = RetentionPolicy::new(&dir, SnapshotRetention::Default, Default::default())
            .purge(FreeSpaceAssumption::Reported, 0)
            .unwrap();
        log.writer.purge(kept.log);
    }
    log.write(801..=801, 8000);
    let deadline = Instant::now() + TEST_TIMEOUT;
    while list_segments(dir.logs()).unwrap()[0].0 <= 2 {
        assert!(Instant::now() < deadline, "the first two segments hold only txns below 600");
        std::thread::sleep(Duration::from_millis(2));
    }
    log.writer.close().unwrap();
    drop(dir);

    let (dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_eq!(state.pieces, [b"state at 800".to_vec()]);
    assert_eq!((recovery.snapshot, recovery.last), (Some(Zxid(800)), Zxid(801)));
    assert_txns(&state, 801..=801, 8000);
    drop((dir, recovery));

    let newest = list_snapshots(&test.path().join("zk-agent")).unwrap().pop().unwrap().1;
    fs::write(&newest, b"damaged").unwrap();
    let (_dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_eq!(state.pieces, [b"state at 700".to_vec()]);
    assert_txns(&state, 701..=801, 8000);
    assert!(recovery.notes[0].contains("is skipped"), "{:?}", recovery.notes);
}

#[test]
fn a_torn_tail_is_wiped_and_the_log_goes_on() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(1..=10, 200);
    log.write(11..=20, 200);
    drop(log);
    drop(dir);

    let path = list_segments(&test.path().join("zk-agent")).unwrap()[0].1.clone();
    let file = fs::File::options().read(true).write(true).open(&path).unwrap();
    let record = crate::disk::log::record::bytes_for(200) as u64;
    let offset = crate::disk::log::segment::RECORDS_START + 14 * record;
    file.write_all_at(&[0xff; 16], offset + 40).unwrap();
    // Dropping the log wrote a mark that proves transaction 20 durable, so this is corruption.
    assert!(matches!(recover_all(test.path()), Err(DiskError::Corrupt { .. })));
    let mark = crate::disk::log::segment::RECORDS_START + 20 * record;
    file.write_all_at(&[0; 40], mark).unwrap();
    // With the mark erased and the extent reset, the files look like a crash before the sync.
    crate::disk::directory::log_extent::LogExtentRecord::default()
        .save(&test.path().join("zk-agent"))
        .unwrap();

    let (dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_txns(&state, 1..=14, 200);
    assert!(recovery.notes[0].contains("wiped records=5"), "{:?}", recovery.notes);
    let mut log = TestLog::start(recovery);
    log.write(15..=15, 200);
    drop((log, dir));
    let (_dir, _, state) = recover_all(test.path()).unwrap();
    assert_txns(&state, 1..=15, 200);
}

#[test]
fn a_missing_segment_or_foreign_file_is_refused_and_an_empty_one_is_not() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    for batch in 0..5 {
        log.write(batch * 1000 + 1..=batch * 1000 + 1000, 1000);
    }
    log.writer.close().unwrap();
    drop(dir);

    let agent_dir = test.path().join("zk-agent");
    let next = crate::disk::directory::layout::segment_path(
        &agent_dir,
        list_segments(&agent_dir).unwrap().len() as u64 + 1,
    );
    fs::write(&next, b"").unwrap();
    drop(recover_all(test.path()).unwrap());
    assert!(!next.exists());
    assert!(list_spares(&agent_dir).unwrap().len() <= 2);

    let second = crate::disk::directory::layout::segment_path(&agent_dir, 2);
    fs::rename(&second, test.path().join("aside")).unwrap();
    let error = recover_all(test.path()).unwrap_err();
    assert!(error.to_string().contains("missing"), "{error}");
    fs::copy(crate::disk::directory::layout::segment_path(&agent_dir, 1), &second).unwrap();
    let error = recover_all(test.path()).unwrap_err();
    assert!(error.to_string().contains("belongs elsewhere"), "{error}");
}

#[test]
fn snapshots_without_any_good_one_and_without_the_whole_log_are_refused() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let cluster = dir.identity().directory_id;
    drop((dir, recovery));
    take_snapshot(test.path(), 50, cluster);
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(51..=60, 100);
    drop((log, dir));
    let path = list_snapshots(&test.path().join("zk-agent")).unwrap()[0].1.clone();
    fs::write(&path, b"").unwrap();
    let error = recover_all(test.path()).unwrap_err();
    assert!(error.to_string().contains("no readable snapshot"), "{error}");
    assert_eq!(error.exit_code(), crate::disk::EXIT_REFUSED);
    // Provoke a read error with a directory, which can be opened but not read.
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    let error = recover_all(test.path()).unwrap_err();
    assert_eq!(error.exit_code(), crate::disk::EXIT_DISK, "{error}");
}

/// Goal: when there is no space for the next segment, writes are refused early enough that all
/// submitted transactions still fit. Writes resume automatically once space is freed.
/// Method: simulate a full disk by creating a directory at the path of the third segment.
#[test]
fn a_full_disk_refuses_early_and_recovers_by_itself() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    let agent_dir = test.path().join("zk-agent");
    let deadline = Instant::now() + TEST_TIMEOUT;
    while list_segments(&agent_dir).unwrap().len() < 2 {
        assert!(Instant::now() < deadline, "the next segment was not preallocated");
        std::thread::sleep(Duration::from_millis(2));
    }
    let obstacle = block_third_segment(&test);

    let mut last = 0;
    let mut reports = Vec::new();
    while !reports.contains(&LogWriterEvent::Space(false)) {
        assert!(last < 4000, "writes should be refused before the segments are full");
        reports.clear();
        for _ in 0..10 {
            last += 1;
            log.writer.append(Zxid(last), &txn(last, 1000));
        }
        log.writer.submit();
        log.wait_durable_into(last, &mut reports);
    }
    assert!(!log.writer.has_space());
    assert!(last > 1000, "the first segment and the reserve were used, last={last}");
    // Simulate one more batch that was already in flight.
    log.write(last + 1..=last + 50, 1000);

    fs::remove_dir(obstacle).unwrap();
    log.wait(|report| *report == LogWriterEvent::Space(true));
    log.write(last + 51..=last + 3000, 1000);
    log.writer.close().unwrap();
    drop(dir);
    let (_dir, _, state) = recover_all(test.path()).unwrap();
    assert_txns(&state, 1..=last + 3000, 1000);
}

/// Goal: transactions that do not fit wait for disk space, and are neither acknowledged nor lost.
#[test]
fn submitted_transactions_wait_for_disk_space() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(1..=1, 10);
    let obstacle = block_third_segment(&test);
    for zxid in 2..=8000 {
        log.writer.append(Zxid(zxid), &txn(zxid, 1000));
    }
    log.writer.submit();
    let report = log.wait(|report| *report == LogWriterEvent::Space(false));
    assert_eq!(report, LogWriterEvent::Space(false));
    assert!(log.writer.queued_bytes() > 4 << 20);
    fs::remove_dir(obstacle).unwrap();
    log.wait_durable(8000);
    drop((log, dir));
    let (_dir, _, state) = recover_all(test.path()).unwrap();
    assert_eq!(state.txns.len(), 8000);
}

#[test]
fn closing_without_a_segment_says_what_is_not_written() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    let obstacle = block_third_segment(&test);
    for zxid in 1..=8000 {
        log.writer.append(Zxid(zxid), &txn(zxid, 1000));
    }
    log.writer.submit();
    log.wait(|report| *report == LogWriterEvent::Space(false));
    let error = log.writer.close().unwrap_err().to_string();
    assert!(error.contains("not written: cannot create the next log segment"), "{error}");
    fs::remove_dir(obstacle).unwrap();
    drop(dir);
    let (_dir, recovery, state) = recover_all(test.path()).unwrap();
    assert!(recovery.last < Zxid(8000));
    assert_txns(&state, 1..=recovery.last.0, 1000);
}

/// Goal: a failed write is fatal, and neither it nor any later write is reported durable.
/// Method: use `/proc/self/mem` as the segment, where writes to unmapped addresses fail with EIO.
#[test]
fn a_failed_write_is_the_end() {
    let test = tempfile::tempdir().unwrap();
    let mut log = log_in(&test, "/proc/self/mem");
    log.writer.append(Zxid(1), &txn(1, 100));
    log.writer.submit();
    let report = log.wait(|report| !matches!(report, LogWriterEvent::Space(_)));
    let LogWriterEvent::Failed { error } = report else { panic!("{report:?}") };
    assert!(error.contains("cannot write") && error.contains("os error 5"), "{error}");
    log.writer.append(Zxid(2), &txn(2, 100));
    assert!(log.writer.close().is_err());
}

/// Goal: if even a preallocated segment runs out of space, as it can on btrfs, the log refuses
/// writes and acknowledges nothing. This is not fatal, and shutdown does not hang.
/// Method: use `/dev/full` as the segment, where every write fails with ENOSPC.
#[test]
fn a_write_without_room_waits_and_refuses_the_next_ones() {
    let test = tempfile::tempdir().unwrap();
    let mut log = log_in(&test, "/dev/full");
    log.writer.append(Zxid(1), &txn(1, 100));
    log.writer.submit();
    assert_eq!(log.wait(|_| true), LogWriterEvent::Space(false));
    assert!(!log.writer.has_space());
    let error = log.writer.close().unwrap_err().to_string();
    assert!(error.contains("no free space on the disk for the transactions after 0x0"), "{error}");
}

/// Goal: a wait for the log directory does not count as a hung write, but the work after it does.
/// Method: stall the log thread in its wake callback when the directory returns.
#[test]
fn a_hang_is_detected_after_a_wait_but_not_during_it() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let gate = Arc::new(Mutex::new(()));
    let wake_gate = Arc::clone(&gate);
    let wake = Arc::new(move || drop(wake_gate.lock()));
    let writer = LogWriter::start(recovery.log, true, wake).unwrap();
    wait_until(|| list_segments(dir.logs()).unwrap().len() == 2);
    // The timer has a resolution of one millisecond.
    let busy_ms = || {
        std::thread::sleep(Duration::from_millis(2));
        writer.busy_ms()
    };

    let elsewhere = test.path().join("elsewhere");
    fs::rename(dir.logs(), &elsewhere).unwrap();
    writer.check_files();
    wait_until(|| !writer.has_space());
    wait_until(|| busy_ms() == 0);

    let _closed_gate = gate.lock().unwrap();
    fs::rename(&elsewhere, dir.logs()).unwrap();
    wait_until(|| {
        writer.check_files();
        writer.fault().is_none()
    });
    assert!(busy_ms() > 0);
}

fn block_third_segment(test: &TempDir) -> std::path::PathBuf {
    let path = test.path().join("zk-agent/tmp-log-0000000000000003");
    fs::create_dir(&path).unwrap();
    path
}

/// Starts a log whose first segment is a symbolic link to `file`.
fn log_in(test: &TempDir, file: &str) -> TestLog {
    let (_dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut position = recovery.log;
    let segment = position.segment_dir.create(1, 1 << 20, &Default::default()).unwrap();
    let path = test.path().join("other");
    std::os::unix::fs::symlink(file, &path).unwrap();
    position.current = Some((path, segment.header, crate::disk::log::segment::RECORDS_START));
    TestLog::start_at(position)
}

#[test]
fn the_log_proves_the_epoch_unless_an_empty_member_was_catching_up() {
    for (accepted, current, expected) in [(5, 0, 0), (4, 0, 5), (5, 4, 5)] {
        let test = tempfile::tempdir().unwrap();
        let (dir, recovery, _) = recover_all(test.path()).unwrap();
        TestLog::start(recovery).write(Zxid::new(5, 1).0..=Zxid::new(5, 1).0, 10);
        crate::disk::directory::identity::save_epochs(
            &dir.epochs_path(),
            zk_core::StoredEpochs { accepted, current },
        )
        .unwrap();
        drop(dir);
        let (_dir, recovery, _) = recover_all(test.path()).unwrap();
        assert_eq!(recovery.epochs.current, expected);
        let is_noted = recovery.notes.iter().any(|note| note.starts_with("epochs raised"));
        assert_eq!(is_noted, expected != current, "{:?}", recovery.notes);
    }
}

#[test]
fn no_txn_is_acknowledged_into_a_removed_segment() {
    for removed in [&[1][..], &[2], &[1, 2]] {
        let test = tempfile::tempdir().unwrap();
        let (dir, recovery, _) = recover_all(test.path()).unwrap();
        let mut log = TestLog::start(recovery);
        log.write(1..=10, 1000);
        let deadline = Instant::now() + TEST_TIMEOUT;
        while list_segments(dir.logs()).unwrap().len() < 2 {
            assert!(Instant::now() < deadline, "the next segment was not preallocated");
            std::thread::sleep(Duration::from_millis(2));
        }
        for serial in removed {
            fs::remove_file(crate::disk::directory::layout::segment_path(dir.logs(), *serial))
                .unwrap();
        }
        log.write(11..=1500, 1000);
        drop((log, dir));
        assert_txns(&recover_all(test.path()).unwrap().2, 1..=1500, 1000);
    }
}

#[test]
fn the_log_returns_to_its_path_after_its_directory_was_exchanged() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(1..=10, 1000);
    let old = test.path().join("old");
    fs::rename(dir.logs(), &old).unwrap();
    fs::create_dir(dir.logs()).unwrap();
    for name in ["identity", "log-0000000000000001"] {
        fs::copy(old.join(name), dir.logs().join(name)).unwrap();
    }
    log.write(11..=1500, 1000);
    drop((log, dir));
    assert_txns(&recover_all(test.path()).unwrap().2, 1..=1500, 1000);
}

#[test]
fn a_snapshot_makes_up_for_a_truncated_segment() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(1..=10, 1000);
    for (_, path) in list_segments(dir.logs()).unwrap() {
        fs::write(path, "").unwrap();
    }
    log.writer.check_files();
    log.write(11..=20, 1000);
    log.write(21..=1500, 1000);
    let lost = log.writer.lost_through().0;
    assert!((10..=20).contains(&lost), "{lost}");
    take_snapshot(test.path(), lost, dir.identity().directory_id);
    drop((log, dir));
    assert_txns(&recover_all(test.path()).unwrap().2, lost + 1..=1500, 1000);
}

/// Without `forceSync`, a power failure can leave a log that ends before the snapshot's zxid.
#[test]
fn a_new_epoch_may_continue_a_snapshot_that_is_ahead_of_the_log() {
    let test = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    TestLog::start(recovery).write(1..=10, 100);
    take_snapshot(test.path(), 20, dir.identity().directory_id);
    drop(dir);
    let first = Zxid::new(1, 1).0;
    TestLog::start(recover_all(test.path()).unwrap().1).write(first..=first + 2, 100);
    assert_txns(&recover_all(test.path()).unwrap().2, first..=first + 2, 100);
}

/// Returns the gaps in a log that continues a snapshot with two transactions of `txn_bytes`, after
/// all records in its first segment have been wiped.
fn gaps_without_records_in_the_first_segment(txn_bytes: usize) -> usize {
    let test = tempfile::tempdir().unwrap();
    let (dir, ..) = recover_all(test.path()).unwrap();
    take_snapshot(test.path(), 20, dir.identity().directory_id);
    drop(dir);
    let (dir, recovery, _) = recover_all(test.path()).unwrap();
    TestLog::start(recovery).write(21..=22, txn_bytes);
    let (_, first) = list_segments(dir.logs()).unwrap().remove(0);
    let file = fs::File::options().write(true).open(first).unwrap();
    wipe(&file, RECORDS_START, SEGMENT_BYTES_MIN).unwrap();

    let mut gaps = 0;
    let read = SegmentSet::list(dir.logs()).unwrap().read(Zxid::ZERO, &mut |item| {
        gaps += usize::from(matches!(item, LogItem::Gap(_)));
        Ok(ControlFlow::Continue(()))
    });
    read.unwrap();
    gaps
}

#[test]
fn an_empty_first_segment_is_a_gap_unless_the_first_transaction_did_not_fit() {
    assert_eq!(gaps_without_records_in_the_first_segment(600_000), 1);
    assert_eq!(gaps_without_records_in_the_first_segment(SEGMENT_BYTES_MIN as usize), 0);
}
