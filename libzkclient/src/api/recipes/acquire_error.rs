//! Defines the error of a wait for a lock.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Error;

/// The reason why a lock, a permit or a leadership was not acquired.
///
/// Its message names the operation and the path. The `?` operator converts it to an [`Error`],
/// which has neither.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{step}: {}", self.reason())]
pub struct AcquireError {
    /// The cause of the failure.
    pub error: Error,
    /// Whether the time limit passed before this client's turn came. If so, `error` is an
    /// [`Error::Timeout`].
    pub timed_out: bool,
    /// The operation that failed and its path.
    pub(crate) step: Arc<str>,
}

impl AcquireError {
    /// Describes a failure of the wait as a whole.
    pub(crate) fn new(path: &str, error: Error) -> AcquireError {
        AcquireError::at_step(format!("lock {path}").into(), error)
    }

    pub(crate) fn at_step(step: Arc<str>, error: Error) -> AcquireError {
        AcquireError { error, timed_out: false, step }
    }

    pub(super) fn after_wait(path: &str, wait: Duration) -> AcquireError {
        let error = Error::Timeout { waited_ms: wait.as_millis() as u64, maybe_executed: false };
        AcquireError { timed_out: true, ..AcquireError::new(path, error) }
    }

    fn reason(&self) -> String {
        match &self.error {
            Error::Timeout { waited_ms, .. } if self.timed_out => {
                format!("not acquired within {waited_ms} ms")
            }
            error => error.to_string(),
        }
    }
}

impl From<AcquireError> for Error {
    fn from(failure: AcquireError) -> Error {
        failure.error
    }
}
