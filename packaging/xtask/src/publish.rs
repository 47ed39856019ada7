//! `cargo xtask publish`: one folder with every file of a release, and repositories for apt and dnf.
//!
//! It uploads nothing. Tools, key and arguments are checked before anything is compiled, and the
//! folder gets its name only when it is complete.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::library::{self, WorkDir};
use crate::repository::{self, Repositories};
use crate::signer::{self, Signer};
use crate::tools::{self, Tool};
use crate::{deb, host, oci, rpm, sbom, stage, static_zkctl};

pub const USAGE: &str = "\
usage: cargo xtask publish [--key KEY] [--url URL] [--previous DIR] [--out DIR]
                           [--binaries DIR] [--debs DIR] [--rpms DIR]

Builds all files of a release into target/publish: .deb, .rpm, a static zkctl, the image, an SBOM,
checksums, and repositories for apt and dnf. Uploads nothing.
  --key KEY       sign with this key of gpg
  --url URL       where the folder will be served; adds the files that point apt and dnf at it
  --previous DIR  the folder of the last release; its packages stay in the repositories
  --out DIR       another folder, which must be missing or empty
  --binaries DIR  use what cargo xtask release has built (target/dist)
  --debs DIR      use what cargo xtask deb has built
  --rpms DIR      use what cargo xtask rpm has built
";

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// For the image and the checksums.
const TOOLS: &[Tool] = &[("git", "git"), ("ldd", "libc-bin"), ("sha256sum", "coreutils")];

#[derive(Default)]
struct Call {
    key: Option<String>,
    url: Option<String>,
    previous: Option<PathBuf>,
    out: Option<PathBuf>,
    binaries: Option<PathBuf>,
    debs: Option<PathBuf>,
    rpms: Option<PathBuf>,
}

fn parse(mut words: impl Iterator<Item = String>) -> Result<Option<Call>, String> {
    let mut call = Call::default();
    while let Some(word) = words.next() {
        if word == "--help" {
            return Ok(None);
        }
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        let mut path = || std::path::absolute(value()?).map_err(|error| format!("{word}: {error}"));
        match word.as_str() {
            "--previous" => call.previous = Some(path()?),
            "--out" => call.out = Some(path()?),
            "--binaries" => call.binaries = Some(path()?),
            "--debs" => call.debs = Some(path()?),
            "--rpms" => call.rpms = Some(path()?),
            "--key" => call.key = Some(value()?),
            "--url" => call.url = Some(value()?.trim_end_matches('/').to_owned()),
            _ => return Err(format!("unknown option {word}\n{USAGE}")),
        }
    }
    Ok(Some(call))
}

/// Everything that can be checked without building.
fn check(call: &Call) -> Result<(), String> {
    let needed = |needed: bool, list: &'static [Tool]| if needed { list } else { &[] };
    tools::check(&[
        TOOLS,
        tools::BUILD,
        static_zkctl::TOOLS,
        repository::TOOLS,
        needed(call.debs.is_none(), tools::DEB),
        needed(call.rpms.is_none(), tools::RPM),
        needed(call.key.is_some(), signer::TOOLS),
    ])?;
    if let Some(url) = &call.url {
        let known = ["https://", "http://", "file:///"].iter().any(|head| url.starts_with(head));
        if !known || url.contains(char::is_whitespace) {
            return Err(format!("--url {url}: give https://HOST/PATH, without spaces"));
        }
    }
    if let Some(previous) = &call.previous
        && ![repository::POOL, repository::PACKAGES].iter().all(|part| previous.join(part).is_dir())
    {
        let previous = previous.display();
        return Err(format!("--previous {previous}: not a folder of cargo xtask publish"));
    }
    if let Some(out) = &call.out
        && out.exists()
        && !out.read_dir().is_ok_and(|mut entries| entries.next().is_none())
    {
        return Err(format!("--out {}: not an empty folder", out.display()));
    }
    for (folder, kind) in [(&call.debs, "deb"), (&call.rpms, "rpm")] {
        folder.as_deref().map(|folder| packages(folder, kind)).transpose()?;
    }
    Ok(())
}

