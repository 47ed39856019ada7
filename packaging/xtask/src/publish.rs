//! `cargo xtask publish`: collects all release files and the apt and dnf repositories in one
//! directory.
//!
//! Nothing is uploaded. The tools, signing key and arguments are checked before anything is
//! compiled, and the directory gets its final name only when it is complete.

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::builder::{PathBufValueParser, TypedValueParser};

use crate::builder::{BuildOptions, WorkspaceBuilder};
use crate::changelog::Changelog;
use crate::debian::DebianPackages;
use crate::host::WorkDir;
use crate::image::{ContainerImage, ImageVariant, SourceCommit};
use crate::owner::{PLACEHOLDER_MAINTAINER, ProjectOwner};
use crate::repository::{self, PackageRepositories};
use crate::signer::{self, ReleaseSigner};
use crate::system_component::SystemComponent;
use crate::tools::{self, RequiredTool};
use crate::{crates, deb, host, oci, rpm, sbom, static_zkctl, tarball};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The programs required for the images and checksums.
const TOOLS: &[RequiredTool] = &[("git", "git"), ("ldd", "libc-bin"), ("sha256sum", "coreutils")];

#[derive(clap::Args)]
pub struct PublishOptions {
    /// Sign with this GnuPG key
    #[arg(long)]
    key: Option<String>,
    /// Where the directory will be served. Adds the files that point apt and dnf at it
    #[arg(long)]
    url: Option<String>,
    /// Fail unless this Git tag, such as v1.2.3, matches the version in Cargo.toml
    #[arg(long)]
    tag: Option<String>,
    /// The directory of the previous release, whose packages stay in the repositories
    #[arg(long, value_name = "DIR", value_parser = absolute_path())]
    previous: Option<PathBuf>,
    /// The output directory, which must be missing or empty [default: target/publish]
    #[arg(long, value_name = "DIR", value_parser = absolute_path())]
    out: Option<PathBuf>,
    /// Use the output of `cargo xtask release`
    #[arg(long, value_name = "DIR", value_parser = absolute_path(), conflicts_with = "arch")]
    binaries: Option<PathBuf>,
    /// Use the output of `cargo xtask deb`
    #[arg(long, value_name = "DIR", value_parser = absolute_path(), conflicts_with = "arch")]
    debs: Option<PathBuf>,
    /// Use the output of `cargo xtask rpm`
    #[arg(long, value_name = "DIR", value_parser = absolute_path(), conflicts_with = "arch")]
    rpms: Option<PathBuf>,
    #[command(flatten)]
    build: BuildOptions,
}

fn absolute_path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(std::path::absolute)
}

fn required_tools(options: &PublishOptions) -> [&'static [RequiredTool]; 7] {
    let needed = |needed: bool, list: &'static [RequiredTool]| if needed { list } else { &[] };
    [
        TOOLS,
        tools::BUILD,
        tarball::TOOLS,
        repository::TOOLS,
        needed(options.debs.is_none(), tools::DEB),
        needed(options.rpms.is_none(), tools::RPM),
        needed(options.key.is_some(), signer::TOOLS),
    ]
}

/// Checks the options, as far as that is possible without building.
fn check(options: &PublishOptions) -> Result<(), String> {
    if let Some(tag) = &options.tag
        && tag.strip_prefix('v') != Some(VERSION)
    {
        return Err(format!("--tag {tag}: the version in Cargo.toml requires the tag v{VERSION}"));
    }
    if let Some(url) = &options.url {
        let known = ["https://", "http://", "file:///"].iter().any(|head| url.starts_with(head));
        if !known || url.contains(char::is_whitespace) {
            return Err(format!("--url {url}: give https://HOST/PATH, without spaces"));
        }
    }
    if let Some(previous) = &options.previous
        && ![repository::POOL, repository::PACKAGES].iter().all(|part| previous.join(part).is_dir())
    {
        let previous = previous.display();
        return Err(format!("--previous {previous}: not created by cargo xtask publish"));
    }
    if let Some(out) = &options.out
        && out.exists()
        && !out.read_dir().is_ok_and(|mut entries| entries.next().is_none())
    {
        return Err(format!("--out {}: not an empty folder", out.display()));
    }
    for (folder, kind) in [(&options.debs, "deb"), (&options.rpms, "rpm")] {
        if let Some(folder) = folder {
            packages(folder, kind)?;
        }
    }
    Ok(())
}

