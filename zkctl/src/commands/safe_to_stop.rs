//! The `safe-to-stop` command, which checks that the ensemble would keep its quorum and all
//! acknowledged writes if a server stopped, and that the server could rejoin afterward.
//!
//! It gets the leader's view through the local admin socket. If there is no socket, or if the
//! leader runs ZooKeeper, it queries each voter's client port instead. The command neither stops a
//! server nor takes a lock, so the caller must avoid stopping two servers at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::{Map, Value, json};
use zk_status::ServerMode;
use zk_wire::Zxid;
use zk_wire::ensemble::Ensemble;

use crate::base::duration;
use crate::base::error_messages::is_admin_socket_denied;
use crate::base::failure::{Result, exit, fail_with, misuse, refuse};
use crate::base::parallel::in_parallel;
use crate::ensemble::admin::{AdminClient, EnsembleReport, local_report};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::member_probe::{MemberProber, ObservedMember, ServerFault, ServingState};
use crate::ensemble::reachability::PeerReachability;
use crate::ensemble::rejoin::NextStart;
use crate::ensemble::servers::configuration_at;
use crate::output::printer::{object, print_notice};
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use crate::session::four_letter::connect;

/// How long to wait for lagging members to reach the highest zxid seen in the first poll.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for checking whether a member can be reached by its host name.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The poll interval while the server could not rejoin, since its peers log each refused handshake.
const REJOIN_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The JSON field that is true if the server is unsafe to stop because it could not rejoin.
pub const CANNOT_REJOIN_FIELD: &str = "cannot_rejoin";

/// Checks whether the ensemble keeps its quorum without a server, and exits with code 10 if not.
#[derive(Clone, Debug, clap::Args)]
pub struct SafeToStopArgs {
    /// The ID of the server to check. Needed if the server cannot report it, for example when it is
    /// down
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    /// Wait up to this long for the server to become safe to stop, such as 30 (seconds) or 2m
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "0s",
        value_parser = duration::seconds
    )]
    pub wait: f64,
}

/// The decision on whether a server is safe to stop, and the reasons for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopVerdict {
    pub safe: bool,
    id: Option<i64>,
    mode: Option<ServerMode>,
    /// The voters that would still be serving after the server stops.
    staying: Vec<i64>,
    voters: usize,
    basis: StopVerdictBasis,
    /// The problems of individual members. Each starts with the member's ID.
    member_faults: Vec<String>,
    /// A check that could not be made, which does not affect the decision.
    warning: Option<String>,
}

/// The main reason for a verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
enum StopVerdictBasis {
    Standalone,
    StayingVoters { is_weighted: bool, is_quorum: bool },
    CannotRejoin,
    Other(String),
}

impl StopVerdict {
    fn without_members(safe: bool, mode: Option<ServerMode>, basis: StopVerdictBasis) -> Self {
        StopVerdict {
            safe,
            id: None,
            mode,
            staying: Vec::new(),
            voters: 0,
            basis,
            member_faults: Vec::new(),
            warning: None,
        }
    }

    /// Explains why the server is or is not safe to stop.
    pub fn reason(&self) -> String {
        let mut reason = match &self.basis {
            StopVerdictBasis::Standalone => {
                "single server: clients wait until it is back".to_owned()
            }
            StopVerdictBasis::StayingVoters { is_weighted, is_quorum } => {
                let weights = if *is_weighted { ", by groups and weights" } else { "" };
                let quorum = if *is_quorum { "" } else { ", which is not a quorum" };
                let staying = self.staying.len();
                format!("{staying} of {} voters would be left{weights}{quorum}", self.voters)
            }
            StopVerdictBasis::CannotRejoin => "it could not rejoin the ensemble".to_owned(),
            StopVerdictBasis::Other(reason) => reason.clone(),
        };
        for fault in &self.member_faults {
            reason.push_str(&format!("; server {fault}"));
        }
        reason
    }

    /// Records a fault for each remaining voter that its peers cannot reach. Such a voter keeps
    /// following the current leader, so it is excluded from the quorum only if stopping the server
    /// causes an election.
    fn with_reachability(
        mut self,
        membership: &Ensemble,
        reachability: &PeerReachability,
        causes_election: bool,
    ) -> StopVerdict {
        let mut reachable = BTreeSet::from_iter(self.staying.iter().copied());
        for id in &self.staying {
            if let Some(fault) = reachability.fault_after_stop(*id, &self.staying) {
                reachable.remove(id);
                self.safe &= !causes_election || membership.is_quorum(&reachable);
                self.member_faults.push(format!("{id} {fault}"));
            }
        }
        self
    }

