//! The list that is stored with the data, and what the file of settings may change of it.
//!
//! Once a server has taken part in an epoch, only a reconfig changes who votes. An edited file changes
//! addresses at once, and asks the leader for the rest.

use std::collections::BTreeSet;

use super::{Membership, Source};
use crate::bugs::{self, Bug};
use crate::config::EnsembleConfig;
use crate::effect::Effect;
use crate::members::{Known, Member, Members, Sid};
use crate::provenance::StoredList;
use crate::replica::cx::Cx;
use crate::replica::ensemble::voting::Voting;
use crate::request::reconfig::is_special;

impl Membership {
    pub fn new(config: &EnsembleConfig, is_dynamic: bool) -> Membership {
        let file = &config.members;
        let mut new = Membership {
            me: config.me,
            known: Known {
                committed: file.clone(),
                proposed: config.proposed.clone(),
                edited: None,
            },
            loaded: None,
            was_member: file.version > 0,
            source: if config.list.is_some() { Source::Data } else { Source::File },
            file: file.clone(),
            is_dynamic,
            without_list: BTreeSet::new(),
            heard: BTreeSet::new(),
            is_unsaved: false,
        };
        let recovery = config.provenance.lineage.recovery().0;
        match &config.list {
            // A file with a newer version was written by a reconfig.
            Some(stored) if stored.committed.version >= file.version => new.resume(stored),
            // No list of the ensemble before the recovery is newer.
            None if recovery > file.version => new.known.committed = file.with_version(recovery),
            _ => {}
        }
        let Known { committed, proposed, .. } = &mut new.known;
        proposed.take_if(|next| next.version <= committed.version);
        new.is_unsaved = new.stored() != config.list;
        new
    }

    fn resume(&mut self, stored: &StoredList) {
        let StoredList { committed, proposed, file, edited, without_list } = stored.clone();
        let (proposed, edited) =
            (proposed.or(self.known.proposed.take()), edited.then(|| file.clone()));
        (self.known, self.without_list) = (Known { committed, proposed, edited }, without_list);
        let file = std::mem::replace(&mut self.file, file);
        self.known.committed = self.read_file(file);
        // Without a reconfig the files are all that the members have in common.
        let trusts_file = !self.binds() || bugs::on(Bug::FileTrusted);
        if let Some(edited) = self.known.edited.take_if(|_| trusts_file) {
            self.known.committed = edited.with_version(self.known.committed.version);
        }
    }

    /// Notes what has changed in the file. Returns the list in force with the changed addresses.
    fn read_file(&mut self, file: Members) -> Members {
        let (before, known) = (std::mem::replace(&mut self.file, file), &mut self.known);
        let file = &self.file;
        if file.version > 0 && file.version < known.committed.version && self.is_dynamic {
            // This server wrote it, before the last reconfig.
            return known.committed.clone();
        }
        let is_edited = known.edited.is_some() || !file.same_roles(&before);
        known.edited = (is_edited && !file.same_roles(&known.committed)).then(|| file.clone());
        let readdress =
            |it: &Members| it.with_addresses(file, |sid| file.line(sid) != before.line(sid));
        known.proposed = known.proposed.as_ref().map(readdress);
        readdress(&known.committed)
    }

    /// The file was read again while the server runs.
    pub fn on_file_read(&mut self, cx: &mut Cx, voting: &mut Voting, file: &Members) {
        if *file != self.file {
            let members = self.read_file(file.clone());
            let edited = self.known.edited.take_if(|_| self.source == Source::File);
            let members =
                edited.map_or(members, |it| it.with_version(self.known.committed.version));
            self.replace(cx, voting, members);
        }
    }

    pub fn file(&self) -> &Members {
        &self.file
    }

