//! Runs `cargo build` with the flags of a release, for one toolchain.
//!
//! Paths are remapped, so that the same source gives the same bytes in any directory. Debug builds
//! for this machine get no extra flags, and share cargo's cache with the tests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::architecture::Architecture;
use crate::host;
use crate::toolchain::Toolchain;
use crate::tools::{self, RequiredTool};

/// The source path that debuggers see.
const SOURCES: &str = "/usr/src/zk-agent";

/// The profile of everything that is packaged or measured.
pub const DIST: &str = "dist";

/// The packaged programs. They are always built together, so that cargo's cache is reused.
pub const PROGRAMS: &[&str] = &["zk-agent", "zkctl"];
/// The crate of the C library.
pub const C_API: &str = "zkclient-capi";
/// The crate of the replacement for ZooKeeper's C client.
pub const DROP_IN: &str = "zkclient-dropin";

#[derive(clap::Args)]
pub struct BuildOptions {
    /// Build for glibc 2.28 on these architectures, with the compilers that packaging/toolchain.sh
    /// installs. The default is to build for this machine, with its own compilers
    #[arg(long, value_delimiter = ',')]
    pub arch: Vec<Architecture>,
    /// Use the Rust code as it was last compiled, even if the source has changed
    #[arg(long)]
    no_build: bool,
}

impl BuildOptions {
    /// Returns a builder for each selected architecture, or one builder for this machine.
    pub fn builders(&self, root: &Path, target: &Path) -> Result<Vec<WorkspaceBuilder>, String> {
        let builder = |toolchain| WorkspaceBuilder {
            toolchain,
            no_build: self.no_build,
            ..WorkspaceBuilder::host(root, target)
        };
        if self.arch.is_empty() {
            return Ok(vec![builder(Toolchain::Host)]);
        }
        let architectures = BTreeSet::from_iter(&self.arch).into_iter();
        architectures
            .map(|&architecture| Toolchain::release(architecture, target).map(builder))
            .collect()
    }

    /// Returns the builders after checking that `needed` and their own tools are installed.
    pub fn for_packaging(
        &self,
        root: &Path,
        target: &Path,
        needed: &[&[RequiredTool]],
    ) -> Result<Vec<WorkspaceBuilder>, String> {
        let builders = self.builders(root, target)?;
        let mut needed = needed.to_vec();
        needed.extend(builders.iter().map(|builder| builder.toolchain.packaging_tools()));
        tools::check(&needed)?;
        Ok(builders)
    }

    /// Returns the builder of a task whose output can hold only one architecture.
    pub fn single(&self, root: &Path, target: &Path) -> Result<WorkspaceBuilder, String> {
        let [builder] = <[WorkspaceBuilder; 1]>::try_from(self.builders(root, target)?)
            .map_err(|_| "--arch: this task builds for one architecture at a time")?;
        Ok(builder)
    }
}

/// Compiles the workspace with one toolchain.
pub struct WorkspaceBuilder {
    /// The root of the workspace.
    pub root: PathBuf,
    /// Cargo's target directory.
    pub target: PathBuf,
    pub toolchain: Toolchain,
    no_build: bool,
}

impl WorkspaceBuilder {
    /// Returns the builder for this machine.
    pub fn host(root: &Path, target: &Path) -> WorkspaceBuilder {
        let root = root.to_owned();
        let target = target.to_owned();
        WorkspaceBuilder { root, target, toolchain: Toolchain::Host, no_build: false }
    }

    /// Builds and checks the packaged programs, and returns their directory.
    pub fn programs(&self) -> Result<PathBuf, String> {
        let directory = self.build(DIST, PROGRAMS)?;
        for name in PROGRAMS {
            self.toolchain.check_output(&directory.join(name))?;
        }
        Ok(directory)
    }

    /// Builds crates in a profile, and returns the output directory.
    ///
    /// Crates that are built together share the features of their dependencies, so identical bytes
    /// need an identical list of crates.
    pub fn build(&self, profile: &str, crates: &[&str]) -> Result<PathBuf, String> {
        if !self.no_build {
            host::run(&mut self.cargo_build(profile, crates)?)?;
        }
        let mut directory = self.target.clone();
        directory.extend(self.toolchain.release_architecture().map(Architecture::rust_target));
        Ok(directory.join(if profile == "dev" { "debug" } else { profile }))
    }

    /// Returns a field of `rustc -vV`, such as `release`.
    pub fn rustc_property(&self, name: &str) -> Result<String, String> {
        let report = self.ask_rustc("-vV")?;
        let value = report.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        Ok(value.unwrap_or("unknown").to_owned())
    }

