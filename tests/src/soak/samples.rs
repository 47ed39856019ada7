//! Stores the samples of a run by server and metric.

use std::fmt::Write;

use super::growth::{SAMPLES_MIN, SoakMetric, evaluate};

/// A metric and its current value.
pub type MetricReading = (&'static SoakMetric, f64);

/// The values of one metric over a run, for one server or for the clients.
#[derive(Debug)]
struct MetricSeries {
    source: String,
    figure: &'static SoakMetric,
    values: Vec<f64>,
}

/// All time series of a run. The series of each metric are in server order.
#[derive(Debug, Default)]
pub struct SampleStore(Vec<MetricSeries>);

impl SampleStore {
    /// Adds a sample from `source`, which names a server or the clients.
    pub fn add(&mut self, source: &str, readings: &[MetricReading]) {
        for (figure, value) in readings {
            let matches = |series: &&mut MetricSeries| {
                series.source == source && std::ptr::eq(series.figure, *figure)
            };
            match self.0.iter_mut().find(matches) {
                Some(series) => series.values.push(*value),
                None => {
                    let source = source.to_owned();
                    let values = vec![*value];
                    self.0.push(MetricSeries { source, figure, values });
                }
            }
        }
    }

    /// Formats the latest values as one line, grouped by metric.
    pub fn format_latest(&self) -> String {
        let mut line = String::new();
        for (index, series) in self.0.iter().enumerate() {
            let same = |other: &&MetricSeries| std::ptr::eq(other.figure, series.figure);
            if self.0[..index].iter().any(|other| same(&other)) {
                continue;
            }
            let digits = if matches!(series.figure.unit, "" | "MiB") { 0 } else { 1 };
            let newest = |series: &MetricSeries| {
                format!("{:.digits$}", series.values.last().expect("a series has a value"))
            };
            let values: Vec<String> = self.0.iter().filter(same).map(newest).collect();
            let separator = if line.is_empty() { "" } else { ", " };
            let name = series.figure.name;
            let unit = series.figure.unit;
            let space = if unit.is_empty() { "" } else { " " };
            let _ = write!(line, "{separator}{name} {}{space}{unit}", values.join("/"));
        }
        line
    }

    /// Prints the verdict for each metric and returns the lines of the metrics that grew.
    ///
    /// # Errors
    /// Fails if there are too few samples.
    pub fn evaluate(&self) -> Result<Vec<String>, String> {
        let mut grown = Vec::new();
        for MetricSeries { source, figure, values } in &self.0 {
            if values.len() < SAMPLES_MIN {
                return Err(format!("{} samples are too few to detect growth", values.len()));
            }
            let verdict = evaluate(figure, values);
            let name = figure.name;
            let unit = figure.unit;
            let space = if unit.is_empty() { "" } else { " " };
            let text = format!("{source}: {name}: {verdict}{space}{unit}");
            println!("soak: {text}");
            if verdict.grew() {
                grown.push(text);
            }
        }
        Ok(grown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAKY: SoakMetric =
        SoakMetric { name: "pipes", unit: "", relative_tolerance: 0.1, absolute_tolerance: 1.0 };

    /// Goal: the verdict names only the server whose metric grew.
    #[test]
    fn the_server_that_grew_is_named() {
        static PIPES: SoakMetric = LEAKY;
        let mut record = SampleStore::default();
        for index in 0..SAMPLES_MIN {
            record.add("server 1", &[(&PIPES, 5.0)]);
            record.add("server 2", &[(&PIPES, 5.0 + index as f64)]);
        }
        assert_eq!(record.format_latest(), "pipes 5/20");
        let grown = record.evaluate().expect("enough samples");
        assert_eq!(grown.len(), 1, "{grown:?}");
        assert!(grown[0].starts_with("server 2: pipes: "), "{grown:?}");
    }
}
