//! Recovers the state by loading the newest intact snapshot and replaying the log after it.
//!
//! On the first startup in a ZooKeeper data directory, ZooKeeper's files are imported instead.
//! Clients are not served until all recovered data is known to be durable, because the page cache
//! may contain unsynced data after a process crash.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use zk_config::stored_data::ZOOKEEPER_GUARD;
use zk_core::StoredEpochs;
use zk_wire::Zxid;

use super::lost_files;
use super::rewrite::{RewriteIntent, received_path};
use crate::disk::apache::file_names::ZooKeeperFiles;
use crate::disk::apache::import::import;
use crate::disk::directory::completeness::{check_end, stored_zxid};
use crate::disk::directory::identity::{DirectoryIdentity, check_epoch, load_epochs, save_epochs};
use crate::disk::directory::layout::{DataDir, list_snapshots, snapshot_path, spare_path};
use crate::disk::directory::log_extent::LogExtentRecord;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::{exists, remove};
use crate::disk::log::cursor::SegmentFile;
use crate::disk::log::discarded_tail;
use crate::disk::log::scan::{LogEnd, ScanOutcome, scan_log};
use crate::disk::log::segment::RECORDS_START;
use crate::disk::log::segment_set::{ListedSegment, LogGap, SegmentSet};
use crate::disk::log::writer::RecoveredLogState;
use crate::disk::replay::ReplayTarget;
use crate::disk::snapshots::read_ahead::replay_pieces;
use crate::disk::snapshots::snapshot::{SnapshotError, SnapshotReader};
use crate::sys::file::{is_full, sync_dir};

const ONLY_HISTORY_LOST: &str = "the current state is complete, but the history has a gap";

/// The result of a successful recovery.
#[derive(Debug)]
pub struct RecoveryOutcome {
    /// The last recovered transaction. All transactions up to it are applied and durable.
    pub last: Zxid,
    /// The stored epochs, raised if the log contains a later epoch.
    pub epochs: StoredEpochs,
    /// The position at which the log writer resumes.
    pub log: RecoveredLogState,
    /// The snapshot that was loaded, if there was one.
    pub snapshot: Option<Zxid>,
    /// The number of transactions replayed from the log.
    pub txns: u64,
    /// Whether a snapshot should be taken soon, because the state was imported and has none yet.
    pub wants_snapshot: bool,
    /// Warnings for the caller to log.
    pub notes: Vec<String>,
}

/// Replays the directory's data into `replay`, and prepares the log for new transactions.
///
/// # Errors
/// Fails if the files are unreadable, damaged or incomplete. Rejected files are left unchanged.
pub fn recover(dir: &mut DataDir, replay: &mut dyn ReplayTarget) -> Result<RecoveryOutcome> {
    let mut notes = Vec::new();
    let rewrite = RewriteIntent::load(dir.data())?;
    let stored = load_epochs(&dir.epochs_path())?;
    if let Some(rewrite) = rewrite {
        rewrite.perform(dir, None)?;
    }
    let cut = rewrite.and_then(RewriteIntent::truncation_zxid);

    let paths = dir.paths();
    let set = SegmentSet::list(&paths.logs)?;
    // Sync the segments before reading them, so that only durable data is recovered. If an earlier
    // write failed, `LogFile` has already evicted the cached pages.
    for ListedSegment { path, .. } in &set.segments {
        open_for_writing(path)?.sync_data().context("sync", path)?;
    }
    sync_dir(&paths.logs).context("sync", &paths.logs)?;

    let replayed = replay_files(paths, dir.identity(), set, cut, None, replay, &mut notes)?;
    let ReplayedFiles { set, older, loaded, base, outcome, last } = replayed;
    let ReplayStartState { base, wants_snapshot, epochs } = base;
    let SegmentSet { segments, unfinished } = set;
    if !wants_snapshot {
        notes.extend(zookeeper_files_warning(dir));
    }

    let is_torn = outcome.is_broken || unfinished.is_some();
    let has_skipped = list_snapshots(dir.data())?.pop().map(|(zxid, _)| zxid) > loaded;
    check_end(paths, last, stored_zxid(paths)?, is_torn || has_skipped)?;
    if let Some(cut) = cut {
        if last > cut {
            return Err(DiskError::Inconsistent {
                detail: format!(
                    "the log cannot be truncated to {cut}: the oldest recoverable \
                                 state is at zxid {last}"
                ),
                remedy: "move the data directory away so that the server fetches its data from \
                         the leader"
                    .into(),
            });
        }
        notes.push(format!(
            "the log was truncated to {cut} at the leader's request and now ends at {last}"
        ));
    }
    let epochs = proven_epochs(dir, last, stored.unwrap_or(epochs), &mut notes)?;

    // All checks have passed, so it is now safe to modify files.
    RewriteIntent::remove_received(dir)?;
    if let Some(path) = &unfinished {
        remove(path)?;
    }
    if wants_snapshot && dir.identity().imported_zxid.is_none() {
        dir.save_imported(base)?;
    }
    if cut.is_some() {
        discarded_tail::save(dir, last);
        LogExtentRecord::start_generation(dir.paths(), last, !segments.is_empty())?;
    }
    let mut log = prepare_log(dir, segments, &outcome, base, cut, &mut notes)?;
    log.segments.splice(..0, older.iter().map(ListedSegment::info));
    if Some(epochs) != stored && epochs != StoredEpochs::default() {
        save_epochs(&dir.epochs_path(), epochs)?;
    }
    if let Some(rewrite) = rewrite {
        rewrite.finish(dir)?;
    }
    Ok(RecoveryOutcome {
        last,
        epochs,
        log,
        snapshot: loaded,
        txns: outcome.txns,
        wants_snapshot,
        notes,
    })
}

