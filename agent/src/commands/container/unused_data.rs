//! Looks for ZooKeeper's data on the mounted volumes when the server is about to start empty.
//!
//! Images keep their data in many places, such as `/opt/zookeeper-3.4.13/data`. Such data may also be
//! a backup or belong to another server, so it does not stop a server whose directory is explicit.

use std::collections::{BTreeSet, VecDeque};
use std::fs::DirEntry;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_config::stored_data::{DirectoryRole, ZOOKEEPER_SUBDIRECTORY};

use super::volumes::mount_points;
use crate::disk::directory::paths::DataPaths;

/// How many levels below a mount point a data directory can be.
const DEPTH_MAX: usize = 2;
/// The number of directory entries after which the search of one volume lists no more directories.
pub const ENTRIES_MAX: usize = 20_000;
/// The time for the whole search. Each volume gets an equal share of the remaining time.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);
/// The number of directories that a message names. The rest are omitted.
const REPORTED_MAX: usize = 5;

/// Fails if the server has no data, but a mounted volume does. If the operator has chosen the data
/// directory explicitly, this only returns a warning.
pub fn check(
    [data, log]: &[PathBuf; 2],
    volumes: &[PathBuf],
    is_explicit: bool,
) -> Result<Option<String>, String> {
    if DirectoryRole::Data.is_stored_in(data) || DirectoryRole::Log.is_stored_in(log) {
        return Ok(None);
    }
    let found = find(volumes);
    let names: Vec<_> =
        found.iter().take(REPORTED_MAX).map(|path| path.to_string_lossy()).collect();
    if names.is_empty() {
        return Ok(None);
    }
    let data = data.display();
    let names = names.join(", ");
    let advice = format!(
        "a mounted volume has ZooKeeper data in {names}; to use that data, set $ZOO_DATA_DIR and \
         $ZOO_DATA_LOG_DIR, or dataDir and dataLogDir in a mounted configuration file"
    );
    if is_explicit {
        Ok(Some(format!("starting empty in {data}, although {advice}")))
    } else {
        Err(format!("{data} is empty, but {advice}. To start empty, set ZOO_DATA_DIR={data}"))
    }
}

/// Returns the directories in `volumes` that hold ZooKeeper's or zk-agent's data.
pub fn find(volumes: &[PathBuf]) -> BTreeSet<PathBuf> {
    search(volumes, SEARCH_TIME_MAX)
}

/// Returns the mount points in `mountinfo`, without the system's own.
pub fn volumes(mountinfo: &str) -> Vec<PathBuf> {
    let is_volume = |mount: &&Path| {
        *mount != Path::new("/")
            && !["/proc", "/sys", "/dev"].iter().any(|top| mount.starts_with(top))
    };
    mount_points(mountinfo).filter(is_volume).map(unescape).collect()
}

fn search(volumes: &[PathBuf], time: Duration) -> BTreeSet<PathBuf> {
    let deadline = Instant::now() + time;
    let mut found = BTreeSet::new();
    for (index, volume) in volumes.iter().enumerate() {
        let now = Instant::now();
        let share = deadline.saturating_duration_since(now) / (volumes.len() - index) as u32;
        found.extend(search_volume(volume, now + share));
    }
    found
}

/// Decodes a path in `/proc/self/mountinfo`.
fn unescape(mount: &Path) -> PathBuf {
    let text = mount.to_string_lossy();
    text.replace("\\040", " ")
        .replace("\\011", "\t")
        .replace("\\012", "\n")
        .replace("\\134", "\\")
        .into()
}

/// Searches level by level, without following symbolic links.
fn search_volume(volume: &Path, deadline: Instant) -> Vec<PathBuf> {
    let start = match volume.parent() {
        Some(parent) if volume.ends_with(ZOOKEEPER_SUBDIRECTORY) => (parent.to_owned(), DEPTH_MAX),
        _ => (volume.to_owned(), 0),
    };
    let mut pending = VecDeque::from([start]);
    let mut entries_left = ENTRIES_MAX;
    let mut found = Vec::new();
    while let Some((directory, depth)) = pending.pop_front() {
        if holds_data(&directory) {
            found.push(directory.clone());
        }
        if Instant::now() >= deadline {
            break;
        }
        if depth == DEPTH_MAX {
            continue;
        }
        // One huge directory must not use up the entries or the time of all the others.
        let now = Instant::now();
        let listing_deadline = now + deadline.saturating_duration_since(now) / 2;
        let entries = directory.read_dir().into_iter().flatten().take(entries_left / 2).flatten();
        for entry in entries.take_while(|_| Instant::now() < listing_deadline) {
            entries_left -= 1;
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                pending.push_back((entry.path(), depth + 1));
            }
        }
    }
    found
}

/// Unlike [`StoredDataFormat::of`], this does not trust the name of a subdirectory alone.
fn holds_data(directory: &Path) -> bool {
    let is_data = |entry: DirEntry| {
        ["snapshot.", "log."]
            .iter()
            .any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix))
    };
    let database = directory.join(ZOOKEEPER_SUBDIRECTORY);
    let has_database = match database.read_dir() {
        Ok(entries) => entries.take(ENTRIES_MAX).flatten().any(is_data),
        Err(error) => error.kind() == ErrorKind::PermissionDenied && database.is_dir(),
    };
    has_database || DataPaths::new(directory, None).identity_path().is_file()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn is_found(mount: &str, file: &str, time: Duration) -> bool {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "").unwrap();
        let mounted = volumes(&format!("2 1 8:1 /v {}/{mount} rw\n", root.path().display()));
        search(&mounted, time).contains(file.ancestors().nth(2).unwrap())
    }

    #[test]
    fn data_is_found_up_to_two_levels_below_a_mount_point() {
        for (mount, file, expected) in [
            ("opt", "opt/version-2/snapshot.0", true),
            ("opt", "opt/zookeeper-3.4.13/data/version-2/log.1", true),
            ("opt", "opt/data/zk-agent/identity", true),
            ("opt/version-2", "opt/version-2/log.1", true),
            ("my\\040data", "my data/version-2/log.1", true),
            ("opt", "opt/a/b/c/version-2/log.1", false),
            ("opt", "opt/docs/version-2/index.html", false),
            ("opt", "other/version-2/log.1", false),
        ] {
            assert_eq!(is_found(mount, file, Duration::from_secs(60)), expected, "{file}");
        }
    }

    #[test]
    fn only_an_explicit_directory_may_start_empty_beside_data() {
        let volume = tempfile::tempdir().unwrap();
        let empty = ["data", "datalog"].map(|name| volume.path().join(name));
        let check = |is_explicit| check(&empty, &[volume.path().to_owned()], is_explicit);
        assert_eq!(check(false), Ok(None));
        fs::create_dir_all(volume.path().join("old/version-2")).unwrap();
        fs::write(volume.path().join("old/version-2/log.1"), "").unwrap();
        assert!(check(false).unwrap_err().contains("To start empty, set ZOO_DATA_DIR="));
        assert!(check(true).unwrap().unwrap().starts_with("starting empty"));
    }

    #[test]
    fn only_the_mount_point_is_checked_after_the_deadline() {
        assert!(is_found("opt", "opt/version-2/log.1", Duration::ZERO));
        assert!(!is_found("opt", "opt/data/version-2/log.1", Duration::ZERO));
    }
}
