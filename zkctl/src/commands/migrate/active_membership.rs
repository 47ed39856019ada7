//! Finds the membership that ZooKeeper must have after a rollback.
//!
//! zk-agent stores its active membership with its data, so its configuration file may be outdated.
//! A ZooKeeper that starts with an outdated membership can form a second quorum.

use std::path::Path;
use std::process::Command;

use zk_config::hosts::is_wildcard;
use zk_wire::ensemble::{Ensemble, MemberSpec};

use super::installation::ServerInstallation;
use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::commands::cluster::StoredDataSummary;
use crate::session::context::CommandContext;

/// Returns the active membership of a running or stopped zk-agent, or `None` if it is standalone.
/// `program` is the path of the executable.
pub fn find(
    ctx: &CommandContext,
    agent: &ServerInstallation,
    program: &Path,
) -> Result<Option<Ensemble>> {
    let Some(configured) = agent.settings.members() else { return Ok(None) };
    let active = match agent.admin_socket(ctx).and_then(|client| client.report().ok()?) {
        Some(report) if report.is_changing => {
            return refuse("the membership is changing; wait until that has finished");
        }
        Some(report) => report.membership,
        None => stored_data(program, &agent.conf)?.members,
    };
    let Some(mut active) = active else { return Ok(Some(configured)) };
    if let Some(id) = agent.id.filter(|id| !active.servers.contains_key(id)) {
        return refuse(format!(
            "server {id} is no longer a member; stop it instead, and roll back the members"
        ));
    }
    // A server's own line may name the address that it binds, which is useless to the others.
    for (id, server) in &mut active.servers {
        let is_bind_address = server.addresses.iter().any(|address| is_wildcard(&address.host));
        if let Some(known) = configured.servers.get(id)
            && (is_bind_address || agent.id == Some(*id))
        {
            *server = MemberSpec { observer: server.observer, ..known.clone() };
        }
    }
    Ok(Some(active))
}

/// Fails unless the configuration file, which ZooKeeper will read too, has the active membership.
pub fn check_is_in_file(
    ctx: &CommandContext,
    agent: &ServerInstallation,
    program: &Path,
) -> Result<()> {
    match (find(ctx, agent, program)?, agent.settings.members()) {
        (Some(active), Some(configured)) if !has_same_peers(&active, &configured) => {
            refuse(format!(
                "the membership has changed; replace the one in {} with: {}",
                agent.conf.display(),
                lines(&active).join(" ")
            ))
        }
        _ => Ok(()),
    }
}

/// Returns the `server.N`, `group.N` and `weight.N` lines of a membership.
pub fn lines(membership: &Ensemble) -> Vec<String> {
    let text = membership.to_string();
    text.lines().filter(|line| !line.starts_with("version=")).map(str::to_owned).collect()
}

/// Returns a membership that names no client ports.
pub fn without_client_ports(membership: &Ensemble) -> Ensemble {
    let mut membership = membership.clone();
    for server in membership.servers.values_mut() {
        (server.client, server.secure_client) = (None, None);
    }
    membership
}

fn has_same_peers(one: &Ensemble, other: &Ensemble) -> bool {
    without_client_ports(one).same_members(&without_client_ports(other))
}

/// Summarizes the data of the server with the configuration `config`, including its membership.
pub fn stored_data(program: &Path, config: &Path) -> Result<StoredDataSummary> {
    let mut summary = Command::new(program);
    summary.args(["recover", "--dry-run", "--json", "--config"]).arg(config);
    let json = serde_json::from_str(&host::run_checked(&mut summary)?).unwrap_or_default();
    match StoredDataSummary::from_json(&json) {
        Some(summary) => Ok(summary),
        None => refuse(
            "zk-agent recover did not report the membership; install the same version of zk-agent \
             and zkctl",
        ),
    }
}
