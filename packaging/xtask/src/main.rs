//! Tasks for developers: releases, packages, the C libraries, benchmarks and long tests. `cargo
//! xtask --help` lists them.
#![forbid(unsafe_code)]

mod host;
mod tools;
mod architecture;
mod elf;
mod toolchain;
mod builder;
mod library;
mod crates;
mod debian;
mod owner;
mod system_component;

mod bench;
mod capi;
mod changelog;
mod licences;
mod dropin;
mod documentation;
mod manual;
mod package_scripts;
mod stage;
mod deb;
mod rpm;
mod tarball;
mod sbom;
mod busybox;
mod image_notices;
mod image;
mod oci;
mod signer;
mod repository;
mod static_zkctl;
mod publish;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use clap::Parser;
use clap::error::ErrorKind;

use builder::{BuildOptions, WorkspaceBuilder};
use host::run;

/// Builds releases, packages and the C libraries, and runs benchmarks and long tests.
#[derive(Parser)]
#[command(bin_name = "cargo xtask", args_override_self = true)]
enum DeveloperTask {
    /// Simulate ensembles under faults, on two threads
    Sim {
        /// The number of seeds
        count: u64,
        /// The first seed
        #[arg(default_value_t = 1)]
        first: u64,
    },
    /// Inject a failure into every use of each system call of a server (takes about an hour)
    #[command(disable_help_flag = true)]
    Faults {
        #[arg(allow_hyphen_values = true)]
        calls: Vec<String>,
    },
    /// Load one server and then three, and fail if resource use or latency keeps growing
    Soak {
        /// The duration of both runs together
        #[arg(default_value_t = 3600)]
        seconds: u64,
        /// The number of znodes on the single server
        #[arg(default_value_t = 1_000_000)]
        znodes: u64,
    },
    /// Measure the server against ZooKeeper, and print the results as Markdown
    #[command(disable_help_flag = true)]
    Bench {
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Generate include/zkclient.h from libzkclient/src/ffi
    Header {
        /// Fail if the header is stale, instead of writing it
        #[arg(long)]
        check: bool,
    },
    /// Build zk-agent and zkctl as they are packaged, into target/dist or target/TRIPLE/dist
    Release(BuildOptions),
    /// Build libzkclient for C, with its headers and the files for pkg-config and CMake
    Capi(capi::CapiOptions),
    /// Build the replacements for libzookeeper_mt and libzookeeper_st
    Dropin(dropin::DropInOptions),
    /// Build all Debian packages into target/deb
    Deb(stage::PackageOptions),
    /// Build all RPM packages into target/rpm
    Rpm(stage::PackageOptions),
    /// Pack the programs, the C libraries and the manual as a .tar.gz
    Tarball(tarball::TarballOptions),
    /// Pack zk-agent and zkctl as a container image
    Oci(oci::OciOptions),
    /// Build all files of a release, with repositories for apt and dnf. Uploads nothing
    Publish(publish::PublishOptions),
}

/// Returns the root directory of the workspace.
fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
    root.expect("xtask is in the workspace").to_owned()
}

fn target(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

fn sim(count: u64, first: u64, builder: &WorkspaceBuilder) -> Result<(), String> {
    let mut cargo = builder.toolchain.cargo("run");
    cargo.args(["--quiet", "--profile", "sim", "-p", "zk-tests", "--", "sim"]);
    run(cargo.args(["-j", "2", &first.to_string(), &count.to_string()]).current_dir(&builder.root))
}

fn faults(arguments: &[String], builder: &WorkspaceBuilder) -> Result<(), String> {
    let built = builder.programs()?;
    run(Command::new("python3")
        .arg(builder.root.join("tests/faults/sweep.py"))
        .arg("--all")
        .args(arguments)
        .env("ZK_AGENT_BIN", built.join("zk-agent")))
}

/// The znode limit for the ensemble's soak test, in which three servers share one machine.
const ENSEMBLE_ZNODES_MAX: u64 = 100_000;

fn soak(seconds: u64, znodes: u64, builder: &WorkspaceBuilder) -> Result<(), String> {
    let built = builder.programs()?;
    let mut cargo = builder.toolchain.cargo("build");
    run(cargo.args(["--quiet", "-p", "zk-tests"]).current_dir(&builder.root))?;
    for (servers, znodes) in [("1", znodes), ("3", znodes.min(ENSEMBLE_ZNODES_MAX))] {
        run(Command::new(builder.target.join("debug/zk-test"))
            .args(["soak", "--servers", servers])
            .args(["--seconds", &(seconds / 2).to_string()])
            .args(["--znodes", &znodes.to_string()])
            .env("ZK_AGENT_BIN", built.join("zk-agent")))?;
    }
    Ok(())
}

fn run_task(task: DeveloperTask) -> Result<(), String> {
    let root = root();
    let target = target(&root);
    let host_builder = WorkspaceBuilder::host(&root, &target);
    match task {
        DeveloperTask::Sim { count, first } => sim(count, first, &host_builder),
        DeveloperTask::Faults { calls } => faults(&calls, &host_builder),
        DeveloperTask::Soak { seconds, znodes } => soak(seconds, znodes, &host_builder),
        DeveloperTask::Bench { options } => bench::run(&options, &host_builder),
        DeveloperTask::Header { check } => capi::header(check, &root),
        DeveloperTask::Release(options) => {
            for builder in options.builders(&root, &target)? {
                builder.programs()?;
            }
            Ok(())
        }
        DeveloperTask::Capi(options) => capi::run(options, &root, &target),
        DeveloperTask::Dropin(options) => dropin::run(options, &root, &target),
        DeveloperTask::Deb(options) => deb::run(options, &root, &target),
        DeveloperTask::Rpm(options) => rpm::run(options, &root, &target),
        DeveloperTask::Tarball(options) => tarball::run(options, &root, &target),
        DeveloperTask::Oci(options) => oci::run(options, &root, &target),
        DeveloperTask::Publish(options) => publish::run(options, &root, &target),
    }
}

fn main() -> ExitCode {
    let result = match DeveloperTask::try_parse() {
        Ok(task) => run_task(task),
        Err(message) => match message.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                print!("{message}");
                Ok(())
            }
            _ => Err(message.to_string().trim_end().to_owned()),
        },
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error}");
            ExitCode::FAILURE
        }
    }
}
