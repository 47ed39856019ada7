//! Decides whether a metric has grown between the beginning and the end of a run.
//!
//! The first quarter of a run is a warm-up, during which buffers reach their final size and the
//! first snapshots and sessions complete. The median of the second quarter is compared with the
//! lower quartile of the last quarter. Other programs that compete for the CPU or the disk can only
//! increase a metric, so the lower quartile shows what the server itself needs. A leak, in
//! contrast, increases every late sample.

use std::fmt;

/// The minimum number of samples for meaningful quartiles.
pub const SAMPLES_MIN: usize = 16;

/// A measured quantity and the increase that is tolerated during a run.
#[derive(Debug)]
pub struct SoakMetric {
    pub name: &'static str,
    /// The unit, which is empty for a count.
    pub unit: &'static str,
    /// The tolerated increase as a fraction of the initial value. This must be well below 1,
    /// because a metric that grows linearly from zero only about doubles between the compared
    /// periods.
    pub relative_tolerance: f64,
    /// An additional tolerated increase, in the metric's unit.
    pub absolute_tolerance: f64,
}

/// The comparison of a metric's early and late samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct GrowthVerdict {
    /// The median of the run's second quarter.
    pub beginning: f64,
    /// The lower quartile of the run's last quarter.
    pub end: f64,
    /// The highest value of `end` that does not count as growth.
    pub limit: f64,
}

impl GrowthVerdict {
    /// Returns whether the metric increased by more than its tolerance.
    pub fn grew(&self) -> bool {
        self.end > self.limit
    }
}

impl fmt::Display for GrowthVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} at the beginning, {:.1} at the end", self.beginning, self.end)?;
        write!(f, ", at most {:.1}", self.limit)
    }
}

/// Compares the late samples of a metric with the early ones.
///
/// # Panics
/// Panics if there are fewer than [`SAMPLES_MIN`] samples.
pub fn evaluate(figure: &SoakMetric, samples: &[f64]) -> GrowthVerdict {
    let count = samples.len();
    assert!(count >= SAMPLES_MIN, "{count} samples of {} are too few", figure.name);
    let beginning = quantile(&samples[count / 4..count / 2], 0.5);
    let end = quantile(&samples[count - count / 4..], 0.25);
    GrowthVerdict {
        beginning,
        end,
        limit: beginning * (1.0 + figure.relative_tolerance) + figure.absolute_tolerance,
    }
}

/// Returns the value below which `fraction` of the values lie, or 0 if there are none.
pub fn quantile(values: &[f64], fraction: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let index = (sorted.len() as f64 * fraction) as usize;
    sorted.get(index).or(sorted.last()).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use crate::soak::measure::{
        CPU_PER_REPLY, DISK, FILES, MEMORY, SESSIONS, SNAPSHOT_TXNS, THREADS, WATCHES,
    };
    use crate::soak::probe::{READ_MEDIAN, WRITE_MEDIAN, WRITE_P99};

    /// Returns the 60 samples of a simulated run.
    fn series(value: impl FnMut(usize) -> f64) -> Vec<f64> {
        (0..60).map(value).collect()
    }

    /// Goal: steady growth is detected in every metric, even for a small leak.
    #[test]
    fn steady_growth_is_detected_in_every_metric() {
        let linear = |from: f64, per_sample: f64| series(|index| from + per_sample * index as f64);
        for (figure, samples) in [
            // One MiB leaks per sample, on top of 250 MiB of znodes.
            (&MEMORY, linear(250.0, 1.0)),
            // One socket leaks per sample.
            (&FILES, linear(40.0, 1.0)),
            (&THREADS, linear(6.0, 0.2)),
            // Old snapshots of 15 MiB each are never removed.
            (&DISK, linear(300.0, 15.0)),
            // The server stops taking snapshots.
            (&SNAPSHOT_TXNS, series(|index| 10_000.0 + 15_000.0 * index.saturating_sub(25) as f64)),
            (&SESSIONS, linear(80.0, 5.0)),
            (&WATCHES, linear(2000.0, 300.0)),
            (&WRITE_MEDIAN, linear(4.0, 1.0)),
            (&WRITE_P99, linear(15.0, 15.0)),
            (&READ_MEDIAN, linear(1.0, 0.5)),
            (&CPU_PER_REPLY, linear(12.0, 0.8)),
        ] {
            let verdict = evaluate(figure, &samples);
            assert!(verdict.grew(), "{}: {verdict}", figure.name);
        }
    }

    /// Goal: neither noise nor the warm-up counts as growth.
    #[test]
    fn noise_and_warm_up_do_not_count_as_growth() {
        for seed in 0..500 {
            let mut rng = Rng::new(seed);
            let mut noise = |bound: usize| rng.below(bound) as f64;
            for (figure, samples) in [
                // Memory grows during the first quarter of the run and then fluctuates.
                (&MEMORY, series(|index| 150.0 + 7.0 * index.min(14) as f64 + noise(12))),
                (&FILES, series(|_| 40.0 + noise(16))),
                (&THREADS, series(|_| 6.0 + noise(2))),
                // Every third sample, a new snapshot replaces the oldest one.
                (&DISK, series(|index| 300.0 + 15.0 * (index % 3) as f64 + noise(64))),
                (&SNAPSHOT_TXNS, series(|_| noise(20_000))),
                (&SESSIONS, series(|_| 80.0 + noise(30))),
                (&WATCHES, series(|_| noise(400))),
                (&WRITE_MEDIAN, series(|_| 3.0 + noise(5))),
                (&CPU_PER_REPLY, series(|_| 12.0 + noise(6))),
            ] {
                let verdict = evaluate(figure, &samples);
                assert!(!verdict.grew(), "{}, seed {seed}: {verdict}", figure.name);
            }
        }
    }

    /// Goal: a run passes even if another program uses the CPU for half of the last quarter.
    #[test]
    fn temporary_cpu_contention_does_not_count_as_growth() {
        for figure in [&WRITE_MEDIAN, &WRITE_P99, &READ_MEDIAN] {
            let verdict = evaluate(figure, &series(|index| if index > 51 { 500.0 } else { 4.0 }));
            assert!(!verdict.grew(), "{}: {verdict}", figure.name);
        }
    }

    #[test]
    #[should_panic(expected = "too few")]
    fn a_run_with_too_few_samples_is_not_evaluated() {
        evaluate(&MEMORY, &[1.0; SAMPLES_MIN - 1]);
    }
}
