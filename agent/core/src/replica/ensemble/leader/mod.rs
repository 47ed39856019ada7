//! The leader. Discovery chooses an epoch that a quorum promises to follow, synchronisation brings a
//! quorum to the leader's history, and broadcast commits what a quorum has on disk.

mod follower;
mod pings;
mod admit;
mod lineage;
mod discovery;
mod bring_up;
mod from_log;
mod broadcast;
mod reconfig;
mod orders;
mod digests;
mod requests;
mod resumes;
mod rollover;
mod upstream;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_wire::Zxid;

use super::host::{Host, PacketResult, RoleResult, Stop, refuse};
use super::membership;
use super::peers::{Limits, Peers};
use super::report::{LearnerStatus, ZabPhase};
use crate::event::Event;
use crate::ids::PeerId;
use crate::members::Sid;
use crate::replica::pipeline::Pipeline;
use crate::zab::message::Message;
use crate::zab::packet::{Packet, kind};

use follower::{Follower, Stage};
use requests::SyncFrom;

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
    /// Learners are brought to the leader's history.
    Synchronizing,
    Serving,
}

#[derive(Debug)]
pub struct Leader {
    me: Sid,
    /// It only moves forward.
    phase: Phase,
    /// When the leader gives up if the phase has not ended.
    phase_due_ms: i64,
    /// When it gives up because a voter that its quorum needs has left. `None` in `Serving`.
    deserted_due_ms: Option<i64>,
    /// During discovery: the smallest epoch above all that were reported.
    epoch: i64,
    quorums: discovery::Quorums,
    /// One entry for each connection in [`Peers::inbox`].
    learners: BTreeMap<PeerId, Follower>,
    clock: pings::Clock,
    /// The round of the newest pings.
    round: u64,
    /// Syncs that wait for a round of pings, oldest first.
    syncs: VecDeque<requests::Sync>,
    /// Acknowledgements have arrived since the last commit. False between steps.
    has_new_acks: bool,
    /// Nothing more is committed until a quorum has this txn: see [`Leader::propose_barrier`].
    barrier: Zxid,
    /// The log on disk could not be read after this txn.
    unreadable: Zxid,
    /// The change to the next epoch, while it runs. Only in `Serving`.
    rollover: Option<rollover::Rollover>,
    /// The learners that have come with empty disks.
    empty: BTreeSet<Sid>,
    /// The last txn at the election, if empty voters were a part of its quorum and no warning is out yet.
    elected_by_empty: Option<Zxid>,
    /// When the next learner may be ordered to repair itself.
    next_repair_ms: i64,
    /// Learners rely on it, so it does not change with the settings.
    logs_resumes: bool,
    /// Oldest first.
    revalidations: VecDeque<resumes::Revalidation>,
    /// The first connection of each learner that may hold its clients.
    first_peers: BTreeMap<Sid, PeerId>,
    /// When a ping was sent that a quorum has answered.
    last_confirmed_ms: i64,
}

/// The leader, borrowed by the pipeline and the clients.
pub struct Leading<'a> {
    pub leader: &'a mut Leader,
    pub peers: &'a mut Peers,
}

/// A leader's figures, for operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeadingStatus {
    /// Its epoch.
    pub epoch: i64,
    /// Connected learners.
    pub learners: usize,
    /// Voters that are up to date.
    pub synced_followers: usize,
    /// Observers that are up to date.
    pub synced_observers: usize,
    /// Followers without a vote that are up to date.
    pub synced_non_voting: usize,
    /// Syncs that wait for a quorum.
    pub pending_syncs: usize,
}

