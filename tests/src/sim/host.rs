//! The shell of a simulated server, which passes events to the replica and carries out its effects.

use zk_core::bugs::PlantedBug;
use zk_core::members::EnsembleMembership;
use zk_core::{ConnId, Effect, Effects, Event, Replica};
use zk_wire::Zxid;

use super::disk::{CrashKind, DiskCompletion, DiskJob, IoFaultOutcome};
use super::invariants::{InvariantResult, broken};
use super::net::{SimEndpoint, SimPacket};
use super::snapshots::ScheduledSnapshots;
use super::{SimFault, SimServer, SimWorld, joiner_membership, planted};

/// The number of snapshot bytes requested from the core at a time.
const SLICE_BYTES: usize = 2_000;

impl SimWorld {
    /// Starts a server's process from the data on its disk.
    pub fn start(&mut self, server: usize) {
        if self.net.powered_off.remove(&server) {
            self.retransmit();
        }
        let mut now = self.now_of(server);
        let state = &mut self.servers[server];
        state.boots += 1;
        state.started_ms = self.now_ms;
        state.restart_at_ms = None;
        state.paused_until_ms = 0;
        state.effects_until_crash = None;
        let ensemble = state.config.ensemble.as_mut().expect("the server is in an ensemble");
        if !ensemble.members.servers.contains_key(&ensemble.me) {
            // A server rejects a membership that omits it, so the operator adds the missing line.
            let newest = self.monitor.newest_members();
            let list = if self.plan.is_witnessed() { &ensemble.members } else { newest };
            ensemble.members = joiner_membership(list, server);
            ensemble.proposed = None;
        }

        let (mut config, recovered) = match self.boot(server) {
            Ok(booted) => booted,
            Err(reason) => {
                self.note(|| format!("S{} failed to start: {reason}", server + 1));
                self.counts.count("start refused");
                self.lose_clients(server);
                self.undo_change(server);
                return;
            }
        };

        let epochs = recovered.epochs;
        let last = recovered.tree.last_zxid();
        let state = &self.servers[server];
        let result = self.monitor.on_start(server, &state.config, &recovered, &state.disk);
        self.require(result);
        self.note(|| format!("S{} starts {epochs:?} {last}", server + 1));
        let state = &mut self.servers[server];
        state.serving = state.is_standalone;
        state.snapshots = self
            .plan
            .schedules_snapshots
            .then(|| ScheduledSnapshots::new(self.plan.snapshot_txns, self.rng.next_u64()));
        planted::at_start(&mut config, &mut now);
        state.replica = Some(Replica::new(config, recovered, now));
        self.adopt(server);
        self.step(server, Event::Tick);
    }

    /// Crashes a server's process without scheduling a restart.
    pub fn crash(&mut self, server: usize, loss: CrashKind) {
        self.i32_one_history_is_served(server);
        self.lose_clients(server);
        if self.servers[server].replica.take().is_none() {
            return;
        }

        self.note(|| format!("S{} exits, {loss:?}", server + 1));
        let state = &mut self.servers[server];
        state.serving = false;
        state.snapshots = None;
        state.due_ms = i64::MAX;
        state.effects_until_crash = None;
        state.disk_full_until_ms = 0;
        state.disk_hangs_until_ms = 0;
        state.queued_packets.clear();
        state.withheld.clear();

        let lost = state.disk.crash(loss, &mut self.rng);
        let boot = state.boots;
        for (end, other) in self.net.links_of(server, boot) {
            self.net.forget(end);
            if loss == CrashKind::Process {
                self.net.send(&mut self.rng, self.now_ms, true, other, SimPacket::RemoteClosed);
            }
        }
        if loss == CrashKind::Power {
            self.net.powered_off.insert(server);
        }

        if let Err(text) = lost {
            self.fail(broken("recovery_keeps_what_is_durable", text));
        }
        let result = self.monitor.on_stop(server, &self.servers[server].disk);
        self.require(result);
        self.check_durability();
    }

