//! Tracks the syncs that a learner's leader has not answered yet.
//!
//! Concurrent linearizable reads share a sync, so that a flood of reads causes only a few packets
//! per round trip. A read must never share a sync that has already been sent, because the leader
//! may have answered that sync before it committed a write that the read has to see.

use std::collections::VecDeque;

use crate::bugs::{self, PlantedBug};
use crate::ids::ClientHandle;
use crate::pending::ENTRIES_KEPT;

/// While this many syncs are in flight, further reads wait for a reply and then share one sync.
const IN_FLIGHT_MAX: usize = 2;

#[derive(Debug, Default)]
pub(super) struct ForwardedSyncs {
    /// The clients that are waiting, oldest first. `None` marks a sync that this server sent after
    /// reporting its active sessions. The reply confirms that report and releases any held clients.
    waiting: VecDeque<Option<ClientHandle>>,
    /// The number of entries in `waiting` that each sync in flight confirms, oldest first.
    in_flight: VecDeque<usize>,
    /// The reads at the end of `waiting` whose sync has not been sent yet.
    unsent: Option<UnsentSync>,
}

#[derive(Debug)]
struct UnsentSync {
    /// The session of the first read, in whose name the sync is sent.
    session: i64,
    reads: usize,
}

impl ForwardedSyncs {
    /// Returns the number of requests that are waiting for a confirmation.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn shrink(&mut self) {
        self.waiting.shrink_to(ENTRIES_KEPT);
        self.in_flight.shrink_to(ENTRIES_KEPT);
    }

    /// Records a sync that has been sent for a single request.
    pub fn on_sent(&mut self, client: Option<ClientHandle>) {
        assert!(self.unsent.is_none(), "a sync has overtaken {:?}", self.unsent);
        self.waiting.push_back(client);
        self.in_flight.push_back(1);
    }

    /// Adds a read for the next shared sync to confirm.
    pub fn add_read(&mut self, client: ClientHandle, session: i64) {
        self.waiting.push_back(Some(client));
        if bugs::on(PlantedBug::ReadSharesSync)
            && let Some(reads) = self.in_flight.back_mut()
        {
            *reads += 1;
            return;
        }
        self.unsent.get_or_insert(UnsentSync { session, reads: 0 }).reads += 1;
    }

    /// Returns whether so few syncs are in flight that reads need not wait for theirs to be sent.
    pub fn has_room(&self) -> bool {
        self.in_flight.len() < IN_FLIGHT_MAX
    }

    /// Marks the shared sync as sent, and returns its session. Returns `None` if no read needs one.
    pub fn take_unsent(&mut self) -> Option<i64> {
        let UnsentSync { session, reads } = self.unsent.take()?;
        self.in_flight.push_back(reads);
        Some(session)
    }

    /// Records the leader's reply, and returns the number of requests that it confirms.
    pub fn on_reply(&mut self) -> usize {
        self.in_flight.pop_front().unwrap_or(0)
    }

    /// Removes the oldest request, which [`ForwardedSyncs::on_reply`] must have counted.
    pub fn take_confirmed(&mut self) -> Option<ClientHandle> {
        self.waiting.pop_front().expect("a sync confirms only requests that are waiting")
    }
}
