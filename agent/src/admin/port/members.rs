//! The `/api/members` endpoint, which reports each member's state and why it may be unavailable.
//!
//! A leader already knows the state of its learners. The server probes all other members by sending
//! `srvr` to their client ports, which also works with ZooKeeper. If it cannot probe a member, it
//! infers the state from its election connections. The response also has the findings that
//! follow from these states.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use zk_core::replica::{EnsembleOverview, ServerRole};
use zk_status::diagnosis::{EnsembleFacts, MemberFacts, MemberState, QuorumRule, diagnose};
use zk_status::{MemberStatus, ServerMode, ServerStatus};
use zk_wire::Zxid;
use zk_wire::ensemble::is_wildcard;

use super::ensemble::format_address;
use super::shared::{AdminState, HandlerResult};
use crate::admin::member_status;
use crate::admin::queries::lock;
use crate::admin::view::ServerView;
use crate::json::{Json, object};
use crate::metrics::readings::{lag_ms, lag_txns, server_mode};
use crate::net::peers::DialFailure;
use crate::net::resolver::LookupTarget;
use crate::settings::hosts;

/// How long a response is cached, so that many open consoles cause no more probes than one.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// The timeout for connecting to a member, and separately for reading its response.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The maximum number of members to probe.
const PROBES_MAX: usize = 16;

/// The reason why a member is not serving, as a machine-readable code and a message.
type OutageCause = (&'static str, &'static str);
const REFUSED: OutageCause = ("refused", "it refuses connections: its process does not run");
const NO_ROUTE: OutageCause = ("no_route", "there is no route to its host");
const NO_NAME: OutageCause = ("no_name", "the name of its host does not resolve");
const SILENT: OutageCause =
    ("silent", "it does not answer: its host is down or cut off, or its process hangs");
const NO_QUORUM: OutageCause = ("no_quorum", "it runs, and has no quorum");
const CATCHING_UP: OutageCause = ("catching_up", "it is catching up with the leader");
const NOT_CONNECTED: OutageCause = ("not_connected", "it is not connected to this server");

#[derive(Clone, Copy, PartialEq, Eq)]
enum ObservedMemberState {
    /// The member is running, and its mode is known.
    Running(ServerMode),
    /// The member is catching up with this server, which is the leader.
    Syncing,
    /// The member has an election connection to this server, but its mode is unknown.
    Connected,
    /// The member accepted the probe's connection but did not respond.
    Hung,
    Missing,
}

impl ObservedMemberState {
    fn name(self) -> &'static str {
        match self {
            ObservedMemberState::Running(mode) => mode.name(),
            ObservedMemberState::Syncing => "syncing",
            ObservedMemberState::Connected => "connected",
            ObservedMemberState::Hung => "hung",
            ObservedMemberState::Missing => "missing",
        }
    }

    fn is_replicating(self) -> bool {
        use ServerMode::{Follower, Leader, Observer};
        matches!(self, ObservedMemberState::Running(Leader | Follower | Observer))
    }
}

/// The information that this server has gathered about one member.
#[derive(Clone, Copy)]
struct MemberReport {
    state: ObservedMemberState,
    zxid: Option<Zxid>,
    lag_ms: Option<i64>,
    cause: Option<OutageCause>,
}

impl MemberReport {
    fn new(state: ObservedMemberState) -> MemberReport {
        MemberReport { state, zxid: None, lag_ms: None, cause: None }
    }

    fn running(mode: ServerMode, zxid: Option<Zxid>) -> MemberReport {
        MemberReport { zxid, ..MemberReport::new(ObservedMemberState::Running(mode)) }
    }

    fn unavailable(cause: OutageCause) -> MemberReport {
        let state = if cause == NO_QUORUM {
            ObservedMemberState::Running(ServerMode::Looking)
        } else {
            ObservedMemberState::Missing
        };
        MemberReport { cause: Some(cause), ..MemberReport::new(state) }
    }

    /// Returns the state for a diagnosis by a server that has `own_role`.
    fn member_state(&self, own_role: ServerRole) -> MemberState {
        let has_quorum = !matches!(own_role, ServerRole::Looking | ServerRole::ReadOnly);
        match (self.state, self.cause) {
            (ObservedMemberState::Syncing, _) | (_, Some(CATCHING_UP)) => MemberState::CatchingUp,
            (ObservedMemberState::Running(ServerMode::Looking), _) => MemberState::NotServing,
            (ObservedMemberState::Running(mode), _) => MemberState::Serving(mode),
            // A member that is linked to this server presumably shares its fate.
            (ObservedMemberState::Connected, _) if has_quorum => {
                MemberState::Serving(ServerMode::Follower)
            }
            (ObservedMemberState::Connected, _) => MemberState::NotServing,
            (_, Some(REFUSED)) => MemberState::NotListening,
            (_, Some(NOT_CONNECTED) | None) => {
                MemberState::Unidentified("is not connected to this server".to_owned())
            }
            (_, Some((_, reason))) => MemberState::Unreachable(reason.to_owned()),
        }
    }
}

