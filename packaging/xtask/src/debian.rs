//! Downloads Debian 12 packages of any architecture, for the container images.
//!
//! apt runs with a private state directory, so it needs no root privileges and does not change this
//! machine. It verifies every download against Debian's archive keys. The package index is updated
//! daily, so that images get security updates.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::architecture::Architecture;
use crate::host;
use crate::tools::{self, RequiredTool};

const TOOLS: &[RequiredTool] = &[("apt-get", "apt"), ("dpkg-deb", "dpkg")];
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
const INDEX_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The Debian packages of one architecture, cached in the target directory.
pub struct DebianPackages {
    pub architecture: Architecture,
    cache: PathBuf,
}

impl DebianPackages {
    pub fn new(architecture: Architecture, target: &Path) -> DebianPackages {
        let cache = target.join("xtask/debian").join(architecture.debian_name());
        DebianPackages { architecture, cache }
    }

    /// Returns the current version of a package.
    pub fn version(&self, package: &str) -> Result<String, String> {
        self.update_index()?;
        let record =
            host::output(self.apt("apt-cache").args(["show", "--no-all-versions", package]))?;
        let version = record.lines().find_map(|line| line.strip_prefix("Version: "));
        version.map(str::to_owned).ok_or_else(|| format!("Debian has no package {package}"))
    }

    /// Returns a directory that contains the files of a package.
    pub fn unpack(&self, package: &str) -> Result<PathBuf, String> {
        let directory = self.cache.join(format!("{package}_{}", self.version(package)?));
        if directory.is_dir() {
            return Ok(directory);
        }
        let work = host::WorkDir::at(self.cache.join(format!("partial-{}", std::process::id())))?;
        host::output(self.apt("apt-get").args(["download", package]).current_dir(work.path()))?;
        let unpacked = work.path().join("root");
        for archive in host::entries_below(work.path())? {
            host::run(Command::new("dpkg-deb").arg("--extract").arg(archive).arg(&unpacked))?;
        }
        host::rename(&unpacked, &directory)?;
        Ok(directory)
    }

    /// Downloads the source package from which the current version of a package was built.
    pub fn download_source(&self, package: &str, directory: &Path) -> Result<(), String> {
        let selection = format!("{package}={}", self.version(package)?);
        host::create_dir_all(directory)?;
        let mut download = self.apt("apt-get");
        download.args(["source", "--download-only", &selection]).current_dir(directory);
        host::output(&mut download).map(drop)
    }

    fn update_index(&self) -> Result<(), String> {
        let stamp = self.cache.join("updated");
        let updated = stamp.metadata().and_then(|metadata| metadata.modified());
        if updated.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < INDEX_AGE_MAX)) {
            return Ok(());
        }
        tools::check(&[TOOLS])?;
        if !Path::new(KEYRING).is_file() {
            return Err(format!("not installed: {KEYRING}; apt install debian-archive-keyring"));
        }
        host::create_dir_all(&self.cache.join("lists/partial"))?;
        let mut sources = String::new();
        for suite in ["debian bookworm", "debian-security bookworm-security"] {
            for kind in ["deb", "deb-src"] {
                sources +=
                    &format!("{kind} [signed-by={KEYRING}] http://deb.debian.org/{suite} main\n");
            }
        }
        host::write(&self.cache.join("sources.list"), &sources)?;
        // The machine's proxy settings apply, but its hooks must not run.
        let hooks = ["Pre-Invoke", "Post-Invoke", "Post-Invoke-Success"]
            .map(|hook| format!("#clear APT::Update::{hook};\n"));
        host::write(&self.cache.join("apt.conf"), &hooks.concat())?;
        host::output(self.apt("apt-get").args(["update", "--error-on=any"]))?;
        host::write(&stamp, "\n")
    }

    fn apt(&self, program: &str) -> Command {
        let cache = self.cache.display();
        let architecture = self.architecture.debian_name();
        let mut command = Command::new(program);
        command.arg("-qq").arg("--config-file").arg(self.cache.join("apt.conf"));
        for option in [
            &format!("APT::Architecture={architecture}"),
            &format!("APT::Architectures={architecture}"),
            &format!("Dir::Etc::sourcelist={cache}/sources.list"),
            &format!("Dir::State::lists={cache}/lists"),
            &format!("Dir::Cache={cache}"),
            "Dir::Cache::pkgcache=pkgcache.bin",
            "Dir::Etc::sourceparts=-",
            "Dir::State::status=/dev/null",
            "Acquire::Languages=none",
            "APT::Sandbox::User=root",
        ] {
            command.args(["--option", option]);
        }
        command
    }
}
