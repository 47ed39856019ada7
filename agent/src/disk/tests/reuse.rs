//! Tests a log that continues in recycled segments.
//!
//! Goal: released segments are reused, and their old records are never taken for new ones.
//!
//! Method: give all records the same size, so that an old record begins exactly where the log ends.

use std::fs;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use zk_wire::Zxid;

use crate::disk::directory::layout::{list_segments, list_spares};
use crate::disk::log::allowance::LogSpaceAllowance;
use crate::disk::log::cursor::SegmentFile;
use crate::disk::log::segment::{RECORDS_START, SEGMENT_BYTES_MIN, SegmentHeader};
use crate::disk::log::segment_set::{ListedSegment, LogItem};
use crate::disk::recovery::rewrite::{RewriteIntent, received_path, replace_data};
use crate::disk::snapshots::purge::{FreeSpaceAssumption, RetentionPolicy, SnapshotRetention};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::disk::testing::{TestLog, assert_txns, recover_all};
use crate::disk::{DataDir, DiskError};
use crate::settings::HistoryLimits;
use crate::testing::TEST_TIMEOUT;

/// The record of such a transaction fills whole blocks, so no padding hides the next old record.
const TXN_BYTES: usize = (64 << 10) - crate::disk::log::record::OVERHEAD_BYTES;
const TXNS_PER_SEGMENT: i64 = 15;

/// Starts a log whose segments keep the minimum size.
fn with_small_segments(log: TestLog) -> TestLog {
    log.writer.purge(small_segments(LogSpaceAllowance::default()));
    log
}

fn small_segments(allowance: LogSpaceAllowance) -> LogSpaceAllowance {
    LogSpaceAllowance { segment_bytes_max: SEGMENT_BYTES_MIN, ..allowance }
}

/// Returns whether the newest used segment has an old record after its last transaction.
fn ends_at_an_old_record(dir: &DataDir) -> bool {
    let segment = ListedSegment::newest_used(dir.logs()).unwrap().unwrap();
    let bytes = fs::read(&segment.path).unwrap();
    let tag = (segment.header.unwrap().salt as u32).to_le_bytes();
    let (records, _) = bytes[RECORDS_START as usize..].as_chunks::<{ 64 << 10 }>();
    records.iter().any(|record| record[8..12] != tag && record.ends_with(b"zkag.end"))
}

/// Copies the files of a running log, as a crash would leave them.
fn copy_files(dir: &DataDir) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    let target = copy.path().join("zk-agent");
    fs::create_dir(&target).unwrap();
    for entry in fs::read_dir(dir.data()).unwrap().map(Result::unwrap) {
        // The allocator may be renaming the next segment.
        let copied = fs::copy(entry.path(), target.join(entry.file_name()));
        assert!(copied.err().is_none_or(|error| error.kind() == ErrorKind::NotFound));
    }
    copy
}

fn write_snapshot(mut file: SnapshotFile) {
    file.write_piece(b"state").unwrap();
    file.finish().unwrap();
}

fn wait_for_spares(dir: &Path, count: usize) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while list_spares(dir).unwrap().len() < count {
        assert!(Instant::now() < deadline, "fewer than {count} segments became spares");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn a_log_that_no_longer_grows_reuses_the_released_segments() {
    const INTERVAL: i64 = 6 * TXNS_PER_SEGMENT;
    let home = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(home.path()).unwrap();
    let directory_id = dir.identity().directory_id;
    let mut log = with_small_segments(TestLog::start(recovery));
    let no_history = HistoryLimits { age_ms: 0, bytes_max: 0 };
    let mut retention = RetentionPolicy::new(&dir, SnapshotRetention::Default, no_history);
    for round in 1..=4 {
        log.write((round - 1) * INTERVAL + 1..=round * INTERVAL, TXN_BYTES);
        let zxid = Zxid(round * INTERVAL);
        write_snapshot(SnapshotFile::create(dir.data(), zxid, directory_id).unwrap());
        let allowance = retention.purge(FreeSpaceAssumption::Reported, 0).unwrap().log;
        assert!(allowance.spare_bytes >= 6 * SEGMENT_BYTES_MIN);
        log.writer.purge(small_segments(allowance));
    }
    wait_for_spares(dir.logs(), 4);

    let last = 4 * INTERVAL + 3 * TXNS_PER_SEGMENT + 2;
    log.write(4 * INTERVAL + 1..=last, TXN_BYTES);
    assert!(ends_at_an_old_record(&dir));
    let (_, recovery, state) = recover_all(copy_files(&dir).path()).unwrap();
    assert_txns(&state, 4 * INTERVAL + 1..=last, TXN_BYTES);
    assert_eq!(recovery.last, Zxid(last));
}

/// Method: after a received snapshot, the log repeats the serial numbers, zxids and offsets of the
/// old records. Only the salt distinguishes them.
#[test]
fn old_records_stay_invalid_after_a_received_snapshot_and_a_truncation() {
    let home = tempfile::tempdir().unwrap();
    let (mut dir, recovery, _) = recover_all(home.path()).unwrap();
    let mut log = with_small_segments(TestLog::start(recovery));
    log.write(2..=5 * TXNS_PER_SEGMENT, TXN_BYTES);
    drop(log);
    let received = received_path(dir.data());
    write_snapshot(
        SnapshotFile::create_as(received, Zxid(1), dir.identity().directory_id).unwrap(),
    );
    let position = replace_data(&mut dir, Zxid(1), None).unwrap();

    let mut log = with_small_segments(TestLog::start_at(position));
    let last = 2 * TXNS_PER_SEGMENT + 3;
    log.write(2..=last, TXN_BYTES);
    assert!(ends_at_an_old_record(&dir));
    assert_txns(&recover_all(copy_files(&dir).path()).unwrap().2, 2..=last, TXN_BYTES);

    drop(log);
    let cut = TXNS_PER_SEGMENT + 5;
    RewriteIntent::Truncate(Zxid(cut)).save(&dir).unwrap();
    drop(dir);
    let (dir, recovery, state) = recover_all(home.path()).unwrap();
    assert_txns(&state, 2..=cut, TXN_BYTES);
    let mut log = with_small_segments(TestLog::start(recovery));
    log.write(cut + 1..=last - 1, TXN_BYTES);
    assert!(ends_at_an_old_record(&dir));
    assert_txns(&recover_all(copy_files(&dir).path()).unwrap().2, 2..=last - 1, TXN_BYTES);
}

#[test]
fn a_segment_that_is_recycled_during_a_read_is_reported_as_purged() {
    let home = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = recover_all(home.path()).unwrap();
    TestLog::start(recovery).write(1..=TXNS_PER_SEGMENT, TXN_BYTES);
    let (serial, path) = list_segments(dir.logs()).unwrap().remove(0);
    let old = SegmentFile::open(&path).unwrap().unwrap().header;
    let mut recycled = SegmentHeader { salt: old.salt ^ 2, ..old }.encode().to_vec();
    recycled.resize(old.size as usize, 0);

    let file = fs::File::options().write(true).open(&path).unwrap();
    let read = ListedSegment::read(&path, Some(serial)).unwrap().visit(None, &mut |item| {
        assert!(matches!(item, LogItem::Txn(..)));
        file.write_all_at(&recycled, 0).unwrap();
        Ok(ControlFlow::Continue(()))
    });
    assert!(
        matches!(read, Err(DiskError::Io { error, .. }) if error.kind() == ErrorKind::NotFound)
    );
}
