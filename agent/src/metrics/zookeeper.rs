//! Formats the ZooKeeper-compatible metrics for `mntr`, the `monitor` command and Prometheus.
//!
//! Some metrics describe components that zk-agent does not have, such as the stages of ZooKeeper's
//! commit processor. These counters and summaries are reported as zero, so that existing dashboards
//! keep working and no alerts fire. Gauges without a value are omitted.

use std::collections::BTreeSet;
use std::fmt::Write;

use zk_core::histogram::HistogramSnapshot;

use super::exposition::PrometheusWriter;
use super::readings::{MetricReadings, MetricValue, mean};
use super::table::{Metric, MetricKind, ZOOKEEPER_METRICS, ZooKeeperMetricType};
use super::window::QuantileWindow;
use crate::json::Json;
use crate::settings::admin::MetricNaming;

/// Returns each ZooKeeper 3.9 metric with its value. Unmeasured counters and summaries are zero.
fn compatible_metrics(
    metrics: &MetricReadings,
    with_pauses: bool,
) -> impl Iterator<Item = (Metric, ZooKeeperMetricType, MetricValue)> {
    ZOOKEEPER_METRICS.iter().filter_map(move |&(metric, kind, has_key)| {
        let zero = match (kind, has_key) {
            (ZooKeeperMetricType::CounterOf3_10, _) => return None,
            (ZooKeeperMetricType::Pauses, _) if !with_pauses => return None,
            (ZooKeeperMetricType::Gauge, _) => None,
            (ZooKeeperMetricType::Counter, false) => Some(MetricValue::Int(0)),
            (_, true) => Some(MetricValue::Keyed(Vec::new())),
            _ => Some(MetricValue::unlabeled(HistogramSnapshot::default())),
        };
        Some((metric, kind, metrics.values.get(&metric).cloned().or(zero)?))
    })
}

/// Returns the metric fields for the `monitor` command.
pub fn monitor(metrics: &MetricReadings) -> Vec<(String, Json)> {
    let mut fields = Vec::new();
    let keyed = |key: &str, name: &str| {
        if key.is_empty() { name.to_owned() } else { format!("{key}_{name}") }
    };
    for (metric, kind, value) in compatible_metrics(metrics, true) {
        let name = metric.family().name;
        match value {
            MetricValue::Int(number) => fields.push((name.to_owned(), number.into())),
            MetricValue::Decimal(number) => fields.push((name.to_owned(), number.into())),
            MetricValue::Keyed(series) => fields
                .extend(series.iter().map(|(key, number)| (keyed(key, name), (*number).into()))),
            MetricValue::Summary(series, units) => {
                for (key, values) in series {
                    let name = keyed(&key, name);
                    let parts = summary_fields(&values, units, kind != ZooKeeperMetricType::Median);
                    fields.extend(
                        parts.into_iter().map(|(part, value)| (format!("{part}_{name}"), value)),
                    );
                }
            }
        }
    }
    fields
}

/// Appends the `monitor` fields that are not yet present in an `mntr` response.
pub fn complete_mntr(text: &mut String, metrics: &MetricReadings) {
    let fields = monitor(metrics);
    let existing: BTreeSet<&str> =
        text.lines().filter_map(|line| line.strip_prefix("zk_")?.split('\t').next()).collect();
    let mut extra_lines = String::new();
    for (name, value) in fields.iter().filter(|(name, _)| !existing.contains(name.as_str())) {
        // Exporters split lines at whitespace, which a namespace name may contain.
        let name = name.replace(char::is_whitespace, "_");
        let _ = writeln!(extra_lines, "zk_{name}\t{}", value.compact());
    }
    text.push_str(&extra_lines);
}

fn summary_fields(
    values: &HistogramSnapshot,
    units: f64,
    has_quantiles: bool,
) -> Vec<(&'static str, Json)> {
    let rounded = |value: f64| Json::Int((value / units).round() as i64);
    let mut fields = vec![
        ("avg", mean(values.sum as f64 / units, values.count).into()),
        ("min", rounded(values.min as f64)),
        ("max", rounded(values.max as f64)),
        ("cnt", values.count.into()),
        ("sum", rounded(values.sum as f64)),
    ];
    if has_quantiles {
        let ranks = [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)];
        fields.extend(
            ranks.map(|(name, rank)| (name, rounded(values.quantile(rank).unwrap_or(0.0)))),
        );
    }
    fields
}

/// Writes the ZooKeeper-compatible metrics in Prometheus format, with quantiles over `window`.
pub fn write(
    out: &mut PrometheusWriter,
    metrics: &MetricReadings,
    window: &QuantileWindow<Metric>,
    naming: MetricNaming,
    with_pauses: bool,
) {
    let ranks: &[f64] = match naming {
        MetricNaming::ZooKeeper39 => &[0.5, 0.9, 0.99],
        MetricNaming::ZooKeeper310 => &[0.5, 0.95, 0.99],
        MetricNaming::Both => &[0.5, 0.9, 0.95, 0.99],
    };
    for (metric, kind, value) in compatible_metrics(metrics, with_pauses) {
        match kind {
            ZooKeeperMetricType::Gauge => out.begin(metric).numbers(&value),
            ZooKeeperMetricType::Counter | ZooKeeperMetricType::CounterOf3_10 => {
                if naming != MetricNaming::ZooKeeper310 {
                    out.begin(metric).numbers(&value);
                }
                if naming != MetricNaming::ZooKeeper39 {
                    write_total_counter(out, metric.family().name, &value);
                }
            }
            ZooKeeperMetricType::Median => write_summaries(out, metric, &value, window, &[0.5]),
            ZooKeeperMetricType::Quantiles | ZooKeeperMetricType::Pauses => {
                write_summaries(out, metric, &value, window, ranks)
            }
        }
    }

    let requests = metrics.values.get(&Metric::zk_agent_requests_total);
    if naming != MetricNaming::ZooKeeper39
        && let Some(MetricValue::Keyed(ops)) = requests
    {
        write_total_counter(
            out,
            "op_count",
            &MetricValue::Int(ops.iter().map(|(_, count)| count).sum()),
        );
        for (op, count) in ops {
            write_total_counter(out, &format!("op_count_{op}"), &MetricValue::Int(*count));
        }
        for (metric, ..) in ZOOKEEPER_METRICS
            .iter()
            .filter(|(_, kind, _)| *kind == ZooKeeperMetricType::CounterOf3_10)
        {
            write_total_counter(out, metric.family().name, &MetricValue::Int(metrics.int(*metric)));
        }
    }
}

/// Writes a counter under its ZooKeeper 3.10 name, which ends in `_total`.
fn write_total_counter(out: &mut PrometheusWriter, name: &str, value: &MetricValue) {
    let help = format!("{name} counter");
    out.family(&format!("{name}_total"), MetricKind::Counter, &help).numbers(value);
}

fn write_summaries(
    out: &mut PrometheusWriter,
    metric: Metric,
    value: &MetricValue,
    window: &QuantileWindow<Metric>,
    ranks: &[f64],
) {
    out.begin(metric);
    let MetricValue::Summary(series, units) = value else { return };
    for (key, values) in series {
        let recent = window.recent(metric, key, values);
        let quantile = |rank: &f64| Some((*rank, recent.quantile(*rank)? / units));
        let quantiles: Vec<(f64, f64)> = ranks.iter().filter_map(quantile).collect();
        let labels = [("key", key.as_str())];
        let labels = if key.is_empty() { &[][..] } else { &labels };
        out.summary(labels, &quantiles, values.count, values.sum as f64 / units);
    }
}
