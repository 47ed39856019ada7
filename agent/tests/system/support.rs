//! What the tests share: the deadline, and a directory with a zoo.cfg.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use zk_agent::settings::{ServerSettings, SettingsSource, load};

/// How long a test waits for anything.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Polls until the condition holds.
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// A temporary directory for a zoo.cfg and the files beside it.
pub struct ConfigDir(TempDir);

impl ConfigDir {
    pub fn new() -> ConfigDir {
        ConfigDir(tempfile::tempdir().unwrap())
    }

    pub fn with_myid(myid: &str) -> ConfigDir {
        let dir = ConfigDir::new();
        fs::write(dir.path().join("myid"), myid).unwrap();
        dir
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes zoo.cfg; `@` stands for this directory.
    pub fn file(&self, bytes: &[u8]) -> PathBuf {
        let file = self.path().join("zoo.cfg");
        let parts: Vec<&[u8]> = bytes.split(|byte| *byte == b'@').collect();
        fs::write(&file, parts.join(self.path().as_os_str().as_bytes())).unwrap();
        file
    }

    pub fn source(&self, text: &str) -> SettingsSource {
        SettingsSource { file: Some(self.file(text.as_bytes())), ..SettingsSource::default() }
    }

    /// Writes zoo.cfg and loads it.
    pub fn load(&self, text: &str) -> Result<ServerSettings, String> {
        load(&self.source(text)).map_err(|refusal| self.clean(&refusal.to_string()))
    }

    /// Removes this directory from the paths in a text.
    pub fn clean(&self, text: &str) -> String {
        text.replace(&format!("{}/", self.path().display()), "")
    }
}
