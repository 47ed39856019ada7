//! Provides the event loop's interface to storage, which covers the log, snapshots, epochs and log
//! reads for learners.
//!
//! Most calls pass their work to a background thread and return immediately. The results arrive
//! later as reports. The few operations that wait for the disk are in `blocking`.

pub mod epoch_writer;
pub mod provenance_writer;
pub mod housekeeping;
pub mod schedule;
pub mod snapshotter;
mod upkeep;
mod blocking;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use zk_core::provenance::{Provenance, StoredMembership};
use zk_core::{Config, EnsembleId, LoadedState, PeerId, StoredEpochs};
use zk_wire::Zxid;

use super::directory::layout::{DataDir, list_spares};
use super::directory::past_files::recycle_past;
use super::directory::provenance::{EncodedFile, encode_membership, encode_provenance};
use super::error::{DiskError, IoErrorContext};
use super::log::barrier::LogBarrier;
use super::log::reader::{CatchUpReader, LogReadRequest, LogReadResult};
use super::log::record::bytes_for;
use super::log::writer::{LogCloseError, LogStats, LogWriter, RecoveredLogState};
use super::log::writer_event::LogWriterEvent;
use super::recovery::preload::preload;
use super::running::epoch_writer::EpochWriter;
use super::running::housekeeping::DirectoryHousekeeper;
use super::running::provenance_writer::ProvenanceWriter;
use super::running::schedule::SnapshotSchedule;
use super::running::snapshotter::{SnapshotOptions, SnapshotOutcome, SnapshotWriter};
use super::snapshots::purge::{RetentionPolicy, SnapshotRetention};
use super::snapshots::volumes::StorageVolumes;
use crate::log_events::{HISTORY_SHORTENED, SLOW_SYNC};
use crate::settings::ServerSettings;
use crate::sys::file::dir_bytes;
use crate::worker::{ThreadPool, WakeFn, WorkerThread};

/// A result that the storage layer reports to the event loop.
#[derive(Debug)]
pub enum DiskServiceEvent {
    /// A report from the log writer. Its `Failed` variant is also used for all other fatal disk
    /// errors.
    Log(LogWriterEvent),
    /// The epochs are on disk.
    EpochsSaved(StoredEpochs),
    /// The state has been reloaded from disk.
    Reloaded(Box<LoadedState>),
    /// A log read for a learner has finished.
    LogRead(LogReadResult),
    /// The current snapshot is complete and durable.
    SnapshotTaken(Zxid),
    /// The current snapshot could not be written.
    SnapshotFailed(String),
}

enum LogState {
    /// The log accepts transactions.
    Open(LogWriter),
    /// The files are damaged. They are left unchanged until a received snapshot replaces them.
    Damaged,
    /// The log is temporarily closed while it is truncated or replaced.
    Closed,
    /// The disk has failed, and the process is about to exit. The reason is stored here until the
    /// event loop takes it as the final report. Transactions appended in the meantime are dropped
    /// and never acknowledged.
    Failed(Option<String>),
}

impl LogState {
    fn writer(&self) -> Option<&LogWriter> {
        if let LogState::Open(writer) = self { Some(writer) } else { None }
    }
}

/// A disk operation that runs on the event loop's thread. It is retried every second while the disk
/// is full.
#[derive(Clone, Copy, Debug)]
enum BlockingTask {
    /// Saves the ensemble ID, which this server holds only in memory until then.
    SaveEnsembleId(EnsembleId),
    /// Reloads the state, after truncating the log if a zxid is given.
    Reload(Option<Zxid>),
    /// Replaces all data with the received snapshot.
    Replace(Zxid),
}

impl BlockingTask {
    fn name(self) -> &'static str {
        match self {
            BlockingTask::SaveEnsembleId(_) => "id_of_the_ensemble",
            BlockingTask::Reload(_) => "cut_of_the_log",
            BlockingTask::Replace(_) => "received_database",
        }
    }
}