/// Builds the release directory.
pub fn run(options: PublishOptions, root: &Path, target: &Path) -> Result<(), String> {
    let builders = options.build.for_packaging(root, target, &required_tools(&options))?;
    check(&options)?;
    let mut components = Vec::new();
    if builders.iter().any(|builder| builder.toolchain.is_native()) {
        components.push(static_zkctl::glibc()?);
    }
    let signer = options.key.as_deref().map(ReleaseSigner::new).transpose()?;
    let out = options.out.clone().unwrap_or_else(|| target.join("publish"));
    let name = out.file_name().ok_or("--out must end in a directory name")?;
    let partial = format!("{}.partial-{}", name.display(), std::process::id());
    let work = WorkDir::at(out.with_file_name(partial))?;
    add_archives(&options, &builders, work.path())?;
    components.extend(add_images(&options, &builders, work.path(), root)?);
    if !options.build.arch.is_empty() {
        add_image_sources(&components, work.path(), root, target)?;
    }
    let sbom = sbom::cyclonedx(&builders, crates::linked(&builders)?, &components)?;
    host::write(&work.path().join(format!("zk-agent-{VERSION}.cdx.json")), &sbom)?;
    add_packages(&options, &builders, signer.as_ref(), work.path(), root, target)?;
    add_checksums(signer.as_ref(), work.path())?;
    // The web server runs as a different user and needs read access.
    host::run(Command::new("chmod").args(["-R", "a+rX"]).arg(work.path()))?;
    if options.out.is_none() && out.exists() {
        std::fs::remove_dir_all(&out).map_err(|error| format!("{}: {error}", out.display()))?;
    }
    std::fs::rename(work.path(), &out).map_err(|error| format!("{}: {error}", out.display()))?;
    println!("{}", out.display());
    if options.build.arch.is_empty() {
        eprintln!(
            "xtask: built only for this machine; for a public release give --arch amd64,arm64"
        );
    }
    if ProjectOwner::load(root)?.maintainer == PLACEHOLDER_MAINTAINER {
        eprintln!("xtask: the owner is a placeholder; for a public release set it in Cargo.toml");
    }
    if signer.is_none() {
        eprintln!("xtask: nothing is signed; for a public release give --key");
    }
    Ok(())
}

/// Adds the static zkctl and, with `--arch`, the tarballs.
fn add_archives(
    options: &PublishOptions,
    builders: &[WorkspaceBuilder],
    out: &Path,
) -> Result<(), String> {
    for builder in builders {
        if builder.toolchain.is_native() {
            let binaries = options.binaries.clone().map_or_else(|| builder.programs(), Ok)?;
            static_zkctl::pack(&binaries, out, builder)?;
        }
        if !options.build.arch.is_empty() {
            tarball::make(builder, out)?;
        }
    }
    Ok(())
}

/// Adds an image for each architecture, and one that combines them. Returns their components.
fn add_images(
    options: &PublishOptions,
    builders: &[WorkspaceBuilder],
    out: &Path,
    root: &Path,
) -> Result<Vec<SystemComponent>, String> {
    let commit = SourceCommit::of(root)?;
    let mut components = Vec::new();
    let mut variants = vec![ImageVariant::Minimal];
    // BusyBox has to be downloaded, and a build without `--arch` works offline.
    if !options.build.arch.is_empty() {
        variants.push(ImageVariant::Busybox);
    }
    for variant in variants {
        let write = |images: &[ContainerImage], platform: &str| {
            let file = format!("zk-agent-{VERSION}{}-{platform}.oci.tar", variant.suffix());
            oci::write_archive(images, &variant.default_name(), &commit, &out.join(file))
        };
        let mut images = Vec::new();
        for builder in builders {
            let image =
                ContainerImage::build(builder, variant, options.binaries.as_deref(), &commit)?;
            write(std::slice::from_ref(&image), builder.toolchain.machine())?;
            components.extend_from_slice(&image.components);
            images.push(image);
        }
        if images.len() > 1 {
            write(&images, "multiarch")?;
        }
    }
    Ok(components)
}

