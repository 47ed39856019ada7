//! Uses volumes that are mounted where the Confluent and Bitnami images keep their data.

use std::fs;
use std::path::{Path, PathBuf};

use zk_config::stored_data::{DirectoryRole, StoredDataFormat, ZOOKEEPER_SUBDIRECTORY};
use zk_wire::Zxid;

use super::image_variables::EnvironmentSettings;
use crate::disk::apache::file_names::ZooKeeperFiles;
use crate::disk::directory::set_aside::log_dir_of;

/// Each image's outermost mount point, data directory and log directory.
pub const LAYOUTS: [[&str; 3]; 2] = [
    ["/var/lib/zookeeper", "/var/lib/zookeeper/data", "/var/lib/zookeeper/log"],
    ["/bitnami", "/bitnami/zookeeper/data", "/bitnami/zookeeper/data"],
];

/// The data and log directories of another image, if they are on mounted volumes.
pub struct MountedVolumes {
    data: Option<PathBuf>,
    log: Option<PathBuf>,
}

impl MountedVolumes {
    /// Inspects the mounts of this process.
    pub fn find() -> Option<MountedVolumes> {
        Self::parse(&read_mountinfo()?)
    }

    fn parse(mountinfo: &str) -> Option<MountedVolumes> {
        let layouts = LAYOUTS.into_iter().map(|[top, data, log]| {
            let mounted = |directory: &str| {
                mount_points(mountinfo)
                    .any(|mount| mount.starts_with(top) && Path::new(directory).starts_with(mount))
                    .then(|| PathBuf::from(directory))
            };
            MountedVolumes { data: mounted(data), log: mounted(log) }
        });
        layouts
            .filter(|volumes| volumes.data.is_some() || volumes.log.is_some())
            .max_by_key(|volumes| volumes.data.as_deref().map(stored))
    }

    /// Uses the volumes for any directory that is neither configured nor already in use, and warns
    /// about unused volumes.
    ///
    /// # Errors
    /// Fails if only one of two required volumes is mounted or would be used.
    pub fn apply(
        &self,
        requested: &mut EnvironmentSettings,
        [mut data, mut log]: [PathBuf; 2],
    ) -> Result<[PathBuf; 2], String> {
        let is_log_named = is_named(requested, DirectoryRole::Log);
        let is_new = stored(&data) == StoredDataFormat::None && (is_log_named || !has_log(&log));
        if is_new && !is_named(requested, DirectoryRole::Data) {
            let [_, confluent_data, confluent_log] = LAYOUTS[0];
            data = self.data.clone().ok_or_else(|| {
                format!(
                    "{confluent_log} is on a volume, but {confluent_data} is not; mount both \
                     directories, or set $ZOO_DATA_DIR"
                )
            })?;
            let is_log_found = is_log_named || self.log.is_some() || has_log(&data);
            if stored(&data) == StoredDataFormat::ZooKeeper && !is_log_found {
                return Err(format!(
                    "{} holds data, but no transaction log; mount {confluent_log} too, or set \
                     $ZOO_DATA_LOG_DIR",
                    data.display()
                ));
            }
        }

        // Confluent's image ignores this variable, so the log may be on another volume.
        if self.data.as_ref() == Some(&data)
            && log == data
            && !snapshots_without_log(&data).is_empty()
            && requested.variables.contains_key("ZOOKEEPER_DATA_LOG_DIR")
        {
            return Err(format!(
                "$ZOOKEEPER_DATA_LOG_DIR: {} holds data, but no transaction log; remove the \
                 variable, and mount the log volume or set $ZOO_DATA_LOG_DIR",
                data.display()
            ));
        }

        let keeps_log = is_log_named
            || has_log(&log)
            || log_dir_of(&data).is_some_and(|directory| directory.starts_with(&log));
        if self.data.as_ref() == Some(&data) && !keeps_log {
            log = match &self.log {
                Some(volume) if has_log(volume) || !has_log(&data) => volume.clone(),
                // The snapshot of ZooKeeper's first startup shows that a log is missing, but the
                // import can tell only if the log has its own directory.
                None if snapshots_without_log(&data).contains(&Zxid::ZERO) => log,
                _ => data.clone(),
            };
        }

        for (volume, used, contents) in
            [(&self.data, &data, "data"), (&self.log, &log, "transaction log")]
        {
            if let Some(volume) = volume
                && volume != used
            {
                requested.warnings.push(format!(
                    "the {contents} is in {}, not on the volume at {}; make sure that the \
                     directory in use is kept when the container is removed",
                    used.display(),
                    volume.display()
                ));
            }
        }
        Ok([data, log])
    }
}

