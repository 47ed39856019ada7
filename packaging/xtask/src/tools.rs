//! The programs that a task needs. They are looked for first, so that a long build does not end in
//! a missing one.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

/// A program, and the Debian package that has it.
pub type Tool = (&'static str, &'static str);

/// For the programs and the C libraries.
pub const BUILD: &[Tool] = &[("cc", "gcc"), ("ar", "binutils"), ("objcopy", "binutils")];

/// For `cargo xtask deb`, besides [`BUILD`].
pub const DEB: &[Tool] =
    &[("dh", "debhelper"), ("dpkg-buildpackage", "dpkg-dev"), ("make", "make")];

/// For `cargo xtask rpm`, besides [`BUILD`].
pub const RPM: &[Tool] =
    &[("rpmbuild", "rpm"), ("debugedit", "debugedit"), ("eu-strip", "elfutils")];

/// For packaging arm64 files on x86-64. zkctl has to run, because it generates its own manual page.
pub const ARM64: &[Tool] =
    &[("qemu-aarch64", "qemu-user"), ("aarch64-linux-gnu-strip", "binutils-aarch64-linux-gnu")];

/// The file that runs when a program is called by its name.
pub fn find(program: &str) -> Option<PathBuf> {
    let folders = std::env::var_os("PATH")?;
    std::env::split_paths(&folders).map(|folder| folder.join(program)).find(|file| {
        file.metadata().is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
    })
}

/// Fails with the names of all missing programs, and the command that installs them.
pub fn check(lists: &[&[Tool]]) -> Result<(), String> {
    let mut missing = lists.concat();
    missing.retain(|(program, _)| find(program).is_none());
    if missing.is_empty() {
        return Ok(());
    }
    let (programs, packages): (Vec<&str>, Vec<&str>) = missing.into_iter().unzip();
    let [programs, packages] = [programs, packages].map(|mut all| {
        all.sort_unstable();
        all.dedup();
        all
    });
    let (programs, packages) = (programs.join(", "), packages.join(" "));
    Err(format!("not installed: {programs}; on Debian: apt install {packages}"))
}
