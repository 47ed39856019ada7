//! Computes what every client may do with a znode, if its ancestors restrict its `world:anyone`
//! entries as `agent.privateSubtrees` makes them.

use zk_wire::path::is_inside;
use zk_wire::perms;

/// The state of a depth-first walk that begins at a top-level znode or at the root.
///
/// In any other order, a znode may appear to be more open than it is, but never more private.
#[derive(Clone, Debug)]
pub struct OpenAccess {
    has_private_subtrees: bool,
    /// The ancestors that withhold a permission, each with the permissions that it passes on.
    restrictions: Vec<(String, i32)>,
}

impl OpenAccess {
    pub fn new(has_private_subtrees: bool) -> OpenAccess {
        OpenAccess { has_private_subtrees, restrictions: Vec::new() }
    }

    /// Returns the permissions that anyone has on the next znode, whose ACL grants them `granted`.
    pub fn visit(&mut self, path: &str, granted: i32) -> i32 {
        while self.restrictions.pop_if(|(ancestor, _)| !is_inside(ancestor, path)).is_some() {}
        let inherited = self.restrictions.last().map_or(perms::ALL, |(_, passed)| *passed);
        let effective = granted & inherited;
        if self.has_private_subtrees && path != "/" && effective != inherited {
            self.restrictions.push((path.to_owned(), effective));
        }
        effective
    }

    /// Visits the next znode, and returns its permissions only if they are fewer than `granted`.
    /// This is the field `anyone` of an export.
    pub fn visit_restricted(&mut self, path: &str, granted: i32) -> Option<i32> {
        Some(self.visit(path, granted)).filter(|effective| *effective != granted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_wire::perms::{ALL, READ, WRITE};

    #[test]
    fn only_ancestors_below_the_root_restrict_a_znode() {
        let mut private = OpenAccess::new(true);
        let mut plain = OpenAccess::new(false);
        for (path, granted, effective) in [
            ("/", READ, READ),
            ("/a", READ | WRITE, READ | WRITE),
            ("/a/b", 0, 0),
            ("/a/b/c", ALL, 0),
            ("/a/bc", ALL, READ | WRITE),
            ("/ab", ALL, ALL),
        ] {
            assert_eq!(private.visit(path, granted), effective, "{path}");
            assert_eq!(plain.visit(path, granted), granted, "{path}");
        }
    }
}