/// Owns a running server's data directory and storage threads.
pub struct DiskService {
    dir: DataDir,
    log: LogState,
    pub snapshots: SnapshotWriter,
    pub schedule: SnapshotSchedule,
    /// The value that [`Self::expect_snapshot`] last passed to the log writer.
    expects_snapshot: bool,
    /// The sync count at the last activity check, and the time until which the log is considered
    /// active.
    activity: (u64, i64),
    epochs: EpochWriter,
    provenance: ProvenanceWriter,
    /// Whether to set the old files aside when the next received snapshot is installed.
    pub sets_aside: bool,
    /// The directory to which files were last set aside.
    pub set_aside_dir: Option<PathBuf>,
    /// Whether new transactions and epochs are kept in memory instead of being passed to their
    /// writers.
    defers_writes: bool,
    deferred_epochs: Option<StoredEpochs>,
    /// The thread that reads the log for learners, started on the first request.
    reader: Option<WorkerThread<CatchUpReader>>,
    /// The thread that warms the page cache before a restart.
    preloader: ThreadPool<Result<(), DiskError>>,
    /// Log writer reports that the event loop has not taken yet, oldest first.
    reports: Vec<LogWriterEvent>,
    /// The log's statistics at the last check.
    last_stats: LogStats,
    /// The total sync time between two checks above which a warning is logged.
    slow_sync_us: u64,
    slow_syncs: u64,
    /// Reports produced on the event loop's thread. They are delivered before reports from other
    /// threads.
    local_reports: VecDeque<DiskServiceEvent>,
    /// The tasks that are waiting for disk space, with the time of each task's next attempt.
    retries: VecDeque<(BlockingTask, Instant)>,
    options: SnapshotOptions,
    force_sync: bool,
    wake: WakeFn,
    config: Config,
}

impl DiskService {
    /// Starts the storage threads. `position` comes from recovery, and is `None` if the data is
    /// damaged.
    ///
    /// # Errors
    /// Fails if the log cannot be opened, or a thread cannot be started.
    pub fn start(
        dir: DataDir,
        position: Option<RecoveredLogState>,
        settings: &ServerSettings,
        config: Config,
        wake: &WakeFn,
    ) -> Result<DiskService, DiskError> {
        if let Some(warning) = StorageVolumes::measure(dir.paths()).size_warning() {
            log::warn!("disk: volume_too_small ({warning})");
        }
        let kept = match settings.disk.snapshot_retention {
            Some(count) if settings.disk.has_retain_count => {
                SnapshotRetention::Configured(count as usize)
            }
            Some(_) => SnapshotRetention::Default,
            None => SnapshotRetention::All,
        };
        let retention = RetentionPolicy::new(&dir, kept, settings.disk.history);
        let txns_max =
            (!settings.disk.has_snap_count).then_some(settings.core.snapshot_txns.into());
        let options = SnapshotOptions {
            dir: dir.data().to_owned(),
            directory_id: dir.identity().directory_id,
            barrier: LogBarrier::new(dir.logs(), settings.disk.sync),
            housekeeping: DirectoryHousekeeper::new(dir.paths(), retention),
        };
        let snapshots = SnapshotWriter::start(options.clone(), wake);

        let mut disk = DiskService {
            snapshots: snapshots.context("start a thread for", dir.data())?,
            epochs: EpochWriter::new(dir.epochs_path(), Arc::clone(wake))?,
            provenance: ProvenanceWriter::new(dir.data().to_owned(), Arc::clone(wake))?,
            schedule: SnapshotSchedule::new(txns_max, config.seed),
            expects_snapshot: false,
            activity: (0, i64::MIN),
            sets_aside: false,
            set_aside_dir: None,
            dir,
            log: LogState::Damaged,
            defers_writes: false,
            deferred_epochs: None,
            reader: None,
            preloader: ThreadPool::new("zk-preload", 1, wake),
            reports: Vec::new(),
            last_stats: LogStats::default(),
            slow_sync_us: (settings.disk.sync_warning_ms as u64).saturating_mul(1000),
            slow_syncs: 0,
            local_reports: VecDeque::new(),
            retries: VecDeque::new(),
            options,
            force_sync: settings.disk.sync,
            wake: Arc::clone(wake),
            config,
        };
        match position {
            Some(position) => disk.open_log(position)?,
            None => disk.give_up_spares(),
        }
        Ok(disk)
    }

    /// Adds a transaction to the log's current batch.
    #[inline]
    pub fn append(&mut self, zxid: Zxid, txn: &[u8]) {
        if let LogState::Open(log) = &mut self.log {
            log.append(zxid, txn);
            self.schedule.on_logged(1, bytes_for(txn.len()));
        }
    }

    fn are_writes_deferred(&self) -> bool {
        self.defers_writes || self.provenance.is_urgent()
    }

    /// Passes the current batch and any pending epochs to their writers, unless writes are
    /// deferred.
    pub fn submit(&mut self) {
        if !self.provenance.is_idle()
            && !matches!(self.log, LogState::Failed(_))
            && let Err(error) = self.provenance.advance()
        {
            self.fail(error.to_string());
            (self.wake)();
            return;
        }

        if self.are_writes_deferred() {
            return;
        }
        if let LogState::Open(log) = &mut self.log {
            log.submit();
        }
        if let Some(epochs) = self.deferred_epochs.take() {
            self.epochs.save(epochs);
        }
    }

    /// Saves the provenance. Unless `lazily` is set, later transactions and epochs wait until it is
    /// durable.
    pub fn save_provenance(&mut self, provenance: &Provenance, lazily: bool) {
        self.save_first(encode_provenance(provenance), !lazily);
    }

