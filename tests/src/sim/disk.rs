//! A simulated disk: what was written, what of it is durable, and what a crash leaves.
//!
//! The log is a list of txns, but what a loss of power leaves of it is decided by the server's own
//! code: the records are laid out as in a segment, sectors are lost, and the log is scanned. The
//! epochs, a published snapshot and a cut are there whole or not at all.

mod copies;
mod damage;
mod refusal;

use std::collections::VecDeque;
use std::rc::Rc;

use zk_core::bugs::{self, Bug};
use zk_core::start::Stored;
use zk_core::tree::DataTree;
use zk_core::{Config, Effect, Epochs, Event, Loader, LogPiece, PeerId, Recovered};
use zk_wire::Zxid;

use crate::rng::Rng;
pub use damage::Damage;
pub use refusal::{Errand, Refusal, Refused};

/// Which data is lost when a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Data that was not handed to the operating system.
    Process,
    /// Data that was not synced, in part or whole, in any order.
    Power,
}

/// A txn of the log.
#[derive(Clone, Debug)]
pub struct Logged {
    pub zxid: Zxid,
    pub txn: Rc<[u8]>,
    /// The newest durable zxid when it was written.
    watermark: Zxid,
}

/// A snapshot that is on disk.
#[derive(Clone, Debug)]
pub struct Saved {
    pub zxid: Zxid,
    pub pieces: Vec<Vec<u8>>,
    /// Records of the log before this place do not count for it.
    pub log_from: usize,
}

/// The disk's jobs, done in order.
#[derive(Debug)]
pub enum Work {
    /// Sync the log up to this number of records.
    Sync(usize, Zxid),
    /// Write the epochs.
    Epochs(Epochs),
    /// Publish a snapshot; whether it is of a database that was received.
    Publish(Saved, bool),
    /// Report that a snapshot cannot be written: where the log after it begins, and whether it is of
    /// a received database.
    Refuse(usize, bool),
    /// Cut the log and reload the state.
    Reload(Option<Zxid>),
    /// Read txns for a learner: after the first zxid, up to the second.
    Read(PeerId, Zxid, Zxid),
}

/// The report of a finished job.
#[derive(Debug)]
pub enum Done {
    /// The log is durable up to here.
    Durable(Zxid),
    /// The epochs are durable.
    Epochs(Epochs),
    /// The snapshot is durable; whether it replaces all other data.
    Taken(Zxid, bool),
    /// A snapshot could not be written; whether it was of a database that was received.
    Refused(bool),
    /// The state was reloaded, after an optional cut.
    Reloaded(Box<Recovered>, Option<Zxid>),
    /// The txns that were read; `None` if reading failed.
    Read(PeerId, Zxid, Option<LogPiece>),
}

impl Done {
    /// Passes the report to a replica, in one step.
    pub fn tell(self, step: impl FnOnce(Event<'_>)) {
        match self {
            Done::Durable(zxid) => step(Event::Durable { zxid }),
            Done::Epochs(epochs) => step(Event::EpochsSaved { epochs }),
            Done::Taken(zxid, _) => step(Event::SnapshotTaken { zxid }),
            Done::Refused(_) => step(Event::SnapshotFailed),
            Done::Reloaded(loaded, _) => step(Event::Reloaded { recovered: &mut Some(loaded) }),
            Done::Read(peer, after, piece) => {
                step(Event::LogRead { peer, after, piece: piece.as_ref() });
            }
        }
    }
}

#[derive(Debug)]
pub struct Disk {
    /// The provenance and the list of members.
    pub stored: Stored,
    /// Its log and snapshots do not load, until a received database replaces them.
    pub is_damaged: bool,
    /// The txns that each cut has removed, and the txn before them.
    pub tails: Vec<(Option<Zxid>, Vec<Logged>)>,
    log: Vec<Logged>,
    durable: usize,
    epochs: Epochs,
    snapshots: Vec<Saved>,
    /// Work under way with the time at which it is done.
    work: VecDeque<(i64, Work)>,
    writing: Option<(Saved, bool)>,
    /// The log does not begin at the first txn.
    begins_later: bool,
    /// How often its log was cut or replaced.
    rewrites: u64,
    fails: bool,
    refusals: Vec<Refusal>,
    damages_cut: bool,
    salt: u64,
}

impl Disk {
    /// An empty disk.
    pub fn new(salt: u64) -> Disk {
        Disk {
            stored: Stored::default(),
            is_damaged: false,
            tails: Vec::new(),
            log: Vec::new(),
            durable: 0,
            epochs: Epochs::default(),
            snapshots: Vec::new(),
            work: VecDeque::new(),
            writing: None,
            begins_later: false,
            rewrites: 0,
            fails: false,
            refusals: Vec::new(),
            damages_cut: false,
            salt: salt | 1,
        }
    }