/// This server's own view of the ensemble, copied from the event loop.
struct LocalEnsembleView {
    overview: EnsembleOverview,
    own_status: MemberStatus,
    role: ServerRole,
    zxid: Zxid,
    now_ms: i64,
    /// This server's plaintext client port, or -1 if there is none.
    client_port: i32,
    /// The members to which the last connection attempt failed, with the cause.
    failures: Vec<(i64, OutageCause)>,
}

pub fn members(shared: &AdminState) -> HandlerResult<Json> {
    let mut cache = lock(&shared.members_cache);
    if let Some((_, answer)) =
        cache.as_ref().filter(|(cached_at, _)| cached_at.elapsed() < CACHE_TTL)
    {
        return Ok(answer.clone());
    }

    let (local, address, zxid) = shared.queries.ask(|view| {
        (LocalEnsembleView::capture(view), view.info.address, view.core.status().zxid)
    })?;
    let (rows, findings, quorum) = match local {
        Some(local) => {
            let reports = gather_reports(&local);
            (rows(&local, &reports), findings(&local, &reports), Some(quorum(&local, &reports)))
        }
        None => {
            let report = MemberReport::running(ServerMode::Standalone, Some(zxid));
            (vec![row(0, address.to_string(), (true, true), report, None)], Vec::new(), None)
        }
    };
    let answer =
        object! { "members": Json::List(rows), "findings": Json::List(findings), "quorum": quorum };
    *cache = Some((Instant::now(), answer.clone()));
    Ok(answer)
}

fn dial_failure_cause(failure: &DialFailure) -> OutageCause {
    match failure {
        DialFailure::Refused => REFUSED,
        DialFailure::UnknownHost => NO_NAME,
        DialFailure::Timeout => SILENT,
        DialFailure::NoRoute => NO_ROUTE,
        DialFailure::Other(_) => NOT_CONNECTED,
    }
}

/// Returns the state of each member, in the order of their IDs.
fn gather_reports(local: &LocalEnsembleView) -> Vec<MemberReport> {
    let members = &local.overview.members;
    std::thread::scope(|scope| {
        // Start all probes before waiting for any, so that their timeouts overlap.
        let mut probes = Vec::new();
        for (index, &sid) in members.servers.keys().enumerate() {
            let needs_probe = index < PROBES_MAX && local.known_state(sid).is_none();
            let thread = if needs_probe && let Some(address) = local.client_address(sid) {
                let builder = std::thread::Builder::new().name("zk-admin-probe".to_owned());
                builder.spawn_scoped(scope, move || probe(&address)).ok()
            } else {
                None
            };
            probes.push((sid, thread));
        }

        let mut reports = Vec::new();
        for (sid, thread) in probes {
            let probed = thread.and_then(|thread| thread.join().ok()?);
            reports.push(local.known_state(sid).unwrap_or_else(|| local.reconcile(sid, probed)));
        }
        reports
    })
}

fn findings(local: &LocalEnsembleView, reports: &[MemberReport]) -> Vec<Json> {
    let membership = &local.overview.members;
    let members = membership.servers.iter().zip(reports).map(|((&sid, member), report)| {
        let port = |addresses: &[LookupTarget]| addresses.first().map(|(_, port)| *port);
        let mut facts = MemberFacts {
            id: Some(sid),
            name: format!("server {sid}"),
            is_observer: member.observer,
            peer_ports: port(&member.quorum).zip(port(&member.election)).map(Into::into),
            state: report.member_state(local.role),
            ..MemberFacts::default()
        };
        if sid == local.overview.me {
            facts.add_report(local.own_status.clone());
            // `/api/status` has these.
            facts.warnings.clear();
        }
        facts
    });
    let quorum_rule = QuorumRule::known(membership.is_hierarchical());
    let facts = EnsembleFacts { members: members.collect(), quorum_rule, ..Default::default() };
    let findings = diagnose(&facts).into_iter().map(|finding| {
        let at_fault = facts.members.iter().filter(|member| finding.members.contains(&member.name));
        object! {
            "code": finding.kind.code(),
            "ids": Json::list(at_fault.filter_map(|member| member.id)),
            "is_problem": finding.is_problem,
            "cause": finding.cause,
            "remedy": finding.remedy,
        }
    });
    findings.collect()
}

