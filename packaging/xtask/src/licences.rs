//! Collects the license texts of the crates that are linked into our binaries.
//!
//! The texts come from cargo's unpacked sources, so the same lock file produces the same notice.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use crate::crates::{LinkedCrate, LinkedCrates};
use crate::system_component::SystemComponent;
use crate::{builder, host};

const OWN_LICENSE: &str = env!("CARGO_PKG_LICENSE");

/// Combines all licenses into an SPDX expression. If a crate offers a choice that includes our own
/// license, we choose that.
pub fn expression(linked: &LinkedCrates, components: &[SystemComponent]) -> String {
    let licenses = linked.values().map(|linked| linked.license.as_str());
    let licenses = licenses.chain(components.iter().map(|component| component.license));
    let mut terms = BTreeSet::new();
    for term in licenses.flat_map(|license| license.split(" AND ")) {
        let term = term.trim_matches(['(', ')']);
        if term.split(" OR ").any(|choice| choice == OWN_LICENSE) {
            terms.insert(OWN_LICENSE.to_owned());
        } else if term.contains(" OR ") {
            terms.insert(format!("({term})"));
        } else {
            terms.insert(term.to_owned());
        }
    }
    Vec::from_iter(terms).join(" AND ")
}

/// Returns the third-party notice for the crate `name`, which lists every linked crate and each
/// distinct license text. Set `omit_apache` for systems that ship a shared copy of the Apache
/// license.
pub fn third_party_notice(
    crates: &LinkedCrates,
    name: &str,
    omit_apache: bool,
) -> Result<String, String> {
    let crates = crates
        .values()
        .filter(|linked| linked.checksum.is_some() && linked.linked_into.contains(name));
    let mut text = String::from(
        "This software includes the Rust standard library (MIT or Apache-2.0) and these \
         crates:\n\n",
    );
    let mut texts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for linked in crates {
        let LinkedCrate { name, version, license, .. } = linked;
        let _ = writeln!(text, "  {name} {version}: {license}");
        let folder = source_directory(linked)?;
        for words in license_texts(&folder, omit_apache)? {
            texts.entry(words).or_default().push(format!("{name} {version}"));
        }
    }
    let mut texts: Vec<(Vec<String>, String)> =
        texts.into_iter().map(|(words, names)| (names, words)).collect();
    texts.sort();
    for (names, words) in texts {
        let _ = write!(text, "\n{}\n{}:\n\n", "-".repeat(78), names.join(", "));
        for line in words.lines() {
            let _ = writeln!(text, "  {}", line.trim_end());
        }
    }
    Ok(text)
}

fn source_directory(linked: &LinkedCrate) -> Result<PathBuf, String> {
    let name = format!("{}-{}", linked.name, linked.version);
    // If the crates are vendored, cargo may have no registry directory.
    let registries = builder::registries().unwrap_or_default();
    let vendor = crate::root().join("vendor");
    registries
        .iter()
        .map(|registry| registry.join(&name))
        .chain([vendor.join(&name), vendor.join(&linked.name)])
        .find(|place| place.is_dir())
        .ok_or_else(|| format!("{name} is not unpacked; run cargo fetch first"))
}

/// Returns the license texts in a crate's directory, preferring MIT if the crate offers a choice.
fn license_texts(folder: &Path, omit_apache: bool) -> Result<Vec<String>, String> {
    let mut files = host::files(folder)?;
    let name_contains = |words: &[&str], file: &Path| {
        let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        words.iter().any(|word| name.contains(word))
    };
    let all = ["license", "licence", "copying", "unlicense", "copyright", "notice"];
    files.retain(|file| name_contains(&all, file));
    if files.iter().any(|file| name_contains(&["mit"], file)) {
        files.retain(|file| !name_contains(&["apache", "unlicense"], file));
    }
    let mut texts = Vec::new();
    for file in files {
        let words = host::read(&file)?;
        let apache = words.contains("Version 2.0, January 2004");
        if !(omit_apache && apache) {
            texts.push(words.trim_end().to_owned());
        }
    }
    Ok(texts)
}