    /// Gives a replica one event and carries out its effects.
    pub fn step(&mut self, server: usize, event: Event<'_>) {
        let now = self.now_of(server);
        let SimServer { replica: Some(replica), traffic, .. } = &mut self.servers[server] else {
            return;
        };
        traffic.on_event(&event);
        let mut effects = std::mem::take(&mut self.effects);
        replica.step(now, event, &mut effects);
        self.servers[server].due_ms = replica.deadline(now);

        self.steps += 1;
        self.fingerprint.mix((server as u64) << 48 ^ self.now_ms as u64);
        self.fingerprint.mix_effects(&effects);
        self.require(self.i53_one_tree_at_a_time(server, &effects.list));
        self.require(self.i54_a_released_tree_is_not_used(server, &effects.list));
        self.follow_handshakes(server);
        self.follow_brief_connections(server, &effects.list);
        let is_alive = self.carry_out(server, &effects);
        effects.clear();
        self.effects = effects;
        if is_alive {
            self.follow_holds(server);
            self.check(server);
        }
    }

    /// Checks the invariants after a step.
    fn check(&mut self, server: usize) {
        let state = &self.servers[server];
        let Some(replica) = &state.replica else { return };
        let result = self.monitor.on_step(server, replica, state.serving);
        let grew = self.require(result);
        if grew {
            self.check_durability();
        }

        let SimServer { replica, traffic, serving, .. } = &mut self.servers[server];
        let Some(replica) = replica else { return };
        let result = traffic.check(server, replica, *serving);
        self.require(result);
    }

    /// Checks that every transaction ever served is on the disks of a quorum.
    pub(super) fn check_durability(&mut self) {
        let result = self.monitor.durability(self.servers.iter().map(|server| &server.disk));
        self.require(result);
    }

    /// Invariant 42: a server may apply transactions before they are durable, but no other file may
    /// refer to them until they are durable in the log.
    fn i42_files_stay_behind_the_log(
        &self,
        server: usize,
        file: &str,
        zxid: Zxid,
    ) -> InvariantResult {
        let disk = &self.servers[server].disk;
        if disk.durable_last() < zxid && zxid <= self.logged(server) && zxid.counter() != 0 {
            let text = format!("S{}: {file} at {zxid} is ahead of the log", server + 1);
            return Err(broken("i42_files_stay_behind_the_log", text));
        }
        Ok(())
    }

    pub(super) fn disk_ms(&mut self, server: usize) -> i64 {
        let slow = self.rng.one_in(30);
        let state = &self.servers[server];
        let slower = if state.disk_slow_until_ms > self.now_ms { 400 } else { 4 };
        let ms = if slow { self.rng.below(200) } else { 1 + self.rng.below(slower) };
        self.now_ms.max(state.disk_full_until_ms) + ms as i64
    }

    /// Carries out the replica's effects in order. Returns false if the process crashed partway.
    fn carry_out(&mut self, server: usize, effects: &Effects) -> bool {
        for (index, effect) in effects.list.iter().enumerate() {
            if let Some(remaining) = &mut self.servers[server].effects_until_crash {
                if *remaining == 0 {
                    self.counts.count("crash between effects");
                    let loss = self.random_crash_kind();
                    self.crash_and_restart(server, loss, 2_000);
                    return false;
                }
                *remaining -= 1;
            }
            self.servers[server].traffic.on_effect(effect, &effects.bytes);
            match effect {
                Effect::Append { .. }
                | Effect::SaveEpochs { .. }
                | Effect::ReloadState { .. }
                | Effect::ReadLog { .. }
                | Effect::SnapshotBegin { .. }
                | Effect::SnapshotAbandon
                | Effect::SnapshotBytes { .. } => {
                    self.carry_out_on_disk(server, effect, &effects.bytes);
                }
                Effect::Dial { .. } | Effect::SendPeer { .. } | Effect::ClosePeer { .. } => {
                    self.carry_out_on_net(server, effect, &effects.bytes);
                }
                Effect::Send { conn, frames } => {
                    self.require(self.i37_held_clients_get_nothing(server, &effects.list[index..]));
                    self.require(self.i48_foreign_lists_refuse_clients(server));
                    let bytes = planted::in_replies(&effects.bytes[frames.clone()]);
                    self.require(self.i58_guesses_have_no_effect(server, *conn, &bytes));
                    self.observe_output(server, *conn, &bytes, &effects.list[index..]);
                    self.send_to_client(server, *conn, |client| {
                        SimPacket::ToClient(client, conn.0, bytes)
                    });
                }
                Effect::Close { conn } => {
                    self.holds.on_closed(server, conn.0);
                    self.send_to_client(server, *conn, |client| {
                        SimPacket::ClientClosed(client, conn.0)
                    });
                }
                Effect::SetServing { on } => self.on_serving(server, *on),
                Effect::Log { line, .. } => {
                    self.note(|| format!("S{} {line}", server + 1));
                    if line.contains("leading epoch=") && line.contains("took_ms=") {
                        self.counts.count("next epoch of a leader");
                    }
                    self.witness_log(server, line);
                    self.follow_transitions(line);
                    self.holds.on_log(server, line, self.now_ms);
                    let result = self.monitor.on_log(server, line, self.now_ms);
                    self.require(result);
                }
                Effect::MembershipProposed { .. }
                | Effect::SaveEnsembleId { .. }
                | Effect::SaveSessionKeys { .. }
                | Effect::SaveProvenance { .. }
                | Effect::SaveMembership { .. }
                | Effect::SetDataAside
                | Effect::RepairFinished => self.store(server, effect),
                Effect::MembershipActivated { members, kept } => {
                    self.on_members_activated(server, members, *kept);
                }
                Effect::ClientRefused { conn, cause, .. } => {
                    let result = self.i59_passwords_stay_valid(server, *conn, *cause);
                    self.require(result);
                }
                // No simulated client authenticates by SASL.
                Effect::Pause { .. }
                | Effect::Resume { .. }
                | Effect::Authenticate { .. }
                | Effect::Audit(_) => {}
            }
        }
        if !self.is_log_waiting(server) {
            self.flush(server);
        }
        true
    }

