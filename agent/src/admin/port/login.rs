//! Turns the name and password of a login into identities.
//!
//! Every login has a `digest` identity. If the name and password belong to a SASL user, the login
//! also has that user's identities. The event loop checks the password, so the admin port and the
//! client port always have the same users.

use std::net::SocketAddr;

use zk_core::Config;
use zk_core::session::auth::{AuthOutcome, authenticate, sasl_identities};
use zk_wire::Id;

use super::rights::missing_login;
use super::shared::AdminState;
use crate::admin::queries::{QueryError, lock};
use crate::settings::SaslSettings;
use crate::settings::sasl::SaslVerifier;
use crate::sys::clock;

enum PasswordCheck {
    /// The password is correct. The value is the user's ID as it appears in ACLs.
    Correct(String),
    /// The password is wrong. The value is the user name.
    Wrong(String),
}

/// Returns the identities that `addauth digest` gives a client for this `user:password`.
pub fn digest_ids(config: &Config, login: &str) -> Vec<Id> {
    match authenticate(config, "digest", Some(login.as_bytes()), &[]) {
        AuthOutcome::Accepted(ids) => ids,
        AuthOutcome::Failed | AuthOutcome::CloseNow => Vec::new(),
    }
}

/// Returns whether the client port would serve a SASL user who also has these identities.
pub fn admits_sasl_user(shared: &AdminState, ids: &[Id]) -> bool {
    let mut ids = ids.to_vec();
    ids.push(Id::new("sasl", ""));
    missing_login(shared, &ids).is_none()
}

/// Returns the identities of the SASL user with this `user:password`, if there is one.
pub fn sasl_ids(shared: &AdminState, login: &str, peer: SocketAddr) -> Result<Vec<Id>, QueryError> {
    if shared.config.sasl.is_none() {
        return Ok(Vec::new());
    }
    let login = login.to_owned();
    match shared.queries.ask_unpaced(move |view| check_password(view.sasl?, &login))? {
        Some(PasswordCheck::Correct(id)) => return Ok(sasl_identities(&shared.config, &id)),
        Some(PasswordCheck::Wrong(user)) => {
            let reason = format!("wrong password for the SASL user {}", user.escape_debug());
            let now_ms = clock::now().mono_ms;
            lock(&shared.failed_logins).warn("admin: login_failed", peer, reason, now_ms);
        }
        None => {}
    }
    Ok(Vec::new())
}

/// Checks a `user:password` login. Returns `None` if there is no SASL user with that name.
fn check_password(sasl: &SaslSettings, login: &str) -> Option<PasswordCheck> {
    let SaslVerifier::DigestMd5(users) = &sasl.verifier else { return None };
    let (user, password) = login.split_once(':')?;
    Some(if users.check_password(user, password)? {
        PasswordCheck::Correct(sasl.naming.id(user))
    } else {
        PasswordCheck::Wrong(user.to_owned())
    })
}