    /// Appends a record; not durable before the next sync.
    pub fn append(&mut self, zxid: Zxid, txn: Rc<[u8]>) {
        assert!(self.unpublished_from().is_none(), "{zxid} is appended behind a received database");
        let watermark = self.durable.checked_sub(1).map_or(Zxid::ZERO, |at| self.log[at].zxid);
        self.log.push(Logged { zxid, txn, watermark });
    }

    fn log_start(&self) -> usize {
        let writing = self.writing.iter().filter(|(_, replaces)| *replaces);
        let queued = self.work.iter().filter_map(|(_, work)| match work {
            Work::Publish(saved, true) => Some(saved.log_from),
            _ => None,
        });
        let saved = self.snapshots.iter().map(|saved| saved.log_from);
        let writing = writing.map(|(saved, _)| saved.log_from);
        saved.chain(writing).chain(queued).max().unwrap_or(0)
    }

    /// Where the log of a received database begins that is not on disk yet.
    fn unpublished_from(&self) -> Option<usize> {
        let writing = self.writing.iter().filter(|(_, replaces)| *replaces);
        let queued = self.work.iter().filter_map(|(_, work)| match work {
            Work::Publish(Saved { log_from, .. }, true) | Work::Refuse(log_from, true) => {
                Some(*log_from)
            }
            _ => None,
        });
        writing.map(|(saved, _)| saved.log_from).chain(queued).min()
    }

    /// When the first job finishes.
    pub fn next_ms(&self) -> i64 {
        self.work.front().map_or(i64::MAX, |(at, _)| *at)
    }

    /// Asks for a sync of everything that is appended.
    pub fn sync(&mut self, done_ms: i64) {
        if let Some(last) = self.log.last() {
            let (zxid, count) = (last.zxid, self.log.len());
            self.push(done_ms, Work::Sync(count, zxid));
        }
    }

    /// Whether something is appended that no sync was asked for.
    pub fn wants_sync(&self) -> bool {
        let asked = self.work.iter().filter_map(|(_, work)| match work {
            Work::Sync(count, _) => Some(*count),
            _ => None,
        });
        self.log.len() > asked.max().unwrap_or(self.durable)
    }

    /// Adds a job to the end of the queue.
    pub fn push(&mut self, done_ms: i64, work: Work) {
        let last = self.work.back().map_or(0, |(at, _)| *at);
        self.work.push_back((done_ms.max(last), work));
    }

    /// Whether the next sync will fail.
    pub fn fail_next(&mut self, fails: bool) {
        self.fails = fails;
    }

    /// Whether the work that is due fails.
    pub fn fails_next(&mut self) -> bool {
        let syncs = matches!(self.work.front(), Some((_, Work::Sync(..))));
        syncs && std::mem::take(&mut self.fails)
    }

    pub fn begin_snapshot(&mut self, zxid: Zxid, replaces: bool) {
        let log_from = if replaces { self.log.len() } else { self.log_start() };
        self.writing = Some((Saved { zxid, pieces: Vec::new(), log_from }, replaces));
    }

    /// Abandons the snapshot, although it may still reach the disk: nothing is reported of it.
    pub fn abandon_snapshot(&mut self) {
        self.writing = None;
        self.work.retain(|(_, work)| !matches!(work, Work::Publish(..) | Work::Refuse(..)));
    }

    /// Adds a piece to the snapshot.
    pub fn snapshot_piece(&mut self, piece: &[u8], last: bool, done_ms: i64) {
        if let Some((saved, _)) = &mut self.writing {
            saved.pieces.push(piece.to_vec());
        }
        if last && let Some((saved, replaces)) = self.writing.take() {
            self.push(done_ms, Work::Publish(saved, replaces));
        }
    }

