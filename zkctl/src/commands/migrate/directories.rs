//! Chooses and creates zk-agent's data and log directories, so that both stay on their disks.
//!
//! ZooKeeper's own directories and their permissions never change, because a rollback needs them.
//! If zk-agent cannot use a disk, the files go to the default location with a warning.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::statvfs::statvfs;
use nix::unistd::{User, geteuid};
use zk_config::names::{DATA_DIR, DATA_LOG_DIR};

use super::args::{CommonMigrateArgs, FromZookeeperArgs};
use super::discovered_settings::DiscoveredSettings;
use super::installation::ServerInstallation;
use super::plan::{MigrationPlan, SettingDisposition};
use crate::base::durable_file::sync_directory;
use crate::base::failure::Result;
use crate::base::host::{self, file_failure, run_checked, with_suffix};
use crate::base::quoting::sh_path;
use crate::base::read_access::ServerUser;
use crate::base::service_directories::{fits_in_unit, hiding_setting};
use crate::base::zoo_cfg;
use crate::commands::cluster::DEFAULT_DATA_DIR;

/// The directory that is deleted when Debian's package is purged.
const DEBIAN_DATA_DIR: &str = "/var/lib/zookeeper";
/// The space that must remain after the copy, so that either server can start a new log file.
const SPARE_BYTES: u64 = 128 << 20;
/// The number of further snapshots that must fit: two of zk-agent's, and the export of a rollback.
const SPARE_SNAPSHOTS: u64 = 3;

/// The directories that zk-agent will use.
pub struct AgentDirectories {
    pub data: PathBuf,
    /// The log directory, if it differs from the data directory.
    pub log: Option<PathBuf>,
    /// The user that will run the server, if this process can act as that user.
    pub server_user: Option<ServerUser>,
    /// The key and an explanation for each directory that leaves its disk.
    warnings: Vec<(&'static str, String)>,
}

impl AgentDirectories {
    /// Chooses the directories that the operator has not named, without changing anything.
    pub fn choose(
        source: &ServerInstallation,
        args: &FromZookeeperArgs,
    ) -> Result<AgentDirectories> {
        let data = args.common.data_dir_or_default().to_owned();
        let start = args.common.start.as_deref();
        let mut server_user = ServerUser::find(&data, start.is_none(), &source.data_dir);
        if let Some(server_user) = &mut server_user
            && server_user.runs_under_unit
            && geteuid().is_root()
            && let Some(Ok(Some(user))) = unit_setting("User").map(|name| User::from_name(&name))
        {
            server_user.user = user;
        }
        let log = args.data_log_dir.clone();
        let mut chosen = AgentDirectories { data, log, server_user, warnings: Vec::new() };

        let default_disk = device(&chosen.data);
        let data_disk = device(&source.data_dir.join("version-2"));
        let has_prepared_disk = default_disk != device(host::parent(&chosen.data));
        if args.common.data_dir.is_none()
            && !has_prepared_disk
            && ![default_disk, device(Path::new("/"))].contains(&data_disk)
            && let Some(data) = chosen.on_same_disk(DATA_DIR, source, &args.common)?
        {
            chosen.data = data;
        }

        let log_disk = device(&source.log_dir.join("version-2"));
        if chosen.log.is_none() && ![data_disk, device(&chosen.data)].contains(&log_disk) {
            chosen.log = if start.is_none() && log_disk == device(Path::new(DEFAULT_DATA_DIR)) {
                Some(DEFAULT_DATA_DIR.into())
            } else {
                // ZooKeeper's data disk is no fallback, because it may be too small for the log.
                let log = chosen.on_same_disk(DATA_LOG_DIR, source, &args.common)?;
                log.or_else(|| Some(args.common.data_dir_or_default().to_owned()))
            };
        }
        chosen.log.take_if(|log| resolve(log) == resolve(&chosen.data));
        Ok(chosen)
    }

    pub fn log_or_data(&self) -> &Path {
        self.log.as_ref().unwrap_or(&self.data)
    }

    /// Returns each distinct directory with its key.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let log = self.log.as_deref().map(|log| (DATA_LOG_DIR, log));
        [(DATA_DIR, self.data.as_path())].into_iter().chain(log)
    }