    /// Saves the membership. Later transactions and epochs wait until it is durable.
    pub fn save_membership(&mut self, list: &StoredMembership) {
        self.save_first(encode_membership(list), true);
    }

    fn save_first(&mut self, file: EncodedFile, is_urgent: bool) {
        self.submit();
        self.provenance.save(file, is_urgent);
        self.submit();
    }

    /// Defers or resumes the writing of new transactions and epochs. This is used while a file that
    /// must be written before them is waiting for disk space. Earlier transactions are not
    /// affected.
    pub fn defer_writes(&mut self, defer: bool) {
        self.submit();
        self.defers_writes = defer;
        self.submit();
    }

    /// Returns the number of bytes that have been appended but are not yet durable.
    pub fn queued_bytes(&self) -> usize {
        self.log.writer().map_or(0, |log| log.queued_bytes() as usize)
    }

    /// Takes the next report, if there is one.
    pub fn next_report(&mut self) -> Option<DiskServiceEvent> {
        let report = match self.log {
            LogState::Failed(_) => None,
            _ => {
                let done = self.retry_if_due();
                self.local_reports.extend(done);
                self.local_reports.pop_front().or_else(|| self.next_thread_report())
            }
        };
        // Check again, because a fatal error may have occurred while fetching the report.
        match &mut self.log {
            LogState::Failed(reason) => {
                reason.take().map(|error| DiskServiceEvent::Log(LogWriterEvent::Failed { error }))
            }
            _ => report,
        }
    }

    /// Starts saving the epochs. Completion is reported with [`DiskServiceEvent::EpochsSaved`].
    pub fn save_epochs(&mut self, epochs: StoredEpochs) {
        if self.are_writes_deferred() {
            self.deferred_epochs = Some(epochs);
        } else {
            self.epochs.save(epochs);
        }
    }

    /// Starts reading about `bytes_max` bytes of durable transactions for a learner. The result
    /// arrives as [`DiskServiceEvent::LogRead`].
    pub fn read_log(&mut self, peer: PeerId, after: Zxid, through: Zxid, bytes_max: usize) {
        if self.reader.is_none() {
            let task = CatchUpReader::new(self.dir.logs().to_owned());
            match WorkerThread::start("zk-log-read", task, &self.wake) {
                Ok(reader) => self.reader = Some(reader),
                Err(error) => log::error!("disk: log_not_read error=\"{error}\""),
            }
        }
        match &self.reader {
            Some(reader) => {
                let free_bytes = self.log.writer().map_or(0, LogWriter::free_bytes);
                reader.submit(LogReadRequest { peer, after, through, bytes_max, free_bytes });
            }
            None => {
                self.local_reports.push_back(DiskServiceEvent::LogRead(LogReadResult {
                    peer,
                    after,
                    chunk: None,
                }));
                (self.wake)();
            }
        }
    }

    /// Starts reading the files needed for a restart into the page cache.
    pub fn preload(&mut self) {
        let paths = self.dir.paths().clone();
        let pending_snapshot = self.snapshots.running();
        if let Err(error) = self.preloader.run(move || preload(&paths, pending_snapshot)) {
            log_preload_failure(error);
        }
    }

    /// Returns whether the reads started by [`Self::preload`] are still in progress.
    pub fn is_preloading(&mut self) -> bool {
        if let Some(Err(error)) = self.preloader.next_result() {
            log_preload_failure(error);
        }
        self.preloader.pending() > 0
    }

    /// Returns the duration of the log writer's current write, or 0 if it is idle.
    pub fn busy_ms(&self) -> i64 {
        self.log.writer().map_or(0, LogWriter::busy_ms)
    }

    /// Returns the reason why writes are refused, if that is not a full disk.
    pub fn log_fault(&self) -> Option<String> {
        let fault = self.log.writer().filter(|log| !log.has_space())?.fault()?;
        Some(format!("writes are refused: {fault}"))
    }

    /// Returns the sizes of the snapshot directory and the log directory, in bytes.
    pub fn sizes(&self) -> (u64, u64) {
        (dir_bytes(self.dir.data()), dir_bytes(self.dir.logs()))
    }

    pub fn dir(&self) -> &DataDir {
        &self.dir
    }

    /// Returns the log's statistics as of the last poll for reports.
    pub fn log_stats(&self) -> LogStats {
        self.last_stats
    }

    /// Returns the number of slow-sync warnings so far.
    pub fn slow_syncs(&self) -> u64 {
        self.slow_syncs
    }

    /// Records a fatal error. After this, nothing is written and only the error is reported.
    fn fail(&mut self, error: String) {
        if !matches!(self.log, LogState::Failed(_)) {
            self.log = LogState::Failed(Some(error));
        }
    }

