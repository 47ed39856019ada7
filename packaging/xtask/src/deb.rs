//! `cargo xtask deb`: builds the Debian packages offline with debhelper.
//!
//! Builds are reproducible. The packages do not depend on the build directory, time or user.

use std::path::Path;
use std::process::Command;

use crate::builder::WorkspaceBuilder;
use crate::changelog::Changelog;
use crate::owner::ProjectOwner;
use crate::stage::{self, InstallLayout, PackageOptions};
use crate::{crates, elf, host, licences, package_scripts, tools};

const DEVELOPMENT_PACKAGE: &str = "libzkclient-dev";

pub fn run(options: PackageOptions, root: &Path, target: &Path) -> Result<(), String> {
    let builders = options.build.for_packaging(root, target, &[tools::BUILD, tools::DEB])?;
    let out = options.out.unwrap_or_else(|| target.join("deb"));
    make(&builders, &Changelog::load(root, options.version.as_deref())?, &out, target)
}

/// Builds the packages of all builders into `out`.
pub fn make(
    builders: &[WorkspaceBuilder],
    changelog: &Changelog,
    out: &Path,
    target: &Path,
) -> Result<(), String> {
    let work = target.join("xtask/deb");
    // Leftovers of an earlier build would be packed again.
    let _ = std::fs::remove_dir_all(&work);
    for builder in builders {
        let source = work.join(builder.toolchain.machine());
        prepare(builder, changelog, &source)?;
        pack(builder, &source, &changelog.seconds)?;
    }
    stage::collect(&work, "deb", out)
}

/// Creates the source directory for debhelper, with `debian/` and the staged files.
fn prepare(builder: &WorkspaceBuilder, changelog: &Changelog, source: &Path) -> Result<(), String> {
    let root = &builder.root;
    let debian = source.join("debian");
    for file in host::files(&root.join("packaging/deb"))? {
        let to = debian.join(file.file_name().unwrap_or_default());
        host::copy(&file, &to)?;
    }
    host::copy(&root.join("packaging/deb/source/format"), &debian.join("source/format"))?;
    host::write(&debian.join("changelog"), &changelog.text)?;
    let control = debian.join("control");
    host::write(&control, &ProjectOwner::load(root)?.fill_template(&host::read(&control)?))?;
    let preinst = debian.join("zk-agent.preinst");
    let text = host::read(&preinst)?
        .replace(package_scripts::PLACEHOLDER, &package_scripts::functions(root)?);
    host::write(&preinst, &text)?;
    let copyright = host::read(&debian.join("copyright"))?;
    let linked = crates::linked([builder])?;
    for (package, name) in crates::by_package(DEVELOPMENT_PACKAGE) {
        let notice = licences::third_party_notice(&linked, name, true)?;
        let file = debian.join(format!("{package}.copyright"));
        host::write(&file, &format!("{copyright}\n{notice}"))?;
    }
    let multiarch = match builder.toolchain.release_architecture() {
        Some(architecture) => architecture.multiarch(),
        None => host::output(Command::new("dpkg-architecture").arg("-qDEB_HOST_MULTIARCH"))?,
    };
    let layout = InstallLayout {
        prefix: "/usr",
        libdir: format!("lib/{}", multiarch.trim()),
        units: Some("lib/systemd/system"),
        zsh: "usr/share/zsh/vendor-completions",
        development: DEVELOPMENT_PACKAGE,
        readme: "README.Debian",
        date: changelog.day.clone(),
    };
    stage::make(&layout, &source.join("staged"), builder)
}

fn pack(builder: &WorkspaceBuilder, source: &Path, seconds: &str) -> Result<(), String> {
    let mut pack = Command::new("dpkg-buildpackage");
    // `-d` skips the build dependency check, because cargo may not come from a Debian package.
    pack.args(["-b", "-us", "-uc", "-d", "-nc"]).current_dir(source);
    pack.env("LC_ALL", "C.UTF-8").env("TZ", "UTC").env("SOURCE_DATE_EPOCH", seconds);
    for name in ["DEB_BUILD_OPTIONS", "DEB_BUILD_PROFILES", "DEB_BUILD_MAINT_OPTIONS", "DH_OPTIONS"]
    {
        pack.env_remove(name);
    }
    if let Some(architecture) = builder.toolchain.release_architecture() {
        pack.args(["--host-arch", architecture.debian_name()]);
        pack.env("GLIBC_BASELINE", elf::GLIBC_BASELINE).env("CC", builder.toolchain.c_tool("cc"));
    }
    stage::run_packer(&mut pack, "dpkg-dev")
}
