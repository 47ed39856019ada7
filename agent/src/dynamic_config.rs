//! Writes the dynamic configuration files, with the same names and format as ZooKeeper.
//!
//! ```text
//! zoo.cfg                  the configuration file, which points to the dynamic file if one exists
//! zoo.cfg.bak              a copy of zoo.cfg from before its server lines were removed
//! zoo.cfg.dynamic.VERSION  the active membership, as sorted lines without a version
//! zoo.cfg.dynamic.next     a proposed membership, including its version
//! ```
//!
//! Each file is replaced atomically and synced. The writes are ordered so that the server can still
//! load its configuration after a crash at any point. Only the lines that the dynamic file replaces
//! are removed from zoo.cfg. All other lines stay as the operator wrote them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use zk_config::keys::is_membership_key;
use zk_core::EnsembleMembership;
use zk_wire::properties::PropertiesDocument;

use crate::disk::DiskError;
use crate::disk::directory::identity::replace_file;
use crate::disk::error::IoErrorContext;
use crate::settings::ensemble::pending_file;
use crate::sys::file::is_full;

/// An error from saving the active membership.
#[derive(Debug, thiserror::Error)]
pub enum DynamicFileError {
    /// A file could not be backed up or replaced.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A file could not be read or removed.
    #[error("{path}: {error}")]
    Io { path: PathBuf, error: io::Error },
    /// The configuration file has a syntax error.
    #[error("{path}: {detail}")]
    Syntax { path: PathBuf, detail: String },
}

/// A writer for the dynamic configuration files, which are stored next to zoo.cfg.
#[derive(Debug)]
pub struct DynamicConfigWriter {
    file: PathBuf,
    my_id: i64,
    /// The version of the proposed membership in `zoo.cfg.dynamic.next`.
    pending_version: Option<i64>,
    /// Whether the backup of zoo.cfg was postponed because the disk was full.
    needs_backup: bool,
}

impl DynamicConfigWriter {
    /// Creates a writer for the configuration file `file`. `proposed` is the membership that was
    /// loaded from `zoo.cfg.dynamic.next`, if any.
    ///
    /// # Errors
    /// Fails if the file's directory is not writable.
    pub fn new(
        file: &Path,
        my_id: i64,
        proposed: Option<&EnsembleMembership>,
    ) -> io::Result<DynamicConfigWriter> {
        let file = std::path::absolute(file)?;
        let probe = file.with_added_extension("dynamic.tmp");
        match fs::write(&probe, b"").and_then(|()| fs::remove_file(&probe)) {
            // A full disk is writable once space is freed.
            Err(error) if !is_full(&error) => return Err(error),
            _ => {}
        }
        let pending_version = proposed.map(|members| members.version);
        Ok(DynamicConfigWriter { file, my_id, pending_version, needs_backup: false })
    }

    /// Backs up zoo.cfg before its server lines are removed. If the disk is full, the backup is
    /// postponed until zoo.cfg is about to change.
    pub fn back_up(&mut self) -> Result<(), DiskError> {
        match self.write_backup() {
            Err(error) if error.is_full() => {
                log::warn!(
                    "settings: not_backed_up error=\"{error}\" (the backup is retried before the \
                     file is changed)"
                );
                self.needs_backup = true;
                Ok(())
            }
            result => result,
        }
    }

    fn write_backup(&self) -> Result<(), DiskError> {
        let bytes = fs::read(&self.file).context("read", &self.file)?;
        replace_file(&self.file.with_added_extension("bak"), &bytes)
    }

    /// Saves a proposed membership in `zoo.cfg.dynamic.next`.
    pub fn propose(&mut self, members: &EnsembleMembership) -> Result<(), DiskError> {
        let text = format_members(members, true);
        replace_file(&pending_file(&self.file), text.as_bytes())?;
        self.pending_version = Some(members.version);
        Ok(())
    }

    /// Saves the active membership in a new dynamic file, and points zoo.cfg to that file.
    ///
    /// # Errors
    /// Fails if a file cannot be read, written or removed. Until zoo.cfg has been replaced, a
    /// restart loads the previous membership.
    pub fn activate(&mut self, members: &EnsembleMembership) -> Result<(), DynamicFileError> {
        let dynamic = self.file.with_added_extension(format!("dynamic.{:x}", members.version));
        if self.needs_backup {
            self.write_backup()?;
            self.needs_backup = false;
        }
        replace_file(&dynamic, format_members(members, false).as_bytes())?;

        let settings = self.read()?;
        let has_client_address = members.clients.contains_key(&self.my_id);
        // If the file is a symbolic link, replace its target.
        let file = fs::canonicalize(&self.file).unwrap_or_else(|_| self.file.clone());
        replace_file(&file, &rewrite_config(settings, &dynamic, has_client_address))?;

        if self.pending_version.take_if(|version| *version <= members.version).is_some() {
            let path = pending_file(&self.file);
            fs::remove_file(&path).map_err(|error| DynamicFileError::Io { path, error })?;
        }
        Ok(())
    }