    /// Returns the directories that the packaged service can use only with a drop-in. Unusual
    /// names are left to the operator's own drop-in.
    pub fn outside_sandbox(&self) -> Vec<String> {
        let custom = self.all().filter(|(_, dir)| !dir.starts_with(DEFAULT_DATA_DIR));
        let paths = custom.map(|(_, dir)| resolve(dir).display().to_string());
        paths.filter(|path| fits_in_unit(path)).collect()
    }

    /// Adds warnings to the plan, and blocks it if zk-agent could not use a directory.
    pub fn check(&self, source: &ServerInstallation, plan: &mut MigrationPlan) -> Result<()> {
        for (key, warning) in &self.warnings {
            plan.mark(key, SettingDisposition::Changed, warning);
        }
        for (key, dir) in self.all() {
            let resolved = resolve(dir);
            let old_dirs = [&source.data_dir, &source.log_dir];
            let problem = if old_dirs.iter().any(|old| resolve(old) == resolved) {
                Some(
                    "ZooKeeper uses this directory; choose a new one, or migrate in place"
                        .to_owned(),
                )
            } else if dir == Path::new(DEFAULT_DATA_DIR) {
                None
            } else {
                self.access_problem(&resolved)?
            };
            if let Some(problem) = problem {
                let remark = format!("{}: {problem}", dir.display());
                plan.mark(key, SettingDisposition::Unsupported, &remark);
            }
        }
        Ok(())
    }

    /// Creates the directories for the server's user. Directories that are in use keep their owner.
    pub fn create(&self) -> Result<()> {
        let unused = Vec::from_iter(self.all().filter(|(_, dir)| is_unused(dir)));
        for (_, dir) in unused {
            match &self.server_user {
                Some(ServerUser { user, .. }) if user.uid != geteuid() => {
                    let owner = [format!("--owner={}", user.uid), format!("--group={}", user.gid)];
                    let mut install = Command::new("install");
                    run_checked(install.args(owner).args(["-d", "-m750", "--"]).arg(dir))?;
                    sync_directory(host::parent(dir)).map_err(|error| file_failure(dir, &error))?;
                }
                _ => host::create_dir(dir)?,
            }
        }
        Ok(())
    }

    /// Returns a new directory on the disk of ZooKeeper's directory `key`, or records why there is
    /// none. Temporary directories are left without a warning.
    fn on_same_disk(
        &mut self,
        key: &'static str,
        source: &ServerInstallation,
        common: &CommonMigrateArgs,
    ) -> Result<Option<PathBuf>> {
        let (old, option) = if key == DATA_DIR {
            (resolve(&source.data_dir), "--data-dir")
        } else {
            (resolve(&source.log_dir), "--data-log-dir")
        };
        let disk = device(&old.join("version-2"));
        let is_below = |top: &str| old.starts_with(top) && device(Path::new(top)) == disk;
        if is_below("/tmp") || is_below("/var/tmp") {
            return Ok(None);
        }

        // The name derives from the old one, so that several servers can share a disk.
        let is_mount_point = device(host::parent(&old)) != device(&old);
        let new =
            if is_mount_point { old.join("zk-agent-data") } else { with_suffix(&old, "-zk-agent") };
        let problem = if device(&new) != disk {
            Some("it is on another disk than version-2".to_owned())
        } else if new.starts_with(DEBIAN_DATA_DIR) && has_debian_purge_script() {
            Some(
                "purging the zookeeper package would delete it; mount the disk elsewhere"
                    .to_owned(),
            )
        } else if new.starts_with("/dev") || new.starts_with("/run") {
            Some("it would be deleted when the service stops or the host restarts".to_owned())
        } else if common.start.is_some() {
            Some("the command in --start may not give the server access to it".to_owned())
        } else if !fits_in_unit(&new.to_string_lossy()) {
            Some("its name has special characters".to_owned())
        } else if !has_space_for_copy(source, &old) {
            Some("the disk lacks the space for a copy of the files and for new ones".to_owned())
        } else {
            self.access_problem(&new)?
        };
        let Some(problem) = problem else { return Ok(Some(new)) };

        let warning = format!(
            "the files leave their disk and go to {}, because {} cannot be used ({problem}); fix \
             this, or choose a directory with {option}",
            common.data_dir_or_default().display(),
            new.display()
        );
        self.warnings.push((key, warning));
        Ok(None)
    }

