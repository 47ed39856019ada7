//! The bill of materials of a release, in CycloneDX 1.5: every linked crate with its version,
//! licence, checksum and dependencies. Build scripts and macros are not linked, and not listed.
//!
//! It has neither a time nor a serial number, so the same source gives the same text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use crate::{host, library};

/// The crates that are built together, and so share the features of their dependencies.
const BUILDS: &[&[&str]] = &[&["zk-agent", "zkctl"], &["zkclient-capi"], &["zkclient-dropin"]];

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The reference of the release as a whole.
const RELEASE: &str = "release";

/// A part of the release.
#[derive(Default)]
struct Component {
    name: String,
    version: String,
    licence: String,
    /// More members of its JSON object, each after a comma.
    more: String,
    /// The references of its dependencies.
    needs: BTreeSet<String>,
}

/// The components by their references.
type Components = BTreeMap<String, Component>;

/// Returns the document. `glibc` is the version in the image and in the static zkctl.
pub fn cyclonedx(root: &Path, glibc: &str) -> Result<String, String> {
    let lock = host::read(&root.join("Cargo.lock"))?;
    let (mut all, mut tops) = (Components::new(), BTreeSet::new());
    for crates in BUILDS {
        let mut tree = Command::new(library::cargo());
        tree.args(["tree", "--frozen", "-e", "normal,no-proc-macro", "--prefix", "depth"]);
        tree.args(["--no-dedupe", "--format", "|{p}|{l}"]).current_dir(root);
        tree.args(crates.iter().flat_map(|name| ["-p", name]));
        tops.extend(add_tree(&mut all, &host::output(&mut tree)?, &lock)?);
    }
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let rustc = host::output(Command::new(rustc).arg("--version").current_dir(root))?;
    let rust = rustc.split_whitespace().nth(1).ok_or("rustc prints no version")?;
    for (name, version, licence) in
        [("rust-std", rust, "MIT OR Apache-2.0"), ("glibc", glibc, "LGPL-2.1-or-later")]
    {
        let reference = format!("{name}@{version}");
        for top in &tops {
            all.entry(top.clone()).or_default().needs.insert(reference.clone());
        }
        let [name, version, licence] = [name, version, licence].map(str::to_owned);
        all.insert(reference, Component { name, version, licence, ..Component::default() });
    }
    Ok(document(&all, &tops))
}

/// Adds the lines `DEPTH|NAME vVERSION [(PATH)]|LICENCE`, and returns the roots' references.
fn add_tree(all: &mut Components, tree: &str, lock: &str) -> Result<Vec<String>, String> {
    let (mut above, mut roots): (Vec<String>, _) = (Vec::new(), Vec::new());
    for line in tree.lines().filter(|line| !line.is_empty()) {
        let odd = || format!("unexpected line of cargo tree: {line:?}");
        let (depth, rest) = line.split_once('|').ok_or_else(odd)?;
        let (package, licence) = rest.rsplit_once('|').ok_or_else(odd)?;
        let (name, rest) = package.split_once(" v").ok_or_else(odd)?;
        let version = rest.split(' ').next().unwrap_or(rest);
        let reference = format!("{name}@{version}");
        above.truncate(depth.parse().map_err(|_| odd())?);
        match above.last() {
            Some(user) => {
                all.entry(user.clone()).or_default().needs.insert(reference.clone());
            }
            None => roots.push(reference.clone()),
        }
        above.push(reference.clone());
        all.entry(reference).or_insert_with(|| Component {
            name: name.to_owned(),
            version: version.to_owned(),
            // Old manifests separate alternatives by a slash, which SPDX does not allow.
            licence: licence.split('/').map(str::trim).collect::<Vec<_>>().join(" OR "),
            more: origin(lock, name, version).unwrap_or_default(),
            needs: BTreeSet::new(),
        });
    }
    Ok(roots)
}

/// The package URL and the checksum of a crate from the registry; our own crates have neither.
fn origin(lock: &str, name: &str, version: &str) -> Option<String> {
    let entry = lock.split_once(&format!("name = \"{name}\"\nversion = \"{version}\"\n"))?.1;
    let mut lines = entry.lines().take_while(|line| !line.is_empty());
    let quoted_sum = lines.find_map(|line| line.strip_prefix("checksum = "))?;
    let url = quoted(&format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")));
    Some(format!(r#", "purl": {url}, "hashes": [{{"alg": "SHA-256", "content": {quoted_sum}}}]"#))
}

fn document(all: &Components, tops: &BTreeSet<String>) -> String {
    let depends = |reference: &str, needs: &BTreeSet<String>| {
        let needs: Vec<String> = needs.iter().map(|need| quoted(need)).collect();
        format!(r#"    {{"ref": {}, "dependsOn": [{}]}}"#, quoted(reference), needs.join(", "))
    };
    let (mut components, mut dependencies) = (Vec::new(), vec![depends(RELEASE, tops)]);
    for (reference, part) in all {
        let program = BUILDS[0].contains(&part.name.as_str());
        let kind = if program { "application" } else { "library" };
        dependencies.push(depends(reference, &part.needs));
        let [reference, name, version, licence] =
            [reference, &part.name, &part.version, &part.licence].map(|text| quoted(text));
        let names = format!(r#""bom-ref": {reference}, "name": {name}, "version": {version}"#);
        let licences = format!(r#""licenses": [{{"expression": {licence}}}]"#);
        components.push(format!(r#"    {{"type": "{kind}", {names}, {licences}{}}}"#, part.more));
    }
    let (components, dependencies) = (components.join(",\n"), dependencies.join(",\n"));
    let release = format!(r#""bom-ref": "{RELEASE}", "name": "zk-agent", "version": "{VERSION}""#);
    format!(
        r#"{{
  "bomFormat": "CycloneDX",
  "specVersion": "1.5",
  "version": 1,
  "metadata": {{"component": {{"type": "application", {release}}}}},
  "components": [
{components}
  ],
  "dependencies": [
{dependencies}
  ]
}}
"#
    )
}

/// A JSON string.
fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        if c.is_control() || matches!(c, '"' | '\\') {
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out + "\""
}
