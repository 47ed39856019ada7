//! health and `wait --quorum`: whether servers serve, have a quorum, and have caught up.

pub mod checks;
mod differences;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::Zxid;
use zk_wire::status::{ServerMode, ServerStatus};

use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::reachability::PeerReachability;
use crate::ensemble::servers::{limit, located};
use crate::ensemble::survey::Seen;
use crate::output::printer::{self, Output};
use crate::session::conn::{Conn, Target};
use crate::session::context::Context;
use crate::session::four_letter::{Answer, DISK_IS_FULL, ask, remedy};

/// Pause between two polls.
const PAUSE: Duration = Duration::from_millis(100);

/// A server with more outstanding requests is unhealthy.
const OUTSTANDING_MAX: i64 = 1000;

/// A certificate that expires within this many days gets a remark.
const CERTIFICATE_DAYS: i64 = 30;

/// Checks each server; exit code 7, 10, 12 or 13 if one is unhealthy.
#[derive(Clone, Debug, clap::Args)]
pub struct Health {
    /// Check all members of the ensemble, not just the servers given by -s
    #[arg(short = 'a', long)]
    pub all: bool,
    /// Also require that each server has caught up with the leader
    #[arg(long)]
    pub synced: bool,
    /// Check only that each server responds, even if it has no quorum (for liveness probes)
    #[arg(long, conflicts_with = "synced")]
    pub alive: bool,
}

/// The health of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It serves, in a quorum or standalone.
    Healthy,
    /// It does not answer.
    Away,
    /// It runs and has no quorum: it does not serve, or only reads.
    Apart,
    /// It serves, but lags behind the leader.
    Behind,
    /// It is overloaded, cannot be reached by a peer, has a full disk or wrong data, or reports no mode or leader.
    Unhealthy,
}

impl State {
    /// The exit code for this state.
    fn exit(self) -> u8 {
        match self {
            State::Healthy => 0,
            State::Away => exit::NOT_REACHED,
            State::Apart => exit::NO_QUORUM,
            State::Behind => exit::BEHIND,
            State::Unhealthy => exit::NO,
        }
    }
}

/// What health found out about one server.
struct Finding {
    server: String,
    state: State,
    status: ServerStatus,
    remark: String,
}

impl Finding {
    fn away(server: &str, remark: &str) -> Finding {
        let (server, remark) = (server.to_owned(), remark.to_owned());
        Finding { server, state: State::Away, status: ServerStatus::default(), remark }
    }
}

/// Runs `work` in a new session with one server.
fn session(ctx: &Context<'_>, server: &str, work: impl FnOnce(&Conn) -> Result<()>) -> Result<()> {
    let conn = Conn::open(&Target { servers: server.to_owned(), ..ctx.target.clone() })?;
    work(&conn)?;
    conn.close()
}

/// Checks a server; with `synced` also that it catches up with the leader.
fn examine(ctx: &Context<'_>, server: &str, synced: bool) -> Finding {
    let mut finding = look(ctx, server);
    if synced && finding.state == State::Healthy {
        // The leader answers a sync after everything that it has sent before.
        if let Err(failure) = session(ctx, server, |conn| conn.sync("/")) {
            finding.state = State::Behind;
            finding.remark = format!("not synchronised: {failure}");
        }
    }
    finding
}

fn look(ctx: &Context<'_>, server: &str) -> Finding {
    let mut finding = Finding::away(server, "");
    match ask(server, "srvr", limit(ctx)) {
        Answer::Text(text) => finding.status = ServerStatus::parse(&text),
        Answer::NotServing => {
            finding.state = State::Apart;
            finding.remark = "it runs and does not serve: it has no quorum".to_owned();
            return finding;
        }
        Answer::Unreached(why) => {
            finding.remark = format!("not reached: {why}");
            return finding;
        }
        // `srvr` is forbidden: a session shows whether the server serves.
        Answer::Forbidden => {
            match session(ctx, server, |conn| conn.stat("/").map(|_| ())) {
                Ok(()) => {
                    finding.state = State::Healthy;
                    finding.remark = remedy("srvr");
                }
                Err(failure) => {
                    finding.state = State::Apart;
                    finding.remark = failure.to_string();
                }
            }
            return finding;
        }
    }
    (finding.state, finding.remark) = assess(&finding.status);
    finding
}

