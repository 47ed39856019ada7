//! Runs system programs.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// Runs a program and returns its standard output.
///
/// # Panics
/// Panics if the program fails.
pub fn run(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("{program}: {error}"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} {arguments:?}: {errors}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs a program with `text` as its standard input.
///
/// # Panics
/// Panics if the program fails.
pub fn run_with_input(program: &str, arguments: &[&str], text: &str) {
    let mut command = Command::new(program);
    let child = command.args(arguments).stdin(Stdio::piped()).spawn();
    let mut child = child.unwrap_or_else(|error| panic!("{program}: {error}"));
    let mut input = child.stdin.take().expect("stdin is piped");
    input.write_all(text.as_bytes()).expect("the program reads its input");
    drop(input);
    let status = child.wait().expect("the child process can be awaited");
    assert!(status.success(), "{program} {arguments:?}: {text}");
}

/// Returns a path as an argument for [`run`].
pub fn path_arg(path: &Path) -> &str {
    path.to_str().expect("test paths are valid UTF-8")
}