/// Judges the voters that are up by the ensemble's own rule, which may have groups and weights.
fn quorum(local: &LocalEnsembleView, reports: &[MemberReport]) -> Json {
    use ObservedMemberState::{Missing, Running, Syncing};
    let members = &local.overview.members;
    let is_leaderless = matches!(local.role, ServerRole::Looking | ServerRole::ReadOnly);
    let up = members.servers.keys().zip(reports).filter(|(sid, report)| {
        members.is_voter(**sid)
            && report.state != Missing
            && (is_leaderless || !matches!(report.state, Running(ServerMode::Looking) | Syncing))
    });
    let up = BTreeSet::from_iter(up.map(|(sid, _)| *sid));
    let is_spare = |sid: &i64| members.is_quorum(&(&up - &BTreeSet::from([*sid])));
    object! {
        "voters_up": up.len(),
        "is_reached": members.is_quorum(&up),
        "survives_failure": up.iter().all(is_spare),
        "is_majority": !members.is_hierarchical(),
    }
}

fn rows(local: &LocalEnsembleView, reports: &[MemberReport]) -> Vec<Json> {
    let members = &local.overview.members;
    let leader_zxid = reports
        .iter()
        .find(|report| report.state == ObservedMemberState::Running(ServerMode::Leader))
        .and_then(|leader| leader.zxid);
    let rows = members.servers.iter().zip(reports).map(|((sid, member), report)| {
        let address = member.quorum.first().map(format_address).unwrap_or_default();
        row(*sid, address, (!member.observer, *sid == local.overview.me), *report, leader_zxid)
    });
    rows.collect()
}

fn row(
    id: i64,
    address: String,
    (is_voter, is_this_server): (bool, bool),
    report: MemberReport,
    leader_zxid: Option<Zxid>,
) -> Json {
    let lag = match (leader_zxid, report.zxid) {
        (Some(leader_zxid), Some(zxid)) if report.state.is_replicating() => {
            Some(lag_txns(leader_zxid, zxid))
        }
        _ => None,
    };
    object! {
        "id": id,
        "address": address,
        "voter": is_voter,
        "me": is_this_server,
        "state": report.state.name(),
        "zxid": report.zxid.map(|zxid| Json::hex(zxid.0)),
        "lag_txns": lag,
        "lag_ms": report.lag_ms,
        "cause": report.cause.map(|cause| cause.0),
        "reason": report.cause.map(|cause| cause.1),
    }
}

impl LocalEnsembleView {
    /// Copies the ensemble state from the event loop. Returns `None` for a standalone server.
    fn capture(view: &ServerView<'_>) -> Option<LocalEnsembleView> {
        let overview = view.core.overview()?;
        let failures = overview.members.servers.iter().filter_map(|(sid, member)| {
            let failure = member
                .election
                .iter()
                .find_map(|address| view.peers?.last_dial_failure(address))?;
            Some((*sid, dial_failure_cause(failure)))
        });
        let failures = failures.collect();
        Some(LocalEnsembleView {
            overview,
            own_status: member_status::from_view(view),
            role: view.core.role(),
            zxid: view.core.status().logged,
            now_ms: view.now.mono_ms,
            client_port: view.info.plain_port(),
            failures,
        })
    }

    /// Returns the state of this server or one of its learners. Other members need a probe.
    fn known_state(&self, sid: i64) -> Option<MemberReport> {
        if sid == self.overview.me {
            return Some(match self.role {
                ServerRole::Looking | ServerRole::ReadOnly => {
                    let own = self.own_status.diagnostics.as_ref();
                    let is_catching_up = own.is_some_and(|own| own.catching_up_with.is_some());
                    MemberReport {
                        cause: Some(if is_catching_up { CATCHING_UP } else { NO_QUORUM }),
                        ..MemberReport::running(ServerMode::Looking, Some(self.zxid))
                    }
                }
                role => MemberReport::running(server_mode(&role), Some(self.zxid)),
            });
        }

        let learner = self.overview.learners.iter().find(|learner| learner.sid == sid)?;
        Some(if !learner.serves {
            MemberReport::new(ObservedMemberState::Syncing)
        } else if learner.observer {
            MemberReport::running(ServerMode::Observer, None)
        } else {
            MemberReport {
                lag_ms: Some(lag_ms(learner, self.now_ms)),
                ..MemberReport::running(ServerMode::Follower, Some(learner.last_zxid))
            }
        })
    }

    /// Returns a member's client address.
    ///
    /// If the membership lists none, a member on another host is assumed to use the same client
    /// port as this server.
    fn client_address(&self, sid: i64) -> Option<LookupTarget> {
        let members = &self.overview.members;
        let host_of = |sid| Some(&members.servers.get(&sid)?.quorum.first()?.0);
        let host = host_of(sid)?.clone();
        let own_host = host_of(self.overview.me);
        match members.clients.get(&sid) {
            Some(listed) if is_wildcard(&listed.host) => Some((host, listed.port)),
            Some(listed) => Some((listed.host.clone(), listed.port)),
            None if Some(&host) == own_host => None,
            None => Some((host, u16::try_from(self.client_port).ok()?)),
        }
    }

