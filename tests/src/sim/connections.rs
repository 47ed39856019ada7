//! Compares a server's view of each client connection with the traffic that its shell has seen.
//!
//! The simulated shell keeps reading from a paused connection, so that requests race with the
//! pause. A missing `Resume` would therefore go unnoticed without these checks.

use std::collections::BTreeMap;

use zk_core::{ConnId, Effect, Event, Replica};

use super::invariants::{InvariantResult, broken};

#[derive(Debug, Default)]
struct ConnectionTraffic {
    received_frames: u64,
    sent_frames: u64,
    is_paused: bool,
}

/// The traffic of one server's client connections that neither side has closed.
#[derive(Debug, Default)]
pub(super) struct ConnectionObserver {
    conns: BTreeMap<ConnId, ConnectionTraffic>,
}

impl ConnectionObserver {
    pub fn on_event(&mut self, event: &Event<'_>) {
        match event {
            Event::ClientOpened { conn, .. } => {
                self.conns.insert(*conn, ConnectionTraffic::default());
            }
            Event::ClientRequest { conn, .. } | Event::ClientOversized { conn, .. } => {
                self.conns.entry(*conn).and_modify(|traffic| traffic.received_frames += 1);
            }
            // A new process reads from all connections that it inherits.
            Event::ConnectionsAdopted { .. } => {
                for traffic in self.conns.values_mut() {
                    traffic.is_paused = false;
                }
            }
            _ => {}
        }
    }

    pub fn on_effect(&mut self, effect: &Effect, bytes: &[u8]) {
        match effect {
            Effect::Send { conn, frames } => {
                let count = count_frames(&bytes[frames.clone()]);
                self.conns.entry(*conn).and_modify(|traffic| traffic.sent_frames += count);
            }
            Effect::Pause { conn, .. } | Effect::Resume { conn } => {
                let is_paused = matches!(effect, Effect::Pause { .. });
                self.conns.entry(*conn).and_modify(|traffic| traffic.is_paused = is_paused);
            }
            Effect::Close { conn } => {
                self.conns.remove(conn);
            }
            _ => {}
        }
    }

    /// Checks two invariants after the effects of a step have been carried out.
    ///
    /// Invariant 55: a serving server pauses a connection only while it owes the client a reply or
    /// an event. Otherwise, nothing would ever resume the connection.
    ///
    /// Invariant 56: the status of a connection matches its traffic. Output may be withheld only
    /// during a hold or while the connection is paused.
    pub fn check(&mut self, server: usize, replica: &Replica, is_serving: bool) -> InvariantResult {
        self.conns.retain(|conn, _| replica.conn_status(*conn).is_some());
        for (conn, traffic) in &self.conns {
            let status = replica.conn_status(*conn).expect("closed connections were removed above");
            let describe = || format!("S{}: {conn:?} has {traffic:?}, but {status:?}", server + 1);

            let withholds_output = status.stats.sent > traffic.sent_frames;
            let is_idle = status.is_open && status.outstanding == 0 && !withholds_output;
            if is_serving && is_idle && traffic.is_paused {
                return Err(broken("i55_idle_connections_are_read", describe()));
            }

            if status.paused != traffic.is_paused
                || status.stats.received != traffic.received_frames
                || status.stats.sent < traffic.sent_frames
                || (withholds_output && is_serving && !traffic.is_paused)
            {
                return Err(broken("i56_connection_status_is_accurate", describe()));
            }
        }
        Ok(())
    }
}

fn count_frames(mut frames: &[u8]) -> u64 {
    let mut count = 0;
    while let Some((length, rest)) = frames.split_first_chunk() {
        count += 1;
        frames = &rest[u32::from_be_bytes(*length) as usize..];
    }
    count
}
