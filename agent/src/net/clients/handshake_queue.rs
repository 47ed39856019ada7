//! Decides which client performs its next TLS handshake step.
//!
//! Handshakes that have started come first. New clients are served from newest to oldest, because
//! both sides give a connection only a few seconds. If a long queue were served in order of
//! arrival, every handshake would start just before its timeout, and the work would be wasted.

use std::collections::VecDeque;

use crate::net::clients::io_thread::ClientSlotId;

/// The clients that are ready for a handshake step. Some of them may have disconnected.
#[derive(Debug, Default)]
pub struct HandshakeQueue {
    started: VecDeque<ClientSlotId>,
    /// The clients that are waiting for their first step, oldest first.
    new: VecDeque<ClientSlotId>,
}

impl HandshakeQueue {
    pub fn push_new(&mut self, client: ClientSlotId) {
        self.new.push_back(client);
    }

    pub fn push_started(&mut self, client: ClientSlotId) {
        self.started.push_back(client);
    }

    pub fn pop(&mut self) -> Option<ClientSlotId> {
        self.started.pop_front().or_else(|| self.new.pop_back())
    }

    pub fn is_empty(&self) -> bool {
        self.started.is_empty() && self.new.is_empty()
    }

    /// Removes the oldest new clients that have disconnected. Under sustained overload,
    /// [`HandshakeQueue::pop`] never reaches them.
    pub fn discard_closed(&mut self, mut is_closed: impl FnMut(ClientSlotId) -> bool) {
        while self.new.front().is_some_and(|client| is_closed(*client)) {
            self.new.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: an overloaded server keeps completing handshakes, and its queue stays bounded.
    /// Method: the server performs one step per tick, and a handshake needs two steps with a round
    /// trip between them. Three clients arrive in every tick, and disconnect after a timeout.
    #[test]
    fn handshakes_complete_during_overload() {
        const TICKS: u32 = 10_000;
        const ARRIVALS_PER_TICK: u32 = 3;
        const TIMEOUT_TICKS: u32 = 100;
        const ROUND_TRIP_TICKS: u32 = 5;

        let mut queue = HandshakeQueue::default();
        let mut in_transit = VecDeque::new();
        let mut completed = 0;
        for now in 0..TICKS {
            // An entry holds the client's time of arrival and the number of its next step.
            let is_closed = |(arrival, _): ClientSlotId| now >= arrival + TIMEOUT_TICKS;
            for _ in 0..ARRIVALS_PER_TICK {
                queue.push_new((now, 1));
            }
            if in_transit.front().is_some_and(|(due, _)| *due == now) {
                queue.push_started((in_transit.pop_front().unwrap().1, 2));
            }
            queue.discard_closed(is_closed);
            assert!(queue.new.len() as u32 <= ARRIVALS_PER_TICK * TIMEOUT_TICKS);

            match std::iter::from_fn(|| queue.pop()).find(|client| !is_closed(*client)) {
                Some((arrival, 1)) => in_transit.push_back((now + ROUND_TRIP_TICKS, arrival)),
                Some(_) => completed += 1,
                None => panic!("clients are waiting at tick {now}"),
            }
        }
        assert!(completed >= TICKS / 2 - ROUND_TRIP_TICKS, "only {completed} handshakes completed");
    }
}
