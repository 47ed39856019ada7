//! `cargo xtask bench`: builds the server as it is packaged, and passes all options to the driver
//! in `tests/bench`.

use std::path::Path;
use std::process::Command;

use crate::{host, library};

/// Checks the options before the build, which takes minutes, and measures after it.
pub fn run(
    arguments: impl Iterator<Item = String>,
    root: &Path,
    target: &Path,
) -> Result<(), String> {
    let arguments: Vec<String> = arguments.collect();
    let driver = root.join("tests/bench/run.sh");
    host::run(Command::new(&driver).arg("--check").args(&arguments))?;
    if arguments.iter().any(|word| word == "--help" || word == "-h") {
        return Ok(());
    }
    let built = library::release(root, target)?;
    host::run(Command::new(&driver).args(&arguments).env("ZK_AGENT_BIN", built.join("zk-agent")))
}
