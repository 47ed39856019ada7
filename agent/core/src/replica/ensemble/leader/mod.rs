//! The leader's side of the quorum protocol.
//!
//! A leader goes through three phases. In discovery, it chooses an epoch that a quorum promises to
//! follow. In synchronization, it sends its history to a quorum. In broadcast, it commits each
//! transaction once a quorum has it on disk.
//!
//! Each submodule implements one feature and owns that feature's state.

mod learner_handler;
mod broadcast;
mod pings;
mod admission;
mod session_keys;
mod lineage;
mod discovery;
mod synchronize;
mod sync_from_log;
mod sync_progress;
mod snapshot_rotation;
mod reconfig;
mod commands;
mod file_edits;
mod digests;
mod requests;
mod session_resumption;
mod rollover;
mod upstream;

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::Zxid;

use super::context::{PacketError, PacketResult, RoleContext, RoleResult, refuse};
use super::membership;
use super::peers::{PeerState, QuorumTimeouts};
use super::report::{LearnerStatus, ZabPhase};
use crate::event::Event;
use crate::ids::PeerId;
use crate::members::Sid;
use crate::metrics::QueuedPackets;
use crate::provenance::{ProcessIdentity, SyncVerdict};
use crate::replica::pipeline::CommitPipeline;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::{QuorumPacket, kind};

use learner_handler::LearnerStage;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LeaderPhase {
    /// Learners report the epochs that they have accepted.
    Discovery,
    /// The new epoch is being stored as the accepted one.
    Promising,
    /// Learners promise to follow the epoch.
    EpochAck,
    /// The epoch is being stored as the current one.
    Entering,
    /// The leader is sending its history to the learners.
    Synchronizing,
    Serving,
}

#[derive(Debug)]
pub struct Leader {
    me: Sid,
    /// The current phase, which only moves forward.
    phase: LeaderPhase,
    deadlines: discovery::PhaseDeadlines,
    /// The epoch that this server leads. During discovery, it rises to stay above every epoch that
    /// a learner reports.
    epoch: i64,
    quorums: discovery::StartupQuorums,
    /// The state of each connection on the quorum port.
    learners: BTreeMap<PeerId, LearnerHandler>,
    clock: pings::LeaderTimers,
    syncs: requests::PendingSyncs,
    commits: broadcast::CommitState,
    log_failures: sync_from_log::LogReadFailures,
    /// The servers that have been sent a complete snapshot, and have not been up to date since.
    snapshot_holders: BTreeSet<Sid>,
    /// The change to the next epoch, if one is in progress. Only a serving leader has one.
    rollover: Option<rollover::EpochRollover>,
    empty_disks: lineage::EmptyDiskTracker,
    repairs: digests::RepairPacing,
    /// The reasons why edited configuration files have not been applied yet.
    edit_waits: BTreeSet<String>,
    resumes: session_resumption::SessionResumeTracker,
}

/// The leader's state for one connected follower or observer.
#[derive(Debug)]
pub struct LearnerHandler {
    /// The learner's server ID, or a negative number if it has none.
    sid: Sid,
    stage: LearnerStage,
    observer: bool,
    /// Whether a reconfig has turned this follower into an observer. The follower closes the
    /// connection when it learns of the change.
    is_demoted: bool,
    /// Whether the learner runs zk-agent rather than ZooKeeper.
    runs_agent: bool,
    /// The result of comparing the learner's history with the leader's.
    verdict: SyncVerdict,
    process: ProcessIdentity,
    /// The version of the learner's active membership when it introduced itself.
    membership_version: i64,
    /// The last zxid that the learner has reported or has been sent during synchronization.
    position: Zxid,
    /// Whether the learner's synchronization has made progress in the current half tick.
    has_sync_progress: bool,
    /// How long the learner's snapshot transfer has kept other voters from forming a quorum.
    quorum_delay_half_ticks: i64,
    /// The newest epoch that the learner has entered under this leader, or -1.
    entered_epoch: i64,
    /// The zxid through which the learner has all transactions on disk.
    acked: Zxid,
    awaited_ack: Option<broadcast::AwaitedAck>,
    /// Metrics about the packets that are waiting to be sent to the learner.
    queued: QueuedPackets,
    traffic: learner_handler::LearnerTraffic,
    pings: pings::PingState,
    ensemble_id: admission::EnsembleIdState,
    file: file_edits::ReportedMembership,
    digest: digests::DigestCheck,
    resumes: session_resumption::SessionResumeState,
    keys: session_keys::LearnerKeyState,
}

