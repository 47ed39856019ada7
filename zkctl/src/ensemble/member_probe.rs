//! Queries the state of an ensemble's members through their client ports.
//!
//! An address may be a guess or may lead to a different server, so each response is attributed to
//! the member that actually sent it. zk-agent reports its ID in response to the word `self`. Other
//! servers are identified by opening a session, because the high byte of a session ID is the low
//! byte of the server ID. Neither method needs a login or a whitelist entry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zk_status::{MemberStatus, ServerMode, ServerStatus};
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, MemberSpec};
use zkclient::Tls;

use crate::base::failure::Result;
use crate::base::parallel::in_parallel;
use crate::ensemble::client_addresses::ClientAddressResolver;
use crate::session::client_session::{ClientSession, ConnectOptions, addresses};
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterError, FourLetterResponse, ask};
use crate::session::server_condition::{ServerCondition, classify};

/// The mode that is shown for a server that runs but does not serve.
pub const WAITING_FOR_QUORUM: &str = "running, waiting for a quorum";

/// The maximum time to wait for a response. A slower server is treated as unreachable.
const RESPONSE_TIMEOUT_MS_MAX: u64 = 3000;

/// The timeout of the session that identifies a server. It is short, because closing the session
/// may require a login.
const SESSION_TIMEOUT_MS: i32 = 6000;

/// A server's state, based on its response to `srvr`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServingState {
    /// The server is serving. `reported` is `None` if only the leader has confirmed this.
    Serving { mode: ServerMode, zxid: Zxid, reported: Option<Box<ServerStatus>> },
    /// The server responded, but does not count toward a quorum.
    Faulty(ServerFault),
    /// The server did not respond.
    Unreachable(FourLetterError),
}

impl ServingState {
    /// Interprets a response to `srvr`.
    pub fn from_response(response: &FourLetterResponse) -> ServingState {
        let (condition, reported) = classify(response);
        let fault = match condition {
            ServerCondition::Serving(mode) | ServerCondition::DiskFull(mode) => {
                if let Some(zxid) = reported.zxid {
                    let reported = Some(Box::new(reported));
                    return ServingState::Serving { mode, zxid, reported };
                }
                ServerFault::InMode(mode)
            }
            ServerCondition::ReadOnly => ServerFault::InMode(ServerMode::ReadOnly),
            ServerCondition::NoMode => ServerFault::NoMode,
            ServerCondition::NoQuorum => ServerFault::NotServing,
            ServerCondition::DataProblem(problem) => ServerFault::Unhealthy(problem),
            ServerCondition::Forbidden => ServerFault::SrvrForbidden,
            ServerCondition::Unreachable(reason) => return ServingState::Unreachable(reason),
        };
        ServingState::Faulty(fault)
    }

    /// Returns the server's mode if it is serving.
    pub fn mode(&self) -> Option<ServerMode> {
        if let ServingState::Serving { mode, .. } = self { Some(*mode) } else { None }
    }

    pub fn is_leader(&self) -> bool {
        self.mode() == Some(ServerMode::Leader)
    }

    /// Explains why the server does not count toward a quorum.
    pub fn fault(&self) -> Option<String> {
        match self {
            ServingState::Serving { .. } => None,
            ServingState::Faulty(fault) => Some(fault.to_string()),
            ServingState::Unreachable(reason) => Some(format!("not reached: {reason}")),
        }
    }
}

/// The reason why a running server does not count toward a quorum. Its `Display` output is meant to
/// follow the server's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}{}", self.verb(), self.label())]
pub enum ServerFault {
    NotServing,
    SrvrForbidden,
    NoMode,
    /// The server is read-only, or has reported this mode without a zxid.
    InMode(ServerMode),
    /// The server's data cannot be trusted, for this reason.
    Unhealthy(String),
    /// The leader does not report the server as up to date.
    NotSynced,
}

impl ServerFault {
    /// Returns the short form for a table cell.
    pub fn label(&self) -> String {
        match self {
            ServerFault::NotServing => WAITING_FOR_QUORUM.to_owned(),
            ServerFault::SrvrForbidden => "forbids srvr".to_owned(),
            ServerFault::NoMode => "does not report its mode".to_owned(),
            ServerFault::InMode(mode) => mode.to_string(),
            ServerFault::Unhealthy(trouble) => format!("unhealthy: {trouble}"),
            ServerFault::NotSynced => "not in sync with the leader".to_owned(),
        }
    }

    fn verb(&self) -> &'static str {
        match self {
            ServerFault::SrvrForbidden | ServerFault::NoMode => "",
            _ => "is ",
        }
    }
}

