//! The crates that are linked into the released files, for the license notices and the SBOM.
//!
//! The list comes from `cargo tree`. `cargo metadata` would merge the features of the whole
//! workspace, and so report crates that only the tests use. Build scripts and macros are not
//! linked, and are not listed.

use std::collections::{BTreeMap, BTreeSet};

use crate::builder::{C_API, DROP_IN, PROGRAMS, WorkspaceBuilder};
use crate::host;

/// Returns each package with the crate that it contains. `development` names the header package.
pub fn by_package(development: &str) -> [(&str, &str); 5] {
    [
        ("zk-agent", "zk-agent"),
        ("zkctl", "zkctl"),
        ("libzkclient1", C_API),
        (development, C_API),
        ("libzkclient-compat", DROP_IN),
    ]
}

pub struct LinkedCrate {
    pub name: String,
    pub version: String,
    /// An SPDX expression.
    pub license: String,
    /// The SHA-256 of the download. The crates of this workspace have none.
    pub checksum: Option<String>,
    /// The keys of the direct dependencies.
    pub dependencies: BTreeSet<String>,
    /// The names of the released crates that this crate is a part of.
    pub linked_into: BTreeSet<String>,
}

/// All linked crates, keyed by `NAME@VERSION`.
pub type LinkedCrates = BTreeMap<String, LinkedCrate>;

/// Returns the crates that at least one of the builders links.
pub fn linked<'a>(
    builders: impl IntoIterator<Item = &'a WorkspaceBuilder>,
) -> Result<LinkedCrates, String> {
    let mut crates = LinkedCrates::new();
    for builder in builders {
        for built_together in [PROGRAMS, &[C_API], &[DROP_IN]] {
            add_build(&mut crates, builder, built_together)?;
        }
    }
    Ok(crates)
}

/// Returns the crates of zk-agent and zkctl.
pub fn linked_into_programs(builder: &WorkspaceBuilder) -> Result<LinkedCrates, String> {
    let mut crates = LinkedCrates::new();
    add_build(&mut crates, builder, PROGRAMS)?;
    Ok(crates)
}

fn add_build(
    crates: &mut LinkedCrates,
    builder: &WorkspaceBuilder,
    built_together: &[&str],
) -> Result<(), String> {
    let lock_file = host::read(&builder.root.join("Cargo.lock"))?;
    let lock_file = lock_file.parse().map_err(|error| format!("Cargo.lock: {error}"))?;
    let mut tree = builder.toolchain.cargo("tree");
    // With `--binaries`, no build has downloaded the crates, so cargo may have to do that here.
    tree.args(["--locked", "--edges", "normal,no-proc-macro", "--prefix", "depth"]);
    tree.args(["--no-dedupe", "--format", "|{p}|{l}"]).current_dir(&builder.root);
    tree.args(built_together.iter().flat_map(|name| ["-p", name]));
    add_tree(crates, &host::output(&mut tree)?, &lock_file)
}

/// Adds lines of the form `DEPTH|NAME vVERSION [(PATH)]|LICENSE`.
fn add_tree(crates: &mut LinkedCrates, tree: &str, lock_file: &toml::Table) -> Result<(), String> {
    let mut ancestors: Vec<String> = Vec::new();
    let mut root_name = "";
    for line in tree.lines().filter(|line| !line.is_empty()) {
        let unexpected = || format!("unexpected line of cargo tree: {line:?}");
        let (depth, rest) = line.split_once('|').ok_or_else(unexpected)?;
        let (package, license) = rest.rsplit_once('|').ok_or_else(unexpected)?;
        let (name, rest) = package.split_once(" v").ok_or_else(unexpected)?;
        let version = rest.split(' ').next().unwrap_or(rest);
        let key = format!("{name}@{version}");
        ancestors.truncate(depth.parse().map_err(|_| unexpected())?);
        if let Some(parent) = ancestors.last().and_then(|parent| crates.get_mut(parent)) {
            parent.dependencies.insert(key.clone());
        } else {
            root_name = name;
        }
        ancestors.push(key.clone());
        let entry = crates.entry(key).or_insert_with(|| LinkedCrate {
            name: name.to_owned(),
            version: version.to_owned(),
            // Old manifests separate alternatives by a slash, which SPDX does not allow.
            license: license.split('/').map(str::trim).collect::<Vec<_>>().join(" OR "),
            checksum: checksum(lock_file, name, version).map(str::to_owned),
            dependencies: BTreeSet::new(),
            linked_into: BTreeSet::new(),
        });
        entry.linked_into.insert(root_name.to_owned());
    }
    Ok(())
}

fn checksum<'a>(lock_file: &'a toml::Table, name: &str, version: &str) -> Option<&'a str> {
    lock_file.get("package")?.as_array()?.iter().find_map(|package| {
        let field = |key: &str| package.get(key)?.as_str();
        if field("name")? == name && field("version")? == version {
            field("checksum")
        } else {
            None
        }
    })
}
