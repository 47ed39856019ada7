//! Chooses which old snapshots to keep for the history. This module performs no I/O.
//!
//! A *base* is a state from which the log can be replayed. The history starts at the oldest base
//! and shrinks one base at a time. Bases are spaced a quarter of the age limit or the size limit
//! apart.

use zk_wire::Zxid;

use crate::settings::HistoryLimits;

/// The number of intervals into which the bases divide each history limit.
const PARTS: u32 = 4;

/// A snapshot, or the empty tree before the first transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplayBase {
    pub zxid: Zxid,
    pub time_ms: i64,
    pub file_bytes: u64,
    /// The size of the segments that this base needs in addition to those kept for recovery.
    pub log_bytes: u64,
    /// Whether a gap in the log makes this base unreachable from all older bases.
    pub follows_gap: bool,
}

/// Returns the bases in `older` that should be kept, oldest first. `needed_ms` is the time of the
/// oldest snapshot that is kept for recovery.
pub fn choose(
    older: &[ReplayBase],
    needed_ms: i64,
    limits: HistoryLimits,
    now_ms: i64,
) -> Vec<ReplayBase> {
    if limits.age_ms == 0 || limits.bytes_max == 0 {
        return Vec::new();
    }
    (0..older.len())
        .map(|first| &older[first..])
        .filter(|candidates| now_ms < expiry_ms(candidates, needed_ms, limits))
        .map(|candidates| thin_out(candidates, limits))
        .find(|bases| bytes(bases) <= limits.bytes_max)
        .unwrap_or_default()
}

/// Returns the time at which the first base expires, which is when its successor reaches the age
/// limit.
fn expiry_ms(bases: &[ReplayBase], needed_ms: i64, limits: HistoryLimits) -> i64 {
    bases.get(1).map_or(needed_ms, |next| next.time_ms).saturating_add(limits.age_ms)
}

/// Returns the disk space used by these bases and their log segments.
pub fn bytes(bases: &[ReplayBase]) -> u64 {
    let snapshot_bytes: u64 = bases.iter().map(|base| base.file_bytes).sum();
    snapshot_bytes + bases.first().map_or(0, |oldest| oldest.log_bytes)
}

/// Drops each base that is too close to its predecessor in both time and log size.
fn thin_out(all: &[ReplayBase], limits: HistoryLimits) -> Vec<ReplayBase> {
    let mut kept = all.to_vec();
    kept.dedup_by(|next, last| {
        !next.follows_gap
            && next.time_ms.abs_diff(last.time_ms) < limits.age_ms as u64 / u64::from(PARTS)
            && last.log_bytes.abs_diff(next.log_bytes) < limits.bytes_max / u64::from(PARTS)
    });
    kept
}

#[cfg(test)]
mod tests {
    use zk_core::hash::SeededRng;

    use super::*;

    /// Goal: at any write rate, the history stays within the size limit and comes close to either
    /// the age limit or the size limit.
    #[test]
    fn the_history_stays_within_its_limits_and_reaches_one_of_them() {
        let limits = HistoryLimits { age_ms: 1000, bytes_max: 1000 };
        for seed in 0..200 {
            let mut rng = SeededRng::new(seed);
            let mut bases: Vec<ReplayBase> = Vec::new();
            let mut now_ms = 0;
            let step_ms = 10 + rng.below(40);
            let step_bytes = rng.below(50);
            for zxid in 0..500 {
                bases.push(ReplayBase {
                    zxid: Zxid(zxid),
                    time_ms: now_ms,
                    file_bytes: 5,
                    log_bytes: 0,
                    follows_gap: false,
                });
                now_ms += rng.below(step_ms) as i64;
                let written = rng.below(step_bytes);
                for base in &mut bases {
                    base.log_bytes += written;
                }
                bases = choose(&bases, now_ms, limits, now_ms);
                let reach_ms = now_ms - bases[0].time_ms;
                let bytes = bytes(&bases);
                assert!(bytes <= 1000 && reach_ms <= 1300 && bases.len() <= 10, "seed {seed}");
                assert!(reach_ms >= now_ms.min(1000) || bytes >= 690, "seed {seed}: {bases:?}");
            }
            assert_eq!(choose(&bases, now_ms, limits, now_ms + 1000), []);
            assert_eq!(choose(&bases, now_ms, HistoryLimits { age_ms: 0, ..limits }, 0), []);
        }
    }
}
