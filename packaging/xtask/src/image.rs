//! The file system of a container image for one architecture.
//!
//! The minimal image holds the packaged programs, the C library files that they load, their
//! licenses, and the directories that they write to. It has no shell. The same inputs give the same
//! bytes.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::architecture::Architecture;
use crate::builder::{PROGRAMS, WorkspaceBuilder};
use crate::debian::DebianPackages;
use crate::elf::{self, LinkRequirements};
use crate::host::WorkDir;
use crate::owner::ProjectOwner;
use crate::system_component::{self, GLIBC_LICENSE, SystemComponent};
use crate::{busybox, host, image_notices};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The server's uid and gid. They match the official ZooKeeper image, so that its volumes work.
pub const USER: u32 = 1000;

/// The version of the C library in Debian 12.
const DEBIAN_GLIBC: &str = "2.36";

/// The path and contents of each system configuration file in the image.
const FILES: &[(&str, &str)] = &[
    ("etc/passwd", "root:x:0:0::/:/sbin/nologin\nzookeeper:x:1000:1000::/data:/sbin/nologin\n"),
    ("etc/group", "root:x:0:\nzookeeper:x:1000:\n"),
    ("etc/nsswitch.conf", "hosts: files dns\n"),
];

/// The directories that belong to the server's user and group.
const SERVER_DIRECTORIES: &[&str] = &["conf", "data", "datalog"];

/// The volume locations of Bitnami's and Confluent's images. Group 0 can write to them too, because
/// Compose files for these images often select another uid.
const GROUP_WRITABLE_DIRECTORIES: &[&str] = &[
    "bitnami",
    "bitnami/zookeeper",
    "bitnami/zookeeper/data",
    "var/lib/zookeeper",
    "var/lib/zookeeper/data",
    "var/lib/zookeeper/log",
];

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub enum ImageVariant {
    /// Only zk-agent, zkctl and the C library
    Minimal,
    /// Also Bash, BusyBox, Kerberos and ZooKeeper's scripts, for existing deployments
    Busybox,
}

impl ImageVariant {
    /// Returns the suffix for the image's tag and file name.
    pub fn suffix(self) -> &'static str {
        match self {
            ImageVariant::Minimal => "",
            ImageVariant::Busybox => "-busybox",
        }
    }

    pub fn default_name(self) -> String {
        format!("zk-agent:{VERSION}{}", self.suffix())
    }
}

/// An image with a single layer, which is deleted on drop.
pub struct ContainerImage {
    pub architecture: &'static str,
    pub variant: ImageVariant,
    pub owner: ProjectOwner,
    pub components: Vec<SystemComponent>,
    /// The licenses of all contents, as an SPDX expression.
    pub licenses: String,
    work: WorkDir,
}

impl ContainerImage {
    /// Builds the image, from the programs in `binaries` if that is given.
    pub fn build(
        builder: &WorkspaceBuilder,
        variant: ImageVariant,
        binaries: Option<&Path>,
        commit: &SourceCommit,
    ) -> Result<ContainerImage, String> {
        let WorkspaceBuilder { root, target, toolchain, .. } = builder;
        let binaries = binaries.map_or_else(|| builder.programs(), host::absolute)?;
        let architecture =
            toolchain.architecture().map_or(toolchain.machine(), Architecture::debian_name);
        let work = WorkDir::new(target, &format!("image-{architecture}{}", variant.suffix()))?;
        let tree = work.path().join("root");
        lay_out(&tree, &binaries, builder)?;
        let mut components = match variant {
            ImageVariant::Minimal => Vec::new(),
            ImageVariant::Busybox => busybox::add_to_image(&tree, builder)?,
        };
        components.push(add_c_library(&tree, variant, builder)?);
        let owner = ProjectOwner::load(root)?;
        let licenses = image_notices::add_to_image(&tree, builder, &owner, &components)?;
        let image = ContainerImage { architecture, variant, owner, components, licenses, work };
        pack_layer(&tree, &image.layer(), commit)?;
        Ok(image)
    }