impl LearnerHandler {
    fn new(deadline_tick: i64, now_ms: i64) -> LearnerHandler {
        LearnerHandler {
            sid: -1,
            stage: LearnerStage::Connected,
            observer: false,
            is_demoted: false,
            runs_agent: false,
            verdict: SyncVerdict::Continues,
            process: ProcessIdentity::default(),
            membership_version: 0,
            position: Zxid::NONE,
            has_sync_progress: false,
            quorum_delay_half_ticks: 0,
            entered_epoch: -1,
            acked: Zxid::NONE,
            awaited_ack: None,
            queued: QueuedPackets::default(),
            traffic: learner_handler::LearnerTraffic::default(),
            pings: pings::PingState::new(deadline_tick, now_ms),
            ensemble_id: admission::EnsembleIdState::new(None),
            file: file_edits::ReportedMembership::default(),
            digest: digests::DigestCheck::default(),
            resumes: session_resumption::SessionResumeState::default(),
            keys: session_keys::LearnerKeyState::default(),
        }
    }
}

/// The handle through which the pipeline and the client layer call the leader.
pub struct LeaderHandle<'a> {
    pub leader: &'a mut Leader,
    pub peers: &'a mut PeerState,
}

/// The statistics that a leader reports to operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeadingStatus {
    /// The epoch that this server leads.
    pub epoch: i64,
    /// The number of connected learners.
    pub learners: usize,
    /// The number of voting followers that are up to date.
    pub synced_followers: usize,
    /// The number of observers that are up to date.
    pub synced_observers: usize,
    /// The number of non-voting followers that are up to date.
    pub synced_non_voting: usize,
    /// The number of sync requests that are waiting for a quorum.
    pub pending_syncs: usize,
    /// Whether too few followers are up to date to form a quorum with the leader.
    pub lacks_quorum: bool,
}

impl Leader {
    pub fn new(replica: &RoleContext) -> Leader {
        let now_ms = replica.now_ms();
        Leader {
            me: replica.peers.me,
            phase: LeaderPhase::Discovery,
            deadlines: discovery::PhaseDeadlines::new(replica),
            epoch: discovery::initial_epoch(replica),
            quorums: discovery::StartupQuorums::new(replica),
            learners: BTreeMap::new(),
            clock: pings::LeaderTimers::new(now_ms),
            syncs: requests::PendingSyncs::default(),
            commits: broadcast::CommitState::new(),
            log_failures: sync_from_log::LogReadFailures::NONE,
            snapshot_holders: BTreeSet::new(),
            rollover: None,
            edit_waits: BTreeSet::new(),
            empty_disks: lineage::EmptyDiskTracker::default(),
            repairs: digests::RepairPacing::new(now_ms),
            resumes: session_resumption::SessionResumeTracker::new(
                replica.cx.config.hold_ms > 0,
                now_ms,
            ),
        }
    }

    /// Returns the leader's epoch once a quorum has synchronized with it.
    pub fn established_epoch(&self) -> Option<i64> {
        self.serves().then_some(self.epoch)
    }

    fn serves(&self) -> bool {
        self.phase == LeaderPhase::Serving
    }

    pub fn is_idle(&self, pipeline: &CommitPipeline) -> bool {
        !self.serves() || (pipeline.pending().is_empty() && self.syncs.is_empty())
    }

    pub fn deadline_ms(&self, peers: &PeerState) -> i64 {
        let rollover_ms =
            self.rollover.as_ref().map_or(i64::MAX, rollover::EpochRollover::deadline_ms);
        let timers_ms = self.clock.deadline_ms().min(self.round_due_ms(peers));
        timers_ms.min(self.deadlines.earliest_ms()).min(rollover_ms)
    }

    pub fn status(&self, peers: &PeerState) -> LeadingStatus {
        let serving = self.learners.values().filter(|learner| learner.serves());
        let followers = serving.clone().filter(|learner| !learner.observer);
        let voters = followers
            .clone()
            .filter(|learner| peers.known().committed.is_voter(learner.sid))
            .count();
        LeadingStatus {
            epoch: self.epoch,
            learners: self.learners.len(),
            synced_followers: voters,
            synced_observers: serving.filter(|learner| learner.observer).count(),
            synced_non_voting: followers.count() - voters,
            pending_syncs: self.syncs.len(),
            lacks_quorum: self.lacks_quorum(peers),
        }
    }

