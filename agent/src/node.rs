//! A node: the core and its disk, brought together for the loop.
//!
//! Recovers the state from the data directory and wires what the loop asks for to the core and to
//! the disk's threads. Adapters only: nothing is decided here.

mod replica;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use zk_core::{Cluster, Config, EmptyDisk, Epochs, PeerId, Recovered, Replica};
use zk_wire::Zxid;

use crate::disk::error::Context;
use crate::disk::identity::Identity;
use crate::disk::layout::LOCK_PAUSE;
use crate::disk::segment_allocator::RETRY;
use crate::disk::writer::LogStats;
use crate::disk::{
    self, Answer, Ask, CatchUpReader, DataDir, DiskError, EpochWriter, Loading, LogWriter, Report,
    SnapshotOptions, SnapshotWriter,
};
use crate::server::{Disk, DiskReport};
use crate::start::{Failure, RecoveryInput, take_initialize};
use crate::sys::clock;
use crate::systemd::{Progress, Systemd};

pub use replica::Node;

/// Bytes of txns behind the newest snapshot above which a start takes a snapshot of its own.
const REPLAYED_BYTES_MAX: u64 = 16 << 20;

/// The log of a running server.
enum Log {
    /// It takes txns.
    Open(LogWriter),
    /// The history is being changed, within one call.
    Closed,
    /// The disk cannot be believed, and the process ends. The reason is there until the loop takes it,
    /// as the last report. What the loop still hands over in that turn is dropped: no report
    /// acknowledges it.
    Failed(Option<String>),
}

impl Log {
    fn writer(&self) -> Option<&LogWriter> {
        if let Log::Open(writer) = self { Some(writer) } else { None }
    }
}

/// What is done on the loop's thread, and again every second while there is no room for it on the disk.
#[derive(Clone, Copy, Debug)]
enum Task {
    /// The id of the ensemble is written down. Until then the others have it, and this process.
    Cluster(Cluster),
    /// The log is cut, and the state loaded anew.
    Reload(Option<Zxid>),
    /// The database that was received takes the place of everything.
    Replace(Zxid),
}

impl Task {
    fn name(self) -> &'static str {
        match self {
            Task::Cluster(_) => "id_of_the_ensemble",
            Task::Reload(_) => "cut_of_the_log",
            Task::Replace(_) => "received_database",
        }
    }
}

/// The disk's threads, as the loop sees them.
pub struct NodeDisk {
    dir: DataDir,
    log: Log,
    snapshots: SnapshotWriter,
    epochs: EpochWriter,
    /// What is appended is not handed to the log, and epochs wait here.
    held: bool,
    epochs_held: Option<Epochs>,
    /// Reads the log for learners, once one was in need of it.
    reader: Option<CatchUpReader>,
    fresh: Vec<Report>,
    reports: VecDeque<Report>,
    /// What the log had done at the last look, and the time of syncs between two looks that is
    /// worth a line, in µs.
    seen: LogStats,
    slow_sync_us: u64,
    /// What the loop is told next, before what the threads have to say.
    own: VecDeque<DiskReport>,
    /// What waits for room on the disk, and when it is tried again.
    later: VecDeque<(Task, Instant)>,
    /// The running snapshot is of a database that was received.
    replaces: bool,
    options: SnapshotOptions,
    force_sync: bool,
    wake: Wake,
    config: Config,
}

/// Wakes the loop.
type Wake = Arc<dyn Fn() + Send + Sync>;

impl Disk for NodeDisk {
    #[inline]
    fn append(&mut self, zxid: Zxid, txn: &[u8]) {
        if let Log::Open(log) = &mut self.log {
            log.append(zxid, txn);
        }
    }

    fn submit(&mut self) {
        if let (Log::Open(log), false) = (&mut self.log, self.held) {
            log.submit();
        }
    }

    fn hold(&mut self, on: bool) {
        self.submit();
        self.held = on;
        self.submit();
        if let Some(epochs) = self.epochs_held.take_if(|_| !on) {
            self.epochs.save(epochs);
        }
    }

    fn queued_bytes(&self) -> usize {
        self.log.writer().map_or(0, |log| log.queued_bytes() as usize)
    }

    fn next_report(&mut self) -> Option<DiskReport> {
        let report = match self.log {
            Log::Failed(_) => None,
            _ => {
                let done = self.try_again();
                self.own.extend(done);
                self.own.pop_front().or_else(|| self.next_of_threads())
            }
        };
        // That look may have ended in a failure.
        match &mut self.log {
            Log::Failed(reason) => reason.take().map(DiskReport::Failed),
            _ => report,
        }
    }

