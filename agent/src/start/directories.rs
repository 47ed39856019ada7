//! Checks at startup that the server can use its data directories.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::{AccessFlags, Uid, User, eaccess, geteuid};
use zk_config::source::service_state_dir;
use zk_config::stored_data::{
    DirectoryRole, MIGRATION_ORIGIN, MIGRATION_UNIT, StoredDataFormat, ZOOKEEPER_GUARD,
};

use super::ServerError;
use crate::disk::apache::file_names::ZooKeeperFiles;
use crate::disk::directory::log_extent::LogExtentRecord;
use crate::disk::directory::paths::{AGENT_DIR, DataPaths};
use crate::disk::error::EXIT_REFUSED;
use crate::settings::ServerSettings;

/// ZooKeeper's exit code for an inaccessible data directory.
const EXIT_NOT_ACCESSIBLE: i32 = 3;

/// Creates the data directories unless `datadir.autocreate` is false, and checks their permissions.
pub(super) fn check(settings: &ServerSettings) -> Result<(), ServerError> {
    for (key, dir) in [("dataDir", &settings.data_dir), ("dataLogDir", &settings.log_dir)] {
        let created =
            if settings.disk.create_directories { std::fs::create_dir_all(dir) } else { Ok(()) };
        // Once zk-agent's subdirectory exists, its parent no longer needs to be writable.
        let subdirectory = dir.join("zk-agent");
        let write_dir = if subdirectory.is_dir() { &subdirectory } else { dir };
        let readable = created.and_then(|()| std::fs::read_dir(dir)).map_err(|error| (dir, error));
        let usable = readable.and_then(|_| match eaccess(write_dir, AccessFlags::W_OK) {
            Err(errno @ (nix::Error::EACCES | nix::Error::EROFS)) => Err((write_dir, errno.into())),
            _ => Ok(()),
        });
        usable.map_err(|(dir, error)| {
            let reason = explain(key, dir, &error);
            ServerError::Data(
                EXIT_NOT_ACCESSIBLE,
                format!("data directory {}: {reason}", dir.display()),
            )
        })?;
    }
    Ok(())
}

/// Fails if a server without other voters would start empty while its service's state directory
/// contains transactions. A user's own default directory only holds the data of experiments.
pub(super) fn check_no_data_left_behind(settings: &ServerSettings) -> Result<(), ServerError> {
    let ensemble = settings.core.ensemble.as_ref();
    let has_other_voter = ensemble.is_some_and(|it| it.members.voters().any(|sid| sid != it.me));
    let is_new = !settings.data_dir.join(AGENT_DIR).exists()
        && !DirectoryRole::Data.is_stored_in(&settings.data_dir)
        && StoredDataFormat::of(DirectoryRole::Log, &settings.log_dir)
            != StoredDataFormat::ZooKeeper;
    if is_new
        && !has_other_voter
        && let Some(old) = service_state_dir()
        && let Ok(Some(LogExtentRecord { zxid, .. })) = LogExtentRecord::load(&old.join(AGENT_DIR))
        && zxid.0 > 0
    {
        let new = settings.data_dir.display();
        let old = old.display();
        let message = format!(
            "data directory {new}: it is empty, but {old} has data up to zxid {zxid}; to use that \
             data, run `zk-agent move-data --config FILE --from {old}`, or to start empty, rename \
             {old}/{AGENT_DIR}"
        );
        return Err(ServerError::Data(EXIT_REFUSED, message));
    }
    Ok(())
}

/// Warns if the server has replaced ZooKeeper, or was replaced by it, without a guard.
pub(super) fn warn_of_unguarded_switch(paths: &DataPaths, config: Option<&Path>) {
    let Some(config) = config else { return };
    let is_unguarded = if config.with_added_extension(MIGRATION_ORIGIN).exists() {
        !config.with_added_extension(MIGRATION_UNIT).exists()
    } else {
        ZooKeeperFiles::list(&paths.zookeeper_data).is_ok_and(|files| !files.is_empty())
            && !paths.zookeeper_logs.join(ZOOKEEPER_GUARD).exists()
    };
    if is_unguarded {
        log::warn!(
            "start: unguarded_switch reason=\"the server that was replaced on this host can still \
             start on its outdated files; run `zkctl migrate guard --to {}`\"",
            config.display()
        );
    }
}

