//! Writes snapshots on a worker of low priority, while the server serves.
//!
//! The loop asks the core for a piece only when the queue has space, so at most [`QUEUE_BYTES_MAX`]
//! and one piece are in memory. A failed snapshot is discarded and reported; the log is kept, so
//! nothing is lost. The same worker purges: after each snapshot, and once a second.

use std::io;
use std::path::PathBuf;

use zk_wire::Zxid;

use super::housekeeping::Housekeeping;
use crate::disk::directory::layout::snapshot_path;
use crate::disk::log::writer::LogWriter;
use crate::disk::recovery::rewrite::received_path;
use crate::disk::snapshots::purge::{Kept, Room};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::settings::HistoryLimits;
use crate::sys::file::{is_full, lower_thread_priority};
use crate::worker::{Task, Wake, Worker};

/// Bytes of pieces that wait to be written.
pub const QUEUE_BYTES_MAX: usize = 1 << 20;

/// Buffers kept for the next pieces, and the capacity above which one is not kept.
const POOL_MAX: usize = 4;
const POOLED_BYTES_MAX: usize = 1 << 20;
/// Steps of `nice` below the loop.
const NICE: i32 = 10;
/// Time between two checks of the free space and the files.
const CHECK_MS: i64 = 1000;
const FREE_SPACE_PAUSE_MS: i64 = 100;

/// How snapshots are written and kept.
#[derive(Clone, Debug)]
pub struct SnapshotOptions {
    /// The directory.
    pub dir: PathBuf,
    /// Goes into each header.
    pub cluster: u128,
    pub housekeeping: Housekeeping,
}

/// How a snapshot has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum SnapshotEnd {
    /// It is on disk.
    Taken(Zxid),
    /// The database that was received from the leader is on disk, in the file `received`.
    Received(Zxid),
    /// It could not be written, for this reason. Its file is removed.
    Failed(String),
}

/// The one place in the shell that knows whether a snapshot runs.
#[derive(PartialEq, Eq)]
enum SnapshotStage {
    Idle,
    /// The core has more pieces.
    Writing,
    /// The thread has all pieces.
    Finishing,
}

/// The loop's handle of the snapshot thread. Dropping it abandons an unfinished snapshot.
pub struct SnapshotWriter {
    worker: Worker<SnapshotTask>,
    stage: SnapshotStage,
    /// The zxid of the snapshot that began last.
    zxid: Zxid,
    /// Counts snapshots. The thread may still finish an abandoned one; that report is ignored.
    number: u64,
    queued_bytes: usize,
    pool: Vec<Vec<u8>>,
    /// The result of the last purge.
    kept: Kept,
    /// A purge with these limits is still to be ordered.
    pending_limits: Option<HistoryLimits>,
    check_at_ms: i64,
    is_checking: bool,
    free_space_at_ms: i64,
    lacks_metadata_files: bool,
    /// The next pieces are written slowly, so that the log is not delayed.
    pub yields: bool,
}

enum SnapshotCommand {
    Begin {
        zxid: Zxid,
        received: bool,
        number: u64,
    },
    Piece {
        buffer: Vec<u8>,
        yields: bool,
    },
    Finish,
    Abandon,
    Keep(Zxid),
    /// Purge, and use these limits from now on.
    Purge(HistoryLimits),
    /// Purge, and look for removed files.
    Check,
    /// Purge, because a segment did not fit.
    FreeSpace,
}

struct SnapshotReport {
    /// The buffer of a piece that was written.
    buffer: Option<Vec<u8>>,
    /// The end of a snapshot, with its number.
    end: Option<(u64, SnapshotEnd)>,
    /// What a purge has left.
    kept: Option<Kept>,
    /// Set after a check.
    lacks_metadata_files: Option<bool>,
}

