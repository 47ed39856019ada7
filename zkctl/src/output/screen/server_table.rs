//! A live table that combines rows from several independently polled servers.
//!
//! Stale values are never shown as current. If a server stops responding, its rows are replaced and
//! a notice appears below the table.

use std::time::Duration;

use serde_json::Value;

use super::line::StyledLine;
use super::poller::ServerPoller;
use super::sortable_table::SortableTable;
use super::terminal::ScreenSize;
use crate::base::failure::Result;
use crate::output::style::TextStyle;

/// The result of polling one server.
#[derive(Clone, Debug, Default)]
pub struct PollResult {
    pub rows: Vec<Vec<Value>>,
    /// A notice to show below the table.
    pub remark: Option<String>,
    /// Whether the server failed to respond.
    pub is_unreachable: bool,
}

struct PolledServer {
    server: String,
    poller: ServerPoller<PollResult>,
    latest: PollResult,
    /// The rows to show while the server is not responding.
    placeholder_rows: Vec<Vec<Value>>,
    unresponsive_s: Option<u64>,
}

/// A table that is kept up to date by polling servers.
pub struct ServerTable {
    /// The rows of all servers.
    pub table: SortableTable,
    interval: Duration,
    sources: Vec<PolledServer>,
}

impl ServerTable {
    /// Creates an empty table. Servers that are added later are polled every `interval`.
    pub fn new(table: SortableTable, interval: Duration) -> ServerTable {
        ServerTable { table, interval, sources: Vec::new() }
    }

    /// Starts polling a server in the background.
    pub fn add(
        &mut self,
        server: &str,
        placeholder_rows: Vec<Vec<Value>>,
        mut poll: impl FnMut() -> PollResult + Send + 'static,
    ) -> Result<()> {
        let poller = ServerPoller::start(self.interval, move || {
            let latest = poll();
            let has_answered = !latest.is_unreachable;
            (latest, has_answered)
        })?;
        self.sources.push(PolledServer {
            server: server.to_owned(),
            poller,
            latest: PollResult::default(),
            placeholder_rows,
            unresponsive_s: None,
        });
        Ok(())
    }

    /// Returns the number of polls that the slowest server has completed.
    pub fn rounds(&self) -> u64 {
        self.sources.iter().map(|source| source.poller.rounds()).min().unwrap_or(0)
    }

    fn refresh(&mut self) {
        let mut is_changed = false;
        for source in &mut self.sources {
            let unresponsive_s = source.poller.unresponsive_seconds();
            is_changed |= unresponsive_s.is_some() != source.unresponsive_s.is_some();
            source.unresponsive_s = unresponsive_s;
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
            self.table.set_rows(rows.cloned().collect());
        }
    }

    /// Renders the latest results, followed by any notices.
    pub fn lines(&mut self, size: ScreenSize) -> Vec<StyledLine> {
        self.refresh();
        let remarks = self.sources.iter().filter_map(|source| match source.hung_seconds() {
            Some(seconds) => {
                let text = format!("{} has not answered for {seconds} s", source.server);
                Some(StyledLine::new(TextStyle::Bad, &text))
            }
            None => {
                source.latest.remark.as_ref().map(|text| StyledLine::new(TextStyle::Notice, text))
            }
        });
        let remarks: Vec<StyledLine> = remarks.take(size.rows / 3).collect();
        let mut lines = self.table.lines(ScreenSize { rows: size.rows - remarks.len(), ..size });
        lines.extend(remarks);
        lines
    }
}

impl PolledServer {
    /// Returns how long the server has been unresponsive, unless the latest result already reports
    /// it as unreachable.
    fn hung_seconds(&self) -> Option<u64> {
        if self.latest.is_unreachable { None } else { self.unresponsive_s }
    }
}