/// Returns a warning if `directory` is meant to be a mount point but is not on a volume.
pub fn missing_volume_warning(directory: &Path) -> Option<String> {
    lacks_volume(directory, &read_mountinfo()?).then(|| {
        format!(
            "{} is not on a volume; mount one there, or its data is lost when the container is \
             removed",
            directory.display()
        )
    })
}

fn lacks_volume(directory: &Path, mountinfo: &str) -> bool {
    LAYOUTS.iter().any(|[top, ..]| directory.starts_with(top))
        && !mount_points(mountinfo)
            .any(|mount| mount != Path::new("/") && directory.starts_with(mount))
}

/// Returns a warning if a new server starts where Confluent's image had an anonymous volume.
pub fn parent_mount_warning(data: &Path) -> Option<String> {
    let is_new = stored(data) == StoredDataFormat::None;
    (is_new && has_only_parent_mount(data, &read_mountinfo()?)).then(|| {
        let [parent, data, log] = LAYOUTS[0];
        format!(
            "starting without data; if you switched from Confluent's image, your data is in its \
             anonymous volumes, not on the volume at {parent}; mount those volumes at {data} and \
             {log}"
        )
    })
}

fn has_only_parent_mount(data: &Path, mountinfo: &str) -> bool {
    let [parent, confluent_data, _] = LAYOUTS[0].map(Path::new);
    let is_mounted = |directory: &Path| mount_points(mountinfo).any(|mount| mount == directory);
    data == confluent_data && is_mounted(parent) && !is_mounted(data)
}

pub fn read_mountinfo() -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read("/proc/self/mountinfo").ok()?).into_owned())
}

pub fn mount_points(mountinfo: &str) -> impl Iterator<Item = &Path> {
    mountinfo.lines().filter_map(|line| line.split(' ').nth(4)).map(Path::new)
}

fn stored(directory: &Path) -> StoredDataFormat {
    StoredDataFormat::of(DirectoryRole::Data, directory)
}

fn has_log(directory: &Path) -> bool {
    DirectoryRole::Log.is_stored_in(directory)
}

/// Returns the zxids of the ZooKeeper snapshots in `data`, unless it also holds a log.
fn snapshots_without_log(data: &Path) -> Vec<Zxid> {
    if has_log(data) {
        return Vec::new();
    }
    let files = ZooKeeperFiles::list(&data.join(ZOOKEEPER_SUBDIRECTORY)).unwrap_or_default();
    files.snapshots.into_iter().map(|(zxid, ..)| zxid).collect()
}

/// Returns the name of the directory's variable, without the prefix that depends on the image.
pub fn variable_suffix(role: DirectoryRole) -> &'static str {
    match role {
        DirectoryRole::Data => "DATA_DIR",
        DirectoryRole::Log => "DATA_LOG_DIR",
    }
}

/// Returns whether a variable sets the directory.
fn has_variable(requested: &EnvironmentSettings, role: DirectoryRole) -> bool {
    requested.variables.keys().any(|name| {
        let rest = name.strip_prefix("ZOO_").or(name.strip_prefix("ZOOKEEPER_"));
        rest.is_some_and(|rest| rest.strip_suffix("_FILE").unwrap_or(rest) == variable_suffix(role))
    })
}

