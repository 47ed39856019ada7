//! Measures how long a member spends in elections, synchronizing and unavailable.

use zk_core::histogram::Histogram;
use zk_core::replica::{ServerRole, ZabPhase};

/// Timing statistics for the ZAB phases that a member has gone through.
#[derive(Debug, Default)]
pub struct ZabPhaseMeter {
    /// The current phase and its start time, or `None` before the first turn.
    current: Option<(ZabPhase, i64)>,
    /// The time at which the server stopped serving, or `None` while it is serving.
    unavailable_since_ms: Option<i64>,
    /// The time at which the last election ended.
    elected_ms: i64,
    /// The number of elections that have started.
    pub elections: u64,
    /// The durations of completed elections.
    pub election_ms: Histogram,
    /// The time from the end of an election until the server started serving as a follower.
    pub follower_sync_ms: Histogram,
    /// The time from the end of an election until the server started serving as an observer.
    pub observer_sync_ms: Histogram,
    /// The durations of the periods in which the server was not serving.
    pub unavailable_ms: Histogram,
    /// The durations of the unavailable periods that ended with this server becoming the leader.
    pub leader_unavailable_ms: Histogram,
}

impl ZabPhaseMeter {
    /// Returns whether `phase` differs from the current phase.
    #[inline]
    pub fn is_new(&self, phase: ZabPhase) -> bool {
        self.current.is_none_or(|(current, _)| current != phase)
    }

    /// Records the transition to a new phase.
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
        let mut phases = ZabPhaseMeter::default();
        for (phase, at_ms) in [(Election, 10), (Discovery, 30), (Election, 50), (Discovery, 55)] {
            phases.enter(phase, ServerRole::Looking, at_ms);
        }
        phases.enter(Broadcast, ServerRole::Following, 62);
        let sums = [&phases.election_ms, &phases.follower_sync_ms, &phases.unavailable_ms];
        assert_eq!(sums.map(|times| times.distribution().sum), [25, 7, 52]);
        assert_eq!(phases.elections, 2);
    }
}