    fn read(&self) -> Result<PropertiesDocument, DynamicFileError> {
        let bytes = fs::read(&self.file)
            .map_err(|error| DynamicFileError::Io { path: self.file.clone(), error })?;
        PropertiesDocument::parse(&bytes).map_err(|error| DynamicFileError::Syntax {
            path: self.file.clone(),
            detail: error.to_string(),
        })
    }
}

/// Formats a membership as sorted lines, the way ZooKeeper writes it.
fn format_members(members: &EnsembleMembership, include_version: bool) -> String {
    let mut lines: Vec<&str> = members
        .text
        .lines()
        .filter(|line| include_version || !line.starts_with("version="))
        .collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// Returns whether the dynamic file replaces `key`. It replaces the client port only if this
/// server's line includes a client address.
fn is_replaced_key(key: &str, has_client_address: bool) -> bool {
    is_membership_key(key)
        || matches!(key, "dynamicConfigFile" | "peerType")
        || (has_client_address && matches!(key, "clientPort" | "clientPortAddress"))
}

/// Returns the new contents of zoo.cfg, which point to the dynamic file and omit the keys that it
/// replaces.
fn rewrite_config(
    mut settings: PropertiesDocument,
    dynamic: &Path,
    has_client_address: bool,
) -> Vec<u8> {
    settings.remove(|key| is_replaced_key(key, has_client_address));
    settings.set("dynamicConfigFile", &dynamic.to_string_lossy());
    settings.bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{ServerSettings, SettingsSource, load};

    struct DynamicDir(tempfile::TempDir);

    impl DynamicDir {
        fn new(settings: &str) -> DynamicDir {
            let temp = tempfile::tempdir().unwrap();
            let dir = temp.path();
            fs::write(dir.join("myid"), "1").unwrap();
            let head = format!("dataDir={}\ninitLimit=5\nsyncLimit=5\n", dir.display());
            fs::write(dir.join("zoo.cfg"), format!("{head}{settings}")).unwrap();
            DynamicDir(temp)
        }

        fn file(&self) -> PathBuf {
            self.0.path().join("zoo.cfg")
        }

        fn read(&self, suffix: &str) -> Option<String> {
            fs::read_to_string(self.0.path().join(format!("zoo.cfg{suffix}"))).ok()
        }

        fn load(&self) -> Result<ServerSettings, String> {
            let source = SettingsSource { file: Some(self.file()), ..SettingsSource::default() };
            load(&source).map_err(|refusal| refusal.to_string())
        }

        /// Returns the versions of the active and proposed memberships that a restart would load.
        fn loaded_versions(&self) -> (i64, Option<i64>) {
            let ensemble = self.load().unwrap().core.ensemble.unwrap();
            (ensemble.members.version, ensemble.proposed.map(|members| members.version))
        }
    }

    const SETTINGS: &str = "# ours\nreconfigEnabled=true\nclientPort=2181\nserver.1=a:1:2\n\
                            server.2=\\\n  b:1:2\npeerType=observer\nsnapCount=7";

    fn members(version: i64) -> EnsembleMembership {
        let text = format!(
            "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2:participant\n\
             server.10=c:1:2:observer\nversion={version:x}"
        );
        EnsembleMembership::parse(&text).unwrap()
    }

    /// Goal: after a restart at any step of a reconfig, the server knows the active membership, and
    /// also the proposed membership if that may still be needed.
    #[test]
    fn a_start_makes_sense_of_every_subset_of_the_files() {
        let dir = DynamicDir::new(SETTINGS);
        let mut files = DynamicConfigWriter::new(&dir.file(), 1, None).unwrap();
        assert_eq!(dir.loaded_versions(), (0, None));
        files.propose(&members(0x1_0000_0000)).unwrap();
        // The active membership has no version yet, so the next leader will assign one again.
        assert_eq!(dir.loaded_versions(), (0, None));
        files.activate(&members(0x1_0000_0000)).unwrap();
        assert_eq!(dir.loaded_versions(), (0x1_0000_0000, None));
        assert_eq!(dir.read(".dynamic.next"), None);
        let next = members(0x1_0000_0005);
        files.propose(&next).unwrap();
        assert_eq!(dir.loaded_versions(), (0x1_0000_0000, Some(0x1_0000_0005)));
        let text = dir.read(".dynamic.next").unwrap();
        assert!(text.starts_with("server.10=c:1:2:observer\nserver.1=a:1:2:"), "{text}");
        assert!(text.ends_with("\nversion=100000005"), "{text}");
        // The dynamic file exists, but zoo.cfg does not point to it yet.
        let dynamic = dir.file().with_added_extension("dynamic.100000005");
        fs::write(&dynamic, format_members(&next, false)).unwrap();
        assert_eq!(dir.loaded_versions(), (0x1_0000_0000, Some(0x1_0000_0005)));
        files.activate(&next).unwrap();
        assert_eq!(dir.loaded_versions(), (0x1_0000_0005, None));
        // The pending file still exists, but is not newer than the active membership.
        fs::write(pending_file(&dir.file()), text).unwrap();
        assert_eq!(dir.loaded_versions().0, 0x1_0000_0005);
        fs::write(pending_file(&dir.file()), "server.x=").unwrap();
        let refused = dir.load().unwrap_err();
        assert!(
            refused.contains(".dynamic.next: the proposed configuration: server.x"),
            "{refused}"
        );
    }

    #[test]
    fn only_what_the_dynamic_file_says_goes_from_the_settings() {
        let dir = DynamicDir::new(SETTINGS);
        let mut files = DynamicConfigWriter::new(&dir.file(), 1, None).unwrap();
        files.back_up().unwrap();
        let before = dir.read("").unwrap();
        files.activate(&members(0x1_0000_0000)).unwrap();
        assert_eq!(dir.read(".bak").unwrap(), before);
        let head = before.split("# ours").next().unwrap();
        let dynamic = dir.file().with_added_extension("dynamic.100000000");
        let expected = format!(
            "{head}# ours\nreconfigEnabled=true\nsnapCount=7\ndynamicConfigFile={}\n",
            dynamic.display()
        );
        assert_eq!(dir.read("").unwrap(), expected);
        assert_eq!(
            dir.read(".dynamic.100000000").unwrap(),
            "server.10=c:1:2:observer\nserver.1=a:1:2:participant;0.0.0.0:2181\n\
             server.2=b:1:2:participant"
        );
        // A second activation replaces the file name instead of adding another.
        files.activate(&members(0x1_0000_0001)).unwrap();
        assert_eq!(dir.read("").unwrap(), expected.replace("100000000", "100000001"));
        assert_eq!(dir.load().unwrap().client_address.port(), 2181);
    }

    /// Method: link the backup's temporary file to `/dev/full`, where writes fail with ENOSPC.
    #[test]
    fn a_full_disk_puts_the_copy_of_the_settings_off_and_never_leaves_it_out() {
        let dir = DynamicDir::new(SETTINGS);
        let before = dir.read("").unwrap();
        let temporary = dir.0.path().join("tmp-zoo.cfg.bak");
        let mut files = DynamicConfigWriter::new(&dir.file(), 1, None).unwrap();
        std::os::unix::fs::symlink("/dev/full", &temporary).unwrap();
        files.back_up().unwrap();
        assert!(files.activate(&members(0x1_0000_0000)).is_err());
        assert_eq!((dir.read(".bak"), dir.read("").as_ref()), (None, Some(&before)));
        fs::remove_file(&temporary).unwrap();
        files.activate(&members(0x1_0000_0000)).unwrap();
        assert_eq!(dir.read(".bak").unwrap(), before);
        assert_ne!(dir.read("").unwrap(), before);
    }

    #[test]
    fn a_client_port_that_no_line_names_stays() {
        let text = PropertiesDocument::parse(b"a=\\\\\nclientPort=2181\ngroup.1=1").unwrap();
        let text = rewrite_config(text, Path::new("/x \u{fc}\\y"), false);
        let text = String::from_utf8(text).unwrap();
        assert_eq!(text, "a=\\\\\nclientPort=2181\ndynamicConfigFile=/x \\u00fc\\\\y\n");
    }

    #[test]
    fn a_mark_of_windows_hides_no_line() {
        let text = b"\xef\xbb\xbfserver.1=a:1:2\nsnapCount=7\n";
        let text = rewrite_config(PropertiesDocument::parse(text).unwrap(), Path::new("/x"), false);
        assert_eq!(String::from_utf8(text).unwrap(), "snapCount=7\ndynamicConfigFile=/x\n");
    }

    #[test]
    fn a_version_in_a_dynamic_file_is_refused() {
        let dir = DynamicDir::new("reconfigEnabled=true\nclientPort=2181\n");
        let dynamic = dir.file().with_added_extension("dynamic.5");
        fs::write(&dynamic, "server.1=a:1:2\nserver.2=b:1:2\nversion=5").unwrap();
        let mut settings = dir.read("").unwrap();
        settings.push_str(&format!("dynamicConfigFile={}\n", dynamic.display()));
        fs::write(dir.file(), settings).unwrap();
        let refused = dir.load().unwrap_err();
        assert!(
            refused.contains(":3: version=5: a dynamic file must not contain a version"),
            "{refused}"
        );
    }

    #[test]
    fn a_place_where_nothing_can_be_written_is_told() {
        assert!(DynamicConfigWriter::new(Path::new("/proc/zoo.cfg"), 1, None).is_err());
    }
}
