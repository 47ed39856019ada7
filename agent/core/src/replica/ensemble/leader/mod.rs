//! The leader's side of the quorum protocol.
//!
//! A leader goes through three phases. In discovery, it chooses an epoch that a quorum promises to
//! follow. In synchronization, it sends its history to a quorum. In broadcast, it commits each
//! transaction once a quorum has it on disk.
//!
//! Each submodule implements one feature and owns that feature's state.

mod learner_handler;
mod pings;
mod admission;
mod lineage;
mod discovery;
mod synchronize;
mod sync_from_log;
mod broadcast;
mod reconfig;
mod commands;
mod digests;
mod requests;
mod resumes;
mod rollover;
mod upstream;

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::Zxid;

use super::context::{Host, PacketResult, RoleResult, Stop, refuse};
use super::membership;
use super::peers::{Limits, Peers};
use super::report::{LearnerStatus, ZabPhase};
use crate::event::Event;
use crate::ids::PeerId;
use crate::members::Sid;
use crate::metrics::Queued;
use crate::provenance::{ServerProcess, Verdict};
use crate::replica::pipeline::Pipeline;
use crate::zab::message::Message;
use crate::zab::packet::{Packet, kind};

use learner_handler::Stage;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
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
    phase: Phase,
    deadlines: discovery::PhaseDeadlines,
    /// The epoch that this server leads. During discovery, it rises to stay above every epoch that
    /// a learner reports.
    epoch: i64,
    quorums: discovery::Quorums,
    /// The state of each connection on the quorum port.
    learners: BTreeMap<PeerId, Follower>,
    clock: pings::Clock,
    syncs: requests::PendingSyncs,
    commits: broadcast::CommitState,
    /// The newest zxid at which a read of the transaction log has failed. Learners at or before
    /// this zxid receive a snapshot instead.
    unreadable: Zxid,
    /// The change to the next epoch, if one is in progress. Only a serving leader has one.
    rollover: Option<rollover::Rollover>,
    empty_disks: lineage::EmptyDiskTracker,
    repairs: digests::RepairPacing,
    resumes: resumes::ResumeTracker,
}

/// The leader's state for one connected follower or observer.
#[derive(Debug)]
pub struct Follower {
    /// The learner's server ID, or a negative number if it has none.
    sid: Sid,
    stage: Stage,
    observer: bool,
    /// Whether a reconfig has turned this follower into an observer. The follower closes the
    /// connection when it learns of the change.
    is_demoted: bool,
    /// The `zab::extension` flags that the learner supports, or 0 if it runs ZooKeeper.
    extensions: u32,
    /// The result of comparing the learner's history with the leader's.
    verdict: Verdict,
    process: ServerProcess,
    /// The version of the learner's active membership when it introduced itself.
    list_version: i64,
    /// The last zxid that the learner has reported or has been sent during synchronization.
    position: Zxid,
    /// The newest epoch that the learner has entered under this leader, or -1.
    entered: i64,
    /// The zxid through which the learner has all transactions on disk.
    acked: Zxid,
    /// An unacknowledged proposal, and the time at which the leader began to wait for it.
    lag: Option<(Zxid, i64)>,
    /// Metrics about the packets that are waiting to be sent to the learner.
    queued: Queued,
    traffic: learner_handler::LearnerTraffic,
    pings: pings::PingState,
    ensemble_id: admission::EnsembleIdState,
    file: commands::ReportedFile,
    digest: digests::DigestCheck,
    resumes: resumes::ResumeState,
}

impl Follower {
    fn new(deadline_tick: i64, now_ms: i64) -> Follower {
        Follower {
            sid: -1,
            stage: Stage::Connected,
            observer: false,
            is_demoted: false,
            extensions: 0,
            verdict: Verdict::Continues,
            process: ServerProcess::default(),
            list_version: 0,
            position: Zxid::NONE,
            entered: -1,
            acked: Zxid::NONE,
            lag: None,
            queued: Queued::default(),
            traffic: learner_handler::LearnerTraffic::default(),
            pings: pings::PingState::new(deadline_tick, now_ms),
            ensemble_id: admission::EnsembleIdState::new(None),
            file: commands::ReportedFile::default(),
            digest: digests::DigestCheck::default(),
            resumes: resumes::ResumeState::default(),
        }
    }
}

/// The handle through which the pipeline and the client layer call the leader.
pub struct Leading<'a> {
    pub leader: &'a mut Leader,
    pub peers: &'a mut Peers,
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
}