    /// Returns the path of the uncompressed layer.
    pub fn layer(&self) -> PathBuf {
        self.work.path().join("layer.tar")
    }
}

/// The commit whose time and revision are written into an image.
pub struct SourceCommit {
    seconds: String,
    /// The time in RFC 3339 format.
    pub created: String,
    pub revision: String,
}

impl SourceCommit {
    pub fn of(root: &Path) -> Result<SourceCommit, String> {
        let git = |words: &[&str]| {
            let text = host::output(Command::new("git").args(words).current_dir(root))?;
            Ok::<String, String>(text.trim().to_owned())
        };
        let seconds = match std::env::var("SOURCE_DATE_EPOCH") {
            Ok(seconds) => seconds,
            Err(_) => git(&["log", "-1", "--format=%ct"])?,
        };
        let created = crate::changelog::date(&format!("@{seconds}"), "+%Y-%m-%dT%H:%M:%SZ")?;
        let revision = git(&["rev-parse", "HEAD"])?;
        Ok(SourceCommit { seconds, created, revision })
    }

    /// Returns a command that appends the entries given as further arguments to an archive. They
    /// are sorted, have the time of the commit, and belong to `uid` and `gid`.
    pub fn tar(&self, directory: &Path, archive: &Path, uid: u32, gid: u32) -> Command {
        let mut tar = Command::new("tar");
        tar.args(["--append", "--format=ustar", "--sort=name", "--numeric-owner"]);
        tar.arg(format!("--mtime=@{}", self.seconds));
        tar.args([format!("--owner={uid}"), format!("--group={gid}")]);
        tar.arg("--file").arg(archive).arg("--directory").arg(directory);
        tar
    }
}

/// Creates the tree of the minimal image, without its libraries.
fn lay_out(tree: &Path, binaries: &Path, builder: &WorkspaceBuilder) -> Result<(), String> {
    for name in [&["etc", "usr/bin"], SERVER_DIRECTORIES, GROUP_WRITABLE_DIRECTORIES].concat() {
        host::create_dir_all(&tree.join(name))?;
    }
    for name in PROGRAMS {
        let program = binaries.join(name);
        builder.toolchain.check_output(&program)?;
        builder.toolchain.strip(&install(&program, tree, &format!("usr/bin/{name}"))?)?;
    }
    host::symlink(&tree.join("usr/bin"), "zkctl", "zkCli.sh")?;
    FILES.iter().try_for_each(|(name, text)| host::write(&tree.join(name), text))
}

/// Copies a program or library to a path inside the tree, and returns the copy.
fn install(file: &Path, tree: &Path, path: &str) -> Result<PathBuf, String> {
    let copy = tree.join(path.trim_start_matches('/'));
    host::copy(file, &copy)?;
    host::set_mode(&copy, 0o755)?;
    Ok(copy)
}

/// Adds a C library that is new enough for every file in the tree.
///
/// With `--arch`, that is Debian's. Otherwise the programs may need this machine's version, and the
/// files of the BusyBox variant need Debian's, so that variant gets the newer of the two.
fn add_c_library(
    tree: &Path,
    variant: ImageVariant,
    builder: &WorkspaceBuilder,
) -> Result<SystemComponent, String> {
    let is_host_build = builder.toolchain.release_architecture().is_none();
    if is_host_build && (variant == ImageVariant::Minimal || is_host_glibc_newer()?) {
        add_host_libraries(tree, elf::files_below(tree)?)?;
        return system_component::register_host_glibc(tree, &builder.root);
    }
    let packages = DebianPackages::new(builder.toolchain.architecture()?, &builder.target);
    let missing = add_debian_libraries(tree, &packages)?;
    if is_host_build {
        // Programs that xtask has not linked also need libgcc_s.
        let programs = PROGRAMS.iter().map(|name| tree.join("usr/bin").join(name));
        add_host_libraries(tree, programs.collect())?;
    }
    for name in missing {
        if !has_library(tree, &name)? {
            return Err(format!("the image needs {name}, which none of its packages contains"));
        }
    }
    system_component::register_package(tree, &packages, "libc6", GLIBC_LICENSE)
}

