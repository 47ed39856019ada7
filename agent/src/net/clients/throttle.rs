//! Limits the rate of connect requests with a token bucket, like ZooKeeper's `BlueThrottle`.
//!
//! The throttle is disabled by default. It is deterministic, because the caller supplies the time
//! and the random numbers.

use crate::settings::ThrottleSettings;

/// A token bucket that also drops requests at random under sustained load.
#[derive(Debug)]
pub struct ConnectionThrottle {
    settings: ThrottleSettings,
    tokens: i64,
    filled_ms: i64,
    drop_probability: f64,
    updated_ms: i64,
}

impl ConnectionThrottle {
    /// Creates a throttle with a full bucket.
    pub fn new(settings: ThrottleSettings, now_ms: i64) -> ConnectionThrottle {
        let tokens = settings.tokens;
        ConnectionThrottle {
            settings,
            tokens,
            filled_ms: now_ms,
            drop_probability: 0.0,
            updated_ms: now_ms,
        }
    }

    /// Returns whether a connect request may proceed. `renewal` is whether it resumes an existing
    /// session, and `chance` is a random number from 0 to 1.
    pub fn admits(&mut self, renewal: bool, now_ms: i64, chance: f64) -> bool {
        let settings = &self.settings;
        if settings.tokens <= 0 {
            return true;
        }

        let elapsed_ms = now_ms - self.filled_ms;
        if elapsed_ms > settings.fill_ms {
            let filled = elapsed_ms.saturating_mul(settings.fill_count) / settings.fill_ms;
            self.tokens = settings.tokens.min(self.tokens.saturating_add(filled));
            self.filled_ms = now_ms;
        }

        self.update_probability(now_ms);
        if chance < self.drop_probability {
            return false;
        }

        let cost = if renewal { self.settings.renew_weight } else { self.settings.new_weight };
        if self.tokens < cost {
            return false;
        }
        self.tokens -= cost;
        true
    }

    /// Returns the probability of a random drop, from 0 to 1.
    pub fn drop_probability(&self) -> f64 {
        self.drop_probability
    }

    fn update_probability(&mut self, now_ms: i64) {
        let settings = &self.settings;
        if settings.freeze_ms == -1 || now_ms - self.updated_ms <= settings.freeze_ms {
            return;
        }
        self.updated_ms = now_ms;
        let used = settings.tokens - self.tokens;
        let decrease_threshold = (settings.tokens as f64 * settings.decrease_ratio).round() as i64;
        if self.tokens == 0 {
            self.drop_probability = (self.drop_probability + settings.drop_increase).min(1.0);
        } else if used <= decrease_threshold {
            self.drop_probability = (self.drop_probability - settings.drop_decrease).max(0.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(tokens: i64) -> ThrottleSettings {
        ThrottleSettings {
            tokens,
            fill_ms: 10,
            fill_count: 2,
            freeze_ms: -1,
            drop_increase: 0.5,
            drop_decrease: 0.25,
            decrease_ratio: 0.5,
            new_weight: 3,
            renew_weight: 2,
        }
    }

    #[test]
    fn without_tokens_there_is_no_throttle() {
        let mut throttle = ConnectionThrottle::new(settings(0), 0);
        assert!((0..1000).all(|_| throttle.admits(false, 0, 0.0)));
    }

    #[test]
    fn tokens_are_spent_and_come_back() {
        let mut throttle = ConnectionThrottle::new(settings(6), 0);
        assert!(throttle.admits(false, 0, 0.9));
        assert!(throttle.admits(true, 0, 0.9));
        assert!(!throttle.admits(true, 10, 0.9), "only one token is left before the refill");
        assert!(throttle.admits(true, 11, 0.9), "the refill should add two tokens");
        assert!(!throttle.admits(true, 12, 0.9));
    }

    #[test]
    fn an_empty_bucket_raises_the_odds_of_a_drop() {
        let mut throttle =
            ConnectionThrottle::new(ThrottleSettings { freeze_ms: 0, ..settings(3) }, 0);
        assert!(throttle.admits(false, 0, 0.9));
        assert!(!throttle.admits(false, 1, 0.9), "the bucket should be empty");
        assert_eq!(throttle.drop_probability(), 0.5);
        assert!(!throttle.admits(true, 21, 0.2), "the request should be dropped at random");
        assert_eq!(throttle.drop_probability(), 0.25, "the probability should have decreased");
        assert!(throttle.admits(true, 22, 0.2));
    }
}