fn is_named(requested: &EnvironmentSettings, role: DirectoryRole) -> bool {
    let key = role.key();
    has_variable(requested, role)
        || requested.value_of(key).is_some()
        || requested.extra.iter().any(|entry| entry.key == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the chosen directories when the volume `d`, and optionally `l`, is mounted.
    fn choose(files: &[&str], has_log_volume: bool) -> Result<String, String> {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        for &file in files {
            fs::create_dir_all(path(file).parent().unwrap()).unwrap();
            fs::write(path(file), "").unwrap();
        }
        let volumes =
            MountedVolumes { data: Some(path("d")), log: has_log_volume.then(|| path("l")) };
        let chosen =
            volumes.apply(&mut EnvironmentSettings::default(), [path("data"), path("datalog")])?;
        Ok(chosen.map(|path| path.file_name().unwrap().to_string_lossy().into_owned()).join(" "))
    }

    #[test]
    fn volumes_are_used_unless_the_data_is_elsewhere() {
        assert_eq!(choose(&[], true).unwrap(), "d l");
        assert_eq!(choose(&[], false).unwrap(), "d d");
        assert_eq!(choose(&["d/version-2/log.1"], true).unwrap(), "d d");
        assert_eq!(choose(&["data/zk-agent/identity"], true).unwrap(), "data datalog");
        assert_eq!(choose(&["datalog/version-2/log.1"], true).unwrap(), "data datalog");
        assert!(choose(&["d/version-2/snapshot.0"], false).is_err());
    }

    #[test]
    fn a_named_data_volume_does_not_stand_in_for_a_missing_log() {
        let root = tempfile::tempdir().unwrap();
        let [data, log] = ["d", "datalog"].map(|name| root.path().join(name));
        let volumes = MountedVolumes { data: Some(data.clone()), log: None };
        let variables = [("ZOOKEEPER_DATA_DIR".to_owned(), data.display().to_string())];
        let mut requested = EnvironmentSettings::from_variables(&variables.into(), &[]).unwrap();
        for (file, expected) in [
            ("myid", &data),
            ("version-2/snapshot.2a", &data),
            ("version-2/snapshot.0", &log),
            ("zk-agent/identity", &log),
            ("version-2/log.1", &data),
        ] {
            fs::create_dir_all(data.join(file).parent().unwrap()).unwrap();
            fs::write(data.join(file), "").unwrap();
            let [_, chosen] = volumes.apply(&mut requested, [data.clone(), log.clone()]).unwrap();
            assert_eq!(&chosen, expected, "after adding {file}");
        }
    }

    #[test]
    fn the_confluent_log_variable_does_not_hide_a_missing_log() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("d");
        let volumes = MountedVolumes { data: Some(data.clone()), log: None };
        let variables = [("ZOOKEEPER_DATA_LOG_DIR".to_owned(), data.display().to_string())];
        let mut requested = EnvironmentSettings::from_variables(&variables.into(), &[]).unwrap();
        for (file, starts) in [
            ("myid", true),
            ("version-2/snapshot.2a", false),
            ("zk-agent/identity", false),
            ("version-2/log.1", true),
        ] {
            fs::create_dir_all(data.join(file).parent().unwrap()).unwrap();
            fs::write(data.join(file), "").unwrap();
            let chosen = volumes.apply(&mut requested, [root.path().join("data"), data.clone()]);
            assert_eq!(chosen.is_ok(), starts, "after adding {file}");
        }
    }

    #[test]
    fn a_parent_mount_is_suspect_unless_the_data_has_its_own_volume() {
        let data = Path::new("/var/lib/zookeeper/data");
        let parent = "2 1 8:1 /v /var/lib/zookeeper rw\n";
        let both = format!("{parent}3 2 8:1 /w /var/lib/zookeeper/data rw\n");
        assert!(has_only_parent_mount(data, parent));
        assert!(!has_only_parent_mount(data, &both));
        assert!(!has_only_parent_mount(Path::new("/data"), parent));
    }

    #[test]
    fn the_root_file_system_is_not_a_volume() {
        let mountinfo = "1 0 0:1 / / rw\n2 1 8:1 /v /var/lib/zookeeper/data rw\n";
        assert!(lacks_volume(Path::new("/var/lib/zookeeper/log"), mountinfo));
        assert!(!lacks_volume(Path::new("/var/lib/zookeeper/data"), mountinfo));
    }

    #[test]
    fn only_mounts_of_the_images_directories_count() {
        let parse = |point: &str| MountedVolumes::parse(&format!("2 1 8:1 /v {point} rw\n"));
        assert!(parse("/var/lib").is_none());
        assert!(parse("/bitnami/kafka").is_none());
        assert!(parse("/bitnami").unwrap().data.is_some());
        assert!(parse("/var/lib/zookeeper/data").unwrap().log.is_none());
    }
}