/// Adds the source packages that the GPL and LGPL require us to provide with the images.
fn add_image_sources(
    components: &[SystemComponent],
    out: &Path,
    root: &Path,
    target: &Path,
) -> Result<(), String> {
    let name = format!("zk-agent-{VERSION}-image-sources");
    let work = WorkDir::new(target, "image-sources")?;
    let copyleft = components.iter().filter(|component| component.is_copyleft());
    for package in copyleft.filter_map(|component| component.package.as_ref()) {
        let packages = DebianPackages::new(package.architecture, target);
        packages.copy_source(package, &work.path().join(&name))?;
    }
    let mut tar = SourceCommit::of(root)?.tar(work.path(), &out.join(format!("{name}.tar")), 0, 0);
    host::run(tar.args(["--mode=u=rwX,go=rX", &name]))
}

/// Adds the packages and their repositories.
fn add_packages(
    options: &PublishOptions,
    builders: &[WorkspaceBuilder],
    signer: Option<&ReleaseSigner>,
    out: &Path,
    root: &Path,
    target: &Path,
) -> Result<(), String> {
    let changelog = Changelog::load(root, None)?;
    if options.debs.is_none() {
        deb::make(builders, &changelog, &target.join("deb"), target)?;
    }
    if options.rpms.is_none() {
        rpm::make(builders, &changelog, &target.join("rpm"), target)?;
    }
    let debs = packages(options.debs.as_deref().unwrap_or(&target.join("deb")), "deb")?;
    let rpms = packages(options.rpms.as_deref().unwrap_or(&target.join("rpm")), "rpm")?;
    let url = options.url.as_deref().map(|url| url.trim_end_matches('/'));
    let previous = options.previous.as_deref();
    let repositories = PackageRepositories { out, url, previous, signer };
    repositories.make_apt(&debs)?;
    repositories.make_dnf(&rpms)?;
    // Copy the direct downloads from the repositories, where the packages may have been signed.
    for (folder, files) in [(repository::POOL, debs), (repository::PACKAGES, rpms)] {
        for name in files.iter().filter_map(|file| file.file_name()) {
            host::copy(&out.join(folder).join(name), &out.join(name))?;
        }
    }
    Ok(())
}

/// Adds the checksums of all downloads, their signature, and the public key.
fn add_checksums(signer: Option<&ReleaseSigner>, out: &Path) -> Result<(), String> {
    let files = host::files(out)?;
    let names = files.iter().filter_map(|file| file.file_name());
    let sums = out.join("SHA256SUMS");
    host::write(&sums, &host::output(Command::new("sha256sum").args(names).current_dir(out))?)?;
    let Some(signer) = signer else { return Ok(()) };
    signer.sign_detached(&sums, &sums.with_extension("asc"))?;
    host::write(&out.join(repository::KEY), &signer.public_key)
}

/// Returns the packages with the extension `kind` in a directory. Fails if there are none, or if
/// any package has a different version.
fn packages(folder: &Path, kind: &str) -> Result<Vec<PathBuf>, String> {
    let found = host::files_of_kind(folder, kind)?;
    if found.is_empty() {
        return Err(format!(
            "{} contains no .{kind} files; build them with cargo xtask {kind}",
            folder.display()
        ));
    }
    for file in &found {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if !name.split(['_', '-']).any(|part| part == VERSION) {
            return Err(format!("{} does not match version {VERSION}", file.display()));
        }
    }
    Ok(found)
}
