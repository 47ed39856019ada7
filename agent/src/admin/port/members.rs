//! `/api/members`: the state of each member, and why one is missing.
//!
//! A leader knows its learners. About all other members this server sends `srvr` to their client ports, which
//! Apache's servers answer too; where it cannot, it goes by its connections on the election port.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use zk_core::replica::{Overview, ServerRole};
use zk_wire::Zxid;
use zk_wire::ensemble::is_wildcard;
use zk_wire::status::{ServerMode, ServerStatus};

use super::ensemble::place;
use super::shared::{Outcome, Shared};
use crate::admin::queries::lock;
use crate::json::{Json, object};
use crate::metrics::readings::{lag_ms, lag_txns, mode};
use crate::net::peers::DialFailure;
use crate::net::resolver::HostPort;
use crate::settings::hosts;

/// How long an answer is given again, so that many consoles cause no more traffic than one.
const KEPT: Duration = Duration::from_secs(1);
/// The time for a member to accept a connection, and again to answer.
const PATIENCE: Duration = Duration::from_millis(1500);
/// Members that are asked.
const PROBES_MAX: usize = 16;

/// Why a member does not serve: a word for programs, and a line for people.
type Cause = (&'static str, &'static str);
const REFUSED: Cause = ("refused", "it refuses connections: its process does not run");
const NO_ROUTE: Cause = ("no_route", "there is no route to its host");
const NO_NAME: Cause = ("no_name", "the name of its host does not resolve");
const SILENT: Cause =
    ("silent", "it does not answer: its host is down or cut off, or its process hangs");
const NO_QUORUM: Cause = ("no_quorum", "it runs, and has no quorum");
const NOT_CONNECTED: Cause = ("not_connected", "it is not connected to this server");

/// What is known of a member.
#[derive(Clone, Copy, Default)]
struct Seen {
    state: &'static str,
    zxid: Option<Zxid>,
    lag_ms: Option<i64>,
    cause: Option<Cause>,
}

impl Seen {
    fn because(cause: Cause) -> Seen {
        let state = if cause == NO_QUORUM { "looking" } else { "missing" };
        Seen { state, cause: Some(cause), ..Seen::default() }
    }
}

/// What the loop knows.
struct Own {
    overview: Overview,
    role: ServerRole,
    zxid: Zxid,
    now_ms: i64,
    /// -1 without a plain port.
    client_port: i32,
    /// Members whose last dial has failed, and why.
    failures: Vec<(i64, Cause)>,
}

pub fn members(shared: &Shared) -> Outcome<Json> {
    let mut kept = lock(&shared.members);
    if let Some((_, answer)) = kept.as_ref().filter(|(at, _)| at.elapsed() < KEPT) {
        return Ok(answer.clone());
    }
    let asked = shared.queries.ask(|view| {
        let (status, address) = (view.core.status(), view.info.address);
        let overview = view.core.overview().ok_or((address, status.zxid))?;
        let failures = overview.members.servers.iter().filter_map(|(sid, member)| {
            let why =
                member.election.iter().find_map(|place| view.peers?.why_unreachable(place))?;
            Some((*sid, cause_of_dial(why)))
        });
        let (failures, role, now_ms) = (failures.collect(), view.core.role(), view.now.mono_ms);
        Ok(Own {
            overview,
            role,
            zxid: status.logged,
            now_ms,
            client_port: view.info.plain_port(),
            failures,
        })
    });
    let rows = match asked? {
        Ok(own) => rows(&own),
        Err((address, zxid)) => {
            let seen = Seen { state: "standalone", zxid: Some(zxid), ..Seen::default() };
            vec![row(
                0,
                ToString::to_string(&address as &std::net::SocketAddr),
                (true, true),
                seen,
                None,
            )]
        }
    };
    let answer = object! { "members": Json::List(rows) };
    *kept = Some((Instant::now(), answer.clone()));
    Ok(answer)
}

fn cause_of_dial(failure: &DialFailure) -> Cause {
    match failure {
        DialFailure::Refused => REFUSED,
        DialFailure::UnknownHost => NO_NAME,
        DialFailure::Timeout => SILENT,
        DialFailure::NoRoute => NO_ROUTE,
        DialFailure::Other(_) => NOT_CONNECTED,
    }
}

fn rows(own: &Own) -> Vec<Json> {
    let members = &own.overview.members;
    let seen: Vec<Seen> = std::thread::scope(|scope| {
        let begun = members.servers.keys().enumerate().map(|(at, sid)| {
            let address =
                own.client_address(*sid).filter(|_| at < PROBES_MAX && own.knows(*sid).is_none());
            let builder = std::thread::Builder::new().name("zk-admin-probe".to_owned());
            (
                *sid,
                address
                    .and_then(|address| builder.spawn_scoped(scope, move || probe(&address)).ok()),
            )
        });
        let begun: Vec<_> = begun.collect();
        let ended =
            begun.into_iter().map(|(sid, probe)| (sid, probe.and_then(|it| it.join().ok()?)));
        ended
            .map(|(sid, probed)| own.knows(sid).unwrap_or_else(|| own.verify(sid, probed)))
            .collect()
    });
    let newest = seen.iter().find(|seen| seen.state == "leader").and_then(|leader| leader.zxid);
    let rows = members.servers.iter().zip(seen).map(|((sid, member), seen)| {
        let address = member.quorum.first().map(place).unwrap_or_default();
        row(*sid, address, (!member.observer, *sid == own.overview.me), seen, newest)
    });
    rows.collect()
}