    fn snapshot_begin(&mut self, zxid: Zxid, replaces: bool) {
        self.await_snapshot(replaces);
        if replaces {
            return self.snapshots.begin_received(zxid);
        }
        // The log goes on in its segment: a roll would leave half of it empty and make the next one
        // early, and the old one goes with a later snapshot just as well.
        self.snapshots.begin(zxid);
    }

    fn snapshot_piece(&mut self, piece: &[u8], last: bool) {
        self.snapshots.piece(piece);
        if last {
            self.snapshots.finish();
        }
    }

    fn snapshot_abandon(&mut self) {
        self.await_snapshot(false);
        self.snapshots.abandon();
    }

    fn save_epochs(&mut self, epochs: Epochs) {
        match self.held {
            true => self.epochs_held = Some(epochs),
            false => self.epochs.save(epochs),
        }
    }

    fn save_cluster(&mut self, cluster: Cluster) {
        // A newer one takes the place of one that waits.
        self.later.retain(|(task, _)| !matches!(task, Task::Cluster(_)));
        self.perform(Task::Cluster(cluster), false);
    }

    fn reload(&mut self, cut: Option<Zxid>) {
        if self.log.writer().is_none() {
            return;
        }
        match self.close_log() {
            Ok(()) => {
                let report = self.perform(Task::Reload(cut), false);
                self.own.extend(report);
            }
            Err(error) => self.fail(error),
        }
        (self.wake)();
    }

    fn read_log(&mut self, peer: PeerId, after: Zxid, through: Zxid, bytes_max: usize) {
        if self.reader.is_none() {
            match CatchUpReader::start(self.dir.logs().to_owned(), Arc::clone(&self.wake)) {
                Ok(reader) => self.reader = Some(reader),
                Err(error) => log::error!("disk: log_not_read error=\"{error}\""),
            }
        }
        match &self.reader {
            Some(reader) => {
                let free_bytes = self.log.writer().map_or(0, LogWriter::free_bytes);
                reader.ask(Ask { peer, after, through, bytes_max, free_bytes });
            }
            None => {
                self.own.push_back(DiskReport::LogRead(peer, after, None));
                (self.wake)();
            }
        }
    }

    fn snapshot_room(&self) -> usize {
        self.snapshots.room()
    }

    fn busy_ms(&self) -> i64 {
        self.log.writer().map_or(0, LogWriter::busy_ms)
    }

    fn sizes(&self) -> (u64, u64) {
        let bytes = |dir: &std::path::Path| -> u64 {
            let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
            entries.filter_map(|entry| entry.metadata().ok()).map(|meta| meta.len()).sum()
        };
        (bytes(self.dir.data()), bytes(self.dir.logs()))
    }
}

impl NodeDisk {
    /// Nothing is written or reported from now on but this reason.
    fn fail(&mut self, error: String) {
        if !matches!(self.log, Log::Failed(_)) {
            self.log = Log::Failed(Some(error));
        }
    }

    /// What is queued about an earlier snapshot concerns nobody any more.
    fn await_snapshot(&mut self, replaces: bool) {
        self.replaces = replaces;
        self.reports.retain(|report| !report.is_of_snapshot());
    }

    /// What the threads have to say.
    fn next_of_threads(&mut self) -> Option<DiskReport> {
        let Log::Open(log) = &mut self.log else { return None };
        if self.reports.is_empty() {
            log.take_reports(&mut self.fresh);
            let stats = log.stats();
            self.snapshots.take_reports(&mut self.fresh);
            self.reports.extend(self.fresh.drain(..));
            self.warn_of_slow_syncs(stats);
        }
        if let Some(saved) = self.epochs.next_report() {
            return match saved {
                Ok(epochs) => Some(DiskReport::EpochsSaved(epochs)),
                Err(error) => {
                    self.fail(error.to_string());
                    None
                }
            };
        }
        if let Some(Answer { peer, after, piece }) =
            self.reader.as_ref().and_then(CatchUpReader::next_answer)
        {
            return Some(DiskReport::LogRead(peer, after, piece));
        }
        let failure = match self.reports.pop_front()? {
            Report::Durable(zxid) => return Some(DiskReport::Durable(zxid)),
            Report::Space(available) => return Some(DiskReport::Space(available)),
            Report::SnapshotFailed { error } => return Some(DiskReport::SnapshotFailed(error)),
            Report::SnapshotTaken { zxid, .. } if std::mem::take(&mut self.replaces) => {
                match self.close_log() {
                    Ok(()) => return self.perform(Task::Replace(zxid), false),
                    Err(error) => error,
                }
            }
            Report::SnapshotTaken { zxid, oldest_kept } => {
                // The log below the oldest snapshot that is kept serves nobody any more.
                if let Some(log) = self.log.writer() {
                    log.purge(oldest_kept);
                }
                return Some(DiskReport::SnapshotTaken(zxid));
            }
            Report::Failed { error } => error,
        };
        self.fail(failure);
        None
    }