    /// Combines a probe result with the state of the election connections.
    ///
    /// A probe alone is unreliable, because the client port may be firewalled or may not be the
    /// port that was assumed.
    fn reconcile(&self, sid: i64, probed: Option<MemberReport>) -> MemberReport {
        if self.overview.leader == Some(sid) && self.role != ServerRole::Looking {
            return MemberReport::running(
                ServerMode::Leader,
                probed.and_then(|report| report.zxid),
            );
        }

        let is_linked = self.overview.linked.contains(&sid);
        let leads = matches!(self.role, ServerRole::Leading(_));
        let dial_failure =
            self.failures.iter().find(|(failed, _)| *failed == sid).map(|(_, cause)| *cause);
        match probed {
            Some(report) if report.cause == Some(NO_QUORUM) => report,
            // The kernel keeps the connections of a hung process open, so they prove nothing.
            Some(report) if report.state == ObservedMemberState::Hung => {
                MemberReport::unavailable(SILENT)
            }
            Some(report) if report.cause.is_some() && !is_linked => report,
            Some(report) if report.cause.is_none() && is_linked && !leads => report,
            _ if is_linked && !leads => MemberReport::new(ObservedMemberState::Connected),
            _ if is_linked => MemberReport::unavailable(NOT_CONNECTED),
            _ => MemberReport::unavailable(dial_failure.unwrap_or(NOT_CONNECTED)),
        }
    }
}

/// Sends `srvr` to a member. Returns `None` if the response is unusable, for example because the
/// port requires TLS.
fn probe((host, port): &LookupTarget) -> Option<MemberReport> {
    let Some(address) = hosts::look_up(host, *port).into_iter().next() else {
        return Some(MemberReport::unavailable(NO_NAME));
    };
    let mut socket = match TcpStream::connect_timeout(&address, PROBE_TIMEOUT) {
        Ok(socket) => socket,
        Err(error) => {
            let failure = DialFailure::from_connect_error(error.kind());
            return Some(MemberReport::unavailable(dial_failure_cause(&failure)));
        }
    };
    socket.set_read_timeout(Some(PROBE_TIMEOUT)).ok()?;
    socket.write_all(b"srvr").ok()?;

    let mut text = String::new();
    let mut buffer = [0; 1024];
    let started = Instant::now();
    while text.len() < 4096 && started.elapsed() < PROBE_TIMEOUT {
        match socket.read(&mut buffer).map_err(|error| error.kind()) {
            Ok(count @ 1..) => text.push_str(&String::from_utf8_lossy(&buffer[..count])),
            Err(ErrorKind::WouldBlock) => {
                return Some(MemberReport::new(ObservedMemberState::Hung));
            }
            _ => break,
        }
    }

    let status = ServerStatus::parse(&text);
    if status.is_not_serving {
        return Some(MemberReport::unavailable(NO_QUORUM));
    }
    match status.mode? {
        ServerMode::Standalone => None,
        ServerMode::ReadOnly | ServerMode::Looking => Some(MemberReport::unavailable(NO_QUORUM)),
        mode => Some(MemberReport::running(mode, status.zxid)),
    }
}

#[cfg(test)]
mod tests {
    use zk_core::EnsembleMembership;

    use super::*;
    use crate::test_server::TestServer;

    /// Method: servers 1 to 3 vote, and server 4 is an observer that is always up.
    #[test]
    fn the_quorum_counts_the_voters_that_serve_or_could_take_part_in_an_election() {
        use ObservedMemberState::{Connected, Missing, Running, Syncing};
        use ServerRole::{Following, Looking, ReadOnly};
        let mut local = LocalEnsembleView::capture(&TestServer::member("").server.view()).unwrap();
        let lines = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2:observer";
        local.overview.members = EnsembleMembership::parse(lines).unwrap();
        let serving = Running(ServerMode::Follower);
        let looking = Running(ServerMode::Looking);
        for (role, states, voters_up) in [
            (Following, [serving, serving, Connected], 3usize),
            (Following, [serving, serving, Missing], 2),
            (Following, [serving, serving, Syncing], 2),
            (Following, [serving, serving, looking], 2),
            (Looking, [looking, looking, Missing], 2),
            (ReadOnly, [looking, looking, looking], 3),
            (Looking, [looking, Missing, Missing], 1),
        ] {
            local.role = role;
            let states = states.into_iter().chain([Running(ServerMode::Observer)]);
            let expected = object! {
                "voters_up": voters_up,
                "is_reached": voters_up >= 2,
                "survives_failure": voters_up == 3,
                "is_majority": true,
            };
            assert_eq!(quorum(&local, &Vec::from_iter(states.map(MemberReport::new))), expected);
        }
    }
}
