//! Writes snapshots on a low-priority thread while the server keeps serving clients.
//!
//! The event loop asks the core for a piece only when the queue has space, so memory use is limited
//! to [`QUEUE_BYTES_MAX`] plus one piece. A failed snapshot is discarded and reported. No data is
//! lost, because the log is kept. The same thread purges old files after each snapshot and once per
//! second.

use std::io;
use std::path::PathBuf;

use zk_wire::Zxid;

use super::housekeeping::DirectoryHousekeeper;
use crate::disk::directory::layout::snapshot_path;
use crate::disk::files::io_error;
use crate::disk::log::barrier::LogBarrier;
use crate::disk::log::writer::LogWriter;
use crate::disk::recovery::rewrite::received_path;
use crate::disk::snapshots::purge::{FreeSpaceAssumption, PurgeOutcome};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::settings::HistoryLimits;
use crate::sys::file::{is_full, lower_thread_priority};
use crate::worker::{WakeFn, WorkerTask, WorkerThread};

/// The maximum total size of the pieces that are waiting to be written.
pub const QUEUE_BYTES_MAX: usize = 1 << 20;

/// The maximum number of buffers to keep for reuse.
const POOL_MAX: usize = 4;
/// The maximum capacity of a buffer that is kept for reuse.
const POOLED_BYTES_MAX: usize = 1 << 20;
/// The snapshot thread's `nice` value relative to the event loop.
const NICE: i32 = 10;
/// The interval between checks for low disk space and removed files.
const CHECK_MS: i64 = 1000;
const FREE_SPACE_PAUSE_MS: i64 = 100;

/// The settings for writing and purging snapshots.
#[derive(Clone, Debug)]
pub struct SnapshotOptions {
    pub dir: PathBuf,
    /// The data directory's ID, which is written to every snapshot header.
    pub directory_id: u128,
    pub barrier: LogBarrier,
    pub housekeeping: DirectoryHousekeeper,
}

#[derive(Debug, PartialEq, Eq)]
pub enum SnapshotOutcome {
    /// The snapshot is complete and durable.
    Taken(Zxid),
    /// A snapshot from the leader is durable in the `received` file.
    Received(Zxid),
    /// The snapshot could not be written, and its partial file has been removed.
    Failed(String),
}

/// The progress of the current snapshot. No other part of the shell tracks this.
#[derive(PartialEq, Eq)]
enum SnapshotStage {
    Idle,
    /// The core is still producing pieces.
    Writing,
    /// All pieces have been passed to the thread.
    Finishing,
}

/// The event loop's handle to the snapshot thread. Dropping it abandons an unfinished snapshot.
pub struct SnapshotWriter {
    worker: WorkerThread<SnapshotTask>,
    stage: SnapshotStage,
    /// The zxid of the most recently started snapshot.
    zxid: Zxid,
    /// The current snapshot's sequence number, used to ignore late reports about abandoned
    /// snapshots.
    number: u64,
    queued_bytes: usize,
    pool: Vec<Vec<u8>>,
    /// The result of the last purge.
    last_purge: PurgeOutcome,
    /// The limits for a requested purge that has not been sent to the thread yet.
    pending_limits: Option<HistoryLimits>,
    check_at_ms: i64,
    is_checking: bool,
    free_space_at_ms: i64,
    lacks_metadata_files: bool,
    /// Whether to throttle the next pieces so that they do not delay log writes.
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
    ProtectFromPurge(Zxid),
    /// Applies new history limits, and then purges old files.
    Purge(HistoryLimits),
    /// Purges, and checks for removed files.
    Check {
        tree_bytes: u64,
    },
    /// Purges because the log has run out of disk space.
    FreeSpace,
}

struct SnapshotReport {
    /// The buffer of a written piece, returned for reuse.
    buffer: Option<Vec<u8>>,
    /// The sequence number and outcome of a snapshot that has ended.
    end: Option<(u64, SnapshotOutcome)>,
    /// The result of the purge, if one ran.
    purged: Option<PurgeOutcome>,
    /// The result of the check for removed files, if one ran.
    lacks_metadata_files: Option<bool>,
}