/// Reads the state that the server would load at startup, without locking or modifying any file.
///
/// Replay stops at `through`, or at the snapshot if that is newer. Returns the last zxid and the
/// epochs. The caller must check whether files are missing.
///
/// # Errors
/// Fails in the same cases as [`recover`], and may fail spuriously while a server is running.
pub fn read(
    dir: &DataPaths,
    through: Option<Zxid>,
    replay: &mut dyn ReplayTarget,
) -> Result<(Zxid, StoredEpochs)> {
    let identity = &lost_files::identity(dir)?;
    let stored = load_epochs(&dir.epochs_path())?;
    let rewrite = RewriteIntent::load(&dir.data)?;
    if let Some(RewriteIntent::Replace(zxid) | RewriteIntent::Repair(zxid, _)) = rewrite {
        let received = received_path(&dir.data);
        let path = if exists(&received)? { received } else { snapshot_path(&dir.data, zxid) };
        let loaded = load_snapshot(&path, zxid, identity.directory_id, replay);
        loaded.map_err(|error| DiskError::Replay { path, detail: error.to_string() })?;
        return Ok((zxid, stored.unwrap_or_default()));
    }

    let cut = rewrite.and_then(RewriteIntent::truncation_zxid);
    let set = SegmentSet::list(&dir.logs)?;
    let replayed = replay_files(dir, identity, set, cut, through, replay, &mut Vec::new())?;
    Ok((replayed.last, stored.unwrap_or(replayed.base.epochs)))
}

/// The result of loading a snapshot and replaying the log after it.
struct ReplayedFiles {
    /// The segments after the last missing or unusable file.
    set: SegmentSet,
    /// The segments before `set`, which are kept until they are purged.
    older: Vec<ListedSegment>,
    /// The zxid of the zk-agent snapshot that was loaded, if any.
    loaded: Option<Zxid>,
    base: ReplayStartState,
    outcome: ScanOutcome,
    last: Zxid,
}

fn replay_files(
    dir: &DataPaths,
    identity: &DirectoryIdentity,
    mut set: SegmentSet,
    cut: Option<Zxid>,
    through: Option<Zxid>,
    replay: &mut dyn ReplayTarget,
    notes: &mut Vec<String>,
) -> Result<ReplayedFiles> {
    set.check_owner(identity.directory_id)?;
    let (older, gap) = set.take_through_last_gap().unzip();
    let (loaded, base) = load_base(dir, identity, &set, gap, cut, replay, notes)?;
    let end = cut.or(through.map(|through| through.max(base.base)));
    let outcome = replay_log(&set, base.base, end, replay, notes)?;
    let last = outcome.last.unwrap_or(base.base).max(base.base);
    Ok(ReplayedFiles { set, older: older.unwrap_or_default(), loaded, base, outcome, last })
}

