//! Tests the files that are kept for the operator, and the reader that inspects them.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use zk_wire::Zxid;

use crate::disk::DataDir;
use crate::disk::directory::past_files::list_past;
use crate::disk::log::discarded_tail;
use crate::disk::log::segment_set::{ListedSegment, LogItem, SegmentSet};
use crate::disk::recovery::recover::wipe;
use crate::disk::recovery::rewrite::{received_path, replace_data};
use crate::disk::snapshots::purge::{FreeSpaceAssumption, RetentionPolicy, SnapshotRetention};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::disk::testing::{TestLog, recover_all};
use crate::settings::HistoryLimits;

/// Creates a directory with a closed log of the transactions 1 to 4.
fn dir_with_log(home: &Path, txn_bytes: usize) -> DataDir {
    let (dir, recovery, _) = recover_all(home).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(1..=4, txn_bytes);
    log.writer.close().unwrap();
    dir
}

/// Returns the zxid and end offset of each transaction, and asks the reader to stop at `last`.
fn read_through(set: &SegmentSet, last: i64) -> Vec<(i64, u64)> {
    let mut txns = Vec::new();
    set.read(Zxid::ZERO, &mut |item| {
        if let LogItem::Txn(head, _) = item {
            txns.push((head.zxid.0, head.end));
            if head.zxid.0 == last {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    })
    .unwrap();
    txns
}

#[test]
fn a_read_crosses_segments_and_ends_where_the_visitor_stops_it() {
    let home = tempfile::tempdir().unwrap();
    let dir = dir_with_log(home.path(), 400_000);
    let set = SegmentSet::list(dir.logs()).unwrap();
    assert_eq!(set.segments[1].after(), Some(Zxid(2)));
    for last in 1..=4 {
        let zxids = Vec::from_iter(read_through(&set, last).iter().map(|(zxid, _)| *zxid));
        assert_eq!(zxids, Vec::from_iter(1..=last));
    }
}

#[test]
fn a_repeated_truncation_keeps_the_tail_from_the_first_attempt() {
    let home = tempfile::tempdir().unwrap();
    let dir = dir_with_log(home.path(), 100);
    let tail = dir.logs().join("tail-0000000000000002");
    let saved_zxids = || {
        let segment = ListedSegment::read(&tail, None).unwrap();
        let set = SegmentSet { segments: vec![segment], unfinished: None };
        Vec::from_iter(read_through(&set, 4).iter().map(|(zxid, _)| *zxid))
    };
    discarded_tail::save(&dir, Zxid(1));
    assert_eq!(saved_zxids(), [2, 3, 4]);

    // The first attempt is interrupted after it has wiped all but the first record of the tail.
    let set = SegmentSet::list(dir.logs()).unwrap();
    let (_, end) = read_through(&set, 2)[1];
    let file = fs::File::options().write(true).open(&set.segments[0].path).unwrap();
    wipe(&file, end, set.segments[0].size).unwrap();
    discarded_tail::save(&dir, Zxid(1));
    assert_eq!(saved_zxids(), [2, 3, 4]);
}

#[test]
fn a_replaced_log_is_kept_only_while_the_history_needs_it() {
    let home = tempfile::tempdir().unwrap();
    let mut dir = dir_with_log(home.path(), 100);
    let directory_id = dir.identity().directory_id;
    let received = SnapshotFile::create_as(received_path(dir.data()), Zxid(10), directory_id);
    received.unwrap().finish().unwrap();
    replace_data(&mut dir, Zxid(10), Some(Zxid(4))).unwrap();
    for (age_ms, past_count) in [(60_000, 1), (0, 0)] {
        let limits = HistoryLimits { age_ms, bytes_max: 1 << 30 };
        let mut retention = RetentionPolicy::new(&dir, SnapshotRetention::Default, limits);
        retention.purge(FreeSpaceAssumption::Reported, 0).unwrap();
        assert_eq!(list_past(dir.paths()).unwrap().len(), past_count, "age_ms={age_ms}");
    }
}