    /// Ends the log's thread; everything that was appended is on disk then.
    fn close_log(&mut self) -> Result<(), String> {
        self.fresh.clear();
        self.reports.clear();
        // What comes in its place may have other txns at the same zxids.
        self.reader = None;
        match std::mem::replace(&mut self.log, Log::Closed) {
            Log::Open(writer) => self.close_writer(writer),
            Log::Closed | Log::Failed(_) => Ok(()),
        }
    }

    /// Ends its thread. What is held back never gets to the disk.
    fn close_writer(&self, mut writer: LogWriter) -> Result<(), String> {
        if self.held {
            writer.discard();
        }
        writer.close()
    }

    /// Does what waited for room, when it is due.
    fn try_again(&mut self) -> Option<DiskReport> {
        let (_, at) = self.later.front()?;
        if *at > Instant::now() {
            return None;
        }
        let (task, _) = self.later.pop_front()?;
        self.perform(task, true)
    }

    /// Does it now, or later if there is no room on the disk. `again`: it was tried before.
    fn perform(&mut self, task: Task, again: bool) -> Option<DiskReport> {
        let done = match task {
            Task::Cluster(cluster) => {
                self.dir.save_ensemble(cluster.id, cluster.agreed).map(|()| None)
            }
            Task::Reload(cut) => {
                self.load_anew(cut).map(|state| Some(DiskReport::Reloaded(Box::new(state))))
            }
            Task::Replace(zxid) => {
                self.replace(zxid).map(|()| Some(DiskReport::SnapshotTaken(zxid)))
            }
        };
        match done {
            Ok(report) => {
                if again {
                    log::info!("disk: has_room_again for={}", task.name());
                }
                report
            }
            Err(error) if error.is_full() => {
                if !again {
                    log::error!(
                        "disk: waits_for_room for={} error=\"{error}\" (it is tried again every second; \
                         free some room)",
                        task.name()
                    );
                }
                self.later.push_back((task, Instant::now() + RETRY));
                None
            }
            Err(error) => {
                self.fail(error.to_string());
                (self.wake)();
                None
            }
        }
    }

    fn open_log(&mut self, position: disk::LogPosition) -> Result<(), DiskError> {
        let wake = Arc::clone(&self.wake);
        let log = LogWriter::start(position, self.force_sync, move || wake())?;
        self.seen = log.stats();
        self.log = Log::Open(log);
        Ok(())
    }

    fn replace(&mut self, zxid: Zxid) -> Result<(), DiskError> {
        let position = disk::replace_history(&self.dir, zxid)?;
        self.open_log(position)
    }

    fn load_anew(&mut self, cut: Option<Zxid>) -> Result<Recovered, DiskError> {
        // A snapshot under way must not come to its end behind the cut: the thread is ended first.
        let wake = Arc::clone(&self.wake);
        let fresh = SnapshotWriter::start(self.options.clone(), move || wake());
        let fresh = fresh.context("start a thread for", self.dir.data())?;
        drop(std::mem::replace(&mut self.snapshots, fresh));
        self.replaces = false;
        if let Some(cut) = cut
            && disk::Rewrite::can_cut(&self.dir, cut)?
        {
            disk::Rewrite::Cut(cut).save(&self.dir)?;
        }
        // Nobody turns the loop meanwhile: what is loaded is the sign of life.
        let systemd = Systemd::from_environment();
        let progress = systemd.progress(clock::now().mono_ms);
        let (recovered, position, _) = load(&mut self.dir, &self.config, Some(progress))?;
        self.open_log(position)?;
        Ok(recovered)
    }

    fn warn_of_slow_syncs(&mut self, stats: LogStats) {
        let took_us = stats.sync_us - self.seen.sync_us;
        if took_us > self.slow_sync_us {
            let syncs = stats.syncs - self.seen.syncs;
            log::warn!("disk: slow_sync took_ms={} syncs={syncs}", took_us / 1000);
        }
        self.seen = stats;
    }
}

impl Drop for NodeDisk {
    fn drop(&mut self) {
        if let Log::Open(writer) = std::mem::replace(&mut self.log, Log::Closed)
            && let Err(error) = self.close_writer(writer)
        {
            log::error!("disk: log_not_closed error={error:?}");
        }
    }
}

fn data_failure(error: DiskError) -> Failure {
    Failure::Data(error.exit_code(), error.to_string())
}

