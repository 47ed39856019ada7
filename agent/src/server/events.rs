//! Passes disk, peer, connection and timer events to the core.

use zk_core::event::SaslStep;
use zk_core::replica::ConnStatus;
use zk_core::trouble::Trouble;
use zk_core::{ConnId, Event};
use zk_secure::sasl::SaslServerStep;

use super::core::TimerWork;
use super::effects::return_tree_memory;
use super::{LoopExit, RunningServer};
use crate::disk::log::reader::LogReadResult;
use crate::disk::{DiskServiceEvent, LogWriterEvent};
use crate::log_events::SNAPSHOT_FAILED;
use crate::net::PeerEvent;

/// The maximum number of times per turn that the core may refill a drained peer connection.
const REFILLS_PER_TURN: usize = 8;

impl RunningServer {
    /// Handles all pending disk reports, stopping early if the disk has failed.
    pub(super) fn take_disk_reports(&mut self) {
        while !self.has_failed()
            && let Some(report) = self.disk.next_report()
        {
            match report {
                DiskServiceEvent::Log(LogWriterEvent::Durable(zxid)) => {
                    self.admin.meters.on_durable(zxid, self.disk.log_stats());
                    self.step(Event::Durable { zxid });
                }
                DiskServiceEvent::EpochsSaved(epochs) => {
                    if let Some(info) = &mut self.admin.info.ensemble {
                        info.epoch = epochs.current;
                    }
                    self.step(Event::EpochsSaved { epochs });
                }
                DiskServiceEvent::Reloaded(recovered) => {
                    self.step(Event::StateReloaded { recovered: &mut Some(recovered) });
                    return_tree_memory();
                }
                DiskServiceEvent::LogRead(LogReadResult { peer, after, chunk }) => {
                    self.step(Event::LogRead { peer, after, chunk: chunk.as_deref() });
                }
                DiskServiceEvent::Log(LogWriterEvent::Space(available)) => {
                    self.step(Event::DiskSpace { available })
                }
                DiskServiceEvent::Log(LogWriterEvent::Failed { error }) => {
                    self.exit_reason = Some(LoopExit::DiskFailed(error))
                }
                DiskServiceEvent::SnapshotTaken(zxid) => {
                    let snapshots = &mut self.admin.meters.snapshots;
                    snapshots.took_ms.add(self.now.mono_ms - snapshots.began_ms);
                    snapshots.newest = Some(zxid);
                    snapshots.last_error = None;
                    self.disk.schedule.on_ended(true, self.now.mono_ms);
                    self.step(Event::SnapshotTaken { zxid });
                }
                DiskServiceEvent::SnapshotFailed(error) => {
                    log::error!("{SNAPSHOT_FAILED} error={error:?}");
                    self.admin.meters.snapshots.failures += 1;
                    self.admin.meters.snapshots.last_error = Some(error);
                    self.disk.schedule.on_ended(false, self.now.mono_ms);
                    self.step(Event::SnapshotFailed);
                }
            }
        }
    }

    /// Reads from each peer, up to its per-turn limit.
    #[inline]
    pub(super) fn serve_peers(&mut self) {
        let Some(peers) = &mut self.peers else { return };
        peers.links.reachability.advance(&self.core.replica, self.now.mono_ms);
        if let Err(error) = peers.begin_turn(&mut self.disk, self.now.mono_ms) {
            self.exit_reason = Some(LoopExit::DiskFailed(error.to_string()));
        }

        let paused = self.peers_are_paused();
        while let Some(peer_event) = self.peers.as_mut().and_then(|peers| peers.links.next(paused))
        {
            let event = match &peer_event {
                PeerEvent::Certified(peer, certificate) => Event::PeerCertified {
                    peer: *peer,
                    subject: certificate.subject.as_str(),
                    names: &certificate.names[..],
                },
                PeerEvent::Accepted(peer, port) => Event::PeerAccepted { peer: *peer, port: *port },
                PeerEvent::Connected(peer) => Event::PeerConnected { peer: *peer },
                PeerEvent::Bytes(peer, bytes) => Event::PeerBytes { peer: *peer, bytes },
                PeerEvent::Closed(peer) => Event::PeerClosed { peer: *peer },
            };
            let had_tree = self.core.replica.has_tree();
            self.core.step(self.now, event);
            self.carry_out();
            if had_tree && !self.core.replica.has_tree() {
                return_tree_memory();
            }
        }
    }

