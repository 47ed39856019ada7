//! Simulates a graceful restart under a service manager. The new process inherits the client
//! connections, and requests sent in the meantime wait in the sockets.

use std::collections::BTreeMap;

use zk_core::{ConnId, Event};

use super::SimWorld;
use super::disk::CrashKind;
use super::holds::HOLD_EVENTS;
use super::net::{SimEndpoint, SimPacket};

/// How long a stopping server waits for its pending transactions, in ms.
const STOP_MS: usize = 4_000;

#[derive(Debug)]
pub(super) struct GracefulRestart {
    stopped_ms: i64,
    /// The deadline for stopping, even if transactions are still pending.
    due_ms: i64,
    /// The delay between the old process's exit and the new process's startup.
    down_ms: i64,
    /// The packets that clients have sent since the stop signal.
    pub unread: Vec<(SimEndpoint, SimPacket)>,
    /// The header of the handover state. It is set together with `conns` when the process exits.
    head: Option<Vec<u8>>,
    conns: BTreeMap<u32, Vec<u8>>,
}

impl SimWorld {
    /// Signals a running server to stop within `wait_ms`. It starts again `down_ms` after it exits.
    pub fn begin_restart(&mut self, server: usize, wait_ms: i64, down_ms: i64) {
        let now_ms = self.now_ms;
        let state = &mut self.servers[server];
        if state.replica.is_none() || state.restart.is_some() || state.paused_until_ms > now_ms {
            return;
        }

        let stopped_ms = now_ms;
        let due_ms = now_ms + wait_ms;
        state.restart = Some(GracefulRestart {
            stopped_ms,
            due_ms,
            down_ms,
            unread: Vec::new(),
            head: None,
            conns: BTreeMap::new(),
        });
        self.note(|| format!("S{} is restarted", server + 1));
        self.step(server, Event::Stopping);
    }

    /// Begins a graceful restart with random timing. Some shutdowns barely wait for pending
    /// transactions, and some startups take longer than a hold.
    pub(super) fn restart_at_random(&mut self, server: usize) {
        let wait_ms = if self.rng.one_in(4) { self.rng.below(10) } else { STOP_MS };
        let down_ms_max = if self.rng.one_in(8) { 4_000 } else { 300 };
        let down_ms = 1 + self.rng.below(down_ms_max);
        self.begin_restart(server, wait_ms as i64, down_ms as i64);
    }

    /// Terminates a stopping server once it is idle or its deadline has passed.
    pub(super) fn continue_restart(&mut self, server: usize) {
        let state = &self.servers[server];
        let Some((restart, replica)) = state.restart.as_ref().zip(state.replica.as_ref()) else {
            return;
        };
        if !(replica.is_idle() && replica.is_settled()) && self.now_ms < restart.due_ms {
            return;
        }

        self.step(server, Event::HandingOver);
        let now = self.now_of(server);
        let state = &mut self.servers[server];
        // The server may have crashed between two effects.
        let Some((mut restart, replica)) = state.restart.take().zip(state.replica.as_ref()) else {
            return;
        };

        let head = replica.hand_over(restart.stopped_ms).ok();
        let mut conns = BTreeMap::new();
        if head.is_some() {
            for conn in state.conns.keys() {
                let mut bytes = Vec::new();
                if replica.hand_over_conn(now, ConnId(*conn), &mut bytes).is_ok() {
                    conns.insert(*conn, bytes);
                }
            }
        }

        let kept = conns.keys().filter_map(|conn| state.conns.remove_entry(conn)).collect();
        self.crash(server, CrashKind::Process);
        restart.head = head;
        restart.conns = conns;
        let state = &mut self.servers[server];
        state.conns = kept;
        state.restart_at_ms = Some(self.now_ms + restart.down_ms);
        state.restart = Some(restart);
    }

    /// Passes the previous process's connections to a new replica.
    pub(super) fn adopt(&mut self, server: usize) {
        let Some(GracefulRestart { unread, head: Some(head), conns, .. }) =
            self.servers[server].restart.take()
        else {
            return;
        };
        let conns: Vec<_> = conns.iter().map(|(conn, bytes)| (ConnId(*conn), &bytes[..])).collect();
        self.step(server, Event::ConnectionsAdopted { head: &head, conns: &conns });
        let Some(replica) = &self.servers[server].replica else { return };
        let adopted = conns.iter().filter(|(conn, _)| replica.conn_status(*conn).is_some());
        for _ in adopted {
            self.counts.count(HOLD_EVENTS[2]);
        }
        for (to, packet) in unread {
            self.deliver(to, packet);
        }
    }

    /// Abruptly closes all client connections of a server.
    pub(super) fn lose_clients(&mut self, server: usize) {
        self.servers[server].restart = None;
        for (conn, client) in std::mem::take(&mut self.servers[server].conns) {
            // A partitioned client may already have connected to another server.
            if self.clients[client].connection == Some((server, conn)) {
                self.clients[client].disconnected(&mut self.record);
            }
        }
    }
}
