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
mod requests;
mod catch_up;
mod discovery;
mod messages;
mod broadcast;
mod rollover;

use zk_wire::Zxid;

use super::context::{Host, PacketResult, RoleResult, Stop, leave, refuse};
use super::peers::{Limits, Peers};
use super::report::ZabPhase;
use crate::event::Event;
use crate::ids::PeerId;
use crate::members::Sid;
use crate::replica::clients::ServerContext;
use crate::zab::extension;
use crate::zab::message::Terms;
use crate::zab::packet::{Packet, kind};
use crate::zab::snapshot_stream::Receiver;

use rollover::Rollover;

#[derive(Debug)]
enum Phase {
    Dialing,
    /// The learner has sent its ID and is waiting for the leader's epoch.
    Introduced,
    /// The learner is storing the new epoch as its accepted epoch.
    Promising,
    /// The learner has sent ACKEPOCH and is waiting for DIFF, TRUNC or SNAP.
    Promised,
    /// The learner is receiving a snapshot as of this zxid.
    Receiving(Box<Receiver>, Zxid),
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
    Serving(Option<Rollover>),
}

impl Phase {
    /// Describes the phase for log messages, in a form that can follow "while this server was".
    fn name(&self) -> &'static str {
        match self {
            Phase::Dialing => "connecting",
            Phase::Introduced => "waiting for the new epoch",
            Phase::Promising => "storing the new epoch",
            Phase::Promised => "waiting to synchronize",
            Phase::Receiving(..) => "receiving a snapshot",
            Phase::Truncating(_) => "truncating its log",
            Phase::Syncing => "receiving transactions",
            Phase::Flushing => "writing transactions to disk",
            Phase::Entering => "entering the epoch",
            Phase::Offered => "waiting to serve",
            Phase::Serving(_) => "serving",
        }
    }

    /// Returns whether the leader's next packets depend on a disk operation that is still in
    /// progress.
    fn waits_for_disk(&self) -> bool {
        match self {
            Phase::Promising | Phase::Truncating(_) => true,
            Phase::Serving(Some(rollover)) => !matches!(rollover, Rollover::Promised(_)),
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
    phase: Phase,
    /// The leader's epoch, or -1 until it is known.
    epoch: i64,
    /// The `zab::extension` flags that the leader supports, or 0 if it runs ZooKeeper.
    extensions: u32,
    /// The leader's reply to this server's claim. ZooKeeper and earlier releases do not send one.
    terms: Option<Terms>,
    /// Whether the local files may contain a different history, and must be set aside when a
    /// snapshot replaces them.
    sets_aside: bool,
    dialing: discovery::Dialing,
    timeout: timeout::LeaderTimeout,
    catch_up: catch_up::CatchUp,
    broadcast: broadcast::BroadcastState,
    requests: requests::Requests,
    confirmation: requests::LeaderConfirmation,
    repair: messages::RepairProgress,
}

/// The handle through which the client layer calls the learner.
pub struct Following<'a> {
    pub learner: &'a mut Learner,
    pub peers: &'a mut Peers,
}

impl Learner {
    pub fn new(host: &mut Host, leader: Sid, designated: bool) -> Learner {
        let now_ms = host.now_ms();
        Learner {
            leader,
            peer: host.peers.fresh_peer(),
            observer: host.peers.members.is_observer(),
            phase: Phase::Dialing,
            epoch: -1,
            extensions: 0,
            terms: None,
            sets_aside: false,
            dialing: discovery::Dialing::new(host, designated),
            timeout: timeout::LeaderTimeout::new(now_ms + host.peers.limits.init_ms),
            catch_up: catch_up::CatchUp::new(),
            broadcast: broadcast::BroadcastState::default(),
            requests: requests::Requests::default(),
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
            Phase::Dialing | Phase::Introduced | Phase::Promising => ZabPhase::Discovery,
            Phase::Serving(_) => ZabPhase::Broadcast,
            _ => ZabPhase::Synchronization,
        }
    }

    pub fn is_observer(&self) -> bool {
        self.observer
    }

    /// Ends the role if this server has changed between follower and observer. It has to reconnect,
    /// because the leader only learns the role from the first packet.
    fn check_role(&self, host: &Host) -> PacketResult {
        if host.peers.members.is_observer() != self.observer {
            leave("the new membership has changed this server's role")?;
        }
        Ok(())
    }

    /// Returns whether this server has a prefix of the leader's history and is receiving the rest.
    pub fn is_catching_up(&self) -> bool {
        matches!(self.phase, Phase::Syncing | Phase::Flushing | Phase::Entering | Phase::Offered)
    }

    pub fn serves(&self) -> bool {
        matches!(self.phase, Phase::Serving(_))
    }

    pub fn is_idle(&self) -> bool {
        !self.serves() || self.broadcast.is_draining() || self.requests.is_empty()
    }

    pub fn deadline_ms(&self) -> i64 {
        self.timeout.deadline_ms().min(self.dialing.deadline_ms())
    }

