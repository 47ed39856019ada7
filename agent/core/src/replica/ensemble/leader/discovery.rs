//! Establishes a newly elected leader.
//!
//! The leader needs a quorum for each of three steps: learners report their epochs, promise to
//! follow the new epoch, and synchronize with the leader.

use std::collections::BTreeSet;

use zk_wire::Zxid;
use zk_wire::jute::Reader;

use super::admission::EnsembleIdState;
use super::learner_handler::LearnerStage;
use super::{Leader, LeaderPhase};
use crate::bugs::{self, PlantedBug};
use crate::effect::LogLevel;
use crate::ids::PeerId;
use crate::log_events::LEADING;
use crate::members::{Electorate, KnownMemberships, Sid};
use crate::replica::ensemble::context::{PacketResult, RoleContext, RoleResult, leave, refuse};
use crate::zab::epoch::{first_zxid, is_plausible};
use crate::zab::extension::{self, Marker};
use crate::zab::message::read_claim;
use crate::zab::packet::{PROTOCOL, QuorumPacket, kind};

/// How long a new leader waits for the next voter to connect.
///
/// The wait is short because the others may have elected a different server. It doubles after each
/// consecutive failure, up to `initLimit`, so that slow connections eventually succeed.
const CONNECT_MS: i64 = 2_000;
/// How long a leader waits for another voter if it loses its quorum before it starts serving.
///
/// The wait is short because looking servers do not join a leader without a quorum, so this leader
/// may be blocking the election. It doubles each time. Otherwise, a voter that keeps disconnecting
/// could prevent a slow voter from ever joining.
const DESERTED_MS: i64 = 500;

/// The times at which a leader steps down if it is not serving yet.
#[derive(Debug)]
pub(super) struct PhaseDeadlines {
    /// The deadline for completing the current phase.
    phase_ms: i64,
    /// The deadline for regaining a quorum after a voter has disconnected.
    deserted_ms: Option<i64>,
}

impl PhaseDeadlines {
    pub fn new(replica: &RoleContext) -> PhaseDeadlines {
        PhaseDeadlines { phase_ms: replica.now_ms() + connect_wait_ms(replica), deserted_ms: None }
    }

    pub fn earliest_ms(&self) -> i64 {
        self.phase_ms.min(self.deserted_ms.unwrap_or(i64::MAX))
    }

    /// Gives the current phase another `initLimit` ticks.
    pub fn restart_phase(&mut self, replica: &RoleContext) {
        self.phase_ms = replica.now_ms() + replica.peers.limits.init_ms;
    }

    pub fn on_quorum_lost(&mut self, replica: &RoleContext) {
        let wait_ms = DESERTED_MS << replica.peers.attempts.desertions.min(16);
        self.deserted_ms = Some(replica.now_ms() + wait_ms);
    }
}

/// The servers that have completed each step. The leader itself must be among them.
#[derive(Debug, Default)]
pub(super) struct StartupQuorums {
    /// The leader's current epoch and last zxid when it was elected.
    own: (i64, Zxid),
    elected_ms: i64,
    reported: BTreeSet<Sid>,
    promised: BTreeSet<Sid>,
    /// The servers in `promised` that have never entered an epoch. They may have lost their disks.
    without_epoch: BTreeSet<Sid>,
    /// The servers whose history is not ahead of the leader's.
    covered: BTreeSet<Sid>,
    synced: BTreeSet<Sid>,
}

impl StartupQuorums {
    pub fn new(replica: &RoleContext) -> StartupQuorums {
        StartupQuorums {
            own: (replica.peers.epochs.saved.current, replica.pipeline.logged()),
            elected_ms: replica.now_ms(),
            reported: BTreeSet::from([replica.peers.me]),
            covered: BTreeSet::from([replica.peers.me]),
            ..StartupQuorums::default()
        }
    }

    /// Returns whether a learner may have committed transactions that the leader lacks.
    ///
    /// If no quorum can have the learner's extra transactions, they were never committed and the
    /// learner truncates them. `history` is the learner's current epoch and last zxid, and
    /// `version` is the version of its membership.
    fn is_ahead(
        &mut self,
        known: &KnownMemberships,
        sid: Sid,
        history: (i64, Zxid),
        version: i64,
    ) -> bool {
        if history <= self.own {
            // A learner that reports no zxid does not know what it has acknowledged.
            if history.1 != Zxid::NONE {
                self.covered.insert(sid);
            }
            return false;
        }
        // If the proposed membership is already active on the learner, its voters may have
        // committed transactions without the old voters.
        let has_newer_membership =
            version > known.committed.version && !bugs::on(PlantedBug::NewListTruncated);
        has_newer_membership || known.electorate().is_quorum(&(&known.voters() - &self.covered))
    }

