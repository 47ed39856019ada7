//! Computes the measurements of an episode from its history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::history::{EpisodeHistory, LockTenure};

/// The longest gap between acknowledged writes that does not count as an outage.
const GAP_MS_MAX: u64 = 1000;
/// The default of `agent.holdMs`, which is how long a held client may have to wait.
const HOLD_MS: u64 = 3000;

/// The rule that decides whether a measurement of this build is acceptable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JudgingRule {
    MustBeZero,
    /// The value must not consistently exceed another ensemble's by more than this margin.
    Margin(u64),
    /// Like `Margin`, but only for trials without an election, because a new leader renews all
    /// sessions.
    MarginUnderOneLeader(u64),
    Informational,
}

/// A quantity that is measured in every episode.
#[derive(Clone, Copy, Debug)]
pub struct EpisodeMeasure {
    /// The name in stored results.
    pub key: &'static str,
    pub title: &'static str,
    pub rule: JudgingRule,
}

const fn measure(key: &'static str, title: &'static str, rule: JudgingRule) -> EpisodeMeasure {
    EpisodeMeasure { key, title, rule }
}

/// All measured quantities, in the order of the report's rows.
pub const MEASURES: [EpisodeMeasure; 13] = {
    use JudgingRule::*;
    [
        measure("writes", "Acknowledged writes checked", Informational),
        measure("lost_writes", "Lost writes", MustBeZero),
        measure("not_linearizable", "Histories that are not linearizable", MustBeZero),
        measure("lock_overlaps", "Overlapping lock holders", MustBeZero),
        measure("expired_sessions", "Expired live sessions", Margin(0)),
        measure("reads", "Reads without a sync", Informational),
        measure("stale_reads", "Stale reads", Margin(5)),
        measure("outage_ms", "Seconds without service for any client", Margin(HOLD_MS)),
        measure(
            "client_outage_ms",
            "Seconds without service for the average client",
            Margin(HOLD_MS),
        ),
        measure(
            "hung_session_ms",
            "Seconds until hung clients' sessions expired",
            MarginUnderOneLeader(HOLD_MS),
        ),
        measure("exits", "Unplanned server exits", Margin(0)),
        measure("operator_needed", "Episodes that needed an operator", Margin(0)),
        measure("unrecovered", "Episodes that a full restart did not repair", Margin(0)),
    ]
};

/// The measurements of one episode, keyed by [`EpisodeMeasure::key`].
pub type EpisodeFigures = BTreeMap<String, u64>;

/// Computes the measurements from the history and the names of the lost writes.
pub fn of_history(history: &EpisodeHistory, lost: &BTreeSet<String>) -> EpisodeFigures {
    let Range { start, end } = history.span_ms;
    let kept = history.ledger.iter().filter(|write| !lost.contains(&write.name));
    let ends_ms = history.workers_finished_ms.iter().map(|finished| finished.unwrap_or(end));
    // Once a worker has finished, the silence of the others no longer shows an outage of the whole
    // ensemble.
    let all_active = start..ends_ms.clone().min().unwrap_or(end);
    let worker_outages_ms = ends_ms.enumerate().map(|(worker, end)| {
        let own = kept.clone().filter(|write| write.worker == worker);
        outage_ms(own.map(|write| write.acknowledged_ms), start..end)
    });
    let workers = history.workers_finished_ms.len().max(1) as u64;
    let stale = history.plain_reads.iter().filter(|read| read.is_stale());

    let figures = [
        ("writes", history.ledger.len() as u64),
        ("lost_writes", lost.len() as u64),
        ("lock_overlaps", lock_overlaps(&history.tenures).len() as u64),
        ("expired_sessions", history.lost_sessions.len() as u64),
        ("reads", history.plain_reads.len() as u64),
        ("stale_reads", stale.count() as u64),
        ("client_outage_ms", worker_outages_ms.sum::<u64>() / workers),
        ("outage_ms", outage_ms(kept.map(|write| write.acknowledged_ms), all_active)),
        ("hung_session_ms", history.hung_session_ended_ms.unwrap_or(end).saturating_sub(start)),
        ("harness_pause_ms", history.harness_pause_ms),
    ];
    figures.map(|(key, value)| (key.to_owned(), value)).into()
}

/// Returns each tenure during which another client acquired the same lock, paired with the first
/// such tenure of another client.
pub fn lock_overlaps(tenures: &[LockTenure]) -> Vec<[&LockTenure; 2]> {
    let with_intruder = tenures.iter().filter_map(|holder| {
        let mut rivals = tenures
            .iter()
            .filter(|other| other.lock == holder.lock && other.client != holder.client);
        Some([holder, rivals.find(|rival| holder.span_ms.contains(&rival.span_ms.start))?])
    });
    with_intruder.collect()
}

/// Adds up the long gaps between the acknowledgments within a period.
fn outage_ms(acknowledged_ms: impl Iterator<Item = u64>, span_ms: Range<u64>) -> u64 {
    let mut times: Vec<u64> = acknowledged_ms.filter(|time| span_ms.contains(time)).collect();
    times.extend([span_ms.start, span_ms.end]);
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).filter(|gap| *gap > GAP_MS_MAX).sum()
}

#[cfg(test)]
mod tests {
    use super::super::history::{LedgerWrite, PlainRead};
    use super::*;

    /// Returns a history in which two workers each write once per second for ten seconds.
    fn healthy() -> EpisodeHistory {
        let write = |n: usize| LedgerWrite {
            worker: n % 2,
            name: n.to_string(),
            acknowledged_ms: 500 * n as u64,
        };
        EpisodeHistory {
            span_ms: 0..30_000,
            workers_finished_ms: vec![Some(10_000); 2],
            ledger: (0..20).map(write).collect(),
            ..EpisodeHistory::default()
        }
    }

    #[test]
    fn lost_writes_do_not_count_as_service() {
        assert_eq!(of_history(&healthy(), &BTreeSet::new())["outage_ms"], 0);
        let figures = of_history(&healthy(), &(5..10).map(|n| n.to_string()).collect());
        assert_eq!(figures["lost_writes"], 5);
        assert_eq!(figures["outage_ms"], 3000);
    }

    #[test]
    fn a_stuck_worker_has_no_service_until_the_end() {
        let mut history = healthy();
        history.ledger.retain(|write| write.worker == 0);
        history.workers_finished_ms[1] = None;
        let figures = of_history(&history, &BTreeSet::new());
        assert_eq!(figures["outage_ms"], 0);
        assert_eq!(figures["client_outage_ms"], 15_000);
    }

    #[test]
    fn only_simultaneous_holders_of_one_lock_overlap() {
        let tenure =
            |lock, client: &str, span_ms| LockTenure { lock, client: client.into(), span_ms };
        for (lock, span_ms, count) in
            [(0, 19..30, 1), (0, 0..11, 1), (0, 15..15, 1), (0, 20..30, 0), (1, 15..30, 0)]
        {
            let tenures = [tenure(0, "first", 10..20), tenure(lock, "second", span_ms)];
            assert_eq!(lock_overlaps(&tenures).len(), count, "{tenures:?}");
        }
    }

    #[test]
    fn a_read_below_the_acknowledged_version_is_stale() {
        let read = |version| PlainRead { rank: 0, started_ms: 0, acknowledged_version: 5, version };
        let history = EpisodeHistory { plain_reads: [4, 5, 6, 7].map(read).into(), ..healthy() };
        assert_eq!(of_history(&history, &BTreeSet::new())["stale_reads"], 1);
    }
}