impl Leader {
    pub fn new(host: &Host) -> Leader {
        let now_ms = host.now_ms();
        Leader {
            me: host.peers.me,
            phase: Phase::Discovery,
            deadlines: discovery::PhaseDeadlines::new(host),
            epoch: discovery::initial_epoch(host),
            quorums: discovery::Quorums::new(host),
            learners: BTreeMap::new(),
            clock: pings::Clock::new(now_ms),
            syncs: requests::PendingSyncs::default(),
            commits: broadcast::CommitState::new(),
            unreadable: Zxid::NONE,
            rollover: None,
            empty_disks: lineage::EmptyDiskTracker::default(),
            repairs: digests::RepairPacing::new(now_ms),
            resumes: resumes::ResumeTracker::new(host.cx.config.hold_ms > 0, now_ms),
        }
    }

    /// Returns the leader's epoch once a quorum has synchronized with it.
    pub fn established(&self) -> Option<i64> {
        self.serves().then_some(self.epoch)
    }

    fn serves(&self) -> bool {
        self.phase == Phase::Serving
    }

    pub fn is_idle(&self, pipeline: &Pipeline) -> bool {
        !self.serves() || (pipeline.pending().is_empty() && self.syncs.is_empty())
    }

    pub fn deadline_ms(&self) -> i64 {
        let rollover_ms = self.rollover.as_ref().map_or(i64::MAX, rollover::Rollover::deadline_ms);
        self.clock.deadline_ms().min(self.deadlines.earliest_ms()).min(rollover_ms)
    }