impl SnapshotWriter {
    /// Starts the thread.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(options: SnapshotOptions, wake: &Wake) -> io::Result<SnapshotWriter> {
        let task = SnapshotTask { options, file: None, number: 0 };
        let worker = Worker::start("zk-snapshot", task, wake)?;
        Ok(SnapshotWriter {
            worker,
            stage: SnapshotStage::Idle,
            zxid: Zxid::ZERO,
            number: 0,
            queued_bytes: 0,
            pool: Vec::new(),
            kept: Kept::default(),
            pending_limits: None,
            check_at_ms: i64::MIN,
            is_checking: false,
            free_space_at_ms: i64::MIN,
            lacks_metadata_files: false,
            yields: false,
        })
    }

    /// How many bytes of the running snapshot the thread can take now; 0 when it needs none.
    #[inline]
    pub fn wanted_bytes(&self) -> usize {
        match self.stage {
            SnapshotStage::Writing => QUEUE_BYTES_MAX.saturating_sub(self.queued_bytes),
            SnapshotStage::Idle | SnapshotStage::Finishing => 0,
        }
    }

    /// The zxid of the snapshot that is being written.
    pub fn running(&self) -> Option<Zxid> {
        (self.stage != SnapshotStage::Idle).then_some(self.zxid)
    }

    /// Begins a snapshot at `zxid`, and abandons an unfinished one. `received`: it is a database
    /// from the leader, which gets a file of its own and causes no purge.
    pub fn begin(&mut self, zxid: Zxid, received: bool) {
        self.stage = SnapshotStage::Writing;
        self.zxid = zxid;
        self.number += 1;
        self.worker.order(SnapshotCommand::Begin { zxid, received, number: self.number });
    }

    /// Adds a piece. After the `last` one, [`SnapshotWriter::next_end`] will have a result.
    pub fn piece(&mut self, bytes: &[u8], last: bool) {
        self.queued_bytes += bytes.len();
        let mut buffer = self.pool.pop().unwrap_or_default();
        buffer.extend_from_slice(bytes);
        self.worker.order(SnapshotCommand::Piece { buffer, yields: self.yields });
        if last && self.stage == SnapshotStage::Writing {
            self.stage = SnapshotStage::Finishing;
            self.worker.order(SnapshotCommand::Finish);
        }
    }

    /// Abandons the running snapshot; no result follows.
    pub fn abandon(&mut self) {
        self.stage = SnapshotStage::Idle;
        self.number += 1;
        self.worker.order(SnapshotCommand::Abandon);
    }

    /// The result of the last purge.
    #[inline]
    pub fn kept(&self) -> &Kept {
        &self.kept
    }

    /// The time of the oldest state that the files hold, in ms since 1970.
    pub fn history_begins_ms(&self) -> Option<i64> {
        self.kept.begins_ms
    }

    /// Keeps the state that was loaded from all purges, until the next snapshot is taken.
    pub fn keep(&self, loaded: Zxid) {
        self.worker.order(SnapshotCommand::Keep(loaded));
    }

    /// Asks for a purge, because the files or the limits have changed.
    pub fn want_purge(&mut self, limits: HistoryLimits) {
        self.pending_limits = Some(limits);
    }

    /// Orders a purge if one is due. None may follow the end of a received database in the queue: the
    /// loop then replaces all files.
    #[inline]
    pub fn purge_if_due(&mut self, log: &LogWriter, now_ms: i64) {
        if self.stage == SnapshotStage::Finishing {
            return;
        }
        self.kept.is_incomplete |= self.kept.newest < log.lost_through();
        if let Some(limits) = self.pending_limits.take() {
            self.worker.order(SnapshotCommand::Purge(limits));
        }
        // The result makes the log try again at once, so the next purge for room must wait.
        if now_ms >= self.free_space_at_ms && log.take_need_for_room() {
            self.free_space_at_ms = now_ms + FREE_SPACE_PAUSE_MS;
            self.worker.order(SnapshotCommand::FreeSpace);
        } else if now_ms >= self.check_at_ms && !self.is_checking {
            self.check_at_ms = now_ms + CHECK_MS;
            self.is_checking = true;
            self.worker.order(SnapshotCommand::Check);
        }
    }

    /// Returns true once for each check that has missed a small file.
    #[inline]
    pub fn take_lacks_metadata_files(&mut self) -> bool {
        std::mem::take(&mut self.lacks_metadata_files)
    }

    /// Takes back the buffers of written pieces, lets the log follow each purge, and returns the end of
    /// the running snapshot.
    pub fn next_end(&mut self, log: Option<&LogWriter>) -> Option<SnapshotEnd> {
        loop {
            let SnapshotReport { buffer, end, kept, lacks_metadata_files } =
                self.worker.next_report()?;
            if let Some(lacks_metadata_files) = lacks_metadata_files {
                self.is_checking = false;
                self.lacks_metadata_files = lacks_metadata_files;
                if let Some(log) = log {
                    log.check_files();
                }
            }
            if let (Some(kept), Some(log)) = (kept, log) {
                if kept.log.through != self.kept.log.through
                    || kept.log.spare_bytes < self.kept.log.spare_bytes / 2
                {
                    log.hurry();
                }
                // The log stays in its segment: a new one would leave this one half empty.
                log.purge(kept.log);
                self.kept = kept;
            }

            if let Some(mut buffer) = buffer {
                self.queued_bytes -= buffer.len();
                buffer.clear();
                if self.pool.len() < POOL_MAX && buffer.capacity() <= POOLED_BYTES_MAX {
                    self.pool.push(buffer);
                }
            }

            if let Some((_, end)) = end.filter(|(number, _)| *number == self.number) {
                self.stage = SnapshotStage::Idle;
                return Some(end);
            }
        }
    }
}