/// Brings back what the directory holds. Says where the log goes on, and whether a snapshot should
/// be taken soon.
fn load(
    dir: &mut DataDir,
    config: &Config,
    progress: Option<Progress<'_>>,
) -> Result<(Recovered, disk::LogPosition, bool), DiskError> {
    let began_ms = clock::now().mono_ms;
    let told = progress.map(|mut p| Box::new(move |bytes| p.add(bytes)) as Box<dyn FnMut(usize)>);
    let mut loading = Loading::new(config, told);
    let found = disk::recover(dir, &mut loading)?;
    for note in &found.notes {
        log::warn!("disk: {note}");
    }
    let replayed_bytes = loading.replayed_bytes;
    let without_acl = loading.loader.without_acl();
    if let Some(first) = without_acl.first() {
        log::error!(
            "disk: acl_missing znodes={} first={first:?} (neither the snapshot of Apache's server nor \
             its log holds their ACL; only the super user can use them: set an ACL)",
            without_acl.len()
        );
    }
    let mut recovered = loading.loader.finish();
    recovered.epochs = found.epochs;
    if let Some((first, count)) = recovered.mismatches {
        log::warn!("disk: digest_mismatch first_zxid={first} txns={count}");
    }
    let took_ms = clock::now().mono_ms - began_ms;
    log::info!(
        "disk: recovered zxid={} snapshot={} txns={} znodes={} sessions={} took_ms={took_ms}",
        found.last,
        found.snapshot.map_or("none".to_owned(), |zxid| zxid.to_string()),
        found.txns,
        recovered.tree.len(),
        recovered.sessions.len(),
    );
    // The next start need not pay for a long replay again.
    let wants_snapshot = found.wants_snapshot || replayed_bytes > REPLAYED_BYTES_MAX;
    Ok((recovered, found.log, wants_snapshot))
}

/// Opens the data directory and brings back what it holds.
///
/// # Errors
/// When the directory is locked, not ours, or damaged; see [`DiskError`].
pub fn recover(recovery: RecoveryInput<'_>) -> Result<(Node, NodeDisk), Failure> {
    let RecoveryInput { settings, mut config, waker, systemd } = recovery;
    let now = clock::now();
    let logs = (settings.log_dir != settings.data_dir).then_some(settings.log_dir.as_path());
    // A standalone server has no id of its own; 0 is what Apache's shows for it.
    let server_id = config.ensemble.as_ref().map_or(0, |ensemble| ensemble.me);
    let opened = DataDir::open_waiting(&settings.data_dir, logs, server_id, now.wall_ms, || {
        std::thread::sleep(LOCK_PAUSE);
    });
    let mut dir = opened.map_err(data_failure)?;
    let progress = systemd.progress(now.mono_ms);
    let (recovered, position, wants_snapshot) =
        load(&mut dir, &config, Some(progress)).map_err(data_failure)?;
    if let Some(ensemble) = &mut config.ensemble
        && recovered.tree.last_zxid() == Zxid::ZERO
        && recovered.epochs == Epochs::default()
        && take_initialize(&settings.log_dir)?
    {
        ensemble.empty_disk = EmptyDisk::Votes;
    }
    if let Some(ensemble) = &mut config.ensemble {
        let (id, agreed) = dir.identity().ensemble.unwrap_or_default();
        ensemble.cluster = Cluster { id, agreed };
        ensemble.fresh_cluster = Identity::draw(server_id, now.wall_ms)
            .map_err(|error| Failure::System("draw an id".to_owned(), error))?
            .cluster;
    }
    let options = SnapshotOptions {
        dir: dir.data().to_owned(),
        cluster: dir.identity().cluster,
        keep: settings.disk.snapshots_kept.map_or(usize::MAX, |count| count as usize),
    };
    // A failed wake-up is made good by the loop, which looks at reports every second.
    let wake: Wake = Arc::new(move || drop(waker.wake()));
    let wakes = || {
        let wake = Arc::clone(&wake);
        move || wake()
    };
    let snapshots = SnapshotWriter::start(options.clone(), wakes())
        .map_err(|e| Failure::System("start the snapshot thread".to_owned(), e))?;
    let log = LogWriter::start(position, settings.disk.sync, wakes()).map_err(data_failure)?;
    let now = clock::now();
    let epoch = recovered.epochs.current;
    let replica = Replica::new(config.clone(), recovered, now);
    let node = Node::new(replica, now, wants_snapshot, epoch);
    let epochs = EpochWriter::new(dir.epochs_path(), Arc::clone(&wake));
    let disk = NodeDisk {
        dir,
        own: VecDeque::new(),
        later: VecDeque::new(),
        replaces: false,
        options,
        force_sync: settings.disk.sync,
        wake,
        config,
        seen: log.stats(),
        log: Log::Open(log),
        snapshots,
        epochs,
        held: false,
        epochs_held: None,
        reader: None,
        fresh: Vec::new(),
        reports: VecDeque::new(),
        slow_sync_us: (settings.disk.sync_warning_ms as u64).saturating_mul(1000),
    };
    Ok((node, disk))
}
