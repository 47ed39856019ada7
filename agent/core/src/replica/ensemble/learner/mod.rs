//! The learner's side of the quorum protocol.
//!
//! A learner is a follower or an observer. An observer only receives committed transactions and
//! does not acknowledge them.
//!
//! Safety depends on the order of disk writes. The accepted epoch must be durable before ACKEPOCH
//! is sent. The history and then the current epoch must be durable before NEWLEADER is
//! acknowledged. Each transaction must be durable before its ACK is sent.

mod timeout;
mod proposal;
mod syncs;
mod requests;
mod catch_up;
mod discovery;
mod messages;
mod broadcast;
mod rollover;

use zk_wire::Zxid;

use super::context::{PacketError, PacketResult, RoleContext, RoleResult, leave, refuse};
use super::leader_silence::SilentLeader;
use super::peers::{PeerState, QuorumTimeouts};
use super::report::ZabPhase;
use crate::event::Event;
use crate::ids::PeerId;
use crate::members::Sid;
use crate::replica::clients::ClientEventContext;
use crate::zab::message::{ExtensionMessage, JoinTerms};
use crate::zab::packet::{QuorumPacket, kind};
use crate::zab::snapshot_stream::SnapshotReceiver;

use rollover::LearnerRollover;

#[derive(Debug)]
enum LearnerPhase {
    Dialing,
    /// The learner has sent its ID and is waiting for the leader's epoch.
    Introduced,
    /// The learner is storing the new epoch as its accepted epoch.
    Promising,
    /// The learner has sent ACKEPOCH and is waiting for DIFF, TRUNC or SNAP.
    Promised,
    /// The learner is receiving a snapshot as of this zxid.
    Receiving(Box<SnapshotReceiver>, Zxid),
    /// The shell is truncating the log to this zxid and reloading the state.
    Truncating(Zxid),
    /// The learner is receiving the transactions that it lacks.
    Syncing,
    /// The learner has received NEWLEADER and is waiting for the history to reach the disk.
    Flushing,
    /// The learner is storing the new epoch as its current epoch.
    Entering,
    /// The learner has acknowledged NEWLEADER and is waiting for UPTODATE.
    Offered,
    /// The learner is serving clients, possibly during a rollover to the next epoch.
    Serving(Option<LearnerRollover>),
}

impl LearnerPhase {
    /// Describes the phase for log messages, in a form that can follow "while this server was".
    fn description(&self) -> &'static str {
        match self {
            LearnerPhase::Dialing => "connecting",
            LearnerPhase::Introduced => "waiting for the new epoch",
            LearnerPhase::Promising => "storing the new epoch",
            LearnerPhase::Promised => "waiting to synchronize",
            LearnerPhase::Receiving(..) => "receiving a snapshot",
            LearnerPhase::Truncating(_) => "truncating its log",
            LearnerPhase::Syncing => "receiving transactions",
            LearnerPhase::Flushing => "writing transactions to disk",
            LearnerPhase::Entering => "entering the epoch",
            LearnerPhase::Offered => "waiting to serve",
            LearnerPhase::Serving(_) => "serving",
        }
    }

    /// Returns whether the leader's next packets depend on a disk operation that is still in
    /// progress.
    fn waits_for_disk(&self) -> bool {
        match self {
            LearnerPhase::Promising | LearnerPhase::Truncating(_) => true,
            LearnerPhase::Serving(Some(rollover)) => {
                !matches!(rollover, LearnerRollover::Promised(_))
            }
            _ => false,
        }
    }
}

#[derive(Debug)]
pub struct Learner {
    leader: Sid,
    /// The connection to the leader.
    peer: PeerId,
    observer: bool,
    phase: LearnerPhase,
    /// The leader's epoch, or -1 until it is known.
    epoch: i64,
    /// Whether the leader logs every session resume.
    logs_resumes: bool,
    /// The leader's reply to this server's claim, or `None` if the leader runs ZooKeeper.
    terms: Option<JoinTerms>,
    /// Whether the local files may contain a different history, and must be set aside when a
    /// snapshot replaces them.
    sets_aside: bool,
    dialing: discovery::LeaderDialState,
    timeout: timeout::LeaderTimeout,
    catch_up: catch_up::CatchUpState,
    broadcast: broadcast::BroadcastState,
    requests: requests::ForwardedRequests,
    confirmation: requests::LeaderConfirmation,
    repair: messages::RepairProgress,
}

/// The handle through which the client layer calls the learner.
pub struct LearnerHandle<'a> {
    pub learner: &'a mut Learner,
    pub peers: &'a mut PeerState,
}

