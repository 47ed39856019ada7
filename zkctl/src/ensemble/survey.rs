//! Asks the members of an ensemble for their state, at their client ports.
//!
//! An answer counts only for the member that gave it: an address may be a guess, or lead to another
//! server. zk-agent returns its id for the word `self`. Any other server is known by a session,
//! whose id begins with the last byte of the server's. Neither needs a login or a whitelist.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zk_wire::ensemble::{Ensemble, Server};
use zkclient::Tls;
use zkclient::security::Security;

use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::client_addresses::ClientAddresses;
use crate::output::printer::printable;
use crate::session::conn::{Conn, Target, addresses};
use crate::session::context::Context;
use crate::session::four_letter::{Answer, ask_by, fields, hex, zxid};
use crate::session::secure;

/// Time limit for one answer: a slower server does not count.
const ANSWER_MS_MAX: u64 = 3000;

/// The session that identifies a server cannot be closed without a login, so it is short.
const SESSION_MS: i32 = 6000;

/// The words before the reason why a server's data cannot be trusted.
pub const UNHEALTHY: &str = "is unhealthy: ";

/// A server's state, from `srvr`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// It serves; `zxid` is its newest, and `said` has all fields.
    Serves { mode: String, zxid: i64, said: BTreeMap<String, String> },
    /// It has answered, and does not count; with the reason.
    Not(String),
    /// It has not answered; with the reason.
    Silent(String),
}

impl Status {
    /// Reads an answer to `srvr`.
    pub fn of(answer: &Answer) -> Status {
        let said = match answer {
            Answer::Text(text) => fields(text),
            Answer::NotServing => return Status::Not("does not serve".to_owned()),
            Answer::Forbidden => return Status::Not("forbids srvr".to_owned()),
            Answer::Unreached(why) => return Status::Silent(format!("not reached: {why}")),
        };
        if let Some(trouble) = said.get("Trouble") {
            return Status::Not(format!("{UNHEALTHY}{}", printable(trouble)));
        }
        match (said.get("Mode").cloned(), zxid(&said)) {
            (Some(mode), Some(zxid)) if mode != "read-only" => Status::Serves { mode, zxid, said },
            (Some(mode), _) => Status::Not(format!("is {mode}")),
            (None, _) => Status::Not("does not say its mode".to_owned()),
        }
    }

    /// The mode of a server that serves.
    pub fn mode(&self) -> Option<&str> {
        if let Status::Serves { mode, .. } = self { Some(mode) } else { None }
    }

    /// Why it does not count.
    pub fn fault(&self) -> Option<&str> {
        if let Status::Not(why) | Status::Silent(why) = self { Some(why) } else { None }
    }
}

/// What zk-agent returns for `self`, also without a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Info {
    pub id: i64,
    pub is_standalone: bool,
    pub zxid: i64,
    /// Below `zxid` if nothing was written since the last election.
    pub last_txn: i64,
    /// The accepted epoch.
    pub epoch: i64,
    /// Without the server's own.
    pub znodes: i64,
    /// Of the list in force and of the server's file.
    pub id_max: i64,
    /// [`zk_wire::ensemble::hosts_checksum`] of its list.
    pub hosts: Option<i64>,
    /// The id of its ensemble, once all voters have it.
    pub ensemble: Option<String>,
    /// Whether it connects to the other members by TLS.
    pub quorum_tls: bool,
    /// Whether the other members must log in.
    pub quorum_sasl: bool,
    /// Whether it listens for clients without TLS.
    pub has_plain_port: bool,
    /// Whether that port is only on loopback.
    pub is_plain_local: bool,
    /// Whether clients must log in.
    pub requires_login: bool,
    /// The voters that it cannot connect to, with the cause.
    pub unreachable: BTreeMap<i64, String>,
}

