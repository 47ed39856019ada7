//! Checks that the programs a task needs are installed, so that a missing program is reported
//! before a long build.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

/// A program and the Debian package that provides it.
pub type RequiredTool = (&'static str, &'static str);

/// The tools required to build the programs and the C libraries.
pub const BUILD: &[RequiredTool] = &[("cc", "gcc"), ("ar", "binutils"), ("objcopy", "binutils")];

/// The tools that `cargo xtask deb` requires in addition to [`BUILD`].
pub const DEB: &[RequiredTool] =
    &[("dh", "debhelper"), ("dpkg-buildpackage", "dpkg-dev"), ("make", "make")];

/// The tools that `cargo xtask rpm` requires in addition to [`BUILD`].
pub const RPM: &[RequiredTool] =
    &[("rpmbuild", "rpm"), ("debugedit", "debugedit"), ("eu-strip", "elfutils")];

/// The tools required to package arm64 files on x86-64. The emulator runs zkctl, which generates
/// its own manual page.
pub const ARM64: &[RequiredTool] =
    &[("qemu-aarch64", "qemu-user"), ("aarch64-linux-gnu-strip", "binutils-aarch64-linux-gnu")];

/// Searches `PATH` for an executable.
pub fn find(program: &str) -> Option<PathBuf> {
    let folders = std::env::var_os("PATH")?;
    std::env::split_paths(&folders).map(|folder| folder.join(program)).find(|file| {
        file.metadata().is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
    })
}

/// Fails with the names of all missing programs, and the command that installs them.
pub fn check(lists: &[&[RequiredTool]]) -> Result<(), String> {
    let mut missing = lists.concat();
    missing.retain(|(program, _)| find(program).is_none());
    if missing.is_empty() {
        return Ok(());
    }
    let (programs, packages): (BTreeSet<_>, BTreeSet<_>) = missing.into_iter().unzip();
    let programs = Vec::from_iter(programs).join(", ");
    let packages = Vec::from_iter(packages).join(" ");
    Err(format!("not installed: {programs}; on Debian: apt install {packages}"))
}