impl SnapshotWriter {
    pub fn start(options: SnapshotOptions, wake: &WakeFn) -> io::Result<SnapshotWriter> {
        let task = SnapshotTask { options, file: None, number: 0 };
        let worker = WorkerThread::start("zk-snapshot", task, wake)?;
        Ok(SnapshotWriter {
            worker,
            stage: SnapshotStage::Idle,
            zxid: Zxid::ZERO,
            number: 0,
            queued_bytes: 0,
            pool: Vec::new(),
            last_purge: PurgeOutcome::default(),
            pending_limits: None,
            check_at_ms: i64::MIN,
            is_checking: false,
            free_space_at_ms: i64::MIN,
            lacks_metadata_files: false,
            yields: false,
        })
    }

    /// Returns how many more bytes the thread can accept now, or 0 if it is not expecting any
    /// pieces.
    #[inline]
    pub fn wanted_bytes(&self) -> usize {
        match self.stage {
            SnapshotStage::Writing => QUEUE_BYTES_MAX.saturating_sub(self.queued_bytes),
            SnapshotStage::Idle | SnapshotStage::Finishing => 0,
        }
    }

    /// Returns the zxid of the snapshot that is being written, if any.
    pub fn running(&self) -> Option<Zxid> {
        (self.stage != SnapshotStage::Idle).then_some(self.zxid)
    }

    /// Starts a snapshot at `zxid`, abandoning any unfinished one. A snapshot that is `received`
    /// from the leader is written to a separate file and does not trigger a purge.
    pub fn begin(&mut self, zxid: Zxid, received: bool) {
        self.stage = SnapshotStage::Writing;
        self.zxid = zxid;
        self.number += 1;
        self.worker.submit(SnapshotCommand::Begin { zxid, received, number: self.number });
    }

    /// Queues a piece. After the `last` piece, [`Self::next_outcome`] eventually returns the
    /// result.
    pub fn piece(&mut self, bytes: &[u8], last: bool) {
        self.queued_bytes += bytes.len();
        let mut buffer = self.pool.pop().unwrap_or_default();
        buffer.extend_from_slice(bytes);
        self.worker.submit(SnapshotCommand::Piece { buffer, yields: self.yields });
        if last && self.stage == SnapshotStage::Writing {
            self.stage = SnapshotStage::Finishing;
            self.worker.submit(SnapshotCommand::Finish);
        }
    }

    /// Abandons the current snapshot without reporting an outcome.
    pub fn abandon(&mut self) {
        self.stage = SnapshotStage::Idle;
        self.number += 1;
        self.worker.submit(SnapshotCommand::Abandon);
    }

    #[inline]
    pub fn last_purge(&self) -> &PurgeOutcome {
        &self.last_purge
    }

    /// Returns the time of the oldest state on disk, in milliseconds since the Unix epoch.
    pub fn history_begins_ms(&self) -> Option<i64> {
        self.last_purge.begins_ms
    }

    /// Protects the loaded state from being purged until the next snapshot is taken.
    pub fn protect_from_purge(&self, loaded: Zxid) {
        self.worker.submit(SnapshotCommand::ProtectFromPurge(loaded));
    }

    /// Requests a purge after the files or the limits have changed.
    pub fn request_purge(&mut self, limits: HistoryLimits) {
        self.pending_limits = Some(limits);
    }

    /// Starts a purge if one is due. No purge is queued behind a finishing snapshot, because the
    /// event loop replaces all files once a received snapshot is complete.
    #[inline]
    pub fn purge_if_due(&mut self, log: &LogWriter, tree_bytes: u64, now_ms: i64) {
        if self.stage == SnapshotStage::Finishing {
            return;
        }
        self.last_purge.is_incomplete |= self.last_purge.newest < log.lost_through();
        if let Some(limits) = self.pending_limits.take() {
            self.worker.submit(SnapshotCommand::Purge(limits));
        }
        // Rate-limit these purges, because each result makes the log retry immediately.
        if now_ms >= self.free_space_at_ms && log.take_space_request() {
            self.free_space_at_ms = now_ms + FREE_SPACE_PAUSE_MS;
            self.worker.submit(SnapshotCommand::FreeSpace);
        } else if now_ms >= self.check_at_ms && !self.is_checking {
            self.check_at_ms = now_ms + CHECK_MS;
            self.is_checking = true;
            self.worker.submit(SnapshotCommand::Check { tree_bytes });
        }
    }

    /// Returns whether the last check found a metadata file missing, and clears that flag.
    #[inline]
    pub fn take_lacks_metadata_files(&mut self) -> bool {
        std::mem::take(&mut self.lacks_metadata_files)
    }