impl Info {
    /// Reads an answer to `self`.
    pub fn of(answer: Answer) -> Option<Info> {
        let Answer::Text(text) = answer else { return None };
        let said = fields(&text);
        let number = |label: &str| said.get(label)?.parse().ok();
        let is_on = |label: &str| said.get(label).is_some_and(|it| it == "true");
        let plain = said.get("Plain port").map(String::as_str);
        let unreachable = said.iter().filter_map(|(label, cause)| {
            Some((label.strip_prefix("Unreachable ")?.parse().ok()?, printable(cause)))
        });
        Some(Info {
            id: number("Id")?,
            is_standalone: said.get("Mode")? == "standalone",
            zxid: zxid(&said)?,
            last_txn: hex(said.get("Last txn").or(said.get("Zxid"))?)?,
            epoch: number("Epoch")?,
            znodes: number("Znodes")?,
            id_max: number("Highest id")?,
            hosts: number("Hosts"),
            ensemble: said.get("Ensemble").cloned(),
            quorum_tls: is_on("Quorum TLS"),
            quorum_sasl: is_on("Quorum SASL"),
            has_plain_port: plain != Some("none"),
            is_plain_local: plain == Some("loopback"),
            requires_login: is_on("Login"),
            unreachable: unreachable.collect(),
        })
    }
}

/// What is known of a member.
#[derive(Clone, Debug)]
pub struct Seen {
    pub id: i64,
    /// Its client address; `None` if every known one leads to another server.
    pub address: Option<String>,
    pub status: Status,
    pub info: Option<Info>,
}

/// What the server at an address has answered.
pub struct Reply {
    pub status: Status,
    pub info: Option<Info>,
    /// The id of a session that it has opened.
    session: Option<i64>,
}

impl Reply {
    /// Whether it can be from this member. A session fits all ids with the same last byte.
    fn fits(&self, id: i64) -> bool {
        match &self.info {
            Some(info) => !info.is_standalone && info.id == id,
            None => self.session.is_some_and(|session| (session >> 56) & 0xff == id & 0xff),
        }
    }

    /// The only member that it can be from.
    pub fn member(&self, ensemble: &Ensemble) -> Option<i64> {
        let mut ids = ensemble.servers.keys().filter(|id| self.fits(**id));
        ids.next().copied().filter(|_| ids.next().is_none())
    }
}

/// The way to the members' client ports.
pub struct Survey {
    target: Target,
    security: Security,
    /// Addresses that may be those of members, and whose ports the others may have too.
    named: Vec<String>,
}

impl Survey {
    /// With the servers and the credentials of the command line.
    pub fn new(ctx: &Context<'_>) -> Result<Survey> {
        let call_timeout_ms = ctx.target.call_timeout_ms.min(ANSWER_MS_MAX);
        let target =
            Target { call_timeout_ms, session_timeout_ms: SESSION_MS, ..ctx.target.clone() };
        Ok(Survey { named: addresses(&target.servers)?, target, security: secure::security() })
    }

    /// The same with other servers than those of `-s`.
    pub fn near(self, named: &[String]) -> Survey {
        Survey { named: named.to_vec(), ..self }
    }

    /// The same with other certificates.
    pub fn with_tls(mut self, tls: Tls) -> Result<Survey> {
        let security = Security::open(Some(&tls), None);
        self.security = security.map_err(|error| Failure::new(exit::FAILED, error.to_string()))?;
        self.target.tls = Some(tls);
        Ok(self)
    }

    /// Time limit for one answer.
    pub fn limit(&self) -> Duration {
        Duration::from_millis(self.target.call_timeout_ms)
    }

    /// Asks one address.
    pub fn ask(&self, address: &str) -> Reply {
        let ask = |word| ask_by(self.security.clone(), address, word, self.limit());
        let answer = ask("srvr");
        let status = Status::of(&answer);
        let may_be_ours = matches!(status, Status::Not(_))
            || matches!(&answer, Answer::Text(text) if text.contains("zk-agent"));
        let info = may_be_ours.then(|| Info::of(ask("self"))).flatten();
        let is_unknown = info.is_none() && status.mode().is_some_and(|mode| mode != "standalone");
        Reply { status, info, session: is_unknown.then(|| self.session(address)).flatten() }
    }

    fn session(&self, address: &str) -> Option<i64> {
        let conn =
            Conn::open(&Target { servers: address.to_owned(), ..self.target.clone() }).ok()?;
        let id = conn.id();
        // A session that cannot be closed expires.
        let _ = conn.close();
        Some(id)
    }

    /// The address at which a member is expected to serve clients.
    pub fn address_of(&self, server: &Server) -> String {
        self.places().of(server)
    }