/// Loads the state on top of which the log is replayed. The returned zxid is set if that state came
/// from a zk-agent snapshot.
pub(super) fn load_base(
    dir: &DataPaths,
    identity: &DirectoryIdentity,
    set: &SegmentSet,
    gap: Option<LogGap>,
    cut: Option<Zxid>,
    replay: &mut dyn ReplayTarget,
    notes: &mut Vec<String>,
) -> Result<(Option<Zxid>, ReplayStartState)> {
    let mut read_error = None;
    let loaded =
        load_newest(&dir.data, identity.directory_id, cut, replay, notes, &mut read_error)?;
    if let Some(gap) = gap.map(DiskError::from) {
        if loaded.and_then(|base| set.index_above(base)).is_none() {
            return Err(read_error.unwrap_or(gap));
        }
        notes.push(format!("{}; {ONLY_HISTORY_LOST}", gap.cause()));
    }
    let base = match loaded {
        Some(base) => ReplayStartState { base, ..ReplayStartState::default() },
        // Prefer to report a read error, because the data may be intact and a restart may succeed.
        None => load_initial_state(dir, identity, set.base_zxid(), replay, notes)
            .map_err(|refused| read_error.unwrap_or(refused))?,
    };
    Ok((loaded, base))
}

/// Returns whether a member whose data ends at `last` has yet to complete its first synchronization
/// with a leader.
pub fn has_never_caught_up(saved: StoredEpochs, last: Zxid) -> bool {
    saved.current == 0 && saved.accepted >= last.epoch()
}

fn open_for_writing(path: &Path) -> Result<File> {
    File::options().read(true).write(true).open(path).context("open", path)
}

/// Loads the newest intact snapshot in `data`, and adds a note for each snapshot that fails to
/// load. Snapshots after `through` are ignored. An I/O error is stored in `read_error`.
fn load_newest(
    data: &Path,
    cluster: u128,
    through: Option<Zxid>,
    replay: &mut dyn ReplayTarget,
    notes: &mut Vec<String>,
    read_error: &mut Option<DiskError>,
) -> Result<Option<Zxid>> {
    let mut snapshots = list_snapshots(data)?;
    snapshots.retain(|(zxid, _)| through.is_none_or(|through| *zxid <= through));
    let mut damaged = None;
    for (zxid, path) in snapshots.iter().rev() {
        match load_snapshot(path, *zxid, cluster, replay) {
            Ok(()) => return Ok(Some(*zxid)),
            Err(detail) => {
                notes.push(format!("snapshot {} is skipped: {detail}", path.display()));
                if let SnapshotError::Io(error) = detail {
                    *read_error = Some(DiskError::Io { what: "read", path: path.clone(), error });
                }
                damaged.get_or_insert(path);
                replay.reset();
            }
        }
    }
    if let Some(path) = damaged {
        notes.push(format!(
            "none of the {} snapshots can be read; the newest is {}",
            snapshots.len(),
            path.display()
        ));
    }
    Ok(None)
}

/// Loads a snapshot after checking that it has the given zxid and directory ID.
pub(crate) fn load_snapshot(
    path: &Path,
    zxid: Zxid,
    cluster: u128,
    replay: &mut dyn ReplayTarget,
) -> std::result::Result<(), SnapshotError> {
    let reader = SnapshotReader::open(path, zxid, cluster)?;
    replay_pieces(reader, replay)?;
    replay.snapshot_end(zxid).map_err(SnapshotError::Load)
}

/// The state on top of which the log is replayed.
#[derive(Default)]
pub(super) struct ReplayStartState {
    pub base: Zxid,
    wants_snapshot: bool,
    /// The epochs that were imported from ZooKeeper's files, if any.
    epochs: StoredEpochs,
}

