//! Collects log messages about the session's connections, for the caller to write.
//!
//! Messages never contain paths, data or credentials. Attempts are frequent during an outage, so
//! each distinct problem is logged once until the session is connected again.

use std::fmt::Display;
use std::hash::Hash;

use log::Level;

use super::Session;

/// The maximum number of distinct problems that are logged in one outage. Further ones are dropped.
const PROBLEMS_MAX: usize = 128;

/// The log messages of a session.
#[derive(Default)]
pub(super) struct SessionLog {
    is_enabled: bool,
    unwritten: Vec<(Level, String)>,
    /// The problems that have been logged since the session was last established.
    problems: Vec<String>,
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Starts collecting messages. The caller must then call `take_log` regularly.
    pub(crate) fn enable_log(&mut self) {
        self.log.is_enabled = true;
    }

    /// Returns whether any messages are waiting to be taken.
    pub(crate) fn has_log(&self) -> bool {
        !self.log.unwritten.is_empty()
    }

    /// Removes and returns the messages that have been collected.
    pub(crate) fn take_log(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log.unwritten)
    }

    /// Logs a warning, unless it has already been logged during this outage.
    pub(crate) fn log_problem(&mut self, message: String) {
        let log = &mut self.log;
        if log.is_enabled && log.problems.len() < PROBLEMS_MAX && !log.problems.contains(&message) {
            log.problems.push(message.clone());
            log.unwritten.push((Level::Warn, message));
        }
    }

    pub(super) fn log_connected(&mut self) {
        self.log.problems = Vec::new();
        let subject = self.describe(self.state.name());
        self.log_message(Level::Info, format!("{subject} timeout_ms={}", self.timeout_ms));
    }

    /// Logs the loss of the connection, if it was established. Call it before the state changes.
    pub(super) fn log_disconnected(&mut self, reason: impl Display) {
        if self.state.is_connected() && self.closing.is_none() {
            self.log_event(Level::Warn, "disconnected", reason);
        }
    }

    pub(super) fn log_failed_attempt(&mut self, reason: impl Display) {
        self.log_problem(format!("{} reason=\"{reason}\"", self.describe("cannot connect")));
    }

    pub(super) fn log_event(&mut self, level: Level, event: &str, reason: impl Display) {
        self.log_message(level, format!("{} reason=\"{reason}\"", self.describe(event)));
    }

    fn log_message(&mut self, level: Level, message: String) {
        if self.log.is_enabled {
            self.log.unwritten.push((level, message));
        }
    }

    fn describe(&self, event: &str) -> String {
        let server = self.address.map_or("none".to_owned(), |address| address.to_string());
        format!("session: {event} id={:#x} server={server}", self.identity.id)
    }
}
