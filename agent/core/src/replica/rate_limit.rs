//! Limits how often a recurring warning is logged.

use crate::time::Now;

/// The rate limit of one log message. The first message is always allowed.
#[derive(Debug, Default)]
pub struct LogRateLimit {
    suppressed_until_ms: Option<i64>,
}

impl LogRateLimit {
    /// Returns whether the message may be logged now. If so, suppresses it for `interval_ms`.
    pub fn try_acquire(&mut self, now: Now, interval_ms: i64) -> bool {
        if self.is_suppressed(now) {
            return false;
        }
        self.suppress(now, interval_ms);
        true
    }

    pub fn is_suppressed(&self, now: Now) -> bool {
        self.suppressed_until_ms.is_some_and(|until_ms| now.mono_ms < until_ms)
    }

    pub fn suppress(&mut self, now: Now, interval_ms: i64) {
        self.suppressed_until_ms = Some(now.mono_ms + interval_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suppressed_messages_do_not_extend_the_interval() {
        let mut limit = LogRateLimit::default();
        let allowed =
            [0, 9, 10, 19].map(|mono_ms| limit.try_acquire(Now { mono_ms, wall_ms: 0 }, 10));
        assert_eq!(allowed, [true, false, true, false]);
    }
}