    /// Returns the voters from which the server would have to learn the leader after a restart.
    fn remaining_voters(&self, membership: &Ensemble) -> Vec<i64> {
        match &self.basis {
            StopVerdictBasis::StayingVoters { .. } => self.staying.clone(),
            _ => membership.voters().filter(|voter| Some(*voter) != self.id).collect(),
        }
    }

    /// Refuses the stop if the voters without an obstacle are too few for the server to rejoin.
    fn with_obstacles(
        mut self,
        membership: &Ensemble,
        obstacles: &BTreeMap<i64, String>,
    ) -> StopVerdict {
        let voters = self.remaining_voters(membership).into_iter();
        let (blocked, usable): (BTreeSet<i64>, _) =
            voters.partition(|id| obstacles.contains_key(id));
        if self.safe && !blocked.is_empty() && !membership.is_quorum(&usable) {
            self.safe = false;
            self.basis = StopVerdictBasis::CannotRejoin;
            let describe =
                |id: &i64| format!("{id} would not accept its connection ({})", obstacles[id]);
            self.member_faults = blocked.iter().map(describe).collect();
        }
        self
    }

    fn fields(&self, server: &str) -> Map<String, Value> {
        object([
            ("server", json!(server)),
            ("safe", json!(self.safe)),
            ("id", json!(self.id)),
            ("mode", json!(self.mode.map(ServerMode::name))),
            ("voters", json!(self.voters)),
            ("staying", json!(self.staying)),
            ("reason", json!(self.reason())),
        ])
    }
}

/// Returns whether a server that reports `zxid` has reached `goal`.
///
/// Until a new epoch has its first transaction, an up-to-date follower still reports the last zxid
/// of the previous epoch.
pub fn has_reached(zxid: Zxid, goal: Zxid) -> bool {
    zxid >= goal || goal.counter() == 0
}

/// Returns the members that are serving and have reached the highest zxid seen in the first poll,
/// along with an explanation for each other member. Lagging members are polled again for up to
/// [`CATCH_UP_TIMEOUT`].
pub fn up_to_date_members(
    prober: &MemberProber,
    ensemble: &Ensemble,
) -> (BTreeSet<i64>, Vec<String>) {
    await_catch_up(prober, ensemble, prober.members(ensemble))
}

fn await_catch_up(
    prober: &MemberProber,
    ensemble: &Ensemble,
    mut members: Vec<ObservedMember>,
) -> (BTreeSet<i64>, Vec<String>) {
    let zxid = |member: &ObservedMember| match member.status {
        ServingState::Serving { zxid, .. } => Some(zxid),
        _ => None,
    };
    let goal = members.iter().filter_map(zxid).max().unwrap_or(Zxid::ZERO);
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    while members.iter().filter_map(zxid).any(|zxid| !has_reached(zxid, goal))
        && Instant::now() < deadline
    {
        std::thread::sleep(POLL_INTERVAL);
        members = prober.members(ensemble);
    }

    let mut synced_ids = BTreeSet::new();
    let mut missing = Vec::new();
    for ObservedMember { id, status, .. } in members {
        match status {
            ServingState::Serving { zxid, .. } if has_reached(zxid, goal) => {
                synced_ids.insert(id);
            }
            ServingState::Serving { zxid, .. } => {
                missing.push(format!("{id} lags: it has {zxid} of {goal}"));
            }
            other => missing.extend(other.fault().map(|reason| format!("{id} {reason}"))),
        }
    }
    (synced_ids, missing)
}

/// Decides whether member `id` is safe to stop, based on a server's report on the ensemble.
pub fn verdict_from_report(prober: &MemberProber, report: &EnsembleReport, id: i64) -> StopVerdict {
    let mode = (report.is_serving && id == report.id).then(|| report.mode_of(id));
    let Some(membership) = &report.membership else {
        return StopVerdict::without_members(true, mode, StopVerdictBasis::Standalone);
    };
    let verdict = verdict_for_member(membership, id, mode, || match &report.synced {
        Some(synced) => {
            let missing = membership.voters().filter(|voter| !synced.contains(voter));
            let describe = |voter: i64| {
                if report.leader == Some(voter) {
                    format!("{voter} is waiting for its disk")
                } else {
                    format!("{voter} {}", ServerFault::NotSynced)
                }
            };
            (synced.clone(), missing.map(describe).collect())
        }
        None => up_to_date_members(prober, membership),
    });

    // The client ports may be slow to respond, so query them only if an election would follow.
    let causes_election = verdict.safe && report.leader == Some(id) && !verdict.staying.is_empty();
    let members = if causes_election { prober.members(membership) } else { Vec::new() };
    let reachability = PeerReachability::from_reports(&members, Some(report));
    let verdict = verdict.with_reachability(membership, &reachability, causes_election);

    if verdict.safe && report.is_changing && membership.servers.contains_key(&id) {
        let basis = StopVerdictBasis::Other("the members are changing".to_owned());
        return StopVerdict { safe: false, basis, member_faults: Vec::new(), ..verdict };
    }
    verdict
}

