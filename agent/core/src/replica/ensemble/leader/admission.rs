//! Rejects learners that have another ensemble's data or a duplicate server ID.
//!
//! **The ensemble ID.** Initially, no server has an ensemble ID. A serving leader assigns one when
//! all voters are connected and run zk-agent. It reuses an ID that one of them already has, or
//! generates a new one. Once every voter has stored the ID, the leader marks it as agreed, and the
//! servers store that mark too. So if any server has an agreed ID, every possible leader has the
//! same ID. Servers with different agreed IDs reject each other. Servers without an agreed ID,
//! including ZooKeeper servers, are accepted.
//!
//! **Duplicate server IDs.** Two processes with the same ID could make the leader count a false
//! quorum. A new connection therefore replaces an old one only if the old one has been silent for a
//! while. This rarely delays a restart: a process closes its connection when it exits, and a host
//! that lost power has been silent for long enough. At worst, a legitimate server is rejected once.
//! Address probes also detect duplicates that connect to different leaders.

use zk_wire::Zxid;

use super::{Leader, LearnerHandler};
use crate::ids::{EnsembleId, PeerId};
use crate::members::Sid;
use crate::replica::ensemble::context::{PacketResult, RoleContext, duplicate_id_message, refuse};
use crate::zab::epoch::first_zxid;
use crate::zab::extension;
use crate::zab::packet::{PROTOCOL, kind};

/// How long a learner counts as active after its last packet. This spans several ping intervals.
const ACTIVE_MS: i64 = 1_000;

/// The progress of distributing the ensemble ID to one learner.
#[derive(Debug)]
pub(super) struct EnsembleIdState {
    /// The ID that the learner has stored, or `None` if it runs ZooKeeper.
    stored: Option<EnsembleId>,
    /// An ID that was sent in a ping, and the number of ping replies until it is confirmed.
    in_flight: Option<(EnsembleId, usize)>,
}

impl EnsembleIdState {
    pub fn new(stored: Option<EnsembleId>) -> EnsembleIdState {
        EnsembleIdState { stored, in_flight: None }
    }

    pub fn on_ping_reply(&mut self) {
        match self.in_flight.take() {
            Some((id, ..=1)) => self.stored = Some(id),
            Some((id, replies)) => self.in_flight = Some((id, replies - 1)),
            None => {}
        }
    }
}

/// Returns whether a learner has sent a packet recently.
pub(super) fn is_active(replica: &RoleContext, learner: &LearnerHandler) -> bool {
    let window_ms = if learner.runs_agent {
        ACTIVE_MS
    } else {
        // ZooKeeper learners are pinged only twice per tick.
        ACTIVE_MS.max(replica.peers.limits.tick_ms / 2 + ACTIVE_MS / 2)
    };
    replica.now_ms() < learner.pings.last_packet_ms() + window_ms
}

impl Leader {
    /// Rejects a learner from another ensemble, after sending it this ensemble's ID so that it can
    /// log the reason.
    pub(super) fn check_ensemble(
        &self,
        replica: &mut RoleContext,
        peer: PeerId,
        sid: Sid,
        theirs: EnsembleId,
    ) -> PacketResult {
        if let Err(reason) = replica.peers.check_id(replica.cx.now, sid, theirs) {
            let mut data = PROTOCOL.to_be_bytes().to_vec();
            extension::put_marker(replica.peers.id, &mut data);
            replica.cx.send_packet(peer, kind::LEADERINFO, first_zxid(self.epoch), Some(&data));
            return refuse(reason);
        }
        Ok(())
    }

