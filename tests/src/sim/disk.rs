//! A simulated disk that tracks which writes are durable and which survive a crash.
//!
//! The log is a list of transactions. To simulate a power loss, the records are encoded as a
//! segment, some sectors are dropped, and the server's real recovery code scans the result. Saving
//! epochs, publishing a snapshot and truncating the log are atomic.

mod copies;
mod damage;
mod io_errors;

use std::collections::VecDeque;
use std::rc::Rc;

use zk_core::bugs::{self, PlantedBug};
use zk_core::session_key::SessionKeys;
use zk_core::start::StoredMetadata;
use zk_core::tree::DataTree;
use zk_core::{
    Config, Effect, Event, LoadError, LoadedState, LogChunk, PeerId, StateLoader, StoredEpochs,
};
use zk_wire::Zxid;

use crate::rng::Rng;
pub use damage::DamagePosition;
pub use io_errors::{DiskOperation, IoFault, IoFaultOutcome};

/// The kind of crash, which determines what data can be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// The process dies and loses data that it has not passed to the operating system.
    Process,
    /// The host loses power, and any part of the unsynced data may be lost.
    Power,
}

/// A transaction in the simulated log.
#[derive(Clone, Debug)]
pub struct SimLogRecord {
    pub zxid: Zxid,
    pub txn: Rc<[u8]>,
    /// The newest durable zxid at the time this record was written.
    watermark: Zxid,
}

/// A snapshot that is on disk.
#[derive(Clone, Debug)]
pub struct SavedSnapshot {
    pub zxid: Zxid,
    pub pieces: Vec<Vec<u8>>,
    /// The index of the first log record that can be replayed on top of this snapshot.
    pub log_from: usize,
}

/// A queued disk operation. Operations complete in order.
#[derive(Debug)]
pub enum DiskJob {
    /// Sync the log up to this number of records.
    Sync(usize, Zxid),
    /// Write the epochs.
    Epochs(StoredEpochs),
    /// Publish a snapshot. The flag is set if it was received from the leader.
    Publish(SavedSnapshot, bool),
    /// Report a failed snapshot. The fields are the index of the log record that follows it and
    /// whether it was received from the leader.
    Refuse(usize, bool),
    /// Truncate the log if a zxid is given, then reload the state.
    Reload(Option<Zxid>),
    /// Read the transactions after the first zxid, up to the second, for a learner.
    Read(PeerId, Zxid, Zxid),
}

/// The result of a completed disk operation.
#[derive(Debug)]
pub enum DiskCompletion {
    /// The log is durable up to this zxid.
    Durable(Zxid),
    /// The epochs are durable.
    Epochs(StoredEpochs),
    /// The snapshot is durable. The flag is set if it replaces all other data.
    Taken(Zxid, bool),
    /// A snapshot could not be written. The flag is set if it was received from the leader.
    Refused(bool),
    /// The state was reloaded, after an optional truncation.
    Reloaded(Box<LoadedState>, Option<Zxid>),
    /// The transactions that were read; `None` if reading failed.
    Read(PeerId, Zxid, Option<LogChunk>),
}