/// Loads the base state when there is no usable snapshot. That state is either empty or imported
/// from ZooKeeper, and the log must start directly after it.
fn load_initial_state(
    dir: &DataPaths,
    identity: &DirectoryIdentity,
    log_base: Option<Zxid>,
    replay: &mut dyn ReplayTarget,
    notes: &mut Vec<String>,
) -> Result<ReplayStartState> {
    let has_snapshots = !list_snapshots(&dir.data)?.is_empty();
    let has_own_data = log_base.is_some() || has_snapshots || identity.ended_import.is_some();
    let imported = identity.imported_zxid;
    let mut state = ReplayStartState::default();
    if imported.is_some() || !has_own_data {
        if let Some(summary) = import(&dir.zookeeper_data, &dir.zookeeper_logs, replay)? {
            notes.push(format!(
                "imported ZooKeeper's files from {} snapshot={} txns={} last={}; the originals \
                 are unchanged",
                dir.zookeeper_data.display(),
                summary.snapshot.unwrap_or(Zxid::ZERO),
                summary.txns,
                summary.last
            ));
            notes.extend(summary.notes);
            state = ReplayStartState {
                base: summary.last,
                wants_snapshot: true,
                epochs: summary.epochs,
            };
        }
        if let Some(zxid) = imported.filter(|zxid| *zxid != state.base) {
            return Err(DiskError::Inconsistent {
                detail: format!(
                    "{} was imported up to {zxid}, but now it ends at {}, and zk-agent has \
                         not written a snapshot yet",
                    dir.zookeeper_data.display(),
                    state.base
                ),
                remedy: format!(
                    "restore the original version-2 directory, or move {} away and remove \
                     {ZOOKEEPER_GUARD} to repeat the import, which loses all writes since the \
                     first import",
                    dir.data.display()
                ),
            });
        }
    }

    if has_own_data && log_base != Some(state.base) {
        let detail = format!(
            "{} holds no readable snapshot, and the log does not begin at the first transaction",
            dir.data.display()
        );
        let remedy =
            "these files hold no complete state, so restore a snapshot from a copy, or use a \
             backup"
                .into();
        return Err(if has_snapshots {
            DiskError::Damaged { detail, remedy }
        } else {
            DiskError::Inconsistent { detail, remedy }
        });
    }
    Ok(state)
}

/// Returns the highest zxid in the names of ZooKeeper's files, and the last one that was imported.
fn zookeeper_zxids(dir: &DataDir) -> (Option<Zxid>, Option<Zxid>) {
    let newest = [&dir.paths().zookeeper_data, &dir.paths().zookeeper_logs]
        .into_iter()
        .filter_map(|path| ZooKeeperFiles::list(path).ok()?.highest_zxid())
        .max();
    (newest, dir.identity().imported_zxid.or(dir.identity().ended_import))
}

/// Returns whether the imported files are still there, and ZooKeeper has added none since.
pub fn has_imported_files(dir: &DataDir) -> bool {
    let (newest, imported) = zookeeper_zxids(dir);
    newest.is_some() && newest <= imported
}

/// Returns a warning if unused ZooKeeper files are present. After a migration, jobs that back up or
/// remove ZooKeeper's directory no longer affect the live data.
fn zookeeper_files_warning(dir: &DataDir) -> Option<String> {
    let (newest, imported) = zookeeper_zxids(dir);
    let zookeeper_dir = dir.paths().zookeeper_data.display();
    let agent_dir = dir.data().display();
    if newest > imported {
        return Some(format!(
            "{zookeeper_dir} contains ZooKeeper files that are not part of this state and are \
             ignored; to start from them, move {agent_dir} away and remove {ZOOKEEPER_GUARD}"
        ));
    }
    let imported = imported?;
    if newest.is_none() {
        log::info!(
            "disk: the data imported from {zookeeper_dir} is now in {agent_dir}; to start empty, \
             run `zk-agent set-aside`"
        );
        return None;
    }
    Some(format!(
        "{zookeeper_dir} is stale: it ends at {imported}, and the current data is in {agent_dir}; \
         make backups with `zk-agent backup`, and remove the stale logs and snapshots when you no \
         longer need them"
    ))
}

/// Replays the transactions after `base`, and finds the end of the log.
fn replay_log(
    set: &SegmentSet,
    base: Zxid,
    cut: Option<Zxid>,
    replay: &mut dyn ReplayTarget,
    notes: &mut Vec<String>,
) -> Result<ScanOutcome> {
    let from = set.index_above(base).unwrap_or(0);
    let files = set.segments[from..].iter().map(ListedSegment::open).collect::<Result<Vec<_>>>()?;
    let views = Vec::from_iter(files.iter().map(SegmentFile::view));
    let mut visit = |_: &Path, _: u64, zxid: Zxid, bytes: &[u8]| {
        replay.txn(zxid, bytes).map_err(|error| error.to_string())
    };
    let mut outcome = scan_log(&views, Some(base), cut, &mut visit)?;
    if let Some((index, offset)) = outcome.skipped {
        let path = views[index].path.display();
        notes.push(format!("{path} is damaged at offset {offset}; {ONLY_HISTORY_LOST}"));
    }
    // If there are no records, writing starts in the first scanned segment.
    let fresh = LogEnd { index: 0, offset: RECORDS_START, dirty: false, dropped: 0 };
    outcome.end.get_or_insert(fresh).index += from;
    Ok(outcome)
}