    /// Rejects a learner whose server ID is in use, and otherwise closes its older connections.
    pub(super) fn check_duplicate(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        sid: Sid,
    ) -> PacketResult {
        let older = self.peers_where(|learner| learner.sid == sid && sid >= 0);
        let is_connected = older.iter().any(|other| is_active(replica, &self.learners[other]));
        let is_duplicate = replica.check_for_duplicate(sid, self.learners[&peer].process);
        if sid == self.me || is_connected || is_duplicate {
            if self.learners[&peer].runs_agent {
                let mut data = PROTOCOL.to_be_bytes().to_vec();
                extension::put_refusal(&mut data);
                replica.cx.send_packet(peer, kind::LEADERINFO, Zxid::ZERO, Some(&data));
            }
            let holder = if sid == self.me {
                "this server"
            } else if is_connected {
                "a connected learner"
            } else {
                "the server at that member's address"
            };
            return refuse(format!("{}; {holder} already uses this id", duplicate_id_message(sid)));
        }

        // Acknowledgments from an older connection must no longer count, because the learner may
        // truncate those transactions while it synchronizes again.
        for other in older {
            self.drop_learner(replica, other, "the server has reconnected");
        }
        Ok(())
    }

    /// Drops the learners that were admitted before a probe showed them to be duplicates.
    pub fn drop_duplicates(&mut self, replica: &mut RoleContext) {
        let probes = &replica.peers.voting.probes;
        let is_duplicate = |learner: &LearnerHandler| {
            probes.is_duplicate(learner.sid, learner.process.id, replica.now_ms())
        };
        for peer in self.peers_where(is_duplicate) {
            self.drop_learner(replica, peer, "another process is running at this member's address");
        }
    }

    /// Probes the voters that are not connected. Such a voter may have gone through disaster
    /// recovery, in which case it would never contact this ensemble.
    pub(super) fn probe_missing_voters(&self, replica: &mut RoleContext) {
        let is_missing = |sid: &Sid| {
            *sid != self.me && self.learners.values().all(|learner| learner.sid != *sid)
        };
        // ZooKeeper would log an error for each probe.
        if !replica.peers.implementations.has_seen_zookeeper()
            || replica.peers.zookeeper_member().is_none()
        {
            for sid in Vec::from_iter(replica.peers.known().committed.voters().filter(is_missing)) {
                replica.probe(sid);
            }
        }
    }

    /// Advances the agreement on the ensemble ID, and sends the ID to the learners that lack it.
    pub(super) fn agree_on_id(&mut self, replica: &mut RoleContext) {
        if let Some(next) = self.next_id(replica) {
            replica.peers.save_id(&mut replica.cx, next);
        }
        let ours = replica.peers.id;
        let round = self.clock.round();
        for (peer, learner) in &mut self.learners {
            let lacks_id = learner.ensemble_id.stored.is_some_and(|theirs| theirs.yields_to(ours));
            if lacks_id && learner.serves() && learner.ensemble_id.in_flight.is_none() {
                let mut data = Vec::new();
                extension::put_ensemble_id(ours, &mut data);
                replica.cx.send_packet(*peer, kind::PING, replica.pipeline.logged(), Some(&data));
                learner.pings.on_sent(round, replica.cx.now.mono_ms);
                learner.ensemble_id.in_flight = Some((ours, learner.pings.unanswered_count()));
            }
        }
    }

    /// Returns the ensemble ID that this server should store next, or `None` if nothing changes.
    fn next_id(&self, replica: &RoleContext) -> Option<EnsembleId> {
        let ours = replica.peers.id;
        if ours.agreed {
            return None;
        }

        let serving = self.learners.values().filter(|learner| learner.serves());
        let theirs = serving.filter_map(|learner| Some((learner.sid, learner.ensemble_id.stored?)));
        if let Some((_, agreed)) = theirs.clone().find(|(_, id)| id.agreed) {
            return Some(agreed);
        }

        let id_of = |sid| theirs.clone().find(|(other, _)| *other == sid).map(|(_, id)| id);
        let electorate = replica.peers.electorate();
        let voter_ids: Vec<EnsembleId> =
            electorate.voters().filter(|sid| *sid != self.me).map(id_of).collect::<Option<_>>()?;
        if ours.id != 0 {
            return voter_ids
                .iter()
                .all(|id| *id == ours)
                .then_some(EnsembleId { agreed: true, ..ours });
        }

        let existing = theirs.map(|(_, theirs)| theirs.id).find(|id| *id != 0);
        let fresh = replica.cx.config.ensemble.as_ref()?.startup_nonce;
        Some(EnsembleId { id: existing.unwrap_or(fresh), agreed: false })
    }
}
