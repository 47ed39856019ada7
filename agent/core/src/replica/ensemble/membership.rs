//! Which configuration is in force, and how another one takes its place.
//!
//! A proposed configuration decides together with the one in force: from its txn on, a commit needs a
//! quorum of both, and so does a new leader. It is stored when it arrives, before its txn is logged. It
//! comes into force when that txn is committed or, if its leader is gone, with the next leader that has it.

use zk_wire::Zxid;

use super::voting::{Voting, own_address};
use crate::config::EnsembleConfig;
use crate::effect::{Effect, Level};
use crate::members::{Known, Members, Sid};
use crate::replica::cx::Cx;
use crate::replica::pipeline::Pipeline;
use crate::request::prepare::CONFIG_PATH;
use crate::time::Now;
use crate::zab::notification;

#[derive(Debug)]
pub struct Membership {
    me: Sid,
    /// A proposed configuration is always newer than the one in force.
    known: Known,
    /// The configuration in the data that was loaded. The one in the settings may be older: an operator
    /// gives such a list to a server that was removed.
    loaded: Option<Members>,
    /// This server was a member of a configuration that was in force.
    was_member: bool,
}

impl Membership {
    pub fn new(config: &EnsembleConfig) -> Membership {
        let committed = config.members.clone();
        let proposed = config.proposed.clone().filter(|next| next.version > committed.version);
        let was_member = committed.version > 0;
        Membership { me: config.me, known: Known { committed, proposed }, loaded: None, was_member }
    }

    pub fn known(&self) -> &Known {
        &self.known
    }

    pub fn is_observer(&self) -> bool {
        self.known.committed.servers.get(&self.me).is_some_and(|member| member.observer)
    }

    /// Whether this leader can go on under `next`: it has a vote there, and the same address.
    pub fn may_lead(&self, next: &Members) -> bool {
        let address = next.voter_place(self.me);
        address.is_some() && address == self.known.committed.voter_place(self.me)
    }

    /// A tree was loaded. Notes its configuration, and replaces it with the one in force.
    pub fn on_loaded(&mut self, pipeline: &mut Pipeline, now: Now) {
        let text =
            pipeline.tree().find(CONFIG_PATH).and_then(|number| pipeline.tree().data(number));
        self.loaded = text.and_then(|text| parse(text).ok());
        pipeline.show_members(&self.known.committed, now);
    }

    /// A configuration was proposed. It is stored before all later effects.
    pub fn propose(&mut self, cx: &mut Cx, voting: &mut Voting, members: Members) {
        self.propose_before(cx, voting, members, cx.effects.list.len());
    }

    /// The same, but it is stored before effect number `at`.
    pub fn propose_before(
        &mut self,
        cx: &mut Cx,
        voting: &mut Voting,
        members: Members,
        at: usize,
    ) {
        let committed = &self.known.committed;
        if members.version == self.known.newest().version || members.version < committed.version {
            return;
        }
        cx.effects.list.insert(at, Effect::MembersProposed { members: Box::new(members.clone()) });
        let text = members.text.replace('\n', " ");
        cx.log(Level::Info, format!("ensemble: configuration_proposed {text}"));
        let sids = members.servers.keys().copied();
        let joining: Vec<Sid> = sids.filter(|sid| !committed.servers.contains_key(sid)).collect();
        // A leader that offers the configuration in force knows no newer one: the proposal has failed.
        self.known.proposed = Some(members).filter(|members| members.version > committed.version);
        if self.known.proposed.is_some() {
            voting.dial(cx, &self.known, joining);
        }
    }

    /// A configuration from a file has version 0. The first leader proposes it with a version.
    pub fn give_version(&mut self, cx: &mut Cx, voting: &mut Voting, version: Zxid) {
        let Known { committed, proposed } = &self.known;
        if cx.config.reconfig_enabled && committed.version == 0 && proposed.is_none() {
            self.propose(cx, voting, committed.with_version(version.0));
        }
    }

