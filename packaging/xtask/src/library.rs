//! Shared by all builds: `cargo build` with the release flags, and the linking of a Rust archive
//! into shared and static libraries that export chosen names.
//!
//! Paths are remapped, so that the same source gives the same bytes in any folder. Debug builds get
//! no extra flags, and share cargo's cache with the tests.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::host;

/// The source path that debuggers see.
const SOURCES: &str = "/usr/src/zk-agent";

/// The profile of everything that is packaged or measured.
pub const DIST: &str = "dist";

/// The cargo that runs xtask.
pub fn cargo() -> OsString {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

/// Builds crates in a profile, and returns the output folder.
///
/// Crates that are built together share the features of their dependencies, so identical bytes need
/// an identical list of crates.
pub fn build(
    root: &Path,
    target: &Path,
    profile: &str,
    crates: &[&str],
) -> Result<PathBuf, String> {
    let mut command = Command::new(cargo());
    command.args(["build", "--profile", profile]).current_dir(root);
    // `cargo run` has set these for xtask. ring's build script watches them, so it and all that depends
    // on it would be built again, here and by the next `cargo test`.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"]
            .iter()
            .any(|start| name.to_string_lossy().starts_with(start))
        {
            command.env_remove(name);
        }
    }
    for name in crates {
        command.args(["-p", name]);
    }
    if matches!(profile, DIST | "release") {
        command.arg("--frozen").env("CARGO_ENCODED_RUSTFLAGS", flags(root, target)?);
        command.env("CFLAGS", c_flags(target)?);
    }
    if profile == DIST && crates.contains(&"zkctl") {
        // The `cc` in this folder also links the static zkctl.
        let mut path = root.join("packaging/link:").into_os_string();
        path.push(std::env::var_os("PATH").unwrap_or_default());
        command.env("PATH", path);
    }
    host::run(&mut command)?;
    Ok(target.join(if profile == "dev" { "debug" } else { profile }))
}

/// Builds the packaged programs. They are always built together, so that cargo's cache is reused.
pub fn release(root: &Path, target: &Path) -> Result<PathBuf, String> {
    build(root, target, DIST, &["zk-agent", "zkctl"])
}

/// The value of `CARGO_ENCODED_RUSTFLAGS` for a release: the caller's flags, then ours.
fn flags(root: &Path, target: &Path) -> Result<String, String> {
    let separator = "\u{1f}";
    let mut flags: Vec<String> = match std::env::var("CARGO_ENCODED_RUSTFLAGS") {
        Ok(text) => text.split(separator).map(str::to_owned).collect(),
        Err(_) => {
            let text = std::env::var("RUSTFLAGS").unwrap_or_default();
            text.split_whitespace().map(str::to_owned).collect()
        }
    };
    // The path is relative, because linker flags go into the hashes of all symbol names. cargo
    // links workspace crates from the workspace root.
    for flag in ["-Clink-arg=-Lpackaging/link", "-Clink-arg=-Wl,--build-id=sha1"] {
        flags.push(flag.to_owned());
    }
    // The last matching prefix wins.
    flags.push(format!("--remap-path-prefix={}={SOURCES}", root.display()));
    flags.push(format!("--remap-path-prefix={}={SOURCES}/target", target.display()));
    for registry in registries()? {
        flags.push(format!("--remap-path-prefix={}={SOURCES}/crates", registry.display()));
    }
    let (sysroot, commit) = compiler()?;
    // Give the sources of std the same path, whether the toolchain has them or not.
    flags.push(format!("--remap-path-prefix={sysroot}/lib/rustlib/src/rust=/rustc/{commit}"));
    flags.retain(|flag| !flag.is_empty());
    Ok(flags.join(separator))
}

/// The flags for the C code of dependencies, with the same remapping.
fn c_flags(target: &Path) -> Result<String, String> {
    let mut flags = std::env::var("CFLAGS").unwrap_or_default();
    let _ = write!(flags, " -ffile-prefix-map={}={SOURCES}/target", target.display());
    for registry in registries()? {
        let _ = write!(flags, " -ffile-prefix-map={}={SOURCES}/crates", registry.display());
    }
    Ok(flags.trim().to_owned())
}

/// The folders in which cargo has unpacked crates.
pub fn registries() -> Result<Vec<PathBuf>, String> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let user = || std::env::var_os("HOME").map(|home| Path::new(&home).join(".cargo"));
    let home = home.or_else(user).ok_or("neither CARGO_HOME nor HOME is set")?;
    let folder = home.join("registry/src");
    let entries = std::fs::read_dir(&folder)
        .map_err(|error| format!("{}: {error}; cargo fetch makes it", folder.display()))?;
    let mut found = Vec::new();
    for entry in entries {
        found.push(entry.map_err(|error| format!("{}: {error}", folder.display()))?.path());
    }
    found.sort();
    Ok(found)
}