/// Builds the folder.
pub fn run(words: impl Iterator<Item = String>, root: &Path, target: &Path) -> Result<(), String> {
    let Some(call) = parse(words)? else {
        print!("{USAGE}");
        return Ok(());
    };
    check(&call)?;
    let glibc = static_zkctl::glibc()?;
    let signer = call.key.as_deref().map(Signer::new).transpose()?;
    let out = call.out.clone().unwrap_or_else(|| target.join("publish"));
    let name = out.file_name().ok_or("--out needs the name of a folder")?;
    let partial = format!("{}.partial-{}", name.display(), std::process::id());
    let work = WorkDir::at(out.with_file_name(partial))?;
    let sbom = sbom::cyclonedx(root, &glibc)?;
    host::write(&work.path().join(format!("zk-agent-{VERSION}.cdx.json")), &sbom)?;
    add_programs(&call, work.path(), root, target)?;
    add_packages(&call, signer.as_ref(), work.path(), root, target)?;
    add_checksums(signer.as_ref(), work.path())?;
    // The web server is another user.
    host::run(Command::new("chmod").args(["-R", "a+rX"]).arg(work.path()))?;
    if call.out.is_none() && out.exists() {
        std::fs::remove_dir_all(&out).map_err(|error| format!("{}: {error}", out.display()))?;
    }
    std::fs::rename(work.path(), &out).map_err(|error| format!("{}: {error}", out.display()))?;
    println!("{}", out.display());
    if signer.is_none() {
        eprintln!("xtask: nothing is signed; for a public release give --key");
    }
    Ok(())
}

/// Adds the static zkctl and the image.
fn add_programs(call: &Call, out: &Path, root: &Path, target: &Path) -> Result<(), String> {
    let binaries = call.binaries.clone().map_or_else(|| library::release(root, target), Ok)?;
    static_zkctl::pack(&binaries, out, root, target)?;
    let image = out.join(format!("zk-agent-{VERSION}-{}.oci.tar", std::env::consts::ARCH));
    oci::run(
        [option("--binaries", &binaries), option("--out", &image)].into_iter().flatten(),
        root,
        target,
    )
}

/// Adds the packages and their repositories.
fn add_packages(
    call: &Call,
    signer: Option<&Signer>,
    out: &Path,
    root: &Path,
    target: &Path,
) -> Result<(), String> {
    if call.debs.is_none() {
        deb::run(std::iter::empty(), root, target)?;
    }
    if call.rpms.is_none() {
        rpm::run(std::iter::empty(), root, target)?;
    }
    let debs = packages(call.debs.as_deref().unwrap_or(&target.join("deb")), "deb")?;
    let rpms = packages(call.rpms.as_deref().unwrap_or(&target.join("rpm")), "rpm")?;
    let (url, previous) = (call.url.as_deref(), call.previous.as_deref());
    let repositories = Repositories { out, url, previous, signer };
    repositories.make_apt(&debs)?;
    repositories.make_dnf(&rpms)?;
    // The downloads are the repositories' files, which may have been signed.
    for (folder, files) in [(repository::POOL, debs), (repository::PACKAGES, rpms)] {
        for name in files.iter().filter_map(|file| file.file_name()) {
            host::copy(&out.join(folder).join(name), &out.join(name))?;
        }
    }
    Ok(())
}

/// Adds the checksums of all downloads, their signature, and the public key.
fn add_checksums(signer: Option<&Signer>, out: &Path) -> Result<(), String> {
    let files = stage::files(out)?;
    let names = files.iter().filter_map(|file| file.file_name());
    let sums = out.join("SHA256SUMS");
    host::write(&sums, &host::output(Command::new("sha256sum").args(names).current_dir(out))?)?;
    let Some(signer) = signer else { return Ok(()) };
    signer.sign_detached(&sums, &sums.with_extension("asc"))?;
    host::write(&out.join(repository::KEY), &signer.public)
}

/// The packages of one kind in a folder. All must be of this version.
fn packages(folder: &Path, kind: &str) -> Result<Vec<PathBuf>, String> {
    let mut found = stage::files(folder)?;
    found.retain(|file| file.extension().is_some_and(|extension| extension == kind));
    if found.is_empty() {
        return Err(format!(
            "{} holds no .{kind}; cargo xtask {kind} builds them",
            folder.display()
        ));
    }
    for file in &found {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if !name.split(['_', '-']).any(|part| part == VERSION) {
            return Err(format!("{} is not of version {VERSION}", file.display()));
        }
    }
    Ok(found)
}

fn option(name: &str, path: &Path) -> [String; 2] {
    [name.to_owned(), path.to_string_lossy().into_owned()]
}