/// Returns the health of a server that has answered `srvr`, and a remark that may be empty.
fn assess(status: &ServerStatus) -> (State, String) {
    if let Some(trouble) = &status.trouble {
        return (State::Unhealthy, crate::output::printer::printable(trouble));
    }
    let waiting = status.outstanding_requests.unwrap_or(0);
    match status.mode {
        None => (State::Unhealthy, "it does not say its mode".to_owned()),
        Some(ServerMode::ReadOnly) => (State::Apart, "read-only: it has no quorum".to_owned()),
        Some(_) if status.is_disk_full => {
            let mut remark = DISK_IS_FULL.to_owned();
            remark.extend(status.space_warning.as_ref().map(|cause| format!("; {cause}")));
            (State::Unhealthy, remark)
        }
        Some(_) if waiting > OUTSTANDING_MAX => {
            (State::Unhealthy, format!("{waiting} requests wait"))
        }
        // A server that is low on memory is still healthy: clients must reach it to delete znodes.
        Some(_) => {
            let warning = status.memory_warning.as_ref().or(status.space_warning.as_ref());
            let remark = warning.cloned().or_else(|| certificate_remark(status));
            (State::Healthy, remark.unwrap_or_default())
        }
    }
}

/// Returns a remark on the certificate that expires first, if it expires soon.
pub fn certificate_remark(status: &ServerStatus) -> Option<String> {
    let (purpose, days) = status.certificate_days.iter().min_by_key(|(_, days)| *days)?;
    let expiry = match *days {
        ..0 => "has expired".to_owned(),
        0..=CERTIFICATE_DAYS => format!("expires in {days} days"),
        _ => return None,
    };
    Some(format!("its certificate for {purpose} {expiry}: put a new one in its place"))
}

/// Adds the members whose address leads to another server, and marks those that a peer cannot reach.
fn add_member_faults(findings: &mut Vec<Finding>, members: &[Seen]) {
    let reachability = PeerReachability::of(members, None);
    for Seen { id, address, status, .. } in members {
        let Some(address) = address else {
            let fault = status.fault().unwrap_or_default();
            findings.push(Finding::away(&format!("server.{id}"), &fault));
            continue;
        };
        let healthy =
            findings.iter_mut().find(|it| it.server == *address && it.state == State::Healthy);
        if let Some((finding, fault)) = healthy.zip(reachability.fault(*id)) {
            finding.state = State::Unhealthy;
            finding.remark = format!("it {fault}");
        }
    }
}

pub fn health(ctx: &mut Context<'_>, args: &Health) -> Result<()> {
    let (servers, members) = located(ctx, args.all)?;
    let mut findings: Vec<Finding> =
        servers.iter().map(|server| examine(ctx, server, args.synced)).collect();
    add_member_faults(&mut findings, &members);
    differences::warnings(&members).iter().for_each(|text| printer::remark(text));
    ctx.go_on()?;
    let leaders = findings.iter().filter(|f| f.status.mode == Some(ServerMode::Leader)).count();
    let followers = findings.iter().filter(|f| f.status.mode == Some(ServerMode::Follower)).count();
    if args.all && leaders == 0 && followers > 0 {
        let well = findings.iter_mut().filter(|finding| finding.state == State::Healthy);
        well.for_each(|finding| finding.state = State::Unhealthy);
    }
    let is_leader = |finding: &&mut Finding| finding.status.mode == Some(ServerMode::Leader);
    let epochs = findings.iter_mut().filter(is_leader).filter_map(|it| it.status.zxid);
    // One leader may have been named twice.
    if BTreeSet::from_iter(epochs.map(Zxid::epoch)).len() > 1 {
        for finding in findings.iter_mut().filter(is_leader) {
            finding.state = if args.all { State::Unhealthy } else { finding.state };
            finding.remark = "another one leads too, in another epoch; if these servers are one \
                              ensemble, stop the old members"
                .to_owned();
        }
    }
    let well = |state: State| state == State::Healthy || args.alive && state != State::Away;
    let sick: Vec<&Finding> = findings.iter().filter(|f| !well(f.state)).collect();
    let verdict = verdict(&sick);
    let is_table = ctx.printer.output == Output::Table;
    let rows = findings.iter().map(|finding| {
        let status = &finding.status;
        let version = status.version.as_deref().and_then(|text| text.split(',').next());
        vec![
            json!(finding.server),
            json!(if well(finding.state) { "well" } else { "sick" }),
            json!(status.mode.map(ServerMode::name)),
            json!(version.map(|text| if is_table { short_version(text) } else { text })),
            json!(status.zxid.map(|zxid| zxid.to_string())),
            json!(status.connections),
            json!(status.outstanding_requests),
            json!(status.average_latency_ms().map(|ms| if is_table {
                (ms * 10.0).round() / 10.0
            } else {
                ms
            })),
            json!(status.znodes),
            match finding.remark.is_empty() {
                true => Value::Null,
                false => json!(finding.remark),
            },
            json!(status.certificate_days.iter().map(|(_, days)| days).min()),
        ]
    });
    print(ctx, rows.collect())?;
    verdict
}

