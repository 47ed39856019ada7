//! Downloads Debian 12 packages of any architecture, for the container images.
//!
//! apt runs with a private state directory, so it needs no root privileges and does not change this
//! machine. It verifies every download against Debian's archive keys. The package index is updated
//! daily, so that images get security updates.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::architecture::Architecture;
use crate::host;
use crate::tools::{self, RequiredTool};

const TOOLS: &[RequiredTool] = &[("apt-get", "apt"), ("dpkg-deb", "dpkg")];
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
const INDEX_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The identity of a binary package, and of the source package that it was built from.
#[derive(Clone)]
pub struct PackageRecord {
    name: String,
    pub version: String,
    pub architecture: Architecture,
    source: String,
    source_version: String,
}

impl PackageRecord {
    /// Returns the entry that dpkg's database would have for the installed package.
    pub fn dpkg_status(&self) -> String {
        let PackageRecord { name, version, source, source_version, .. } = self;
        format!(
            "Package: {name}\nStatus: install ok installed\nArchitecture: {}\n\
             Source: {source} ({source_version})\nVersion: {version}\n",
            self.architecture.debian_name()
        )
    }

    /// Returns the package URL. Debian's advisories name the source, which is in `upstream`.
    pub fn purl(&self) -> String {
        let PackageRecord { name, source, .. } = self;
        let version = self.version.replace('+', "%2B");
        let architecture = self.architecture.debian_name();
        format!(
            "pkg:deb/debian/{name}@{version}?arch={architecture}&distro=debian-12&upstream={source}"
        )
    }
}

/// The Debian packages of one architecture, cached in the target directory.
pub struct DebianPackages {
    pub architecture: Architecture,
    cache: PathBuf,
    /// The results of earlier lookups, because apt decompresses its index for each one.
    records: RefCell<BTreeMap<String, PackageRecord>>,
}

impl DebianPackages {
    pub fn new(architecture: Architecture, target: &Path) -> DebianPackages {
        let cache = target.join("xtask/debian").join(architecture.debian_name());
        DebianPackages { architecture, cache, records: RefCell::default() }
    }

    /// Describes the current version of a package.
    pub fn record(&self, package: &str) -> Result<PackageRecord, String> {
        if let Some(record) = self.records.borrow().get(package) {
            return Ok(record.clone());
        }
        let record = self.look_up(package)?;
        self.records.borrow_mut().insert(package.to_owned(), record.clone());
        Ok(record)
    }

    fn look_up(&self, package: &str) -> Result<PackageRecord, String> {
        self.update_index()?;
        let text =
            host::output(self.apt("apt-cache").args(["show", "--no-all-versions", package]))?;
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let version =
            field("Version: ").ok_or_else(|| format!("Debian has no package {package}"))?;
        // Debian omits the source's name and version if the binary package has the same values.
        let source = field("Source: ").unwrap_or(package).trim_end_matches(')');
        let (source, source_version) = source.split_once(" (").unwrap_or((source, version));
        Ok(PackageRecord {
            name: package.to_owned(),
            version: version.to_owned(),
            architecture: self.architecture,
            source: source.to_owned(),
            source_version: source_version.to_owned(),
        })
    }

    /// Returns a directory that contains the files of a package.
    pub fn unpack(&self, package: &str) -> Result<PathBuf, String> {
        let directory = self.cache.join(format!("{package}_{}", self.record(package)?.version));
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

    /// Copies the source package from which a package was built into a directory.
    pub fn copy_source(&self, package: &PackageRecord, directory: &Path) -> Result<(), String> {
        let selection = format!("{}={}", package.source, package.source_version);
        let cached = self.cache.with_file_name("source").join(&selection);
        host::create_dir_all(&cached)?;
        // apt skips the files that it has already downloaded.
        let mut download = self.apt("apt-get");
        download.args(["source", "--download-only", "--only-source", &selection]);
        host::output(download.current_dir(&cached))?;
        for file in host::entries_below(&cached)? {
            host::copy(&file, &directory.join(file.file_name().unwrap_or_default()))?;
        }
        Ok(())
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