    /// Processes the thread's reports, and returns the outcome of the current snapshot once it has
    /// ended. This also reclaims buffers and passes purge results on to the log.
    pub fn next_outcome(&mut self, log: Option<&LogWriter>) -> Option<SnapshotOutcome> {
        loop {
            let SnapshotReport { buffer, end, purged, lacks_metadata_files } =
                self.worker.next_report()?;
            if let Some(lacks_metadata_files) = lacks_metadata_files {
                self.is_checking = false;
                self.lacks_metadata_files = lacks_metadata_files;
                if let Some(log) = log {
                    log.check_files();
                }
            }
            if let (Some(purged), Some(log)) = (purged, log) {
                // A lower limit for the spares needs no hurry, because no segment is being filled
                // while there are any.
                if purged.log.through != self.last_purge.log.through {
                    log.hurry();
                }
                // The log is not rolled over here, because that would leave its segment partly
                // unused.
                log.purge(purged.log);
                self.last_purge = purged;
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

/// The state of the snapshot thread.
struct SnapshotTask {
    options: SnapshotOptions,
    /// The unfinished file, its zxid, and whether the snapshot comes from the leader.
    file: Option<(SnapshotFile, Zxid, bool)>,
    number: u64,
}

impl WorkerTask for SnapshotTask {
    type Request = SnapshotCommand;
    type Report = SnapshotReport;

    fn on_request(&mut self, command: SnapshotCommand) -> Option<SnapshotReport> {
        let written = self.write(&command);
        let free_space = match (&command, &written) {
            (SnapshotCommand::FreeSpace, _) => Some(FreeSpaceAssumption::Exhausted),
            (_, Err(error)) if is_full(error) => Some(FreeSpaceAssumption::Exhausted),
            (SnapshotCommand::Purge(_) | SnapshotCommand::Check { .. }, _)
            | (_, Ok(Some(SnapshotOutcome::Taken(_)))) => Some(FreeSpaceAssumption::Reported),
            _ => None,
        };

        let end = written.unwrap_or_else(|error| {
            self.discard();
            let dir = self.options.dir.display();
            Some(SnapshotOutcome::Failed(format!("cannot write a snapshot in {dir}: {error}")))
        });
        let housekeeping = &mut self.options.housekeeping;
        Some(SnapshotReport {
            purged: free_space.map(|free_space| housekeeping.purge(free_space)),
            lacks_metadata_files: matches!(command, SnapshotCommand::Check { .. })
                .then(|| housekeeping.lacks_metadata_files()),
            buffer: if let SnapshotCommand::Piece { buffer, .. } = command {
                Some(buffer)
            } else {
                None
            },
            end: end.map(|end| (self.number, end)),
        })
    }
}

impl SnapshotTask {
    fn write(&mut self, command: &SnapshotCommand) -> io::Result<Option<SnapshotOutcome>> {
        match *command {
            SnapshotCommand::Begin { zxid, received, number } => {
                // Priority changes are cumulative, so lower the priority only once.
                if self.number == 0 {
                    lower_thread_priority(NICE);
                }
                self.discard();
                self.number = number;
                self.options.housekeeping.retention.begin_snapshot();
                let SnapshotOptions { dir, directory_id, .. } = &self.options;
                let path = if received { received_path(dir) } else { snapshot_path(dir, zxid) };
                self.file =
                    Some((SnapshotFile::create_as(path, zxid, *directory_id)?, zxid, received));
            }
            SnapshotCommand::Piece { ref buffer, yields } => {
                if let Some((file, _, received)) = &mut self.file {
                    let retention = &mut self.options.housekeeping.retention;
                    retention.make_space_for_snapshot(buffer.len() as u64);
                    file.yields = yields && !*received;
                    file.write_piece(buffer)?;
                }
            }
            SnapshotCommand::Finish => return self.finish(),
            SnapshotCommand::Abandon => self.discard(),
            SnapshotCommand::ProtectFromPurge(loaded) => {
                self.options.housekeeping.retention.trust(loaded)
            }
            SnapshotCommand::Purge(limits) => self.options.housekeeping.retention.history = limits,
            SnapshotCommand::Check { tree_bytes } => {
                self.options.housekeeping.retention.tree_bytes = tree_bytes
            }
            SnapshotCommand::FreeSpace => {}
        }
        Ok(None)
    }

    fn finish(&mut self) -> io::Result<Option<SnapshotOutcome>> {
        if self.file.as_ref().is_some_and(|(.., received)| !received) {
            self.options.barrier.sync().map_err(io_error)?;
        }
        let Some((file, zxid, received)) = self.file.take() else { return Ok(None) };
        file.finish()?;
        if received {
            return Ok(Some(SnapshotOutcome::Received(zxid)));
        }
        self.options.housekeeping.retention.trust(zxid);
        Ok(Some(SnapshotOutcome::Taken(zxid)))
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
    use crate::disk::directory::layout::{DataDir, list_snapshots, list_spares, spare_path};
    use crate::disk::snapshots::purge::{RetentionPolicy, SnapshotRetention};
    use crate::disk::snapshots::snapshot::SnapshotReader;
    use crate::disk::source::MappedFile;
    use crate::disk::testing::{no_wake, wait_for};

    fn start_writer(dir: &DataDir) -> SnapshotWriter {
        let retention =
            RetentionPolicy::new(dir, SnapshotRetention::Default, HistoryLimits::default());
        let housekeeping = DirectoryHousekeeper::new(dir.paths(), retention);
        let options = SnapshotOptions {
            dir: dir.data().to_owned(),
            directory_id: 1,
            barrier: LogBarrier::default(),
            housekeeping,
        };
        SnapshotWriter::start(options, &no_wake()).unwrap()
    }

    /// No purge runs while the log is damaged, so the snapshot itself must remove the spares.
    #[test]
    fn spares_give_way_to_a_received_snapshot_without_a_log() {
        let test = tempfile::tempdir().unwrap();
        let dir = DataDir::open(test.path(), None, 1, 0).unwrap();
        for serial in 1..=5 {
            std::fs::write(spare_path(dir.logs(), serial), [0; 1000]).unwrap();
        }
        let mut writer = start_writer(&dir);
        writer.begin(Zxid(9), true);
        writer.piece(&[3; 2500], true);
        assert_eq!(wait_for(|| writer.next_outcome(None)), SnapshotOutcome::Received(Zxid(9)));
        assert_eq!(list_spares(dir.logs()).unwrap().len(), 2);
    }

    #[test]
    fn a_snapshot_is_taken_within_the_queue_bound_and_a_failed_one_is_reported() {
        let test = tempfile::tempdir().unwrap();
        let dir = DataDir::open(test.path(), None, 1, 0).unwrap();
        let mut writer = start_writer(&dir);
        writer.begin(Zxid(4), false);
        for number in 1..=100 {
            wait_for(|| {
                (writer.next_outcome(None).is_none() && writer.wanted_bytes() > 0).then_some(())
            });
            writer.piece(&[3u8; 64 << 10], number == 100);
        }
        assert_eq!(wait_for(|| writer.next_outcome(None)), SnapshotOutcome::Taken(Zxid(4)));
        assert_eq!(writer.wanted_bytes(), 0);
        let file = MappedFile::open(&snapshot_path(dir.data(), Zxid(4))).unwrap();
        let mut reader = SnapshotReader::new(&file).unwrap();
        assert_eq!(std::iter::from_fn(|| reader.next_piece().unwrap().map(drop)).count(), 100);
        writer.begin(Zxid(5), false);
        writer.piece(b"never finished", false);
        writer.abandon();
        writer.begin(Zxid(6), false);
        writer.piece(b"", true);
        assert!(matches!(wait_for(|| writer.next_outcome(None)), SnapshotOutcome::Taken(Zxid(6))));
        let kept: Vec<i64> = list_snapshots(dir.data()).unwrap().iter().map(|s| s.0.0).collect();
        assert_eq!(kept, [4, 6], "the abandoned one is gone");
        // Snapshot 8 may already be on disk when it is abandoned, but it must not be reported.
        writer.begin(Zxid(8), false);
        writer.piece(b"", true);
        writer.begin(Zxid(9), true);
        writer.piece(b"", true);
        assert_eq!(wait_for(|| writer.next_outcome(None)), SnapshotOutcome::Received(Zxid(9)));
        std::fs::remove_dir_all(test.path()).unwrap();
        writer.begin(Zxid(7), false);
        assert!(matches!(wait_for(|| writer.next_outcome(None)), SnapshotOutcome::Failed(_)));
    }
}
