//! The name and addresses of the project's owner, which are set in the workspace's `Cargo.toml`.

use std::path::{Path, PathBuf};

use crate::host;

/// The author of changelog entries that were written before the project had an owner.
pub const PLACEHOLDER_MAINTAINER: &str = "zk-agent maintainers <maintainers@zk-agent.example>";

pub struct ProjectOwner {
    /// The name and email address, as `NAME <ADDRESS>`.
    pub maintainer: String,
    pub homepage: String,
    pub repository: String,
}

impl ProjectOwner {
    /// Reads the manifest. A rehearsal of a release selects a copy with `$ZK_OWNER_MANIFEST`.
    pub fn load(root: &Path) -> Result<ProjectOwner, String> {
        let file = std::env::var_os("ZK_OWNER_MANIFEST")
            .map_or_else(|| root.join("Cargo.toml"), PathBuf::from);
        let manifest: toml::Table =
            host::read(&file)?.parse().map_err(|error| format!("{}: {error}", file.display()))?;
        let field = |key: &str| {
            package_field(&manifest, key)
                .map(|text| text.trim_end_matches('/').to_owned())
                .ok_or_else(|| format!("{}: workspace.package.{key} is not set", file.display()))
        };
        Ok(ProjectOwner {
            maintainer: field("authors")?,
            homepage: field("homepage")?,
            repository: field("repository")?,
        })
    }

    /// Replaces `@MAINTAINER@`, `@HOMEPAGE@` and `@REPOSITORY@`.
    pub fn fill_template(&self, template: &str) -> String {
        template
            .replace("@MAINTAINER@", &self.maintainer)
            .replace("@HOMEPAGE@", &self.homepage)
            .replace("@REPOSITORY@", &self.repository)
    }
}

/// Returns a string in `[workspace.package]`, or the first string of an array.
fn package_field<'a>(manifest: &'a toml::Table, key: &str) -> Option<&'a str> {
    let value = manifest.get("workspace")?.get("package")?.get(key)?;
    value.get(0).unwrap_or(value).as_str()
}
