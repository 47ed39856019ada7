//! Detects a parent whose children cannot be written, before that parent is created.
//!
//! Without a login there is no interim ACL, so a parent gets its final ACL at once. If that ACL
//! forbids creating children, the copy could neither be finished nor repeated.

use zk_wire::{Acl, Code, perms};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use crate::base::error_messages::parent;
use crate::base::failure::{Result, exit, fail_with};
use crate::session::client_session::ClientSession;
use crate::tree::interim_acl::grants_everyone;

/// The number of distinct ACLs that are checked in advance. The writer checks any others.
const ACLS_MAX: usize = 64;

/// The first parent with each ACL that restricts the creation of children.
#[derive(Default)]
pub struct RestrictedParents {
    previous: Option<(String, Vec<Acl>)>,
    found: Vec<(String, Vec<Acl>)>,
}

impl RestrictedParents {
    /// Records the next znode to be written.
    pub fn register(&mut self, path: &str, acl: Vec<Acl>) {
        if let Some((previous, acl)) = self.previous.replace((path.to_owned(), acl))
            && previous == parent(path)
            && !grants_everyone(&acl, perms::CREATE)
            && self.found.len() < ACLS_MAX
            && self.found.iter().all(|(_, known)| *known != acl)
        {
            self.found.push((previous, acl));
        }
    }

    /// Fails if a parent needs a login that the session cannot get.
    pub fn check(&self, conn: &ClientSession) -> Result<()> {
        if self.found.is_empty() || conn.logged_in()?.is_some() {
            return Ok(());
        }
        self.found.iter().try_for_each(|(path, acl)| check_without_login(conn, path, acl))
    }
}

/// Fails if the session could not create children after creating `path` with `acl`.
///
/// The answer depends on `skipACL` and the client's address, so the server is asked with a multi
/// whose last operation always fails.
pub fn check_without_login(conn: &ClientSession, path: &str, acl: &[Acl]) -> Result<()> {
    let mut topmost_missing = None;
    let mut ancestor = path;
    while ancestor != "/" && conn.exists(ancestor, false) == Ok(None) {
        topmost_missing = Some(ancestor);
        ancestor = parent(ancestor);
    }
    let Some(trial) = topmost_missing else { return Ok(()) };

    let child = format!("{trial}/child");
    let writes = [trial, &child, trial].map(|path| Write::Create {
        path,
        data: None,
        acl,
        mode: Mode::Persistent,
    });
    if conn.multi(&writes)?.get(1) != Some(&Outcome::Failed(Code::NO_AUTH)) {
        return Ok(());
    }
    let message = format!(
        "the ACL of {path} forbids creating its children, and the server rejects the digest login \
         for a temporary ACL; log in with --user or --cert"
    );
    fail_with(exit::NO_AUTH, message)
}
