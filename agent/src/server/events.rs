//! Passes disk, peer, client and timer events to the core.

use zk_core::event::SaslStep;
use zk_core::refusal::RefusalCause;
use zk_core::replica::ConnStatus;
use zk_core::{ConnId, Event};
use zk_secure::sasl::SaslServerStep;

use super::clients::{CLIENTS_PER_TURN_MAX, HANDED_OFF_PER_CLIENT};
use super::core::TimerWork;
use super::effects::release_replaced_tree;
use super::{LoopExit, RunningServer};
use crate::disk::log::reader::LogReadResult;
use crate::disk::{DiskServiceEvent, LogWriterEvent};
use crate::log_events::SNAPSHOT_FAILED;
use crate::net::clients::batch::ReadBatch;
use crate::net::clients::{BATCHES_MAX, REQUESTS_PER_TURN_MAX};
use crate::net::{ClientInput, PeerEvent};
use crate::sys::clock;

/// When the effect buffer exceeds this size, it is drained in the middle of a client's batch.
const EFFECT_BYTES_MAX: usize = 256 << 10;
/// The total size of the requests whose znodes are prefetched together. With a much larger size,
/// the first znodes would be evicted from the CPU cache before they are used.
const PREFETCH_BYTES: usize = 2 << 10;
/// The maximum number of times per turn that the core may refill a drained peer connection.
const REFILLS_PER_TURN: usize = 8;
/// Once Keeper connections have taken this much of a turn, all remaining client requests wait for
/// the next turn. Their reads can be slow without producing the output that would pause them.
const KEEPER_US_PER_TURN_MAX: i64 = 20_000;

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
                    release_replaced_tree();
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
            self.core.step(self.now, event);
            self.carry_out();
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
        self.clients.advance_handshakes(self.now.mono_ms);
        while let Some(opened) = self.clients.table.next_opened() {
            let conn = ConnId(opened.slot);
            let certificate = opened.certificate.as_deref();
            self.step(Event::ClientOpened { conn, peer: opened.peer, certificate });
        }
    }

    pub(super) fn serve_clients(&mut self) {
        let mut ready = self.clients.table.ready_count();
        let mut batches = std::mem::take(&mut self.clients.batches);
        // After a stall, all clients must be read within a limited number of turns.
        let mut budget = if self.core.is_after_stall() {
            usize::MAX
        } else {
            CLIENTS_PER_TURN_MAX * HANDED_OFF_PER_CLIENT
        };

        let mut keeper_us_left = KEEPER_US_PER_TURN_MAX;
        while ready > 0 && budget > 0 && keeper_us_left > 0 && self.may_serve() {
            // Read several clients first, so that the core can prefetch their znodes together.
            let mut bytes = 0;
            while ready > 0 && batches.len() < BATCHES_MAX && bytes < PREFETCH_BYTES {
                ready -= 1;
                let Some(slot) = self.clients.table.pop_ready() else { break };
                let Some(batch) = self.clients.table.receive(slot) else { continue };
                bytes += batch.requests().map_or(0, <[u8]>::len);
                batches.push((slot, batch));
                if self.core.replica.keeper_request_bytes_max(ConnId(slot)).is_some() {
                    // This client may use up the turn.
                    break;
                }
            }

            self.core.replica.warm(batches.iter().filter_map(|(_, batch)| batch.requests()));
            for (slot, batch) in batches.drain(..) {
                let cost = if batch.is_handed_off { 1 } else { HANDED_OFF_PER_CLIENT };
                budget = budget.saturating_sub(cost);
                self.serve_client(slot, batch, &mut keeper_us_left);
            }
        }
        self.clients.batches = batches;
    }

    /// Handles a client's requests, up to its per-turn limit.
    fn serve_client(&mut self, slot: u32, mut batch: ReadBatch, keeper_us_left: &mut i64) {
        let conn = ConnId(slot);
        let keeper_length_max = self.core.replica.keeper_request_bytes_max(conn);
        let length_max = keeper_length_max.unwrap_or(self.clients.table.limits().request_bytes_max);
        let keeper_deadline_us = keeper_length_max.map(|_| clock::mono_us() + *keeper_us_left);
        let mut effects_seen = 0;
        while self.clients.table.is_served(slot) && batch.frames() < REQUESTS_PER_TURN_MAX {
            let is_first = batch.is_first();
            let mut request = None;
            let event = match batch.next(length_max) {
                ClientInput::Frame(frame) => {
                    let refused = if is_first {
                        !self.clients.admits_handshake(slot, frame, self.now.mono_ms)
                    } else {
                        !self.clients.table.admits_large(slot, frame.len())
                    };
                    if refused {
                        batch.ended = true;
                        break;
                    }
                    if !is_first {
                        request = Some(frame);
                    }
                    Event::ClientRequest { conn, frame }
                }
                ClientInput::Oversized(head, length) => {
                    self.clients.refuse_oversized(
                        slot,
                        length,
                        length_max,
                        keeper_length_max.is_some(),
                    );
                    Event::ClientOversized { conn, head }
                }
                ClientInput::Incomplete(_) => break,
                ClientInput::Word(word, mask) => {
                    self.serve_word(slot, word, mask);
                    break;
                }
                ClientInput::Refused(reason) => {
                    self.clients.table.refuse_stream(slot, reason, is_first);
                    batch.ended = true;
                    break;
                }
            };
            self.core.step(self.now, event);

            let is_large = self.core.effects.bytes.len() > EFFECT_BYTES_MAX;
            if let Some(frame) = request
                && self.admin.meters.traffic.count(frame) | is_large
            {
                self.admin.observe(conn, frame, &self.core.replica, &self.clients.table, self.now);
            }
            if is_large {
                self.carry_out();
                effects_seen = 0;
            }
            if self.core.must_stop_reading(conn, &mut effects_seen)
                || keeper_deadline_us.is_some_and(|deadline_us| clock::mono_us() >= deadline_us)
            {
                break;
            }
        }

        self.carry_out();
        if let Some(deadline_us) = keeper_deadline_us {
            *keeper_us_left = deadline_us - clock::mono_us();
        }
        self.admin.meters.frames += batch.frames() as u64;
        self.clients.table.finish(slot, batch);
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
            self.clients.table.release(slot);
        }
    }

    pub(super) fn report_unread_clients(&mut self) {
        let is_reading = self.may_serve();
        for slot in self.clients.table.check_liveness(self.now.mono_ms, is_reading) {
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
                    self.clients.table.note_refusal(slot, RefusalCause::Sasl, reason);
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