fn user_name(user: Uid) -> String {
    User::from_uid(user).ok().flatten().map_or_else(|| format!("user {user}"), |user| user.name)
}

/// Describes why a data directory is unusable and how to fix it.
fn explain(key: &str, dir: &Path, error: &io::Error) -> String {
    let nearest = dir.ancestors().find_map(|path| Some((path, path.metadata().ok()?)));
    match (error.kind(), nearest) {
        (_, Some((path, metadata))) if !metadata.is_dir() => {
            format!("{} is a file, not a directory; correct {key}", path.display())
        }
        (ErrorKind::PermissionDenied, Some((path, metadata))) => {
            let path = path.display();
            let owner = Uid::from_raw(metadata.uid());
            let current_user = geteuid();
            if owner == current_user {
                return format!("the permissions of {path} deny access; fix them with chmod u+rwx");
            }
            let owner_name = user_name(owner);
            let own_name = user_name(current_user);
            format!(
                "{path} belongs to {owner_name}, but zk-agent runs as {own_name}; run chown -R on \
                 the data directory to make {own_name} its owner, or correct {key}"
            )
        }
        (ErrorKind::ReadOnlyFilesystem, _) => {
            "the directory is read-only; mount it read-write, or add it to systemd's \
             ReadWritePaths="
                .into()
        }
        (ErrorKind::NotFound, _) => {
            format!("the directory does not exist; create it, or correct {key}")
        }
        _ => format!("{error}; check its disk, or correct {key}"),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::testing::logged;

    #[test]
    fn a_switch_is_reported_while_the_replaced_server_could_still_start() {
        const LOG: &str = "version-2/log.1";
        let guard = &format!("version-2/{ZOOKEEPER_GUARD}/README")[..];
        let origin = &format!("zoo.cfg.{MIGRATION_ORIGIN}")[..];
        let unit = &format!("zoo.cfg.{MIGRATION_UNIT}")[..];
        for (files, is_reported) in [
            (&[][..], false),
            (&["version-2/other"], false),
            (&[LOG], true),
            (&[LOG, guard], false),
            (&[origin], true),
            (&[origin, unit, LOG], false),
        ] {
            let temp = tempfile::tempdir().unwrap();
            for file in files {
                let path = temp.path().join(file);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, "").unwrap();
            }
            let paths = DataPaths::new(temp.path(), None);
            let lines =
                logged(|| warn_of_unguarded_switch(&paths, Some(&temp.path().join("zoo.cfg"))));
            assert_eq!(lines.len(), usize::from(is_reported), "{files:?}: {lines:?}");
        }
    }

    #[test]
    fn each_reason_for_an_unusable_directory_has_its_own_remedy() {
        let temp = tempfile::tempdir().unwrap();
        fs::write(temp.path().join("file"), "").unwrap();
        for (dir, kind, remedy) in [
            (
                "file/data",
                ErrorKind::NotADirectory,
                "file is a file, not a directory; correct dataDir",
            ),
            ("data", ErrorKind::PermissionDenied, "fix them with chmod u+rwx"),
            ("data", ErrorKind::ReadOnlyFilesystem, "ReadWritePaths="),
            ("data", ErrorKind::NotFound, "create it, or correct dataDir"),
            ("data", ErrorKind::Other, "check its disk, or correct dataDir"),
        ] {
            let reason = explain("dataDir", &temp.path().join(dir), &kind.into());
            assert!(reason.ends_with(remedy), "{reason}");
        }
    }
}