    /// Returns the voters of a proposed membership whose promises the leader must still wait for.
    ///
    /// The missing voters may have newer transactions if they form a quorum together with servers
    /// that may have lost their disks. Those servers have forgotten the proposed membership, so
    /// they cannot wait for its voters themselves.
    fn awaited(&self, known: &KnownMemberships) -> Vec<Sid> {
        let changed =
            known.proposed.as_ref().filter(|proposed| !proposed.same_quorums(&known.committed));
        let Some(proposed) = changed else { return Vec::new() };
        let missing: BTreeSet<Sid> =
            proposed.voters().filter(|sid| !self.promised.contains(sid)).collect();
        let may_have_more = proposed.is_quorum(&(&missing | &self.without_epoch));
        if may_have_more && !bugs::on(PlantedBug::EmptyJoinerCounts) {
            Vec::from_iter(missing)
        } else {
            Vec::new()
        }
    }

    fn is_synced(&self, electorate: &Electorate<'_>) -> bool {
        electorate.is_quorum(&self.synced) || bugs::on(PlantedBug::ServesEarly)
    }
}

fn connect_wait_ms(replica: &RoleContext) -> i64 {
    (CONNECT_MS << replica.peers.attempts.wins_without_quorum.min(16))
        .min(replica.peers.limits.init_ms)
}

fn epoch_after(accepted: i64) -> i64 {
    if bugs::on(PlantedBug::EpochReused) { accepted.max(1) } else { accepted + 1 }
}

/// Returns the epoch that a new leader chooses before any learner has reported its own.
pub(super) fn initial_epoch(replica: &RoleContext) -> i64 {
    // The epoch file may be an old copy, so the log can have a newer epoch.
    let epochs = &replica.peers.epochs;
    let mut newest =
        epochs.saved.accepted.max(epochs.newest_reported).max(replica.pipeline.logged().epoch());
    if replica.peers.provenance.lineage().skipped_epoch() == Some(newest + 1) {
        newest += 1;
    }

    // A restore does not roll back the membership version, so its epoch can be newer too.
    let membership_epoch = Zxid(replica.peers.known().newest().version).epoch();
    if is_plausible(0, membership_epoch) && !bugs::on(PlantedBug::EpochBelowVersion) {
        newest = newest.max(membership_epoch);
    }
    epoch_after(newest)
}

/// Starts a snapshot if the planted bug `Zk4837` is enabled. That bug only appears when a snapshot
/// contains uncommitted transactions.
fn provoke_bug_4837(replica: &mut RoleContext) {
    if bugs::on(PlantedBug::Zk4837) {
        replica.pipeline.begin_snapshot_if_idle(&mut replica.cx);
    }
}

impl Leader {
    /// Starts discovery with the learners that connected during the election.
    pub fn begin(&mut self, replica: &mut RoleContext) -> RoleResult {
        provoke_bug_4837(replica);
        for peer in replica.peers.inbox.keys().copied().collect::<Vec<_>>() {
            self.add_learner(replica.peers.limits, peer, replica.now_ms());
            self.process_packets(replica, peer)?;
        }
        self.advance(replica)
    }

    fn enter(&mut self, replica: &RoleContext, phase: LeaderPhase) {
        assert!(phase > self.phase, "cannot go back from phase {:?} to {phase:?}", self.phase);
        self.phase = phase;
        let due_ms = replica.now_ms() + replica.peers.limits.init_ms;
        self.deadlines.phase_ms = if self.serves() { i64::MAX } else { due_ms };
    }

    /// Returns whether the leader and the learners that have introduced themselves form a quorum.
    pub(super) fn has_quorum_connected(&self, replica: &RoleContext) -> bool {
        replica
            .peers
            .electorate()
            .is_quorum(&self.ids_with_leader(|learner| learner.stage > LearnerStage::Connected))
    }

    /// Shortens the discovery deadline when voter `sid` starts another election. That voter will
    /// only connect to this leader if a quorum already follows it.
    pub fn on_later_election(&mut self, now_ms: i64, known: &KnownMemberships, sid: Sid) {
        if self.phase == LeaderPhase::Discovery && known.electorate().counts(sid) {
            self.deadlines.phase_ms = self.deadlines.phase_ms.min(now_ms + CONNECT_MS);
        }
    }

