//! The metrics of Apache's server, as `mntr`, the command `monitor` and its provider for Prometheus show them.
//!
//! A counter or a summary of something that this server does not have, such as a stage of Apache's commit
//! processor, stays at zero: panels keep their place, and no alert fires. A gauge without a value is left out.

use std::collections::BTreeSet;

use zk_core::histogram::Distribution;

use super::exposition::Exposition;
use super::readings::{Metrics, Value, mean};
use super::table::{APACHE, ApacheType as Type, Kind, Metric};
use super::window::Window;
use crate::json::Json;
use crate::settings::admin::Naming;

/// Each metric of 3.9 with its value; zero if it is not measured.
fn all(metrics: &Metrics, with_pauses: bool) -> impl Iterator<Item = (Metric, Type, Value)> {
    APACHE.iter().filter_map(move |&(metric, kind, has_key)| {
        let zero = match (kind, has_key) {
            (Type::CounterOf3_10, _) => return None,
            (Type::Pauses, _) if !with_pauses => return None,
            (Type::Gauge, _) => None,
            (Type::Counter, false) => Some(Value::Int(0)),
            (_, true) => Some(Value::Keyed(Vec::new())),
            _ => Some(Value::Summary(vec![(String::new(), Distribution::default())], 1.0)),
        };
        Some((metric, kind, metrics.values.get(&metric).cloned().or(zero)?))
    })
}

/// The fields of the command `monitor`.
pub fn monitor(metrics: &Metrics) -> Json {
    let mut fields: Vec<(String, Json)> = Vec::new();
    let keyed = |key: &str, name: &str| {
        if key.is_empty() { name.to_owned() } else { format!("{key}_{name}") }
    };
    for (metric, kind, value) in all(metrics, true) {
        let name = metric.family().name;
        match value {
            Value::Int(number) => fields.push((name.to_owned(), number.into())),
            Value::Decimal(number) => fields.push((name.to_owned(), number.into())),
            Value::Keyed(all) => {
                fields.extend(all.iter().map(|(key, n)| (keyed(key, name), (*n).into())))
            }
            Value::Summary(all, units) => {
                for (key, values) in all {
                    let name = keyed(&key, name);
                    let parts = summary_fields(&values, units, kind != Type::Median);
                    fields
                        .extend(parts.into_iter().map(|(part, it)| (format!("{part}_{name}"), it)));
                }
            }
        }
    }
    Json::Object(fields)
}

/// Adds to the answer of `mntr` the fields of `monitor` that it lacks.
pub fn complete_mntr(text: &mut String, metrics: &Metrics) {
    let Json::Object(fields) = monitor(metrics) else { return };
    let known: BTreeSet<&str> =
        text.lines().filter_map(|line| line.strip_prefix("zk_")?.split('\t').next()).collect();
    let mut more = String::new();
    for (name, value) in fields.iter().filter(|(name, _)| !known.contains(name.as_str())) {
        // A namespace may hold a space, at which exporters cut the line.
        more.extend(["zk_", &name.replace(char::is_whitespace, "_"), "\t", &value.compact(), "\n"]);
    }
    text.push_str(&more);
}

fn summary_fields(
    values: &Distribution,
    units: f64,
    has_quantiles: bool,
) -> Vec<(&'static str, Json)> {
    let whole = |value: f64| Json::Int((value / units).round() as i64);
    let mut fields = vec![
        ("avg", mean(values.sum as f64 / units, values.count).into()),
        ("min", whole(values.min as f64)),
        ("max", whole(values.max as f64)),
        ("cnt", values.count.into()),
        ("sum", whole(values.sum as f64)),
    ];
    if has_quantiles {
        let shares = [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)];
        fields.extend(
            shares.map(|(name, share)| (name, whole(values.quantile(share).unwrap_or(0.0)))),
        );
    }
    fields
}

/// Writes them for Prometheus. Quantiles are those of the `window`.
pub fn write(
    out: &mut Exposition,
    metrics: &Metrics,
    window: &Window<Metric>,
    naming: Naming,
    with_pauses: bool,
) {
    let shares: &[f64] = match naming {
        Naming::Old => &[0.5, 0.9, 0.99],
        Naming::New => &[0.5, 0.95, 0.99],
        Naming::Both => &[0.5, 0.9, 0.95, 0.99],
    };
    for (metric, kind, value) in all(metrics, with_pauses) {
        match kind {
            Type::Gauge => numbers(out.begin(metric), &value),
            Type::Counter | Type::CounterOf3_10 => {
                if naming != Naming::New {
                    numbers(out.begin(metric), &value);
                }
                if naming != Naming::Old {
                    new_counter(out, metric.family().name, &value);
                }
            }
            Type::Median => summaries(out, metric, &value, window, &[0.5]),
            Type::Quantiles | Type::Pauses => summaries(out, metric, &value, window, shares),
        }
    }
    let requests = metrics.values.get(&Metric::zk_agent_requests_total);
    if let (true, Some(Value::Keyed(ops))) = (naming != Naming::Old, requests) {
        new_counter(out, "op_count", &Value::Int(ops.iter().map(|(_, count)| count).sum()));
        for (op, count) in ops {
            new_counter(out, &format!("op_count_{op}"), &Value::Int(*count));
        }
        for (metric, ..) in APACHE.iter().filter(|(_, kind, _)| *kind == Type::CounterOf3_10) {
            new_counter(out, metric.family().name, &Value::Int(metrics.int(*metric)));
        }
    }
}

fn new_counter(out: &mut Exposition, name: &str, value: &Value) {
    numbers(out.family(&format!("{name}_total"), Kind::Counter, &format!("{name} counter")), value);
}

fn numbers(out: &mut Exposition, value: &Value) {
    match value {
        Value::Int(number) => _ = out.sample(&[], *number as f64),
        Value::Decimal(number) => _ = out.sample(&[], *number),
        Value::Keyed(all) => {
            all.iter().for_each(|(key, n)| _ = out.sample(&[("key", key)], *n as f64))
        }
        Value::Summary(..) => {}
    }
}

fn summaries(
    out: &mut Exposition,
    metric: Metric,
    value: &Value,
    window: &Window<Metric>,
    shares: &[f64],
) {
    out.begin(metric);
    let Value::Summary(all, units) = value else { return };
    for (key, values) in all {
        let recent = window.recent(metric, key, values);
        let quantile = |share: &f64| Some((*share, recent.quantile(*share)? / units));
        let quantiles: Vec<(f64, f64)> = shares.iter().filter_map(quantile).collect();
        let labels = [("key", key.as_str())];
        let labels = if key.is_empty() { &[][..] } else { &labels };
        out.summary(labels, &quantiles, values.count, values.sum as f64 / units);
    }
}
