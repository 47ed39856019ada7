//! States what each party may see and change. It shares no code with the server.
//!
//! ```text
//! /                       readable by every client that has logged in
//! /hidden-top             a name that only such clients may learn
//! /APP                    private to APP. All znodes below it may have the open ACL.
//! /APP/lock               ephemeral, owned by APP's session
//! /APP/config/hidden-APP  a name that only APP may learn. All its data has the same marker.
//! /APP/shared/doc         readable by the other application while the administrator allows it
//! ```

use std::collections::BTreeMap;

use zk_wire::Op;

pub const APPLICATIONS: [&str; 2] = ["pay", "shop"];
pub const TOP_LEVEL_MARKER: &str = "hidden-top";

/// The description of a violation.
pub type Verdict<T = ()> = Result<T, String>;
/// The encoded data, stat and ACL of each znode.
pub type TreeImage = BTreeMap<String, Vec<u8>>;

pub fn private_marker(application: &str) -> String {
    format!("hidden-{application}")
}

pub fn shared_marker(application: &str) -> String {
    format!("shared-by-{application}")
}

pub fn is_within(path: &str, top: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[derive(Default)]
pub struct AccessModel {
    /// The application whose certificate or password is currently withdrawn.
    pub withdrawn: Option<&'static str>,
    /// The applications whose `shared` subtree the other application may read.
    pub sharing: Vec<&'static str>,
    /// The tree as of the end of the previous turn.
    pub tree: TreeImage,
}

impl AccessModel {
    pub fn is_admitted(&self, party: &str) -> bool {
        APPLICATIONS.contains(&party) && self.withdrawn != Some(party)
    }

    pub fn may_change(&self, party: &str, path: &str) -> bool {
        self.is_admitted(party) && is_within(path, &format!("/{party}"))
    }

    pub fn may_read(&self, party: &str, path: &str) -> bool {
        let is_under = |top: String| is_within(path, &top);
        let is_private = APPLICATIONS.iter().any(|owner| is_under(format!("/{owner}")));
        let is_shared = self.sharing.iter().any(|owner| is_under(format!("/{owner}/shared")));
        self.may_change(party, path) || self.is_admitted(party) && (is_shared || !is_private)
    }

    /// Checks that a request on a single path was allowed to succeed.
    pub fn check_success(&self, party: &str, op: Op, path: &str) -> Verdict {
        let is_allowed = match op {
            Op::CREATE
            | Op::CREATE2
            | Op::CREATE_CONTAINER
            | Op::CREATE_TTL
            | Op::RESTORE_ZNODE
            | Op::DELETE
            | Op::DELETE_CONTAINER
            | Op::SET_DATA
            | Op::SET_ACL
            | Op::RECONFIG => self.may_change(party, path),
            Op::EXISTS
            | Op::GET_DATA
            | Op::GET_ACL
            | Op::GET_CHILDREN
            | Op::GET_CHILDREN2
            | Op::GET_ALL_CHILDREN_NUMBER
            | Op(500 | 506) => self.may_read(party, path),
            _ => true,
        };
        if is_allowed { Ok(()) } else { Err(format!("{party} succeeded with {op:?} on {path}")) }
    }

    /// Checks that a response contains no marker that `party` must not see.
    pub fn check_markers(&self, party: &str, response: &[u8]) -> Verdict {
        let mut markers = vec![(TOP_LEVEL_MARKER.to_owned(), "/".to_owned())];
        for owner in APPLICATIONS {
            markers.push((private_marker(owner), format!("/{owner}")));
            markers.push((shared_marker(owner), format!("/{owner}/shared")));
        }
        let text = String::from_utf8_lossy(response);
        for (marker, path) in markers {
            if text.contains(&marker) && !self.may_read(party, &path) {
                return Err(format!("{party} received {marker} in {text:?}"));
            }
        }
        Ok(())
    }

    /// Checks that `party` has changed only its own znodes, and records the new tree.
    pub fn check_changes(&mut self, party: &str, tree: TreeImage) -> Verdict {
        for path in self.tree.keys().chain(tree.keys()) {
            if self.tree.get(path) != tree.get(path) && !self.may_change(party, path) {
                return Err(format!("{path} changed during the turn of {party}"));
            }
        }
        self.tree = tree;
        Ok(())
    }
}
