//! The types that hold collected metric values, and helpers for derived values.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_core::histogram::{Histogram, HistogramSnapshot};
use zk_core::replica::{EnsembleOverview, LearnerStatus, ServerRole};
use zk_status::ServerMode;
use zk_wire::Zxid;

use super::table::Metric;

/// The value of a metric.
#[derive(Clone, Debug)]
pub enum MetricValue {
    /// An integer counter or gauge.
    Int(i64),
    /// A floating-point gauge.
    Decimal(f64),
    /// One counter or gauge for each key.
    Keyed(Vec<(String, i64)>),
    /// One distribution per key, and the divisor that converts samples to the metric's unit.
    ///
    /// The key is empty for an unlabeled metric. The divisor is 1000 if samples are recorded in
    /// microseconds and reported in milliseconds.
    Summary(Vec<(String, HistogramSnapshot)>, f64),
}

impl MetricValue {
    /// Creates a summary from a histogram that already uses the metric's unit.
    pub fn summary(histogram: &Histogram) -> MetricValue {
        MetricValue::unlabeled(histogram.distribution())
    }

    /// Returns a summary with one series, which has no key.
    pub fn unlabeled(values: HistogramSnapshot) -> MetricValue {
        MetricValue::Summary(vec![(String::new(), values)], 1.0)
    }

    /// Returns a counter or a gauge with one series for each key.
    pub fn keyed<K: ToString>(counts: impl IntoIterator<Item = (K, u64)>) -> MetricValue {
        let series = counts.into_iter().map(|(key, count)| (key.to_string(), count as i64));
        MetricValue::Keyed(series.collect())
    }

    /// Creates a summary in milliseconds from a histogram in microseconds.
    pub fn summary_from_us(histogram: &Histogram) -> MetricValue {
        MetricValue::Summary(vec![(String::new(), histogram.distribution())], 1000.0)
    }

    /// Creates a summary with one distribution per key.
    pub fn by_key<'h, K: ToString>(
        histograms: impl IntoIterator<Item = (K, &'h Histogram)>,
    ) -> MetricValue {
        let series = histograms
            .into_iter()
            .map(|(key, histogram)| (key.to_string(), histogram.distribution()));
        MetricValue::Summary(series.collect(), 1.0)
    }
}

/// The metric values at the time of the last `srst` command.
///
/// Prometheus needs monotonic counters, so the event loop never resets its own values. Instead,
/// `mntr` and `monitor` subtract this baseline. The key is empty for an unlabeled metric.
#[derive(Debug, Default)]
pub struct MetricsBaseline {
    pub counts: BTreeMap<(Metric, String), i64>,
    pub distributions: BTreeMap<(Metric, String), HistogramSnapshot>,
}

/// The values of all metrics, collected at approximately the same time.
#[derive(Debug)]
pub struct MetricReadings {
    pub values: BTreeMap<Metric, MetricValue>,
    pub role: ServerRole,
    /// The name of each health check, and whether it passed.
    pub checks: Vec<(&'static str, bool)>,
    /// The ensemble state, or `None` for a standalone server.
    pub overview: Option<EnsembleOverview>,
    /// The voters whose ports this server cannot connect to.
    pub unreachable: Vec<i64>,
    /// The zxid of the latest transaction in this server's log.
    pub logged: Zxid,
    /// The monotonic time at which the values were collected.
    pub now_ms: i64,
    pub baseline: Arc<MetricsBaseline>,
}

impl MetricReadings {
    /// Returns the values relative to the last `srst`. Summary keys without new samples are
    /// omitted.
    pub fn since_reset(mut self) -> MetricReadings {
        let MetricsBaseline { counts, distributions } = &*self.baseline;
        for (name, value) in &mut self.values {
            let count = |key: &str| counts.get(&(*name, key.to_owned())).unwrap_or(&0);
            match value {
                MetricValue::Int(number) => *number -= count(""),
                MetricValue::Keyed(series) => {
                    for (key, number) in series {
                        *number -= count(key);
                    }
                }
                MetricValue::Summary(series, _) => series.retain_mut(|(key, current)| {
                    let Some(before) = distributions.get(&(*name, key.clone())) else {
                        return true;
                    };
                    *current = current.since(before).narrowed();
                    key.is_empty() || current.count > 0
                }),
                MetricValue::Decimal(_) => {}
            }
        }
        self
    }

    /// Removes the metrics whose keys are the names of top-level znodes.
    pub fn remove_namespaces(&mut self) {
        self.values.retain(|metric, _| !metric.family().name.ends_with("_per_namespace"));
    }

    /// Returns the value of a counter or a gauge, or 0 if the metric is missing.
    pub fn int(&self, name: Metric) -> i64 {
        if let Some(MetricValue::Int(number)) = self.values.get(&name) { *number } else { 0 }
    }
}

/// Returns the name that `srvr` reports for this role.
pub fn mode_name(role: &ServerRole) -> &'static str {
    server_mode(role).name()
}

/// Returns the mode that a server in this role reports.
pub fn server_mode(role: &ServerRole) -> ServerMode {
    match role {
        ServerRole::Standalone => ServerMode::Standalone,
        ServerRole::Looking => ServerMode::Looking,
        ServerRole::ReadOnly => ServerMode::ReadOnly,
        ServerRole::Leading(_) => ServerMode::Leader,
        ServerRole::Following => ServerMode::Follower,
        ServerRole::Observing => ServerMode::Observer,
    }
}

/// Returns the mean rounded to four decimal places, as in ZooKeeper.
pub fn mean(total: f64, count: u64) -> f64 {
    (total * 1e4 / count.max(1) as f64).round() / 1e4
}

/// Returns how many transactions a learner is behind `last`, counting only the epoch of `last`.
pub fn lag_txns(last: Zxid, acknowledged: Zxid) -> i64 {
    let acknowledged_count =
        if acknowledged.epoch() >= last.epoch() { i64::from(acknowledged.counter()) } else { 0 };
    (i64::from(last.counter()) - acknowledged_count).max(0)
}

/// Returns how long the leader has been waiting for a follower's acknowledgment.
pub fn lag_ms(learner: &LearnerStatus, now_ms: i64) -> i64 {
    learner.unacked_since_ms.map_or(0, |since_ms| now_ms - since_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_of_the_last_epoch_lacks_only_the_txns_of_this_one() {
        let lag = |last, acknowledged| lag_txns(Zxid(last), Zxid(acknowledged));
        assert_eq!(lag(0x2_0000_0009, 0x2_0000_0004), 5);
        assert_eq!(lag(0x2_0000_0003, 0x1_0000_0777), 3);
        assert_eq!(lag(0x2_0000_0003, 0x2_0000_0004), 0);
    }
}