    /// Restarts the timeout for hearing from the leader.
    fn restart_timeout(&mut self, host: &Host) {
        let Limits { init_ms, sync_ms, .. } = host.peers.limits;
        let pings_often = self.extensions & extension::PINGS != 0;
        let serving_ms = if pings_often { sync_ms.min(extension::HUNG_MS) } else { sync_ms };
        let timeout_ms = if self.serves() { serving_ms } else { init_ms };
        self.timeout.set_deadline(host.now_ms() + timeout_ms);
    }

    fn apply(&mut self, host: &mut Host) {
        let upstream = &mut Following { learner: self, peers: host.peers };
        let server = &mut ServerContext { cx: &mut host.cx, pipeline: host.pipeline, upstream };
        host.clients.apply_committed(server);
    }

    /// Handles a timer tick or the completion of a disk operation.
    pub fn on_progress(&mut self, host: &mut Host, event: &Event<'_>) -> RoleResult {
        match event {
            Event::Durable { .. } => self.on_durable(host),
            Event::Tick => return self.on_tick(host),
            Event::EpochsSaved { .. } => return self.on_epochs_saved(host),
            Event::Reloaded { .. } => return self.on_truncated(host),
            Event::SnapshotTaken { .. } => self.on_database_written(host),
            _ => {}
        }
        Ok(())
    }

    fn on_tick(&mut self, host: &mut Host) -> RoleResult {
        let now_ms = host.now_ms();
        if self.serves() {
            self.timeout.extend_if_stalled(now_ms);
        }
        if now_ms >= self.timeout.deadline_ms() {
            return leave(format!(
                "the leader stopped responding while this server was {}",
                self.phase.name()
            ));
        }
        self.dial_again_if_due(host)
    }

    fn on_epochs_saved(&mut self, host: &mut Host) -> RoleResult {
        match self.phase {
            Phase::Promising => self.promise(host, host.peers.epochs.saved.current),
            Phase::Serving(rollover) => self.on_rollover_saved(host, rollover),
            Phase::Entering => {
                self.on_entered(host);
                return Ok(());
            }
            _ => return Ok(()),
        }
        self.take_packets(host)
    }

    /// Handles bytes from the leader. A partial packet also restarts the timeout, because on a slow
    /// link a single packet can take longer than the timeout to arrive.
    pub fn on_bytes(&mut self, host: &mut Host) -> RoleResult {
        if !self.phase.waits_for_disk() {
            self.restart_timeout(host);
        }
        self.take_packets(host)
    }

    /// Handles the buffered bytes from the leader until they run out or the learner must wait for
    /// its disk.
    pub fn take_packets(&mut self, host: &mut Host) -> RoleResult {
        let Some(bytes) = host.peers.inbox.get_mut(&self.peer).map(std::mem::take) else {
            return Ok(());
        };

        let mut used = 0;
        while used < bytes.len() && !self.phase.waits_for_disk() {
            let result = self.process_next(host, &bytes[used..]);
            if result.is_err() {
                self.apply_new_commits(host);
            }
            match result {
                Ok(Some(length)) => used += length,
                Ok(None) => break,
                Err(Stop::Close(reason)) => {
                    host.peers.close(&mut host.cx, self.peer, Some(&reason));
                    return self.on_leader_gone(host);
                }
                Err(Stop::Leave(leave)) => return Err(leave),
            }
        }

        self.apply_new_commits(host);
        host.peers.keep_rest(self.peer, bytes, used);
        Ok(())
    }

    /// Handles one packet or a part of a snapshot. Returns the number of bytes consumed, or `None`
    /// if the packet is incomplete.
    fn process_next(&mut self, host: &mut Host, bytes: &[u8]) -> Result<Option<usize>, Stop> {
        if matches!(self.phase, Phase::Receiving(..)) {
            self.restart_timeout(host);
            return Ok(Some(self.on_database(host, bytes)?));
        }

        let Some((packet, length)) = Packet::cut(bytes)? else { return Ok(None) };
        self.restart_timeout(host);
        self.timeout.on_packet();
        if packet.kind != kind::COMMIT {
            self.apply_new_commits(host);
        }
        self.on_packet(host, &packet)?;
        Ok(Some(length))
    }

    fn on_packet(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        let is_syncing = self.is_catching_up();
        match (&self.phase, packet.kind) {
            (Phase::Serving(_), _) => self.on_broadcast(host, packet),
            (Phase::Introduced, kind::LEADERINFO) => self.on_epoch(host, packet),
            (Phase::Promised, kind::DIFF | kind::TRUNC | kind::SNAP) => {
                self.on_method(host, packet)
            }
            (_, kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE) if is_syncing => {
                self.on_history(host, packet)
            }
            (_, kind::COMMIT | kind::COMMITANDACTIVATE) if is_syncing => {
                self.on_commit(host, packet)
            }
            (Phase::Syncing, kind::NEWLEADER) => self.on_new_leader(host, packet),
            (Phase::Offered, kind::UPTODATE) => self.on_up_to_date(host),
            (_, kind::PING) => Ok(()),
            (phase, kind) => refuse(format!(
                "unexpected packet {kind} from the leader while this server was {}",
                phase.name()
            )),
        }
    }
}
