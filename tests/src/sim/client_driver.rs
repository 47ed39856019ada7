//! Drives the simulated clients and connects them to the network.

use zk_core::replica::ServerRole;
use zk_core::{ConnId, Event, PeerId, Replica};

use super::SimWorld;
use super::client::{ClientAction, ClientPhase};
use super::net::{SimEndpoint, SimPacket};
use crate::history::{self, HistoryEntry, RecordedRequest};

impl SimWorld {
    pub(super) fn deliver_to_client(&mut self, to: SimEndpoint, packet: SimPacket) {
        let (client, conn) = match packet {
            SimPacket::ToClient(client, conn, _) | SimPacket::ClientClosed(client, conn) => {
                (client, conn)
            }
            other => unreachable!("{other:?} is not for clients"),
        };
        if self.clients[client].connection != Some((to.server, conn)) {
            return;
        }
        let SimPacket::ToClient(_, _, bytes) = packet else {
            self.disconnect(client);
            return;
        };

        let previous_len = self.record.entries.len();
        let action = self.clients[client].on_bytes(&bytes, &mut self.record);
        // As in ZooKeeper, a leader that has not noticed its replacement reports newer sessions as
        // expired. So do its followers.
        let deposed = self.servers[to.server].disk.epochs().current < self.monitor.newest_epoch();
        if deposed
            && matches!(self.record.entries[previous_len..].last(), Some(last) if last.is_expiry())
        {
            self.record.entries.truncate(previous_len);
        }

        let action = action.map_err(|text| {
            super::invariants::broken("i26_client_promises", format!("client {client}: {text}"))
        });
        match self.require(action) {
            ClientAction::Continue => {}
            ClientAction::RestoreWatches => {
                self.count_session(client, to.server);
                self.holds.on_answered(to.server, conn, self.now_ms);
                self.follow_handshakes(to.server);
                if !self.clients[client].is_early {
                    self.restore_watches(client);
                }
            }
            ClientAction::Close => self.disconnect(client),
        }
    }

    fn restore_watches(&mut self, client: usize) {
        for frame in self.clients[client].restore_watches() {
            self.send_frame(client, frame);
        }
    }

    /// Counts read-only, local and upgraded sessions, to show that they were simulated.
    fn count_session(&mut self, client: usize, server: usize) {
        let client = &self.clients[client];
        let replica = &self.servers[server].replica;
        let known = replica.as_ref().is_none_or(|replica| replica.knows_session(client.session));
        if client.is_read_only {
            self.counts.count("read-only session");
        } else if !known {
            self.counts.count("local session");
        } else if client.uses_local_sessions {
            self.counts.count("upgraded session comes back");
        }
    }

    /// Closes a client's connection. Requests that were already sent may still arrive.
    pub fn disconnect(&mut self, client: usize) {
        let Some((server, conn)) = self.clients[client].connection else { return };
        self.clients[client].disconnected(&mut self.record);
        let to = self.client_end(server, conn);
        self.net.send(&mut self.rng, self.now_ms, true, to, SimPacket::Gone(conn));
    }

    /// Returns the endpoint that receives a client's requests. It is distinct from all peer
    /// endpoints and can outlive the server process.
    fn client_end(&self, server: usize, conn: u32) -> SimEndpoint {
        let peer = PeerId((1 << 61) + u64::from(conn));
        SimEndpoint { server, boot: 0, peer }
    }

    /// Returns the endpoint that receives a client's replies. Each direction is a separate stream.
    pub(super) fn inbox(&self, server: usize, conn: u32) -> SimEndpoint {
        SimEndpoint { peer: PeerId((1 << 62) + u64::from(conn)), ..self.client_end(server, conn) }
    }

    /// Makes a client stop reading replies for a while as it keeps sending. In half of the cases,
    /// the server applies backpressure and reports this to its core.
    fn read_slowly(&mut self, client: usize) {
        let Some((server, conn)) = self.clients[client].connection else { return };
        self.counts.count("client reads slowly");
        let until_ms = self.now_ms + self.rng.below(self.plan.timeout_ms as usize) as i64;
        // The delay must not outlast the fault phase.
        let until_ms = until_ms.min(self.faults_end_ms);
        self.note(|| format!("client {client} reads nothing until {until_ms}"));
        self.net.delay_stream(self.inbox(server, conn), until_ms);
        if self.rng.one_in(2) {
            let client_end = self.client_end(server, conn);
            self.net.delay_stream(client_end, until_ms);
            for at_ms in (self.now_ms + 1..until_ms).step_by(500) {
                self.net.schedule(at_ms, client_end, SimPacket::Unread(conn));
            }
        }
    }