/// Extends a verdict from the report of `client` with whether the member could rejoin.
fn with_rejoin_check(
    mut verdict: StopVerdict,
    prober: &MemberProber,
    client: &AdminClient,
    report: &EnsembleReport,
) -> StopVerdict {
    let (Some(membership), Some(id)) = (&report.membership, verdict.id) else { return verdict };
    if !verdict.safe || !membership.servers.contains_key(&id) {
        return verdict;
    }
    if id != report.id {
        // The client ports may be slow, so ask the member only if this server has seen a problem.
        let members =
            if report.unreachable.is_empty() { Vec::new() } else { prober.members(membership) };
        let reachability = PeerReachability::from_reports(&members, None);
        return verdict.with_obstacles(membership, &reachability.unreachable_election_ports(id));
    }
    if !report.is_serving {
        return verdict;
    }

    let mut obstacles =
        PeerReachability::from_reports(&[], Some(report)).unreachable_election_ports(id);
    match client.local_config_file().map(|file| NextStart::read(&file)) {
        Some(Ok(next)) => {
            let voters = verdict.remaining_voters(membership);
            let voters: Vec<_> = voters.iter().map(|id| (*id, &membership.servers[id])).collect();
            obstacles = next.obstacles(id, &voters, &obstacles);
            verdict.warning = next.warning;
        }
        Some(Err(failure)) => {
            verdict.warning =
                Some(format!("cannot check the files that the server needs to rejoin: {failure}"));
        }
        None => {}
    }
    verdict.with_obstacles(membership, &obstacles)
}

/// Returns a warning if a member uses an expired certificate for its links. Its files may already
/// contain a new one.
fn expired_certificate_warning(members: &[ObservedMember]) -> Option<String> {
    let has_expired = |member: &&ObservedMember| match &member.status {
        ServingState::Serving { reported: Some(status), .. } => {
            status.certificate_days.iter().any(|(purpose, days)| purpose == "servers" && *days < 0)
        }
        _ => false,
    };
    Some(format!(
        "the certificate of server {} has expired, so a restarted member may be unable to rejoin; \
         renew it first",
        members.iter().find(has_expired)?.id
    ))
}

/// Decides whether a member is safe to stop by querying the client ports. If `id` is `None`, the
/// member is the first of `servers`.
pub fn verdict_from_client_ports(
    ctx: &CommandContext,
    id: Option<i64>,
    servers: &[String],
) -> Result<StopVerdict> {
    let prober = MemberProber::new(ctx)?.with_candidates(servers);
    let server = &servers[0];
    let reply = prober.probe(server);
    let mode = reply.status.mode();
    let servers_to_ask = match &reply.status {
        ServingState::Serving { mode: ServerMode::Standalone, .. } => {
            return Ok(StopVerdict::without_members(true, mode, StopVerdictBasis::Standalone));
        }
        ServingState::Serving { .. } => &servers[..1],
        // This server is not part of a quorum; only the others can show whether they have one.
        _ if id.is_some() && servers.len() > 1 => &servers[1..],
        ServingState::Unreachable(reason) => {
            let remedy = if ctx.has_default_servers && is_admin_socket_denied() {
                "use sudo to ask this host's server through its admin socket"
            } else {
                "has it stopped already?"
            };
            let message =
                format!("safe-to-stop {server}: cannot reach the server: {reason}; {remedy}");
            return fail_with(exit::UNREACHABLE, message);
        }
        ServingState::Faulty(reason) => {
            let remedy = format!("to decide by the others give -s {server},OTHER and --id");
            let basis = StopVerdictBasis::Other(format!("it {reason}: it has no quorum; {remedy}"));
            return Ok(StopVerdict::without_members(false, None, basis));
        }
    };

    let Some(ensemble) = configuration_at(&ctx.target, &servers_to_ask.join(","))? else {
        let basis = StopVerdictBasis::Other("it is no member of an ensemble".to_owned());
        return Ok(StopVerdict::without_members(true, mode, basis));
    };
    let Some(id) = id.or(reply.member(&ensemble)).or(reply.info.map(|info| info.id)) else {
        let message =
            format!("safe-to-stop {server}: the server's ID is unknown; specify it with --id");
        return misuse(message);
    };

    let mut members = Vec::new();
    let verdict = verdict_for_member(&ensemble, id, mode, || {
        members = prober.members(&ensemble);
        await_catch_up(&prober, &ensemble, members.clone())
    });
    let is_leader = members.iter().any(|member| member.id == id && member.status.is_leader());
    let reachability = PeerReachability::from_reports(&members, None);
    let verdict = verdict
        .with_reachability(&ensemble, &reachability, is_leader)
        .with_obstacles(&ensemble, &reachability.unreachable_election_ports(id));
    Ok(StopVerdict { warning: expired_certificate_warning(&members), ..verdict })
}

