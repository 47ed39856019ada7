//! Locates the project's build artifacts and runs programs to completion.
//!
//! Tests never compile Rust code, so the artifacts must already exist.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::wait;

/// The time limit for a program, which is generous because Valgrind is slow.
const RUN_MAX: Duration = Duration::from_secs(240);

/// Returns the root directory of the workspace.
pub fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    root.expect("the test crate should be inside the workspace").to_owned()
}

/// Returns the Cargo profile directory of the running executable, such as `target/debug`.
pub fn profile_dir() -> PathBuf {
    let executable = std::env::current_exe().expect("cannot locate the running executable");
    let dir = executable.parent().expect("the executable should have a parent directory");
    if !dir.ends_with("out") {
        return dir.to_owned();
    }
    // Cargo runs a test from `build/PACKAGE/HASH/out`.
    dir.ancestors().nth(4).expect("the test should be in Cargo's build directory").to_owned()
}

/// Returns the path of zk-agent, which is `$ZK_AGENT_BIN` or the binary built with the tests.
pub fn agent_binary() -> PathBuf {
    find_artifact("ZK_AGENT_BIN", "zk-agent", "cargo build")
}

/// Returns the path of zkctl, which is `$ZKCTL_BIN` or the binary built with the tests.
pub fn zkctl_binary() -> PathBuf {
    find_artifact("ZKCTL_BIN", "zkctl", "cargo build")
}

/// Returns the path of the previous release's server, whose commit is in `tests/releases.txt`.
pub fn previous_binary() -> PathBuf {
    let commit = include_str!("../releases.txt").trim();
    find_artifact("ZK_EARLIER_SERVERS", "../earlier", ".ci/run build-earlier-servers").join(commit)
}

/// Returns the output directory of `cargo xtask TASK`, where `task` is `capi` or `dropin`.
pub fn c_library(task: &str) -> PathBuf {
    find_artifact("ZK_C_LIBRARIES", "c", ".ci/run build-c").join(task)
}

fn find_artifact(variable: &str, name: &str, remedy: &str) -> PathBuf {
    let path = std::env::var_os(variable).map_or_else(|| profile_dir().join(name), PathBuf::from);
    assert!(path.exists(), "{} is missing; run {remedy}, or set {variable}", path.display());
    // The path must be absolute, because each server has its own working directory.
    std::path::absolute(path).expect("cannot determine the working directory")
}

/// Runs a program and returns its standard output. Panics if the program fails or times out.
pub fn run(command: &mut Command) -> String {
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("cannot start the program");
    let mut stdout = child.stdout.take().unwrap();
    let mut stderr = child.stderr.take().unwrap();
    let errors = std::thread::spawn(move || {
        let mut text = Vec::new();
        let _ = stderr.read_to_end(&mut text);
        String::from_utf8_lossy(&text).into_owned()
    });
    let output = std::thread::spawn(move || {
        let mut text = Vec::new();
        let _ = stdout.read_to_end(&mut text);
        String::from_utf8_lossy(&text).into_owned()
    });

    let status = wait::exit(&mut child, RUN_MAX);
    let output = output.join().unwrap();
    let errors = errors.join().unwrap();
    let succeeded = status.is_some_and(|status| status.success());
    assert!(succeeded, "{command:?}: {status:?}\n{output}{errors}");
    output
}
