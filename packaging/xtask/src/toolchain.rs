//! The compilers of a build: the ones on `PATH`, or the pinned ones that releases use.
//!
//! `packaging/toolchain.sh` installs the release toolchain. It links against the glibc of RHEL 8,
//! so its output does not depend on the C library of this machine.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::architecture::Architecture;
use crate::tools::{self, RequiredTool};
use crate::{elf, host};

pub enum Toolchain {
    /// Builds for this machine's architecture and C library.
    Host,
    /// Builds for [`elf::GLIBC_BASELINE`] with the compilers installed in `prefix`.
    Release { architecture: Architecture, prefix: PathBuf },
}

impl Toolchain {
    /// Finds the release toolchain in `$ZK_TOOLCHAIN`, or by default in `target/toolchain`.
    pub fn release(architecture: Architecture, target: &Path) -> Result<Toolchain, String> {
        let prefix = match std::env::var_os("ZK_TOOLCHAIN") {
            Some(path) => host::absolute(Path::new(&path))?,
            None => target.join("toolchain"),
        };
        let toolchain = Toolchain::Release { architecture, prefix };
        for program in [toolchain.c_tool("gcc"), toolchain.rust_tool("rustc")] {
            if !program.is_file() {
                return Err(format!(
                    "--arch needs the release toolchain, but {} is missing; run \
                     packaging/toolchain.sh, or set ZK_TOOLCHAIN to an existing installation",
                    program.display()
                ));
            }
        }
        Ok(toolchain)
    }

    /// Returns the architecture that was selected with `--arch`.
    pub fn release_architecture(&self) -> Option<Architecture> {
        match self {
            Toolchain::Host => None,
            Toolchain::Release { architecture, .. } => Some(*architecture),
        }
    }

    pub fn architecture(&self) -> Result<Architecture, String> {
        self.release_architecture().map_or_else(Architecture::host, Ok)
    }

    /// Returns the architecture name used in file names.
    pub fn machine(&self) -> &'static str {
        self.release_architecture().map_or(std::env::consts::ARCH, Architecture::machine)
    }

    /// Returns whether this machine can run the output without an emulator.
    pub fn is_native(&self) -> bool {
        self.machine() == std::env::consts::ARCH
    }

    /// Returns the additional programs that are needed to package the output.
    pub fn packaging_tools(&self) -> &'static [RequiredTool] {
        if self.is_native() { &[] } else { tools::ARM64 }
    }

    /// Returns the path of `cargo` or `rustc`.
    fn rust_tool(&self, name: &str) -> PathBuf {
        match self {
            Toolchain::Host => {
                std::env::var_os(name.to_uppercase()).unwrap_or_else(|| name.into()).into()
            }
            Toolchain::Release { prefix, .. } => prefix.join("bin").join(name),
        }
    }

    /// Returns a command that runs `cargo` or `rustc`.
    pub fn rust_command(&self, name: &str) -> Command {
        let mut command = Command::new(self.rust_tool(name));
        if self.release_architecture().is_some() {
            // `cargo xtask` adds the host's Rust to this path, and rustc would take it for its own.
            command.env_remove("LD_LIBRARY_PATH");
        }
        command
    }

    /// Returns the path of `cc` or of a program from binutils.
    pub fn c_tool(&self, name: &str) -> PathBuf {
        match self {
            Toolchain::Host => name.into(),
            Toolchain::Release { prefix, .. } => {
                prefix.join(format!("bin/{}-conda-linux-gnu-{name}", self.machine()))
            }
        }
    }

    /// Returns a cargo command that uses this toolchain for both Rust and C code.
    pub fn cargo(&self, subcommand: &str) -> Command {
        let mut command = self.rust_command("cargo");
        command.arg(subcommand);
        if let Some(architecture) = self.release_architecture() {
            let target = architecture.rust_target();
            let suffix = target.replace('-', "_");
            command.args(["--target", &target]).env("RUSTC", self.rust_tool("rustc"));
            command.env(format!("CC_{suffix}"), self.c_tool("gcc"));
            command.env(format!("AR_{suffix}"), self.c_tool("ar"));
            command.env("ZK_LINKER", self.c_tool("gcc"));
        }
        command
    }

    /// Returns a command that runs a built program with an empty environment.
    pub fn runner(&self, program: &Path) -> Result<Command, String> {
        let mut command = match self {
            Toolchain::Release { prefix, .. } if !self.is_native() => {
                let name = format!("qemu-{}", self.machine());
                let path = tools::find(&name).ok_or_else(|| format!("not installed: {name}"))?;
                let sysroot = prefix.join(format!("{}-conda-linux-gnu/sysroot", self.machine()));
                let mut emulator = Command::new(path);
                emulator.arg("-L").arg(sysroot).arg(program);
                emulator
            }
            _ => Command::new(program),
        };
        command.env_clear();
        Ok(command)
    }

    /// Removes debug information and unneeded symbols from a file, in place.
    pub fn strip(&self, file: &Path) -> Result<(), String> {
        let mut strip = Command::new(self.c_tool("strip"));
        host::run(strip.args(["--strip-unneeded", "--remove-section=.comment"]).arg(file))
    }

    /// Fails if a linked file would not load on the hosts that this toolchain builds for.
    pub fn check_output(&self, file: &Path) -> Result<(), String> {
        match self {
            Toolchain::Host => Ok(()),
            Toolchain::Release { .. } => elf::check_baseline(file),
        }
    }
}
