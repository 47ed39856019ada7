//! Selects the servers that a command queries, and reads the ensemble's configuration.

use std::time::Duration;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;

use crate::base::failure::{CommandFailure, Result};
use crate::base::zoo_cfg::parse_members;
use crate::ensemble::member_probe::{MemberProber, ObservedMember};
use crate::output::printer::print_notice;
use crate::session::client_session::{ClientSession, ConnectOptions, addresses};
use crate::session::connect_diagnosis::quorum_is_lost;
use crate::session::context::CommandContext;

/// The znode that contains the ensemble's configuration.
pub const CONFIG_ZNODE: &str = "/zookeeper/config";

/// Returns the addresses to query. These are the servers in `-s`, or every member if `all` is true.
pub fn servers(ctx: &mut CommandContext, all: bool) -> Result<Vec<String>> {
    let LocatedServers { targets, members, .. } = locate_members(ctx, all)?;
    for ObservedMember { id, status, .. } in
        members.iter().filter(|member| member.address.is_none())
    {
        print_notice(&format!("server {id} is {}", status.fault().unwrap_or_default()));
    }
    Ok(targets)
}

/// The servers that a command queries.
#[derive(Default)]
pub struct LocatedServers {
    /// The same addresses as [`servers`] returns.
    pub targets: Vec<String>,
    /// The state of each member, if the command asks for all of them and they are known.
    pub members: Vec<ObservedMember>,
    pub membership: Option<Ensemble>,
}

/// Finds the servers in `-s`, or every member if `all` is true.
pub fn locate_members(ctx: &mut CommandContext, all: bool) -> Result<LocatedServers> {
    let named = addresses(&ctx.target.servers)?;
    if !all {
        return Ok(LocatedServers { targets: named, ..LocatedServers::default() });
    }
    if quorum_is_lost(&ctx.target.endpoints(&named), request_timeout(ctx)) {
        eprintln!(
            "zkctl: the members are unknown without a quorum; querying only the servers \
             listed in -s"
        );
        return Ok(LocatedServers { targets: named, ..LocatedServers::default() });
    }
    let prober = MemberProber::new(ctx)?;
    let membership = configuration(ctx)?;
    let members =
        membership.as_ref().map(|membership| prober.members(membership)).unwrap_or_default();
    let targets: Vec<String> = members.iter().filter_map(|member| member.address.clone()).collect();
    let targets = if targets.is_empty() { named } else { targets };
    Ok(LocatedServers { targets, members, membership })
}

/// Reads the membership from the servers in `-s`. Returns `None` for a standalone server.
pub fn configuration(ctx: &mut CommandContext) -> Result<Option<Ensemble>> {
    match ctx.target.servers.split_once('/') {
        // The configuration znode is outside the chroot, so use a session without one.
        Some((servers, _)) => configuration_at(&ctx.target, servers),
        None => parse_config(&ctx.conn()?.get(CONFIG_ZNODE, false)?.0.unwrap_or_default()),
    }
}

/// Reads the membership in a session of its own with `servers`, which must have no chroot.
pub fn configuration_at(options: &ConnectOptions, servers: &str) -> Result<Option<Ensemble>> {
    let conn = ClientSession::open_at(options, servers)?;
    let (data, _) = conn.get(CONFIG_ZNODE, false)?;
    conn.close()?;
    parse_config(&data.unwrap_or_default())
}

/// Parses the data of the configuration znode. Returns `None` for a standalone server.
pub fn parse_config(data: &[u8]) -> Result<Option<Ensemble>> {
    parse_members(&String::from_utf8_lossy(data)).map_err(|error| {
        CommandFailure::failed(format!(
            "{CONFIG_ZNODE}: {error}; read it with zkctl get {CONFIG_ZNODE}"
        ))
    })
}

/// Returns the timeout for a single request.
pub fn request_timeout(ctx: &CommandContext) -> Duration {
    Duration::from_millis(ctx.target.call_timeout_ms)
}

/// Reconfigures the ensemble, unless it has changed since `membership` was read.
pub fn replace_membership(session: &ClientSession, membership: &Ensemble) -> Result<()> {
    let text = membership.to_string();
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with("version=")).collect();
    let request = ReconfigRequest {
        joining: None,
        leaving: None,
        members: Some(lines.join(",").into()),
        config_id: membership.version,
    };
    session.reconfig(&request).map(drop)
}