    /// Puts a configuration into force. `leader` is the next leader, if the last one has named it.
    /// Returns whether this server's role or its leader changes.
    pub fn activate(
        &mut self,
        cx: &mut Cx,
        voting: &mut Voting,
        members: Members,
        leader: Option<Sid>,
    ) -> bool {
        let version = members.version;
        if !cx.config.reconfig_enabled || version <= self.known.committed.version {
            return false;
        }
        cx.log(Level::Info, format!("ensemble: configuration_in_force version={version:x}"));
        self.was_member |= members.servers.contains_key(&self.me);
        cx.push(Effect::MembersInForce {
            members: Box::new(members.clone()),
            kept: self.was_member,
        });
        let was_observer = self.is_observer();
        let before = std::mem::replace(&mut self.known.committed, members);
        self.known.proposed.take_if(|next| next.version <= version);
        let members = &self.known.committed;
        if before.same_servers(members) {
            return false;
        }
        voting.with_links(cx, &self.known, |links, actions| {
            // A server that was removed keeps its address.
            if let Some(address) = own_address(self.me, members) {
                links.set_address(address);
            }
            for sid in links.known() {
                let [old, new] =
                    [&before, members].map(|it| it.servers.get(&sid).map(|m| &m.election));
                if old != new {
                    links.forget(sid, actions);
                }
            }
        });
        let current = voting.election.current().leader;
        let address = members.voter_place(current);
        let has_moved = address.is_none() || address != before.voter_place(current);
        leader.map_or(has_moved, |next| next != current) || self.is_observer() != was_observer
    }

    /// Takes over the configuration of a notification if it is newer. Returns whether its servers differ
    /// from the known ones.
    pub fn adopt(
        &mut self,
        cx: &mut Cx,
        voting: &mut Voting,
        pipeline: &mut Pipeline,
        payload: &[u8],
    ) -> bool {
        let have = self.known.committed.version;
        let text = notification::config(payload).filter(|text| may_be_newer(text, have));
        let members =
            text.filter(|_| cx.config.reconfig_enabled).and_then(|it| Members::parse(it).ok());
        let Some(members) = members.filter(|members| members.version > have) else { return false };
        let (differs, version) = (!members.same_servers(&self.known.committed), members.version);
        self.activate(cx, voting, members, None);
        // A server that has the txn of an even newer configuration needs a quorum of that one too.
        // Otherwise it could lead a second ensemble, together with servers that missed the change.
        let newer = self.loaded.clone().filter(|loaded| loaded.version > version);
        if let (Some(newer), None) = (newer, &self.known.proposed) {
            self.known.proposed = Some(newer.clone());
            cx.push(Effect::MembersProposed { members: Box::new(newer) });
        }
        pipeline.show_members(&self.known.committed, cx.now);
        differs
    }

    /// Forgets a proposed configuration whose txn was lost in a power cut. This server has not
    /// acknowledged that txn. If it kept the configuration, it might be the only possible leader and yet
    /// find no quorum: it would need a new voter that has the txn, and so more than its leader.
    pub fn forget_lost_proposal(&mut self, cx: &mut Cx, logged: Zxid) {
        // A configuration from a file gets an epoch's first zxid as its version, and has no txn.
        let is_lost = |version: Zxid| version.counter() != 0 && logged < version;
        let Some(lost) = self.known.proposed.take_if(|next| is_lost(Zxid(next.version))) else {
            return;
        };
        cx.push(Effect::MembersProposed { members: Box::new(self.known.committed.clone()) });
        let line = format!("ensemble: configuration_forgotten version={:x}", lost.version);
        cx.log(Level::Warn, format!("{line} reason=\"its txn is not in the log\""));
    }
}

/// False if the text ends in a version that is not newer. Most texts do, and need not be parsed.
fn may_be_newer(text: &str, version: i64) -> bool {
    let Some((_, digits)) = text.rsplit_once("version=") else { return true };
    i64::from_str_radix(digits.trim(), 16).is_ok_and(|named| named > version)
}

pub fn parse(data: &[u8]) -> Result<Members, String> {
    let text = std::str::from_utf8(data).map_err(|_| "the configuration is not valid UTF-8")?;
    Members::parse(text).map_err(|error| error.to_string())
}