/// A table has shorter headings, and no column that is empty.
fn print(ctx: &mut Context<'_>, mut rows: Vec<Vec<Value>>) -> Result<()> {
    let mut columns = vec![
        "server",
        "health",
        "mode",
        "version",
        "zxid",
        "connections",
        "outstanding",
        "latency_ms",
        "znodes",
        "remark",
        "certificate_days",
    ];
    if ctx.printer.output == Output::Table {
        columns.splice(5..8, ["conns", "queued", "avg_ms"]);
        columns[10] = "cert_days";
        for at in (0..columns.len()).rev() {
            if rows.iter().all(|row| row[at].is_null()) {
                columns.remove(at);
                rows.iter_mut().for_each(|row| drop(row.remove(at)));
            }
        }
    }
    ctx.printer.rows_to_fit(&columns, rows, &["queued", "avg_ms", "znodes", "conns"])
}

/// The release in a server's version: zk-agent's own, or Apache's, without the commit.
pub fn short_version(version: &str) -> &str {
    let own = version.split_once("-zk-agent-").map_or(version, |(_, own)| own);
    own.split(['-', ',']).next().unwrap_or(own)
}

/// Fails with the exit code that all unhealthy servers share, or with 10 if they differ.
fn verdict(sick: &[&Finding]) -> Result<()> {
    let Some(first) = sick.first() else { return Ok(()) };
    let same = sick.iter().all(|finding| finding.state == first.state);
    let code = if same { first.state.exit() } else { exit::NO };
    let names: Vec<&str> = sick.iter().map(|finding| finding.server.as_str()).collect();
    Err(Failure::new(code, format!("health: unhealthy: {}", names.join(", "))))
}

/// Removes the healthy servers from `left`. Returns the first other one, and what is wrong there.
pub fn first_unhealthy(
    ctx: &Context<'_>,
    left: &mut Vec<String>,
    synced: bool,
) -> Option<(String, String)> {
    let looked = left.drain(..).map(|server| examine(ctx, &server, synced));
    let sick: Vec<Finding> = looked.filter(|finding| finding.state != State::Healthy).collect();
    left.extend(sick.iter().map(|finding| finding.server.clone()));
    sick.into_iter().next().map(|first| (first.server, first.remark))
}

/// Polls until `first_unhealthy` finds no server. It returns a server's address and what is wrong there.
pub fn until_healthy(
    ctx: &mut Context<'_>,
    mut first_unhealthy: impl FnMut(&mut Context<'_>) -> Result<Option<(String, String)>>,
) -> Result<()> {
    while let Some((server, remark)) = first_unhealthy(ctx)? {
        ctx.go_on()?;
        if ctx.left().is_some_and(|left| left.is_zero()) {
            let ms = ctx.limit.unwrap_or_default().as_millis();
            let what = format!("wait {server}: after {ms} ms {remark}");
            return Err(Failure::new(exit::TIMEOUT, what));
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_shortened() {
        assert_eq!(short_version("3.9.5-zk-agent-0.1.0-6a5aeec1bb7b"), "0.1.0");
        assert_eq!(short_version("3.8.0-${mvngit.commit.id}, built on 2024"), "3.8.0");
    }

    #[test]
    fn a_certificate_that_ends_soon_is_remarked() {
        let remark =
            |line: &str| certificate_remark(&ServerStatus::parse(line)).unwrap_or_default();
        for quiet in ["Mode: leader", "Certificate days left: clients 31, servers 400"] {
            assert_eq!(remark(quiet), "", "{quiet}");
        }
        let soon = remark("Certificate days left: clients 31, servers 30");
        assert!(soon.starts_with("its certificate for servers expires in 30 days"), "{soon}");
        let over = remark("Certificate days left: clients -1");
        assert!(over.starts_with("its certificate for clients has expired"), "{over}");
    }
}
