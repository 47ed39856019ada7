//! Derives each connection's recent traffic from its byte counters.
//!
//! Requests only increment the counters. This meter copies them once per period of the traffic
//! meter, so that byte rates and request rates cover the same time.

use crate::net::ClientTable;
use crate::net::clients::counters::ByteCounts;

/// The generation and the counters of the connection in each slot.
type SavedCounts = Vec<(u32, ByteCounts)>;

/// The counters at the start of the current and the previous period.
#[derive(Debug, Default)]
pub struct ClientBytesMeter {
    current: SavedCounts,
    previous: SavedCounts,
}

impl ClientBytesMeter {
    /// Starts a new period. The connection limit bounds the work.
    #[cold]
    pub fn rotate(&mut self, clients: &ClientTable) {
        let save =
            |slot| clients.get(slot).map(|conn| (conn.generation, conn.bytes)).unwrap_or_default();
        self.previous =
            std::mem::replace(&mut self.current, (0..clients.slots()).map(save).collect());
    }

    /// Returns the part of a connection's `total` that it transferred in the two periods.
    pub fn recent(&self, slot: u32, generation: u32, total: ByteCounts) -> ByteCounts {
        match self.previous.get(slot as usize) {
            Some((saved_generation, before)) if *saved_generation == generation => ByteCounts {
                received: total.received.saturating_sub(before.received),
                sent: total.sent.saturating_sub(before.sent),
            },
            _ => total,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_slot_does_not_inherit_the_earlier_counts() {
        let counts = |bytes| ByteCounts { received: bytes, sent: 2 * bytes };
        let meter = ClientBytesMeter { previous: vec![(7, counts(10))], current: Vec::new() };
        assert_eq!(meter.recent(0, 7, counts(15)), counts(5));
        assert_eq!(meter.recent(0, 8, counts(15)), counts(15));
        assert_eq!(meter.recent(1, 7, counts(15)), counts(15));
    }
}