    fn lacks_quorum(&self, peers: &PeerState) -> bool {
        !peers.electorate().is_quorum(&self.ids_with_leader(LearnerHandler::acknowledges))
    }

    pub fn zab_phase(&self) -> ZabPhase {
        match self.phase {
            LeaderPhase::Serving => ZabPhase::Broadcast,
            LeaderPhase::Synchronizing => ZabPhase::Synchronization,
            _ => ZabPhase::Discovery,
        }
    }

    pub fn learner_statuses(&self) -> Vec<LearnerStatus> {
        self.learners
            .iter()
            .filter(|(_, learner)| learner.stage != LearnerStage::Connected)
            .map(|(peer, learner)| learner.status(*peer))
            .collect()
    }

    pub fn reset_observer_counts(&mut self) {
        for observer in self.learners.values_mut().filter(|learner| learner.observer) {
            observer.traffic.reset_counts();
        }
    }

    /// Returns the learner on connection `peer`, which must be open.
    fn learner_mut(&mut self, peer: PeerId) -> &mut LearnerHandler {
        self.learners.get_mut(&peer).expect("every open connection has a learner")
    }

    fn peers_where(&self, predicate: impl Fn(&LearnerHandler) -> bool) -> Vec<PeerId> {
        self.learners
            .iter()
            .filter(|(_, learner)| predicate(learner))
            .map(|(peer, _)| *peer)
            .collect()
    }

    /// Returns the IDs of the leader and of the learners that match `predicate`.
    fn ids_with_leader(&self, predicate: impl Fn(&LearnerHandler) -> bool) -> BTreeSet<Sid> {
        self.learners
            .values()
            .filter(|learner| predicate(learner))
            .map(|learner| learner.sid)
            .chain([self.me])
            .collect()
    }

    pub fn add_learner(&mut self, limits: QuorumTimeouts, peer: PeerId, now_ms: i64) {
        let ticks = limits.join_ms() / limits.tick_ms;
        self.learners.insert(peer, LearnerHandler::new(self.clock.tick() + ticks, now_ms));
    }

    fn drop_learner(&mut self, replica: &mut RoleContext, peer: PeerId, reason: &str) {
        replica.peers.close(&mut replica.cx, peer, Some(reason));
        self.on_learner_gone(replica, peer);
    }

    pub fn on_learner_gone(&mut self, replica: &mut RoleContext, peer: PeerId) {
        if replica.pipeline.snapshot_receiver() == Some(peer) {
            replica.pipeline.end_sending();
        }
        let had_quorum = self.has_quorum_connected(replica);
        self.learners.remove(&peer);
        if had_quorum && !self.serves() && !self.has_quorum_connected(replica) {
            self.deadlines.on_quorum_lost(replica);
        }

        self.syncs.remove_learner(peer);
        self.pin_txn_cache(replica.peers);
        self.synchronize_waiting(replica);
    }

    /// Handles a timer tick or the completion of a disk or network operation.
    pub fn on_progress(&mut self, replica: &mut RoleContext, event: &Event<'_>) -> RoleResult {
        match *event {
            Event::Durable { .. } => {
                self.commit(replica)?;
                self.continue_rollover(replica);
                self.drop_outpaced_receiver(replica);
            }
            Event::Tick => return self.on_tick(replica),
            Event::EpochsSaved { .. } if self.serves() => self.on_rollover_saved(replica),
            Event::EpochsSaved { .. } => return self.on_epochs_saved(replica),
            Event::SnapshotSlice { .. } => self.on_snapshot_slice(replica),
            Event::SnapshotOverdue => self.on_snapshot_overdue(replica),
            Event::PeerDrained { peer } => self.on_drained(replica, peer),
            Event::LogRead { peer, after, chunk } => self.on_log_read(replica, peer, after, chunk),
            _ => {}
        }
        Ok(())
    }

    /// Handles the bytes that have arrived in a learner's inbox.
    pub fn on_bytes(&mut self, replica: &mut RoleContext, peer: PeerId) -> RoleResult {
        // On a slow link, a single forwarded write can take longer to arrive than the learner's
        // timeout, so a partial packet also extends the timeout.
        if self.learners.get(&peer).is_some_and(LearnerHandler::serves) {
            self.extend_timeout(replica.peers.limits, peer);
        }
        self.process_packets(replica, peer)?;
        // Acknowledgments often arrive in batches, so commit once for the whole batch.
        if self.commits.take_new_acks() {
            self.commit(replica)?;
            self.continue_rollover(replica);
        }
        Ok(())
    }

