//! The bill of materials of a release or an image, in CycloneDX 1.5. It lists every linked crate,
//! the compilers' runtime libraries, and the software that comes from a Linux distribution.
//!
//! It has neither a time nor a serial number, so the same source gives the same text.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::{Value, json};

use crate::builder::{PROGRAMS, WorkspaceBuilder};
use crate::crates::{LinkedCrate, LinkedCrates};
use crate::host;
use crate::system_component::SystemComponent;

/// The `bom-ref` that identifies the release as a whole.
const RELEASE: &str = "release";

/// Returns the document.
pub fn cyclonedx(
    builders: &[WorkspaceBuilder],
    crates: LinkedCrates,
    system: &[SystemComponent],
) -> Result<String, String> {
    let mut runtimes = BTreeMap::new();
    for builder in builders {
        let version = builder.rustc_property("release")?;
        let library = component("rust-std", &version, "MIT OR Apache-2.0");
        runtimes.insert(format!("rust-std@{version}"), library);
        let report =
            host::output(Command::new(builder.toolchain.c_tool("cc")).arg("-dumpversion"))?;
        let version = report.trim();
        let library = component("libgcc", version, "GPL-3.0-or-later WITH GCC-exception-3.1");
        runtimes.insert(format!("libgcc@{version}"), library);
    }
    let mut components = runtimes.clone();
    let mut dependencies: BTreeMap<String, BTreeSet<String>> =
        runtimes.keys().map(|key| (key.clone(), BTreeSet::new())).collect();
    for SystemComponent { name, version, license, package } in system {
        let mut entry = component(name, version, license);
        let mut key = format!("{name}@{version}");
        if let Some(package) = package {
            key = package.purl();
            entry["bom-ref"] = json!(key);
            entry["purl"] = json!(key);
        }
        dependencies.entry(RELEASE.to_owned()).or_default().insert(key.clone());
        dependencies.insert(key.clone(), BTreeSet::new());
        components.insert(key, entry);
    }
    for (key, mut linked) in crates {
        if linked.linked_into.contains(&linked.name) {
            dependencies.entry(RELEASE.to_owned()).or_default().insert(key.clone());
            linked.dependencies.extend(runtimes.keys().cloned());
        }
        components.insert(key.clone(), crate_component(&linked));
        dependencies.insert(key, linked.dependencies);
    }
    let dependencies =
        dependencies.iter().map(|(key, used)| json!({"ref": key, "dependsOn": used}));
    let document = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {
            "type": "application",
            "bom-ref": RELEASE,
            "name": "zk-agent",
            "version": env!("CARGO_PKG_VERSION"),
        }},
        "components": Value::from_iter(components.into_values()),
        "dependencies": Value::from_iter(dependencies),
    });
    Ok(format!("{document:#}\n"))
}

fn crate_component(linked: &LinkedCrate) -> Value {
    let LinkedCrate { name, version, license, .. } = linked;
    let mut entry = component(name, version, license);
    if let Some(checksum) = &linked.checksum {
        entry["purl"] = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")).into();
        entry["hashes"] = json!([{"alg": "SHA-256", "content": checksum}]);
    }
    entry
}

fn component(name: &str, version: &str, license: &str) -> Value {
    json!({
        "type": if PROGRAMS.contains(&name) { "application" } else { "library" },
        "bom-ref": format!("{name}@{version}"),
        "name": name,
        "version": version,
        "licenses": [{"expression": license}],
    })
}
