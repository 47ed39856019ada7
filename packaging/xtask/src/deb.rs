//! `cargo xtask deb`: Debian packages, by debhelper, from what cargo has fetched.
//!
//! Builds are reproducible: the packages do not depend on the folder, the clock or the user.

use std::path::Path;
use std::process::Command;

use crate::changelog::Changelog;
use crate::stage::{self, Layout};
use crate::{host, licences, tools};

/// The crate that is linked into each package with a binary.
const HOLDS: &[(&str, &str)] = &[
    ("zk-agent", "zk-agent"),
    ("zkctl", "zkctl"),
    ("libzkclient1", "zkclient-capi"),
    ("libzkclient-dev", "zkclient-capi"),
    ("libzkclient-compat", "zkclient-dropin"),
];

/// Builds the packages into `--out` (`target/deb`). `--version` overrides the changelog's version,
/// for testing upgrades.
pub fn run(
    arguments: impl Iterator<Item = String>,
    root: &Path,
    target: &Path,
) -> Result<(), String> {
    let (out, version) = stage::options(arguments, target.join("deb"))?;
    tools::check(&[tools::BUILD, tools::DEB])?;
    let work = target.join("xtask/deb");
    // Leftovers of an earlier build would be packed again.
    let _ = std::fs::remove_dir_all(&work);
    let source = work.join("zk-agent");
    let debian = source.join("debian");
    host::folder(&debian.join("source"))?;
    let changelog = Changelog::load(root, version.as_deref())?;
    for file in stage::files(&root.join("packaging/deb"))? {
        let to = debian.join(file.file_name().unwrap_or_default());
        host::copy(&file, &to)?;
    }
    host::copy(&root.join("packaging/deb/source/format"), &debian.join("source/format"))?;
    host::write(&debian.join("changelog"), &changelog.text)?;
    let preinst = debian.join("zk-agent.preinst");
    let text = host::read(&preinst)?.replace("@FORMAT@", &stage::format(root)?);
    host::write(&preinst, &text)?;
    let ours = host::read(&debian.join("copyright"))?;
    for (package, name) in HOLDS {
        let theirs = licences::third_parties(root, name, true)?;
        host::write(&debian.join(format!("{package}.copyright")), &format!("{ours}\n{theirs}"))?;
    }
    let layout = Layout {
        libdir: format!("lib/{}", asked("dpkg-architecture", &["-qDEB_HOST_MULTIARCH"], &source)?),
        units: "lib/systemd/system",
        zsh: "usr/share/zsh/vendor-completions",
        development: "libzkclient-dev",
        readme: "README.Debian",
        date: changelog.day.clone(),
    };
    stage::make(&layout, &source.join("staged"), root, target)?;
    pack(&source, &changelog.seconds)?;
    stage::collect(&work, "deb", &out)
}

fn asked(tool: &str, words: &[&str], folder: &Path) -> Result<String, String> {
    let output = host::output(Command::new(tool).args(words).current_dir(folder))?;
    Ok(output.trim().to_owned())
}

fn pack(source: &Path, seconds: &str) -> Result<(), String> {
    let mut pack = Command::new("dpkg-buildpackage");
    // `-d` skips the check of build dependencies: cargo need not be a package.
    pack.args(["-b", "-us", "-uc", "-d", "-nc"]).current_dir(source);
    pack.env("LC_ALL", "C.UTF-8").env("TZ", "UTC").env("SOURCE_DATE_EPOCH", seconds);
    for name in ["DEB_BUILD_OPTIONS", "DEB_BUILD_PROFILES", "DEB_BUILD_MAINT_OPTIONS", "DH_OPTIONS"]
    {
        pack.env_remove(name);
    }
    stage::run_packer(&mut pack, "dpkg-dev")
}
