//! zkctl's error type and exit codes.
//!
//! An error message is one line that names the operation and the value, and suggests a fix. Scripts
//! rely on the exit codes, so the meaning of a code must never change. The messages for server
//! errors are defined in `error_messages`.

use zk_wire::Code;
use zk_wire::path::PathError;
use zk_wire::wording::without_errno;
use zkclient::Error;

use crate::base::error_messages;

/// Process exit codes.
pub mod exit {
    /// A failure without a more specific code.
    pub const FAILED: u8 = 1;
    /// Invalid arguments.
    pub const USAGE: u8 = 2;
    /// The znode does not exist.
    pub const NO_NODE: u8 = 3;
    /// The znode already exists.
    pub const EXISTS: u8 = 4;
    /// The znode does not have the expected version.
    pub const VERSION: u8 = 5;
    /// Permission was denied, or authentication is required.
    pub const NO_AUTH: u8 = 6;
    /// No server could be reached, or the connection was lost.
    pub const UNREACHABLE: u8 = 7;
    /// The command timed out.
    pub const TIMEOUT: u8 = 8;
    /// Nothing was changed, because the user did not confirm the action.
    pub const UNCONFIRMED: u8 = 9;
    /// A check failed, for example because two subtrees differ or a server is unhealthy.
    pub const CHECK_FAILED: u8 = 10;
    /// The znode has children.
    pub const NOT_EMPTY: u8 = 11;
    /// The server is running but has no quorum.
    pub const NO_QUORUM: u8 = 12;
    /// The server is serving but lags behind the leader.
    pub const BEHIND: u8 = 13;
    /// The command was interrupted by a signal.
    pub const INTERRUPTED: u8 = 130;
    /// The reader of standard output closed the pipe.
    pub const PIPE: u8 = 141;
}

/// The table of exit codes for `--help` and the man page.
pub const EXIT_CODES: &str = "\
Exit codes:
  0    success
  1    general failure
  2    invalid arguments
  3    the znode does not exist
  4    the znode already exists
  5    the version does not match
  6    permission denied, or authentication is required
  7    no server could be reached, or the connection was lost
  8    the command timed out
  9    nothing was changed, because the action was not confirmed
  10   a check failed (for example, subtrees differ, a server is unhealthy or there is no leader)
  11   the znode has children
  12   the server is running but has no quorum
  13   the server is serving but lags behind the leader
  130  interrupted
  141  broken pipe
The lock and elect commands return the exit code of the command that they run.";

/// The result of a command or of one of its steps.
pub type Result<T> = std::result::Result<T, CommandFailure>;

/// An error that ends a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CommandFailure {
    /// A one-line message, or an empty string if nothing should be printed.
    pub message: String,
    pub exit_code: u8,
    /// The ZooKeeper error code, if the server rejected the request.
    pub code: Option<Code>,
}

impl CommandFailure {
    pub fn new(exit_code: u8, message: impl Into<String>) -> CommandFailure {
        let message = without_errno(&message.into()).into_owned();
        CommandFailure { message, exit_code, code: None }
    }

    /// Creates a failure for invalid arguments.
    pub fn usage(message: impl Into<String>) -> CommandFailure {
        CommandFailure::new(exit::USAGE, message)
    }

    /// Creates a general failure, for which there is no specific exit code.
    pub fn failed(message: impl Into<String>) -> CommandFailure {
        CommandFailure::new(exit::FAILED, message)
    }

    /// Converts a client library error from an operation on `path`.
    pub fn from_client_error(operation: &str, path: &str, error: &Error) -> CommandFailure {
        let exit = match error {
            Error::Server(code) => return CommandFailure::from_server_code(operation, path, *code),
            Error::Timeout { .. } => exit::TIMEOUT,
            Error::ConnectionLoss { .. } | Error::SessionExpired => exit::UNREACHABLE,
            Error::Io { .. } | Error::Closing => exit::UNREACHABLE,
            Error::BadArgument { .. } => exit::USAGE,
            Error::AuthFailed => exit::NO_AUTH,
            Error::Cancelled { .. } => exit::INTERRUPTED,
            _ => exit::FAILED,
        };
        let reason = error_messages::describe_client_error(error);
        CommandFailure::new(exit, "").with_reason(operation, path, &reason)
    }