    fn places(&self) -> ClientAddresses {
        ClientAddresses::new(&self.named).with_tls(self.security.has_tls())
    }

    /// Asks all members at once; returns them by id.
    pub fn members(&self, ensemble: &Ensemble) -> Vec<Seen> {
        let places = self.places();
        let expected: BTreeMap<i64, String> =
            ensemble.servers.iter().map(|(id, server)| (*id, places.of(server))).collect();
        let mut asked: BTreeSet<&String> = expected.values().collect();
        if asked.len() < expected.len() || ensemble.servers.values().any(|it| places.guesses(it)) {
            asked.extend(&self.named);
        }
        let asked = Vec::from_iter(asked.into_iter().cloned());
        let replies = in_parallel(&asked, |address| self.ask(address));
        let replies = asked.into_iter().zip(replies).collect();
        expected.keys().map(|id| attributed(*id, ensemble, &expected, &replies)).collect()
    }
}

/// Finds the reply of one member. `replies` has each of the `expected` addresses.
fn attributed(
    id: i64,
    ensemble: &Ensemble,
    expected: &BTreeMap<i64, String>,
    replies: &BTreeMap<String, Reply>,
) -> Seen {
    let (address, there) = (&expected[&id], &replies[&expected[&id]]);
    let is_shared = expected.values().filter(|other| *other == address).count() > 1;
    let is_anonymous = there.info.is_none() && there.session.is_none();
    let found = Some((address, there))
        .filter(|_| !is_shared && there.fits(id))
        .or_else(|| replies.iter().find(|(_, reply)| reply.member(ensemble) == Some(id)))
        .or((is_anonymous && there.status.fault().is_some()).then_some((address, there)));
    if let Some((address, Reply { status, info, .. })) = found {
        return Seen {
            id,
            address: Some(address.clone()),
            status: status.clone(),
            info: info.clone(),
        };
    }
    let why = match (there.status.mode(), there.member(ensemble)) {
        (Some("standalone"), _) => "is a standalone server".to_owned(),
        (_, Some(other)) => format!("is server {other}; name each member's client port in -s"),
        _ if is_anonymous => "opens no session, so its id is unknown".to_owned(),
        _ => "is another server".to_owned(),
    };
    let status = Status::Silent(format!("not reached: {address} {why}"));
    Seen { id, address: None, status, info: None }
}

/// The ids of the members that serve.
pub fn serving(seen: &[Seen]) -> BTreeSet<i64> {
    seen.iter().filter(|seen| seen.status.mode().is_some()).map(|seen| seen.id).collect()
}

/// Calls `ask` for all items at the same time, and returns the results in their order.
pub fn in_parallel<T: Sync, R: Send>(items: &[T], ask: impl Fn(&T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let asking: Vec<_> = items.iter().map(|item| scope.spawn(|| ask(item))).collect();
        asking.into_iter().map(|thread| thread.join().expect("a request does not panic")).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::zoo_cfg::parse_members;

    fn status(text: &str) -> Status {
        Status::of(&Answer::Text(text.to_owned()))
    }

    /// The members that count, if each is expected at an address where a server has this id.
    fn counted(members: &[(i64, &str, Option<i64>)]) -> Vec<i64> {
        let list: String = members.iter().map(|(id, ..)| format!("server.{id}=h:1:2\n")).collect();
        let ensemble = parse_members(&list).unwrap().unwrap();
        let (mut expected, mut replies) = (BTreeMap::new(), BTreeMap::new());
        for (id, address, there) in members {
            let (status, session) = (status("Zxid: 0x1\nMode: follower"), there.map(|id| id << 56));
            expected.insert(*id, address.to_string());
            replies.insert(address.to_string(), Reply { status, info: None, session });
        }
        let seen = expected.keys().map(|id| attributed(*id, &ensemble, &expected, &replies));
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
        assert_eq!(status("Zxid: 0x2\nMode: leader\n").mode(), Some("leader"));
        assert_eq!(status("Zxid: 0x2\nMode: read-only\n").fault(), Some("is read-only"));
        assert_eq!(status("Zxid: 0x2\nMode: leader\nTrouble: x").fault(), Some("is unhealthy: x"));
    }
}
