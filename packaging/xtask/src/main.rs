//! Tasks for developers: releases, packages, the C libraries, benchmarks and long tests. `cargo
//! xtask --help` lists them.
#![forbid(unsafe_code)]

mod host;
mod library;
mod tools;

mod bench;
mod capi;
mod changelog;
mod licences;
mod dropin;
mod documentation;
mod manual;
mod stage;
mod deb;
mod oci;
mod signer;
mod repository;
mod rpm;
mod sbom;
mod static_zkctl;
mod publish;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use host::run;
use library::release;

const USAGE: &str = "\
usage: cargo xtask sim COUNT [FIRST]

Simulates COUNT ensembles under faults on two threads, starting at seed FIRST (1).

usage: cargo xtask faults [CALL...]

Injects a failure into the n-th use of each system call of a running server, for every n; takes about an hour.

usage: cargo xtask soak [SECONDS [ZNODES]]

Loads one server with ZNODES znodes (1000000), then an ensemble of three, each for half of SECONDS (3600).
Fails when memory, open files, disk, the age of snapshots or latencies are higher at the end than at first.

usage: cargo xtask header [--check]

Generates include/zkclient.h from libzkclient/src/ffi; --check fails if it is stale.

usage: cargo xtask release

Builds zk-agent and zkctl into target/dist as they are packaged: with LTO, and without paths of this machine.

usage: cargo xtask deb [--out DIR] [--version VERSION]

Builds all Debian packages into target/deb, offline after cargo fetch. The same source gives the same bytes.

usage: cargo xtask rpm [--out DIR] [--version VERSION]

The same for rpm, into target/rpm.

usage: cargo xtask capi [--out DIR] [--prefix PREFIX] [--libdir DIR] [--profile PROFILE]

Builds libzkclient for C: headers, shared and static library, and the files for pkg-config and CMake.

usage: cargo xtask dropin [--out DIR] [--profile PROFILE]

Links libzookeeper_mt and libzookeeper_st (.so.2 and .a) into target/dropin.

usage: cargo xtask oci [--out FILE] [--binaries DIR] [--name NAME]

Packs zk-agent and zkctl as an image for containers, target/oci/zk-agent.tar.

usage: cargo xtask bench [--rounds N] [--seconds N] [--configs LIST] [--rows LIST] [--suites LIST] [--out FILE]

Builds the server as it is packaged, installs Apache's, measures both, and prints medians and ratios as Markdown.
cargo xtask bench --help describes the options.
";

/// The root of the workspace.
fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
    root.expect("xtask is in the workspace").to_owned()
}

fn target(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

fn sim(mut arguments: impl Iterator<Item = String>, root: &Path) -> Result<(), String> {
    let count = arguments.next().ok_or("sim needs a number of seeds")?;
    let first = arguments.next().unwrap_or_else(|| "1".to_owned());
    if count.parse::<u64>().is_err() || first.parse::<u64>().is_err() {
        return Err(format!("sim {count} {first}: not numbers"));
    }
    run(Command::new(library::cargo())
        .args(["run", "--quiet", "--profile", "sim", "-p", "zk-tests", "--", "sim"])
        .args(["-j", "2", &first, &count])
        .current_dir(root))
}

fn faults(arguments: impl Iterator<Item = String>, root: &Path) -> Result<(), String> {
    let built = release(root, &target(root))?;
    run(Command::new("python3")
        .arg(root.join("tests/faults/sweep.py"))
        .arg("--all")
        .args(arguments)
        .env("ZK_AGENT_BIN", built.join("zk-agent")))
}

/// Znodes of an ensemble in a long run, at most: its three servers share the machine.
const ENSEMBLE_ZNODES_MAX: u64 = 100_000;

fn soak(mut arguments: impl Iterator<Item = String>, root: &Path) -> Result<(), String> {
    let mut number = |name: &str, usual: u64| match arguments.next() {
        Some(text) => text.parse::<u64>().map_err(|_| format!("{name} {text}: not a number")),
        None => Ok(usual),
    };
    let (seconds, znodes) = (number("SECONDS", 3600)?, number("ZNODES", 1_000_000)?);
    let target = target(root);
    let built = release(root, &target)?;
    run(Command::new(library::cargo())
        .args(["build", "--quiet", "-p", "zk-tests"])
        .current_dir(root))?;
    for (servers, znodes) in [("1", znodes), ("3", znodes.min(ENSEMBLE_ZNODES_MAX))] {
        run(Command::new(target.join("debug/zk-test"))
            .args(["soak", "--servers", servers])
            .args(["--seconds", &(seconds / 2).to_string()])
            .args(["--znodes", &znodes.to_string()])
            .env("ZK_AGENT_BIN", built.join("zk-agent")))?;
    }
    Ok(())
}

fn main() -> ExitCode {
    let root = root();
    let mut arguments = std::env::args().skip(1);
    let result = match arguments.next().as_deref() {
        Some("bench") => bench::run(arguments, &root, &target(&root)),
        Some("faults") => faults(arguments, &root),
        Some("sim") => sim(arguments, &root),
        Some("soak") => soak(arguments, &root),
        Some("header") => capi::header(arguments, &root),
        Some("deb") => deb::run(arguments, &root, &target(&root)),
        Some("rpm") => rpm::run(arguments, &root, &target(&root)),
        Some("release") => release(&root, &target(&root)).map(|_| ()),
        Some("capi") => capi::run(arguments, &root, &target(&root)),
        Some("dropin") => dropin::run(arguments, &root, &target(&root)),
        Some("oci") => oci::run(arguments, &root, &target(&root)),
        Some("publish") => publish::run(arguments, &root, &target(&root)),
        Some("--help" | "-h") | None => {
            print!("{USAGE}\n{}", publish::USAGE);
            return ExitCode::SUCCESS;
        }
        Some(other) => Err(format!("unknown task {other}; see cargo xtask --help")),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error}");
            ExitCode::FAILURE
        }
    }
}