impl DiskCompletion {
    /// Converts the result to an event and passes it to `step`.
    pub fn deliver(self, step: impl FnOnce(Event<'_>)) {
        match self {
            DiskCompletion::Durable(zxid) => step(Event::Durable { zxid }),
            DiskCompletion::Epochs(epochs) => step(Event::EpochsSaved { epochs }),
            DiskCompletion::Taken(zxid, _) => step(Event::SnapshotTaken { zxid }),
            DiskCompletion::Refused(_) => step(Event::SnapshotFailed),
            DiskCompletion::Reloaded(loaded, _) => {
                step(Event::StateReloaded { recovered: &mut Some(loaded) })
            }
            DiskCompletion::Read(peer, after, chunk) => {
                step(Event::LogRead { peer, after, chunk: chunk.as_ref() });
            }
        }
    }
}

#[derive(Debug)]
pub struct SimDisk {
    /// The stored provenance and membership.
    pub stored: StoredMetadata,
    pub session_keys: SessionKeys,
    /// Whether the log and snapshots are unreadable. A snapshot from the leader clears this flag.
    pub is_damaged: bool,
    /// For each truncation, the last remaining zxid and the transactions that were removed.
    pub truncated_tails: Vec<(Option<Zxid>, Vec<SimLogRecord>)>,
    log: Vec<SimLogRecord>,
    durable: usize,
    epochs: StoredEpochs,
    snapshots: Vec<SavedSnapshot>,
    /// The pending operations and their completion times.
    work: VecDeque<(i64, DiskJob)>,
    writing: Option<(SavedSnapshot, bool)>,
    /// Whether the log lacks its oldest transactions and therefore depends on a snapshot.
    is_log_partial: bool,
    /// The number of times that the log was truncated or replaced.
    rewrites: u64,
    fails: bool,
    refusals: Vec<IoFault>,
    damages_cut: bool,
    salt: u64,
}

impl SimDisk {
    /// Creates an empty disk.
    pub fn new(salt: u64) -> SimDisk {
        SimDisk {
            stored: StoredMetadata::default(),
            session_keys: SessionKeys::default(),
            is_damaged: false,
            truncated_tails: Vec::new(),
            log: Vec::new(),
            durable: 0,
            epochs: StoredEpochs::default(),
            snapshots: Vec::new(),
            work: VecDeque::new(),
            writing: None,
            is_log_partial: false,
            rewrites: 0,
            fails: false,
            refusals: Vec::new(),
            damages_cut: false,
            salt: salt | 1,
        }
    }

    /// Appends a record, which becomes durable with the next sync.
    pub fn append(&mut self, zxid: Zxid, txn: Rc<[u8]>) {
        assert!(
            self.unpublished_from().is_none(),
            "{zxid} was appended before the received snapshot was durable"
        );
        let watermark =
            self.durable.checked_sub(1).map_or(Zxid::ZERO, |index| self.log[index].zxid);
        self.log.push(SimLogRecord { zxid, txn, watermark });
    }

    fn log_start(&self) -> usize {
        let writing = self.writing.iter().filter(|(_, replaces)| *replaces);
        let queued = self.work.iter().filter_map(|(_, work)| match work {
            DiskJob::Publish(saved, true) => Some(saved.log_from),
            _ => None,
        });
        let saved = self.snapshots.iter().map(|saved| saved.log_from);
        let writing = writing.map(|(saved, _)| saved.log_from);
        saved.chain(writing).chain(queued).max().unwrap_or(0)
    }

    /// Returns the log index that follows a received snapshot, if one is not yet durable.
    fn unpublished_from(&self) -> Option<usize> {
        let writing = self.writing.iter().filter(|(_, replaces)| *replaces);
        let queued = self.work.iter().filter_map(|(_, work)| match work {
            DiskJob::Publish(SavedSnapshot { log_from, .. }, true)
            | DiskJob::Refuse(log_from, true) => Some(*log_from),
            _ => None,
        });
        writing.map(|(saved, _)| saved.log_from).chain(queued).min()
    }

    /// Returns when the next operation completes, or `i64::MAX` if the disk is idle.
    pub fn next_ms(&self) -> i64 {
        self.work.front().map_or(i64::MAX, |(due_ms, _)| *due_ms)
    }

    /// Queues a sync of all appended records.
    pub fn sync(&mut self, done_ms: i64) {
        if let Some(last) = self.log.last() {
            let zxid = last.zxid;
            let count = self.log.len();
            self.push(done_ms, DiskJob::Sync(count, zxid));
        }
    }

    /// Returns whether any record is neither durable nor covered by a queued sync.
    pub fn wants_sync(&self) -> bool {
        let queued = self.work.iter().filter_map(|(_, work)| match work {
            DiskJob::Sync(count, _) => Some(*count),
            _ => None,
        });
        self.log.len() > queued.max().unwrap_or(self.durable)
    }

    /// Adds a job to the end of the queue.
    pub fn push(&mut self, done_ms: i64, work: DiskJob) {
        let last = self.work.back().map_or(0, |(due_ms, _)| *due_ms);
        self.work.push_back((done_ms.max(last), work));
    }

