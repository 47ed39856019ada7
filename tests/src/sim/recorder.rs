//! Records the events that simulated clients observe, as input for the history checker.

use std::collections::BTreeSet;

use crate::history::{HistoryEntry, RecordedEvent};

/// A chronological record of all client requests, replies and session events.
#[derive(Debug, Default)]
pub struct HistoryRecorder {
    pub entries: Vec<HistoryEntry>,
    /// Sessions that a read-only server granted.
    pub read_only_sessions: BTreeSet<i64>,
    /// The current simulated time.
    pub now_ms: i64,
    /// The number of requests that clients have sent.
    pub(super) calls: u64,
}

impl HistoryRecorder {
    pub(super) fn add(&mut self, event: RecordedEvent) {
        self.entries.push(HistoryEntry { at_ms: self.now_ms, event });
    }
}