    /// Steps down if a phase has taken too long or a lost quorum has not been regained in time.
    pub(super) fn check_deadlines(&self, replica: &mut RoleContext) -> RoleResult {
        let now_ms = replica.now_ms();
        if now_ms >= self.deadlines.phase_ms {
            return self.on_phase_timeout(replica);
        }
        if self.deadlines.deserted_ms.is_some_and(|due_ms| now_ms >= due_ms) {
            replica.peers.attempts.desertions += 1;
            return leave(format!(
                "too few voters remain in phase {:?} because one has left",
                self.phase
            ));
        }
        Ok(())
    }

    fn on_phase_timeout(&self, replica: &mut RoleContext) -> RoleResult {
        if self.phase != LeaderPhase::Discovery {
            return leave(self.describe_missing_quorum(replica));
        }
        if replica.peers.electorate().is_quorum(&self.quorums.reported) {
            return leave("this server lacks the reconfig that created its membership");
        }

        replica.peers.attempts.wins_without_quorum += 1;
        if !replica.peers.attempts.seems_unreachable() {
            return leave("this server was elected, but no quorum connected to it in time");
        }
        let missing = Vec::from_iter(&replica.peers.known().voters() - &self.quorums.reported);
        leave(format!(
            "this server was elected again, but servers {missing:?} did not connect to its quorum \
             port; check its address, DNS name and firewall. While this server is unreachable, it \
             votes only for another server that has all of its transactions"
        ))
    }

    /// Returns the reason to log when a phase times out.
    fn describe_missing_quorum(&self, replica: &RoleContext) -> String {
        let reason = format!("no quorum within initLimit, in phase {:?}", self.phase);
        let awaited = self.quorums.awaited(replica.peers.known());
        let empty = &self.quorums.without_epoch;
        if awaited.is_empty() || empty.is_empty() {
            return reason;
        }
        format!(
            "{reason}: the membership is changing and servers {:?} have no data, so servers \
             {awaited:?} may have newer writes; start the latter, or run `zkctl cluster recover` \
             if they are permanently lost",
            Vec::from_iter(empty)
        )
    }