    /// Sets whether the next sync will fail.
    pub fn fail_next(&mut self, fails: bool) {
        self.fails = fails;
    }

    /// Returns whether the next operation is a failing sync, and clears the fault if so.
    pub fn fails_next(&mut self) -> bool {
        let syncs = matches!(self.work.front(), Some((_, DiskJob::Sync(..))));
        syncs && std::mem::take(&mut self.fails)
    }

    pub fn begin_snapshot(&mut self, zxid: Zxid, replaces: bool) {
        let log_from = if replaces { self.log.len() } else { self.log_start() };
        self.writing = Some((SavedSnapshot { zxid, pieces: Vec::new(), log_from }, replaces));
    }

    /// Returns whether a snapshot has begun and its result has not been reported yet.
    pub fn is_writing_snapshot(&self) -> bool {
        self.writing.is_some()
            || self
                .work
                .iter()
                .any(|(_, work)| matches!(work, DiskJob::Publish(..) | DiskJob::Refuse(..)))
    }

    /// Discards any unpublished snapshot without reporting a result.
    pub fn abandon_snapshot(&mut self) {
        self.writing = None;
        self.work.retain(|(_, work)| !matches!(work, DiskJob::Publish(..) | DiskJob::Refuse(..)));
    }

    /// Adds a piece to the snapshot.
    pub fn snapshot_piece(&mut self, piece: &[u8], last: bool, done_ms: i64) {
        if let Some((saved, _)) = &mut self.writing {
            saved.pieces.push(piece.to_vec());
        }
        if last && let Some((saved, replaces)) = self.writing.take() {
            self.push(done_ms, DiskJob::Publish(saved, replaces));
        }
    }

    /// Carries out an effect without delay. Returns false if it is not a disk effect.
    pub fn carry_out_at_once(&mut self, effect: &Effect, bytes: &[u8]) -> bool {
        let builds_on_log = matches!(
            effect,
            Effect::SaveEpochs { .. } | Effect::ReloadState { .. } | Effect::SnapshotBegin { .. }
        );
        if builds_on_log && self.wants_sync() {
            self.sync(0);
        }

        match effect {
            Effect::Append { zxid, txn } => self.append(*zxid, bytes[txn.clone()].into()),
            Effect::SaveEpochs { epochs } => self.push(0, DiskJob::Epochs(*epochs)),
            Effect::ReloadState { cut } => self.push(0, DiskJob::Reload(*cut)),
            Effect::ReadLog { peer, after, through, .. } => {
                self.push(0, DiskJob::Read(*peer, *after, *through));
            }
            Effect::SnapshotBegin { zxid, replaces } => self.begin_snapshot(*zxid, *replaces),
            Effect::SnapshotAbandon => self.abandon_snapshot(),
            Effect::SnapshotBytes { piece, last } => {
                self.snapshot_piece(&bytes[piece.clone()], *last, 0);
            }
            _ => return false,
        }
        true
    }

    /// Completes the oldest pending operation.
    pub fn finish(&mut self, config: &Config) -> Option<DiskCompletion> {
        let (_, work) = self.work.pop_front()?;
        let done = self.report_of(&work);
        let cut = if let DiskJob::Reload(cut) = &work { *cut } else { None };
        self.take_effect(work);
        Some(done.unwrap_or_else(|| {
            let loaded = self.load(config).expect("the data that was just written is valid");
            DiskCompletion::Reloaded(Box::new(loaded), cut)
        }))
    }

    /// Drops the next operation if `skips` matches it, but still reports it as completed.
    pub fn skip_if(&mut self, skips: impl Fn(&DiskJob) -> bool) -> Option<DiskCompletion> {
        self.work.front().filter(|(_, work)| skips(work))?;
        let (_, work) = self.work.pop_front()?;
        self.report_of(&work)
    }