/// Returns the verdict, and a flag that is set if the server can be stopped without further
/// waiting.
fn evaluate(
    ctx: &mut CommandContext,
    args: &SafeToStopArgs,
    servers: &[String],
) -> Result<(StopVerdict, bool)> {
    let Some(local) = local_report(ctx)? else {
        let verdict = verdict_from_client_ports(ctx, args.id, servers)?;
        let is_safe = verdict.safe;
        return Ok((verdict, is_safe));
    };

    let prober = crate::ensemble::member_states::member_prober(ctx, Some(&local))?;
    let (client, report) = local;
    let verdict = verdict_from_report(&prober, &report, args.id.unwrap_or(report.id));
    let verdict = with_rejoin_check(verdict, &prober, &client, &report);
    let are_reached =
        |membership: &Ensemble| are_reachable_by_name(&prober, membership, &verdict.staying);
    let is_ready = verdict.safe && (args.wait == 0.0 || report.membership.iter().all(are_reached));
    Ok((verdict, is_ready))
}

/// Returns whether all of these members can be reached by their host names.
///
/// A member whose IP address has changed can rejoin as a follower immediately. However, it cannot
/// become the next leader while DNS still returns its old address.
fn are_reachable_by_name(prober: &MemberProber, membership: &Ensemble, ids: &[i64]) -> bool {
    let reached = in_parallel(ids, |id| {
        let server = &membership.servers[id];
        let election = server.addresses.iter();
        let election = election.map(|address| join_host_port(&address.host, address.election_port));
        // Try the client port first, because a member may log connections to its election port.
        let mut addresses = [prober.address_of(server)].into_iter().chain(election);
        addresses.any(|address| connect(&address, CONNECT_TIMEOUT).is_ok())
    });
    !reached.contains(&false)
}

/// Decides whether member `id` is safe to stop. `ask` returns the up-to-date members and the
/// problems of the other members, and is called only if the decision depends on them.
pub fn verdict_for_member(
    ensemble: &Ensemble,
    id: i64,
    mode: Option<ServerMode>,
    ask: impl FnOnce() -> (BTreeSet<i64>, Vec<String>),
) -> StopVerdict {
    let voters: Vec<i64> = ensemble.voters().collect();
    let verdict = |safe, basis| StopVerdict {
        id: Some(id),
        voters: voters.len(),
        ..StopVerdict::without_members(safe, mode, basis)
    };
    let safe_because = |reason: &str| verdict(true, StopVerdictBasis::Other(reason.to_owned()));
    if voters == [id] {
        return safe_because("the only voter: nobody else could stay");
    }
    if !ensemble.servers.contains_key(&id) {
        return safe_because("it is not in the configuration");
    }
    if !voters.contains(&id) {
        return safe_because("an observer has no vote");
    }

    let (mut synced_ids, member_faults) = ask();
    synced_ids.retain(|other| *other != id && voters.contains(other));
    let safe = ensemble.is_quorum(&synced_ids);
    let basis =
        StopVerdictBasis::StayingVoters { is_weighted: ensemble.hierarchical, is_quorum: safe };
    StopVerdict { staying: synced_ids.into_iter().collect(), member_faults, ..verdict(safe, basis) }
}

