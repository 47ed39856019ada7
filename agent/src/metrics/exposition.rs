//! Writes the Prometheus text exposition format, version 0.0.4.

use std::fmt::Write;

use super::readings::MetricValue;
use super::table::{Metric, MetricFamily, MetricKind};

/// The labels of a sample, as names and values.
pub type SampleLabels<'a> = &'a [(&'a str, &'a str)];

/// A builder for a scrape response. Each sample belongs to the most recently started metric family.
#[derive(Debug, Default)]
pub struct PrometheusWriter {
    text: String,
    family: String,
    /// The names of the families to write. An empty list selects all families.
    requested: Vec<String>,
    skips_family: bool,
    /// The label names that the current family declares, if they are known.
    labels: Option<&'static [&'static str]>,
}

impl PrometheusWriter {
    /// Creates a writer for the `requested` families, or for all families if the list is empty.
    pub fn new(requested: Vec<String>) -> PrometheusWriter {
        PrometheusWriter { requested, ..PrometheusWriter::default() }
    }

    /// Starts a metric family. The samples that follow must have the labels that it declares.
    pub fn begin(&mut self, metric: Metric) -> &mut PrometheusWriter {
        let MetricFamily { name, kind, labels, help } = metric.family();
        self.family(name, kind, help).labels = Some(labels);
        self
    }

    /// Starts a family that is not declared in the metric table, such as a `_total` alias.
    pub fn family(&mut self, name: &str, kind: MetricKind, help: &str) -> &mut PrometheusWriter {
        let is_named = |requested: &String| {
            matches!(requested.strip_prefix(name), Some("" | "_count" | "_sum" | "_bucket"))
        };
        self.skips_family = !self.requested.is_empty() && !self.requested.iter().any(is_named);
        name.clone_into(&mut self.family);
        self.labels = None;
        if !self.skips_family {
            let kind = match kind {
                MetricKind::Counter => "counter",
                MetricKind::Gauge => "gauge",
                MetricKind::Summary => "summary",
                MetricKind::Histogram => "histogram",
            };
            let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        }
        self
    }

    /// Adds a counter or gauge sample to the current family.
    pub fn sample(&mut self, labels: SampleLabels<'_>, value: f64) {
        self.write_line("", labels, None, value);
    }

    /// Writes a family that has one sample without labels.
    pub fn single(&mut self, metric: Metric, value: f64) {
        self.begin(metric).sample(&[], value);
    }

    /// Writes the samples of a counter or a gauge. Keys go into the family's declared label, or
    /// into ZooKeeper's label `key` if the family is not in the table.
    pub fn numbers(&mut self, value: &MetricValue) {
        match value {
            MetricValue::Int(number) => self.sample(&[], *number as f64),
            MetricValue::Decimal(number) => self.sample(&[], *number),
            MetricValue::Keyed(series) => {
                let label = self.labels.and_then(<[_]>::first).unwrap_or(&"key");
                for (key, number) in series {
                    self.sample(&[(label, key)], *number as f64);
                }
            }
            MetricValue::Summary(..) => {}
        }
    }

    /// Adds the samples of a summary. `quantiles` holds each quantile and its value.
    pub fn summary(
        &mut self,
        labels: SampleLabels<'_>,
        quantiles: &[(f64, f64)],
        count: u64,
        sum: f64,
    ) {
        for (quantile, value) in quantiles {
            self.write_line("", labels, Some(("quantile", &quantile.to_string())), *value);
        }
        self.write_totals(labels, count, sum);
    }

    /// Adds the samples of a histogram. `buckets` holds each upper bound and its cumulative count.
    pub fn histogram(
        &mut self,
        labels: SampleLabels<'_>,
        buckets: &[(f64, u64)],
        count: u64,
        sum: f64,
    ) {
        for (bound, cumulative) in buckets {
            self.write_line(
                "_bucket",
                labels,
                Some(("le", &bound.to_string())),
                *cumulative as f64,
            );
        }
        self.write_line("_bucket", labels, Some(("le", "+Inf")), count as f64);
        self.write_totals(labels, count, sum);
    }

    pub fn into_text(self) -> String {
        self.text
    }

    fn write_totals(&mut self, labels: SampleLabels<'_>, count: u64, sum: f64) {
        self.write_line("_count", labels, None, count as f64);
        self.write_line("_sum", labels, None, sum);
    }

    fn write_line(
        &mut self,
        suffix: &str,
        labels: SampleLabels<'_>,
        extra_label: Option<(&str, &str)>,
        value: f64,
    ) {
        let names = labels.iter().map(|(name, _)| name);
        debug_assert!(
            self.labels.is_none_or(|declared| names.eq(declared)),
            "{}: {labels:?}",
            self.family
        );
        if self.skips_family {
            return;
        }

        let text = &mut self.text;
        text.extend([&self.family, suffix]);
        let mut has_labels = false;
        for (name, value) in labels.iter().copied().chain(extra_label) {
            text.push(if has_labels { ',' } else { '{' });
            has_labels = true;
            text.extend([name, "=\""]);
            for c in value.chars() {
                match c {
                    '\\' | '"' => text.extend(['\\', c]),
                    '\n' => text.push_str("\\n"),
                    _ => text.push(c),
                }
            }
            text.push('"');
        }
        if has_labels {
            text.push('}');
        }
        let _ = writeln!(text, " {value:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_values_stay_text_and_families_can_be_chosen() {
        let mut out = PrometheusWriter::new(vec!["a".to_owned(), "c_sum".to_owned()]);
        out.family("a", MetricKind::Counter, "A.").sample(&[("key", "x\"\\\ny")], 2.0);
        out.family("ab", MetricKind::Gauge, "B.").sample(&[], 1.0);
        out.family("c", MetricKind::Summary, "C.").summary(&[], &[(0.5, 1.5)], 2, 3.0);
        assert_eq!(
            out.into_text(),
            "# HELP a A.\n# TYPE a counter\na{key=\"x\\\"\\\\\\ny\"} 2.0\n\
             # HELP c C.\n# TYPE c summary\nc{quantile=\"0.5\"} 1.5\nc_count 2.0\nc_sum 3.0\n"
        );
    }
}