impl Learner {
    pub fn new(replica: &mut RoleContext, leader: Sid, designated: bool) -> Learner {
        let now_ms = replica.now_ms();
        Learner {
            leader,
            peer: replica.peers.allocate_peer_id(),
            observer: replica.peers.members.is_observer(),
            phase: LearnerPhase::Dialing,
            epoch: -1,
            logs_resumes: false,
            terms: None,
            sets_aside: false,
            dialing: discovery::LeaderDialState::new(replica, designated),
            timeout: timeout::LeaderTimeout::new(now_ms, replica.peers.limits.init_ms),
            catch_up: catch_up::CatchUpState::new(),
            broadcast: broadcast::BroadcastState::default(),
            requests: requests::ForwardedRequests::default(),
            confirmation: requests::LeaderConfirmation::new(now_ms),
            repair: messages::RepairProgress::default(),
        }
    }

    pub fn peer(&self) -> PeerId {
        self.peer
    }

    pub fn leader(&self) -> Sid {
        self.leader
    }

    pub fn zab_phase(&self) -> ZabPhase {
        match self.phase {
            LearnerPhase::Dialing | LearnerPhase::Introduced | LearnerPhase::Promising => {
                ZabPhase::Discovery
            }
            LearnerPhase::Serving(_) => ZabPhase::Broadcast,
            _ => ZabPhase::Synchronization,
        }
    }

    pub fn is_observer(&self) -> bool {
        self.observer
    }

    /// Ends the role if this server has changed between follower and observer. It has to reconnect,
    /// because the leader only learns the role from the first packet.
    fn check_role(&self, replica: &RoleContext) -> PacketResult {
        if replica.peers.members.is_observer() != self.observer {
            leave("the new membership has changed this server's role")?;
        }
        Ok(())
    }

    /// Returns whether this server has a prefix of the leader's history and is receiving the rest.
    pub fn is_catching_up(&self) -> bool {
        matches!(
            self.phase,
            LearnerPhase::Syncing
                | LearnerPhase::Flushing
                | LearnerPhase::Entering
                | LearnerPhase::Offered
        )
    }

    pub fn serves(&self) -> bool {
        matches!(self.phase, LearnerPhase::Serving(_))
    }

    pub fn is_idle(&self) -> bool {
        !self.serves() || self.broadcast.is_draining() || self.requests.is_empty()
    }

    pub fn deadline_ms(&self) -> i64 {
        self.timeout.deadline_ms().min(self.dialing.deadline_ms())
    }

    /// Returns whether the leader runs zk-agent. This is false until its epoch is known.
    pub fn leader_runs_agent(&self) -> bool {
        self.terms.is_some()
    }

    /// Restarts the timeout for hearing from the leader.
    fn restart_timeout(&mut self, replica: &RoleContext) {
        let QuorumTimeouts { init_ms, sync_ms, .. } = replica.peers.limits;
        let silence_ms = replica.peers.voting.leader_silence.limit_ms(self.epoch, replica.now_ms());
        let serving_ms = if self.leader_runs_agent() { silence_ms } else { sync_ms };
        let timeout_ms = if self.serves() { serving_ms } else { init_ms };
        self.timeout.restart(replica.now_ms(), timeout_ms);
    }

    fn apply(&mut self, replica: &mut RoleContext) {
        let upstream = &mut LearnerHandle { learner: self, peers: replica.peers };
        let server =
            &mut ClientEventContext { cx: &mut replica.cx, pipeline: replica.pipeline, upstream };
        replica.clients.apply_committed(server);
    }

    /// Handles a timer tick or the completion of a disk operation.
    pub fn on_progress(&mut self, replica: &mut RoleContext, event: &Event<'_>) -> RoleResult {
        match event {
            Event::Durable { .. } => self.on_durable(replica),
            Event::Tick => return self.on_tick(replica),
            Event::EpochsSaved { .. } => return self.on_epochs_saved(replica),
            Event::StateReloaded { .. } => return self.on_truncated(replica),
            Event::SnapshotSlice { .. } => self.report_snapshot_progress(replica),
            Event::SnapshotTaken { .. } => self.on_snapshot_written(replica),
            _ => {}
        }
        Ok(())
    }

    fn on_tick(&mut self, replica: &mut RoleContext) -> RoleResult {
        let now_ms = replica.now_ms();
        if self.serves() {
            self.timeout.extend_if_stalled(now_ms);
        }
        if now_ms >= self.timeout.deadline_ms() {
            self.record_silent_leader(replica);
            if !self.serves() && !matches!(self.phase, LearnerPhase::Dialing) {
                replica.peers.attempts.stalled_phase = Some(self.phase.description());
            }
            return leave(format!(
                "the leader stopped responding while this server was {}",
                self.phase.description()
            ));
        }
        self.dial_again_if_due(replica)
    }