    /// Returns the flags that keep this machine's paths out of compiled C code.
    pub fn c_path_flags(&self) -> Result<Vec<String>, String> {
        let mut mappings = vec![(self.target.clone(), "target")];
        mappings.extend(registries()?.into_iter().map(|registry| (registry, "crates")));
        if let Toolchain::Release { prefix, .. } = &self.toolchain {
            mappings.push((prefix.clone(), "toolchain"));
        }
        let flags = mappings
            .iter()
            .map(|(from, to)| format!("-ffile-prefix-map={}={SOURCES}/{to}", from.display()));
        Ok(flags.collect())
    }

    fn cargo_build(&self, profile: &str, crates: &[&str]) -> Result<Command, String> {
        let mut command = self.toolchain.cargo("build");
        command.args(["--profile", profile]).current_dir(&self.root);
        command.args(crates.iter().flat_map(|name| ["-p", name]));
        // `cargo run` sets these variables for xtask. ring's build script watches them, so passing
        // them on would rebuild ring and its dependents, both now and in the next `cargo test`.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
                command.env_remove(&name);
            }
        }
        let is_host = matches!(self.toolchain, Toolchain::Host);
        if !is_host || matches!(profile, DIST | "release") {
            command.arg("--frozen").env("CARGO_ENCODED_RUSTFLAGS", self.rust_flags()?);
            let inherited = std::env::var("CFLAGS").unwrap_or_default();
            command.env("CFLAGS", format!("{inherited} {}", self.c_path_flags()?.join(" ")).trim());
        }
        if is_host && profile == DIST && crates.contains(&"zkctl") {
            // The `cc` in this directory also links the static zkctl.
            let mut path = self.root.join("packaging/link:").into_os_string();
            path.push(std::env::var_os("PATH").unwrap_or_default());
            command.env("PATH", path);
        }
        Ok(command)
    }

    /// Returns `CARGO_ENCODED_RUSTFLAGS` for a release, with our flags after the caller's.
    fn rust_flags(&self) -> Result<String, String> {
        let separator = "\u{1f}";
        let mut flags: Vec<String> = match std::env::var("CARGO_ENCODED_RUSTFLAGS") {
            Ok(text) => text.split(separator).map(str::to_owned).collect(),
            Err(_) => {
                let text = std::env::var("RUSTFLAGS").unwrap_or_default();
                text.split_whitespace().map(str::to_owned).collect()
            }
        };
        // The paths are relative, because linker flags go into the hashes of all symbol names.
        // cargo links workspace crates from the workspace root.
        if matches!(self.toolchain, Toolchain::Release { .. }) {
            flags.push("-Clinker=packaging/link/cc".to_owned());
        }
        for flag in ["-Clink-arg=-Lpackaging/link", "-Clink-arg=-Wl,--build-id=sha1"] {
            flags.push(flag.to_owned());
        }
        // The last matching prefix wins.
        flags.push(format!("--remap-path-prefix={}={SOURCES}", self.root.display()));
        flags.push(format!("--remap-path-prefix={}={SOURCES}/target", self.target.display()));
        for registry in registries()? {
            flags.push(format!("--remap-path-prefix={}={SOURCES}/crates", registry.display()));
        }
        // Give the sources of std the same path, whether the toolchain has them or not.
        let sysroot = self.ask_rustc("--print=sysroot")?;
        let commit = self.rustc_property("commit-hash")?;
        flags.push(format!("--remap-path-prefix={sysroot}/lib/rustlib/src/rust=/rustc/{commit}"));
        flags.retain(|flag| !flag.is_empty());
        Ok(flags.join(separator))
    }

    fn ask_rustc(&self, option: &str) -> Result<String, String> {
        let mut rustc = self.toolchain.rust_command("rustc");
        Ok(host::output(rustc.arg(option).current_dir(&self.root))?.trim().to_owned())
    }
}

/// Returns the directories in which cargo has unpacked downloaded crates.
pub fn registries() -> Result<Vec<PathBuf>, String> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let user = || std::env::var_os("HOME").map(|home| Path::new(&home).join(".cargo"));
    let home = home.or_else(user).ok_or("neither CARGO_HOME nor HOME is set")?;
    let folder = home.join("registry/src");
    let entries = std::fs::read_dir(&folder)
        .map_err(|error| format!("{}: {error}; run cargo fetch first", folder.display()))?;
    let mut found = Vec::new();
    for entry in entries {
        found.push(entry.map_err(|error| format!("{}: {error}", folder.display()))?.path());
    }
    found.sort();
    Ok(found)
}
