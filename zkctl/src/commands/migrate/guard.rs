//! Guards the files of a replaced server, so that every attempt to start that server fails.
//!
//! A guard is a directory in the place where the server expects a file. Placing it moves no data.
//! The guards also record how far a switch has come, which lets any later command finish or revert
//! it. A switch changes them in this order:
//!
//! | step | old server | new server | newest data |
//! |---|---|---|---|
//! | before the old server stops | open | outdated | old |
//! | while the data is prepared | paused | outdated | old |
//! | while the new server starts | paused | open | new, once it has files |
//! | once it is serving | outdated | open | new |

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use zk_config::stored_data::{
    GUARD_NOTE_FILE, GUARD_PAUSED_FILE, ZOOKEEPER_GUARD, ZOOKEEPER_SUBDIRECTORY, guard_note,
};

use super::newest_data::{MigrationDataDirs, ServerProgram};
use crate::base::durable_file::{create_dirs, sync_directory};
use crate::base::failure::{Result, refuse};
use crate::base::host::{self, file_failure};

/// The name under which a guard is assembled or taken apart, so that both happen atomically.
const STAGING_DIR: &str = ".zkctl-guard";

/// Whether a server may start on its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuardState {
    /// There is no guard.
    Open,
    /// A switch has stopped this server. Its data is the newest until the other guard is removed.
    Paused,
    /// The other server has newer data.
    Outdated,
}

/// The guards in the data and log directories of one server.
#[derive(Clone)]
pub struct DataGuard {
    program: ServerProgram,
    dirs: [PathBuf; 2],
}

impl DataGuard {
    pub fn of(data_dirs: &MigrationDataDirs, program: ServerProgram) -> DataGuard {
        DataGuard { program, dirs: data_dirs.dirs(program).clone() }
    }

    /// Returns the guard's path in the log directory.
    pub fn path(&self) -> PathBuf {
        self.dirs[1].join(self.program.guard_name())
    }

    pub fn state(&self) -> GuardState {
        let guards = self.dirs.each_ref().map(|dir| dir.join(self.program.guard_name()));
        if guards.iter().any(|guard| guard.join(GUARD_PAUSED_FILE).exists()) {
            GuardState::Paused
        } else if guards.iter().any(|guard| guard.is_dir()) {
            GuardState::Outdated
        } else {
            GuardState::Open
        }
    }

    /// Durably changes the state. A missing `version-2` or `zk-agent` directory is created, so that
    /// the server cannot start empty either.
    pub fn set(&self, state: GuardState) -> Result<()> {
        for dir in &self.dirs {
            self.set_in(dir, state).map_err(|error| file_failure(dir, &error))?;
        }
        Ok(())
    }

    fn set_in(&self, dir: &Path, state: GuardState) -> std::io::Result<()> {
        let guard = dir.join(self.program.guard_name());
        let staging = dir.join(STAGING_DIR);
        if staging.exists() {
            std::fs::remove_dir_all(&staging)?;
        }
        match (guard.is_dir(), state) {
            (false, GuardState::Open) => Ok(()),
            (true, GuardState::Open) => {
                std::fs::rename(&guard, &staging)?;
                std::fs::File::open(dir)?.sync_all()?;
                std::fs::remove_dir_all(&staging)
            }
            (true, _) => mark(&guard, state),
            (false, _) => {
                create_for_server(dir)?;
                std::fs::create_dir(&staging)?;
                let note = guard_note(self.program.name(), self.program.other().name());
                std::fs::write(staging.join(GUARD_NOTE_FILE), note)?;
                mark(&staging, state)?;
                take_owner(&staging, dir)?;
                std::fs::rename(&staging, &guard)?;
                sync_directory(&guard)
            }
        }
    }
}

/// Returns the program with the newest data according to the guards, or `None` if no guard exists.
pub fn current_program(data_dirs: &MigrationDataDirs) -> Result<Option<ServerProgram>> {
    use GuardState::{Open, Outdated, Paused};
    let [agent, zookeeper] = [ServerProgram::ZkAgent, ServerProgram::ZooKeeper]
        .map(|program| DataGuard::of(data_dirs, program));
    let (current, replaced) = match (agent.state(), zookeeper.state()) {
        (Open, Open) => return Ok(None),
        // A zk-agent that has never started has nothing that ZooKeeper lacks, and nothing to export.
        (Open, Paused) if !data_dirs.has_files(ServerProgram::ZkAgent) => (zookeeper, agent),
        (Open, _) | (Paused, Outdated) => (agent, zookeeper),
        (_, Open) | (Outdated, Paused) => (zookeeper, agent),
        (Paused, Paused) | (Outdated, Outdated) => {
            return refuse(format!(
                "the files of both servers are guarded, so it is unknown which are newer; remove \
                 {} to use zk-agent's, or {} to use ZooKeeper's",
                agent.path().display(),
                zookeeper.path().display()
            ));
        }
    };
    // A guard does not stop a ZooKeeper that is already running.
    if replaced.program == ServerProgram::ZooKeeper
        && current.state() == Open
        && let Ok(note) = replaced.path().join(GUARD_NOTE_FILE).metadata()
        && data_dirs.has_zookeeper_logged_after(note.modified()?)
    {
        return refuse(format!(
            "ZooKeeper's logs are newer than its guard, so it has kept writing, or they were copied; \
             to keep zk-agent's data, stop ZooKeeper and move those logs away. To keep ZooKeeper's \
             data, stop zk-agent, move {} away, and remove {ZOOKEEPER_GUARD} from ZooKeeper's \
             version-2 directories",
            current.dirs[0].display()
        ));
    }
    let is_switching = [&current, &replaced].iter().any(|guard| guard.state() == Paused);
    if is_switching
        || data_dirs.has_files(current.program)
        || !data_dirs.has_files(replaced.program)
    {
        return Ok(Some(current.program));
    }
    refuse(format!(
        "{} has replaced {} on this host, but {} holds no data; mount that directory, or correct \
         the configuration. If the data is lost, remove {} to accept the outdated files beside it",
        current.program.name(),
        replaced.program.name(),
        current.dirs[0].display(),
        replaced.path().display()
    ))
}

