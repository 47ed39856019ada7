//! The servers that a command asks, and the configuration that lists them.

use std::time::Duration;

use zk_wire::ensemble::Ensemble;

use crate::base::failure::{Failure, Result, exit};
use crate::base::zoo_cfg::parse_members;
use crate::ensemble::survey::{Seen, Survey};
use crate::session::conn::{Conn, Target, addresses};
use crate::session::context::Context;
use crate::session::no_session::quorum_is_lost;

/// The znode with the ensemble's configuration.
pub const CONFIG: &str = "/zookeeper/config";

/// The servers to ask: those of `-s`, or with `all` the members in the configuration.
pub fn servers(ctx: &mut Context<'_>, all: bool) -> Result<Vec<String>> {
    let (targets, members) = located(ctx, all)?;
    for Seen { id, status, .. } in members.iter().filter(|member| member.address.is_none()) {
        crate::output::printer::remark(&format!(
            "server {id} is {}",
            status.fault().unwrap_or_default()
        ));
    }
    Ok(targets)
}

/// Like [`servers`], and with `all` what each member has answered.
pub fn located(ctx: &mut Context<'_>, all: bool) -> Result<(Vec<String>, Vec<Seen>)> {
    let named = addresses(&ctx.target.servers)?;
    if !all {
        return Ok((named, Vec::new()));
    }
    if quorum_is_lost(&named, limit(ctx)) {
        eprintln!("zkctl: the members are unknown without a quorum; asking only the servers of -s");
        return Ok((named, Vec::new()));
    }
    let members = Survey::new(ctx)?.members(&configuration(ctx)?.unwrap_or_default());
    let targets: Vec<String> = members.iter().filter_map(|member| member.address.clone()).collect();
    Ok((if targets.is_empty() { named } else { targets }, members))
}

/// Reads the configuration from the servers of `-s`; `None` on a standalone server.
pub fn configuration(ctx: &mut Context<'_>) -> Result<Option<Ensemble>> {
    let read = match ctx.target.servers.split_once('/') {
        // The configuration is outside every chroot.
        Some((servers, _)) => {
            let conn = Conn::open(&Target { servers: servers.to_owned(), ..ctx.target.clone() })?;
            conn.get(CONFIG, false).and_then(|read| conn.close().map(|()| read))
        }
        None => ctx.conn()?.get(CONFIG, false),
    };
    parse_config(&read?.0.unwrap_or_default())
}

/// The configuration of an ensemble; `None` on a standalone server.
pub fn parse_config(data: &[u8]) -> Result<Option<Ensemble>> {
    parse_members(&String::from_utf8_lossy(data)).map_err(|error| {
        Failure::new(exit::FAILED, format!("{CONFIG}: {error}; read it with zkctl get {CONFIG}"))
    })
}

/// Time limit for one answer.
pub fn limit(ctx: &Context<'_>) -> Duration {
    Duration::from_millis(ctx.target.call_timeout_ms)
}
