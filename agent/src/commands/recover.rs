//! Implements `zk-agent recover`, which starts a new ensemble from this server's data or from a
//! backup.
//!
//! The new data directory has the same znodes, but no sessions or ephemeral znodes. It gets a much
//! higher epoch and a new ensemble ID. The old files are set aside, but only after the source has
//! loaded successfully.

use std::path::{Path, PathBuf};

use zk_core::start::count_client_znodes;
use zk_core::{Config, EnsembleId, LoadedState, StoredEpochs};
use zk_wire::Zxid;

use super::tools::backup_writer::snapshot_bytes;
use super::tools::stored_state::{self, StoredState, newest_time_ms};
use super::tools::txn_format::format_utc;
use crate::disk::apache::file_names::ZooKeeperFiles;
use crate::disk::apache::import::read_epoch;
use crate::disk::apache::log::{NextRecord, ZooKeeperLogReader};
use crate::disk::directory::identity::{DirectoryIdentity, EPOCH_MAX, load_epochs, save_epochs};
use crate::disk::directory::layout::{list_snapshots, snapshot_path};
use crate::disk::directory::log_extent::LogExtentRecord;
use crate::disk::directory::paths::{DataPaths, EPOCHS, IDENTITY};
use crate::disk::directory::{completeness, provenance, set_aside};
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files;
use crate::disk::log::segment_set::SegmentSet;
use crate::disk::recovery::restore;
use crate::disk::recovery::restored_access::close_open_znodes;
use crate::disk::snapshots::volumes::StorageVolumes;
use crate::disk::source::MappedFile;
use crate::json::{Json, object};
use crate::service::logging::print_message;
use crate::sys::clock;

/// The default epoch increase, which allows for elections that the lost members may have held
/// without this server.
const EPOCH_INCREMENT: i64 = 1000;

/// The output of `--json`. Every field is null if `--if-empty` skipped the recovery.
#[derive(Default)]
struct RecoverReport {
    members: Option<String>,
    ensemble: Option<String>,
    found_znodes: Option<usize>,
    warning: Option<String>,
    zxid: Option<Zxid>,
    time_ms: Option<i64>,
    znodes: Option<u64>,
    epoch: Option<i64>,
    new_epoch: Option<i64>,
    aside: Option<String>,
}

impl RecoverReport {
    fn into_json_line(self) -> String {
        let json: Json = object! {
            "members": self.members,
            "ensemble": self.ensemble,
            "found_znodes": self.found_znodes,
            "warning": self.warning,
            "zxid": self.zxid.map(|zxid| zxid.to_string()),
            "time_ms": self.time_ms,
            "znodes": self.znodes,
            "epoch": self.epoch,
            "new_epoch": self.new_epoch,
            "aside": self.aside,
        };
        json.compact() + "\n"
    }
}

/// The command-line options of `zk-agent recover`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoverOptions {
    pub from: Option<PathBuf>,
    pub epoch: Option<i64>,
    pub if_empty: bool,
    pub dry_run: bool,
    pub json: bool,
}