    /// Explains why the server could not write to `dir`, even after [`Self::create`].
    fn access_problem(&self, dir: &Path) -> Result<Option<String>> {
        let existing = nearest_existing(dir);
        if !existing.is_dir() {
            return Ok(Some(format!("{} is not a directory", existing.display())));
        }
        let Some(server_user) = &self.server_user else { return Ok(None) };
        if server_user.runs_under_unit
            && let Some(setting) = hiding_setting(dir)
            && unit_setting(setting).is_some_and(|value| value == "yes")
        {
            return Ok(Some(format!(
                "systemd's sandbox hides it; set {setting}=no in a drop-in for zk-agent"
            )));
        }

        let name = &server_user.user.name;
        let parents = Vec::from_iter(dir.ancestors().skip(1).filter(|parent| parent.exists()));
        for parent in parents.into_iter().rev() {
            if !server_user.has_access("-x", parent)? {
                let parent = sh_path(parent);
                return Ok(Some(format!(
                    "{name} may not enter {parent}; run setfacl -m u:{name}:x {parent}"
                )));
            }
        }
        if !is_unused(dir) && !server_user.has_access("-w", dir)? {
            return Ok(Some(format!(
                "it is not empty, and {name} may not write to it; use a new subdirectory"
            )));
        }
        Ok(None)
    }
}

/// Reads zk-agent's data and log directories from its configuration, because they may have moved
/// since the migration.
pub fn configured_dirs(common: &CommonMigrateArgs) -> [PathBuf; 2] {
    let discovered = DiscoveredSettings::from_file(zoo_cfg::read(&common.to).unwrap_or_default());
    let data =
        discovered.directory("dataDir").unwrap_or_else(|| common.data_dir_or_default().to_owned());
    let log = discovered.directory("dataLogDir").unwrap_or_else(|| data.clone());
    [data, log]
}

/// Returns whether the disk of `dir` can hold a second copy of the files that ZooKeeper has on it.
fn has_space_for_copy(source: &ServerInstallation, dir: &Path) -> bool {
    let Ok(space) = statvfs(dir) else { return true };
    let mut originals = vec![source.data_dir.join("version-2"), source.log_dir.join("version-2")];
    originals.dedup();
    originals.retain(|original| device(original) == device(dir));
    let mut copy_bytes = 0;
    let mut snapshot_bytes = 0;
    for file in originals.iter().flat_map(std::fs::read_dir).flatten().flatten() {
        // Log files are sparse, so their lengths would overstate the size of the copy.
        let bytes = file.metadata().map_or(0, |metadata| metadata.blocks() * 512);
        copy_bytes += bytes;
        if file.file_name().to_string_lossy().starts_with("snapshot.") {
            snapshot_bytes = snapshot_bytes.max(bytes);
        }
    }
    let free_bytes = space.blocks_available() * space.fragment_size();
    free_bytes >= copy_bytes + SPARE_SNAPSHOTS * snapshot_bytes + SPARE_BYTES
}

/// Returns a setting of the packaged service, taking its drop-ins into account.
fn unit_setting(name: &str) -> Option<String> {
    let arguments = ["show", "--value", "-p", name, "zk-agent.service"];
    let value = run_checked(Command::new("systemctl").args(arguments)).ok()?;
    Some(value.trim().to_owned())
}

/// Returns whether a directory is missing, empty or a new file system.
fn is_unused(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.all(|entry| entry.file_name() == "lost+found")
}

fn nearest_existing(path: &Path) -> &Path {
    path.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(Path::new("."))
}

/// Makes a path absolute and resolves its symbolic links, even if its last components are missing.
fn resolve(path: &Path) -> PathBuf {
    let existing = nearest_existing(path);
    let mut resolved = existing.canonicalize().unwrap_or_else(|_| existing.to_owned());
    resolved.extend(path.strip_prefix(existing).unwrap_or(path));
    resolved
}

/// Identifies the file system that contains `path`, or would contain it.
fn device(path: &Path) -> Option<u64> {
    nearest_existing(path).metadata().ok().map(|metadata| metadata.dev())
}

/// Returns whether Debian's zookeeper package is installed, or removed but not yet purged.
fn has_debian_purge_script() -> bool {
    run_checked(Command::new("dpkg-query").args(["--control-show", "zookeeper", "postrm"])).is_ok()
}
