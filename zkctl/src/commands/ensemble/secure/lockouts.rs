//! Finds the connected and the recent clients that a secured ensemble would reject.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::commands::ensemble::affected_clients::list_sessions;
use crate::commands::ensemble::checks;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::{ManagedMember, query, zkctl};
use crate::output::printer::{cell, date, printable};

/// How long a client may take to complete its login, or to disconnect.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Lists the clients that would be locked out, and fails if there are any.
pub fn check(job: &mut EnsembleJob<'_>, members: &[ManagedMember]) -> Result<()> {
    let mut count = 0;
    let timeout = SETTLE_TIMEOUT.min(Duration::from_secs(job.args.wait.into()));
    for member in members.iter().filter(|member| member.listed.is_serving) {
        let mut rejected = Ok(Vec::new());
        host::wait_for(timeout, || {
            rejected = list_sessions(member)
                .map(|sessions| Vec::from_iter(sessions.iter().filter_map(describe_if_rejected)));
            rejected.as_ref().is_ok_and(Vec::is_empty)
        });
        for client in rejected? {
            job.report(member.name(), &client)?;
            count += 1;
        }
    }
    if count == 0 {
        return Ok(());
    }
    refuse(format!(
        "this would lock out {count} of the connected clients; stop them, or move them to TLS with \
         the settings from zkctl ensemble add-app"
    ))
}

/// Lists the addresses that have used the plaintext ports, as far as the members remember.
pub fn warn_of_plaintext_use(members: &[ManagedMember]) {
    // The times of each address's last session and last connection.
    let mut addresses = BTreeMap::<String, [Option<i64>; 2]>::new();
    for member in members.iter().filter(|member| member.endpoints.plain.is_some()) {
        let script = zkctl(&["sessions", "--plaintext"]);
        match query(member.remote(), &script, |rows| rows.as_array().cloned()) {
            Ok(rows) => {
                for row in rows {
                    let [session, connection] = addresses.entry(cell(&row["address"])).or_default();
                    *session = row["last_session"].as_i64().max(*session);
                    *connection = row["last_connection"].as_i64().max(*connection);
                }
            }
            Err(failure) => checks::warn("cannot list the earlier clients", &failure.message),
        }
    }
    for (address, times) in addresses {
        let warning = match times {
            [Some(ms), _] => format!("had a session on the plaintext port until {}", date(ms)),
            [None, Some(ms)] => format!("last probed the plaintext port at {}", date(ms)),
            [None, None] => continue,
        };
        checks::warn(&printable(&address), &warning);
    }
}

/// Describes a row of `zkctl sessions`, unless its client has TLS and a verified login.
fn describe_if_rejected(session: &Value) -> Option<String> {
    let has_login = |scheme: &str| {
        let mut logins = session["login"].as_array().into_iter().flatten();
        logins.any(|login| login.as_str().is_some_and(|login| login.starts_with(scheme)))
    };
    let reason = match session["tls"].as_bool() {
        // The admin port opens sessions for the console, which use no client port.
        Some(_) if session["server_port"].is_null() => return None,
        _ if has_login("x509:") => return None,
        Some(true) if has_login("sasl:") => return None,
        Some(true) => "has neither a certificate nor a SASL login",
        Some(false) => "uses the plaintext port",
        None if has_login("sasl:") => {
            "may use the plaintext port; run zkctl ensemble upgrade to find out"
        }
        None => "has no certificate",
    };
    let (client, id) = (cell(&session["client"]), cell(&session["session"]));
    Some(printable(&format!("the client {client} (session {id}) {reason}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_client_needs_tls_and_a_verified_login() {
        for (tls, login, is_rejected) in [
            (Some(true), "x509:CN=a", false),
            (Some(true), "sasl:a", false),
            (Some(true), "digest:x509:", true),
            (Some(false), "sasl:a", true),
            (None, "x509:CN=a", false),
            (None, "sasl:a", true),
        ] {
            let session = json!({ "tls": tls, "server_port": tls.map(|_| 1), "login": [login] });
            assert_eq!(describe_if_rejected(&session).is_some(), is_rejected, "{session}");
        }
        assert_eq!(describe_if_rejected(&json!({ "tls": false, "server_port": null })), None);
    }
}
