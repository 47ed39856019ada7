//! Whether a figure has grown from the beginning of a run to its end.
//!
//! The first quarter of the run is the warm-up: buffers reach their size, and the first snapshots and
//! sessions end. The second quarter is the beginning, the last quarter is the end. The median of the
//! beginning is compared with the lower quartile of the end: another program that needs the processor
//! or the disk for a while makes figures larger, never smaller, so the calm quarter of the end is
//! what the server needs by itself. What leaks is higher in each sample of the end.

use std::fmt;

/// Fewer samples than these are too few for quartiles.
pub const SAMPLES_MIN: usize = 16;

/// What is measured, and by how much it may differ without having grown.
#[derive(Debug)]
pub struct Figure {
    /// What it is.
    pub name: &'static str,
    /// Its unit, empty for a number of things.
    pub unit: &'static str,
    /// The part of the beginning's value that may be added to it. What grows evenly from nothing is
    /// about twice as high at the end as at the beginning, so this must be well below 1.
    pub share: f64,
    /// What may be added in any case, in its unit.
    pub slack: f64,
}

/// The verdict on a figure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Verdict {
    /// The median of the beginning.
    pub beginning: f64,
    /// The lower quartile of the end.
    pub end: f64,
    /// The largest value of the end that is still the same.
    pub most: f64,
}

impl Verdict {
    /// Whether it is more than it may be.
    pub fn grew(&self) -> bool {
        self.end > self.most
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} at the beginning, {:.1} at the end", self.beginning, self.end)?;
        write!(f, ", at most {:.1}", self.most)
    }
}

/// Compares the end with the beginning.
///
/// # Panics
/// With fewer than [`SAMPLES_MIN`] samples.
pub fn evaluate(figure: &Figure, samples: &[f64]) -> Verdict {
    let count = samples.len();
    assert!(count >= SAMPLES_MIN, "{count} samples of {} are too few", figure.name);
    let beginning = part_below(&samples[count / 4..count / 2], 0.5);
    let end = part_below(&samples[count - count / 4..], 0.25);
    Verdict { beginning, end, most: beginning * (1.0 + figure.share) + figure.slack }
}

/// The value below which this part of the values lies; 0 for an empty list.
pub fn part_below(values: &[f64], fraction: f64) -> f64 {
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
        DISK, FILES, MEMORY, PROCESSOR, SESSIONS, SNAPSHOT_TXNS, THREADS, WATCHES,
    };
    use crate::soak::probe::{READ_MEDIAN, WRITE_LATE, WRITE_MEDIAN};

    /// A run of sixty samples.
    fn series(value: impl FnMut(usize) -> f64) -> Vec<f64> {
        (0..60).map(value).collect()
    }

    /// Goal: each figure that grows with time is found, beginning with a small leak.
    #[test]
    fn what_grows_is_found() {
        let linear = |from: f64, per_sample: f64| series(|index| from + per_sample * index as f64);
        for (figure, samples) in [
            // One MiB a sample, over 250 MiB of znodes.
            (&MEMORY, linear(250.0, 1.0)),
            // One socket a sample that is never closed.
            (&FILES, linear(40.0, 1.0)),
            (&THREADS, linear(6.0, 0.2)),
            // Snapshots of 15 MiB that are never removed.
            (&DISK, linear(300.0, 15.0)),
            // No snapshot is taken after the beginning.
            (&SNAPSHOT_TXNS, series(|index| 10_000.0 + 15_000.0 * index.saturating_sub(25) as f64)),
            (&SESSIONS, linear(80.0, 5.0)),
            (&WATCHES, linear(2000.0, 300.0)),
            (&WRITE_MEDIAN, linear(4.0, 1.0)),
            (&WRITE_LATE, linear(15.0, 15.0)),
            (&READ_MEDIAN, linear(1.0, 0.5)),
            (&PROCESSOR, linear(12.0, 0.8)),
        ] {
            let verdict = evaluate(figure, &samples);
            assert!(verdict.grew(), "{}: {verdict}", figure.name);
        }
    }

    /// Goal: noise is no growth, nor is what a warm-up brings.
    #[test]
    fn noise_and_a_warm_up_pass() {
        for seed in 0..500 {
            let mut rng = Rng::new(seed);
            let mut noise = |bound: usize| rng.below(bound) as f64;
            for (figure, samples) in [
                // It grows for a quarter of the run, then it goes up and down.
                (&MEMORY, series(|index| 150.0 + 7.0 * index.min(14) as f64 + noise(12))),
                (&FILES, series(|_| 40.0 + noise(16))),
                (&THREADS, series(|_| 6.0 + noise(2))),
                // A snapshot comes with every third sample, and then the oldest one goes.
                (&DISK, series(|index| 300.0 + 15.0 * (index % 3) as f64 + noise(64))),
                (&SNAPSHOT_TXNS, series(|_| noise(20_000))),
                (&SESSIONS, series(|_| 80.0 + noise(30))),
                (&WATCHES, series(|_| noise(400))),
                (&WRITE_MEDIAN, series(|_| 3.0 + noise(5))),
                (&PROCESSOR, series(|_| 12.0 + noise(6))),
            ] {
                let verdict = evaluate(figure, &samples);
                assert!(!verdict.grew(), "{}, seed {seed}: {verdict}", figure.name);
            }
        }
    }

    /// Goal: another program that takes the processor for half of the end does not fail a run.
    #[test]
    fn a_busy_neighbour_passes() {
        for figure in [&WRITE_MEDIAN, &WRITE_LATE, &READ_MEDIAN] {
            let verdict = evaluate(figure, &series(|index| if index > 51 { 500.0 } else { 4.0 }));
            assert!(!verdict.grew(), "{}: {verdict}", figure.name);
        }
    }

    #[test]
    #[should_panic(expected = "too few")]
    fn a_run_of_a_moment_is_not_evaluated() {
        evaluate(&MEMORY, &[1.0; SAMPLES_MIN - 1]);
    }
}
