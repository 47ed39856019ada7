//! `cargo xtask tarball`: the programs, C libraries and manual, for hosts without our packages.
//!
//! The archive works in any directory. It has no systemd units, because they name paths in `/usr`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::builder::{BuildOptions, WorkspaceBuilder};
use crate::changelog::Changelog;
use crate::host::WorkDir;
use crate::stage::{self, InstallLayout};
use crate::tools::{self, RequiredTool};
use crate::{elf, host};

/// The programs required to create an archive.
pub const TOOLS: &[RequiredTool] = &[("strip", "binutils"), ("tar", "tar"), ("gzip", "gzip")];

#[derive(clap::Args)]
pub struct TarballOptions {
    /// The output directory [default: target/tarball]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    build: BuildOptions,
}

pub fn run(options: TarballOptions, root: &Path, target: &Path) -> Result<(), String> {
    let out = options.out.unwrap_or_else(|| target.join("tarball"));
    for builder in options.build.for_packaging(root, target, &[tools::BUILD, TOOLS])? {
        println!("{}", make(&builder, &out)?.display());
    }
    Ok(())
}

/// Writes the archive into the directory `out`, and returns its path.
pub fn make(builder: &WorkspaceBuilder, out: &Path) -> Result<PathBuf, String> {
    let work = WorkDir::new(&builder.target, "tarball")?;
    let layout = InstallLayout {
        prefix: "${pcfiledir}/../..",
        libdir: "lib".to_owned(),
        units: None,
        zsh: "usr/share/zsh/site-functions",
        development: "libzkclient-dev",
        readme: "README",
        date: Changelog::load(&builder.root, None)?.day,
    };
    stage::make(&layout, work.path(), builder)?;
    stage::add_licenses(&layout, work.path(), builder)?;
    let name =
        format!("zk-agent-{}-{}-linux", env!("CARGO_PKG_VERSION"), builder.toolchain.machine());
    let directory = work.path().join(&name);
    host::rename(&work.path().join("usr"), &directory)?;
    for file in elf::files_below(&directory)? {
        builder.toolchain.strip(&file)?;
    }
    compress(work.path(), &name, out, &builder.root)
}

/// Packs the directory `parent/name` reproducibly into `out/name.tar.gz`, and returns that path.
pub fn compress(parent: &Path, name: &str, out: &Path, root: &Path) -> Result<PathBuf, String> {
    host::create_dir_all(out)?;
    let archive = out.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--mode=u=rwX,go=rX"]);
    tar.args(["--owner=0", "--group=0", "--numeric-owner"]);
    tar.arg(format!("--mtime=@{}", Changelog::load(root, None)?.seconds));
    host::run(tar.arg("--file").arg(&archive).arg("--directory").arg(parent).arg(name))?;
    Ok(archive)
}