    fn process_packets(&mut self, replica: &mut RoleContext, peer: PeerId) -> RoleResult {
        let Some(bytes) = replica.peers.inbox.get_mut(&peer).map(std::mem::take) else {
            return Ok(());
        };

        let mut used = 0;
        while self.learners.contains_key(&peer) {
            let Some(decoded) = QuorumPacket::decode_prefix(&bytes[used..]).transpose() else {
                break;
            };
            let handled = decoded.map_err(PacketError::from).and_then(|(packet, length)| {
                used += length;
                self.on_packet(replica, peer, &packet)
            });
            match handled {
                Ok(()) => {}
                Err(PacketError::Close(reason)) => self.drop_learner(replica, peer, &reason),
                Err(PacketError::Leave(leave)) => return Err(leave),
            }
        }

        replica.peers.restore_inbox(peer, bytes, used);
        Ok(())
    }

    fn on_packet(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        self.extend_timeout(replica.peers.limits, peer);
        let learner = self.learner_mut(peer);
        learner.pings.on_packet(replica.now_ms());
        learner.traffic.count_packet(replica.cx.now.wall_ms);
        replica.cx.metrics.counts.revalidations += u64::from(packet.kind == kind::REVALIDATE);

        match (learner.stage, packet.kind) {
            (LearnerStage::Connected, kind::FOLLOWERINFO | kind::OBSERVERINFO) => {
                self.on_introduction(replica, peer, packet)
            }
            (LearnerStage::EpochSent, kind::MESSAGE) => self.on_keys_reported(
                replica,
                peer,
                ExtensionMessage::decode(packet.data.unwrap_or_default())?,
            ),
            (LearnerStage::EpochSent, kind::ACKEPOCH) => self.on_promise(replica, peer, packet),
            (LearnerStage::Offered, kind::ACK) => Ok(self.on_synced(replica, peer, packet.zxid)?),
            (stage, kind::PING) if stage >= LearnerStage::Promised && !learner.serves() => {
                // A waiting learner answers the leader's pings. Any other learner reports progress.
                learner.has_sync_progress |= !stage.awaits_leader();
                Ok(())
            }
            (LearnerStage::Serving, kind::ACKEPOCH) => self.on_rollover_ack(replica, peer, packet),
            (LearnerStage::Serving, kind::ACK) if self.is_epoch_ack(packet.zxid) => {
                self.on_rollover_ack(replica, peer, packet)
            }
            (LearnerStage::Serving | LearnerStage::Synced, kind::ACK) => {
                self.on_ack(replica, peer, packet.zxid)
            }
            // A reply without a session list answers a ping that was sent before UPTODATE, so it
            // must not confirm a round.
            (LearnerStage::Serving, kind::PING) if packet.data.is_none() => Ok(()),
            (LearnerStage::Serving, kind::PING) => self.on_ping_reply(replica, peer, packet),
            (LearnerStage::Serving, kind::REQUEST) => self.on_request(replica, peer, packet),
            (LearnerStage::Serving, kind::REVALIDATE) => self.on_revalidate(replica, peer, packet),
            (LearnerStage::Serving, kind::MESSAGE) => self.on_message(
                replica,
                peer,
                ExtensionMessage::decode(packet.data.unwrap_or_default())?,
            ),
            (stage, kind) => {
                refuse(format!("unexpected packet {kind} from a learner in stage {stage:?}"))
            }
        }
    }

    fn on_message(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        message: ExtensionMessage,
    ) -> PacketResult {
        match message {
            ExtensionMessage::ConfiguredMembership(text, status) => {
                let version = replica.peers.known().committed.version;
                let members = membership::parse(text.as_bytes())?;
                self.learner_mut(peer).file =
                    file_edits::ReportedMembership::new(members, status, version);
            }
            ExtensionMessage::Command(number, order) => {
                self.on_command(replica, &order, |replica, answer| {
                    replica.cx.send_message(peer, &ExtensionMessage::CommandResult(number, answer));
                })?
            }
            ExtensionMessage::Compared(compared, may_repair) => {
                self.on_compared(peer, compared, may_repair)
            }
            ExtensionMessage::Active(at_ms, sessions) => {
                self.on_active(replica, peer, at_ms, sessions)
            }
            ExtensionMessage::KeyProgress(progress) => {
                self.on_key_progress(replica, peer, &progress)
            }
            _ => return refuse("the learner sent a message that only a leader may send"),
        }
        Ok(())
    }
}
