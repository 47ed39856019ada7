//! The table of client connections, and the statistics that operators can query.

use std::ops::{Index, IndexMut};

use zk_wire::Id;

use crate::conn::{ClientConn, ConnPhase, ConnStats};
use crate::ids::{ClientHandle, ConnId};
use crate::time::Now;

/// All client connections, indexed by ID. Indexing panics if the connection does not exist.
#[derive(Debug, Default)]
pub(super) struct ConnTable {
    /// Connections are boxed so that an unused slot takes only 8 bytes and the vector is cheap to
    /// grow.
    slots: Vec<Option<Box<ClientConn>>>,
    count: usize,
    /// The total number of connections opened so far.
    serial: u64,
}

impl ConnTable {
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns the IDs of all slots, including unused ones.
    pub fn ids(&self) -> impl Iterator<Item = ConnId> + use<> {
        (0..self.slots.len() as u32).map(ConnId)
    }

    pub fn open(
        &mut self,
        id: ConnId,
        new: impl FnOnce(ClientHandle) -> ClientConn,
    ) -> &mut ClientConn {
        let index = id.0 as usize;
        if self.slots.len() <= index {
            self.slots.resize_with(index + 1, || None);
        }
        assert!(self.slots[index].is_none(), "connection {index} was opened twice");
        self.serial += 1;
        self.count += 1;
        self.slots[index].insert(Box::new(new(ClientHandle { conn: id, serial: self.serial })))
    }

    pub fn remove(&mut self, id: ConnId) -> Option<Box<ClientConn>> {
        let conn = self.slots.get_mut(id.0 as usize)?.take()?;
        self.count -= 1;
        Some(conn)
    }

    pub fn get(&self, id: ConnId) -> Option<&ClientConn> {
        self.slots.get(id.0 as usize)?.as_deref()
    }

    pub fn get_mut(&mut self, id: ConnId) -> Option<&mut ClientConn> {
        self.slots.get_mut(id.0 as usize)?.as_deref_mut()
    }

    /// Returns the client's connection, or `None` if it has been removed or its ID has been reused.
    pub fn find_client(&mut self, client: ClientHandle) -> Option<&mut ClientConn> {
        self.get_mut(client.conn).filter(|conn| conn.client == client)
    }

    pub fn reset_stats(&mut self) {
        for conn in self.slots.iter_mut().flatten() {
            conn.stats.reset();
        }
    }

    pub fn status(&self, id: ConnId) -> Option<ConnStatus<'_>> {
        let &ClientConn {
            session, timeout_ms, outstanding, paused, phase, ref stats, ref ids, ..
        } = self.get(id)?;
        let is_open = matches!(phase, ConnPhase::Open | ConnPhase::Listing);
        Some(ConnStatus { session, timeout_ms, outstanding, paused, is_open, stats, ids })
    }
}

impl Index<ConnId> for ConnTable {
    type Output = ClientConn;

    fn index(&self, id: ConnId) -> &ClientConn {
        self.get(id).expect("a connection exists until the shell reports that it has closed")
    }
}

impl IndexMut<ConnId> for ConnTable {
    fn index_mut(&mut self, id: ConnId) -> &mut ClientConn {
        self.get_mut(id).expect("a connection exists until the shell reports that it has closed")
    }
}

/// The state of one connection, as reported by the `cons` command.
#[derive(Clone, Debug)]
pub struct ConnStatus<'a> {
    /// The session ID, or 0 if the connection has no session yet.
    pub session: i64,
    /// The negotiated session timeout.
    pub timeout_ms: i32,
    /// The number of unanswered requests.
    pub outstanding: u32,
    /// Whether reading from the connection is paused.
    pub paused: bool,
    /// Whether the server is executing the connection's requests. During a stall, this can still be
    /// false after the handshake has been answered.
    pub is_open: bool,
    pub stats: &'a ConnStats,
    /// The identities that the connection has authenticated as.
    pub ids: &'a [Id],
}

/// Server-wide statistics since startup or the last `srst` command.
#[derive(Clone, Debug, Default)]
pub struct ServerStats {
    /// The number of frames received.
    pub received: u64,
    /// The number of frames sent.
    pub sent: u64,
    /// The lowest request latency, or `i64::MAX` if no request has been answered yet.
    pub min_latency_ms: i64,
    pub max_latency_ms: i64,
    pub total_latency_ms: i64,
    /// The number of requests included in the latency statistics.
    pub count: u64,
    /// The number of failed authentication attempts. `srst` does not reset it.
    pub auth_failed: u64,
    /// The number of expired sessions. `srst` does not reset it.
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
    pub(super) fn record_reply(&mut self, now: Now, arrived_ms: i64) {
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
        let mut conns = ConnTable::default();
        let id = ConnId(9_999);
        conns.open(id, |client| ClientConn::new(client, [127, 0, 0, 1].into(), 0));
        assert!(conns.remove(id).is_some());
        assert!(size_of_val(&conns.slots[..]) <= 8 * 10_000);
    }
}
