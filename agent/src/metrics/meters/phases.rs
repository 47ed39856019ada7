//! Times elections, catching up, and how long a member did not serve.

use zk_core::histogram::Histogram;
use zk_core::replica::{ServerRole, ZabPhase};

/// The phases that a member has gone through. Times are in ms.
#[derive(Debug, Default)]
pub struct Phases {
    /// The current phase and its beginning; `None` before the first turn.
    current: Option<(ZabPhase, i64)>,
    /// When the server last ceased to serve.
    unavailable_since_ms: Option<i64>,
    /// When the last election ended.
    elected_ms: i64,
    /// Elections that were begun.
    pub elections: u64,
    /// How long they took.
    pub election_ms: Histogram,
    /// From the end of an election until the server served as a follower.
    pub follower_sync_ms: Histogram,
    /// The same for an observer.
    pub observer_sync_ms: Histogram,
    /// Times without service.
    pub unavailable_ms: Histogram,
    /// Those after which this server led.
    pub leader_unavailable_ms: Histogram,
}

impl Phases {
    /// Whether this is another phase than the current one.
    #[inline]
    pub fn is_new(&self, phase: ZabPhase) -> bool {
        self.current.is_none_or(|(current, _)| current != phase)
    }

    /// A phase begins.
    pub fn enter(&mut self, phase: ZabPhase, role: ServerRole, now_ms: i64) {
        if let Some((ZabPhase::Election, began_ms)) = self.current.replace((phase, now_ms)) {
            self.election_ms.add(now_ms - began_ms);
            self.elected_ms = now_ms;
        }
        if phase == ZabPhase::Election {
            self.elections += 1;
        }

        if phase != ZabPhase::Broadcast {
            if self.unavailable_since_ms.is_none() {
                self.unavailable_since_ms = Some(now_ms);
                self.elected_ms = now_ms;
            }
        } else if let Some(unavailable_since_ms) = self.unavailable_since_ms.take() {
            self.unavailable_ms.add(now_ms - unavailable_since_ms);
            match role {
                ServerRole::Following => self.follower_sync_ms.add(now_ms - self.elected_ms),
                ServerRole::Observing => self.observer_sync_ms.add(now_ms - self.elected_ms),
                _ => self.leader_unavailable_ms.add(now_ms - unavailable_since_ms),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_attempt_belongs_to_the_same_time_without_service() {
        use ZabPhase::{Broadcast, Discovery, Election};
        let mut phases = Phases::default();
        for (phase, at_ms) in [(Election, 10), (Discovery, 30), (Election, 50), (Discovery, 55)] {
            phases.enter(phase, ServerRole::Looking, at_ms);
        }
        phases.enter(Broadcast, ServerRole::Following, 62);
        let sums = [&phases.election_ms, &phases.follower_sync_ms, &phases.unavailable_ms];
        assert_eq!(sums.map(|times| times.distribution().sum), [25, 7, 52]);
        assert_eq!(phases.elections, 2);
    }
}
