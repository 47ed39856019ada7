//! `cargo xtask rpm`: packages of rpm, by rpmbuild, from what cargo has fetched.
//!
//! The same files as in the Debian packages, in Fedora's layout. Builds are reproducible.

use std::path::Path;
use std::process::Command;

use crate::changelog::Changelog;
use crate::stage::{self, Layout};
use crate::{host, licences, tools};

/// The crate that is linked into each package.
const HOLDS: &[(&str, &str)] = &[
    ("zk-agent", "zk-agent"),
    ("zkctl", "zkctl"),
    ("libzkclient1", "zkclient-capi"),
    ("libzkclient-devel", "zkclient-capi"),
    ("libzkclient-compat", "zkclient-dropin"),
];

/// Builds the packages into `--out` (`target/rpm`). `--version` overrides the changelog's version,
/// for testing upgrades.
pub fn run(
    arguments: impl Iterator<Item = String>,
    root: &Path,
    target: &Path,
) -> Result<(), String> {
    let (out, version) = stage::options(arguments, target.join("rpm"))?;
    tools::check(&[tools::BUILD, tools::RPM])?;
    let work = target.join("xtask/rpm");
    // Leftovers of an earlier build would be packed again.
    let _ = std::fs::remove_dir_all(&work);
    let staged = work.join("staged");
    host::folder(&staged)?;
    let changelog = Changelog::load(root, version.as_deref())?;
    let libdir = evaluated("%{_libdir}")?;
    let libdir = libdir.strip_prefix("/usr/").ok_or_else(|| format!("_libdir is {libdir}"))?;
    let layout = Layout {
        libdir: libdir.to_owned(),
        units: "usr/lib/systemd/system",
        zsh: "usr/share/zsh/site-functions",
        development: "libzkclient-devel",
        readme: "README",
        date: changelog.day.clone(),
    };
    stage::make(&layout, &staged, root, target)?;
    for (package, name) in HOLDS {
        let folder = staged.join("usr/share/licenses").join(package);
        host::folder(&folder)?;
        host::copy(&root.join("LICENSE"), &folder.join("LICENSE"))?;
        let theirs = licences::third_parties(root, name, false)?;
        host::write(&folder.join("THIRD-PARTIES"), &theirs)?;
    }
    pack(&work, &staged, &changelog, root)?;
    stage::collect(&work.join("packages"), "rpm", &out)
}

/// Expands an rpm macro.
fn evaluated(text: &str) -> Result<String, String> {
    let output = host::output(Command::new("rpm").args(["--eval", text]))?;
    Ok(output.trim().to_owned())
}

fn pack(work: &Path, staged: &Path, changelog: &Changelog, root: &Path) -> Result<(), String> {
    let folder = root.join("packaging/rpm");
    let spec = host::read(&folder.join("zk-agent.spec.in"))?;
    let spec = spec.replace("@STAGED@", &staged.to_string_lossy());
    let spec = spec.replace("@VERSION@", &changelog.version);
    let spec = spec.replace("@RELEASE@", &changelog.release);
    let spec = spec.replace("@FORMAT@", &stage::format(root)?);
    let spec = spec.replace("@CHANGELOG@", &changelog.of_a_spec()?);
    let file = work.join("zk-agent.spec");
    host::write(&file, &spec)?;
    let mut pack = Command::new("rpmbuild");
    pack.arg("-bb");
    if evaluated("%{?systemd_post:there}")?.is_empty() {
        pack.arg("--load").arg(folder.join("macros.systemd"));
    }
    for (name, value) in [
        ("_topdir", work.to_string_lossy().as_ref()),
        ("_rpmdir", work.join("packages").to_string_lossy().as_ref()),
        // All in one folder.
        ("_rpmfilename", "%%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm"),
        ("_buildhost", "localhost"),
        ("use_source_date_epoch_as_buildtime", "1"),
        ("clamp_mtime_to_source_date_epoch", "1"),
    ] {
        pack.arg("--define").arg(format!("{name} {value}"));
    }
    pack.arg(&file).env("SOURCE_DATE_EPOCH", &changelog.seconds);
    pack.env("LC_ALL", "C.UTF-8").env("TZ", "UTC");
    stage::run_packer(&mut pack, "rpm")
}
