//! Limits how often a tool rereads files that a running server may write or purge at any time.

use super::error::DiskError;
use super::log::writer::IDLE_MARK_DELAY;

/// The maximum number of retries, after which the tool reports the last error.
const RETRIES_MAX: u32 = 9;

/// The retries of one read operation.
#[derive(Default)]
pub(crate) struct ReadRetries {
    count: u32,
    last_cause: String,
}

impl ReadRetries {
    /// Gives the server time to finish its write. Returns `false` at once if no retry is left.
    pub fn wait(&mut self) -> bool {
        if self.count == RETRIES_MAX {
            return false;
        }
        self.count += 1;
        std::thread::sleep(IDLE_MARK_DELAY);
        true
    }

    /// Returns whether `error` differs from the previous one, which suggests that the files have
    /// changed in between.
    pub fn is_new(&mut self, error: &DiskError) -> bool {
        let previous = std::mem::replace(&mut self.last_cause, error.cause());
        previous != self.last_cause
    }
}