    /// Enters the next phase if a quorum has completed the current one.
    pub(super) fn advance(&mut self, replica: &mut RoleContext) -> RoleResult {
        let electorate = replica.peers.electorate();
        let epoch = self.epoch;
        match self.phase {
            LeaderPhase::Discovery if electorate.is_quorum(&self.quorums.reported) => {
                if super::lineage::lacks_reconfig(replica) {
                    return Ok(());
                }
                self.enter(replica, LeaderPhase::Promising);
                replica.peers.attempts.wins_without_quorum = 0;
                let peers = &mut *replica.peers;
                peers.members.assign_version(&mut replica.cx, &mut peers.voting, first_zxid(epoch));
                replica.save_epochs(epoch, replica.peers.epochs.saved.current);
            }
            LeaderPhase::EpochAck if electorate.is_quorum(&self.quorums.promised) => {
                if !self.quorums.awaited(replica.peers.known()).is_empty() {
                    return Ok(());
                }
                let lineage = self.offered_lineage(replica);
                self.empty_disks.on_quorum_promised(replica, &self.quorums.promised, &lineage);
                let previous_epoch = lineage.epoch_before(epoch);
                replica.clients.on_leader_keeper_support(true);
                replica.clients.on_epoch(
                    &mut replica.cx,
                    epoch,
                    previous_epoch,
                    self.resumes.is_logging(),
                );
                self.enter(replica, LeaderPhase::Entering);
                self.choose_session_keys(replica);
                replica.store_membership();
                replica.peers.provenance.set_lineage(&mut replica.cx, lineage);
                replica.save_epochs(epoch, epoch);
            }
            LeaderPhase::Synchronizing if replica.pipeline.is_all_durable() => {
                self.quorums.synced.insert(self.me);
                if self.quorums.is_synced(&electorate) {
                    return self.establish(replica);
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn on_epochs_saved(&mut self, replica: &mut RoleContext) -> RoleResult {
        match self.phase {
            LeaderPhase::Promising => {
                self.enter(replica, LeaderPhase::EpochAck);
                self.quorums.promised.insert(self.me);
                self.send_epoch_to_waiting(replica);
            }
            LeaderPhase::Entering => {
                self.enter(replica, LeaderPhase::Synchronizing);
                self.synchronize_waiting(replica);
            }
            phase => unreachable!("no epoch write is pending in phase {phase:?}"),
        }
        self.advance(replica)
    }

    pub(super) fn send_epoch_to_waiting(&mut self, replica: &mut RoleContext) {
        for peer in self.peers_where(|learner| learner.stage == LearnerStage::Introduced) {
            self.send_epoch(replica, peer);
        }
    }

    fn send_epoch(&mut self, replica: &mut RoleContext, peer: PeerId) {
        self.learner_mut(peer).stage = LearnerStage::EpochSent;
        let data = self.leader_info(replica, &self.learners[&peer], self.offered_lineage(replica));
        replica.cx.send_packet(peer, kind::LEADERINFO, first_zxid(self.epoch), Some(&data));
    }

    /// Handles FOLLOWERINFO or OBSERVERINFO.
    ///
    /// A server that is not a member may follow without a vote, so that it is up to date when it
    /// joins.
    pub(super) fn on_introduction(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let mut reader = Reader::new(packet.data.unwrap_or_default());
        let sid = reader.long("LearnerInfo.serverid")?;
        let accepted = packet.zxid.epoch();
        let version = reader.int("LearnerInfo.protocolVersion").unwrap_or(PROTOCOL);
        if version != PROTOCOL {
            return refuse(format!("server {sid} speaks protocol {version:#x}, not {PROTOCOL:#x}"));
        }

        if replica.peers.is_impostor(&mut replica.cx, peer, Some(sid)) {
            replica.peers.close(&mut replica.cx, peer, None);
            self.on_learner_gone(replica, peer);
            return Ok(());
        }
        replica.peers.certificates.forget(peer);

        let mut membership_version = reader.long("LearnerInfo.configVersion").unwrap_or(0);
        let marker = Marker::decode(reader.rest())
            .map_err(|_| replica.peers.reject_unsupported(replica.cx.now, sid))?;
        let id = marker.map(|marker| marker.ensemble_id);
        replica.peers.check_epoch(replica.cx.now, sid, accepted)?;
        self.check_ensemble(replica, peer, sid, id.unwrap_or_default())?;

        self.learner_mut(peer).runs_agent = marker.is_some();
        if let Some(marker) = marker {
            let (version, claim) = read_claim(marker.records)?;
            membership_version = version;
            self.check_claim(replica, peer, sid, &claim)?;
        }
        if membership_version > replica.peers.known().newest().version {
            self.supersede_membership(replica, membership_version);
            return refuse(format!(
                "server {sid} has a newer membership (version {membership_version:#x})"
            ));
        }

        self.check_duplicate(replica, peer, sid)?;
        replica.peers.implementations.record(sid, marker.is_some());
        let learner = self.learner_mut(peer);
        learner.sid = sid;
        learner.ensemble_id = EnsembleIdState::new(id);
        learner.membership_version = membership_version;
        learner.observer = packet.kind == kind::OBSERVERINFO;
        learner.stage = LearnerStage::Introduced;
        learner.keys.is_shared = replica.cx.config.may_use_session_key
            && marker.is_some_and(|marker| marker.has(extension::SESSION_KEYS));
        self.register_session_owner(peer);
        self.advance_session_keys(replica);

        if self.has_quorum_connected(replica) {
            self.deadlines.deserted_ms = None;
        }
        self.on_report(replica, sid, accepted)?;
        // During a rollover, a new learner waits for the next epoch.
        if self.phase >= LeaderPhase::EpochAck && self.rollover.is_none() {
            self.send_epoch(replica, peer);
        }
        Ok(self.advance(replica)?)
    }

    /// Handles a learner's report of its accepted epoch. The leader's epoch must be higher, even if
    /// the learner has no vote.
    fn on_report(&mut self, replica: &mut RoleContext, sid: Sid, accepted: i64) -> RoleResult {
        let is_voter = replica.peers.electorate().counts(sid);
        if self.phase == LeaderPhase::Discovery {
            self.epoch = self.epoch.max(epoch_after(accepted));
            if self.quorums.reported.insert(if is_voter { sid } else { -1 }) {
                let mut due_ms = self.quorums.elected_ms + replica.peers.limits.init_ms;
                if !bugs::on(PlantedBug::MinorityLeaderWaits) {
                    due_ms = due_ms.min(replica.now_ms() + connect_wait_ms(replica));
                }
                self.deadlines.phase_ms = due_ms;
            }
        }

        // A learner that has accepted a newer epoch cannot follow the current one. If a rollover is
        // not possible, a voter forces an election, while any other learner has to wait for one.
        let has_newer_epoch = self.serves() && self.rollover.is_none() && accepted > self.epoch;
        if has_newer_epoch && !self.begin_rollover(replica, accepted + 1) && is_voter {
            replica.peers.epochs.newest_reported =
                replica.peers.epochs.newest_reported.max(accepted);
            return leave("a voter has already accepted a newer epoch");
        }
        Ok(())
    }

    /// Handles ACKEPOCH, in which a learner promises to follow the new epoch.
    ///
    /// The packet contains the learner's current epoch, or -1 if the learner has already made this
    /// promise, possibly to another leader.
    pub(super) fn on_promise(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let data = packet.data.and_then(|data| data.first_chunk());
        let current =
            i64::from(i32::from_be_bytes(*data.ok_or("received a promise without an epoch")?));
        let learner = self.learner_mut(peer);
        let last = packet.zxid;
        learner.position = last;
        learner.stage = LearnerStage::Promised;
        let sid = learner.sid;
        let version = learner.membership_version;

        let is_new_promise = self.phase == LeaderPhase::EpochAck && current != -1;
        if is_new_promise
            && self.quorums.is_ahead(replica.peers.known(), sid, (current, last), version)
        {
            return refuse(format!(
                "server {sid} is ahead of this leader, at epoch {current} and zxid {last}"
            ));
        }
        self.check_position(replica, peer)?;
        if is_new_promise && last != Zxid::NONE && replica.peers.electorate().counts(sid) {
            self.quorums.promised.insert(sid);
            if current == 0 {
                self.quorums.without_epoch.insert(sid);
            }
        }

        if self.phase >= LeaderPhase::Synchronizing {
            self.synchronize(replica, peer);
        }
        Ok(self.advance(replica)?)
    }

    /// Handles the acknowledgment of NEWLEADER, which means that the learner has the history on
    /// disk.
    pub(super) fn on_synced(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        zxid: Zxid,
    ) -> RoleResult {
        let epoch = self.epoch;
        if zxid != first_zxid(epoch) {
            // Some ZooKeeper versions acknowledge a proposal first (ZOOKEEPER-4685).
            return Ok(());
        }

        let learner = self.learner_mut(peer);
        learner.stage = LearnerStage::Synced;
        learner.entered_epoch = epoch;
        learner.acked = learner.position;
        let sid = learner.sid;
        if replica.peers.electorate().counts(sid) {
            self.quorums.synced.insert(sid);
        }
        if self.serves() {
            self.send_up_to_date(replica, peer);
        }
        self.advance(replica)
    }

    /// Commits the leader's history and starts serving. A quorum must have that history on disk.
    fn establish(&mut self, replica: &mut RoleContext) -> RoleResult {
        let epoch = self.epoch;
        let history_end = replica.pipeline.logged();
        self.enter(replica, LeaderPhase::Serving);
        self.deadlines.deserted_ms = None;
        replica.peers.attempts.desertions = 0;

        replica.pipeline.commit(history_end);
        self.apply(replica);
        assert!(
            replica.pipeline.pending().is_empty(),
            "the history must be applied before the epoch begins"
        );
        assert!(
            first_zxid(epoch) > history_end,
            "epoch {epoch} begins before the last transaction, {history_end}"
        );

        replica.pipeline.begin_epoch(first_zxid(epoch));
        replica.pipeline.on_caught_up();
        replica.peers.voting.election.on_established(epoch);
        replica.cx.log(LogLevel::Info, format!("{LEADING} epoch={epoch} history={history_end}"));

        let remains_leader = self.activate_inherited(replica);
        self.advance_session_keys(replica);
        for peer in self.peers_where(|learner| learner.stage == LearnerStage::Synced) {
            self.send_up_to_date(replica, peer);
        }
        if !remains_leader {
            return leave("the new membership requires a different leader");
        }

        if !replica.cx.config.leader_serves {
            replica
                .clients
                .close_held(&mut replica.cx, "this server is the leader, and leaderServes is off");
        }
        replica.clients.begin_lease(&replica.cx, true);
        replica.clients.on_confirmed(&mut replica.cx, replica.pipeline, history_end);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::EnsembleMembership;

    #[test]
    fn a_learner_without_a_zxid_may_have_had_what_the_leader_lacks() {
        let committed =
            EnsembleMembership::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2").unwrap();
        let known = KnownMemberships { committed, ..KnownMemberships::default() };
        for (reported, is_refused) in [(Zxid::new(1, 4), false), (Zxid::NONE, true)] {
            let own = (1, Zxid::new(1, 5));
            let covered = [1].into();
            let mut quorums = StartupQuorums { own, covered, ..StartupQuorums::default() };
            assert!(!quorums.is_ahead(&known, 2, (1, reported), 0));
            assert_eq!(quorums.is_ahead(&known, 3, (1, Zxid::new(1, 6)), 0), is_refused);
        }
    }
}
