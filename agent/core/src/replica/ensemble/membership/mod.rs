//! Which configuration is in force, and how another one takes its place.
//!
//! A proposed configuration decides together with the one in force: from its txn on, a commit needs
//! a quorum of both, and so does a new leader. It is stored when it arrives, before its txn is
//! logged. It comes into force when that txn is committed or, if its leader is gone, with the next
//! leader that has it.

mod decision;
mod file;
mod stored;

use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::voting::{Voting, own_address};
use crate::bugs::{self, Bug};
use crate::effect::{Effect, Level};
use crate::log_events::CONFIGURATION_IN_FORCE;
use crate::members::{Known, Member, Members, Sid};
use crate::replica::cx::Cx;
use crate::replica::pipeline::Pipeline;
use crate::request::prepare::CONFIG_PATH;
use crate::time::Now;
use crate::zab::notification::{self, Trailer};

/// Where the list in force comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The settings. The stored list of any other server replaces it.
    File,
    /// Another server.
    Peer,
    /// It is stored with the data.
    Data,
}

#[derive(Debug)]
pub struct Membership {
    me: Sid,
    /// A proposed configuration is always newer than the one in force.
    known: Known,
    /// The configuration in the data that was loaded. The one in the settings may be older: an
    /// operator gives such a list to a server that was removed.
    loaded: Option<Members>,
    /// This server was a member of a configuration that was in force.
    was_member: bool,
    source: Source,
    /// The list of the settings, as they were last read.
    file: Members,
    /// See [`StoredList::template`](crate::provenance::StoredList::template).
    template: Option<Members>,
    /// `reconfigEnabled`: all members have the same text, and Apache's servers take part in a
    /// reconfig.
    is_dynamic: bool,
    /// The voters that store no list, as of their last notification.
    without_list: BTreeSet<Sid>,
    /// The voters of the file that have sent a notification since the start.
    heard: BTreeSet<Sid>,
    /// The start has changed what is stored.
    is_unsaved: bool,
    /// The ports were opened by a superseded file, and have yet to move to the stored addresses.
    must_move_ports: bool,
    /// See [`StoredList::is_outrun`](crate::provenance::StoredList::is_outrun). False once it has a
    /// leader.
    is_outrun: bool,
    /// See [`decision::FileDecision::may_be_copy`]. False once it has a leader.
    may_be_copy: bool,
    /// The file has no version, and differs from the membership of a reconfig.
    is_file_ignored: bool,
    /// See [`StoredList::required`](crate::provenance::StoredList::required).
    required: Zxid,
}

impl Membership {
    pub fn known(&self) -> &Known {
        &self.known
    }

    pub fn required(&self) -> Zxid {
        self.required
    }

    /// An observer that is to get a vote follows, because the new list may need its
    /// acknowledgement.
    pub fn is_observer(&self) -> bool {
        if self.known.edited.as_ref().is_some_and(|edited| edited.is_voter(self.me)) {
            return false;
        }
        self.known.committed.makes_observer(self.me, (!self.is_dynamic).then_some(&self.file))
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
        let is_newer = |loaded: &Members| loaded.reconfig_zxid().0 > self.known.newest().version;
        if self.is_outrun && self.is_dynamic && self.loaded.as_ref().is_some_and(is_newer) {
            // The earlier release has logged a reconfig that neither the file nor the stored record
            // has.
            self.known.proposed.clone_from(&self.loaded);
        }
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
        effect_index: usize,
    ) {
        let committed = &self.known.committed;
        if members.version == self.known.newest().version || members.version < committed.version {
            return;
        }

        let members = self.localized(members);
        cx.effects
            .list
            .insert(effect_index, Effect::MembersProposed { members: Box::new(members.clone()) });
        let text = members.text.replace('\n', " ");
        cx.log(Level::Info, format!("ensemble: configuration_proposed {text}"));

        let sids = members.servers.keys().copied();
        let joining: Vec<Sid> = sids.filter(|sid| !committed.servers.contains_key(sid)).collect();
        // A leader that offers the configuration in force knows no newer one: the proposal has
        // failed.
        self.known.proposed = (members.version > committed.version).then_some(members);
        self.save_before(cx, effect_index);
        if self.known.proposed.is_some() {
            voting.dial(cx, &self.known, joining);
        }
    }