/// The observed state of one member.
#[derive(Clone, Debug)]
pub struct ObservedMember {
    pub id: i64,
    /// The member's client address, or `None` if every known address leads to another server.
    pub address: Option<String>,
    pub status: ServingState,
    pub info: Option<MemberStatus>,
}

/// The responses from the server at one address.
pub struct ProbeReply {
    pub status: ServingState,
    pub info: Option<MemberStatus>,
    /// The ID of the session that was opened to identify the server.
    session: Option<i64>,
}

impl ProbeReply {
    /// Returns whether the reply could be from member `id`. A session ID matches every server ID
    /// with the same low byte.
    fn may_be_from(&self, id: i64) -> bool {
        match &self.info {
            Some(info) => !info.is_standalone() && info.id == id,
            None => self.session.is_some_and(|session| server_id_byte(session) == id & 0xff),
        }
    }

    /// Returns the ID of the member that sent the reply, if exactly one member matches.
    pub fn member(&self, ensemble: &Ensemble) -> Option<i64> {
        let mut ids = ensemble.servers.keys().filter(|id| self.may_be_from(**id));
        match (ids.next(), ids.next()) {
            (Some(id), None) => Some(*id),
            _ => None,
        }
    }
}

/// The connection settings for querying members through their client ports.
pub struct MemberProber {
    target: ConnectOptions,
    /// Candidate member addresses. Their ports also serve as guesses for the other members.
    named: Vec<String>,
}

impl MemberProber {
    /// Creates a prober that uses the servers and credentials from the command line.
    pub fn new(ctx: &CommandContext) -> Result<MemberProber> {
        let call_timeout_ms = ctx.target.call_timeout_ms.min(RESPONSE_TIMEOUT_MS_MAX);
        let target = ConnectOptions {
            call_timeout_ms,
            session_timeout_ms: SESSION_TIMEOUT_MS,
            ..ctx.target.clone()
        };
        Ok(MemberProber { named: addresses(&target.servers)?, target })
    }

    /// Replaces the candidate addresses from `-s`.
    pub fn with_candidates(self, named: &[String]) -> MemberProber {
        MemberProber { named: named.to_vec(), ..self }
    }

    /// Replaces the TLS settings from the command line.
    pub fn with_tls(mut self, tls: Tls) -> Result<MemberProber> {
        self.target = self.target.with_tls(tls)?;
        Ok(self)
    }

    /// Returns the timeout for a single response.
    pub fn limit(&self) -> Duration {
        Duration::from_millis(self.target.call_timeout_ms)
    }

    /// Queries the state and identity of the server at `address`.
    pub fn probe(&self, address: &str) -> ProbeReply {
        let ask = |word| ask(&self.target.endpoint(address), word);
        let status = ServingState::from_response(&ask("srvr"));
        let may_be_zk_agent = match &status {
            ServingState::Serving { reported, .. } => {
                reported.as_ref().is_some_and(|status| status.is_zk_agent())
            }
            ServingState::Faulty(_) => true,
            ServingState::Unreachable(_) => false,
        };
        let info = if may_be_zk_agent && let FourLetterResponse::Text(text) = ask("self") {
            MemberStatus::parse(&text)
        } else {
            None
        };

        let is_unknown =
            info.is_none() && status.mode().is_some_and(|mode| mode != ServerMode::Standalone);
        let session = if is_unknown { self.session(address) } else { None };
        ProbeReply { status, info, session }
    }

    fn session(&self, address: &str) -> Option<i64> {
        let conn = ClientSession::open_at(&self.target, address).ok()?;
        let id = conn.id();
        // If closing fails, the session expires on its own.
        let _ = conn.close();
        Some(id)
    }

    /// Returns the address at which a member is expected to serve clients.
    pub fn address_of(&self, server: &MemberSpec) -> String {
        self.resolver().resolve(server)
    }

    fn resolver(&self) -> ClientAddressResolver {
        ClientAddressResolver::new(&self.named, self.target.tls().is_some())
    }

    /// Queries all members in parallel, and returns their states ordered by ID.
    pub fn members(&self, ensemble: &Ensemble) -> Vec<ObservedMember> {
        let resolver = self.resolver();
        let expected: BTreeMap<i64, String> =
            ensemble.servers.iter().map(|(id, server)| (*id, resolver.resolve(server))).collect();
        let mut targets: BTreeSet<&String> = expected.values().collect();
        if targets.len() < expected.len()
            || ensemble.servers.values().any(|server| resolver.must_guess_port(server))
        {
            targets.extend(&self.named);
        }

        let targets = Vec::from_iter(targets.into_iter().cloned());
        let replies = in_parallel(&targets, |address| self.probe(address));
        let replies = targets.into_iter().zip(replies).collect();
        expected.keys().map(|id| attribute_reply(*id, ensemble, &expected, &replies)).collect()
    }
}

