//! Reverts the completed steps of a migration that has failed.

use std::path::PathBuf;

use super::newest_data::ServerProgram;
use crate::base::failure::{CommandFailure, Result};
use crate::base::host::file_failure;

/// The actions that undo the changes so far, newest last.
#[derive(Default)]
pub struct UndoStack {
    steps: Vec<Box<dyn FnOnce() -> Result<()>>>,
    /// Whether the old server was stopped by a custom command, so that no undo step restarts it.
    pub stays_stopped: bool,
}

impl UndoStack {
    pub fn push(&mut self, step: impl FnOnce() -> Result<()> + 'static) {
        self.steps.push(Box::new(step));
    }

    pub fn rename(&mut self, from: PathBuf, to: PathBuf) {
        self.push(move || std::fs::rename(&from, &to).map_err(|error| file_failure(&from, &error)));
    }

    /// Reverts all changes, starting with the newest.
    pub fn run(self) -> Result<()> {
        self.steps.into_iter().rev().try_for_each(|step| step())
    }

    /// Reverts all changes, and appends the outcome to `failure`.
    pub fn revert_after(self, failure: CommandFailure, old: ServerProgram) -> CommandFailure {
        let outcome = match (self.stays_stopped, self.run()) {
            (true, Ok(())) => {
                "all changes were reverted, but the server is stopped; start it again".to_owned()
            }
            (false, Ok(())) => "all changes were reverted".to_owned(),
            (_, Err(cleanup_failure)) => {
                format!("the changes could not be reverted: {cleanup_failure}")
            }
        };
        let message = format!("migrate: {failure}; {} has the newest data; {outcome}", old.name());
        CommandFailure::new(failure.exit_code, message)
    }
}
