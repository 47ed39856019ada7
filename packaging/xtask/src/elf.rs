//! Uses `readelf` to find the libraries and symbols that an ELF file needs at run time.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::host;

/// The oldest glibc that a release supports, which is the version in RHEL 8.
pub const GLIBC_BASELINE: &str = "2.28";

/// The libraries that a released file may load: the parts of glibc, and GCC's unwinder.
const SYSTEM_LIBRARIES: &[&str] = &[
    "ld-linux-aarch64.so.1",
    "ld-linux-x86-64.so.2",
    "libc.so.6",
    "libdl.so.2",
    "libgcc_s.so.1",
    "libm.so.6",
    "libpthread.so.0",
    "librt.so.1",
    "libutil.so.1",
];

/// The newest symbol versions that RHEL 8 provides.
const VERSIONS_MAX: &[(&str, &str)] = &[("GLIBC_", GLIBC_BASELINE), ("GCC_", "7.0.0")];

/// The dynamic linking requirements of one ELF file.
#[derive(Default)]
pub struct LinkRequirements {
    /// The absolute path of the dynamic loader. Libraries have none.
    pub interpreter: Option<String>,
    /// The SONAMEs of the direct dependencies.
    pub libraries: Vec<String>,
    search_path: Option<String>,
    /// The required symbol versions. Some, such as `GLIBC_ABI_DT_RELR`, have no symbols.
    versions: Vec<String>,
    /// The imported symbols, as `NAME` or `NAME@VERSION`, without the optional ones.
    symbols: Vec<String>,
}

impl LinkRequirements {
    /// Reads a file of any architecture.
    pub fn read(file: &Path) -> Result<LinkRequirements, String> {
        let mut readelf = Command::new("readelf");
        readelf.args(["--wide", "--program-headers", "--dynamic", "--dyn-syms", "--version-info"]);
        Ok(Self::parse(&host::output(readelf.arg(file).env("LC_ALL", "C"))?))
    }

    fn parse(report: &str) -> LinkRequirements {
        let mut found = LinkRequirements::default();
        let unbracket = |word: &str| word.trim_matches(['[', ']']).to_owned();
        for line in report.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                [_, "program", "interpreter:", path] => found.interpreter = Some(unbracket(path)),
                [_, "(NEEDED)", .., name] => found.libraries.push(unbracket(name)),
                [_, "(RPATH)" | "(RUNPATH)", .., path] => found.search_path = Some(unbracket(path)),
                [_, "Name:", version, "Flags:", ..] => found.versions.push(version.to_owned()),
                [_, _, _, _, binding, _, "UND", name, ..]
                    if binding == "GLOBAL" || name.contains('@') =>
                {
                    found.symbols.push(name.to_owned());
                }
                _ => {}
            }
        }
        found
    }

    /// Lists the requirements that the oldest supported host cannot satisfy.
    fn beyond_baseline(&self) -> Vec<String> {
        // The linker leaves a symbol without a version if none of the libraries defines it.
        let symbols = self.symbols.iter().filter(|symbol| {
            symbol.split_once('@').is_none_or(|(_, version)| !is_in_baseline(version))
        });
        let versions = self.versions.iter().filter(|version| !is_in_baseline(version));
        let libraries =
            self.libraries.iter().filter(|name| !SYSTEM_LIBRARIES.contains(&name.as_str()));
        let search_path = self.search_path.iter().map(|path| format!("the search path {path}"));
        symbols.chain(versions).chain(libraries).cloned().chain(search_path).collect()
    }
}

/// Fails if the file needs a symbol or library that the oldest supported host lacks.
pub fn check_baseline(file: &Path) -> Result<(), String> {
    let missing = LinkRequirements::read(file)?.beyond_baseline();
    if missing.is_empty() {
        return Ok(());
    }
    let missing = missing.join(", ");
    Err(format!("{} must run with glibc {GLIBC_BASELINE}, but needs {missing}", file.display()))
}

/// Returns the ELF files below a directory, without following symbolic links.
pub fn files_below(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let mut found = Vec::new();
    for path in host::entries_below(directory)? {
        if path.is_symlink() || !path.is_file() {
            continue;
        }
        let mut magic = Vec::new();
        std::fs::File::open(&path)
            .and_then(|file| file.take(4).read_to_end(&mut magic))
            .map_err(|error| format!("{}: {error}", path.display()))?;
        if magic == b"\x7fELF" {
            found.push(path);
        }
    }
    Ok(found)
}

/// Splits a version such as `2.28` into its numbers, for comparison.
pub fn version_numbers(text: &str) -> Option<Vec<u32>> {
    text.split('.').map(|part| part.parse().ok()).collect()
}

fn is_in_baseline(version: &str) -> bool {
    VERSIONS_MAX.iter().any(|(prefix, newest)| {
        let required = version.strip_prefix(prefix).and_then(version_numbers);
        required.is_some() && required <= version_numbers(newest)
    })
}

#[cfg(test)]
mod tests {
    use super::LinkRequirements;

    #[test]
    fn only_requirements_beyond_the_baseline_are_reported() {
        let report = "
             0x0000000000000001 (NEEDED)             Shared library: [libc.so.6]
             0x0000000000000001 (NEEDED)             Shared library: [libssl.so.3]
             0x000000000000001d (RUNPATH)            Library runpath: [/build/lib]
             1: 0000000000000000     0 FUNC    GLOBAL DEFAULT  UND pipe2@GLIBC_2.9 (2)
             2: 0000000000000000     0 FUNC    WEAK   DEFAULT  UND statx@GLIBC_2.28 (3)
             3: 0000000000000000     0 FUNC    WEAK   DEFAULT  UND gettid@GLIBC_2.30 (4)
             4: 0000000000000000     0 NOTYPE  WEAK   DEFAULT  UND pidfd_spawnp
             5: 0000000000000000     0 NOTYPE  GLOBAL DEFAULT  UND close_range
             0x0010:   Name: GCC_4.2.0  Flags: none  Version: 5
             0x0020:   Name: GLIBC_ABI_DT_RELR  Flags: none  Version: 6";
        assert_eq!(
            LinkRequirements::parse(report).beyond_baseline().join(", "),
            "gettid@GLIBC_2.30, close_range, GLIBC_ABI_DT_RELR, libssl.so.3, \
             the search path /build/lib"
        );
    }
}