    /// Returns the result of an operation, or `None` for a reload, which must be executed first.
    fn report_of(&self, work: &DiskJob) -> Option<DiskCompletion> {
        match work {
            DiskJob::Sync(_, zxid) => Some(DiskCompletion::Durable(*zxid)),
            DiskJob::Epochs(epochs) => Some(DiskCompletion::Epochs(*epochs)),
            DiskJob::Publish(saved, replaces) => Some(DiskCompletion::Taken(saved.zxid, *replaces)),
            DiskJob::Refuse(_, replaces) => Some(DiskCompletion::Refused(*replaces)),
            DiskJob::Read(peer, after, to) => {
                Some(DiskCompletion::Read(*peer, *after, self.read(*after, *to)))
            }
            DiskJob::Reload(_) => None,
        }
    }

    /// Reads a few transactions from the log. Fails for some zxids to simulate read errors.
    fn read(&self, after: Zxid, through: Zxid) -> Option<LogChunk> {
        const TXNS: usize = 3;
        let above = self.log.partition_point(|logged| logged.zxid <= after);
        let before = above.checked_sub(1).map(|index| self.log[index].zxid);
        let mut chunk = LogChunk::new(before, 0);
        for logged in
            self.log[above..].iter().take_while(|logged| logged.zxid <= through).take(TXNS)
        {
            chunk.push(logged.zxid, &logged.txn);
        }
        (after.0 % 23 != 7).then_some(chunk)
    }

    fn take_effect(&mut self, work: DiskJob) {
        match work {
            DiskJob::Read(..) | DiskJob::Refuse(..) => {}
            DiskJob::Sync(count, _) => self.durable = self.durable.max(count),
            DiskJob::Epochs(epochs) => self.epochs = epochs,
            DiskJob::Publish(mut saved, replaces) => {
                if replaces {
                    self.rewrites += 1;
                    self.is_damaged = false;
                    self.snapshots.clear();
                    self.log.drain(..saved.log_from);
                    self.durable = self.log.len();
                    self.is_log_partial = true;
                    saved.log_from = 0;
                }
                self.snapshots.push(saved);
            }
            DiskJob::Reload(cut) => {
                if let Some(cut) = cut.filter(|cut| self.reaches(*cut)) {
                    if bugs::on(PlantedBug::Zk3701) {
                        return;
                    }
                    self.rewrites += 1;
                    let tail = self.log.extract_if(.., |logged| logged.zxid > cut).collect();
                    self.truncated_tails.push((self.log.last().map(|logged| logged.zxid), tail));
                    self.snapshots
                        .retain(|saved| saved.zxid <= cut || bugs::on(PlantedBug::Zk4837));
                    for saved in &mut self.snapshots {
                        saved.log_from = saved.log_from.min(self.log.len());
                    }
                }
                self.durable = self.log.len();
            }
        }
    }

    /// Loads the state, as a starting server does.
    ///
    /// # Errors
    /// Fails if the snapshot or a transaction cannot be loaded.
    pub fn load(&self, config: &Config) -> Result<LoadedState, LoadError> {
        self.load_watched(config, &mut |_, _| {})
    }

    /// Loads the state like `load`, and calls `show` after the snapshot and after each transaction.
    /// This exposes every state that a shorter log would have produced.
    ///
    /// # Errors
    /// Fails if the snapshot or a transaction cannot be loaded.
    pub fn load_watched(
        &self,
        config: &Config,
        show: &mut dyn FnMut(&DataTree, Option<&SimLogRecord>),
    ) -> Result<LoadedState, LoadError> {
        let mut loader = StateLoader::new(config);
        if self.is_damaged {
            return Ok(LoadedState { epochs: self.epochs, ..loader.finish() });
        }

        let newest = self.snapshots.last();
        if let Some(saved) = newest {
            for piece in &saved.pieces {
                loader.load_piece(piece)?;
            }
            loader.snapshot_end(saved.zxid)?;
            show(loader.tree(), None);
        }

        let (from, above) = newest.map_or((0, Zxid::NONE), |saved| (saved.log_from, saved.zxid));
        for logged in self.log[from..].iter().filter(|logged| logged.zxid > above) {
            loader.replay_txn(logged.zxid, &logged.txn)?;
            show(loader.tree(), Some(logged));
        }

        let mut recovered = loader.finish();
        recovered.epochs = self.epochs;
        Ok(recovered)
    }

