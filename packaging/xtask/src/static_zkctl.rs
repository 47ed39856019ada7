//! Archives the statically linked zkctl, which `packaging/link/cc` produces during the normal
//! build.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::builder::WorkspaceBuilder;
use crate::host::WorkDir;
use crate::system_component::SystemComponent;
use crate::{crates, host, licences, tarball};

/// The path of the glibc license text on Debian.
const LGPL: &str = "/usr/share/common-licenses/LGPL-2.1";

/// Returns this machine's C library, if a static program can be shipped with it.
pub fn glibc() -> Result<SystemComponent, String> {
    let archive = host::output(Command::new("cc").arg("-print-file-name=libc.a"))?;
    for (file, package) in [(archive.trim(), "libc6-dev"), (LGPL, "base-files")] {
        if !Path::new(file).is_file() {
            return Err(format!("not installed: {file}; on Debian: apt install {package}"));
        }
    }
    SystemComponent::host_glibc()
}

/// Writes an archive of the program and its licenses to the directory `out`.
pub fn pack(binaries: &Path, out: &Path, builder: &WorkspaceBuilder) -> Result<(), String> {
    let WorkspaceBuilder { root, target, .. } = builder;
    let version = env!("CARGO_PKG_VERSION");
    let name = format!("zkctl-{version}-{}-linux-static", std::env::consts::ARCH);
    let work = WorkDir::new(target, "static")?;
    let folder = work.path().join(&name);
    host::create_dir_all(&folder)?;
    let mut strip = Command::new("strip");
    strip.args(["--remove-section=.comment", "-o"]).arg(folder.join("zkctl"));
    host::run(strip.arg(static_binary(binaries)?))?;
    let readme = host::read(&root.join("packaging/config/static.README"))?;
    let readme = readme.replace("@VERSION@", version).replace("@GLIBC@", &glibc()?.version);
    host::write(&folder.join("README"), &readme)?;
    host::copy(&root.join("LICENSE"), &folder.join("LICENSE"))?;
    host::copy(Path::new(LGPL), &folder.join("LGPL-2.1"))?;
    let notice = licences::third_party_notice(&crates::linked([builder])?, "zkctl", false)?;
    host::write(&folder.join("THIRD-PARTIES"), &notice)?;
    tarball::compress(work.path(), &name, out, root).map(drop)
}

/// Returns the static program that was linked from the same objects as `binaries/zkctl`. Cargo
/// keeps the output of several builds in `build`, so the right build is identified by its contents.
fn static_binary(binaries: &Path) -> Result<PathBuf, String> {
    let packaged = binaries.join("zkctl");
    let bytes = std::fs::read(&packaged).map_err(|e| format!("{}: {e}", packaged.display()))?;
    for log in host::entries_below(&binaries.join("build/zkctl"))? {
        let Some(linked) = log.to_str().and_then(|log| log.strip_suffix(".static.log")) else {
            continue;
        };
        if std::fs::read(linked).is_ok_and(|other| other == bytes) {
            let static_binary = PathBuf::from(format!("{linked}.static"));
            return if static_binary.is_file() {
                Ok(static_binary)
            } else {
                Err(format!("the static link of zkctl failed:\n{}", host::read(&log)?))
            };
        }
    }
    Err(format!(
        "{} was not linked by packaging/link/cc; unset any other linker, then run cargo clean \
         --profile dist -p zkctl and cargo xtask release",
        packaged.display()
    ))
}
