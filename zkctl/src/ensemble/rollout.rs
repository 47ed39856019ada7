//! The order and pace of a change that is applied to one server at a time.

use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the key by which servers are sorted for a rolling restart.
///
/// A server that may be down comes first, because no other server can be stopped until it is back.
/// The leader comes last, so that the restart causes only one election.
pub fn restart_rank(may_be_down: bool, is_leader: bool) -> impl Ord {
    (!may_be_down, is_leader)
}

/// A limited wait for a server, during which each reason for waiting is shown once.
pub struct RolloutWait {
    deadline: Instant,
    last_reason: String,
}

impl RolloutWait {
    pub fn new(limit_s: u32) -> RolloutWait {
        let deadline = Instant::now() + Duration::from_secs(limit_s.into());
        RolloutWait { deadline, last_reason: String::new() }
    }

    pub fn has_expired(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Records the current reason for waiting, and returns whether it has changed.
    pub fn is_new_reason(&mut self, reason: &str) -> bool {
        std::mem::replace(&mut self.last_reason, reason.to_owned()) != reason
    }

    /// Sleeps until the next poll is due.
    pub fn pause(&self) {
        std::thread::sleep(
            POLL_INTERVAL.min(self.deadline.saturating_duration_since(Instant::now())),
        );
    }
}