    /// A configuration from a file has version 0. The first leader proposes it with a version.
    pub fn give_version(&mut self, cx: &mut Cx, voting: &mut Voting, version: Zxid) {
        let Known { committed, proposed, .. } = &self.known;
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
        if members.version <= self.known.committed.version {
            return false;
        }

        let members = self.localized(members);
        let was_observer = self.is_observer();
        cx.log(Level::Info, format!("{CONFIGURATION_IN_FORCE} version={:x}", members.version));
        // An older edit must not undo this change.
        if self.is_dynamic && members.reconfig_zxid() != Zxid::ZERO {
            // The server rewrites its file.
            self.known.edited = None;
            self.known.configured.clear();
            self.is_file_ignored = false;
        } else if !members.same_roles(&self.known.committed) {
            self.known.edited = None;
        }

        let before = self.replace(cx, voting, members);
        if before.same_servers(&self.known.committed) {
            return false;
        }

        let current = voting.election.current().leader;
        let address = self.known.committed.voter_place(current);
        let has_moved = address.is_none() || address != before.voter_place(current);
        let leader_changes = match leader {
            Some(next) => next != current,
            None => has_moved,
        };
        leader_changes || self.is_observer() != was_observer
    }

    /// Takes another server's list in force if it is newer, or has the same version and other
    /// voters. Such lists come from files, which may also differ in observers. Returns whether it
    /// was taken.
    pub fn take(&mut self, cx: &mut Cx, voting: &mut Voting, members: Members) -> bool {
        self.require_reconfig_of(&members);
        self.adopt_unproven(cx, voting, members)
    }

    fn require_reconfig_of(&mut self, members: &Members) {
        if members.version > self.known.committed.version {
            self.required = members.reconfig_zxid();
        }
    }

    /// The same for a membership that may come from a dynamic file which has outlived its data, as
    /// after a restore. Then no server has its reconfig.
    fn adopt_unproven(&mut self, cx: &mut Cx, voting: &mut Voting, members: Members) -> bool {
        let own = &self.known.committed;
        if members.version > own.version {
            self.activate(cx, voting, members, None);
            return true;
        }

        let is_same =
            if own.is_voter(self.me) { members.same_quorums(own) } else { members.same_roles(own) };
        let differs = members.version == own.version && !is_same;
        if !differs || self.voter_without_list().is_some() || bugs::on(Bug::FileTrusted) {
            return false;
        }

        // The file of a server that comes without data is no edit.
        let is_edit = self.source == Source::Data
            && !self.file.same_roles(&members)
            && !self.supersedes(&self.file);
        self.known.edited = is_edit.then(|| self.file.clone());
        self.replace(cx, voting, self.localized(members));
        true
    }

    /// Makes a list the one in force, and returns the one before.
    fn replace(&mut self, cx: &mut Cx, voting: &mut Voting, members: Members) -> Members {
        let before = std::mem::replace(&mut self.known.committed, members);
        let members = &self.known.committed;
        self.known.proposed.take_if(|next| next.version <= members.version);
        self.save(cx);
        self.announce(voting);
        if *members == before {
            return before;
        }

        let is_newer = members.version > before.version;
        self.was_member |= is_newer && members.servers.contains_key(&self.me);
        let kept = self.was_member && is_newer && self.is_dynamic;
        cx.push(Effect::MembersInForce { members: Box::new(members.clone()), kept });

        voting.with_links(cx, &self.known, |links, actions| {
            // A server that was removed keeps its address.
            if let Some(address) = own_address(self.me, members) {
                links.set_address(address);
            }
            for sid in links.known() {
                let old = before.servers.get(&sid).map(|member| &member.election);
                let new = members.servers.get(&sid).map(|member| &member.election);
                if old != new {
                    links.forget(sid, actions);
                }
            }
        });
        before
    }

    /// Whether a notification's list would let this server vote without a voter of its file that it
    /// has not heard yet. That voter may have a newer list, and newer data.
    pub fn would_skip_voter(&self, payload: &[u8]) -> bool {
        if self.source != Source::File {
            return false;
        }
        let Some(Ok(theirs)) = notification::config(payload).map(Members::parse) else {
            return false;
        };
        let is_skipped = |sid| !theirs.is_voter(sid) && !self.heard.contains(&sid);
        theirs.is_voter(self.me) && self.file.voters().any(is_skipped)
    }

