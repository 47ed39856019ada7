//! Provides a digest login for interim ACLs when the user has not authenticated.
//!
//! The password is derived from a random key in the user's state directory, so that rerunning a
//! command can resume an interrupted copy. If the key cannot be stored, it is used only once.

use std::fs;
use std::path::PathBuf;

use sha1::{Digest, Sha1};
use zk_secure::process::random_bytes;

use crate::base::durable_file::{FileAccess, IfExists, create_dirs, write_file};
use crate::base::failure::{Result, exit};
use crate::session::client_session::{ClientSession, ConnectOptions};

const KEY_BYTES: usize = 32;

impl ClientSession {
    /// Returns an authenticated session, which an `auth` ACL entry requires.
    ///
    /// If this session has no login, a second session is opened as `zkctl-copy`. Returns `None` if
    /// the server rejects that login.
    pub fn logged_in(&self) -> Result<Option<&ClientSession>> {
        // Servers before 3.7 do not list identities.
        let lists_user =
            || self.who_am_i().unwrap_or_default().iter().any(|(scheme, _)| scheme != "ip");
        let may_have_user = self.target.tls().is_some() || self.target.sasl.is_some();
        if self.has_identity() || may_have_user && lists_user() {
            return Ok(Some(self));
        }

        if self.copy_session.get().is_none() {
            let auth = vec![("digest".to_owned(), credential(self.servers()))];
            let opened = match ClientSession::open(&ConnectOptions { auth, ..self.target.clone() })
            {
                Err(failure) if failure.exit_code == exit::NO_AUTH => return Ok(None),
                opened => opened?,
            };
            self.copy_session.get_or_init(|| Box::new(opened));
        }
        Ok(self.copy_session.get().map(Box::as_ref))
    }
}

/// Returns the `user:password` credential. Servers see the password, so a different one is derived
/// for each connection string.
fn credential(servers: &str) -> Vec<u8> {
    let fresh = random_bytes::<KEY_BYTES>().to_vec();
    let key = stored_key(&fresh).unwrap_or(fresh);
    let password = Sha1::new().chain_update(Sha1::digest(servers)).chain_update(key).finalize();
    format!("zkctl-copy:{password:x}").into_bytes()
}

/// Returns the stored key. If no key exists yet, `fresh` is stored first.
fn stored_key(fresh: &[u8]) -> Option<Vec<u8>> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let state =
        variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")))?;
    let dir = state.join("zkctl");
    create_dirs(&dir, 0o700).ok()?;
    let path = dir.join("copy-key");
    // This fails harmlessly if the key already exists.
    let _ = write_file(&path, fresh, FileAccess::PRIVATE, IfExists::Fail);
    fs::read(path).ok().filter(|key| key.len() == KEY_BYTES)
}