    /// Polls the background threads, and returns the first available report.
    fn next_thread_report(&mut self) -> Option<DiskServiceEvent> {
        if matches!(self.log, LogState::Closed) {
            return None;
        }
        if self.reports.is_empty()
            && let LogState::Open(log) = &mut self.log
        {
            log.take_reports(&mut self.reports);
            let stats = log.stats();
            self.warn_of_slow_syncs(stats);
        }

        if let Some(saved) = self.epochs.next_report() {
            return match saved {
                Ok(epochs) => Some(DiskServiceEvent::EpochsSaved(epochs)),
                Err(error) => {
                    self.fail(error.to_string());
                    None
                }
            };
        }
        if let Some(answer) = self.reader.as_ref().and_then(WorkerThread::next_report) {
            return Some(DiskServiceEvent::LogRead(answer));
        }

        let log_report = if self.reports.is_empty() { None } else { Some(self.reports.remove(0)) };
        let failure = match log_report {
            Some(LogWriterEvent::Failed { error }) => error,
            Some(report) => return Some(DiskServiceEvent::Log(report)),
            None => match self.snapshots.next_outcome(self.log.writer())? {
                SnapshotOutcome::Failed(error) => {
                    return Some(DiskServiceEvent::SnapshotFailed(error));
                }
                SnapshotOutcome::Taken(zxid) => {
                    self.log.writer()?;
                    return Some(DiskServiceEvent::SnapshotTaken(zxid));
                }
                SnapshotOutcome::Received(zxid) => match self.close_log() {
                    Ok(()) => return self.perform(BlockingTask::Replace(zxid), false),
                    Err(error) => error.to_string(),
                },
            },
        };
        self.fail(failure);
        None
    }

    /// Flushes the log and stops its thread.
    fn close_log(&mut self) -> Result<(), LogCloseError> {
        self.reports.clear();
        // Drop the cached read positions, because the new log may reuse zxids for other
        // transactions.
        self.reader = None;
        match std::mem::replace(&mut self.log, LogState::Closed) {
            LogState::Open(writer) => self.close_writer(writer),
            other => {
                self.log = other;
                Ok(())
            }
        }
    }

    /// Stops the log thread. Deferred transactions are discarded.
    fn close_writer(&mut self, mut writer: LogWriter) -> Result<(), LogCloseError> {
        // If the disk is full, the transactions stay deferred. Any other error is reported by the
        // next attempt.
        let _written = self.provenance.flush();
        if self.are_writes_deferred() {
            writer.discard();
        }
        writer.close()
    }

    fn open_log(&mut self, position: RecoveredLogState) -> Result<(), DiskError> {
        self.snapshots.protect_from_purge(position.base);
        let rationed_bytes = self.retention().rationed_bytes();
        let log = self.start_writer(RecoveredLogState { rationed_bytes, ..position })?;
        self.last_stats = log.stats();
        self.log = LogState::Open(log);
        // A writer reports only changes, and its predecessor may have reported a full disk.
        self.reports.push(LogWriterEvent::Space(true));
        self.snapshots.request_purge(self.options.housekeeping.retention.history);
        self.expects_snapshot = false;
        Ok(())
    }

    /// Starts the log writer. If its first segment does not fit, the past files give way, because
    /// no purge runs until the log is open.
    fn start_writer(&self, position: RecoveredLogState) -> Result<LogWriter, DiskError> {
        let start = |position| LogWriter::start(position, self.force_sync, Arc::clone(&self.wake));
        match start(position.clone()) {
            Err(error) if error.is_full() && self.retention().purges() => {
                if !recycle_past(self.dir.paths())? {
                    return Err(error);
                }
                log::warn!("{HISTORY_SHORTENED} (the disk has no space for a new log)");
                start(RecoveredLogState { spares: list_spares(self.dir.logs())?, ..position })
            }
            started => started,
        }
    }

    fn warn_of_slow_syncs(&mut self, stats: LogStats) {
        let took_us = stats.sync_us - self.last_stats.sync_us;
        if took_us > self.slow_sync_us {
            let syncs = stats.syncs - self.last_stats.syncs;
            self.slow_syncs += 1;
            log::warn!("{SLOW_SYNC} took_ms={} syncs={syncs}", took_us / 1000);
        }
        self.last_stats = stats;
    }
}

impl Drop for DiskService {
    fn drop(&mut self) {
        if let LogState::Open(writer) = std::mem::replace(&mut self.log, LogState::Closed)
            && let Err(error) = self.close_writer(writer)
        {
            log::error!("disk: log_not_closed error={:?}", error.to_string());
        }
    }
}

/// Logs a preload failure at INFO level, because it only slows down the next startup.
fn log_preload_failure(error: impl std::fmt::Display) {
    log::info!("disk: not_preloaded error=\"{error}\"");
}