    /// Converts an error code that the server returned for an operation on `path`.
    pub fn from_server_code(operation: &str, path: &str, code: Code) -> CommandFailure {
        let exit_code = match code {
            Code::NO_NODE => exit::NO_NODE,
            Code::NODE_EXISTS => exit::EXISTS,
            Code::BAD_VERSION => exit::VERSION,
            Code::NO_AUTH | Code::SESSION_CLOSED_REQUIRE_SASL_AUTH => exit::NO_AUTH,
            Code::NOT_EMPTY => exit::NOT_EMPTY,
            Code::INVALID_ACL => exit::USAGE,
            _ => exit::FAILED,
        };
        let failure = CommandFailure { message: String::new(), exit_code, code: Some(code) };
        failure.with_reason(operation, path, &error_messages::describe_code(operation, path, code))
    }

    /// Replaces the message, keeping the exit code and the server's error code.
    pub fn with_reason(self, operation: &str, path: &str, reason: &str) -> CommandFailure {
        let request = format!("{operation} {path}");
        let message = format!("{}: {}", request.trim_end(), without_errno(reason));
        CommandFailure { message, ..self }
    }

    /// Prefixes the message with the name of the step that failed.
    pub fn with_context(self, step: impl std::fmt::Display) -> CommandFailure {
        CommandFailure { message: format!("{step}: {}", self.message), ..self }
    }

    /// Creates a usage error for an invalid znode path.
    pub fn invalid_path(path: &str, error: PathError) -> CommandFailure {
        CommandFailure::usage(match error {
            PathError::Relative => format!("{path:?} does not start with /; write /{path}"),
            _ => format!("{path:?}: {error}; a path looks like /a/b"),
        })
    }

    /// Returns whether the server reported that the znode does not exist.
    pub fn is_no_node(&self) -> bool {
        self.code == Some(Code::NO_NODE)
    }

    /// Returns whether the server reported that the znode already exists.
    pub fn is_node_exists(&self) -> bool {
        self.code == Some(Code::NODE_EXISTS)
    }
}

impl From<std::io::Error> for CommandFailure {
    fn from(error: std::io::Error) -> CommandFailure {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => CommandFailure::new(exit::PIPE, ""),
            _ => CommandFailure::failed(format!("cannot write to standard output: {error}")),
        }
    }
}

/// Returns the error for a command whose check has failed, or that must not continue.
pub fn refuse<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandFailure::new(exit::CHECK_FAILED, message))
}

/// Returns a general failure, for which there is no specific exit code.
pub fn fail<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandFailure::failed(message))
}

/// Returns a failure for invalid arguments.
pub fn misuse<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandFailure::usage(message))
}

/// Returns a failure with the given exit code.
pub fn fail_with<T>(exit_code: u8, message: impl Into<String>) -> Result<T> {
    Err(CommandFailure::new(exit_code, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_the_value_and_the_remedy() {
        let failure =
            CommandFailure::from_client_error("get", "/a/b", &Error::Server(Code::NO_NODE));
        assert_eq!(failure.exit_code, exit::NO_NODE);
        assert_eq!(failure.message, "get /a/b: no such znode; list its parent with: zkctl ls /a");
        let failure = CommandFailure::from_client_error(
            "set",
            "/a",
            &Error::ConnectionLoss { maybe_executed: true },
        );
        assert_eq!(failure.exit_code, exit::UNREACHABLE);
        assert!(failure.message.starts_with("set /a: "), "{failure}");
        let failure = CommandFailure::invalid_path("a", zk_wire::path::check("a").unwrap_err());
        assert_eq!(failure.exit_code, exit::USAGE);
    }

    #[test]
    fn a_broken_pipe_prints_nothing() {
        let failure = CommandFailure::from(std::io::Error::from(std::io::ErrorKind::BrokenPipe));
        assert_eq!((failure.exit_code, failure.message.as_str()), (exit::PIPE, ""));
    }
}
