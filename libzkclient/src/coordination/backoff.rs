//! Slows down a recipe that keeps repeating a request or recreating its znode.

/// The number of consecutive attempts that are not delayed. Creating the parents or losing a
/// connection takes a few.
const IMMEDIATE_ATTEMPTS: u32 = 4;
const DELAY_MS_MIN: u64 = 50;
const DELAY_MS_MAX: u64 = 2000;
/// The time without an attempt after which the count starts again.
const QUIET_MS: u64 = 2 * DELAY_MS_MAX;

#[derive(Default)]
pub(super) struct Backoff {
    attempts: u32,
    last_attempt_ms: u64,
}

impl Backoff {
    /// Returns the earliest time for the next attempt.
    pub(super) fn due_ms(&self) -> u64 {
        let Some(doublings) = self.attempts.checked_sub(IMMEDIATE_ATTEMPTS) else { return 0 };
        let delay_ms = DELAY_MS_MIN.saturating_mul(2u64.saturating_pow(doublings));
        self.last_attempt_ms + delay_ms.min(DELAY_MS_MAX)
    }

    pub(super) fn on_attempt(&mut self, now_ms: u64) {
        if now_ms >= self.last_attempt_ms + QUIET_MS {
            self.attempts = 0;
        }
        self.attempts = self.attempts.saturating_add(1);
        self.last_attempt_ms = now_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_a_limit_and_end_after_a_quiet_period() {
        let mut backoff = Backoff::default();
        let mut now_ms = 0;
        for delay_ms in [0, 0, 0, 0, 50, 100, 200, 400, 800, 1600, 2000, 2000] {
            assert_eq!(backoff.due_ms().saturating_sub(now_ms), delay_ms);
            now_ms += delay_ms;
            backoff.on_attempt(now_ms);
        }
        backoff.on_attempt(now_ms + QUIET_MS);
        assert_eq!(backoff.due_ms(), 0);
    }
}
