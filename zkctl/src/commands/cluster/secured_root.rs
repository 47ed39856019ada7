//! Protects the root of a secured ensemble that starts over without data after a reset.

use std::time::Duration;

use zk_config::applications::{PROTECTED_ZNODES, enforced_record};
use zk_config::hosts::is_wildcard;
use zk_config::names::LEADER_SERVES;
use zk_wire::ensemble::{Ensemble, HostPort};
use zkclient::Tls;

use super::change::LOOPBACK;
use super::local_server::LocalServerConfig;
use super::peers::RunningPeer;
use crate::base::failure::{Result, refuse};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::tls_stores;
use crate::output::printer::print_notice;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::context::CommandContext;
use crate::tree::znode::protect;

/// How long a host that completes a majority waits for the first election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long another host waits, in case the hosts are being started at the same time.
const SIMULTANEOUS_START: Duration = Duration::from_secs(3);

/// Protects the root as soon as the ensemble serves, if this empty host has the secured setup and
/// has helped to form the first quorum. `peers` were running before this server started.
pub fn protect_if_new(
    ctx: &CommandContext,
    local: &LocalServerConfig<'_>,
    membership: &Ensemble,
    peers: &[RunningPeer],
) -> Result<()> {
    let has_data = |peer: &RunningPeer| {
        peer.is_serving || peer.any_status().is_some_and(|status| status.last_txn.epoch() > 0)
    };
    if enforced_record(&local.args.conf, |key| local.settings.is_on(key)).is_none()
        || peers.iter().any(has_data)
    {
        return Ok(());
    }
    let may_have_quorum = 2 * (peers.len() + 1) > membership.voters().count();
    if !local.wait(if may_have_quorum { ELECTION_TIMEOUT } else { SIMULTANEOUS_START })? {
        return Ok(());
    }
    let attempt = || protect_root(ctx, local, membership);
    // The first attempt fails if another host protects a znode at the same moment.
    if let Err(failure) = attempt().or_else(|_| attempt()) {
        print_notice(&format!(
            "warning: cannot protect the root ({failure}); run zkctl ensemble secure finish"
        ));
    }
    Ok(())
}

/// Logs in with the server's own certificate, which is enough while the root is open.
fn protect_root(
    ctx: &CommandContext,
    local: &LocalServerConfig<'_>,
    membership: &Ensemble,
) -> Result<()> {
    let (Some(HostPort { host, port }), Some(tls)) =
        (&local.endpoints.secure, tls_stores::client_tls(&local.config)?)
    else {
        return refuse("the server has no TLS port, or no certificate");
    };
    let host = if is_wildcard(host) { LOOPBACK } else { host };
    let mut hosts = vec![host];
    if local.settings.value(LEADER_SERVES) == Some("no") {
        hosts.extend(membership.servers.values().map(|server| server.addresses[0].host.as_str()));
    }
    let servers = hosts.iter().map(|host| join_host_port(host, port));
    let servers = Vec::from_iter(servers).join(",");
    // The certificate does not name the loopback address.
    let target = ConnectOptions { servers, auth: Vec::new(), sasl: None, ..ctx.target.clone() }
        .with_tls(Tls { checks_names: false, ..tls })?;
    let session = ClientSession::open(&target)?;
    protect(&session, &PROTECTED_ZNODES)?;
    session.close()
}
