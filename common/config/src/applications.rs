//! Records the top-level znodes of each application, and defines the ACLs that close them.
//!
//! zkctl keeps the file `application-paths` next to each member's `zoo.cfg`, where it outlives a
//! restore or a reset. The running server never reads it. Each line has the form
//!
//! ```text
//! NAME REVISION PATH...
//! ```
//!
//! If the members' lines for an application differ, the highest revision applies.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use zk_wire::{Acl, perms};

use crate::names::PRIVATE_SUBTREES;

pub const FILE_NAME: &str = "application-paths";
/// The znodes that only administrators may change. Children come before their parents, so that a
/// client that restricts them in this order keeps the permission to continue.
pub const PROTECTED_ZNODES: [&str; 3] = ["/zookeeper/quota", "/zookeeper", "/"];
const HEADER: &str = "# The top-level znodes of each application, from zkctl ensemble add-app.";

/// The revision and the paths of each application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplicationPaths(BTreeMap<String, (u32, Vec<String>)>);

impl ApplicationPaths {
    /// Adds the newer entries of a file. Skips the damaged lines, and returns their numbers.
    pub fn merge(&mut self, bytes: &[u8]) -> Vec<usize> {
        let text = crate::text::decode_unchecked(bytes).0;
        let mut damaged = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let mut words = line.split_whitespace();
            let Some(name) = words.next().filter(|word| !word.starts_with('#')) else { continue };
            let revision = words.next().and_then(|word| word.parse().ok());
            let paths: Result<Vec<_>, _> = words.map(parse_path).collect();
            match (revision, paths) {
                (Some(revision), Ok(paths)) if !paths.is_empty() => {
                    let known = self.0.entry(name.to_owned()).or_default();
                    *known = (revision, paths).max(known.clone());
                }
                _ => damaged.push(number),
            }
        }
        damaged
    }

    pub fn paths_of(&self, name: &str) -> Option<&[String]> {
        self.0.get(name).map(|(_, paths)| &paths[..])
    }

    /// Replaces an application's paths.
    pub fn set(&mut self, name: &str, paths: &[String]) {
        let (revision, known) = self.0.entry(name.to_owned()).or_default();
        if known != paths {
            *revision = revision.saturating_add(1);
            *known = paths.to_vec();
        }
    }

    /// Returns each path with the ACL that gives its applications all permissions.
    pub fn private_acls(&self) -> BTreeMap<&str, Vec<Acl>> {
        let mut acls = BTreeMap::<_, Vec<_>>::new();
        for (name, (_, paths)) in &self.0 {
            for path in paths {
                acls.entry(path.as_str()).or_default().push(owner_entry(name));
            }
        }
        acls
    }
}

impl fmt::Display for ApplicationPaths {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{HEADER}")?;
        for (name, (revision, paths)) in &self.0 {
            writeln!(out, "{name} {revision} {}", paths.join(" "))?;
        }
        Ok(())
    }
}

/// Validates an application's path. Its characters need no escaping in any client's settings.
pub fn parse_path(text: &str) -> Result<String, String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match text.strip_prefix('/') {
        Some("zookeeper") => Err("this is the servers' own subtree".to_owned()),
        Some(name) if !matches!(name, "" | "." | "..") && name.chars().all(is_allowed) => {
            Ok(text.to_owned())
        }
        _ => Err("expected a top-level znode such as /orders, with only ASCII letters, digits, \
                  dots, dashes and underscores in its name"
            .to_owned()),
    }
}

/// Returns the record of the server with the configuration file `conf`, if the server has
/// private subtrees. Such a server must not start with data that leaves its root open.
pub fn enforced_record(conf: &Path, is_on: impl Fn(&str) -> bool) -> Option<PathBuf> {
    let record = conf.canonicalize().ok()?.with_file_name(FILE_NAME);
    (is_on(PRIVATE_SUBTREES) && record.exists()).then_some(record)
}

/// Returns the entry that gives an application all permissions.
pub fn owner_entry(name: &str) -> Acl {
    Acl::new(perms::ALL, "x509", &format!("CN={name}"))
}

/// Returns whether an ACL lets every client do more than read.
pub fn is_writable_by_anyone(acl: &[Acl]) -> bool {
    Acl::granted_to_anyone(acl) & !perms::READ != 0
}

/// Returns the new ACL for one of the [`PROTECTED_ZNODES`], unless it is already restricted.
pub fn protected_acl(current: &[Acl]) -> Option<Vec<Acl>> {
    (current == Acl::open()).then(|| vec![Acl::new(perms::READ, "world", "anyone")])
}

/// Returns the new ACL for one of the [`PROTECTED_ZNODES`] in restored data, if anyone can write to
/// it. The grants to other identities stay.
pub fn read_only_acl(current: &[Acl]) -> Option<Vec<Acl>> {
    let named = current.iter().filter(|entry| !entry.is_for_anyone()).cloned();
    let readable = std::iter::once(Acl::new(perms::READ, "world", "anyone"));
    is_writable_by_anyone(current).then(|| readable.chain(named).collect())
}

/// Returns the new ACL for an application's path, unless it is already closed. `private` takes the
/// place of the `world:anyone` entries, and the grants to other identities stay.
pub fn closed_acl(current: &[Acl], private: &[Acl]) -> Option<Vec<Acl>> {
    let missing = private.iter().filter(|entry| !current.contains(entry));
    let is_open = current.is_empty() || current.iter().any(Acl::is_for_anyone);
    let kept = current.iter().filter(|entry| !entry.is_for_anyone());
    is_open.then(|| kept.chain(missing).cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_revision_applies_and_damaged_lines_are_skipped() {
        let mut record = ApplicationPaths::default();
        assert_eq!(record.merge(b"# comment\nshop 2 /shop /locks\n\nbilling 1 /locks\n"), [0; 0]);
        assert_eq!(record.merge(b"shop 1 /typo\nold x /a\nold 1\nold 1 /a/b\n"), [2, 3, 4]);
        assert_eq!(record.private_acls()["/locks"], ["billing", "shop"].map(owner_entry));
        record.set("billing", &["/locks".to_owned()]);
        record.set("shop", &["/shop".to_owned()]);
        assert_eq!(record.to_string(), format!("{HEADER}\nbilling 1 /locks\nshop 3 /shop\n"));
    }

    #[test]
    fn closing_a_path_keeps_its_grants_by_name() {
        let [owner, reader] = [owner_entry("shop"), Acl::new(perms::READ, "sasl", "bob")];
        let anyone = |granted| Acl::new(granted, "world", "anyone");
        for (current, expected) in [
            (vec![], Some(vec![&owner])),
            (vec![anyone(perms::ALL), reader.clone()], Some(vec![&reader, &owner])),
            (vec![anyone(perms::DELETE), owner.clone()], Some(vec![&owner])),
            (vec![anyone(perms::READ)], Some(vec![&owner])),
            (vec![anyone(perms::READ), owner.clone()], Some(vec![&owner])),
            (vec![reader.clone()], None),
        ] {
            let closed = closed_acl(&current, std::slice::from_ref(&owner));
            assert_eq!(closed.as_ref().map(Vec::from_iter), expected, "{current:?}");
        }
    }
}
