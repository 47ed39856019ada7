//! Reads transactions from the live log on a worker thread, for learners that are catching up.
//!
//! Only durable transactions are requested. A request resumes from the learner's previous position
//! if possible, and otherwise searches the log. Segments are not pinned. If a segment is recycled
//! or removed during a read, its records fail the checksum or continuity check and the read ends.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_core::{LogChunk, PeerId};
use zk_wire::Zxid;

use super::cursor::{LogCursor, ReadStopReason, SegmentFile};
use super::segment_set::{ListedSegment, SegmentSet};
use crate::disk::directory::layout::segment_path;
use crate::disk::error::{DiskError, Result};
use crate::worker::WorkerTask;

/// The maximum number of cached read positions. The least recently used one is evicted first.
const CURSORS_MAX: usize = 8;
/// The idle time after which all read positions are dropped and their files are closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A request for a chunk of the log.
#[derive(Clone, Copy, Debug)]
pub struct LogReadRequest {
    /// The learner that needs the transactions.
    pub peer: PeerId,
    /// The zxid after which to start reading.
    pub after: Zxid,
    /// The last zxid that may be included.
    pub through: Zxid,
    /// The total transaction size at which reading stops.
    pub bytes_max: usize,
    /// The unused space in the newest segment.
    pub free_bytes: u64,
}

#[derive(Debug)]
pub struct LogReadResult {
    pub peer: PeerId,
    /// The `after` value from the request.
    pub after: Zxid,
    /// The transactions, or `None` if that part of the log cannot be read.
    pub chunk: Option<Box<LogChunk>>,
}

/// The worker task that serves log read requests.
pub struct CatchUpReader {
    dir: PathBuf,
    /// The position where each learner's last read ended, least recently used first.
    cursors: Vec<(PeerId, ReadPosition)>,
    idle_at: Option<Instant>,
}

impl CatchUpReader {
    pub fn new(dir: PathBuf) -> CatchUpReader {
        CatchUpReader { dir, cursors: Vec::new(), idle_at: None }
    }

    fn read(&mut self, request: &LogReadRequest) -> Result<LogChunk> {
        let CatchUpReader { dir, cursors, .. } = self;
        let continues = |(peer, cursor): &(_, ReadPosition)| {
            *peer == request.peer && cursor.position.last == Some(request.after)
        };
        let (chunk, cursor) = match cursors.iter().position(continues) {
            Some(index) => cursors.remove(index).1.read(dir, request, 0)?,
            None => {
                let (cursor, bytes_above) = ReadPosition::find(dir, request.after)?;
                cursor.read(dir, request, bytes_above.saturating_sub(request.free_bytes))?
            }
        };
        if cursors.len() == CURSORS_MAX {
            cursors.remove(0);
        }
        cursors.push((request.peer, cursor));
        Ok(chunk)
    }
}

impl WorkerTask for CatchUpReader {
    type Request = LogReadRequest;
    type Report = LogReadResult;

    fn on_request(&mut self, request: LogReadRequest) -> Option<LogReadResult> {
        let read = self.read(&request).inspect_err(|error| {
            log::warn!("disk: log_not_read after={} error=\"{error}\"", request.after);
        });
        self.idle_at = Some(Instant::now() + IDLE_TIMEOUT);
        Some(LogReadResult {
            peer: request.peer,
            after: request.after,
            chunk: read.ok().map(Box::new),
        })
    }

    fn deadline(&self) -> Option<Instant> {
        self.idle_at
    }

    fn on_deadline(&mut self) -> Option<LogReadResult> {
        self.cursors.clear();
        self.idle_at = None;
        None
    }
}

/// An open segment and a position between two of its transactions.
struct ReadPosition {
    segment: SegmentFile,
    position: LogCursor,
}

