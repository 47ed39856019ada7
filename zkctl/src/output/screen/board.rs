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

struct Source {
    server: String,
    poller: Poller<Found>,
    found: Found,
    /// The rows to show while the server is silent.
    silent_rows: Vec<Vec<Value>>,
    silent_s: Option<u64>,
}

/// The table with its sources.
pub struct Board {
    /// The rows of all servers.
    pub grid: Grid,
    pause: Duration,
    sources: Vec<Source>,
}

impl Board {
    /// A board without servers, which are asked again after each `pause`.
    pub fn new(grid: Grid, pause: Duration) -> Board {
        Board { grid, pause, sources: Vec::new() }
    }

    /// Starts asking a server.
    pub fn add(
        &mut self,
        server: &str,
        silent_rows: Vec<Vec<Value>>,
        mut ask: impl FnMut() -> Found + Send + 'static,
    ) -> Result<()> {
        let poller = Poller::start(self.pause, move || {
            let found = ask();
            let has_answered = !found.is_unreached;
            (found, has_answered)
        })?;
        let (server, found) = (server.to_owned(), Found::default());
        self.sources.push(Source { server, poller, found, silent_rows, silent_s: None });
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
            if let Some(found) = source.poller.take_result() {
                (source.found, is_changed) = (found, true);
            }
        }
        if is_changed {
            let rows = self.sources.iter().flat_map(|source| match source.hangs_s() {
                Some(_) => &source.silent_rows,
                None => &source.found.rows,
            });
            self.grid.fill(rows.cloned().collect());
        }
    }

    /// The table with the newest answers, and the remarks below it.
    pub fn lines(&mut self, size: Size) -> Vec<Line> {
        self.refresh();
        let remarks = self.sources.iter().filter_map(|source| match source.hangs_s() {
            Some(seconds) => {
                let text = format!("{} has not answered for {seconds} s", source.server);
                Some(Line::of(Tone::Bad, &text))
            }
            None => source.found.remark.as_ref().map(|text| Line::of(Tone::Notice, text)),
        });
        let remarks: Vec<Line> = remarks.take(size.rows / 3).collect();
        let mut lines = self.grid.lines(Size { rows: size.rows - remarks.len(), ..size });
        lines.extend(remarks);
        lines
    }
}

impl Source {
    /// The seconds of silence, unless the last result already has the reason for it.
    fn hangs_s(&self) -> Option<u64> {
        self.silent_s.filter(|_| !self.found.is_unreached)
    }
}
