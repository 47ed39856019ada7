//! The bill of materials of a release, in CycloneDX 1.5: every linked crate with its version,
//! license, checksum and dependencies.
//!
//! It has neither a time nor a serial number, so the same source gives the same text.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::builder::{PROGRAMS, WorkspaceBuilder};
use crate::crates::{self, LinkedCrate};

/// The `bom-ref` that identifies the release as a whole.
const RELEASE: &str = "release";

/// Returns the document. `glibc_versions` are the versions in the images and the static zkctl.
pub fn cyclonedx(
    builders: &[WorkspaceBuilder],
    glibc_versions: &BTreeSet<String>,
) -> Result<String, String> {
    let mut runtimes = BTreeMap::new();
    for builder in builders {
        let version = builder.rustc_property("release")?;
        let library = component("rust-std", &version, "MIT OR Apache-2.0");
        runtimes.insert(format!("rust-std@{version}"), library);
    }
    for version in glibc_versions {
        runtimes
            .insert(format!("glibc@{version}"), component("glibc", version, "LGPL-2.1-or-later"));
    }
    let mut components = runtimes.clone();
    let mut dependencies: BTreeMap<String, BTreeSet<String>> =
        runtimes.keys().map(|key| (key.clone(), BTreeSet::new())).collect();
    for (key, mut linked) in crates::linked(builders)? {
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