/// Recovers the data and returns the text to print. With an `application_record`, a backup does not
/// open the root or the recorded paths.
///
/// # Errors
/// Fails if a server is using the directory, the source cannot be loaded, or the requested epoch is
/// out of range.
pub fn run(
    configured: &DataPaths,
    config: &Config,
    application_record: Option<&Path>,
    options: &RecoverOptions,
) -> Result<String> {
    let mut _locks = Vec::new();
    let mut finished_view = None;
    if options.dry_run {
        finished_view = set_aside::FinishedView::build(configured, clock::now().wall_ms)?;
    } else {
        _locks = configured.lock()?;
        set_aside::finish(configured)?;
    }
    let paths = finished_view.as_ref().map_or(configured, |view| &view.paths);
    if options.if_empty && (has_data(paths)? || completeness::check_directories(paths).is_err()) {
        if options.json {
            return Ok(RecoverReport::default().into_json_line());
        }
        return Ok(format!("{} has data, which stays\n", paths.data_dir.display()));
    }

    let StoredState { mut recovered, last_txn, startup_error } = load(paths, config, options)?;
    let mut warnings = Vec::from_iter(startup_error.map(|error| error.cause()));
    // Unreadable files are set aside too.
    if has_data(paths).unwrap_or(true) {
        let bytes = snapshot_bytes(&recovered).context("measure the data for", &paths.data_dir)?;
        warnings
            .extend(StorageVolumes::measure_without_spares(configured).set_aside_warning(bytes));
    }
    let (members, old_cluster) = membership(paths);
    let all_znodes = recovered.tree.len();
    let found_znodes = count_client_znodes(&recovered.tree);
    let zxid = recovered.tree.last_zxid();
    let time_ms = newest_time_ms(&recovered, last_txn.as_deref());

    let stored_epoch = highest_epoch(configured).max(highest_epoch(paths));
    let epoch = stored_epoch.max(recovered.epochs.accepted).max(zxid.epoch());
    let new_epoch = options.epoch.unwrap_or(epoch + EPOCH_INCREMENT);
    check_epoch(paths, epoch, new_epoch)?;
    begin_epoch(&mut recovered, new_epoch);
    let now_ms = clock::now().wall_ms;
    if let Some(record) = application_record.filter(|_| options.from.is_some()) {
        warnings.extend(close_open_znodes(&mut recovered.tree, record, now_ms)?);
    }
    for warning in &warnings {
        print_message(&format!("warning: {warning}"));
    }
    let tree = &recovered.tree;
    let reserved = tree.find("/zookeeper").map_or(0, |number| 1 + tree.descendants(number));
    let znodes = tree.len() as u64 - 1 - reserved;

    let aside = if options.dry_run {
        None
    } else {
        set_aside::swap_data(paths, now_ms, |dir| {
            write_data_dir(&mut recovered, old_cluster, dir, now_ms)
        })?
    };
    let aside = aside.map(|path| path.display().to_string());

    if options.json {
        let report = RecoverReport {
            members,
            ensemble: old_cluster.agreed.then(|| format!("{:032x}", old_cluster.id)),
            found_znodes: Some(found_znodes),
            warning: (!warnings.is_empty()).then(|| warnings.join("; ")),
            zxid: Some(zxid),
            time_ms: Some(time_ms),
            znodes: Some(znodes),
            epoch: Some(epoch),
            new_epoch: Some(new_epoch),
            aside,
        };
        return Ok(report.into_json_line());
    }
    Ok(format!(
        "{} zxid={zxid} time={} znodes={znodes} epoch={epoch} new_epoch={new_epoch} \
         all_znodes={all_znodes}\n\
         later writes, all sessions and their ephemerals are not in the new history\n{}",
        if options.dry_run { "would recover" } else { "recovered" },
        format_utc(time_ms),
        aside.map_or(String::new(), |aside| format!("aside={aside}\n"))
    ))
}

fn check_epoch(paths: &DataPaths, epoch: i64, new_epoch: i64) -> Result<()> {
    let minimum = if is_unused(paths, epoch) { epoch } else { epoch + 1 };
    if (minimum..EPOCH_MAX).contains(&new_epoch) {
        return Ok(());
    }
    let detail = format!(
        "epoch {new_epoch} cannot follow epoch {epoch}, the highest epoch known to this server"
    );
    let remedy = format!("choose an --epoch from {minimum} to {}", EPOCH_MAX - 1);
    Err(DiskError::Refused { detail, remedy })
}

/// Returns the stored membership and ensemble ID. Missing or unreadable files yield default values.
fn membership(paths: &DataPaths) -> (Option<String>, EnsembleId) {
    let list = provenance::load(&paths.data).ok().and_then(|stored| stored.membership);
    let identity = DirectoryIdentity::load(&paths.identity_path()).ok().flatten();
    let (id, agreed) = identity.and_then(|identity| identity.ensemble).unwrap_or_default();
    (list.map(|list| list.committed.text), EnsembleId { id, agreed })
}

fn load(configured: &DataPaths, config: &Config, options: &RecoverOptions) -> Result<StoredState> {
    let remedy = "specify a backup with --from, or start empty after `zk-agent set-aside`";
    let no_data_error =
        |dir: &Path| DiskError::refused(format!("{} holds no data", dir.display()), remedy);
    let Some(from) = options.from.as_deref().map(stored_state::newest_backup) else {
        completeness::check_directories(configured)?;
        if !options.dry_run && !has_data(configured)? {
            return Err(no_data_error(&configured.data_dir));
        }
        return stored_state::load_directories(configured, None, config)?.require_complete();
    };
    if !from.is_dir() {
        return Ok(StoredState {
            recovered: stored_state::load_file(&from, config)?,
            last_txn: None,
            startup_error: None,
        });
    }

    // If the source is this server's dataDir or a directory set aside within it, the log is at the
    // same relative path under dataLogDir.
    let from = from.canonicalize().context("find", &from)?;
    let relative =
        configured.data_dir.canonicalize().ok().and_then(|dir| from.strip_prefix(dir).ok());
    let log_dir =
        relative.map(|relative| configured.log_dir.join(relative)).filter(|dir| dir.is_dir());
    let mut source = DataPaths::for_reading(&from, log_dir.as_deref());
    if relative == Some(Path::new("")) && set_aside::is_unfinished(&source)? {
        // This is a dry run, in which `configured` shows the finished directory.
        source = configured.clone();
    }
    if !has_data(&source)? {
        return Err(no_data_error(&from));
    }
    let mut stored = stored_state::load_last_complete(&source, config)?;
    stored.last_txn =
        stored.last_txn.or_else(|| txn_of_backup(&source, stored.recovered.tree.last_zxid()));
    Ok(stored)
}

