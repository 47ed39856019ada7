//! Tracks the reasons why the event loop does not read a client's requests.

/// The number of liveness checks for which a client is paused if it repeats an oversized request.
const PENALTY_CHECKS: u8 = 5;
/// The number of liveness checks, about a second, after which a request no longer waits for the
/// sake of other clients. It must get a reply before the client abandons the connection.
const WAITED_CHECKS_MAX: u8 = 10;

/// A reason not to read from a client. Each value is a separate bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ReadPauseReason {
    /// The core has requested a pause, or the server is answering a four-letter word.
    Requested = 1,
    /// Too much output is queued for the client.
    OutputFull = 2,
    /// The client has sent more than one oversized request. This pause ends by itself.
    Oversized = 4,
    /// The connection will be closed as soon as its output has been sent.
    Closing = 8,
    /// The client's next request is waiting for space in the write window.
    WriteWindow = 16,
    /// The client's next request is a large read that follows an unanswered request.
    EarlierReply = 32,
    /// The client's next request is a write, and the audit log's reader has fallen behind.
    AuditLog = 64,
}

/// The set of reasons that apply to one client. Its requests are read only if the set is empty.
#[derive(Debug, Default)]
pub struct ReadPauseReasons {
    bits: u8,
    has_sent_oversized: bool,
    /// The number of liveness checks until [`ReadPauseReason::Oversized`] is removed.
    penalty_checks: u8,
    /// The number of liveness checks for which the next request has been waiting.
    waited_checks: u8,
    /// The lower bits of the time at which the next request began to wait, if it is waiting.
    waiting_since_ms: Option<u16>,
}

impl ReadPauseReasons {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.bits == 0
    }

    #[inline]
    pub fn contains(&self, reason: ReadPauseReason) -> bool {
        self.bits & (reason as u8) != 0
    }

    #[inline]
    pub fn is_closing(&self) -> bool {
        self.contains(ReadPauseReason::Closing)
    }

    #[inline]
    pub fn insert(&mut self, reason: ReadPauseReason) {
        self.bits |= reason as u8;
    }

    #[inline]
    pub fn remove(&mut self, reason: ReadPauseReason) {
        self.bits &= !(reason as u8);
    }

    /// Records an oversized request, and pauses the client unless this is its first one.
    pub fn on_oversized_request(&mut self) {
        if self.has_sent_oversized {
            self.penalty_checks = PENALTY_CHECKS;
            self.insert(ReadPauseReason::Oversized);
        }
        self.has_sent_oversized = true;
    }

    /// Records that the next request waits for the sake of other clients.
    pub fn begin_wait(&mut self, now_ms: i64) {
        self.waiting_since_ms.get_or_insert(now_ms as u16);
    }

    /// Records that no request was waiting during a pause.
    pub fn cancel_wait(&mut self) {
        self.waiting_since_ms = None;
    }

    /// Returns how long the next request has waited, if it has. The result wraps after a minute.
    #[inline]
    pub fn take_waited_ms(&mut self, now_ms: i64) -> Option<i64> {
        let since_ms = self.waiting_since_ms.take()?;
        Some((now_ms as u16).wrapping_sub(since_ms).into())
    }

    /// Returns whether the next request has waited too long, and resets the waiting time.
    #[inline]
    pub fn take_overdue(&mut self) -> bool {
        std::mem::take(&mut self.waited_checks) >= WAITED_CHECKS_MAX
    }

    /// Ends the pauses that have reached their time limit.
    pub fn on_liveness_check(&mut self) {
        for reason in [ReadPauseReason::WriteWindow, ReadPauseReason::EarlierReply] {
            if self.contains(reason) {
                self.waited_checks += 1;
                if self.waited_checks >= WAITED_CHECKS_MAX {
                    self.remove(reason);
                }
            }
        }

        self.penalty_checks = self.penalty_checks.saturating_sub(1);
        if self.penalty_checks == 0 {
            self.remove(ReadPauseReason::Oversized);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_penalty_expires_without_ending_other_pauses() {
        let mut reasons = ReadPauseReasons::default();
        reasons.on_oversized_request();
        assert!(reasons.is_empty(), "the first oversized request must not cause a pause");

        reasons.on_oversized_request();
        reasons.insert(ReadPauseReason::OutputFull);
        for _ in 0..PENALTY_CHECKS {
            assert!(reasons.contains(ReadPauseReason::Oversized));
            reasons.on_liveness_check();
        }
        assert!(!reasons.is_empty());

        reasons.remove(ReadPauseReason::OutputFull);
        assert!(reasons.is_empty());
    }

    #[test]
    fn a_long_wait_ends_and_makes_one_visit_overdue() {
        for reason in [ReadPauseReason::WriteWindow, ReadPauseReason::EarlierReply] {
            let mut reasons = ReadPauseReasons::default();
            reasons.insert(reason);
            for _ in 0..WAITED_CHECKS_MAX {
                assert!(reasons.contains(reason));
                reasons.on_liveness_check();
            }
            assert!(reasons.is_empty());
            assert!(reasons.take_overdue());
            assert!(!reasons.take_overdue());
        }
    }
}