/// The folder of the toolchain, and the commit that it was made from.
fn compiler() -> Result<(String, String), String> {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let sysroot = host::output(Command::new(&rustc).args(["--print", "sysroot"]))?;
    let version = host::output(Command::new(&rustc).arg("-vV"))?;
    let commit = version.lines().find_map(|line| line.strip_prefix("commit-hash: "));
    Ok((sysroot.trim().to_owned(), commit.unwrap_or("unknown").to_owned()))
}

/// A private folder for the intermediate files of one build, so that builds can run in parallel. It
/// is removed on drop.
pub struct WorkDir(PathBuf);

impl WorkDir {
    /// Creates it below the target folder.
    pub fn new(target: &Path, name: &str) -> Result<WorkDir, String> {
        WorkDir::at(target.join(format!("xtask/{name}-{}", std::process::id())))
    }

    /// Creates it at a path that no other process uses.
    pub fn at(folder: PathBuf) -> Result<WorkDir, String> {
        host::folder(&folder)?;
        Ok(WorkDir(folder))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        // A leftover does no harm.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A library to be linked from a Rust archive.
pub struct Library<'a> {
    /// `zkclient` for `libzkclient.so`.
    pub name: &'a str,
    /// The number in the SONAME.
    pub abi: &'a str,
    /// The rest of the file name after the SONAME.
    pub version: &'a str,
    /// The symbol version; `None` for unversioned symbols.
    pub node: Option<&'a str>,
    /// The only exported names.
    pub names: &'a [&'a str],
    /// The Rust archive.
    pub archive: &'a Path,
    /// Additional objects, compiled from C.
    pub objects: &'a [PathBuf],
    /// Whether the shared object keeps its debug information, for the packaging to split off.
    pub debug: bool,
}

impl Library<'_> {
    /// Links the shared object and its two links into `out`; intermediate files go to `work`.
    pub fn link_shared(&self, out: &Path, work: &Path) -> Result<(), String> {
        let soname = format!("lib{}.so.{}", self.name, self.abi);
        let file = format!("{soname}.{}", self.version);
        let map = work.join(format!("{}.map", self.name));
        host::write(&map, &self.version_script())?;
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-o"]).arg(out.join(&file)).args(self.objects);
        cc.arg("-Wl,--whole-archive").arg(self.archive).arg("-Wl,--no-whole-archive");
        cc.args(["-Wl,--gc-sections", "-Wl,-z,nodelete", "-Wl,-z,relro", "-Wl,-z,now"]);
        cc.arg("-Wl,--build-id=sha1");
        if !self.debug {
            cc.arg("-Wl,--strip-debug");
        }
        cc.arg(format!("-Wl,--version-script={}", map.display()));
        cc.arg(format!("-Wl,-soname,{soname}"));
        host::run(cc.args(["-Wl,--as-needed", "-lgcc_s", "-lpthread", "-ldl", "-lm"]))?;
        host::alias(out, &file, &soname)?;
        host::alias(out, &soname, &format!("lib{}.so", self.name))
    }

    /// Links the static library as one object in which only the exported names are global, so that
    /// Rust's symbols cannot clash in a program that contains other Rust code.
    pub fn link_static(&self, out: &Path, work: &Path) -> Result<(), String> {
        let whole = work.join(format!("{}.o", self.name));
        let mut cc = Command::new("cc");
        cc.args(["-r", "-nostdlib", "-Wl,--gc-sections", "-o"]).arg(&whole);
        for name in self.names {
            cc.arg(format!("-Wl,-u,{name}"));
        }
        host::run(cc.args(self.objects).arg(self.archive))?;
        let list = work.join(format!("{}.names", self.name));
        host::write(&list, &self.names.join("\n"))?;
        host::run(
            Command::new("objcopy")
                .arg(format!("--keep-global-symbols={}", list.display()))
                .arg("--strip-debug")
                // Embedded bitcode makes other tools look for a plugin.
                .args(["--remove-section=.llvmbc", "--remove-section=.llvmcmd"])
                .arg(&whole),
        )?;
        let library = out.join(format!("lib{}.a", self.name));
        // `ar` would add to an existing archive.
        let _ = std::fs::remove_file(&library);
        host::run(Command::new("ar").arg("rcsD").arg(&library).arg(&whole))
    }

    /// The linker's version script.
    fn version_script(&self) -> String {
        let node = self.node.map(|node| format!("{node} ")).unwrap_or_default();
        let mut script = format!("{node}{{\n  global:\n");
        for name in self.names {
            let _ = writeln!(script, "    {name};");
        }
        script.push_str("  local: *;\n};\n");
        script
    }
}

/// The lines of a list of names that are neither empty nor a comment.
pub fn names(text: &str) -> Vec<&str> {
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}