    pub fn status(&self, peers: &Peers) -> LeadingStatus {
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
        }
    }

    pub fn zab_phase(&self) -> ZabPhase {
        match self.phase {
            Phase::Serving => ZabPhase::Broadcast,
            Phase::Synchronizing => ZabPhase::Synchronization,
            _ => ZabPhase::Discovery,
        }
    }

    pub fn learner_statuses(&self) -> Vec<LearnerStatus> {
        self.learners
            .iter()
            .filter(|(_, learner)| learner.stage != Stage::Connected)
            .map(|(peer, learner)| learner.status(*peer))
            .collect()
    }

    pub fn reset_observer_counts(&mut self) {
        for observer in self.learners.values_mut().filter(|learner| learner.observer) {
            observer.traffic.reset_counts();
        }
    }

    /// Returns the learner on connection `peer`, which must be open.
    fn follower(&mut self, peer: PeerId) -> &mut Follower {
        self.learners.get_mut(&peer).expect("every open connection has a learner")
    }

    fn peers_where(&self, predicate: impl Fn(&Follower) -> bool) -> Vec<PeerId> {
        self.learners
            .iter()
            .filter(|(_, learner)| predicate(learner))
            .map(|(peer, _)| *peer)
            .collect()
    }

    /// Returns the IDs of the leader and of the learners that match `predicate`.
    fn with_leader(&self, predicate: impl Fn(&Follower) -> bool) -> BTreeSet<Sid> {
        self.learners
            .values()
            .filter(|learner| predicate(learner))
            .map(|learner| learner.sid)
            .chain([self.me])
            .collect()
    }

    pub fn add_learner(&mut self, limits: Limits, peer: PeerId, now_ms: i64) {
        let ticks = (limits.init_ms + limits.sync_ms) / limits.tick_ms;
        self.learners.insert(peer, Follower::new(self.clock.tick() + ticks, now_ms));
    }

    fn drop_learner(&mut self, host: &mut Host, peer: PeerId, reason: &str) {
        host.peers.close(&mut host.cx, peer, Some(reason));
        self.on_learner_gone(host, peer);
    }

    pub fn on_learner_gone(&mut self, host: &mut Host, peer: PeerId) {
        if host.pipeline.database_receiver() == Some(peer) {
            host.pipeline.end_sending();
        }
        let had_quorum = self.has_quorum_connected(host);
        self.learners.remove(&peer);
        if had_quorum && !self.serves() && !self.has_quorum_connected(host) {
            self.deadlines.on_quorum_lost(host);
        }

        self.syncs.remove_learner(peer);
        self.pin_history(host.peers);
        self.bring_up_waiting(host);
    }

    /// Handles a timer tick or the completion of a disk or network operation.
    pub fn on_progress(&mut self, host: &mut Host, event: &Event<'_>) -> RoleResult {
        match *event {
            Event::Durable { .. } => {
                self.commit(host)?;
                self.continue_rollover(host);
            }
            Event::Tick => return self.on_tick(host),
            Event::EpochsSaved { .. } if self.serves() => self.on_rollover_saved(host),
            Event::EpochsSaved { .. } => return self.on_epochs_saved(host),
            Event::PeerDrained { peer } => self.on_drained(host, peer),
            Event::LogRead { peer, after, piece } => self.on_log_read(host, peer, after, piece),
            _ => {}
        }
        Ok(())
    }

    /// Handles the bytes that have arrived in a learner's inbox.
    pub fn on_bytes(&mut self, host: &mut Host, peer: PeerId) -> RoleResult {
        // On a slow link, a single forwarded write can take longer to arrive than the learner's
        // timeout, so a partial packet also extends the timeout.
        if self.learners.get(&peer).is_some_and(Follower::serves) {
            self.extend_time(host.peers.limits, peer);
        }
        self.take_packets(host, peer)?;
        // Acknowledgments often arrive in batches, so commit once for the whole batch.
        if self.commits.take_new_acks() {
            self.commit(host)?;
            self.continue_rollover(host);
        }
        Ok(())
    }

    fn take_packets(&mut self, host: &mut Host, peer: PeerId) -> RoleResult {
        let Some(bytes) = host.peers.inbox.get_mut(&peer).map(std::mem::take) else {
            return Ok(());
        };

        let mut used = 0;
        while self.learners.contains_key(&peer) {
            let Some(decoded) = Packet::cut(&bytes[used..]).transpose() else { break };
            let handled = decoded.map_err(Stop::from).and_then(|(packet, length)| {
                used += length;
                self.on_packet(host, peer, &packet)
            });
            match handled {
                Ok(()) => {}
                Err(Stop::Close(reason)) => self.drop_learner(host, peer, &reason),
                Err(Stop::Leave(leave)) => return Err(leave),
            }
        }

        host.peers.keep_rest(peer, bytes, used);
        Ok(())
    }

    fn on_packet(&mut self, host: &mut Host, peer: PeerId, packet: &Packet<'_>) -> PacketResult {
        self.extend_time(host.peers.limits, peer);
        let learner = self.follower(peer);
        learner.pings.on_packet(host.now_ms());
        learner.traffic.count_packet(host.cx.now.wall_ms);
        host.cx.measures.counts.revalidations += u64::from(packet.kind == kind::REVALIDATE);

        match (learner.stage, packet.kind) {
            (Stage::Connected, kind::FOLLOWERINFO | kind::OBSERVERINFO) => {
                self.on_introduction(host, peer, packet)
            }
            (Stage::EpochSent, kind::ACKEPOCH) => self.on_promise(host, peer, packet),
            (Stage::Offered, kind::ACK) => Ok(self.on_synced(host, peer, packet.zxid)?),
            (Stage::Offered | Stage::Synced, kind::PING) => Ok(()),
            (Stage::Serving, kind::ACKEPOCH) => self.on_rollover_ack(host, peer, packet),
            (Stage::Serving, kind::ACK) if self.is_epoch_ack(packet.zxid) => {
                self.on_rollover_ack(host, peer, packet)
            }
            (Stage::Serving | Stage::Synced, kind::ACK) => self.on_ack(host, peer, packet.zxid),
            (Stage::Serving, kind::PING) => self.on_ping_reply(host, peer, packet),
            (Stage::Serving, kind::REQUEST) => self.on_request(host, peer, packet),
            (Stage::Serving, kind::REVALIDATE) => self.on_revalidate(host, peer, packet),
            (Stage::Serving, kind::MESSAGE) => {
                self.on_message(host, peer, Message::decode(packet.data.unwrap_or_default())?)
            }
            (stage, kind) => {
                refuse(format!("unexpected packet {kind} from a learner in stage {stage:?}"))
            }
        }
    }

    fn on_message(&mut self, host: &mut Host, peer: PeerId, message: Message) -> PacketResult {
        match message {
            Message::File(text, has_edit) => {
                let members = membership::parse(text.as_bytes())?;
                self.follower(peer).file = commands::ReportedFile::new(members, has_edit);
            }
            Message::Order(number, order) => self.on_order(host, &order, |host, answer| {
                host.cx.send_message(peer, &Message::Answer(number, answer));
            })?,
            Message::Compared(compared, may_repair) => self.on_compared(peer, compared, may_repair),
            Message::Active(at_ms, sessions) => self.on_active(host, peer, at_ms, sessions),
            _ => return refuse("the learner sent a message that only a leader may send"),
        }
        Ok(())
    }
}