    /// Simulates a crash by discarding a random part of the data that is not durable.
    ///
    /// # Errors
    /// Fails if recovery loses a durable record, finds one that was never written, or rejects a log
    /// that only suffered a power loss.
    pub fn crash(&mut self, loss: CrashKind, rng: &mut Rng) -> Result<(), String> {
        self.writing = None;
        self.fails = false;
        let in_progress = self.work.pop_front().map(|(_, work)| work);
        self.work.clear();

        match loss {
            CrashKind::Process => {
                let keep = self.durable + rng.below(self.log.len() - self.durable + 1);
                self.log.truncate(keep);
            }
            CrashKind::Power => self.lose_power(rng)?,
        }
        self.durable = self.log.len();
        // The write in progress is either complete or absent.
        if let Some(work @ (DiskJob::Epochs(_) | DiskJob::Publish(..) | DiskJob::Reload(_))) =
            in_progress
            && rng.one_in(2)
        {
            self.take_effect(work);
        }
        Ok(())
    }

    /// Purges the records that the newest snapshot covers. No job may be in progress.
    pub fn purge(&mut self) {
        assert!(self.work.is_empty() && self.writing.is_none(), "cannot purge a busy disk");
        let Some(mut saved) = self.snapshots.pop() else { return };
        let covered = self.log.partition_point(|logged| logged.zxid <= saved.zxid);
        self.log.drain(..covered.max(saved.log_from));
        self.durable = self.log.len();
        self.is_log_partial = true;
        saved.log_from = 0;
        self.snapshots = vec![saved];
    }

    /// Returns how often the log was truncated or replaced. Both invalidate earlier
    /// acknowledgments.
    pub fn rewrites(&self) -> u64 {
        self.rewrites
    }

    /// Returns the durable prefix of the log.
    pub fn durable_log(&self) -> &[SimLogRecord] {
        &self.log[..self.durable]
    }

    /// Returns the entire log, including records that are not durable yet.
    pub fn log(&self) -> &[SimLogRecord] {
        &self.log
    }

    /// Returns the snapshot on which the log is based, if any, and the later snapshots.
    pub fn snapshots(&self) -> (Option<&SavedSnapshot>, &[SavedSnapshot]) {
        let (received, later) = self.snapshots.split_at(usize::from(self.is_log_partial));
        (received.first(), later)
    }

    /// Returns the zxid of the newest snapshot.
    pub fn snapshot(&self) -> Option<Zxid> {
        self.snapshots.last().map(|saved| saved.zxid)
    }

    /// Returns whether the stored data goes back far enough to rebuild the state at `zxid`.
    pub fn reaches(&self, zxid: Zxid) -> bool {
        !self.is_log_partial || self.snapshots.iter().any(|saved| saved.zxid <= zxid)
    }

    /// Returns whether any snapshot is newer than `zxid`.
    pub fn has_snapshot_above(&self, zxid: Zxid) -> bool {
        self.snapshots.iter().any(|saved| saved.zxid > zxid)
    }

    /// Returns the newest zxid that is durable in the log or in a snapshot.
    pub fn durable_last(&self) -> Zxid {
        let logged = self.durable_log().last().map_or(Zxid::ZERO, |logged| logged.zxid);
        logged.max(self.snapshot().unwrap_or(Zxid::ZERO))
    }

    /// Returns whether a transaction is durable in the log or covered by a snapshot.
    pub fn has(&self, zxid: Zxid) -> bool {
        let log = self.durable_log();
        self.snapshot().is_some_and(|saved| saved >= zxid)
            || log.binary_search_by_key(&zxid, |logged| logged.zxid).is_ok()
    }

    /// Returns the durable epochs.
    pub fn epochs(&self) -> StoredEpochs {
        self.epochs
    }

    /// Replaces the disk with an empty one.
    pub fn wipe(&mut self) {
        *self = SimDisk::new(self.salt.rotate_left(7));
    }
}
