//! Stores the samples of a run by server and metric.

use std::fmt::Write;

use super::growth::{Figure, SAMPLES_MIN, evaluate};

/// A metric and its current value.
pub type Reading = (&'static Figure, f64);

/// The values of one metric over a run, for one server or for the clients.
#[derive(Debug)]
struct Series {
    source: String,
    figure: &'static Figure,
    values: Vec<f64>,
}

/// All time series of a run. The series of each metric are in server order.
#[derive(Debug, Default)]
pub struct Record(Vec<Series>);

impl Record {
    /// Adds a sample from `source`, which names a server or the clients.
    pub fn add(&mut self, source: &str, readings: &[Reading]) {
        for (figure, value) in readings {
            let matches = |series: &&mut Series| {
                series.source == source && std::ptr::eq(series.figure, *figure)
            };
            match self.0.iter_mut().find(matches) {
                Some(series) => series.values.push(*value),
                None => {
                    let source = source.to_owned();
                    let values = vec![*value];
                    self.0.push(Series { source, figure, values });
                }
            }
        }
    }

    /// Formats the latest values as one line, grouped by metric.
    pub fn newest(&self) -> String {
        let mut line = String::new();
        for (index, series) in self.0.iter().enumerate() {
            let same = |other: &&Series| std::ptr::eq(other.figure, series.figure);
            if self.0[..index].iter().any(|other| same(&other)) {
                continue;
            }
            let digits = if matches!(series.figure.unit, "" | "MiB") { 0 } else { 1 };
            let newest = |series: &Series| {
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
        for Series { source, figure, values } in &self.0 {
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

    const LEAKY: Figure = Figure { name: "pipes", unit: "", share: 0.1, slack: 1.0 };

    /// Goal: the verdict names only the server whose metric grew.
    #[test]
    fn the_server_that_grew_is_named() {
        static PIPES: Figure = LEAKY;
        let mut record = Record::default();
        for index in 0..SAMPLES_MIN {
            record.add("server 1", &[(&PIPES, 5.0)]);
            record.add("server 2", &[(&PIPES, 5.0 + index as f64)]);
        }
        assert_eq!(record.newest(), "pipes 5/20");
        let grown = record.evaluate().expect("enough samples");
        assert_eq!(grown.len(), 1, "{grown:?}");
        assert!(grown[0].starts_with("server 2: pipes: "), "{grown:?}");
    }
}