/// The task of the thread.
struct SnapshotTask {
    options: SnapshotOptions,
    /// The unfinished file, its zxid, and whether it is a received database.
    file: Option<(SnapshotFile, Zxid, bool)>,
    number: u64,
}

impl Task for SnapshotTask {
    type Order = SnapshotCommand;
    type Report = SnapshotReport;

    fn on_order(&mut self, order: SnapshotCommand) -> Option<SnapshotReport> {
        let written = self.write(&order);
        let free_space = match (&order, &written) {
            (SnapshotCommand::FreeSpace, _) => Some(Room::None),
            (_, Err(error)) if is_full(error) => Some(Room::None),
            (SnapshotCommand::Purge(_) | SnapshotCommand::Check, _)
            | (_, Ok(Some(SnapshotEnd::Taken(_)))) => Some(Room::Reported),
            _ => None,
        };

        let end = written.unwrap_or_else(|error| {
            self.discard();
            let dir = self.options.dir.display();
            Some(SnapshotEnd::Failed(format!("cannot write a snapshot in {dir}: {error}")))
        });
        let housekeeping = &mut self.options.housekeeping;
        Some(SnapshotReport {
            kept: free_space.map(|free_space| housekeeping.purge(free_space)),
            lacks_metadata_files: matches!(order, SnapshotCommand::Check)
                .then(|| housekeeping.lacks_metadata_files()),
            buffer: if let SnapshotCommand::Piece { buffer, .. } = order {
                Some(buffer)
            } else {
                None
            },
            end: end.map(|end| (self.number, end)),
        })
    }
}

impl SnapshotTask {
    fn write(&mut self, order: &SnapshotCommand) -> io::Result<Option<SnapshotEnd>> {
        match *order {
            SnapshotCommand::Begin { zxid, received, number } => {
                // The steps add up, so only the thread's first snapshot takes them.
                if self.number == 0 {
                    lower_thread_priority(NICE);
                }
                self.discard();
                self.number = number;
                let SnapshotOptions { dir, cluster, .. } = &self.options;
                let path = if received { received_path(dir) } else { snapshot_path(dir, zxid) };
                self.file = Some((SnapshotFile::create_as(path, zxid, *cluster)?, zxid, received));
            }
            SnapshotCommand::Piece { ref buffer, yields } => {
                if let Some((file, _, received)) = &mut self.file {
                    file.yields = yields && !*received;
                    file.piece(buffer)?;
                }
            }
            SnapshotCommand::Finish => return self.finish(),
            SnapshotCommand::Abandon => self.discard(),
            SnapshotCommand::Keep(loaded) => self.options.housekeeping.retention.trust(loaded),
            SnapshotCommand::Purge(limits) => self.options.housekeeping.retention.history = limits,
            SnapshotCommand::Check | SnapshotCommand::FreeSpace => {}
        }
        Ok(None)
    }