    /// How the file differs from the list in force, and what to do.
    pub fn warning(&self) -> Option<String> {
        let Known { committed, edited, .. } = &self.known;
        let (listed, voters) =
            (Vec::from_iter(self.file.voters()), Vec::from_iter(committed.voters()));
        let remedy = match edited {
            Some(_) if !self.binds() => {
                "a voter is Apache's or of an earlier release, so restart this server"
            }
            Some(_) => {
                "the change waits until the added voters run, all running voters of the new list have it in \
                 their files, and quorums of both lists follow one leader; if the old quorum is gone for \
                 good, run `zkctl cluster recover`"
            }
            None if self.is_dynamic || self.file.same_quorums(committed) => return None,
            None if !committed.servers.contains_key(&self.me) => {
                "this server is no member: if it was removed or replaced, stop and disable it; if it \
                 is new, it waits for the members' edited files, or for `zkctl cluster join` here"
            }
            None => {
                "run `zkctl cluster save-list` to write the list in force into the file; \
                 `zkctl cluster join` and `remove` change the members"
            }
        };
        Some(format!(
            "the settings list the voters {listed:?}, and {voters:?} are in force; {remedy}"
        ))
    }

    fn stored(&self) -> Option<StoredList> {
        let Known { committed, proposed, edited } = self.known.clone();
        let (file, without_list) = (self.file.clone(), self.without_list.clone());
        let list = StoredList { committed, proposed, file, edited: edited.is_some(), without_list };
        (self.source == Source::Data).then_some(list)
    }

    pub(super) fn save_before(&self, cx: &mut Cx, at: usize) {
        if let Some(list) = self.stored() {
            cx.effects.list.insert(at, Effect::SaveList { list: Box::new(list) });
        }
    }

    pub(super) fn save(&self, cx: &mut Cx) {
        self.save_before(cx, cx.effects.list.len());
    }

    pub fn save_if_changed(&mut self, cx: &mut Cx) {
        if std::mem::take(&mut self.is_unsaved) {
            self.save(cx);
        }
    }

    pub fn store(&mut self, cx: &mut Cx, voting: &mut Voting) {
        if std::mem::replace(&mut self.source, Source::Data) != Source::Data {
            self.save(cx);
            self.announce(voting);
        }
    }

    /// A voter that can take no part in a reconfig, and goes by its own file.
    pub fn voter_without_list(&self) -> Option<Sid> {
        let mut sids = self.without_list.iter().copied();
        sids.find(|sid| !self.is_dynamic && self.known.committed.is_voter(*sid))
    }

    /// Whether the stored list decides, and not the file.
    pub fn binds(&self) -> bool {
        self.source == Source::Data && self.voter_without_list().is_none()
    }

    /// Notes whether a server stores its list.
    pub fn meet(&mut self, cx: &mut Cx, voting: &mut Voting, sid: Sid, stores_list: bool) {
        self.heard.extend(self.file.is_voter(sid).then_some(sid));
        let is_voter = self.known.electorate().is_voter(sid) || self.file.is_voter(sid);
        let has_changed = match stores_list || !is_voter {
            true => self.without_list.remove(&sid),
            false => self.without_list.insert(sid),
        };
        if has_changed {
            self.save(cx);
            self.announce(voting);
        }
    }

    /// A list as servers see it that store none. Without `reconfigEnabled` they expect the file's version.
    pub fn disguised(&self, members: &Members) -> Members {
        if self.is_dynamic { members.clone() } else { members.with_version(self.file.version) }
    }

    /// Sets what notifications show.
    pub fn announce(&self, voting: &mut Voting) {
        voting.list = self.disguised(&self.known.committed).text;
        (voting.trailer.version, voting.trailer.binds) =
            (self.known.committed.version, self.binds());
    }

    /// Another server's list with the addresses that hold here. Files may differ in them, most often by
    /// 0.0.0.0 in a server's own line.
    pub(super) fn localized(&self, members: Members) -> Members {
        if self.is_dynamic {
            return members.without_wildcards(self.me, &[&self.known.committed, &self.file]);
        }
        let (file, known) = (&self.file, &self.known);
        // After a reconfig an unedited file may have another server's address under the same id.
        let is_current = members.version == 0 || known.edited.is_some();
        let is_local = |it: &Member| it.quorum.iter().any(|(host, _)| is_special(host));
        let from_file =
            |sid| is_current || sid == self.me || members.servers.get(&sid).is_some_and(is_local);
        let members = members.with_addresses(file, from_file);
        members.with_addresses(&known.committed, |_| self.source == Source::Data)
    }
}