    fn record_silent_leader(&self, replica: &mut RoleContext) {
        let voting = &mut replica.peers.voting;
        let Some(process_id) = voting.probes.admitted_process(self.leader) else { return };
        let timeouts_ms = replica.pipeline.sessions().iter().map(|(_, timeout_ms)| timeout_ms);
        voting.leader_silence.on_timeout(SilentLeader {
            process_id,
            epoch: self.epoch,
            silent_since_ms: self.timeout.started_ms(),
            session_timeout_ms: timeouts_ms.max().unwrap_or(0).into(),
        });
    }

    fn on_epochs_saved(&mut self, replica: &mut RoleContext) -> RoleResult {
        match self.phase {
            LearnerPhase::Promising => self.promise(replica, replica.peers.epochs.saved.current),
            LearnerPhase::Serving(rollover) => self.on_rollover_saved(replica, rollover),
            LearnerPhase::Entering => {
                self.on_entered(replica);
                return Ok(());
            }
            _ => return Ok(()),
        }
        self.process_packets(replica)
    }

    /// Handles bytes from the leader. A partial packet also restarts the timeout, because on a slow
    /// link a single packet can take longer than the timeout to arrive.
    pub fn on_bytes(&mut self, replica: &mut RoleContext) -> RoleResult {
        if !self.phase.waits_for_disk() {
            self.restart_timeout(replica);
        }
        self.report_transfer_progress(replica);
        self.process_packets(replica)
    }

    /// Handles the buffered bytes from the leader until they run out or the learner must wait for
    /// its disk.
    pub fn process_packets(&mut self, replica: &mut RoleContext) -> RoleResult {
        let Some(bytes) = replica.peers.inbox.get_mut(&self.peer).map(std::mem::take) else {
            return Ok(());
        };

        let mut used = 0;
        while used < bytes.len() && !self.phase.waits_for_disk() {
            let result = self.process_next(replica, &bytes[used..]);
            if result.is_err() {
                self.apply_new_commits(replica);
            }
            match result {
                Ok(Some(length)) => used += length,
                Ok(None) => break,
                Err(PacketError::Close(reason)) => {
                    replica.peers.close(&mut replica.cx, self.peer, Some(&reason));
                    return self.on_leader_gone(replica);
                }
                Err(PacketError::Leave(leave)) => return Err(leave),
            }
        }

        self.apply_new_commits(replica);
        replica.peers.restore_inbox(self.peer, bytes, used);
        Ok(())
    }

    /// Handles one packet or a part of a snapshot. Returns the number of bytes consumed, or `None`
    /// if the packet is incomplete.
    fn process_next(
        &mut self,
        replica: &mut RoleContext,
        bytes: &[u8],
    ) -> Result<Option<usize>, PacketError> {
        if matches!(self.phase, LearnerPhase::Receiving(..)) {
            self.restart_timeout(replica);
            return Ok(Some(self.on_snapshot_bytes(replica, bytes)?));
        }

        let Some((packet, length)) = QuorumPacket::decode_prefix(bytes)? else { return Ok(None) };
        self.restart_timeout(replica);
        self.timeout.on_packet();
        if packet.kind != kind::COMMIT {
            self.apply_new_commits(replica);
        }
        self.on_packet(replica, &packet)?;
        Ok(Some(length))
    }

    fn on_packet(&mut self, replica: &mut RoleContext, packet: &QuorumPacket<'_>) -> PacketResult {
        let is_syncing = self.is_catching_up();
        match (&self.phase, packet.kind) {
            (LearnerPhase::Serving(_), _) => self.on_broadcast(replica, packet),
            (LearnerPhase::Introduced, kind::LEADERINFO) => self.on_epoch(replica, packet),
            (LearnerPhase::Promised, kind::DIFF | kind::TRUNC | kind::SNAP) => {
                self.on_sync_start(replica, packet)
            }
            (_, kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE) if is_syncing => {
                self.on_sync_proposal(replica, packet)
            }
            (_, kind::COMMIT | kind::COMMITANDACTIVATE) if is_syncing => {
                self.on_commit(replica, packet)
            }
            (_, kind::MESSAGE) if is_syncing => {
                match ExtensionMessage::decode(packet.data.unwrap_or_default())? {
                    message @ ExtensionMessage::SessionKeys(..) => {
                        self.on_message(replica, message)
                    }
                    _ => refuse("the leader sent an unexpected message during synchronization"),
                }
            }
            (LearnerPhase::Syncing, kind::NEWLEADER) => self.on_new_leader(replica, packet),
            (LearnerPhase::Offered, kind::UPTODATE) => self.on_up_to_date(replica),
            (LearnerPhase::Promised | LearnerPhase::Offered, kind::PING)
                if self.leader_runs_agent() =>
            {
                // The leader is keeping this server waiting, and checks that it is still running.
                replica.cx.send_packet(self.peer, kind::PING, packet.zxid, None);
                Ok(())
            }
            (_, kind::PING) => Ok(()),
            (phase, kind) => refuse(format!(
                "unexpected packet {kind} from the leader while this server was {}",
                phase.description()
            )),
        }
    }
}
