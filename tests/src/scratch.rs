//! Directories of a test's own.

use std::path::Path;

use tempfile::TempDir;

/// A temporary directory. It is kept if the test fails, or if `ZK_TESTS_KEEP` is set.
#[derive(Debug)]
pub struct Scratch(TempDir);

impl Scratch {
    /// Makes a new one; `what` is part of its name.
    pub fn new(label: &str) -> Scratch {
        Scratch(TempDir::with_prefix(format!("zk-tests-{label}-")).expect("a temporary directory"))
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let keep = std::thread::panicking() || std::env::var_os("ZK_TESTS_KEEP").is_some();
        self.0.disable_cleanup(keep);
    }
}
