//! The `health` command, which checks that servers are running, have a quorum and are up to date.

mod warnings;
pub mod checks;

use std::time::Duration;

use serde_json::{Value, json};
use zk_status::DISK_IS_FULL;
use zk_status::diagnosis::{Finding, FindingKind, MemberFacts, MemberState, certificate_remark};
use zk_status::{ServerMode, ServerStatus};
use zk_wire::ensemble::Ensemble;

use crate::base::failure::{Result, exit, fail_with};
use crate::ensemble::diagnostics;
use crate::ensemble::member_facts::{ensemble_facts, member_facts};
use crate::ensemble::member_probe::ObservedMember;
use crate::ensemble::reachability::PeerReachability;
use crate::ensemble::servers::{LocatedServers, locate_members};
use crate::ensemble::survey::{EnsembleSurvey, diagnose_with};
use crate::output::printer::{self, OutputFormat};
use crate::session::client_session::{ClientSession, addresses};
use crate::session::context::CommandContext;
use crate::session::four_letter::forbidden_message;
use crate::session::server_condition::{ServerCondition, query_status};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A server with more outstanding requests than this is considered unhealthy.
const OUTSTANDING_MAX: i64 = 1000;

/// Checks each server, and exits with code 7, 10, 12 or 13 if any of them is unhealthy.
#[derive(Clone, Debug, clap::Args)]
pub struct HealthArgs {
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HealthState {
    /// The server is serving requests, either standalone or as part of a quorum.
    Healthy,
    /// The server does not respond.
    Unreachable,
    /// The server is running without a quorum, so it is either read-only or not serving requests.
    NoQuorum,
    /// The server is serving requests but has not confirmed that it is up to date.
    Behind,
    /// The server has another problem. It may be overloaded, unreachable from a peer or out of disk
    /// space, have inconsistent data, or report no mode or leader.
    Unhealthy,
}

impl HealthState {
    fn exit(self) -> u8 {
        match self {
            HealthState::Healthy => 0,
            HealthState::Unreachable => exit::UNREACHABLE,
            HealthState::NoQuorum => exit::NO_QUORUM,
            HealthState::Behind => exit::BEHIND,
            HealthState::Unhealthy => exit::CHECK_FAILED,
        }
    }
}

/// The result of checking one server.
struct ServerHealth {
    server: String,
    state: HealthState,
    status: ServerStatus,
    remark: String,
    /// The server's own warnings, or `None` if they are unknown.
    warnings: Option<Vec<String>>,
    facts: MemberFacts,
}

/// Runs `work` in a new session with one server.
fn with_session(
    ctx: &CommandContext,
    server: &str,
    work: impl FnOnce(&ClientSession) -> Result<()>,
) -> Result<()> {
    let conn = ClientSession::open_at(&ctx.target, server)?;
    work(&conn)?;
    conn.close()
}

/// Checks a server's health. If `synced` is set, the server must also catch up with the leader.
fn examine(ctx: &CommandContext, server: &str, synced: bool) -> ServerHealth {
    let mut finding = probe(ctx, server);
    if synced && finding.state == HealthState::Healthy {
        // A sync completes only after the server has received the leader's earlier transactions.
        if let Err(failure) = with_session(ctx, server, |conn| conn.sync("/")) {
            finding.state = HealthState::Behind;
            finding.remark = if failure.exit_code == exit::NO_AUTH {
                format!("--synced needs a valid login: {failure}")
            } else {
                format!("not synchronised: {failure}")
            };
        }
    }
    finding
}

fn probe(ctx: &CommandContext, server: &str) -> ServerHealth {
    let (condition, status) = query_status(&ctx.target.endpoint(server));
    let try_session = || with_session(ctx, server, |conn| conn.stat("/").map(drop));
    let name = server.to_owned();
    let mut facts =
        MemberFacts { name, state: condition.member_state(&status), ..Default::default() };
    facts.epoch = status.zxid.map(|zxid| zxid.epoch());
    let (state, remark) = assess(condition, &status, try_session);
    if state == HealthState::Healthy && status.mode.is_none() {
        // The server forbids `srvr`, but has opened a session, so it has some role.
        facts.state = MemberState::Serving(ServerMode::Follower);
    }
    ServerHealth { server: server.to_owned(), state, status, remark, warnings: None, facts }
}

/// Returns a server's health, and a remark that may be empty. If `srvr` is forbidden, `try_session`
/// determines whether the server is serving.
fn assess(
    condition: ServerCondition,
    status: &ServerStatus,
    try_session: impl FnOnce() -> Result<()>,
) -> (HealthState, String) {
    let waiting = status.outstanding_requests.unwrap_or(0);
    match condition {
        ServerCondition::Unreachable(reason) => {
            (HealthState::Unreachable, format!("not reached: {reason}"))
        }
        ServerCondition::Forbidden => match try_session() {
            Ok(()) => (HealthState::Healthy, forbidden_message("srvr")),
            Err(failure) => (HealthState::NoQuorum, failure.to_string()),
        },
        ServerCondition::DataProblem(problem) => (HealthState::Unhealthy, problem),
        ServerCondition::NoQuorum => {
            (HealthState::NoQuorum, "running but not serving: it has no quorum".to_owned())
        }
        ServerCondition::NoMode => {
            (HealthState::Unhealthy, "it does not report its mode".to_owned())
        }
        ServerCondition::ReadOnly => {
            (HealthState::NoQuorum, "read-only: it has no quorum".to_owned())
        }
        ServerCondition::DiskFull(_) => {
            let remark = match &status.space_warning {
                Some(cause) => format!("{DISK_IS_FULL}; {cause}"),
                None => DISK_IS_FULL.to_owned(),
            };
            (HealthState::Unhealthy, remark)
        }
        ServerCondition::Serving(_) if waiting > OUTSTANDING_MAX => {
            (HealthState::Unhealthy, format!("{waiting} requests wait"))
        }
        // A server that is low on memory stays healthy, so that clients can reach it to delete
        // znodes.
        ServerCondition::Serving(_) => {
            let warning = status.memory_warning.as_ref().or(status.space_warning.as_ref());
            let remark = warning.cloned().or_else(|| certificate_remark(&status.certificate_days));
            (HealthState::Healthy, remark.unwrap_or_default())
        }
    }
}

/// Adds a finding for each member whose address belongs to a different server, and marks members as
/// unhealthy if a peer cannot reach them.
fn add_member_faults(findings: &mut Vec<ServerHealth>, members: &[ObservedMember]) {
    let reachability = PeerReachability::from_reports(members, None);
    for member @ ObservedMember { id, address, status, .. } in members {
        let Some(address) = address else {
            let server = format!("server.{id}");
            findings.push(ServerHealth {
                facts: member_facts(server.clone(), member),
                server,
                state: HealthState::Unreachable,
                status: ServerStatus::default(),
                remark: status.fault().unwrap_or_default(),
                warnings: None,
            });
            continue;
        };
        let is_unclaimed =
            |finding: &&mut ServerHealth| finding.server == *address && finding.facts.id.is_none();
        let Some(finding) = findings.iter_mut().find(is_unclaimed) else { continue };
        finding.facts.id = Some(*id);
        if finding.state == HealthState::Healthy
            && let Some(fault) = reachability.fault(*id)
        {
            finding.state = HealthState::Unhealthy;
            finding.remark = format!("it {fault}");
        }
    }
}

/// Asks a server for its warnings and its other facts.
fn ask_for_details(ctx: &CommandContext, finding: &mut ServerHealth) {
    if finding.state == HealthState::Unreachable {
        return;
    }
    let ServerHealth { server, status, facts, .. } = finding;
    finding.warnings = warnings::add_report(ctx, server, status, facts);
    facts.add_status(status);
    if finding.warnings.is_none() && ctx.printer.output == OutputFormat::Table {
        printer::print_notice(&format!(
            "{server} cannot report warnings: {}, or it did not answer",
            diagnostics::UNSUPPORTED
        ));
    }
}

/// Returns what is wrong with the servers, except for a warning that a remark already contains.
fn diagnose_servers(
    servers: &[ServerHealth],
    membership: Option<&Ensemble>,
    unlisted: &EnsembleSurvey,
) -> Vec<Finding> {
    let members = servers.iter().map(|server| {
        let mut facts = server.facts.clone();
        facts.warnings.retain(|warning| !server.remark.contains(&warning.cause));
        facts
    });
    diagnose_with(&ensemble_facts(members.collect(), membership), unlisted)
}

fn print_diagnosis(findings: &[Finding]) {
    for finding in findings {
        printer::print_notice(&format!("{}: {finding}", finding.severity()));
    }
}

pub fn health(ctx: &mut CommandContext, args: &HealthArgs) -> Result<()> {
    let located = locate_members(ctx, args.all).inspect_err(|failure| {
        // Reading the membership needs a session, and the servers may explain why that timed out.
        if failure.exit_code == exit::TIMEOUT {
            let servers = addresses(&ctx.target.servers).unwrap_or_default();
            let mut servers = Vec::from_iter(servers.iter().map(|server| probe(ctx, server)));
            for server in &mut servers {
                ask_for_details(ctx, server);
            }
            print_diagnosis(&diagnose_servers(&servers, None, &EnsembleSurvey::default()));
        }
    });
    let LocatedServers { targets, members, membership } = located?;
    let mut findings: Vec<ServerHealth> =
        targets.iter().map(|server| examine(ctx, server, args.synced)).collect();
    add_member_faults(&mut findings, &members);
    if !args.alive {
        for finding in &mut findings {
            ask_for_details(ctx, finding);
        }
    }
    ctx.check_interrupt()?;

    let has_mode = |mode| findings.iter().any(|finding| finding.status.mode == Some(mode));
    if args.all && !has_mode(ServerMode::Leader) && has_mode(ServerMode::Follower) {
        for finding in &mut findings {
            if finding.state == HealthState::Healthy {
                finding.state = HealthState::Unhealthy;
            }
        }
    }

    let is_leader = |finding: &&mut ServerHealth| finding.status.mode == Some(ServerMode::Leader);
    let unlisted = EnsembleSurvey::of_unlisted(ctx, &members)?;
    let diagnosis = diagnose_servers(&findings, membership.as_ref(), &unlisted);
    if diagnosis.iter().any(|finding| finding.kind == FindingKind::SeveralLeaders) {
        for finding in findings.iter_mut().filter(is_leader) {
            if args.all {
                finding.state = HealthState::Unhealthy;
            }
            finding.remark =
                "another one leads too; if these servers are one ensemble, stop the old members"
                    .to_owned();
        }
    }

    let passes = |state: HealthState| {
        state == HealthState::Healthy || args.alive && state != HealthState::Unreachable
    };
    let unhealthy: Vec<&ServerHealth> =
        findings.iter().filter(|finding| !passes(finding.state)).collect();
    let verdict = verdict(&unhealthy);

    let is_table = ctx.printer.output == OutputFormat::Table;
    let rounded = |ms: f64| if is_table { (ms * 10.0).round() / 10.0 } else { ms };
    let rows = findings.iter().map(|finding| {
        let status = &finding.status;
        let version = status.version.as_deref().and_then(|text| text.split(',').next());
        let mut row = vec![
            json!(finding.server),
            json!(if passes(finding.state) { "healthy" } else { "unhealthy" }),
            json!(status.mode.map(ServerMode::name)),
            json!(version.map(|text| if is_table { short_version(text) } else { text })),
            json!(status.zxid.map(|zxid| zxid.to_string())),
            json!(status.connections),
            json!(status.outstanding_requests),
            json!(status.average_latency_ms().map(rounded)),
            json!(status.znodes),
            if finding.remark.is_empty() { Value::Null } else { json!(finding.remark) },
            json!(status.certificate_days.iter().map(|(_, days)| days).min()),
        ];
        if ctx.printer.is_json() {
            row.push(json!(finding.warnings));
        }
        row
    });
    print(ctx, rows.collect())?;
    if !args.alive {
        ctx.printer.flush()?;
        print_diagnosis(&diagnosis);
    }
    verdict
}

/// Prints the results. Table output uses shorter headings and omits empty columns.
fn print(ctx: &mut CommandContext, mut rows: Vec<Vec<Value>>) -> Result<()> {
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
    if ctx.printer.is_json() {
        columns.push("warnings");
    }
    if ctx.printer.output == OutputFormat::Table {
        columns.splice(5..8, ["conns", "queued", "avg_ms"]);
        columns[10] = "cert_days";
        for index in (0..columns.len()).rev() {
            if rows.iter().all(|row| row[index].is_null()) {
                columns.remove(index);
                for row in &mut rows {
                    row.remove(index);
                }
            }
        }
    }
    ctx.printer.rows_to_fit(&columns, rows, &["queued", "avg_ms", "znodes", "conns"])
}

/// Extracts the zk-agent or ZooKeeper release number from a server's version string.
pub fn short_version(version: &str) -> &str {
    let release = version.split_once("-zk-agent-").map_or(version, |(_, release)| release);
    release.split(['-', ',']).next().unwrap_or(release)
}

/// Fails with the exit code that all unhealthy servers share, or with 10 if they differ.
fn verdict(unhealthy: &[&ServerHealth]) -> Result<()> {
    let Some(first) = unhealthy.first() else { return Ok(()) };
    let same = unhealthy.iter().all(|finding| finding.state == first.state);
    let code = if same { first.state.exit() } else { exit::CHECK_FAILED };
    let names: Vec<&str> = unhealthy.iter().map(|finding| finding.server.as_str()).collect();
    fail_with(code, format!("health: unhealthy: {}", names.join(", ")))
}

/// Removes the healthy servers from `pending`. Returns the address of the first remaining server
/// and a description of its problem.
pub fn first_unhealthy(
    ctx: &CommandContext,
    pending: &mut Vec<String>,
    synced: bool,
) -> Option<(String, String)> {
    let findings = pending.drain(..).map(|server| examine(ctx, &server, synced));
    let unhealthy: Vec<ServerHealth> =
        findings.filter(|finding| finding.state != HealthState::Healthy).collect();
    pending.extend(unhealthy.iter().map(|finding| finding.server.clone()));
    unhealthy.into_iter().next().map(|first| (first.server, first.remark))
}

/// Polls `first_unhealthy` until it returns `None` or the command times out. The callback returns
/// the address of an unhealthy server and a description of its problem.
pub fn wait_until_healthy(
    ctx: &mut CommandContext,
    mut first_unhealthy: impl FnMut(&mut CommandContext) -> Result<Option<(String, String)>>,
) -> Result<()> {
    while let Some((server, remark)) = first_unhealthy(ctx)? {
        ctx.check_interrupt()?;
        if ctx.time_left().is_some_and(|left| left.is_zero()) {
            let ms = ctx.limit.unwrap_or_default().as_millis();
            let message = format!("wait {server}: timed out after {ms} ms: {remark}");
            return fail_with(exit::TIMEOUT, message);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::server_condition::{classify, sample_responses};

    #[test]
    fn versions_are_shortened() {
        assert_eq!(short_version("3.9.5-zk-agent-0.1.0-6a5aeec1bb7b"), "0.1.0");
        assert_eq!(short_version("3.8.0-${mvngit.commit.id}, built on 2024"), "3.8.0");
    }

    #[test]
    fn a_certificate_that_ends_soon_is_remarked() {
        let remark = |line: &str| {
            certificate_remark(&ServerStatus::parse(line).certificate_days).unwrap_or_default()
        };
        for quiet in ["Mode: leader", "Certificate days left: clients 31, servers 400"] {
            assert_eq!(remark(quiet), "", "{quiet}");
        }
        let soon = remark("Certificate days left: clients 31, servers 30");
        assert!(soon.starts_with("its certificate for servers expires in 30 days"), "{soon}");
        let expired = remark("Certificate days left: clients -1");
        assert!(expired.starts_with("its certificate for clients has expired"), "{expired}");
    }

    #[test]
    fn each_condition_has_its_exit_code() {
        let exit_code = |response| {
            let (condition, status) = classify(&response);
            assess(condition, &status, || Ok(())).0.exit()
        };
        let expected =
            [0, exit::CHECK_FAILED, exit::NO_QUORUM, exit::CHECK_FAILED, exit::NO_QUORUM];
        assert_eq!(sample_responses().map(exit_code), expected);
    }
}
