//! Histograms that record values with a relative error of at most 1%.
//!
//! Each value below 128 has its own bucket. Above that, each doubling is divided into 64 buckets.
//! Recording a value never allocates. Readers take a [`HistogramSnapshot`], which contains only the
//! nonempty buckets.

const STEP_BITS: u32 = 6;
/// Larger values are counted in the last bucket. The sum and maximum still use the exact value.
const VALUE_MAX: u64 = (1 << 30) - 1;
const BUCKETS: usize = bucket_of(VALUE_MAX) + 1;

const fn bucket_of(value: u64) -> usize {
    let shift = (value | 1).ilog2().saturating_sub(STEP_BITS);
    ((shift as usize) << STEP_BITS) + (value >> shift) as usize
}

/// Returns the midpoint of a bucket.
fn value_of(bucket: usize) -> f64 {
    let shift = (bucket >> STEP_BITS).saturating_sub(1);
    let lowest = (bucket - (shift << STEP_BITS)) << shift;
    lowest as f64 + ((1usize << shift) - 1) as f64 / 2.0
}

/// A histogram of nonnegative integers with logarithmic buckets.
#[derive(Debug)]
pub struct Histogram {
    counts: Box<[u64]>,
    count: u64,
    sum: u64,
    /// The smallest value, or `u64::MAX` if the histogram is empty.
    min: u64,
    max: u64,
    /// The value that was most recently passed to [`Histogram::add`].
    last: Option<i64>,
    /// How many times `last` has been repeated. The other fields do not include these repeats yet.
    repeats: u64,
}

impl Default for Histogram {
    fn default() -> Histogram {
        Histogram {
            counts: vec![0; BUCKETS].into(),
            count: 0,
            sum: 0,
            min: u64::MAX,
            max: 0,
            last: None,
            repeats: 0,
        }
    }
}

impl Histogram {
    /// Records a value. Negative values, which wall-clock differences can produce, count as 0.
    ///
    /// Repeating the previous value only increments a counter. This case is common, because the
    /// transactions in a batch usually have the same latency.
    #[inline]
    pub fn add(&mut self, value: i64) {
        if self.last == Some(value) {
            self.repeats = self.repeats.wrapping_add(1);
        } else {
            self.add_other(value);
        }
    }

    #[inline(never)]
    fn add_other(&mut self, value: i64) {
        if let Some(last) = self.last.replace(value)
            && self.repeats > 0
        {
            self.add_times(last, self.repeats);
        }
        self.repeats = 0;
        self.add_times(value, 1);
    }

    /// Adds the same value several times.
    #[inline]
    pub fn add_times(&mut self, value: i64, times: u64) {
        let value = value.max(0) as u64;
        self.counts[bucket_of(value.min(VALUE_MAX))] += times;
        self.count += times;
        self.sum = self.sum.wrapping_add(value.wrapping_mul(times));
        self.min = self.min.min(value);
        self.max = self.max.max(value);
    }

    /// Returns a copy of the current counts.
    pub fn distribution(&self) -> HistogramSnapshot {
        let used = bucket_of(self.min.min(VALUE_MAX))..=bucket_of(self.max.min(VALUE_MAX));
        let counts = self.counts.get(used.clone()).unwrap_or_default();
        let mut buckets = Vec::with_capacity(counts.len().min(self.count as usize));
        buckets.extend(used.zip(counts.iter().copied()).filter(|(_, count)| *count > 0));
        let last = self.last.unwrap_or(0).max(0) as u64;
        let repeated = bucket_of(last.min(VALUE_MAX));
        if let Ok(index) = buckets.binary_search_by_key(&repeated, |(bucket, _)| *bucket) {
            buckets[index].1 += self.repeats;
        }
        HistogramSnapshot {
            buckets,
            count: self.count + self.repeats,
            sum: self.sum.wrapping_add(last.wrapping_mul(self.repeats)),
            min: self.min.min(self.max),
            max: self.max,
        }
    }
}

/// A point-in-time copy of a [`Histogram`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistogramSnapshot {
    /// The index and count of each nonempty bucket, in ascending order.
    buckets: Vec<(usize, u64)>,
    /// The number of values.
    pub count: u64,
    pub sum: u64,
    /// The smallest value, or 0 if there are no values.
    pub min: u64,
    pub max: u64,
}

