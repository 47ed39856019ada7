//! Checks that this host's TLS and authentication settings are compatible with the other members.

use std::io::{Read, Write};
use std::time::Duration;

use zk_status::MemberStatus;
use zk_wire::Code;

use super::local_server::LocalServerConfig;
use super::peers::{RunningPeer, is_just_recovered};
use crate::base::failure::{CommandFailure, Result, exit, refuse};
use crate::ensemble::member_probe::ObservedMember;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::context::CommandContext;
use crate::session::four_letter::connect;

/// How long to wait for a reply from an election port.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A TLS handshake record that contains a ClientHello without a body.
const EMPTY_CLIENT_HELLO: [u8; 9] = [22, 3, 3, 0, 4, 1, 0, 0, 0];
const ALERT_RECORD_TYPE: u8 = 21;

/// The security features that a member requires on connections from other members.
#[derive(Clone, Copy)]
struct PeerRequirements {
    tls: bool,
    sasl: bool,
}

impl PeerRequirements {
    fn from_status(status: &MemberStatus) -> PeerRequirements {
        PeerRequirements { tls: status.quorum_tls, sasl: status.quorum_sasl }
    }
}

fn missing_protection(local: &LocalServerConfig<'_>, protection: &str) -> CommandFailure {
    let conf = local.args.conf.display();
    let message =
        format!("the members require {protection}, but {conf} does not; copy their settings first");
    CommandFailure::new(exit::CHECK_FAILED, message)
}

/// Fails if this host would serve clients that the existing members reject.
pub fn check_client_security(
    ctx: &CommandContext,
    local: &LocalServerConfig<'_>,
    is_tls_only: bool,
) -> Result<()> {
    let members_require_login = || {
        let anonymous = ConnectOptions { auth: Vec::new(), sasl: None, ..ctx.target.clone() };
        let conn = ClientSession::open(&anonymous);
        let error = conn.and_then(|conn| conn.stat("/").and_then(|_| conn.close())).err();
        error.is_some_and(|failure| failure.code == Some(Code::SESSION_CLOSED_REQUIRE_SASL_AUTH))
    };
    let has_tls = local.secure_port().is_some() || local.settings.is_on("client.portUnification");
    if !local.config.requires_login() && members_require_login() {
        return Err(missing_protection(local, "a login"));
    }
    if !has_tls && is_tls_only { Err(missing_protection(local, "TLS")) } else { Ok(()) }
}

/// Fails if no serving member would accept this host's quorum TLS and SASL settings.
pub fn check_quorum_settings(
    local: &LocalServerConfig<'_>,
    observed: &[ObservedMember],
) -> Result<()> {
    let requirements: Vec<_> = observed
        .iter()
        .filter(|member| member.status.mode().is_some())
        .map(|member| member.info.as_ref().map(PeerRequirements::from_status))
        .collect();
    check_requirements(local, &requirements)
}

/// Compares a new member's security settings with peers that may not have a quorum yet. Returns a
/// warning for each difference that is not fatal.
pub fn check_against_peers(
    local: &LocalServerConfig<'_>,
    peers: &[RunningPeer],
) -> Result<Vec<String>> {
    let has_tls = local.settings.is_on("sslQuorum");
    let needed = peers.iter().map(|peer| match &peer.status {
        None if !has_tls && !peer.is_serving && speaks_tls(&peer.election_address) => {
            Some(PeerRequirements { tls: true, sasl: false })
        }
        info => info.as_ref().map(PeerRequirements::from_status),
    });
    check_requirements(local, &Vec::from_iter(needed))?;

    let mut warnings = Vec::new();
    for RunningPeer { host, status, is_silent, .. } in peers {
        let reason = match status {
            Some(info) if !info.requires_login || local.config.requires_login() => continue,
            Some(info) if is_just_recovered(info.last_txn) => {
                return Err(missing_protection(local, "a login"));
            }
            Some(_) => "requires a login",
            None if *is_silent && local.allows_plaintext() => {
                "does not answer on the plaintext client port"
            }
            None => continue,
        };
        warnings.push(format!(
            "{host} {reason}, so this host may accept clients that {host} rejects; use the same \
             security settings on all members"
        ));
    }
    Ok(warnings)
}

/// Detects a TLS port by sending an empty ClientHello, which a TLS server answers with an alert.
fn speaks_tls(address: &str) -> bool {
    let mut record_type = [0];
    let exchange = connect(address, REPLY_TIMEOUT).and_then(|mut stream| {
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        stream.write_all(&EMPTY_CLIENT_HELLO)?;
        stream.read_exact(&mut record_type)
    });
    exchange.is_ok() && record_type == [ALERT_RECORD_TYPE]
}

/// Fails if this host is incompatible with every member.
///
/// Members can differ while TLS or SASL is being enabled, so the check passes if one member is
/// compatible or has unknown requirements.
fn check_requirements(
    local: &LocalServerConfig<'_>,
    members: &[Option<PeerRequirements>],
) -> Result<()> {
    let all = |predicate: fn(PeerRequirements) -> bool| {
        !members.is_empty() && members.iter().all(|member| member.is_some_and(predicate))
    };
    let tls = "sslQuorum";
    let sasl = "quorum.auth.learnerRequireSasl";
    let accepts_both = local.settings.is_on("portUnification");
    let (key, required_value) = match (local.settings.is_on(tls), local.settings.is_on(sasl)) {
        (false, _) if !accepts_both && all(|member| member.tls) => (tls, true),
        (true, _) if !accepts_both && all(|member| !member.tls) => (tls, false),
        (_, false) if all(|member| member.sasl) => (sasl, true),
        _ => return Ok(()),
    };

    let conf = local.args.conf.display();
    refuse(format!(
        "this host needs {key}={required_value} in {conf} to connect to the members; copy \
         their settings first"
    ))
}