    fn on_serving(&mut self, server: usize, on: bool) {
        self.i32_one_history_is_served(server);
        self.servers[server].serving = on;
        if !on {
            self.on_pause(server);
        }
        self.release_withheld(server, PlantedBug::Zk4646);
        self.note(|| format!("S{} serves={on}", server + 1));
    }

    /// Writes a metadata file. The write is durable immediately, because the core requires it to
    /// complete before any later effect.
    fn store(&mut self, server: usize, effect: &Effect) {
        if let Effect::SaveProvenance { provenance, lazily: true } = effect {
            self.require(self.i42_files_stay_behind_the_log(server, "the floor", provenance.floor));
        }
        let SimServer { config, disk, .. } = &mut self.servers[server];
        let member = config.ensemble.as_mut().expect("the server is in an ensemble");
        match effect.clone() {
            Effect::MembershipProposed { members } => member.proposed = Some(*members),
            Effect::SaveEnsembleId { cluster } => member.ensemble_id = cluster,
            Effect::SaveSessionKeys { keys } => disk.session_keys = *keys,
            Effect::SaveProvenance { provenance, .. } => disk.stored.provenance = Some(*provenance),
            Effect::SaveMembership { list } => disk.stored.membership = Some(*list),
            Effect::SetDataAside => self.counts.count("files set aside"),
            Effect::RepairFinished => self.counts.count("repair"),
            _ => {}
        }
    }

    /// Records that a membership has become active on a server.
    fn on_members_activated(&mut self, server: usize, members: &EnsembleMembership, kept: bool) {
        let result = self.monitor.on_members(server, &self.with_first_hosts(members));
        if self.require(result) {
            self.counts.count(SimFault::Reconfig.name());
        }
        let ensemble = self.servers[server].config.ensemble.as_mut();
        if kept {
            ensemble.expect("the server is in an ensemble").members = members.clone();
        }
    }

    fn send_to_client(
        &mut self,
        server: usize,
        conn: ConnId,
        packet: impl FnOnce(usize) -> SimPacket,
    ) {
        let Some(client) = self.servers[server].conns.get(&conn.0).copied() else { return };
        let to = self.inbox(server, conn.0);
        self.net.send(&mut self.rng, self.now_ms, true, to, packet(client));
    }