impl ReadPosition {
    /// Finds the position after the newest transaction at or before `after`. Also returns the size
    /// of the log from that position on, excluding unused segments.
    fn find(dir: &Path, after: Zxid) -> Result<(ReadPosition, u64)> {
        let SegmentSet { segments, .. } = SegmentSet::list(dir)?;
        let begins_below =
            |segment: &ListedSegment| segment.first.is_some_and(|first| first.zxid <= after);
        let segments = &segments[segments.iter().rposition(begins_below).unwrap_or(0)..];
        let Some(listed) = segments.first() else {
            let detail = "the directory contains no log segments".to_owned();
            return Err(DiskError::Replay { path: dir.to_owned(), detail });
        };

        let segment = listed.open()?;
        let mut position = LogCursor::after(None);
        // The zxid just before the log's first transaction is also a valid starting point.
        if listed.first.is_some_and(|first| after.next() == Some(first.zxid)) {
            position.last = Some(after);
        }
        position.read_run(&segment.view(), &mut |head, _| {
            Ok(if head.zxid > after { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;

        let used = segments[1..].iter().filter(|later| later.first.is_some());
        let bytes_above = listed.size - position.offset + used.map(|later| later.size).sum::<u64>();
        Ok((ReadPosition { segment, position }, bytes_above))
    }

    /// Reads the next chunk of the log, and returns it with the new position.
    fn read(
        mut self,
        dir: &Path,
        request: &LogReadRequest,
        bytes_above: u64,
    ) -> Result<(LogChunk, ReadPosition)> {
        let mut chunk = LogChunk::new(self.position.last, bytes_above);
        while self.read_segment(request, &mut chunk)? {
            let Some(segment) = self.next_segment(dir)? else { break };
            // Read the old segment again. It may have grown before the writer switched to the new
            // one.
            if !self.read_segment(request, &mut chunk)? {
                break;
            }
            self = ReadPosition { segment, position: LogCursor::after(self.position.last) };
        }
        Ok((chunk, self))
    }

    /// Opens the next segment, or returns `None` if it has no records yet.
    fn next_segment(&self, dir: &Path) -> Result<Option<SegmentFile>> {
        let serial = self.segment.header.serial + 1;
        let SegmentSet { segments, .. } =
            SegmentSet::from_files(&[(serial, segment_path(dir, serial))])?;
        let next = segments.first().filter(|next| next.first.is_some() || next.header.is_err());
        next.map(ListedSegment::open).transpose()
    }

    /// Appends transactions from the current segment to `chunk`. Returns whether the segment is
    /// exhausted.
    fn read_segment(&mut self, request: &LogReadRequest, chunk: &mut LogChunk) -> Result<bool> {
        let run_end = self.position.read_run(&self.segment.view(), &mut |head, txn| {
            if chunk.bytes() >= request.bytes_max || head.zxid > request.through {
                return Ok(ControlFlow::Break(()));
            }
            chunk.push(head.zxid, txn);
            Ok(ControlFlow::Continue(()))
        })?;
        if let ReadStopReason::Discontinuity(next) = run_end {
            let detail = next.describe_gap(self.position.last.unwrap_or_default());
            return Err(DiskError::Replay { path: self.segment.source.path.clone(), detail });
        }
        Ok(run_end == ReadStopReason::NoRecord)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use tempfile::TempDir;

    use super::*;
    use crate::disk::directory::layout::list_segments;
    use crate::disk::log::allowance::LogSpaceAllowance;
    use crate::disk::log::record::bytes_for;
    use crate::disk::log::segment::RECORDS_START;
    use crate::disk::log::writer::RecoveredLogState;
    use crate::disk::testing::{TestLog, no_wake, recover_all, txn};
    use crate::testing::TEST_TIMEOUT;
    use crate::worker::WorkerThread;

    const TXN_BYTES: usize = 1000;

    struct TestReader(WorkerThread<CatchUpReader>);

    impl TestReader {
        fn start(temp: &TempDir) -> TestReader {
            let reader = CatchUpReader::new(temp.path().join("zk-agent"));
            TestReader(WorkerThread::start("reader", reader, &no_wake()).unwrap())
        }

        fn ask(&self, after: i64, through: i64) -> Option<Box<LogChunk>> {
            let after = Zxid(after);
            let through = Zxid(through);
            let ask = LogReadRequest {
                peer: PeerId(1),
                after,
                through,
                bytes_max: 50_000,
                free_bytes: 0,
            };
            self.0.submit(ask);
            self.0.wait_for_report().chunk
        }
    }

    fn zxids(chunk: &LogChunk) -> Vec<i64> {
        chunk.txns().map(|(zxid, _)| zxid.0).collect()
    }

    /// Goal: a growing log can be read in chunks across several segments.
    #[test]
    fn chunks_follow_each_other_while_the_log_is_written() {
        let temp = tempfile::tempdir().unwrap();
        let (_dir, recovery, _) = recover_all(temp.path()).unwrap();
        let mut log = TestLog::start(recovery);
        log.write(1..=4000, TXN_BYTES);
        assert!(list_segments(&temp.path().join("zk-agent")).unwrap().len() >= 3);
        let reader = TestReader::start(&temp);
        let mut last = 17;
        let mut end = 4000;
        let mut chunks = 0;
        while last < 4500 {
            let chunk = reader.ask(last, end).expect("the log is readable");
            assert_eq!(chunk.before, Some(Zxid(last)));
            assert!(chunk.bytes() <= 51_000);
            for (zxid, bytes) in chunk.txns() {
                last += 1;
                assert_eq!((zxid.0, bytes), (last, &txn(last, TXN_BYTES)[..]));
            }
            chunks += 1;
            if last == 4000 {
                assert_eq!(zxids(&reader.ask(last, end).unwrap()), [0i64; 0]);
                log.write(4001..=4500, TXN_BYTES);
                end = 4500;
            }
        }
        assert!(chunks >= 80, "{chunks}");
        // `bytes_above` is only computed by a search, and treats the last segment as full.
        let above = |after| reader.ask(after, 4500).unwrap().bytes_above;
        let all = above(1);
        let half = above(2250);
        assert!((4_500_000..9_500_000).contains(&all) && all - half >= 2_200_000, "{all} {half}");
        // A learner may also resume from a different position.
        assert_eq!(zxids(&reader.ask(9, 11).unwrap()), [10, 11]);
        assert_eq!(reader.ask(0, 11).unwrap().before, Some(Zxid(0)), "the first txn follows it");
        assert_eq!(zxids(&reader.ask(11, 12).unwrap()), [12]);
    }

    /// Goal: the result shows whether the log lacks the learner's last transaction or starts after
    /// it.
    #[test]
    fn a_chunk_names_the_transaction_that_precedes_it() {
        let temp = tempfile::tempdir().unwrap();
        let (_dir, recovery, _) = recover_all(temp.path()).unwrap();
        let mut log = TestLog::start(recovery);
        let second = Zxid::new(1, 1).0;
        log.write(5..=9, TXN_BYTES);
        log.write(second..=second + 1, TXN_BYTES);
        let reader = TestReader::start(&temp);
        let read_after = |after| {
            let chunk = reader.ask(after, second + 1).unwrap();
            (chunk.before.map(|zxid| zxid.0), chunk.txns().next().map(|(zxid, _)| zxid.0))
        };
        assert_eq!(read_after(3), (None, Some(5)));
        assert_eq!(read_after(4), (Some(4), Some(5)));
        assert_eq!(read_after(30), (Some(9), Some(second)));
        assert_eq!(read_after(second + 1), (Some(second + 1), None));
    }

    /// Goal: purging segments during a read ends the read without returning a wrong transaction.
    #[test]
    fn a_log_that_is_let_go_cannot_be_read_on() {
        let temp = tempfile::tempdir().unwrap();
        let (_dir, recovery, _) = recover_all(temp.path()).unwrap();
        let mut log = TestLog::start(recovery);
        log.write(1..=6000, TXN_BYTES);
        let reader = TestReader::start(&temp);
        assert_eq!(zxids(&reader.ask(1, 6000).unwrap())[0], 2);
        log.writer.purge(LogSpaceAllowance { through: Zxid(5500), ..LogSpaceAllowance::default() });
        let dir = temp.path().join("zk-agent");
        let deadline = std::time::Instant::now() + TEST_TIMEOUT;
        while list_segments(&dir).unwrap()[0].0 == 1 {
            assert!(std::time::Instant::now() < deadline, "the first segment was not purged");
            std::thread::sleep(Duration::from_millis(5));
        }
        log.write(6001..=9000, TXN_BYTES);
        let mut last = 51;
        // A segment that is already open may still be read to its end.
        let ended = loop {
            match reader.ask(last, 9000) {
                Some(chunk) if chunk.before == Some(Zxid(last)) && chunk.bytes() > 0 => {
                    for (zxid, bytes) in chunk.txns() {
                        last += 1;
                        assert_eq!((zxid.0, bytes), (last, &txn(last, TXN_BYTES)[..]));
                    }
                }
                _ => break last,
            }
        };
        assert!(ended < 9000, "the purge did not end the read");
        let chunk = reader.ask(2, 9000).unwrap();
        assert_eq!(chunk.before, None, "the log begins later now");
    }

    /// Goal: a damaged record never produces a chunk with a gap, even if the next segment starts a
    /// new epoch.
    #[test]
    fn txns_after_a_damaged_record_are_never_left_out() {
        let temp = tempfile::tempdir().unwrap();
        let all = [1, 2, 3, 4, Zxid::new(1, 1).0, Zxid::new(1, 2).0];
        for range in [all[0]..=all[3], all[4]..=all[5]] {
            let (_dir, recovery, _) = recover_all(temp.path()).unwrap();
            TestLog::start_at(RecoveredLogState { current: None, ..recovery.log })
                .write(range, TXN_BYTES);
        }
        let path = segment_path(&temp.path().join("zk-agent"), 1);
        let file = std::fs::File::options().write(true).open(path).unwrap();
        assert_eq!(zxids(&TestReader::start(&temp).ask(0, all[5]).unwrap()), all);
        for record in (1..4).rev() {
            let offset = RECORDS_START + record * bytes_for(TXN_BYTES) as u64;
            file.write_all_at(b"damage", offset + 100).unwrap();
            for after in 0..=4 {
                assert!(TestReader::start(&temp).ask(after, all[5]).is_none(), "{record} {after}");
            }
        }
    }
}
