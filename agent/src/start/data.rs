//! Opens and loads the data directory at startup, and has the core verify the loaded state.

use std::collections::BTreeSet;
use std::path::Path;

use zk_core::provenance::Provenance;
use zk_core::session_key::{KeyChoice, SessionKeys};
use zk_core::start::{StartupDecision, StoredMetadata};
use zk_core::{Config, EmptyDiskPolicy, EnsembleId, LoadedState, Replica, StoredEpochs};
use zk_secure::process::{random_bytes, random_u64};
use zk_wire::Zxid;

use super::ServerError;
use crate::disk::apache::guard;
use crate::disk::directory::completeness::has_new_log_disk;
use crate::disk::directory::identity::{DirectoryIdentity, load_epochs};
use crate::disk::directory::layout::LOCK_PAUSE;
use crate::disk::directory::paths::DataPaths;
use crate::disk::directory::{provenance, session_keys, set_aside};
use crate::disk::recovery::load::{
    LoadSummary, has_unsaved_import, load, save_import, without_data,
};
use crate::disk::recovery::lost_files;
use crate::disk::recovery::recover::has_imported_files;
use crate::disk::{DataDir, DiskError, DiskService, EXIT_REFUSED, RecoveredLogState};
use crate::log_events::REPAIR_BEGUN;
use crate::settings::ServerSettings;
use crate::sys::clock;
use crate::worker::WakeFn;

impl From<DiskError> for ServerError {
    fn from(error: DiskError) -> ServerError {
        ServerError::Data(error.exit_code(), error.to_string())
    }
}

/// The state that a server starts with. The log position is `None` during a repair.
type InitialState = (LoadedState, Option<RecoveredLogState>, LoadSummary);

/// Loads the data, and returns the core, the disk service, a load summary and the current epoch.
pub fn recover(
    settings: &ServerSettings,
    wake: &WakeFn,
) -> Result<(Replica, DiskService, LoadSummary, i64), ServerError> {
    let mut config = Config { seed: random_u64(), ..settings.core.clone() };
    if !settings.disk.has_snap_count {
        // The snapshot schedule applies the default count instead, and also considers the log size.
        config.snapshot_txns = u32::MAX;
    }

    let log_dir = (settings.log_dir != settings.data_dir).then_some(settings.log_dir.as_path());
    // A standalone server has no ID, which ZooKeeper reports as 0.
    let server_id = config.ensemble.as_ref().map_or(0, |ensemble| ensemble.me);
    let wall_ms = clock::now().wall_ms;
    let pause = || std::thread::sleep(LOCK_PAUSE);
    let paths = DataPaths::new(&settings.data_dir, log_dir);
    guard::check_is_first_import(&settings.data_dir, &paths)?;
    let prepare = |paths: &DataPaths| lost_files::recreate(paths, &config);
    let opened =
        DataDir::open_waiting(&settings.data_dir, log_dir, server_id, wall_ms, prepare, pause);
    let mut dir = match opened {
        Err(DiskError::Inconsistent { .. }) if may_repair_log(&paths, &config, wall_ms)? => {
            DataDir::open_for_repair(paths, server_id, wall_ms)?
        }
        opened => opened?,
    };

    let mut stored = provenance::load(dir.data())?;
    let previous = stored.provenance.clone();
    let Some((mut recovered, position, mut loaded)) =
        verify(settings, &config, &mut dir, &mut stored)?
    else {
        drop(dir);
        let directory =
            set_aside::set_aside(&settings.data_dir, log_dir, wall_ms)?.unwrap_or_default();
        log::info!(
            "start: standalone_without_znodes folder={} (this server joins as an empty member)",
            directory.display()
        );
        return recover(settings, wake);
    };

    // Every startup does this, because an import may have been interrupted or made by 0.4.0.
    if has_unsaved_import(&dir, &recovered, &loaded) || has_imported_files(&dir) {
        guard_imported_files(&dir);
    }

    save_import(&dir, &mut recovered, &mut loaded);
    let LoadedState { tree, epochs, .. } = &recovered;
    stored.configure(&mut config);
    config.startup_secret = u128::from_ne_bytes(random_bytes());
    config.session_keys = initial_session_keys(&dir, &config, &recovered, wall_ms)?;
    if let Some(ensemble) = &mut config.ensemble {
        let is_empty = tree.last_zxid() == Zxid::ZERO && *epochs == StoredEpochs::default();
        if is_empty && take_initialize(&settings.log_dir)? {
            ensemble.empty_disk = EmptyDiskPolicy::Votes;
        }
        let (id, agreed) = dir.identity().ensemble.unwrap_or_default();
        ensemble.ensemble_id = EnsembleId { id, agreed };
        ensemble.startup_nonce = u128::from_ne_bytes(random_bytes());
    }

    let epoch = epochs.current;
    let mut disk = DiskService::start(dir, position, settings, config.clone(), wake)?;
    disk.schedule.on_logged(loaded.txns, 0);

    // Skip the write if the next startup would assume the same provenance anyway.
    let is_assumed = |provenance: &Provenance| match &previous {
        Some(previous) => provenance == previous,
        None => {
            *provenance == Provenance::default() || *provenance == stored.infer_provenance(*epochs)
        }
    };
    if let Some(provenance) = &stored.provenance
        && !is_assumed(provenance)
    {
        // A former member must record that it is standalone before it resumes a session that other
        // servers may hold. A failed save must not prevent startup on a full disk, so the
        // disk thread reports the error and retries.
        let is_standalone = config.ensemble.is_none();
        let is_saved = is_standalone
            && stored.membership.is_some()
            && provenance::save(disk.dir().data(), provenance).is_ok();
        if !is_saved {
            disk.save_provenance(provenance, is_standalone);
        }
    }
    Ok((Replica::new(config, recovered, clock::now()), disk, loaded, epoch))
}