/// Finds the reply that came from member `id`. `replies` must contain every address in `expected`.
fn attribute_reply(
    id: i64,
    ensemble: &Ensemble,
    expected: &BTreeMap<i64, String>,
    replies: &BTreeMap<String, ProbeReply>,
) -> ObservedMember {
    let address = &expected[&id];
    let reply = &replies[address];
    let is_shared = expected.values().filter(|other| *other == address).count() > 1;
    let is_anonymous = reply.info.is_none() && reply.session.is_none();

    let matched = if !is_shared && reply.may_be_from(id) {
        Some((address, reply))
    } else {
        match replies.iter().find(|(_, other)| other.member(ensemble) == Some(id)) {
            None if is_anonymous && reply.status.fault().is_some() => Some((address, reply)),
            identified => identified,
        }
    };
    if let Some((address, ProbeReply { status, info, .. })) = matched {
        let address = Some(address.clone());
        return ObservedMember { id, address, status: status.clone(), info: info.clone() };
    }

    let reason = match (reply.status.mode(), reply.member(ensemble)) {
        (Some(ServerMode::Standalone), _) => "is a standalone server".to_owned(),
        (_, Some(other)) => format!("is server {other}; name each member's client port in -s"),
        _ if is_anonymous => "opens no session, so its id is unknown".to_owned(),
        _ => "is another server".to_owned(),
    };
    let status = ServingState::Unreachable(FourLetterError::Other(format!("{address} {reason}")));
    ObservedMember { id, address: None, status, info: None }
}

/// Returns the low byte of the ID of the server that created a session.
pub fn server_id_byte(session: i64) -> i64 {
    (session >> 56) & 0xff
}

/// Returns the IDs of the members that are serving.
pub fn serving(members: &[ObservedMember]) -> BTreeSet<i64> {
    members.iter().filter(|member| member.status.mode().is_some()).map(|member| member.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::zoo_cfg::parse_members;
    use crate::session::server_condition::sample_responses;

    fn status(text: &str) -> ServingState {
        ServingState::from_response(&FourLetterResponse::Text(text.to_owned()))
    }

    /// Returns the members that count as serving. Each input tuple contains a member's ID, its
    /// expected address, and the ID of the server that actually responds there.
    fn counted(members: &[(i64, &str, Option<i64>)]) -> Vec<i64> {
        let list: String = members.iter().map(|(id, ..)| format!("server.{id}=h:1:2\n")).collect();
        let ensemble = parse_members(&list).unwrap().unwrap();
        let mut expected = BTreeMap::new();
        let mut replies = BTreeMap::new();
        for (id, address, responder) in members {
            let status = status("Zxid: 0x1\nMode: follower");
            let session = responder.map(|id| id << 56);
            expected.insert(*id, address.to_string());
            replies.insert(address.to_string(), ProbeReply { status, info: None, session });
        }
        let seen = expected.keys().map(|id| attribute_reply(*id, &ensemble, &expected, &replies));
        serving(&seen.collect::<Vec<_>>()).into_iter().collect()
    }

    #[test]
    fn an_answer_counts_for_the_member_that_gave_it() {
        assert_eq!(counted(&[(1, "a", Some(2)), (2, "a", Some(2)), (3, "a", Some(2))]), [2]);
        assert_eq!(counted(&[(1, "a", Some(1)), (2, "alias", Some(1)), (3, "c", None)]), [1]);
        assert_eq!(counted(&[(1, "a", Some(2)), (2, "b", Some(1)), (3, "c", Some(9))]), [1, 2]);
        assert_eq!(counted(&[(1, "a", Some(1)), (257, "b", Some(1))]), [1, 257]);
        assert!(counted(&[(1, "a", Some(1)), (257, "a", Some(1))]).is_empty());
    }

    #[test]
    fn a_server_that_only_reads_or_is_in_trouble_does_not_serve() {
        assert_eq!(status("Zxid: 0x2\nMode: leader\n").mode(), Some(ServerMode::Leader));
        assert_eq!(status("Zxid: 0x2\nMode: read-only\n").fault().unwrap(), "is read-only");
        assert_eq!(
            status("Zxid: 0x2\nMode: leader\nTrouble: x").fault().unwrap(),
            "is unhealthy: x"
        );
    }

    #[test]
    fn only_serving_and_full_servers_count_toward_a_quorum() {
        let counts = |response| ServingState::from_response(&response).mode().is_some();
        assert_eq!(sample_responses().map(counts), [true, true, false, false, false]);
    }
}
