//! The metrics at the last `srst`. Prometheus needs values that only grow, so the loop's are never reset;
//! `mntr` and `monitor` subtract these.

use std::collections::BTreeMap;

use zk_core::histogram::Distribution;

/// By the name of a metric and its key, which is empty if the metric has one value.
#[derive(Debug, Default)]
pub struct Baseline {
    /// Of counters.
    pub counts: BTreeMap<(&'static str, String), i64>,
    /// Of summaries.
    pub distributions: BTreeMap<(&'static str, String), Distribution>,
}
