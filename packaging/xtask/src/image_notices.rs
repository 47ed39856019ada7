//! The licenses and the bill of materials that every container image carries.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use crate::builder::{PROGRAMS, WorkspaceBuilder};
use crate::crates::{self, LinkedCrates};
use crate::owner::ProjectOwner;
use crate::system_component::SystemComponent;
use crate::{host, licences, sbom};

const OWN_LICENSE: &str = env!("CARGO_PKG_LICENSE");

/// Writes the notices into the tree, and returns the image's licenses as an SPDX expression.
pub fn add_to_image(
    tree: &Path,
    builder: &WorkspaceBuilder,
    owner: &ProjectOwner,
    components: &[SystemComponent],
) -> Result<String, String> {
    let linked = crates::linked_into_programs(builder)?;
    for program in PROGRAMS {
        let directory = tree.join("usr/share/licenses").join(program);
        host::copy(&builder.root.join("LICENSE"), &directory.join("LICENSE"))?;
        let notice = licences::third_party_notice(&linked, program, false)?;
        host::write(&directory.join("THIRD-PARTIES"), &notice)?;
    }

    let mut list = String::new();
    for SystemComponent { name, version, license, .. } in components {
        let _ = writeln!(list, "  {name} {version}: {license}");
    }
    let readme = owner
        .fill_template(&host::read(&builder.root.join("packaging/config/image.README"))?)
        .replace("@VERSION@", env!("CARGO_PKG_VERSION"))
        .replace("@COMPONENTS@", &list);
    let directory = tree.join("usr/share/doc/zk-agent");
    host::write(&directory.join("README"), &readme)?;

    let expression = license_expression(&linked, components);
    let document = sbom::cyclonedx(std::slice::from_ref(builder), linked, components)?;
    host::write(&directory.join("sbom.cdx.json"), &document)?;
    Ok(expression)
}

/// Combines all licenses. If a crate offers a choice that includes our own license, we choose that.
fn license_expression(linked: &LinkedCrates, components: &[SystemComponent]) -> String {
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
