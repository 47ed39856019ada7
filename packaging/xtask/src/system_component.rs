//! The software that a release takes from a Linux distribution, such as the C library.
//!
//! An image must not contain a file of such a component without the component's license.

use std::path::Path;
use std::process::Command;

use crate::debian::{DebianPackages, PackageRecord};
use crate::host;

pub const GLIBC_LICENSE: &str = "LGPL-2.1-or-later";

/// The directory of the license texts that Debian's copyright notices refer to.
const COMMON_LICENSES: &str = "usr/share/common-licenses";

/// The notices of the C library on Debian and on RPM-based systems.
const HOST_GLIBC_NOTICES: [&str; 2] =
    ["/usr/share/doc/libc6/copyright", "/usr/share/licenses/glibc/LICENSES"];

/// Vulnerability scanners select their advisories by this file.
const OS_RELEASE: &str = "PRETTY_NAME=\"zk-agent, with files from Debian 12\"\n\
    NAME=\"Debian GNU/Linux\"\nID=debian\nVERSION_ID=\"12\"\nVERSION_CODENAME=bookworm\n";

#[derive(Clone)]
pub struct SystemComponent {
    pub name: &'static str,
    pub version: String,
    /// An SPDX expression for the files that we take.
    pub license: &'static str,
    /// The Debian package, unless the files come from this machine.
    pub package: Option<PackageRecord>,
}

impl SystemComponent {
    /// Describes this machine's C library.
    pub fn host_glibc() -> Result<SystemComponent, String> {
        let report = host::output(Command::new("getconf").arg("GNU_LIBC_VERSION"))?;
        let version = report.trim().trim_start_matches("glibc ").to_owned();
        Ok(SystemComponent { name: "glibc", version, license: GLIBC_LICENSE, package: None })
    }

    /// Returns whether the license requires distributors to provide the source code.
    pub fn is_copyleft(&self) -> bool {
        self.license.contains("GPL")
    }
}

/// Adds the license of this machine's C library to an image. `root` is the repository.
pub fn register_host_glibc(tree: &Path, root: &Path) -> Result<SystemComponent, String> {
    let license = tree.join(COMMON_LICENSES).join("LGPL-2.1");
    host::copy(&root.join("packaging/oci/LGPL-2.1"), &license)?;
    if let Some(notice) = HOST_GLIBC_NOTICES.iter().map(Path::new).find(|path| path.is_file()) {
        host::copy(notice, &tree.join("usr/share/doc/glibc/copyright"))?;
    }
    SystemComponent::host_glibc()
}

/// Adds a Debian package's copyright notice, license texts and package record to an image.
pub fn register_package(
    tree: &Path,
    packages: &DebianPackages,
    name: &'static str,
    license: &'static str,
) -> Result<SystemComponent, String> {
    let copyright = format!("usr/share/doc/{name}/copyright");
    host::copy(&packages.unpack(name)?.join(&copyright), &tree.join(&copyright))?;
    let notice = host::read(&tree.join(&copyright))?;
    let base_files = packages.unpack("base-files")?;
    for reference in notice.split(&format!("{COMMON_LICENSES}/")).skip(1) {
        let mut words = reference.split(|c: char| !c.is_alphanumeric() && !"-.".contains(c));
        let file = words.next().unwrap_or_default().trim_end_matches('.');
        let path = Path::new(COMMON_LICENSES).join(file);
        host::copy(&base_files.join(&path), &tree.join(&path))?;
    }

    // Scanners know this layout from the Distroless images.
    let record = packages.record(name)?;
    let records = tree.join("var/lib/dpkg/status.d");
    host::write(&records.join(name), &record.dpkg_status())?;
    host::write(&tree.join("etc/os-release"), OS_RELEASE)?;
    host::copy(&base_files.join("etc/debian_version"), &tree.join("etc/debian_version"))?;
    Ok(SystemComponent { name, version: record.version.clone(), license, package: Some(record) })
}