/// Wipes any data after the end of the log, turns unused segments into spares, and returns the
/// position at which writing resumes.
fn prepare_log(
    dir: &DataDir,
    mut segments: Vec<ListedSegment>,
    outcome: &ScanOutcome,
    base: Zxid,
    cut: Option<Zxid>,
    notes: &mut Vec<String>,
) -> Result<RecoveredLogState> {
    let end = outcome.end.expect("replay_log always sets the end");
    let last = outcome.last.unwrap_or(base).max(base);

    // Retire segments newest first, and before wiping. After a crash at any point, recovery then
    // finds a log with no gaps and the same end.
    let later = segments.split_off(segments.len().min(end.index + 1));
    for ListedSegment { path, serial, .. } in later.iter().rev() {
        let spare = spare_path(dir.logs(), *serial);
        match std::fs::rename(path, &spare) {
            // On btrfs, a rename needs free space. A segment without records can safely stay,
            // because the next segment replaces it.
            Err(error) if is_full(&error) && end.dropped == 0 => break,
            other => other.context("rename", path)?,
        }
    }
    sync_dir(dir.logs()).context("sync", dir.logs())?;

    let mut current = None;
    let mut kept = Vec::new();
    for (index, segment) in segments.into_iter().enumerate() {
        let path = &segment.path;
        if index == end.index {
            if end.dirty {
                wipe_after(&segment, end.offset)?;
                let what = match cut {
                    None => "an unfinished batch that was never acknowledged has been wiped",
                    Some(_) => "the rest of the log has been wiped",
                };
                notes.push(format!(
                    "{} ends at offset {} with transaction {last}; {what} records={}",
                    path.display(),
                    end.offset,
                    end.dropped
                ));
            }
            // If the log ends before the snapshot, writing must continue in a new segment.
            if outcome.last.is_none_or(|logged| logged >= base) {
                current = segment.header.ok().map(|header| (path.clone(), header, end.offset));
            } else {
                notes.push(format!(
                    "{} ends before the snapshot at {base}; the log continues in a new segment",
                    path.display()
                ));
            }
        }
        kept.push(segment.info());
    }

    Ok(RecoveredLogState { last, current, segments: kept, ..RecoveredLogState::empty(dir, base)? })
}

/// Wipes a segment from `offset` to its end. An intact record at `offset` is wiped last, because it
/// lets recovery distinguish an interrupted truncation from damage.
fn wipe_after(segment: &ListedSegment, offset: u64) -> Result<()> {
    let ListedSegment { path, size, .. } = segment;
    let record_end = segment.open()?.view().head_at(offset)?.map_or(offset, |record| record.end);
    let file = open_for_writing(path)?;
    wipe(&file, record_end, *size).context("wipe the end of", path)?;
    wipe(&file, offset, record_end).context("wipe the end of", path)
}

/// Durably overwrites the range `from..size` with zeros.
pub(crate) fn wipe(file: &File, from: u64, size: u64) -> std::io::Result<()> {
    let zeros = vec![0u8; 1 << 20];
    let mut offset = from;
    while offset < size {
        let bytes = (size - offset).min(zeros.len() as u64);
        file.write_all_at(&zeros[..bytes as usize], offset)?;
        offset += bytes;
    }
    file.sync_data()
}

/// Returns the saved epochs, raised to the epoch of the last transaction. This is safe because a
/// server logs a transaction only after it has accepted and joined that epoch.
fn proven_epochs(
    dir: &DataDir,
    last: Zxid,
    saved: StoredEpochs,
    notes: &mut Vec<String>,
) -> Result<StoredEpochs> {
    // A new member that was stopped while catching up must not vote as if it had all the data.
    let current =
        if has_never_caught_up(saved, last) { 0 } else { saved.current.max(last.epoch()) };
    let epochs = StoredEpochs { accepted: saved.accepted.max(current), current };
    check_epoch(epochs.accepted).map_err(|detail| DiskError::Inconsistent {
        detail: format!("the newest transaction is {last}: {detail}"),
        remedy: format!("restore {} from a copy", dir.data().display()),
    })?;
    if saved != StoredEpochs::default() && saved != epochs {
        notes.push(format!(
            "epochs raised from accepted={} current={} to accepted={} current={} to match the log",
            saved.accepted, saved.current, epochs.accepted, epochs.current
        ));
    }
    Ok(epochs)
}