    fn carry_out_on_disk(&mut self, server: usize, effect: &Effect, bytes: &[u8]) {
        match effect {
            Effect::Append { zxid, txn } => {
                if !self.withhold(server, *zxid, &bytes[txn.clone()]) {
                    self.append(server, *zxid, &bytes[txn.clone()]);
                }
            }
            Effect::SaveEpochs { epochs } => {
                self.flush(server);
                let done_ms = self.disk_ms(server);
                self.servers[server].disk.push(done_ms, DiskJob::Epochs(*epochs));
                self.release_withheld(server, PlantedBug::Zk4643);
            }
            Effect::ReloadState { cut } => {
                self.flush(server);
                let done_ms = self.disk_ms(server);
                self.servers[server].disk.push(done_ms, DiskJob::Reload(*cut));
            }
            Effect::ReadLog { peer, after, through, .. } => {
                let done_ms = self.disk_ms(server);
                self.servers[server].disk.push(done_ms, DiskJob::Read(*peer, *after, *through));
            }
            Effect::SnapshotBegin { zxid, replaces } => {
                if !replaces {
                    self.require(self.i42_files_stay_behind_the_log(server, "a snapshot", *zxid));
                }
                if *replaces || !self.is_log_waiting(server) {
                    self.flush(server);
                }
                if let Some(snapshots) = &mut self.servers[server].snapshots {
                    snapshots.schedule.on_begun(self.now_ms, 0);
                }
                self.servers[server].disk.begin_snapshot(*zxid, *replaces);
                self.refuse_begun_snapshot(server);
            }
            Effect::SnapshotAbandon => self.servers[server].disk.abandon_snapshot(),
            Effect::SnapshotBytes { piece, last } => {
                let done_ms = self.disk_ms(server);
                let disk = &mut self.servers[server].disk;
                disk.snapshot_piece(&bytes[piece.clone()], *last, done_ms);
            }
            other => unreachable!("{other:?} is not a disk effect"),
        }
    }

    pub(super) fn append(&mut self, server: usize, zxid: Zxid, txn: &[u8]) {
        let state = &self.servers[server];
        let leads = state.replica.as_ref().and_then(Replica::leading_epoch);
        if leads.is_some()
            && let Some(replica) = &state.replica
        {
            let result = self.monitor.on_proposing(server, replica, zxid);
            self.require(result);
        }
        let result = self.monitor.on_append(server, leads, zxid, txn, &state.disk, self.now_ms);
        let txn = self.require(result);
        if let Some(snapshots) = &mut self.servers[server].snapshots {
            snapshots.on_logged(txn.len());
        }
        self.servers[server].disk.append(zxid, txn);
    }

    pub(super) fn flush(&mut self, server: usize) {
        if self.servers[server].disk.wants_sync() {
            let done_ms = self.disk_ms(server);
            self.servers[server].disk.sync(done_ms);
        }
    }

    /// Retries the delivery of blocked packets. They are queued first because they are older than
    /// any packets that a paused server has not read yet.
    pub(super) fn retransmit(&mut self) {
        for (to, packet) in self.net.take_blocked().into_iter().rev() {
            self.servers[to.server].queued_packets.push_front((to, packet));
        }
    }

    /// Delivers a packet, or queues it if the receiver is paused or partitioned.
    pub(super) fn deliver(&mut self, to: SimEndpoint, packet: SimPacket) {
        if let SimPacket::ToClient(..) | SimPacket::ClientClosed(..) = packet {
            self.deliver_to_client(to, packet);
            return;
        }

        let server = &mut self.servers[to.server];
        let conn = match packet {
            SimPacket::ToServer(conn, _) | SimPacket::Unread(conn) | SimPacket::Gone(conn) => {
                Some(conn)
            }
            _ => None,
        };
        let is_for_process = server.boots == to.boot && server.replica.is_some();
        if !conn.map_or(is_for_process, |conn| server.conns.contains_key(&conn)) {
            return;
        }
        if conn.is_some()
            && let Some(restart) = &mut server.restart
        {
            restart.unread.push((to, packet));
            return;
        }
        if server.paused_until_ms > self.now_ms {
            server.queued_packets.push_back((to, packet));
            return;
        }
        if let Some(conn) = conn {
            self.deliver_from_client(to.server, ConnId(conn), packet);
            return;
        }

        let Some(packet) = self.net.pass_or_block(to, packet) else { return };
        let peer = to.peer;
        let linked = self.net.links.get(&to).copied();
        match packet {
            SimPacket::Redial(attempt) => self.try_dial(to, attempt),
            SimPacket::Closed | SimPacket::RemoteClosed => {
                self.net.forget(to);
                self.step(to.server, Event::PeerClosed { peer });
            }
            _ if linked.is_none() => {}
            SimPacket::Accepted(_) | SimPacket::Connected => {
                self.present_certificate(to, linked.map_or(0, |other| other.server));
                let event = match packet {
                    SimPacket::Accepted(port) => Event::PeerAccepted { peer, port },
                    _ => Event::PeerConnected { peer },
                };
                self.step(to.server, event);
            }
            SimPacket::Bytes(bytes) => {
                self.step(to.server, Event::PeerBytes { peer, bytes: &bytes })
            }
            SimPacket::Drained => self.step(to.server, Event::PeerDrained { peer }),
            _ => unreachable!("handled above"),
        }
    }