fn is_host_glibc_newer() -> Result<bool, String> {
    let version = SystemComponent::host_glibc()?.version;
    Ok(elf::version_numbers(&version) > elf::version_numbers(DEBIAN_GLIBC))
}

/// Adds the loader and the libraries that the files use on this machine, if the tree lacks them.
fn add_host_libraries(tree: &Path, files: Vec<PathBuf>) -> Result<(), String> {
    for file in files {
        if LinkRequirements::read(&file)?.libraries.is_empty() {
            continue;
        }
        let report = host::output(Command::new("ldd").arg(&file))?;
        let libraries = report
            .lines()
            .filter_map(|line| line.split_whitespace().find(|word| word.starts_with('/')));
        for path in libraries {
            if !has_library(tree, path)? {
                install(Path::new(path), tree, path)?;
            }
        }
    }
    Ok(())
}

/// Adds the parts of Debian's `libc6` that the files in the tree need. Returns the names of the
/// other libraries that are missing.
fn add_debian_libraries(tree: &Path, packages: &DebianPackages) -> Result<Vec<String>, String> {
    let package = packages.unpack("libc6")?;
    let directory = format!("lib/{}", packages.architecture.multiarch());
    let mut pending = Vec::new();
    for file in elf::files_below(tree)? {
        let requirements = LinkRequirements::read(&file)?;
        pending.extend(requirements.libraries);
        // In the package, the loader's standard path is only a symbolic link.
        if let Some(path) = requirements.interpreter {
            install(&package.join(&directory).join(file_name(&path)), tree, &path)?;
        }
    }
    let mut missing = Vec::new();
    while let Some(name) = pending.pop() {
        if has_library(tree, &name)? {
            continue;
        }
        let path = format!("{directory}/{name}");
        if package.join(&path).exists() {
            let library = install(&package.join(&path), tree, &path)?;
            pending.extend(LinkRequirements::read(&library)?.libraries);
        } else {
            missing.push(name);
        }
    }
    Ok(missing)
}

fn has_library(tree: &Path, path: &str) -> Result<bool, String> {
    Ok(host::entries_below(tree)?.iter().any(|entry| entry.ends_with(file_name(path))))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Packs the tree with fixed owners, and with modes that do not depend on the umask.
fn pack_layer(tree: &Path, layer: &Path, commit: &SourceCommit) -> Result<(), String> {
    let writable = [SERVER_DIRECTORIES, GROUP_WRITABLE_DIRECTORIES].concat();
    let mut tar = commit.tar(tree, layer, 0, 0);
    tar.arg("--no-recursion");
    for path in host::entries_below(tree)? {
        normalize_mode(&path)?;
        let name = path.strip_prefix(tree).expect("the entry is below the tree");
        if !writable.iter().any(|directory| name.starts_with(directory)) {
            tar.arg(name);
        }
    }
    host::run(&mut tar)?;
    host::run(commit.tar(tree, layer, USER, USER).args(SERVER_DIRECTORIES))?;
    let mut tar = commit.tar(tree, layer, USER, 0);
    host::run(tar.args(["--no-recursion", "--mode=775"]).args(GROUP_WRITABLE_DIRECTORIES))
}

/// Sets the mode to 755 or 644. Sticky directories such as `/tmp` keep their mode.
fn normalize_mode(path: &Path) -> Result<(), String> {
    let metadata =
        path.symlink_metadata().map_err(|error| format!("{}: {error}", path.display()))?;
    let mode = metadata.permissions().mode();
    if metadata.is_symlink() || mode & 0o1000 != 0 {
        return Ok(());
    }
    host::set_mode(path, if mode & 0o100 == 0 { 0o644 } else { 0o755 })
}
