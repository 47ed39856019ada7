//! Decides on the keys for session passwords, and replicates them outside of the transaction log.
//!
//! A key is issued only once a quorum has stored it with a version from the leader's own epoch. A
//! new leader adopts the newest version among the servers that promise to follow it. Every leader
//! therefore accepts the passwords that its predecessors have issued.

use zk_wire::Zxid;

use super::{Leader, LeaderPhase, LearnerHandler};
use crate::bugs::{self, PlantedBug};
use crate::ids::PeerId;
use crate::members::Sid;
use crate::provenance::SyncVerdict;
use crate::replica::clients::KeySource;
use crate::replica::ensemble::context::{PacketResult, RoleContext, refuse};
use crate::session::table::SessionEntry;
use crate::session_key::{KeyChoice, KeyProgress, KeyVersion, SessionKey, SessionKeys};
use crate::zab::extension;
use crate::zab::message::ExtensionMessage;

/// What the leader knows about one learner's keys.
#[derive(Debug, Default)]
pub(super) struct LearnerKeyState {
    /// Whether both servers support keys, and have authenticated each other.
    pub is_shared: bool,
    stored: Option<KeyVersion>,
    /// Whether the learner's local sessions have all moved to the stored keys.
    is_done: bool,
}

/// Returns the flags that tell a learner about this leader's keys.
pub(super) fn leader_flags(replica: &RoleContext) -> u32 {
    if replica.cx.config.may_use_session_key {
        extension::SESSION_KEYS
    } else if replica.clients.passwords.keys.accepted().any(SessionKey::is_secret) {
        extension::UNSHARED_KEY
    } else {
        0
    }
}

impl Leader {
    /// Handles the keys that a learner reports right before its promise.
    pub(super) fn on_keys_reported(
        &self,
        replica: &mut RoleContext,
        peer: PeerId,
        message: ExtensionMessage,
    ) -> PacketResult {
        let learner = &self.learners[&peer];
        let (ExtensionMessage::SessionKeys(keys, _), true) = (message, learner.keys.is_shared)
        else {
            return refuse("the learner sent an unexpected message before its promise");
        };
        // The keys of a learner that sets its data aside belong to other sessions.
        if self.phase <= LeaderPhase::EpochAck
            && learner.verdict != SyncVerdict::SetsAside
            && keys.version > replica.clients.passwords.keys.version
            && !bugs::on(PlantedBug::KeysNotAdopted)
        {
            replica.clients.passwords.set(&mut replica.cx, keys, true);
        }
        Ok(())
    }

    /// Chooses the keys with which the epoch begins. They count as confirmed, because no server
    /// serves until a quorum has stored them and acknowledged NEWLEADER.
    pub(super) fn choose_session_keys(&self, replica: &mut RoleContext) {
        if !replica.cx.config.may_use_session_key {
            replica.clients.passwords.stop_sharing(&mut replica.cx, KeySource::Own, self.epoch);
            return;
        }
        let keys = replica.clients.passwords.keys;
        let is_new_ensemble = replica.peers.epochs.saved.current == 0
            && replica.pipeline.logged() == Zxid::ZERO
            && !replica.peers.implementations.has_seen_zookeeper();
        // A standalone server's key may have been copied with a machine image.
        let is_inherited =
            keys.version.epoch == 0 && keys.current.is_secret() && keys.previous.is_none();
        let next = if self.has_member_without_keys(replica) {
            keys.fallen_back(self.epoch)
        } else if is_inherited || is_new_ensemble && keys.wants_key(replica.cx.now.wall_ms) {
            self.changed_keys(replica, KeyChoice::NewKey)
        } else if keys.previous.is_some() {
            // Otherwise, a newer version that only a minority has stored could win later.
            keys.renewed(self.epoch)
        } else {
            keys
        };
        replica.clients.passwords.source = KeySource::Leading;
        replica.clients.passwords.set(&mut replica.cx, next, true);
    }

    pub(super) fn send_session_keys(&self, replica: &mut RoleContext, peer: PeerId) {
        if self.learners[&peer].keys.is_shared {
            let passwords = &replica.clients.passwords;
            let message = ExtensionMessage::SessionKeys(passwords.keys, passwords.is_confirmed);
            replica.cx.send_message(peer, &message);
        }
    }

    pub(super) fn on_key_progress(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        progress: &KeyProgress,
    ) {
        let state = &mut self.learner_mut(peer).keys;
        state.stored = Some(progress.version);
        state.is_done = progress.is_done;
        let passwords = &replica.clients.passwords;
        if progress.version == passwords.keys.version && !progress.moved.is_empty() {
            replica.clients.on_sessions_moved(replica.pipeline, &progress.moved);
        }
        self.advance_session_keys(replica);
    }