    fn deliver_from_client(&mut self, server: usize, conn: ConnId, packet: SimPacket) {
        if !matches!(packet, SimPacket::Gone(_)) {
            self.observe_request(server, conn);
        }
        match packet {
            SimPacket::ToServer(_, mut frame) => {
                planted::in_request(&mut frame);
                self.step(server, Event::ClientRequest { conn, frame: &frame });
            }
            SimPacket::Unread(_) => self.step(server, Event::ClientUnread { conn }),
            _ => {
                self.servers[server].conns.remove(&conn.0);
                self.step(server, Event::ClientClosed { conn });
            }
        }
    }

    /// Runs a server's due work: startup, disk operations, timers and snapshot slices.
    pub(super) fn tick_server(&mut self, server: usize) {
        let now_ms = self.now_ms;
        let state = &mut self.servers[server];
        if state.replica.is_none() {
            if state.restart_at_ms.is_some_and(|restart_ms| now_ms >= restart_ms) {
                self.start(server);
            }
            return;
        }
        if state.paused_until_ms > now_ms {
            return;
        }

        if state.disk_full_until_ms > 0 {
            if state.disk_full_until_ms > now_ms {
                self.tick_replica(server);
                return;
            }
            state.disk_full_until_ms = 0;
            self.step(server, Event::DiskSpace { available: true });
        }
        if self.disk_hangs(server) {
            self.tick_replica(server);
            return;
        }

        while self.servers[server].disk.next_ms() <= now_ms {
            let state = &mut self.servers[server];
            if state.disk.fails_next() {
                // The page cache cannot be trusted after a failed sync, so the process exits.
                self.counts.count("failed sync");
                self.crash(server, CrashKind::Power);
                let after_ms = 1 + self.rng.below(1_000) as i64;
                self.servers[server].restart_at_ms = Some(now_ms + after_ms);
                return;
            }
            match self.refused_work(server) {
                Some(IoFaultOutcome::Fatal) => {
                    self.crash_and_restart(server, CrashKind::Process, 4_000);
                    return;
                }
                Some(IoFaultOutcome::Reported(done)) => self.on_disk_done(server, done),
                None => {
                    let skipped = self.skip_disk_work(server);
                    let state = &mut self.servers[server];
                    let done = skipped.or_else(|| state.disk.finish(&state.config));
                    let Some(done) = done else { break };
                    self.on_disk_done(server, done);
                }
            }
        }
        self.tick_replica(server);
    }

    fn on_disk_done(&mut self, server: usize, done: DiskCompletion) {
        let disk = &self.servers[server].disk;
        let result = self.monitor.on_disk(server, &done, disk, self.now_ms);
        let shrank = self.require(result);
        if shrank {
            self.check_durability();
        }
        if matches!(done, DiskCompletion::Read(..)) {
            self.counts.count("log read for a learner");
        }
        if let Some(snapshots) = &mut self.servers[server].snapshots {
            snapshots.on_disk_done(&done, self.now_ms);
        }
        done.deliver(|event| self.step(server, event));
    }

    fn tick_replica(&mut self, server: usize) {
        let state = &self.servers[server];
        if state.replica.is_some() && state.due_ms <= self.now_ms {
            self.step(server, Event::Tick);
        }
        self.continue_restart(server);
        self.begin_snapshot_if_due(server);
        let Some(replica) = &self.servers[server].replica else { return };
        if replica.has_snapshot_slices() {
            self.step(server, Event::SnapshotSlice { bytes_max: SLICE_BYTES });
            // Request the next slice one millisecond later.
            self.servers[server].due_ms = self.now_ms + 1;
        }
    }
}