    /// Flushes the connections to other servers, and lets the core refill the drained ones.
    #[inline]
    pub(super) fn flush_peers(&mut self) {
        for _ in 0..REFILLS_PER_TURN {
            let Some(peers) = &mut self.peers else { return };
            peers.links.flush();
            let mut refilled = false;
            while let Some(peer) = self.peers.as_mut().and_then(|peers| peers.links.pop_drained()) {
                refilled = true;
                self.step(Event::PeerDrained { peer });
            }
            if !refilled {
                return;
            }
        }
    }

    pub(super) fn accept_clients(&mut self) {
        let now = self.now;
        let is_open = !self.lifecycle.is_stopping();
        if is_open && let Some(peers) = &mut self.peers {
            peers.move_client_port(
                &mut self.clients.ports,
                &mut self.admin.info,
                self.poll.registry(),
                now.mono_ms,
            );
        }

        let count_max = self.clients.accepts_max();
        let mut count = 0;
        while is_open && self.clients.ports.has_work(now.mono_ms) && count < count_max {
            count += 1;
            match self.clients.ports.accept(now.mono_ms) {
                Ok(None) => break,
                Err(error) => log::warn!("net: accept_failed error={error}"),
                Ok(Some(accepted)) => {
                    let peer = accepted.1.ip();
                    if let Some(slot) = self.clients.admit(accepted, self.poll.registry(), now) {
                        self.step(Event::ClientOpened {
                            conn: ConnId(slot),
                            peer,
                            certificate: None,
                        });
                    }
                }
            }
        }

        self.open_clients();
        self.clients.table.schedule_hangups(count);
        self.clients.table.expire(now.mono_ms);
    }

    /// Notifies the core of the clients that have completed their TLS handshake.
    pub(super) fn open_clients(&mut self) {
        self.clients.table.advance_handshakes(self.now.mono_ms);
        while let Some(opened) = self.clients.table.next_opened() {
            let conn = ConnId(opened.slot);
            let certificate = opened.certificate.as_deref();
            self.step(Event::ClientOpened { conn, peer: opened.peer, certificate });
            if opened.uses_tls && !self.clients.is_unified {
                self.step(Event::ClientUsesTls { conn });
            }
        }
    }

    /// Reports closed connections to the core, and then frees their slots.
    pub(super) fn release_closed_clients(&mut self) {
        while let Some((slot, lost_peer)) = self.clients.table.pop_closed() {
            // If the session expires later, only this message links it to a client address.
            let status = self.core.replica.conn_status(ConnId(slot));
            if let Some(peer) = lost_peer
                && let Some(ConnStatus { session, timeout_ms, .. }) = status
                && session != 0
            {
                log::info!(
                    "net: client_lost peer={peer} session={session:#x} timeout_ms={timeout_ms}"
                );
            }
            self.step(Event::ClientClosed { conn: ConnId(slot) });
            self.clients.sasl.forget(slot);
            self.clients.wide.remove(slot);
            self.clients.table.release(slot);
        }
    }

    pub(super) fn report_unread_clients(&mut self) {
        let is_reading = self.may_serve();
        let status = |slot| self.core.replica.conn_status(ConnId(slot));
        let timeout_ms = |slot| status(slot).map_or(0, |status| status.timeout_ms);
        for slot in self.clients.table.check_liveness(self.now.mono_ms, is_reading, timeout_ms) {
            self.step(Event::ClientUnread { conn: ConnId(slot) });
        }
    }

    /// Passes the results of SASL token verification to the core.
    #[inline]
    pub(super) fn authenticate_clients(&mut self) {
        while let Some((slot, step)) = self.clients.sasl.next_verified() {
            let id;
            let step = match &step {
                SaslServerStep::Continue(token) => SaslStep::Continue(token),
                SaslServerStep::Done { token, id: user } => {
                    id = self.clients.sasl.acl_id(user);
                    log::debug!("sasl: authenticated conn={slot} id={id:?}");
                    SaslStep::Done(token.as_deref(), &id)
                }
                SaslServerStep::Refused(reason) => {
                    self.clients.table.note_refusal(slot, Trouble::Sasl, reason);
                    SaslStep::Refused
                }
            };
            self.step(Event::ClientAuthenticated { conn: ConnId(slot), step });
        }
    }

    pub(super) fn run_timers(&mut self) {
        let now_ms = self.now.mono_ms;
        match self.core.take_due(now_ms, || self.clients.threads_are_catching_up(now_ms)) {
            TimerWork::Nothing => {}
            TimerWork::Tick => self.step(Event::Tick),
            TimerWork::Snapshot => {
                self.step(Event::Tick);
                self.step(Event::SnapshotRequested);
            }
        }
    }
}