    /// Takes over the configuration of a notification if it is newer, or if it is stored and this
    /// server has only its file. Returns whether its servers differ from the known ones.
    pub fn adopt(
        &mut self,
        cx: &mut Cx,
        voting: &mut Voting,
        pipeline: &mut Pipeline,
        payload: &[u8],
    ) -> bool {
        self.learn_addresses(cx, voting, pipeline, payload);

        let own_version = self.known.committed.version;
        let trailer = Trailer::of(payload);
        let text = notification::config(payload).filter(|text| match trailer {
            Some(trailer) if trailer.version == own_version => {
                trailer.binds && self.source == Source::File
            }
            Some(trailer) => trailer.version > own_version,
            None => self.is_dynamic && may_be_newer(text, own_version),
        });
        let Some(Ok(members)) = text.map(Members::parse) else { return false };
        let version = trailer.map_or(members.version, |trailer| trailer.version);
        if trailer.is_none() && version <= own_version {
            return false;
        }

        let members = members.with_version(version);
        let before = self.known.committed.clone();
        voting.trailer.recovery = voting.trailer.recovery.max(trailer.unwrap_or_default().recovery);
        let vote = notification::decode(self.me, payload).map(|received| received.vote);
        if trailer.is_some_and(|trailer| trailer.binds)
            || vote.is_some_and(|vote| vote.zxid.0 >= version)
        {
            self.require_reconfig_of(&members);
        }
        self.adopt_unproven(cx, voting, self.with_own_address(members));
        if self.source == Source::File {
            self.source = Source::Peer;
        }

        // A server that has the txn of an even newer configuration needs a quorum of that one too.
        // Otherwise it could lead a second ensemble, together with servers that missed the change.
        if self.is_dynamic
            && version > own_version
            && self.known.proposed.is_none()
            && let Some(newer) = self.loaded.clone()
            && newer.version > version
        {
            self.known.proposed = Some(newer.clone());
            cx.push(Effect::MembersProposed { members: Box::new(newer) });
            self.save(cx);
        }

        pipeline.show_members(&self.known.committed, cx.now);
        !before.same_servers(&self.known.committed)
    }

    /// A new host keeps its own address until a reconfig has set one, as the other members take it
    /// from their files.
    fn with_own_address(&self, members: Members) -> Members {
        let has_moved = !members.shares_address(&self.file, self.me)
            && self.file.servers.get(&self.me).is_some_and(|own| !own.has_wildcard());
        if has_moved && members.reconfig_zxid() == Zxid::ZERO {
            return members.with_addresses(&self.file, |sid| sid == self.me);
        }
        members
    }

    /// Takes forgotten addresses from a notification. A copy hears only other copies, which have
    /// forgotten them too.
    fn learn_addresses(
        &mut self,
        cx: &mut Cx,
        voting: &mut Voting,
        pipeline: &mut Pipeline,
        payload: &[u8],
    ) {
        let active = &self.known.committed;
        if active.servers.values().any(Member::lacks_address)
            && let Some(Ok(theirs)) = notification::config(payload).map(Members::parse)
        {
            let completed = active.with_addresses(&theirs, |sid| {
                active.servers.get(&sid).is_some_and(Member::lacks_address)
                    && !theirs.servers[&sid].has_wildcard()
            });
            if completed != *active {
                pipeline.show_members(&completed, cx.now);
                self.replace(cx, voting, completed);
            }
        }
    }

    /// Forgets a proposed configuration whose txn was lost in a power cut. This server has not
    /// acknowledged that txn. If it kept the configuration, it might be the only possible leader
    /// and yet find no quorum: it would need a new voter that has the txn, and so more than its
    /// leader.
    pub fn forget_lost_proposal(&mut self, cx: &mut Cx, logged: Zxid) {
        // A configuration from a file gets an epoch's first zxid as its version, and has no txn.
        let is_lost = |version: Zxid| version.counter() != 0 && logged < version;
        let Some(lost) = self.known.proposed.take_if(|next| is_lost(Zxid(next.version))) else {
            return;
        };

        cx.push(Effect::MembersProposed { members: Box::new(self.known.committed.clone()) });
        self.save(cx);
        let line = format!("ensemble: configuration_forgotten version={:x}", lost.version);
        cx.log(Level::Warn, format!("{line} reason=\"its txn is not in the log\""));
    }
}

/// False if the text ends in a version that is not newer. Most texts do, and need not be parsed.
fn may_be_newer(text: &str, version: i64) -> bool {
    let Some((_, digits)) = text.rsplit_once("version=") else { return true };
    i64::from_str_radix(digits.trim(), 16).is_ok_and(|theirs| theirs > version)
}

pub fn parse(data: &[u8]) -> Result<Members, String> {
    let text = std::str::from_utf8(data).map_err(|_| "the configuration is not valid UTF-8")?;
    Members::parse(text).map_err(|error| error.to_string())
}
