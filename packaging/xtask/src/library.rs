//! Links a Rust archive into shared and static libraries that export only the listed symbols.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::host;
use crate::toolchain::Toolchain;

/// A library to be linked from a Rust archive.
pub struct LibrarySpec<'a> {
    pub toolchain: &'a Toolchain,
    /// The base name, such as `zkclient` for `libzkclient.so`.
    pub name: &'a str,
    /// The number in the SONAME.
    pub abi: &'a str,
    /// The rest of the file name after the SONAME.
    pub version: &'a str,
    /// The symbol version; `None` for unversioned symbols.
    pub symbol_version: Option<&'a str>,
    /// The symbols to export. All other symbols are hidden.
    pub names: &'a [&'a str],
    /// The static library that cargo built.
    pub archive: &'a Path,
    /// Additional objects, compiled from C.
    pub objects: &'a [PathBuf],
    /// Whether the shared object keeps its debug information, for the packaging to split off.
    pub debug: bool,
}

impl LibrarySpec<'_> {
    /// Links the shared object into `out` and creates its two symbolic links. Intermediate files
    /// are written to `work`.
    pub fn link_shared(&self, out: &Path, work: &Path) -> Result<(), String> {
        let soname = format!("lib{}.so.{}", self.name, self.abi);
        let file = format!("{soname}.{}", self.version);
        let map = work.join(format!("{}.map", self.name));
        host::write(&map, &self.version_script())?;
        let mut cc = Command::new(self.toolchain.c_tool("cc"));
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
        self.toolchain.check_output(&out.join(&file))?;
        host::symlink(out, &file, &soname)?;
        host::symlink(out, &soname, &format!("lib{}.so", self.name))
    }

    /// Links the static library as one object in which only the exported names are global, so that
    /// Rust's symbols cannot clash in a program that contains other Rust code.
    pub fn link_static(&self, out: &Path, work: &Path) -> Result<(), String> {
        let combined = work.join(format!("{}.o", self.name));
        let mut cc = Command::new(self.toolchain.c_tool("cc"));
        cc.args(["-r", "-nostdlib", "-Wl,--gc-sections", "-o"]).arg(&combined);
        for name in self.names {
            cc.arg(format!("-Wl,-u,{name}"));
        }
        host::run(cc.args(self.objects).arg(self.archive))?;
        let list = work.join(format!("{}.names", self.name));
        host::write(&list, &self.names.join("\n"))?;
        host::run(
            Command::new(self.toolchain.c_tool("objcopy"))
                .arg(format!("--keep-global-symbols={}", list.display()))
                .arg("--strip-debug")
                // Embedded bitcode makes other tools look for a plugin.
                .args(["--remove-section=.llvmbc", "--remove-section=.llvmcmd"])
                .arg(&combined),
        )?;
        let library = out.join(format!("lib{}.a", self.name));
        // `ar` would add to an existing archive.
        let _ = std::fs::remove_file(&library);
        let mut ar = Command::new(self.toolchain.c_tool("ar"));
        host::run(ar.arg("rcsD").arg(&library).arg(&combined))
    }

    /// Returns the linker version script that limits the exported symbols.
    fn version_script(&self) -> String {
        let node = self.symbol_version.map(|node| format!("{node} ")).unwrap_or_default();
        let mut script = format!("{node}{{\n  global:\n");
        for name in self.names {
            let _ = writeln!(script, "    {name};");
        }
        script.push_str("  local: *;\n};\n");
        script
    }
}

/// Parses a symbol list, skipping blank lines and comments.
pub fn parse_symbols(text: &str) -> Vec<&str> {
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}
