//! The table of connections, and what operators see of them.

use std::ops::{Index, IndexMut};

use crate::conn::{Conn, ConnStats, Phase};
use crate::ids::{Client, ConnId};
use crate::time::Now;

/// All connections, by their numbers. Indexing is for a connection that is known to exist.
#[derive(Debug, Default)]
pub(super) struct Conns {
    /// Boxed, so that growth moves 8 bytes for each connection, and no more remains of a closed one.
    slots: Vec<Option<Box<Conn>>>,
    count: usize,
    /// Connections that were ever opened.
    serial: u64,
}

impl Conns {
    pub fn len(&self) -> usize {
        self.count
    }

    /// Every number that may be in use.
    pub fn ids(&self) -> impl Iterator<Item = ConnId> + use<> {
        (0..self.slots.len() as u32).map(ConnId)
    }

    pub fn open(&mut self, id: ConnId, new: impl FnOnce(Client) -> Conn) -> &mut Conn {
        let index = id.0 as usize;
        if self.slots.len() <= index {
            self.slots.resize_with(index + 1, || None);
        }
        assert!(self.slots[index].is_none(), "connection {index} is opened twice");
        self.serial += 1;
        self.count += 1;
        self.slots[index].insert(Box::new(new(Client { conn: id, serial: self.serial })))
    }

    pub fn remove(&mut self, id: ConnId) -> Option<Box<Conn>> {
        let conn = self.slots.get_mut(id.0 as usize)?.take()?;
        self.count -= 1;
        Some(conn)
    }

    pub fn get(&self, id: ConnId) -> Option<&Conn> {
        self.slots.get(id.0 as usize)?.as_deref()
    }

    pub fn get_mut(&mut self, id: ConnId) -> Option<&mut Conn> {
        self.slots.get_mut(id.0 as usize)?.as_deref_mut()
    }

    /// The client's connection, unless it is gone.
    pub fn of(&mut self, client: Client) -> Option<&mut Conn> {
        self.get_mut(client.conn).filter(|conn| conn.client == client)
    }

    pub fn reset_stats(&mut self) {
        for conn in self.slots.iter_mut().flatten() {
            conn.stats.reset();
        }
    }

    pub fn status(&self, id: ConnId) -> Option<ConnStatus<'_>> {
        let &Conn { session, timeout_ms, outstanding, paused, phase, ref stats, .. } =
            self.get(id)?;
        let is_open = matches!(phase, Phase::Open | Phase::Listing);
        Some(ConnStatus { session, timeout_ms, outstanding, paused, is_open, stats })
    }
}

impl Index<ConnId> for Conns {
    type Output = Conn;

    fn index(&self, id: ConnId) -> &Conn {
        self.get(id).expect("a connection stays until the shell reports its end")
    }
}

impl IndexMut<ConnId> for Conns {
    fn index_mut(&mut self, id: ConnId) -> &mut Conn {
        self.get_mut(id).expect("a connection stays until the shell reports its end")
    }
}

/// One connection, for `cons`.
#[derive(Clone, Debug)]
pub struct ConnStatus<'a> {
    /// Its session, or 0.
    pub session: i64,
    /// The negotiated timeout in ms.
    pub timeout_ms: i32,
    /// Requests that are not answered yet.
    pub outstanding: u32,
    /// Whether reading from it is paused.
    pub paused: bool,
    /// Whether its requests are executed. In a stall that begins after the handshake.
    pub is_open: bool,
    /// Its counters.
    pub stats: &'a ConnStats,
}

/// Counters since the start or the last `srst`. Latencies are in ms.
#[derive(Clone, Debug, Default)]
pub struct ServerStats {
    /// Frames received.
    pub received: u64,
    /// Frames sent.
    pub sent: u64,
    /// The smallest latency of a request; `i64::MAX` before the first.
    pub min_latency_ms: i64,
    /// The largest latency of a request.
    pub max_latency_ms: i64,
    /// The sum of all latencies.
    pub total_latency_ms: i64,
    /// Requests measured.
    pub count: u64,
    /// Failed authentications; `srst` keeps this.
    pub auth_failed: u64,
    /// Sessions that timed out; `srst` keeps this.
    pub sessions_expired: u64,
    /// When the replica started, on the monotonic clock.
    pub started_ms: i64,
}

impl ServerStats {
    pub(super) fn new(started_ms: i64) -> ServerStats {
        ServerStats { min_latency_ms: i64::MAX, started_ms, ..ServerStats::default() }
    }

    pub(super) fn reset(&mut self) {
        let ServerStats { auth_failed, sessions_expired, started_ms, .. } = *self;
        *self = ServerStats { auth_failed, sessions_expired, ..ServerStats::new(started_ms) };
    }

    #[inline]
    pub(super) fn answered(&mut self, now: Now, arrived_ms: i64) {
        let latency_ms = now.mono_ms - arrived_ms;
        self.sent += 1;
        self.count += 1;
        self.total_latency_ms += latency_ms;
        self.min_latency_ms = self.min_latency_ms.min(latency_ms);
        self.max_latency_ms = self.max_latency_ms.max(latency_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_without_a_connection_costs_eight_bytes() {
        let mut conns = Conns::default();
        let id = ConnId(9_999);
        conns.open(id, |client| Conn::new(client, [127, 0, 0, 1].into(), 0));
        assert!(conns.remove(id).is_some());
        assert!(size_of_val(&conns.slots[..]) <= 8 * 10_000);
    }
}