fn row(
    id: i64,
    address: String,
    (voter, me): (bool, bool),
    seen: Seen,
    newest: Option<Zxid>,
) -> Json {
    let serves = matches!(seen.state, "leader" | "follower" | "observer");
    object! {
        "id": id,
        "address": address,
        "voter": voter,
        "me": me,
        "state": seen.state,
        "zxid": seen.zxid.map(|zxid| Json::hex(zxid.0)),
        "lag_txns": newest.zip(seen.zxid).filter(|_| serves).map(|(newest, has)| lag_txns(newest, has)),
        "lag_ms": seen.lag_ms,
        "cause": seen.cause.map(|cause| cause.0),
        "reason": seen.cause.map(|cause| cause.1),
    }
}

impl Own {
    /// The state of this server, or of a learner of it.
    fn knows(&self, sid: i64) -> Option<Seen> {
        if sid == self.overview.me {
            return Some(match self.role {
                ServerRole::Looking | ServerRole::ReadOnly => {
                    Seen { zxid: Some(self.zxid), ..Seen::because(NO_QUORUM) }
                }
                role => Seen { state: mode(&role), zxid: Some(self.zxid), ..Seen::default() },
            });
        }
        Some(match self.overview.learners.iter().find(|learner| learner.sid == sid)? {
            learner if !learner.serves => Seen { state: "syncing", ..Seen::default() },
            learner if learner.observer => Seen { state: "observer", ..Seen::default() },
            it => Seen {
                state: "follower",
                zxid: Some(it.has),
                lag_ms: Some(lag_ms(it, self.now_ms)),
                cause: None,
            },
        })
    }

    /// Where a member's clients connect: by its line, or else at this server's port if it has another host.
    fn client_address(&self, sid: i64) -> Option<HostPort> {
        let members = &self.overview.members;
        let host_of = |sid| Some(&members.servers.get(&sid)?.quorum.first()?.0);
        let (host, own_host) = (host_of(sid)?.clone(), host_of(self.overview.me));
        match members.clients.get(&sid) {
            Some(listed) if is_wildcard(&listed.host) => Some((host, listed.port)),
            Some(listed) => Some((listed.host.clone(), listed.port)),
            None if Some(&host) == own_host => None,
            None => Some((host, u16::try_from(self.client_port).ok()?)),
        }
    }

    /// Weighs a probe against the connections: a client port may be closed to this host, or be another one.
    fn verify(&self, sid: i64, probed: Option<Seen>) -> Seen {
        let (is_linked, leads) =
            (self.overview.linked.contains(&sid), matches!(self.role, ServerRole::Leading(_)));
        let is_leader = self.overview.leader == Some(sid) && self.role != ServerRole::Looking;
        let dialed =
            self.failures.iter().find(|(failed, _)| *failed == sid).map(|(_, cause)| *cause);
        match probed {
            _ if is_leader => {
                Seen { state: "leader", zxid: probed.and_then(|it| it.zxid), ..Seen::default() }
            }
            Some(seen) if seen.cause == Some(NO_QUORUM) => seen,
            // The kernel of a hung process keeps its connections.
            Some(seen) if seen.state == "hung" => Seen::because(SILENT),
            Some(seen) if seen.cause.is_some() && !is_linked => seen,
            Some(seen) if seen.cause.is_none() && is_linked && !leads => seen,
            _ if is_linked && !leads => Seen { state: "connected", ..Seen::default() },
            _ => Seen::because(dialed.filter(|_| !is_linked).unwrap_or(NOT_CONNECTED)),
        }
    }
}

/// Sends `srvr`; `None` if the answer is not understood, as that of a port with TLS.
fn probe((host, port): &HostPort) -> Option<Seen> {
    let Some(address) = hosts::look_up(host, *port).into_iter().next() else {
        return Some(Seen::because(NO_NAME));
    };
    let mut socket = match TcpStream::connect_timeout(&address, PATIENCE) {
        Ok(socket) => socket,
        Err(error) => {
            let failure = DialFailure::from_connect_error(error.kind());
            return Some(Seen::because(cause_of_dial(&failure)));
        }
    };
    socket.set_read_timeout(Some(PATIENCE)).and_then(|()| socket.write_all(b"srvr")).ok()?;
    let (mut text, mut piece, began) = (String::new(), [0; 1024], Instant::now());
    while text.len() < 4096 && began.elapsed() < PATIENCE {
        match socket.read(&mut piece).map_err(|error| error.kind()) {
            Ok(count @ 1..) => text.push_str(&String::from_utf8_lossy(&piece[..count])),
            Err(ErrorKind::WouldBlock) => return Some(Seen { state: "hung", ..Seen::default() }),
            _ => break,
        }
    }
    let status = ServerStatus::parse(&text);
    if status.is_not_serving {
        return Some(Seen::because(NO_QUORUM));
    }
    match status.mode? {
        ServerMode::Standalone => None,
        ServerMode::ReadOnly | ServerMode::Looking => Some(Seen::because(NO_QUORUM)),
        mode => Some(Seen { state: mode.name(), zxid: status.zxid, ..Seen::default() }),
    }
}