impl HistogramSnapshot {
    /// Creates a snapshot that contains a single value.
    pub fn of_one(value: i64) -> HistogramSnapshot {
        let value = value.max(0) as u64;
        let buckets = vec![(bucket_of(value.min(VALUE_MAX)), 1)];
        HistogramSnapshot { buckets, count: 1, sum: value, min: value, max: value }
    }

    /// Returns the quantile for a `share` between 0 and 1, or `None` if there are no values.
    pub fn quantile(&self, share: f64) -> Option<f64> {
        let rank = (self.count as f64 * share).ceil() as u64;
        let mut seen = 0;
        for (bucket, count) in &self.buckets {
            seen += count;
            if seen >= rank {
                return Some(value_of(*bucket).clamp(self.min as f64, self.max as f64));
            }
        }
        None
    }

    /// Returns the number of values up to and including the bucket that contains `bound`.
    pub fn count_through(&self, bound: u64) -> u64 {
        let last = bucket_of(bound.min(VALUE_MAX));
        self.buckets.iter().take_while(|(bucket, _)| *bucket <= last).map(|(_, count)| count).sum()
    }

    /// Returns the values recorded since `before`, or all values if the histogram has been reset.
    /// The result's `min` and `max` still cover all values.
    pub fn since(&self, before: &HistogramSnapshot) -> HistogramSnapshot {
        let mut new = self.clone();
        for (bucket, old) in &before.buckets {
            match new.buckets.binary_search_by_key(bucket, |(bucket, _)| *bucket) {
                Ok(index) if new.buckets[index].1 >= *old => new.buckets[index].1 -= old,
                _ => return self.clone(),
            }
        }
        new.buckets.retain(|(_, count)| *count > 0);
        new.count -= before.count;
        new.sum = new.sum.wrapping_sub(before.sum);
        new
    }

    /// Recomputes `min` and `max` from the buckets. This is useful for the result of `since`.
    pub fn narrowed(self) -> HistogramSnapshot {
        let [min, max] = [0.0, 1.0].map(|share| self.quantile(share).unwrap_or(0.0) as u64);
        HistogramSnapshot { min, max, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::SeededRng;

    #[test]
    fn every_quantile_is_within_one_percent() {
        let mut rng = SeededRng::new(7);
        let mut values: Vec<u64> = (0..20_000).map(|n| rng.below(2 << (n % 30))).collect();
        let mut histogram = Histogram::default();
        for value in &values {
            histogram.add(*value as i64);
        }
        values.sort_unstable();
        let all = histogram.distribution();
        for permille in 1..=1000 {
            let share = f64::from(permille) / 1000.0;
            let exact = values[(values.len() as f64 * share).ceil() as usize - 1] as f64;
            let found = all.quantile(share).unwrap();
            assert!((found - exact).abs() <= exact / 100.0, "{share}: {found}, not {exact}");
        }
        assert_eq!(all.sum, values.iter().sum::<u64>());
        assert_eq!(all.count_through(100), values.partition_point(|value| *value <= 100) as u64);
    }

    #[test]
    fn a_window_holds_only_later_values_and_survives_a_reset() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.distribution().quantile(0.5), None);
        histogram.add_times(5, 100);
        let before = histogram.distribution();
        assert_eq!(before.since(&before).quantile(0.5), None);
        histogram.add(-3);
        histogram.add(i64::MAX);
        let window = histogram.distribution().since(&before);
        assert_eq!((window.count, window.quantile(0.5)), (2, Some(0.0)));
        let mut reset = Histogram::default();
        reset.add(5);
        assert_eq!(reset.distribution().since(&before).count, 1);
    }

    #[test]
    fn repeated_values_are_counted_at_once() {
        let mut by_one = Histogram::default();
        let mut plain = Histogram::default();
        for value in [0, 0, 7, 7, 7, -2, -2, 7, 5000, 5000, i64::MAX, i64::MAX, 0] {
            by_one.add(value);
            plain.add_times(value, 1);
            assert_eq!(by_one.distribution(), plain.distribution(), "after {value}");
        }
    }
}
