//! Checks whether the server's user can read a file, and suggests a fix if it cannot.
//!
//! The check runs in a process owned by that user, so that groups, ACLs and the permissions of
//! parent directories apply exactly as they will for the server.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::{Group, Uid, User, geteuid};

use crate::base::failure::{Result, fail};
use crate::base::host;
use crate::base::quoting::sh_path;

/// The directories that the systemd unit hides from the server with `ProtectHome=` and
/// `PrivateTmp=`.
const HIDDEN_DIRS: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// The user that zk-agent will run as.
pub struct ServerUser {
    pub user: User,
    /// Whether the server runs under the packaged systemd unit, which hides some directories.
    pub runs_under_unit: bool,
    /// The user ID that ZooKeeper runs as, taken from the owner of its data.
    pub zookeeper_uid: Option<u32>,
}

impl ServerUser {
    /// Returns the systemd unit's user or, with `--start`, the owner of the data directory.
    ///
    /// Returns `None` if that user has no account, or if this process cannot switch to it.
    pub fn find(data: &Path, runs_under_unit: bool, zookeeper_data: &Path) -> Option<ServerUser> {
        let owner = |path: &Path| std::fs::metadata(path).ok().map(|meta| meta.uid());
        let unit_user =
            if runs_under_unit { User::from_name(host::SERVICE_USER).ok().flatten() } else { None };
        let user = match unit_user {
            Some(user) => user,
            // If the directory does not exist yet, this process will create and own it.
            None => User::from_uid(owner(data).map_or_else(geteuid, Uid::from_raw)).ok()??,
        };
        if !geteuid().is_root() && geteuid() != user.uid {
            return None;
        }
        Some(ServerUser { user, runs_under_unit, zookeeper_uid: owner(zookeeper_data) })
    }

    /// Runs `test` as the server's user, with an option such as `-r` for read access.
    pub fn has_access(&self, test: &str, path: &Path) -> Result<bool> {
        let mut command = if self.user.uid == geteuid() {
            Command::new("test")
        } else {
            let mut command = Command::new("setpriv");
            command.args([format!("--reuid={}", self.user.uid), "--init-groups".to_owned()]);
            command.args([&format!("--regid={}", self.user.gid), "--", "test"]);
            command
        };

        let output = host::run(command.arg(test).arg(path))?;
        match (output.code, output.stderr.is_empty()) {
            (0, _) => Ok(true),
            (1, true) => Ok(false),
            _ => fail(format!("{}: {}", path.display(), output.stderr)),
        }
    }

    /// Explains why the server could not read `path` and how to fix that. Returns `None` if the
    /// file is readable.
    pub fn access_problem(&self, path: &Path) -> Result<Option<String>> {
        if !path.is_absolute() {
            let problem = "the path is relative, but zk-agent runs in a different directory; use \
                           an absolute path";
            return Ok(Some(problem.to_owned()));
        }
        let resolved = match path.canonicalize() {
            Ok(resolved) => resolved,
            Err(error) => {
                return Ok(Some(format!("{}: {error}; correct the path", path.display())));
            }
        };

        let name = &self.user.name;
        let hidden =
            HIDDEN_DIRS.iter().find(|dir| self.runs_under_unit && resolved.starts_with(dir));
        if let Some(dir) = hidden {
            return Ok(Some(format!(
                "zk-agent's systemd unit hides {dir}; run install -g {name} -m 640 {} \
                 /etc/zk-agent/, and configure the path of that copy",
                sh_path(path)
            )));
        }
        if self.has_access("-r", path)? {
            return Ok(None);
        }

        // Find the topmost inaccessible directory above the path or above its symlink target.
        let ancestors = |path: &Path| -> Vec<PathBuf> {
            let dirs: Vec<PathBuf> = path.ancestors().skip(1).map(Path::to_owned).collect();
            dirs.into_iter().rev().collect()
        };
        for dir in ancestors(path).into_iter().chain(ancestors(&resolved)) {
            if !self.has_access("-x", &dir)? {
                let remedy = self.remedy(&dir, 'x', 0o010);
                return Ok(Some(format!("{name} may not enter {}: {remedy}", dir.display())));
            }
        }
        Ok(Some(format!("{name} may not read it: {}", self.remedy(&resolved, 'r', 0o040))))
    }

    /// Returns a shell command that grants the server's user access to `path`.
    fn remedy(&self, path: &Path, permission: char, group_bit: u32) -> String {
        let name = &self.user.name;
        let quoted_path = sh_path(path);
        let group = Group::from_gid(self.user.gid).ok().flatten();
        let group = group.map_or_else(|| self.user.gid.to_string(), |group| group.name);

        if let Ok(meta) = std::fs::metadata(path)
            && meta.mode() & group_bit != 0
            && meta.gid() != 0
            && Some(meta.uid()) != self.zookeeper_uid
            && let Ok(Some(current_group)) = Group::from_gid(meta.gid().into())
        {
            // Keep the file's group, because ZooKeeper may need it to read the file after a
            // rollback.
            return format!("usermod -aG {} {name}", current_group.name);
        }
        format!("chgrp {group} {quoted_path} && chmod g+{permission} {quoted_path}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_whole_and_where_the_unit_sees_them() {
        let key = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let user = User::from_uid(geteuid()).unwrap().unwrap();
        let mut reader = ServerUser { user, runs_under_unit: false, zookeeper_uid: None };
        assert_eq!(reader.access_problem(&key).unwrap(), None);
        let problem = reader.access_problem(Path::new("none.pem")).unwrap().unwrap();
        assert!(problem.contains("use an absolute path"), "{problem}");
        reader.runs_under_unit = true;
        let hidden = tempfile::NamedTempFile::new_in("/tmp").unwrap();
        let problem = reader.access_problem(hidden.path()).unwrap().unwrap();
        assert!(problem.starts_with("zk-agent's systemd unit hides /tmp;"), "{problem}");
        assert_eq!(sh_path(Path::new("/a b'c")), "'/a b'\"'\"'c'");
    }
}