fn mark(guard: &Path, state: GuardState) -> std::io::Result<()> {
    let marker = guard.join(GUARD_PAUSED_FILE);
    match (marker.exists(), state == GuardState::Paused) {
        (false, true) => drop(std::fs::File::create_new(marker)?),
        (true, false) => std::fs::remove_file(marker)?,
        _ => {}
    }
    sync_directory(guard)
}

/// Creates a server's subdirectory for the user that owns the data, unless it exists.
fn create_for_server(dir: &Path) -> std::io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    create_dirs(dir, 0o750)?;
    // ZooKeeper may have access to a `dataDir` of root through its group.
    let parent = host::parent(dir);
    let zookeepers = parent.join(ZOOKEEPER_SUBDIRECTORY);
    let is_roots = parent.metadata()?.uid() == 0;
    take_owner(dir, if is_roots && zookeepers.is_dir() { &zookeepers } else { parent })
}

fn take_owner(path: &Path, model: &Path) -> std::io::Result<()> {
    if !nix::unistd::geteuid().is_root() {
        return Ok(());
    }
    let model = model.metadata()?;
    lchown(path, Some(model.uid()), Some(model.gid()))
}

#[cfg(test)]
mod tests {
    use GuardState::{Open, Outdated, Paused};
    use ServerProgram::{ZkAgent, ZooKeeper};

    use super::*;

    fn data_dirs(top: &Path) -> MigrationDataDirs {
        let [agent, data, log] = ["agent", "data", "log"].map(|name| top.join(name));
        MigrationDataDirs::new(Path::new("zk-agent"), [&agent, &agent], [&data, &log])
    }

    #[test]
    fn every_step_of_a_switch_shows_who_has_the_newest_data() {
        let top = tempfile::tempdir().unwrap();
        let dirs = data_dirs(top.path());
        assert_eq!(current_program(&dirs).unwrap(), None);
        std::fs::create_dir_all(&dirs.dirs(ZooKeeper)[0]).unwrap();
        std::fs::write(dirs.dirs(ZooKeeper)[0].join("snapshot.0"), "").unwrap();
        for old in [ZooKeeper, ZkAgent, ZooKeeper] {
            let new = old.other();
            std::fs::create_dir_all(&dirs.dirs(new)[0]).unwrap();
            std::fs::write(dirs.dirs(new)[0].join("snapshot"), "").unwrap();
            for (program, state, newest) in
                [(new, Outdated, old), (old, Paused, old), (new, Open, new), (old, Outdated, new)]
            {
                let guard = DataGuard::of(&dirs, program);
                guard.set(state).unwrap();
                assert_eq!(guard.state(), state);
                assert_eq!(current_program(&dirs).unwrap(), Some(newest), "{program:?} {state:?}");
            }
        }
        DataGuard::of(&dirs, ZkAgent).set(Outdated).unwrap();
        assert!(current_program(&dirs).unwrap_err().message.contains("both servers"));
    }

    #[test]
    fn a_zookeeper_that_was_running_when_it_was_guarded_is_not_overwritten() {
        let top = tempfile::tempdir().unwrap();
        let dirs = data_dirs(top.path());
        DataGuard::of(&dirs, ZooKeeper).set(Outdated).unwrap();
        std::fs::write(top.path().join("log/version-2/snapshot.0"), "").unwrap();
        let log = std::fs::File::create(top.path().join("log/version-2/log.5")).unwrap();
        log.set_modified(std::time::SystemTime::now() + std::time::Duration::from_secs(9)).unwrap();
        assert!(current_program(&dirs).unwrap_err().message.contains("has kept writing"));
    }

    #[test]
    fn a_server_that_has_lost_its_files_does_not_count_as_current() {
        let top = tempfile::tempdir().unwrap();
        let dirs = data_dirs(top.path());
        DataGuard::of(&dirs, ZooKeeper).set(Outdated).unwrap();
        std::fs::write(top.path().join("data/version-2/snapshot.5"), "").unwrap();
        assert!(current_program(&dirs).unwrap_err().message.contains("holds no data"));
    }
}
