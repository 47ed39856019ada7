//! The values of all metrics at about one time.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_core::histogram::{Distribution, Histogram};
use zk_core::replica::{LearnerStatus, Overview, ServerRole};
use zk_wire::Zxid;
use zk_wire::status::ServerMode;

use super::table::Metric;

/// The value of a metric.
#[derive(Clone, Debug)]
pub enum Value {
    /// A counter or a gauge.
    Int(i64),
    /// A gauge with a fraction.
    Decimal(f64),
    /// One counter or gauge for each key.
    Keyed(Vec<(String, i64)>),
    /// Distributions by key, which is empty if the metric has only one. The number is how many of their
    /// units make one of the metric: 1000 for µs in a metric of ms.
    Summary(Vec<(String, Distribution)>, f64),
}

impl Value {
    /// The summary of a histogram in the metric's own unit.
    pub fn of(histogram: &Histogram) -> Value {
        Value::Summary(vec![(String::new(), histogram.distribution())], 1.0)
    }

    /// The same for a histogram of µs in a metric of ms.
    pub fn of_us(histogram: &Histogram) -> Value {
        Value::Summary(vec![(String::new(), histogram.distribution())], 1000.0)
    }

    /// One summary for each key.
    pub fn by_key<'h, K: ToString>(
        histograms: impl IntoIterator<Item = (K, &'h Histogram)>,
    ) -> Value {
        let series = histograms
            .into_iter()
            .map(|(key, histogram)| (key.to_string(), histogram.distribution()));
        Value::Summary(series.collect(), 1.0)
    }
}

/// The metrics at the last `srst`. Prometheus needs values that only grow, so the loop's are never
/// reset; `mntr` and `monitor` subtract these. The key is empty if the metric has one value.
#[derive(Debug, Default)]
pub struct Baseline {
    pub counts: BTreeMap<(Metric, String), i64>,
    pub distributions: BTreeMap<(Metric, String), Distribution>,
}

/// All metrics at about one time.
#[derive(Debug)]
pub struct Metrics {
    pub values: BTreeMap<Metric, Value>,
    pub role: ServerRole,
    /// Each check of its health, and whether it passes.
    pub checks: Vec<(&'static str, bool)>,
    /// The ensemble, if it is a member.
    pub overview: Option<Overview>,
    /// The newest txn that it has logged.
    pub logged: Zxid,
    /// The time, `Now::mono_ms`.
    pub now_ms: i64,
    pub baseline: Arc<Baseline>,
}

impl Metrics {
    /// What was added since the last `srst`. Keys without anything new are left out.
    pub fn since_reset(mut self) -> Metrics {
        let Baseline { counts, distributions } = &*self.baseline;
        for (name, value) in &mut self.values {
            let count = |key: &str| counts.get(&(*name, key.to_owned())).unwrap_or(&0);
            match value {
                Value::Int(number) => *number -= count(""),
                Value::Keyed(series) => {
                    for (key, number) in series {
                        *number -= count(key);
                    }
                }
                Value::Summary(series, _) => series.retain_mut(|(key, current)| {
                    let Some(before) = distributions.get(&(*name, key.clone())) else {
                        return true;
                    };
                    *current = current.since(before).narrowed();
                    key.is_empty() || current.count > 0
                }),
                Value::Decimal(_) => {}
            }
        }
        self
    }

    /// Returns the value of a counter or a gauge, or 0 if the metric is missing.
    pub fn int(&self, name: Metric) -> i64 {
        if let Some(Value::Int(number)) = self.values.get(&name) { *number } else { 0 }
    }
}

/// The mode as `srvr` calls it.
pub fn mode(role: &ServerRole) -> &'static str {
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

/// A mean with four decimals, as Apache rounds it.
pub fn mean(total: f64, count: u64) -> f64 {
    (total * 1e4 / count.max(1) as f64).round() / 1e4
}

/// How many txns a learner lacks, when `last` is the newest.
pub fn lag_txns(last: Zxid, acknowledged: Zxid) -> i64 {
    let acknowledged_count =
        if acknowledged.epoch() >= last.epoch() { i64::from(acknowledged.counter()) } else { 0 };
    (i64::from(last.counter()) - acknowledged_count).max(0)
}

/// For how many ms a follower has owed an acknowledgement.
pub fn lag_ms(learner: &LearnerStatus, now_ms: i64) -> i64 {
    learner.owes_since_ms.map_or(0, |since_ms| now_ms - since_ms)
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