    /// Takes the next step that is due: it falls back to the formula, confirms a change, ends a
    /// transition, or begins one to a new key.
    pub(super) fn advance_session_keys(&self, replica: &mut RoleContext) {
        let passwords = &replica.clients.passwords;
        if !self.serves() || passwords.source != KeySource::Leading || replica.peers.stopping {
            return;
        }
        let (keys, is_confirmed) = (passwords.keys, passwords.is_confirmed);
        let has_stored = |learner: &LearnerHandler| learner.keys.stored == Some(keys.version);

        if self.has_member_without_keys(replica)
            && (!is_confirmed || keys.fallen_back(self.epoch) != keys)
        {
            // That member issues the formula's passwords now, so there is no time to confirm.
            self.publish_keys(replica, keys.fallen_back(self.epoch), true);
        } else if !is_confirmed {
            if replica.peers.electorate().is_quorum(&self.ids_with_leader(has_stored)) {
                self.publish_keys(replica, keys, true);
            }
        } else if keys.previous.is_some() {
            let mut sharing = self.learners.values().filter(|learner| learner.serves_with_keys());
            let are_done = sharing.all(|learner| has_stored(learner) && learner.keys.is_done);
            if replica.clients.may_end_transition(&mut replica.cx, replica.pipeline, are_done) {
                self.publish_keys(replica, keys.finished(self.epoch), false);
            }
        } else if keys.wants_key(replica.cx.now.wall_ms)
            && (keys.current.is_secret() || self.unready_member(replica).is_none())
        {
            self.publish_keys(replica, self.changed_keys(replica, KeyChoice::NewKey), false);
        }
    }

    /// Begins the transition that an operator has asked for.
    pub(super) fn change_session_key(
        &self,
        replica: &mut RoleContext,
        choice: KeyChoice,
    ) -> Result<(), String> {
        let passwords = &replica.clients.passwords;
        if passwords.source != KeySource::Leading {
            return Err("the leader does not require the members to authenticate".to_owned());
        }
        if !passwords.allows(choice) {
            return Err("the session passwords are already being changed; try again".to_owned());
        }
        if choice == KeyChoice::NewKey
            && !passwords.keys.current.is_secret()
            && let Some(sid) = self.unready_member(replica)
        {
            return Err(format!(
                "server {sid} is down, needs an upgrade, or does not require the members to \
                 authenticate"
            ));
        }
        // A transition that simply continues stays confirmed. Otherwise, the previous key would be
        // issued again, even to sessions that count as moved.
        let next = self.changed_keys(replica, choice);
        let continues = next.previous.is_some()
            && next.current == passwords.keys.current
            && !bugs::on(PlantedBug::KeyTakenBack);
        self.publish_keys(replica, next, continues);
        Ok(())
    }

    fn changed_keys(&self, replica: &RoleContext, choice: KeyChoice) -> SessionKeys {
        let secret = replica.cx.config.startup_secret;
        replica.clients.passwords.keys.changed(choice, self.epoch, secret, replica.cx.now.wall_ms)
    }

    fn publish_keys(&self, replica: &mut RoleContext, keys: SessionKeys, is_confirmed: bool) {
        replica.clients.passwords.set(&mut replica.cx, keys, is_confirmed);
        for peer in self.peers_where(LearnerHandler::serves) {
            self.send_session_keys(replica, peer);
        }
    }

    /// Returns whether a learner's check of a password is enough to resume `session` there.
    ///
    /// An unlisted server without keys, such as a removed member that still runs, accepts the
    /// formula when no member does. It may keep its own sessions, but not take over any other.
    pub(super) fn trusts_password_check(
        &self,
        replica: &RoleContext,
        peer: PeerId,
        session: i64,
    ) -> bool {
        let learner = &self.learners[&peer];
        let passwords = &replica.clients.passwords;
        let was_created_there = (session >> 56) as u8 == learner.sid as u8;
        // The owner of a session may be a connection that has since been closed.
        let is_own = |entry: &SessionEntry| match self
            .learners
            .keys()
            .find(|peer| entry.learner == Some(self.owner(**peer)))
        {
            Some(owner) => self.learners[owner].sid == learner.sid,
            None => was_created_there && (entry.learner.is_some() || entry.is_unclaimed()),
        };
        learner.keys.is_shared
            || passwords.source != KeySource::Leading
            || !passwords.keys.accepted().all(SessionKey::is_secret)
            || replica.pipeline.sessions().find(session).is_some_and(is_own)
    }

    /// Returns whether a connected member knows only the formula. Absent members and unlisted
    /// servers do not count.
    fn has_member_without_keys(&self, replica: &RoleContext) -> bool {
        let lacks_keys = |sid| {
            self.learners.values().any(|learner| learner.sid == sid && !learner.keys.is_shared)
        };
        member_ids(replica).any(lacks_keys)
    }

    /// Returns a member that has not shown that it can use a key.
    fn unready_member(&self, replica: &RoleContext) -> Option<Sid> {
        let ready = self.ids_with_leader(LearnerHandler::serves_with_keys);
        member_ids(replica).find(|sid| !ready.contains(sid))
    }
}

impl LearnerHandler {
    fn serves_with_keys(&self) -> bool {
        self.serves() && self.keys.is_shared
    }
}

fn member_ids<'a>(replica: &'a RoleContext) -> impl Iterator<Item = Sid> + 'a {
    replica.peers.known().active_and_proposed().flat_map(|members| members.servers.keys().copied())
}