    fn finish(&mut self) -> io::Result<Option<SnapshotEnd>> {
        let Some((file, zxid, received)) = self.file.take() else { return Ok(None) };
        file.finish()?;
        if received {
            return Ok(Some(SnapshotEnd::Received(zxid)));
        }
        self.options.housekeeping.retention.trust(zxid);
        Ok(Some(SnapshotEnd::Taken(zxid)))
    }

    fn discard(&mut self) {
        if let Some((file, ..)) = self.file.take() {
            file.discard();
        }
    }
}

impl Drop for SnapshotTask {
    fn drop(&mut self) {
        self.discard();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::directory::layout::{DataDir, list_snapshots};
    use crate::disk::snapshots::purge::{Retention, SnapshotsKept};
    use crate::disk::snapshots::snapshot::SnapshotReader;
    use crate::disk::source::MappedFile;
    use crate::disk::testing::no_wake;
    use crate::testing::PATIENCE;
    use std::time::{Duration, Instant};

    fn wait<T>(mut poll: impl FnMut() -> Option<T>) -> T {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(result) = poll() {
                return result;
            }
            assert!(Instant::now() < deadline, "the thread does not report");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    #[test]
    fn a_snapshot_is_taken_within_the_queue_bound_and_a_failed_one_is_reported() {
        let test = tempfile::tempdir().unwrap();
        let dir = DataDir::open(test.path(), None, 1, 0).unwrap();
        let retention = Retention::new(&dir, SnapshotsKept::Default, HistoryLimits::default());
        let housekeeping = Housekeeping::new(dir.folders(), retention);
        let options = SnapshotOptions { dir: dir.data().to_owned(), cluster: 1, housekeeping };
        let mut writer = SnapshotWriter::start(options, &no_wake()).unwrap();
        writer.begin(Zxid(4), false);
        for number in 1..=100 {
            wait(|| (writer.next_end(None).is_none() && writer.wanted_bytes() > 0).then_some(()));
            writer.piece(&[3u8; 64 << 10], number == 100);
        }
        assert_eq!(wait(|| writer.next_end(None)), SnapshotEnd::Taken(Zxid(4)));
        assert_eq!(writer.wanted_bytes(), 0);
        let file = MappedFile::open(&snapshot_path(dir.data(), Zxid(4))).unwrap();
        let mut reader = SnapshotReader::new(&file).unwrap();
        assert_eq!(std::iter::from_fn(|| reader.next_piece().unwrap().map(drop)).count(), 100);
        writer.begin(Zxid(5), false);
        writer.piece(b"never finished", false);
        writer.abandon();
        writer.begin(Zxid(6), false);
        writer.piece(b"", true);
        assert!(matches!(wait(|| writer.next_end(None)), SnapshotEnd::Taken(Zxid(6))));
        let kept: Vec<i64> = list_snapshots(dir.data()).unwrap().iter().map(|s| s.0.0).collect();
        assert_eq!(kept, [4, 6], "the abandoned one is gone");
        // Abandoned when it may be on disk already: only the next snapshot is reported.
        writer.begin(Zxid(8), false);
        writer.piece(b"", true);
        writer.begin(Zxid(9), true);
        writer.piece(b"", true);
        assert_eq!(wait(|| writer.next_end(None)), SnapshotEnd::Received(Zxid(9)));
        std::fs::remove_dir_all(test.path()).unwrap();
        writer.begin(Zxid(7), false);
        assert!(matches!(wait(|| writer.next_end(None)), SnapshotEnd::Failed(_)));
    }
}
