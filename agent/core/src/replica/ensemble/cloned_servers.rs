//! Keeps cloned servers out of the ensemble, and stops the members that disaster recovery has
//! replaced.
//!
//! In both cases, a server is trusted only after a [probe](super::probes) has reached it at its
//! stored address.

use zk_wire::Zxid;

use super::context::{RoleContext, RoleResult, leave};
use super::peers::PeerState;
use super::probes::TAKEOVER_MS;
use crate::bugs::{self, PlantedBug};
use crate::effect::LogLevel;
use crate::members::Sid;
use crate::provenance::ProcessIdentity;
use crate::zab::election::ElectionState;
use crate::zab::notification::NotificationTrailer;

impl RoleContext<'_> {
    pub fn probe(&mut self, sid: Sid) {
        let PeerState { voting, members, .. } = self.peers;
        voting.probe(&mut self.cx, members.known(), sid);
    }

    /// Returns whether a process is known to run at the address of member `sid`. If not, starts a
    /// probe to find out.
    pub fn confirm_address(&mut self, sid: Sid, process: ProcessIdentity) -> bool {
        let is_confirmed = self.peers.voting.probes.confirms(sid, process.id, self.now_ms());
        if !is_confirmed {
            self.probe(sid);
        }
        is_confirmed
    }

    /// Returns whether a process that claims a member's ID may be a copy and must be rejected for
    /// now.
    pub fn suspects_copy(&mut self, sid: Sid, process: ProcessIdentity) -> bool {
        process.may_be_copy
            && self.peers.known().has_member(sid)
            && !self.confirm_address(sid, process)
    }

    /// Records that a process uses a member's ID, and returns whether it is a duplicate of that
    /// member.
    pub fn check_for_duplicate(&mut self, sid: Sid, process: ProcessIdentity) -> bool {
        if sid == self.peers.me || !self.peers.known().has_member(sid) {
            return false;
        }
        let now_ms = self.now_ms();
        if self.peers.voting.probes.on_claim(sid, process.id, now_ms) {
            self.probe(sid);
        }

        let probes = &mut self.peers.voting.probes;
        let is_duplicate = probes.is_duplicate(sid, process.id, now_ms);
        if is_duplicate && probes.begin_report(sid, process.id) {
            let line = format!(
                "election: duplicate_ignored server={sid} reason=\"another process has answered at \
                 this member's address, so the duplicate is ignored until that process has been \
                 gone for {} s; stop the duplicate. If the member has moved instead, update its \
                 server line here and reload\"",
                TAKEOVER_MS / 1000
            );
            self.cx.log(LogLevel::Warn, line);
        }
        is_duplicate
    }

    fn predates(&self, recovery: Zxid) -> bool {
        self.peers.provenance.predates_recovery(self.log_end(), recovery)
    }

    /// Returns whether a notification should be processed. Dropping one is safe, because the sender
    /// repeats it.
    pub fn admits_notification(&mut self, from: Sid, payload: &[u8], is_looking: bool) -> bool {
        let NotificationTrailer { process, recovery, .. } =
            NotificationTrailer::decode(payload).unwrap_or_default();
        let reports_recovery = self.predates(recovery);
        if let Some(recovered) = self.peers.provenance.replaced_by() {
            if from == recovered && !reports_recovery {
                self.probe(from);
            }
            return false;
        }
        if reports_recovery {
            self.probe(from);
        }

        // A serving member still answers a duplicate, so that the leader can tell it what is wrong.
        let is_duplicate = self.check_for_duplicate(from, process);
        if (is_duplicate && (is_looking || !self.clients.are_served()))
            || (reports_recovery && !self.confirm_address(from, process))
            || self.suspects_copy(from, process)
        {
            // This connection has replaced the real member's connection, so close it.
            let PeerState { voting, members, .. } = self.peers;
            voting.with_links(&mut self.cx, members.known(), |links, out| links.forget(from, out));
            return false;
        }

        let voting = &mut self.peers.voting;
        if is_looking
            && voting.probes.is_newcomer(from, process.id, self.cx.now.mono_ms)
            && voting.links.pending_probe(from).is_some()
        {
            // The vote of a duplicate could elect a second leader before the probe is answered.
            voting.deferred.insert(from, payload.to_vec());
            return false;
        }

        if !is_duplicate && self.peers.known().has_member(from) {
            self.peers.voting.probes.on_admitted(from, process.id);
        }
        true
    }

    /// Ends the role when a recovered ensemble appears at a member's address, or disappears again.
    ///
    /// A recovered server without a quorum is ignored, because the operator may still discard that
    /// recovery.
    pub fn check_for_recovery(&mut self) -> RoleResult {
        let before = self.peers.provenance.replaced_by();
        let mut answers = self.peers.voting.probes.answers().iter();
        let recovered = answers.find(|(sid, answer)| {
            self.predates(answer.trailer.recovery)
                && !answer.trailer.ensemble_id.is_unrelated_to(self.peers.id)
                && (answer.state != ElectionState::Looking || before == Some(**sid))
        });
        let recovered = recovered.map(|(sid, _)| *sid);
        if recovered == before || bugs::on(PlantedBug::RecoveryIgnored) {
            return Ok(());
        }

        self.peers.provenance.set_replaced_by(&mut self.cx, recovered);
        self.peers.voting.designated = None;
        match recovered {
            Some(_) => leave("the ensemble was recovered without this server"),
            None => leave("the recovery was discarded"),
        }
    }
}
