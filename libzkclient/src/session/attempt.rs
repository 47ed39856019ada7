//! Decides how long a connection attempt may take.
//!
//! A silent server must not use up the session timeout while others are healthy, so each address
//! gets a share of it. A slow server or link must still succeed, so the limit applies to silence
//! rather than to the whole attempt, and it grows after timeouts. No attempt takes more than two
//! thirds of the session timeout, unless `connect_timeout_ms` replaces these rules.

use std::hash::Hash;

use super::Session;
use crate::state::State;

/// The smallest share of the session timeout that an address gets.
const ATTEMPT_MS_MIN: u64 = 1000;

/// What earlier attempts have shown about the time that a connection needs.
#[derive(Default)]
pub(super) struct AttemptHistory {
    /// How long the last successful attempt waited for the server to grant the session.
    handshake_ms: u64,
    /// How often a completed round has doubled the limit since then.
    doublings: u32,
    /// The number of failed attempts in the current round, which tries each address once.
    round_failures: usize,
    round_has_timeout: bool,
}

impl AttemptHistory {
    fn end_round(&mut self) {
        self.round_failures = 0;
        if std::mem::take(&mut self.round_has_timeout) {
            self.doublings = self.doublings.saturating_add(1);
        }
    }
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Returns the time at which the current attempt is abandoned.
    pub(super) fn attempt_deadline_ms(&self) -> u64 {
        if self.config.connect_timeout_ms > 0 {
            return self.attempt_started_ms.saturating_add(self.config.connect_timeout_ms);
        }
        let latest_ms = self.attempt_started_ms + self.read_timeout_ms();
        if self.state == State::Associating && self.authenticating.is_some() {
            // This server has renewed the session, and another would not make the KDC any faster.
            return latest_ms;
        }
        let progress_ms = self.attempt_started_ms.max(self.last_received_ms);
        progress_ms.saturating_add(self.silence_limit_ms()).min(latest_ms)
    }

    fn silence_limit_ms(&self) -> u64 {
        let share_ms = self.timeout_ms as u64 / self.hosts.addresses().len().max(1) as u64;
        // On a slow link, the session would expire during a round of attempts that are too short.
        let needed_ms = self.attempts.handshake_ms * 3 / 2;
        let initial_ms = share_ms.max(needed_ms).max(ATTEMPT_MS_MIN);
        // All servers may have become slow, so the first doubling cannot wait for the round to end.
        // Doubling after every timeout would let a silent minority use up the session timeout.
        let doublings = self.attempts.doublings.max(u32::from(self.attempts.round_has_timeout));
        initial_ms.saturating_mul(2u64.saturating_pow(doublings))
    }

    pub(super) fn on_attempt_answered(&mut self, now_ms: u64) {
        let handshake_ms = now_ms.saturating_sub(self.attempt_started_ms);
        self.attempts = AttemptHistory { handshake_ms, ..AttemptHistory::default() };
    }

    /// Records that the current attempt timed out. `on_attempt_failed` follows.
    pub(super) fn on_attempt_timed_out(&mut self) {
        self.attempts.round_has_timeout = true;
    }

    pub(super) fn on_attempt_failed(&mut self) {
        self.attempts.round_failures += 1;
        // Creating a session is a write, which may be slow on all servers. No session can expire
        // yet, and a whole round of short attempts would use up the caller's timeout.
        let was_creating_session = self.state == State::Associating && !self.has_global_id;
        if was_creating_session || self.attempts.round_failures >= self.hosts.addresses().len() {
            self.attempts.end_round();
        }
    }
}