    /// Carries out an effect without delay. False when the effect is not for the disk.
    pub fn carry_out_at_once(&mut self, effect: &Effect, bytes: &[u8]) -> bool {
        let builds_on_log = matches!(
            effect,
            Effect::SaveEpochs { .. } | Effect::Reload { .. } | Effect::SnapshotBegin { .. }
        );
        if builds_on_log && self.wants_sync() {
            self.sync(0);
        }
        match effect {
            Effect::Append { zxid, txn } => self.append(*zxid, bytes[txn.clone()].into()),
            Effect::SaveEpochs { epochs } => self.push(0, Work::Epochs(*epochs)),
            Effect::Reload { cut } => self.push(0, Work::Reload(*cut)),
            Effect::ReadLog { peer, after, through, .. } => {
                self.push(0, Work::Read(*peer, *after, *through));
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

    /// Finishes the first work.
    pub fn finish(&mut self, config: &Config) -> Option<Done> {
        let (_, work) = self.work.pop_front()?;
        let done = self.report_of(&work);
        let cut = if let Work::Reload(cut) = &work { *cut } else { None };
        self.take_effect(work);
        Some(done.unwrap_or_else(|| {
            let loaded = self.load(config).expect("what was written a moment ago is read");
            Done::Reloaded(Box::new(loaded), cut)
        }))
    }

    /// Drops the first work if `skips` chooses it, and returns its report all the same.
    pub fn skip_if(&mut self, skips: impl Fn(&Work) -> bool) -> Option<Done> {
        self.work.front().filter(|(_, work)| skips(work))?;
        let (_, work) = self.work.pop_front()?;
        self.report_of(&work)
    }

    /// `None` for a reload, whose report depends on its effect.
    fn report_of(&self, work: &Work) -> Option<Done> {
        match work {
            Work::Sync(_, zxid) => Some(Done::Durable(*zxid)),
            Work::Epochs(epochs) => Some(Done::Epochs(*epochs)),
            Work::Publish(saved, replaces) => Some(Done::Taken(saved.zxid, *replaces)),
            Work::Refuse(_, replaces) => Some(Done::Refused(*replaces)),
            Work::Read(peer, after, to) => Some(Done::Read(*peer, *after, self.read(*after, *to))),
            Work::Reload(_) => None,
        }
    }

    /// A few txns of the log; now and then it cannot be read.
    fn read(&self, after: Zxid, through: Zxid) -> Option<LogPiece> {
        const TXNS: usize = 3;
        let above = self.log.partition_point(|logged| logged.zxid <= after);
        let before = above.checked_sub(1).map(|at| self.log[at].zxid);
        let mut piece = LogPiece::new(before, 0);
        for logged in self.log[above..].iter().take_while(|l| l.zxid <= through).take(TXNS) {
            piece.push(logged.zxid, &logged.txn);
        }
        (after.0 % 23 != 7).then_some(piece)
    }

    fn take_effect(&mut self, work: Work) {
        match work {
            Work::Read(..) | Work::Refuse(..) => {}
            Work::Sync(count, _) => self.durable = self.durable.max(count),
            Work::Epochs(epochs) => self.epochs = epochs,
            Work::Publish(mut saved, replaces) => {
                if replaces {
                    self.rewrites += 1;
                    self.is_damaged = false;
                    self.snapshots.clear();
                    self.log.drain(..saved.log_from);
                    self.durable = self.log.len();
                    self.begins_later = true;
                    saved.log_from = 0;
                }
                self.snapshots.push(saved);
            }
            Work::Reload(cut) => {
                if let Some(cut) = cut.filter(|cut| self.reaches(*cut)) {
                    if bugs::on(Bug::Zk3701) {
                        return;
                    }
                    self.rewrites += 1;
                    let tail = self.log.extract_if(.., |logged| logged.zxid > cut).collect();
                    self.tails.push((self.log.last().map(|logged| logged.zxid), tail));
                    self.snapshots.retain(|saved| saved.zxid <= cut || bugs::on(Bug::Zk4837));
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
    /// Why the server does not start.
    pub fn load(&self, config: &Config) -> Result<Recovered, String> {
        self.load_watched(config, &mut |_, _| {})
    }

    /// As `load`; also shows the tree of the snapshot and the tree after each txn: every state that a
    /// start could have found if the log had ended there.
    ///
    /// # Errors
    /// Why the server does not start.
    pub fn load_watched(
        &self,
        config: &Config,
        show: &mut dyn FnMut(&DataTree, Option<&Logged>),
    ) -> Result<Recovered, String> {
        let mut loader = Loader::new(config);
        if self.is_damaged {
            return Ok(Recovered { epochs: self.epochs, ..loader.finish() });
        }
        let newest = self.snapshots.last();
        if let Some(saved) = newest {
            for piece in &saved.pieces {
                loader.piece(piece)?;
            }
            loader.snapshot_end(saved.zxid)?;
            show(loader.tree(), None);
        }
        let (from, above) = newest.map_or((0, Zxid::NONE), |saved| (saved.log_from, saved.zxid));
        for logged in self.log[from..].iter().filter(|logged| logged.zxid > above) {
            loader.txn(logged.zxid, &logged.txn)?;
            show(loader.tree(), Some(logged));
        }
        let mut recovered = loader.finish();
        recovered.epochs = self.epochs;
        Ok(recovered)
    }

    /// The process ends.
    ///
    /// # Errors
    /// When recovery loses what was durable, invents something, or refuses an honest loss of power.
    pub fn crash(&mut self, loss: Loss, rng: &mut Rng) -> Result<(), String> {
        self.writing = None;
        self.fails = false;
        let under_way = self.work.pop_front().map(|(_, work)| work);
        self.work.clear();
        match loss {
            Loss::Process => {
                let keep = self.durable + rng.below(self.log.len() - self.durable + 1);
                self.log.truncate(keep);
            }
            Loss::Power => self.lose_power(rng)?,
        }
        self.durable = self.log.len();
        // The write in progress is either complete or absent.
        if let Some(work @ (Work::Epochs(_) | Work::Publish(..) | Work::Reload(_))) = under_way
            && rng.one_in(2)
        {
            self.take_effect(work);
        }
        Ok(())
    }

    /// Purges the records that the newest snapshot covers. No job may be in progress.
    pub fn purge(&mut self) {
        assert!(self.work.is_empty() && self.writing.is_none(), "a disk that works is purged");
        let Some(mut saved) = self.snapshots.pop() else { return };
        let covered = self.log.partition_point(|logged| logged.zxid <= saved.zxid);
        self.log.drain(..covered.max(saved.log_from));
        self.durable = self.log.len();
        self.begins_later = true;
        saved.log_from = 0;
        self.snapshots = vec![saved];
    }

    /// How often its log was cut or replaced, which voids earlier acknowledgements.
    pub fn rewrites(&self) -> u64 {
        self.rewrites
    }

    /// Txns of the log that are durable.
    pub fn durable_log(&self) -> &[Logged] {
        &self.log[..self.durable]
    }

    /// All txns of the log.
    pub fn log(&self) -> &[Logged] {
        &self.log
    }

    /// The received database that the log continues, if there is one, and the later snapshots.
    pub fn snapshots(&self) -> (Option<&Saved>, &[Saved]) {
        let (received, later) = self.snapshots.split_at(usize::from(self.begins_later));
        (received.first(), later)
    }

    /// The zxid of the newest snapshot.
    pub fn snapshot(&self) -> Option<Zxid> {
        self.snapshots.last().map(|saved| saved.zxid)
    }

    /// Whether there is a state from which this zxid can be reached.
    pub fn reaches(&self, zxid: Zxid) -> bool {
        !self.begins_later || self.snapshots.iter().any(|saved| saved.zxid <= zxid)
    }

    /// Whether a snapshot is newer than this zxid.
    pub fn has_snapshot_above(&self, zxid: Zxid) -> bool {
        self.snapshots.iter().any(|saved| saved.zxid > zxid)
    }

    /// The newest zxid that is durable, in the log or a snapshot.
    pub fn durable_last(&self) -> Zxid {
        let logged = self.durable_log().last().map_or(Zxid::ZERO, |logged| logged.zxid);
        logged.max(self.snapshot().unwrap_or(Zxid::ZERO))
    }

    /// Whether a txn is durable, in the log or covered by a snapshot.
    pub fn has(&self, zxid: Zxid) -> bool {
        let log = self.durable_log();
        self.snapshot().is_some_and(|saved| saved >= zxid)
            || log.binary_search_by_key(&zxid, |logged| logged.zxid).is_ok()
    }

    /// The epochs that are durable.
    pub fn epochs(&self) -> Epochs {
        self.epochs
    }

    /// A new, empty disk.
    pub fn wipe(&mut self) {
        *self = Disk::new(self.salt.rotate_left(7));
    }
}
