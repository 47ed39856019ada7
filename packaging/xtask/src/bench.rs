//! `cargo xtask bench`: builds the server as it is packaged, and passes all options to the driver
//! in `tests/bench`.

use std::process::Command;

use crate::builder::WorkspaceBuilder;
use crate::host;

/// Runs the benchmark. The options are validated first, because the build takes minutes.
pub fn run(arguments: &[String], builder: &WorkspaceBuilder) -> Result<(), String> {
    let driver = builder.root.join("tests/bench/run.sh");
    host::run(Command::new(&driver).arg("--check").args(arguments))?;
    if arguments.iter().any(|word| word == "--help" || word == "-h") {
        return Ok(());
    }
    let built = builder.programs()?;
    host::run(Command::new(&driver).args(arguments).env("ZK_AGENT_BIN", built.join("zk-agent")))
}
