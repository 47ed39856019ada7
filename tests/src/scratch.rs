//! Temporary directories for tests.

use std::path::Path;

use tempfile::TempDir;

/// A temporary directory. It is kept if the test fails, or if `ZK_TESTS_KEEP` is set.
#[derive(Debug)]
pub struct ScratchDir(TempDir);

impl ScratchDir {
    /// Creates a directory whose name includes `label`.
    pub fn new(label: &str) -> ScratchDir {
        ScratchDir(
            TempDir::with_prefix(format!("zk-tests-{label}-"))
                .expect("cannot create a temporary directory"),
        )
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let keep = std::thread::panicking() || std::env::var_os("ZK_TESTS_KEEP").is_some();
        self.0.disable_cleanup(keep);
    }
}