pub fn safe_to_stop(ctx: &mut CommandContext, args: &SafeToStopArgs) -> Result<()> {
    if !(0.0..=86_400.0).contains(&args.wait) {
        return misuse(format!(
            "--wait {}: the duration must be between 0 and 86400 seconds",
            args.wait
        ));
    }
    // systemd sets both variables for ExecStop= when the server has exited by itself
    // (systemd.exec(5)). Nothing is left to stop, and waiting would only delay the restart.
    if ["SERVICE_RESULT", "EXIT_CODE"].iter().all(|name| std::env::var_os(name).is_some()) {
        return Ok(());
    }

    let servers = addresses(&ctx.target.servers)?;
    let deadline = Instant::now() + Duration::from_secs_f64(args.wait);
    let result = loop {
        let result = evaluate(ctx, args, &servers);
        let is_usage_error = matches!(&result, Err(failure) if failure.exit_code == exit::USAGE);
        if matches!(result, Ok((_, true))) || is_usage_error || Instant::now() >= deadline {
            break result;
        }
        ctx.check_interrupt()?;
        std::thread::sleep(match result {
            Ok((StopVerdict { basis: StopVerdictBasis::CannotRejoin, .. }, _)) => {
                REJOIN_POLL_INTERVAL
            }
            _ => POLL_INTERVAL,
        });
    };
    let (verdict, _) = result?;
    if let Some(warning) = &verdict.warning {
        print_notice(&format!("warning: {warning}"));
    }

    let mut fields = verdict.fields(&servers[0]);
    if ctx.printer.is_json() {
        let cannot_rejoin = verdict.basis == StopVerdictBasis::CannotRejoin;
        fields.insert(CANNOT_REJOIN_FIELD.to_owned(), json!(cannot_rejoin));
    }
    ctx.printer.record(fields)?;
    if !verdict.safe {
        return refuse(format!("safe-to-stop {}: not safe: {}", servers[0], verdict.reason()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::servers::parse_config;

    const THREE: &str = "server.1=a:1:2:participant;0.0.0.0:2181\n\
        server.2=b:1:2:participant\nserver.3=[fe80::1]:1:2:participant;2183\n\
        server.9=d:1:2:observer\nversion=0";

    fn three() -> Ensemble {
        parse_config(THREE.as_bytes()).unwrap().unwrap()
    }

    fn evaluated(id: i64, synced_ids: &[i64], missing: &[&str]) -> StopVerdict {
        let synced_ids = synced_ids.iter().copied().collect();
        let missing = missing.iter().map(|text| (*text).to_owned()).collect();
        verdict_for_member(&three(), id, None, || (synced_ids, missing))
    }

    #[test]
    fn a_quorum_has_to_stay() {
        assert!(evaluated(1, &[2, 3], &[]).safe);
        let verdict = evaluated(1, &[1, 2, 7, 9], &["3 not reached: refused"]);
        assert!(!verdict.safe);
        assert_eq!(
            verdict.reason(),
            "1 of 3 voters would be left, which is not a quorum; server 3 not reached: refused"
        );
        assert!(evaluated(9, &[], &[]).safe, "an observer is always safe to stop");
        assert!(evaluated(7, &[], &[]).safe, "a non-member is always safe to stop");
    }

    #[test]
    fn a_member_must_reach_a_quorum_of_the_others_to_rejoin() {
        let obstacles = |ids: &[i64]| ids.iter().map(|id| (*id, "refused".to_owned())).collect();
        let follower = evaluated(1, &[2, 3], &[]).with_obstacles(&three(), &obstacles(&[3]));
        assert!(!follower.safe);
        assert_eq!(
            follower.reason(),
            "it could not rejoin the ensemble; server 3 would not accept its connection (refused)"
        );
        let observer = |ids| evaluated(9, &[], &[]).with_obstacles(&three(), &obstacles(ids)).safe;
        assert!(observer(&[3]) && !observer(&[2, 3]));
    }

    #[test]
    fn a_number_inside_a_fault_is_not_called_a_server() {
        let verdict = evaluated(1, &[2, 3], &["9 is unhealthy: diverged; 4 znodes differ"]);
        assert_eq!(
            verdict.reason(),
            "2 of 3 voters would be left; server 9 is unhealthy: diverged; 4 znodes differ"
        );
    }

    #[test]
    fn a_zxid_is_reached() {
        assert!(
            has_reached(Zxid::new(2, 7), Zxid::new(2, 7))
                && !has_reached(Zxid::new(2, 6), Zxid::new(2, 7))
        );
        assert!(
            has_reached(Zxid::new(1, 6), Zxid::new(2, 0)),
            "the new epoch has no transactions yet"
        );
    }
}