impl Leader {
    /// The epoch, once a quorum has the history.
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
        let rollover_ms = self.rollover.as_ref().map_or(i64::MAX, |rollover| rollover.due_ms);
        let gives_up_ms = self.phase_due_ms.min(self.deserted_due_ms.unwrap_or(i64::MAX));
        self.clock.deadline_ms().min(gives_up_ms).min(rollover_ms)
    }

    pub fn status(&self, peers: &Peers) -> LeadingStatus {
        let serving = self.learners.values().filter(|f| f.serves());
        let followers = serving.clone().filter(|f| !f.observer);
        let voters = followers.clone().filter(|f| peers.known().committed.is_voter(f.sid)).count();
        LeadingStatus {
            epoch: self.epoch,
            learners: self.learners.len(),
            synced_followers: voters,
            synced_observers: serving.filter(|f| f.observer).count(),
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
        let known = self.learners.iter().filter(|(_, f)| f.stage != Stage::Connected);
        let status = |(peer, f): (&PeerId, &Follower)| LearnerStatus {
            sid: f.sid,
            peer: *peer,
            observer: f.observer,
            serves: f.serves(),
            has: f.acked.max(f.position),
            owes_since_ms: f.lag.map(|(_, sent_ms)| sent_ms),
            since_ms: f.since_ms.unwrap_or(0),
            packets: f.packets,
            requests: f.requests,
        };
        known.map(status).collect()
    }

    pub fn reset_observer_counts(&mut self) {
        for observer in self.learners.values_mut().filter(|f| f.observer) {
            (observer.packets, observer.requests) = (0, 0);
        }
    }

    /// The learner of a connection that is known to be open.
    fn follower(&mut self, peer: PeerId) -> &mut Follower {
        self.learners.get_mut(&peer).expect("a learner stays until its connection ends")
    }

    fn peers_where(&self, wanted: impl Fn(&Follower) -> bool) -> Vec<PeerId> {
        self.learners.iter().filter(|(_, f)| wanted(f)).map(|(peer, _)| *peer).collect()
    }

    /// The ids of these learners and of the leader.
    fn with_leader(&self, wanted: impl Fn(&Follower) -> bool) -> BTreeSet<Sid> {
        self.learners.values().filter(|f| wanted(f)).map(|f| f.sid).chain([self.me]).collect()
    }

    pub fn add_learner(&mut self, limits: Limits, peer: PeerId, now_ms: i64) {
        let ticks = (limits.init_ms + limits.sync_ms) / limits.tick_ms;
        self.learners.insert(peer, Follower::new(self.clock.tick() + ticks, now_ms));
    }

    /// Gives a learner `syncLimit` ticks from now. Until it serves, it keeps the rest of `initLimit`.
    fn extend_time(&mut self, limits: Limits, peer: PeerId) {
        let due = self.clock.tick() + limits.sync_ms / limits.tick_ms;
        let follower = self.follower(peer);
        follower.tick_due = if follower.serves() { due } else { follower.tick_due.max(due) };
    }

    fn drop_learner(&mut self, host: &mut Host, peer: PeerId, why: &str) {
        host.peers.close(&mut host.cx, peer, Some(why));
        self.on_learner_gone(host, peer);
    }

    pub fn on_learner_gone(&mut self, host: &mut Host, peer: PeerId) {
        if host.pipeline.database_receiver() == Some(peer) {
            host.pipeline.end_sending();
        }
        let had_quorum = self.has_quorum_connected(host);
        self.learners.remove(&peer);
        if had_quorum && !self.serves() && !self.has_quorum_connected(host) {
            let wait_ms = discovery::DESERTED_MS << host.peers.attempts.desertions.min(16);
            self.deserted_due_ms = Some(host.now_ms() + wait_ms);
        }
        self.syncs.retain(|sync| sync.from != SyncFrom::Learner(peer));
        self.pin_history(host.peers);
        self.bring_up_waiting(host);
    }

    /// Time has passed, or the disk or the network has finished something.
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

    /// Bytes of a learner have arrived in its inbox.
    pub fn on_bytes(&mut self, host: &mut Host, peer: PeerId) -> RoleResult {
        // On a slow line a forwarded write may take longer than a learner may be silent.
        if self.learners.get(&peer).is_some_and(Follower::serves) {
            self.extend_time(host.peers.limits, peer);
        }
        self.take_packets(host, peer)?;
        // Many acknowledgements arrive together, and one commit serves them all.
        if std::mem::take(&mut self.has_new_acks) {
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
            let Some(cut) = Packet::cut(&bytes[used..]).transpose() else { break };
            let handled = cut.map_err(Stop::from).and_then(|(packet, length)| {
                used += length;
                self.on_packet(host, peer, &packet)
            });
            match handled {
                Ok(()) => {}
                Err(Stop::Close(why)) => self.drop_learner(host, peer, &why),
                Err(Stop::Leave(leave)) => return Err(leave),
            }
        }
        host.peers.keep_rest(peer, bytes, used);
        Ok(())
    }

    fn on_packet(&mut self, host: &mut Host, peer: PeerId, packet: &Packet<'_>) -> PacketResult {
        self.extend_time(host.peers.limits, peer);
        let follower = self.follower(peer);
        follower.heard_ms = host.now_ms();
        follower.since_ms.get_or_insert(host.cx.now.wall_ms);
        follower.packets += 1;
        host.cx.measures.counts.revalidations += u64::from(packet.kind == kind::REVALIDATE);
        match (follower.stage, packet.kind) {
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
            (stage, kind) => refuse(format!("packet {kind} of a learner that is {stage:?}")),
        }
    }

    fn on_message(&mut self, host: &mut Host, peer: PeerId, message: Message) -> PacketResult {
        match message {
            Message::File(text, has_edit) => {
                let (follower, file) = (self.follower(peer), membership::parse(text.as_bytes())?);
                (follower.file, follower.has_edit) = (Some(file), has_edit);
            }
            Message::Order(number, order) => self.on_order(host, &order, |host, answer| {
                host.cx.send_message(peer, &Message::Answer(number, answer));
            })?,
            Message::Compared(compared, may_repair) => self.on_compared(peer, compared, may_repair),
            Message::Active(at_ms, sessions) => self.on_active(host, peer, at_ms, sessions),
            _ => return refuse("a learner sends a message of leaders"),
        }
        Ok(())
    }
}