    /// Partitions a client from the given servers. If this breaks its connection, only the client
    /// notices.
    pub(super) fn partition_client(&mut self, client: usize, servers: impl Iterator<Item = usize>) {
        for server in servers {
            self.client_partitions.insert((client, server));
            if self.clients[client].connection.is_some_and(|(connected, _)| connected == server) {
                self.clients[client].disconnected(&mut self.record);
            }
        }
    }

    fn send_frame(&mut self, client: usize, frame: Vec<u8>) {
        let Some((server, conn)) = self.clients[client].connection else { return };
        if let Some(calls) = self.holds.parked_calls.get_mut(&(server, conn))
            && let Some(HistoryEntry {
                event: history::RecordedEvent::Invoke { call, session, .. },
                ..
            }) = self.record.entries.last()
            && *session == self.clients[client].session
        {
            calls.push(*call);
        }
        let to = self.client_end(server, conn);
        self.net.send(&mut self.rng, self.now_ms, true, to, SimPacket::ToServer(conn, frame));
    }

    /// Connects a client to a server, provided that the server is reachable and serving.
    pub fn connect_client(&mut self, number: usize, server: usize) {
        let is_partitioned = self.client_partitions.contains(&(number, server));
        let state = &mut self.servers[server];
        let is_paused = state.paused_until_ms > self.now_ms || state.restart.is_some();
        let is_read_only = |replica: &Replica| replica.role() == ServerRole::ReadOnly;
        // A read-only server refuses clients that want to write.
        let serves = state.serving || state.replica.as_ref().is_some_and(is_read_only);
        if is_partitioned || is_paused || !serves {
            return;
        }

        state.next_conn += 1;
        let conn = state.next_conn;
        state.conns.insert(conn, number);
        self.clients[number].connection = Some((server, conn));
        self.record.now_ms = self.now_ms;
        let frame = self.clients[number].connect(&mut self.record);
        let peer = std::net::IpAddr::from([10, 0, 0, number as u8]);
        self.step(server, Event::ClientOpened { conn: ConnId(conn), peer, certificate: None });
        self.send_frame(number, frame);

        if self.clients[number].is_early {
            self.counts.count("client sends with its handshake");
            self.restore_watches(number);
            let frame = self.clients[number].next_request(&mut self.rng, &mut self.record);
            self.send_frame(number, frame);
        }
    }

    /// Sends a request from a client.
    pub fn send_request(&mut self, number: usize, request: RecordedRequest) {
        let frame = self.clients[number].start_request(request, &mut self.record);
        self.send_frame(number, frame);
    }

    pub(super) fn drive_client(&mut self, number: usize) {
        let now_ms = self.now_ms;
        let client = &self.clients[number];
        if client.pending_count() > 0 && now_ms > client.reply_deadline_ms {
            self.disconnect(number);
        }

        let client = &self.clients[number];
        if now_ms < client.next_ms || client.next_ms == i64::MAX {
            return;
        }

        let think_ms = 1 + self.rng.below(2 * self.plan.think_ms) as i64;
        let client = &mut self.clients[number];
        client.next_ms = now_ms + think_ms;
        if client.connection.is_none() {
            let server = self.rng.below(self.servers.len());
            self.connect_client(number, server);
            return;
        }
        if client.phase != ClientPhase::Open || client.is_closing() {
            return;
        }

        let patient = client.patient;
        match self.rng.below(400) {
            0 | 1 if patient => {}
            0 => {
                // Move the session to a new connection.
                self.counts.count("client moves");
                self.disconnect(number);
                return;
            }
            1 => {
                // Stay disconnected long enough that the session may expire.
                self.counts.count("client sleeps");
                self.disconnect(number);
                let timeout_ms = self.plan.timeout_ms as usize;
                let sleep_ms = self.rng.below(2 * timeout_ms + 2_000) as i64;
                self.clients[number].next_ms = now_ms + sleep_ms;
                return;
            }
            2 => {
                // Stay connected but send nothing.
                self.counts.count("client is silent");
                let sleep_ms = self.rng.below(2 * self.plan.timeout_ms as usize) as i64;
                self.clients[number].next_ms = now_ms + sleep_ms;
                return;
            }
            3..=6 if self.plan.reconnects_often && now_ms < self.faults_end_ms => {
                self.read_slowly(number)
            }
            _ => {}
        }

        let client = &mut self.clients[number];
        let frame = if client.pending_count() < self.plan.pipeline {
            Some(client.next_request(&mut self.rng, &mut self.record))
        } else {
            client.due_ping(now_ms)
        };
        if let Some(frame) = frame {
            self.send_frame(number, frame);
        }

        if self.clients[number].should_reconnect(&mut self.rng) {
            self.counts.count("client leaves a write in flight");
            self.disconnect(number);
            self.clients[number].next_ms = now_ms + 1;
        }
    }
}
