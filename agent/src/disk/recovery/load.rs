//! Loads the core's state from a data directory, and logs the result.

use zk_core::{Config, LoadedState, StateLoader};

use super::loader_adapter::LoaderReplayTarget;
use super::recover::recover;
use super::restore::write_snapshot;
use crate::disk::directory::identity::load_epochs;
use crate::disk::directory::layout::{DataDir, snapshot_path};
use crate::disk::error::DiskError;
use crate::disk::log::writer::RecoveredLogState;
use crate::log_events::{DISK_RECOVERED, SNAPSHOT_TAKEN, STORED_DIGEST_MISMATCH};
use crate::service::systemd::SystemdNotifier;
use crate::sys::clock;

/// The server takes a snapshot after startup if it replayed more than this many bytes of
/// transactions.
const REPLAYED_BYTES_MAX: u64 = 16 << 20;

/// Statistics from loading a data directory.
#[derive(Clone, Copy, Debug, Default)]
pub struct LoadSummary {
    /// Whether a snapshot should be taken soon.
    pub wants_snapshot: bool,
    /// The total loading time.
    pub took_ms: i64,
    /// The time taken to read the snapshot.
    pub snapshot_ms: i64,
    /// The number of transactions replayed after the snapshot.
    pub txns: u64,
}

/// Loads the directory, and returns the state, the position at which the log resumes, and
/// statistics.
///
/// The event loop does not run during the load, so this function reports progress to the systemd
/// watchdog itself.
pub fn load(
    dir: &mut DataDir,
    config: &Config,
) -> Result<(LoadedState, RecoveredLogState, LoadSummary), DiskError> {
    let began_ms = clock::now().mono_ms;
    let systemd = SystemdNotifier::from_environment();
    let mut progress = systemd.progress(began_ms);
    let mut adapter =
        LoaderReplayTarget::new(config, Some(Box::new(move |bytes| progress.add(bytes))));
    let recovery = recover(dir, &mut adapter)?;
    for note in &recovery.notes {
        log::warn!("disk: {note}");
    }

    let replayed_bytes = adapter.replayed_bytes;
    let snapshot_ms = adapter.snapshot_end_ms.map_or(0, |end_ms| end_ms - began_ms);
    let without_acl = adapter.loader.without_acl();
    if let Some(first) = without_acl.first() {
        log::error!(
            "disk: acl_missing znodes={} first={first:?} (their ACLs are missing from ZooKeeper's \
             snapshot and log, so only the superuser can access them; set a new ACL on each)",
            without_acl.len()
        );
    }

    let mut recovered = adapter.loader.finish();
    recovered.epochs = recovery.epochs;
    if let Some((first, count)) = recovered.mismatches {
        log::warn!("{STORED_DIGEST_MISMATCH} first_zxid={first} txns={count}");
    }
    let took_ms = clock::now().mono_ms - began_ms;
    log::info!(
        "{DISK_RECOVERED} zxid={} snapshot={} txns={} znodes={} sessions={} took_ms={took_ms}",
        recovery.last,
        recovery.snapshot.map_or("none".to_owned(), |zxid| zxid.to_string()),
        recovery.txns,
        recovered.tree.len(),
        recovered.sessions.len(),
    );
    // Taking a snapshot avoids another long replay at the next startup.
    let wants_snapshot = recovery.wants_snapshot || replayed_bytes > REPLAYED_BYTES_MAX;
    Ok((
        recovered,
        recovery.log,
        LoadSummary { wants_snapshot, took_ms, snapshot_ms, txns: recovery.txns },
    ))
}

/// Returns whether the state is exactly ZooKeeper's imported data, and has no snapshot yet.
pub fn has_unsaved_import(dir: &DataDir, state: &LoadedState, summary: &LoadSummary) -> bool {
    summary.wants_snapshot && dir.identity().imported_zxid == Some(state.tree.last_zxid())
}

/// Writes a newly imported state as the first snapshot, from which the history replays the log.
///
/// This must happen before a member joins, because catching up changes the state. The snapshot may
/// include transactions that were never committed. The log cannot be truncated to a zxid before the
/// import in any case, so the leader's snapshot then replaces this one. After a failure, the server
/// tries again once it is serving.
pub fn save_import(dir: &DataDir, state: &mut LoadedState, summary: &mut LoadSummary) {
    let zxid = state.tree.last_zxid();
    if !has_unsaved_import(dir, state, summary) {
        return;
    }
    let systemd = SystemdNotifier::from_environment();
    let mut progress = systemd.progress(clock::now().mono_ms);
    let path = snapshot_path(dir.data(), zxid);
    match write_snapshot(state, path, dir.identity().directory_id, |bytes| progress.add(bytes)) {
        Ok(()) => {
            log::info!("{SNAPSHOT_TAKEN} zxid={zxid}");
            summary.wants_snapshot = false;
        }
        Err(error) => log::warn!(
            "disk: the imported data cannot be saved as a snapshot yet, so the history will begin \
             later: {error}"
        ),
    }
}

/// Returns an empty state with the stored epochs, for a member whose log or snapshots are damaged.
pub fn without_data(dir: &DataDir, config: &Config) -> Result<LoadedState, DiskError> {
    let epochs = load_epochs(&dir.epochs_path())?.unwrap_or_default();
    Ok(LoadedState { epochs, ..StateLoader::new(config).finish() })
}

#[cfg(test)]
mod tests {
    use zk_wire::Zxid;

    use super::*;
    use crate::testing::{logged, state_with};

    /// Method: the state ends at zxid 1. A directory with the snapshot's name makes the write fail.
    #[test]
    fn only_an_unchanged_import_is_saved_at_startup_and_a_failure_leaves_it_due() {
        for (imported, wants_snapshot, is_blocked, is_saved) in [
            (Some(Zxid(1)), true, false, true),
            (Some(Zxid(1)), true, true, false),
            (Some(Zxid(1)), false, false, false),
            (Some(Zxid(0)), true, false, false),
            (None, true, false, false),
        ] {
            let temp = tempfile::tempdir().unwrap();
            let mut dir = DataDir::open(temp.path(), None, 0, 5).unwrap();
            if let Some(zxid) = imported {
                dir.save_imported(zxid).unwrap();
            }
            let path = snapshot_path(dir.data(), Zxid(1));
            if is_blocked {
                std::fs::create_dir(&path).unwrap();
            }

            let mut state = state_with(&Config::default(), &["/a"]);
            let mut summary = LoadSummary { wants_snapshot, ..LoadSummary::default() };
            let lines = logged(|| save_import(&dir, &mut state, &mut summary));
            assert_eq!(path.is_file(), is_saved, "{imported:?} {wants_snapshot}");
            assert_eq!(summary.wants_snapshot, wants_snapshot && !is_saved);
            assert_eq!(lines.iter().any(|line| line.starts_with("WARN")), is_blocked, "{lines:?}");
        }
    }
}