/// Keeps ZooKeeper from starting on the imported files. They may be read-only, such as a mounted
/// backup, so a failure does not prevent startup.
fn guard_imported_files(dir: &DataDir) {
    let directories = BTreeSet::from([&dir.paths().zookeeper_data, &dir.paths().zookeeper_logs]);
    for imported in directories.into_iter().filter(|directory| directory.exists()) {
        if let Err(error) = guard::add(imported) {
            log::warn!("start: guard_failed reason=\"{error}\"");
        }
    }
}

/// Loads the session keys, and replaces them where no session can depend on them.
fn initial_session_keys(
    dir: &DataDir,
    config: &Config,
    state: &LoadedState,
    wall_ms: i64,
) -> Result<SessionKeys, DiskError> {
    let keys = session_keys::load(dir.data())?;
    let epoch = state.epochs.current;
    Ok(if !state.sessions.is_empty() || !config.may_use_session_key {
        keys
    } else if config.ensemble.is_none() {
        // The file may have been copied with a machine image. The core creates a new key.
        SessionKeys { version: keys.version, ..SessionKeys::default() }
    } else if dir.identity().recovered_epoch == Some(epoch) && keys == SessionKeys::default() {
        // Like a new ensemble, a recovered one does not wait for all members before it has a key.
        keys.changed(KeyChoice::NewKey, epoch, config.startup_secret, wall_ms)
    } else {
        keys
    })
}

/// Returns whether this member has a new log disk and may fetch its data from the other members.
fn may_repair_log(paths: &DataPaths, config: &Config, wall_ms: i64) -> Result<bool, DiskError> {
    if !has_new_log_disk(paths)? {
        return Ok(false);
    }
    let epochs = load_epochs(&paths.epochs_path())?.unwrap_or_default();
    Ok(provenance::load(&paths.data)?.on_damage(config, epochs, wall_ms).is_ok())
}

