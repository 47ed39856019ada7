//! Reloads a client's certificates and keys after their files have changed.
//!
//! Unusable files never replace working ones, because a renewal may be only half done.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use zk_secure::tls::TlsClient;

use super::{SecurityError, Source, Tls};
use crate::runtime::sync::{Mutex, MutexGuard};

/// A TLS endpoint that follows the files that it was loaded from.
pub(super) struct ReloadableTls {
    /// The settings, or `None` if they cannot be loaded again. That is the case without any files,
    /// or if one of them is a pipe.
    settings: Option<Tls>,
    /// This lock is never held during file access, because the I/O thread takes it.
    loaded: Mutex<LoadedTls>,
}

struct LoadedTls {
    client: TlsClient,
    /// The versions just before the files were read, so that a concurrent change is noticed later.
    versions: Vec<FileVersion>,
    /// The reason why the latest reload failed, if it did.
    failure: Option<String>,
}

/// The metadata that changes when a file is rewritten or replaced.
#[derive(PartialEq, Eq)]
struct FileVersion {
    device: u64,
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl ReloadableTls {
    pub(super) fn open(tls: &Tls) -> Result<ReloadableTls, SecurityError> {
        let versions = file_versions(tls).unwrap_or_default();
        let client = tls.open()?;
        let settings = (!versions.is_empty()).then(|| with_absolute_paths(tls.clone()));
        Ok(ReloadableTls {
            settings,
            loaded: Mutex::new(LoadedTls { client, versions, failure: None }),
        })
    }

    pub(super) fn client(&self) -> TlsClient {
        self.loaded().client.clone()
    }

    pub(super) fn has_files(&self) -> bool {
        self.settings.is_some()
    }

    /// Reloads the files if they have changed. Returns the reason for a failure, unless the
    /// previous call failed for the same reason.
    pub(super) fn reload(&self) -> Option<String> {
        let failure = self.load_if_changed(self.settings.as_ref()?).err();
        let previous = std::mem::replace(&mut self.loaded().failure, failure.clone());
        if failure == previous { None } else { failure }
    }

    fn load_if_changed(&self, settings: &Tls) -> Result<(), String> {
        let versions = file_versions(settings)?;
        if versions == self.loaded().versions {
            return Ok(());
        }
        // A new endpoint has no TLS sessions to resume, which would keep the previous identity.
        let client = settings.open().map_err(|error| error.into_error().to_string())?;
        *self.loaded() = LoadedTls { client, versions, failure: None };
        log::info!("tls: reloaded the changed files");
        Ok(())
    }

    fn loaded(&self) -> MutexGuard<'_, LoadedTls> {
        self.loaded.lock().expect("the TLS lock should not be poisoned")
    }
}

/// Resolves relative paths, because a daemon may change its directory later. Symbolic links are
/// kept, because a renewal often replaces their targets.
fn with_absolute_paths(mut tls: Tls) -> Tls {
    for source in [&mut tls.ca].into_iter().chain(&mut tls.certificate).chain(&mut tls.key) {
        if let Source::File(path) = source
            && let Ok(absolute) = std::path::absolute(&*path)
        {
            *path = absolute;
        }
    }
    tls
}

fn file_versions(tls: &Tls) -> Result<Vec<FileVersion>, String> {
    let mut versions = Vec::new();
    for source in [&tls.ca].into_iter().chain(&tls.certificate).chain(&tls.key) {
        if let Source::File(path) = source {
            versions.push(file_version(path)?);
        }
    }
    Ok(versions)
}

fn file_version(path: &Path) -> Result<FileVersion, String> {
    let metadata =
        path.metadata().map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
    if !metadata.is_file() {
        return Err(format!("{} is not a regular file", path.display()));
    }
    Ok(FileVersion {
        device: metadata.dev(),
        inode: metadata.ino(),
        bytes: metadata.len(),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    })
}