/// Reads the single transaction in a backup's log. The transaction is not replayed, and is used
/// only for its timestamp.
fn txn_of_backup(backup: &DataPaths, zxid: Zxid) -> Option<Vec<u8>> {
    let (_, path) = ZooKeeperFiles::list(&backup.zookeeper_logs).ok()?.logs.pop()?;
    let file = MappedFile::open(&path).ok()?;
    match ZooKeeperLogReader::new(&file).ok()?.ok()?.next_record().ok()? {
        NextRecord::Record(record) if record.zxid == zxid => Some(record.txn.to_vec()),
        _ => None,
    }
}

/// Returns whether the directories have ever stored a transaction or a snapshot.
fn has_data(paths: &DataPaths) -> Result<bool> {
    let mut found =
        !list_snapshots(&paths.data)?.is_empty() || completeness::stored_zxid(paths)? != Zxid::ZERO;
    for dir in [&paths.zookeeper_data, &paths.zookeeper_logs] {
        found |= !ZooKeeperFiles::list(dir).context("list", dir)?.is_empty();
    }
    let SegmentSet { segments, unfinished } = SegmentSet::list(&paths.logs)?;
    let is_used = segments.iter().any(|segment| segment.first.is_some() || segment.header.is_err());
    Ok(found || is_used || unfinished.is_some())
}

/// Returns the highest epoch in any readable file, including files that were set aside.
fn highest_epoch(paths: &DataPaths) -> i64 {
    let aside = std::fs::read_dir(&paths.data).into_iter().flatten().flatten();
    let dirs = aside
        .map(|entry| entry.path())
        .filter(|path| path.is_dir() && !path.ends_with(set_aside::PREPARED));
    let stored_epoch = |dir: PathBuf| {
        let accepted = load_epochs(&dir.join(EPOCHS)).ok().flatten().map(|epochs| epochs.accepted);
        accepted.max(LogExtentRecord::load(&dir).ok().flatten().map(|extent| extent.zxid.epoch()))
    };
    let zookeeper_epoch = read_epoch(&paths.zookeeper_data.join("acceptedEpoch")).ok().flatten();
    dirs.chain([paths.data.clone()])
        .filter_map(stored_epoch)
        .chain(zookeeper_epoch)
        .max()
        .unwrap_or(0)
}

/// Returns whether an earlier recovery created the directory with `epoch` and no server has used it
/// since. In that case, it is safe to repeat the command with the same epoch.
fn is_unused(paths: &DataPaths, epoch: i64) -> bool {
    let identity = DirectoryIdentity::load(&paths.identity_path()).ok().flatten();
    identity.is_some_and(|identity| identity.recovered_epoch == Some(epoch))
        && matches!(
            LogExtentRecord::load(&paths.data),
            Ok(Some(LogExtentRecord { has_log: false, .. }))
        )
}

/// Advances the state to `epoch`, and clears its sessions and membership. The sessions must end
/// because their locks may have passed to other clients since the data was saved.
fn begin_epoch(state: &mut LoadedState, epoch: i64) {
    let tree = &mut state.tree;
    let zxid = Zxid(epoch << 32);
    let owners: Vec<i64> = tree.ephemerals_by_session().map(|(session, _)| session).collect();
    for session in owners {
        for path in tree.ephemerals_of(session) {
            let _missing = tree.delete(&path, zxid);
        }
    }

    let cleared = tree.set_data("/zookeeper/config", Some(b""), 0, Zxid::ZERO, 0);
    cleared.expect("the loader always creates the reserved znodes");
    tree.mark_applied(zxid);
    state.sessions.clear();
}

/// Writes the recovered state to `dir`. The files get server ID 0, so that any server can adopt
/// them.
fn write_data_dir(
    state: &mut LoadedState,
    old_cluster: EnsembleId,
    dir: &Path,
    now_ms: i64,
) -> Result<()> {
    let new_identity = || DirectoryIdentity::generate(0, now_ms);
    let zxid = state.tree.last_zxid();
    let EnsembleId { id, agreed } = old_cluster.after_recovery(new_identity().directory_id as u64);
    let epoch = zxid.epoch();
    let identity = DirectoryIdentity {
        ensemble: Some((id, agreed)),
        recovered_epoch: Some(epoch),
        ..new_identity()
    };

    let path = snapshot_path(dir, zxid);
    restore::write_snapshot(state, path.clone(), identity.directory_id, |_| {})
        .context("write", &path)?;
    files::copy_owner(&path, dir)?;
    save_epochs(&dir.join(EPOCHS), StoredEpochs { accepted: epoch, current: epoch })?;
    LogExtentRecord { zxid, ..LogExtentRecord::default() }.save(dir)?;
    identity.save(&dir.join(IDENTITY))
}
