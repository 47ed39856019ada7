//! A table of several servers, each of which is asked on its own.
//!
//! Old numbers are never shown as current: a silent server loses its rows and gets a line below
//! the table.

use std::time::Duration;

use serde_json::Value;

use super::grid::Grid;
use super::line::Line;
use super::poller::Poller;
use super::terminal::Size;
use crate::base::failure::Result;
use crate::output::style::Tone;

/// What one question to a server has found.
#[derive(Clone, Debug, Default)]
pub struct Found {
    pub rows: Vec<Vec<Value>>,
    /// A line for below the table.
    pub remark: Option<String>,
    /// True if the server gave no answer.
    pub is_unreached: bool,
}

struct PolledServer {
    server: String,
    poller: Poller<Found>,
    latest: Found,
    /// The rows to show while the server is silent.
    placeholder_rows: Vec<Vec<Value>>,
    silent_s: Option<u64>,
}

/// The table with its sources.
pub struct Board {
    /// The rows of all servers.
    pub grid: Grid,
    interval: Duration,
    sources: Vec<PolledServer>,
}

impl Board {
    /// A board without servers, which are asked again after each `pause`.
    pub fn new(grid: Grid, interval: Duration) -> Board {
        Board { grid, interval, sources: Vec::new() }
    }

    /// Starts asking a server.
    pub fn add(
        &mut self,
        server: &str,
        placeholder_rows: Vec<Vec<Value>>,
        mut poll: impl FnMut() -> Found + Send + 'static,
    ) -> Result<()> {
        let poller = Poller::start(self.interval, move || {
            let latest = poll();
            let has_answered = !latest.is_unreached;
            (latest, has_answered)
        })?;
        self.sources.push(PolledServer {
            server: server.to_owned(),
            poller,
            latest: Found::default(),
            placeholder_rows,
            silent_s: None,
        });
        Ok(())
    }

    /// How often the slowest server has been asked.
    pub fn rounds(&self) -> u64 {
        self.sources.iter().map(|source| source.poller.rounds()).min().unwrap_or(0)
    }

    fn refresh(&mut self) {
        let mut is_changed = false;
        for source in &mut self.sources {
            let silent_s = source.poller.silent_s();
            is_changed |= silent_s.is_some() != source.silent_s.is_some();
            source.silent_s = silent_s;
            if let Some(latest) = source.poller.take_result() {
                source.latest = latest;
                is_changed = true;
            }
        }
        if is_changed {
            let rows = self.sources.iter().flat_map(|source| match source.hung_seconds() {
                Some(_) => &source.placeholder_rows,
                None => &source.latest.rows,
            });
            self.grid.fill(rows.cloned().collect());
        }
    }

    /// The table with the newest answers, and the remarks below it.
    pub fn lines(&mut self, size: Size) -> Vec<Line> {
        self.refresh();
        let remarks = self.sources.iter().filter_map(|source| match source.hung_seconds() {
            Some(seconds) => {
                let text = format!("{} has not answered for {seconds} s", source.server);
                Some(Line::of(Tone::Bad, &text))
            }
            None => source.latest.remark.as_ref().map(|text| Line::of(Tone::Notice, text)),
        });
        let remarks: Vec<Line> = remarks.take(size.rows / 3).collect();
        let mut lines = self.grid.lines(Size { rows: size.rows - remarks.len(), ..size });
        lines.extend(remarks);
        lines
    }
}

impl PolledServer {
    /// The seconds of silence, unless the last result already has the reason for it.
    fn hung_seconds(&self) -> Option<u64> {
        if self.latest.is_unreached { None } else { self.silent_s }
    }
}
