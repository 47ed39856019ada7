//! The files that a package installs in `/usr/share/doc`.
//!
//! Packages can be installed separately, so each one contains every page that is reachable from its
//! own pages. Links are rewritten to match the installed layout. Source code is not installed, and
//! a link to it becomes plain text.

use std::collections::BTreeMap;
use std::path::Path;

/// The pages of `zk-agent`: the manual's index and the description of the file formats.
pub const SERVER: &[&str] = &["docs/README.md", DISK_PAGE];
/// The pages of `zkctl`.
pub const COMMAND_LINE: &[&str] = &["docs/reference/zkctl.md"];
/// The pages of the library's development package.
pub const DEVELOPMENT: &[&str] =
    &["docs/reference/client-libraries.md", "docs/examples/README.md", C_API_PAGE];
/// The pages of `libzkclient-compat`.
pub const DROP_IN: &[&str] = &[DROP_IN_PAGE];

const DISK_PAGE: &str = "agent/src/disk/README.md";
const C_API_PAGE: &str = "libzkclient/capi/README.md";
const DROP_IN_PAGE: &str = "libzkclient/dropin/README.md";

/// The files outside `docs/` that are installed: pages, and configuration that an operator copies.
const INSTALLED_SUFFIXES: &[&str] = &[".md", ".json", ".yaml", ".yml"];

/// File contents, keyed by their path in the package's documentation directory.
pub type InstalledFiles = BTreeMap<String, Vec<u8>>;

/// Returns `pages` and everything that they link to, directly or indirectly.
///
/// Fails if the target of a link does not exist in the repository at `root`.
pub fn collect(root: &Path, pages: &[&str]) -> Result<InstalledFiles, String> {
    let mut files = InstalledFiles::new();
    let mut pending: Vec<String> = pages.iter().map(|&page| page.to_owned()).collect();
    while let Some(source) = pending.pop() {
        let path = installed_path(&source);
        if files.contains_key(&path) {
            continue;
        }
        let contents = if source.ends_with(".md") {
            rewrite_links(root, &source, &mut pending)?.into_bytes()
        } else {
            std::fs::read(root.join(&source)).map_err(|error| format!("{source}: {error}"))?
        };
        files.insert(path, contents);
    }
    Ok(files)
}

/// Returns the text of `page` as it is installed, and adds the files that it needs to `linked`.
fn rewrite_links(root: &Path, page: &str, linked: &mut Vec<String>) -> Result<String, String> {
    let original = crate::host::read(&root.join(page))?;
    let mut rewritten = String::new();
    let mut rest = original.as_str();
    while let Some((before, after)) = rest.split_once("](") {
        let Some((link, after)) = after.split_once(')') else { break };
        rest = after;
        let (path, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
        // Anchors on the same page, URLs and C++ lambdas stay as they are.
        if path.is_empty() || path.contains([':', ' ']) {
            rewritten.push_str(&format!("{before}]({link})"));
            continue;
        }
        let mut target = resolve(page, path);
        if root.join(&target).join("README.md").is_file() {
            target.push_str("/README.md");
        }
        if !root.join(&target).exists() {
            return Err(format!("{page} links to {path}, which does not exist"));
        }
        if is_installed(root, &target) {
            let path = relative_path(&installed_path(page), &installed_path(&target));
            rewritten.push_str(&format!("{before}]({path}{anchor})"));
            linked.push(target);
        } else {
            let (text, label) = before.rsplit_once('[').unwrap_or((before, ""));
            rewritten.push_str(&format!("{text}{label} (`{target}` in the source tree)"));
        }
    }
    Ok(rewritten + rest)
}

fn is_installed(root: &Path, source: &str) -> bool {
    let has_suffix = INSTALLED_SUFFIXES.iter().any(|suffix| source.ends_with(suffix));
    root.join(source).is_file() && (source.starts_with("docs/") || has_suffix)
}

/// Maps a path in the repository to its path in the documentation directory.
fn installed_path(source: &str) -> String {
    match source {
        DISK_PAGE => "DISK.md".to_owned(),
        C_API_PAGE => "CAPI.md".to_owned(),
        DROP_IN_PAGE => "DROPIN.md".to_owned(),
        _ => match source.strip_prefix("docs/") {
            Some(path) => path.to_owned(),
            // Packages must not contain hidden directories such as `.github`.
            None => format!("source/{}", source.trim_start_matches('.')),
        },
    }
}

/// Returns the path that a relative link on `page` refers to.
fn resolve(page: &str, link: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|&last| last != "..") => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// Returns the relative link that leads from `page` to `target`.
fn relative_path(page: &str, target: &str) -> String {
    match (page.split_once('/'), target.split_once('/')) {
        (Some((page_top, page)), Some((target_top, target))) if page_top == target_top => {
            relative_path(page, target)
        }
        _ => "../".repeat(page.matches('/').count()) + target,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_link_leads_to_a_file_of_the_same_package() {
        for pages in [SERVER, COMMAND_LINE, DEVELOPMENT, DROP_IN] {
            let files = collect(&crate::root(), pages).unwrap();
            for (page, contents) in files.iter().filter(|(path, _)| path.ends_with(".md")) {
                for link in str::from_utf8(contents).unwrap().split("](").skip(1) {
                    let path = link.split([')', '#']).next().unwrap();
                    if !path.is_empty() && !path.contains([':', ' ']) {
                        assert!(files.contains_key(&resolve(page, path)), "{page}: {path}");
                    }
                }
            }
        }
    }

    #[test]
    fn the_changelog_and_the_examples_are_installed() {
        let server = collect(&crate::root(), SERVER).unwrap();
        assert!(server.contains_key("source/CHANGELOG.md"));
        let development = collect(&crate::root(), DEVELOPMENT).unwrap();
        for name in ["config", "election", "lock", "queue", "registry"] {
            assert!(development.contains_key(&format!("examples/c/{name}.c")), "{name}");
            assert!(development.contains_key(&format!("examples/cpp/{name}.cpp")), "{name}");
        }
    }

    #[test]
    fn relative_links_take_the_shortest_path() {
        for (page, target, link) in [
            ("A.md", "B.md", "B.md"),
            ("source/agent/README.md", "DISK.md", "../../DISK.md"),
            ("source/agent/README.md", "source/tests/README.md", "../tests/README.md"),
        ] {
            assert_eq!(relative_path(page, target), link);
            assert_eq!(resolve(page, link), target);
        }
    }
}