/// Loads and verifies the data. Returns `None` if the existing files must be set aside.
fn verify(
    settings: &ServerSettings,
    config: &Config,
    dir: &mut DataDir,
    stored: &mut StoredMetadata,
) -> Result<Option<InitialState>, ServerError> {
    let DirectoryIdentity { server_id, ensemble, recovered_epoch, .. } = *dir.identity();
    if let Some((epoch, (id, _))) = recovered_epoch.zip(ensemble) {
        stored.on_recovered(epoch, id as u64);
    }

    let loaded = if has_new_log_disk(dir.paths())? {
        let detail = format!("{} holds no log, but this server had one", dir.logs().display());
        Err(DiskError::Damaged { detail, remedy: "mount dataLogDir".to_owned() })
    } else {
        load(dir, config)
    };
    // Missing files are usually an operator's mistake, unless a repair is already replacing them.
    let is_repairing = config.ensemble.is_some()
        && stored.provenance.as_ref().is_some_and(|provenance| provenance.repair.is_some());
    let cause = match loaded {
        Err(error) if error.is_unusable_data() && is_repairing => error.cause(),
        Err(error) if error.is_damage() && config.ensemble.is_some() => error.cause(),
        Err(error) if error.is_damage() => {
            let message = format!(
                "{error}. To continue from the last complete state, if there is one, run \
                 `zk-agent recover --config FILE --from {}`. This works even if the files were \
                 copied from a running server",
                settings.data_dir.display()
            );
            return Err(ServerError::Data(EXIT_REFUSED, message));
        }
        Err(error) => return Err(error.into()),
        Ok((state, position, loaded)) => {
            if !settings.disk.sync
                && let Some(provenance) = &mut stored.provenance
            {
                // With forceSync=no, the operator accepts that a power failure can lose committed
                // transactions.
                provenance.floor = provenance.floor.min(state.tree.last_zxid());
            }
            match stored.on_loaded(config, server_id, &state) {
                StartupDecision::Loaded => return Ok(Some((state, Some(position), loaded))),
                StartupDecision::Empty => return Ok(None),
                StartupDecision::Damaged(cause) => format!("{}: {cause}", dir.data().display()),
                StartupDecision::Refused(reason) => {
                    return Err(ServerError::Data(EXIT_REFUSED, reason));
                }
            }
        }
    };

    let state = without_data(dir, config)?;
    stored.on_damage(config, state.epochs, clock::now().wall_ms).map_err(|reason| {
        let message = format!(
            "{cause}; the server does not repair itself, because {reason}. To fetch the data from \
             the other members, run `zkctl cluster replace`. To restore a backup, run `zkctl \
             cluster recover --from BACKUP`. To continue from this server's last complete state, \
             run `zk-agent recover --config FILE --from {}`",
            settings.data_dir.display()
        );
        ServerError::Data(EXIT_REFUSED, message)
    })?;
    log::error!("{REPAIR_BEGUN} cause={cause:?}");
    log::info!(
        "repair: needs_leader (if all members were restored from copies of running servers, none \
         can lead; in that case, run `zkctl cluster recover HOST... --from {}` on the member with \
         the newest data)",
        settings.data_dir.display()
    );
    Ok(Some((state, None, LoadSummary::default())))
}

/// Removes the `initialize` file and returns whether it existed. An operator creates this file to
/// mark an empty directory as part of a new ensemble.
fn take_initialize(log_dir: &Path) -> Result<bool, ServerError> {
    let path = log_dir.join("initialize");
    match std::fs::remove_file(&path) {
        Ok(()) => {
            log::info!("start: initialize file={}", path.display());
            Ok(true)
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(ServerError::System(format!("remove {}", path.display()), error)),
    }
}

#[cfg(test)]
mod tests {
    use zk_core::session_key::{KeyVersion, SessionKey};

    use super::*;
    use crate::test_server::TestServer;
    use crate::testing::state_with;

    #[test]
    fn stored_session_keys_are_replaced_only_if_no_session_can_depend_on_them() {
        let member = TestServer::member("").server.view().core.config().ensemble.clone();
        let none = SessionKeys::default();
        let version = KeyVersion { epoch: 2, counter: 3 };
        let secret = SessionKeys { version, current: SessionKey(7), ..none };
        let new = none.changed(KeyChoice::NewKey, 4, 9, 5);
        for (is_member, recovered_epoch, has_session, may_use_session_key, stored, expected) in [
            (false, None, false, true, secret, SessionKeys { version, ..none }),
            (false, None, true, true, secret, secret),
            (true, None, false, true, secret, secret),
            (true, None, false, true, none, none),
            (true, Some(4), false, true, none, new),
            (true, Some(3), false, true, none, none),
            (true, Some(4), true, true, none, none),
            (true, Some(4), false, false, none, none),
            (true, Some(4), false, true, secret, secret),
        ] {
            let temp = tempfile::tempdir().unwrap();
            let open = || DataDir::open(temp.path(), None, 1, 5).unwrap();
            let dir = open();
            let (name, bytes) = session_keys::encode(&stored);
            std::fs::write(dir.data().join(name), bytes).unwrap();
            let identity = DirectoryIdentity { recovered_epoch, ..dir.identity().clone() };
            identity.save(&dir.paths().identity_path()).unwrap();
            drop(dir);

            let ensemble = if is_member { member.clone() } else { None };
            let config =
                Config { ensemble, may_use_session_key, startup_secret: 9, ..Config::default() };
            let mut state = state_with(&config, &[]);
            state.epochs.current = 4;
            state.sessions.extend(has_session.then_some((1, 4000)));
            let keys = initial_session_keys(&open(), &config, &state, 5).unwrap();
            assert_eq!(keys, expected, "{is_member} {recovered_epoch:?} {has_session} {stored:?}");
        }
    }
}
