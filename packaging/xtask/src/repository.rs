//! Creates apt and dnf repositories as static files that any web server can serve.
//!
//! A published package is never replaced, because hosts that have already installed it would not
//! notice the change.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::signer::ReleaseSigner;
use crate::tools::RequiredTool;
use crate::{host, stage};

/// The programs that generate the repository indexes.
pub const TOOLS: &[RequiredTool] =
    &[("apt-ftparchive", "apt-utils"), ("gzip", "gzip"), ("createrepo_c", "createrepo-c")];

/// The directories that contain the Debian and RPM packages.
pub const POOL: &str = "apt/pool/main";
pub const PACKAGES: &str = "dnf/Packages";

/// The file name of the public signing key.
pub const KEY: &str = "zk-agent.asc";

/// The two repositories of a release.
pub struct PackageRepositories<'a> {
    /// The directory that contains `apt` and `dnf`.
    pub out: &'a Path,
    /// The URL at which `out` will be served, without a trailing slash.
    pub url: Option<&'a str>,
    /// The output directory of an earlier release, whose packages must remain installable.
    pub previous: Option<&'a Path>,
    pub signer: Option<&'a ReleaseSigner>,
}

impl PackageRepositories<'_> {
    /// Creates the apt repository, with the suite `stable` and the component `main`.
    pub fn make_apt(&self, packages: &[PathBuf]) -> Result<(), String> {
        let published = self.copy_packages(POOL, packages)?;
        let stems = published.iter().filter_map(|file| file.file_stem()?.to_str());
        let architectures = BTreeSet::from_iter(stems.filter_map(|stem| stem.rsplit('_').next()));
        let top = self.out.join("apt");
        let suite = top.join("dists/stable");
        for architecture in &architectures {
            let index = suite.join(format!("main/binary-{architecture}"));
            host::create_dir_all(&index)?;
            let mut list = Command::new("apt-ftparchive");
            list.args(["--arch", architecture, "packages", "pool"]).current_dir(&top);
            host::write(&index.join("Packages"), &host::output(&mut list)?)?;
            host::run(Command::new("gzip").args(["-9nk", "Packages"]).current_dir(&index))?;
        }
        let mut describe = Command::new("apt-ftparchive");
        let architectures = format!("Architectures={}", Vec::from_iter(architectures).join(" "));
        let fields = ["Origin=zk-agent", "Label=zk-agent", "Suite=stable", "Codename=stable"];
        for field in fields.into_iter().chain(["Components=main", &architectures]) {
            describe.args(["-o", &format!("APT::FTPArchive::Release::{field}")]);
        }
        let release = suite.join("Release");
        host::write(&release, &host::output(describe.args(["release", "."]).current_dir(&suite))?)?;
        if let Some(signer) = self.signer {
            signer.sign_inline(&release, &suite.join("InRelease"))?;
            signer.sign_detached(&release, &suite.join("Release.gpg"))?;
        }
        let Some(url) = self.url else { return Ok(()) };
        self.write_apt_sources(url, &top)
    }

    /// Creates the dnf repository. If there is a signing key, the packages are signed too.
    pub fn make_dnf(&self, packages: &[PathBuf]) -> Result<(), String> {
        let published = self.copy_packages(PACKAGES, packages)?;
        if let Some(signer) = self.signer {
            for package in &published {
                signer.sign_rpm(package)?;
            }
        }
        let top = self.out.join("dnf");
        let mut index = Command::new("createrepo_c");
        stage::run_packer(index.arg("--no-database").arg(&top), "createrepo-c")?;
        if let Some(signer) = self.signer {
            let index = top.join("repodata/repomd.xml");
            signer.sign_detached(&index, &index.with_extension("xml.asc"))?;
        }
        let Some(url) = self.url else { return Ok(()) };
        let checks = match self.signer {
            Some(_) => format!("gpgcheck=1\nrepo_gpgcheck=1\ngpgkey={url}/{KEY}\n"),
            None => "gpgcheck=0\n".to_owned(),
        };
        let text = format!("[zk-agent]\nname=zk-agent\nbaseurl={url}/dnf\nenabled=1\n{checks}");
        host::write(&top.join("zk-agent.repo"), &text)
    }

    /// Writes the two alternative files for `/etc/apt/sources.list.d`. One embeds the public key,
    /// which needs apt 2.4, and the other names a key file. Either way, apt trusts the key only for
    /// this repository.
    fn write_apt_sources(&self, url: &str, directory: &Path) -> Result<(), String> {
        let source = format!("Types: deb\nURIs: {url}/apt\nSuites: stable\nComponents: main\n");
        let write =
            |name, trust: &str| host::write(&directory.join(name), &format!("{source}{trust}"));
        let Some(signer) = self.signer else { return write("zk-agent.sources", "Trusted: yes\n") };
        let mut embedded_key = String::from("Signed-By:\n");
        for line in signer.public_key.lines() {
            let _ = writeln!(embedded_key, " {}", if line.is_empty() { "." } else { line });
        }
        write("zk-agent.sources", &embedded_key)?;
        write("zk-agent-keyring.sources", &format!("Signed-By: /usr/share/keyrings/{KEY}\n"))
    }

    /// Copies the previous and new packages into a directory, and returns the paths of the copies.
    fn copy_packages(&self, folder: &str, new: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
        let earlier = self.previous.map(|previous| host::files(&previous.join(folder)));
        let earlier = earlier.transpose()?.unwrap_or_default();
        let folder = self.out.join(folder);
        host::create_dir_all(&folder)?;
        for file in earlier.iter().chain(new) {
            let name = file.file_name().unwrap_or_default();
            if folder.join(name).exists() {
                return Err(format!(
                    "{} is published already; add an entry to packaging/deb/changelog",
                    name.display()
                ));
            }
            host::copy(file, &folder.join(name))?;
        }
        host::files(&folder)
    }
}
