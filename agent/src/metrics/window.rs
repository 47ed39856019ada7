//! Restricts quantiles to recent samples.
//!
//! The event loop's histograms are cumulative, so a reader subtracts an earlier copy from them.

use std::collections::BTreeMap;

use zk_core::histogram::HistogramSnapshot;

use super::readings::MetricValue;

type SavedDistributions<K> = BTreeMap<K, Vec<(String, HistogramSnapshot)>>;

/// A sliding time window over cumulative distributions.
///
/// If the window is read regularly, it covers one to two periods. After a gap, it extends back to
/// the previous reading.
#[derive(Debug)]
pub struct QuantileWindow<K> {
    period_ms: i64,
    older: SavedDistributions<K>,
    newer: SavedDistributions<K>,
    /// The time at which `newer` was saved.
    newer_ms: Option<i64>,
    /// Whether `newer` was saved after a gap of more than two periods.
    was_late: bool,
}

impl<K: Copy + Ord> QuantileWindow<K> {
    /// Creates a window that initially covers all samples since startup.
    pub fn new(period_ms: i64) -> QuantileWindow<K> {
        QuantileWindow {
            period_ms,
            older: SavedDistributions::new(),
            newer: SavedDistributions::new(),
            newer_ms: None,
            was_late: false,
        }
    }

    /// Advances the window if that is due. Call this before each reading.
    pub fn advance(&mut self, values: &BTreeMap<K, MetricValue>, now_ms: i64) {
        let age_ms = self.newer_ms.map_or(i64::MAX, |newer_ms| now_ms - newer_ms);
        if age_ms < self.period_ms && !self.was_late {
            return;
        }

        let copies = values.iter().filter_map(|(name, value)| match value {
            MetricValue::Summary(series, _) => Some((*name, series.clone())),
            _ => None,
        });
        self.older = std::mem::replace(&mut self.newer, copies.collect());
        self.newer_ms = Some(now_ms);
        self.was_late = age_ms > 2 * self.period_ms;
    }

    /// Returns the part of a cumulative distribution that falls within the window.
    pub fn recent(&self, name: K, key: &str, cumulative: &HistogramSnapshot) -> HistogramSnapshot {
        let before = self
            .older
            .get(&name)
            .and_then(|keys| keys.iter().find(|(saved_key, _)| saved_key == key));
        match before {
            Some((_, before)) => cumulative.since(before),
            None => cumulative.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_core::histogram::Histogram;

    #[test]
    fn the_window_follows_its_readers() {
        let mut window = QuantileWindow::new(60);
        let mut histogram = Histogram::default();
        let counts = [0, 30, 60, 90, 120, 150, 1000, 1010].map(|now_ms| {
            histogram.add(1);
            window.advance(&BTreeMap::from([("a", MetricValue::summary(&histogram))]), now_ms);
            window.recent("a", "", &histogram.distribution()).count
        });
        assert_eq!(counts, [1, 1, 2, 2, 3, 2, 1, 1]);
    }
}
