//! Detects a leader that has stopped responding.

use crate::zab::extension::LATE_MS;

/// The deadline by which a learner must hear from its leader.
#[derive(Debug)]
pub(super) struct LeaderTimeout {
    started_ms: i64,
    deadline_ms: i64,
    /// Whether the deadline has been extended for a stall since the last complete packet.
    was_extended: bool,
}

impl LeaderTimeout {
    pub fn new(now_ms: i64, timeout_ms: i64) -> LeaderTimeout {
        LeaderTimeout { started_ms: now_ms, deadline_ms: now_ms + timeout_ms, was_extended: false }
    }

    pub fn started_ms(&self) -> i64 {
        self.started_ms
    }

    pub fn deadline_ms(&self) -> i64 {
        self.deadline_ms
    }

    pub fn restart(&mut self, now_ms: i64, timeout_ms: i64) {
        self.started_ms = now_ms;
        self.deadline_ms = now_ms + timeout_ms;
    }

    pub fn on_packet(&mut self) {
        self.was_extended = false;
    }

    /// Extends the deadline once if it is checked much too late. That means that this process was
    /// stalled, so the leader's packets may simply not have been read yet.
    pub fn extend_if_stalled(&mut self, now_ms: i64) {
        if now_ms - self.deadline_ms > LATE_MS && !self.was_extended {
            self.was_extended = true;
            self.deadline_ms = now_ms + LATE_MS;
        }
    }
}
