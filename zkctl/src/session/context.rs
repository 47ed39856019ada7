//! The state that is passed to every command.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use zk_wire::Acl;

use crate::base::failure::{CommandFailure, Result};
use crate::base::interrupt;
use crate::output::printer::{OutputPrinter, print_notice};
use crate::session::client_session::{ClientSession, ConnectOptions};

/// A command's global options, printer, interrupt flag and lazily opened session.
pub struct CommandContext {
    /// The servers to connect to, and the credentials to use.
    pub target: ConnectOptions,
    /// Whether the command was started without a choice of servers.
    pub has_default_servers: bool,
    /// The value of `--admin` on the command line.
    pub admin: Option<String>,
    /// The default admin address, from the saved context or from `ZKCTL_ADMIN`.
    pub default_admin: Option<String>,
    /// The name of the saved context that the command uses.
    pub context_name: Option<String>,
    /// The file from `--cert`, which is known even if the command loads no credentials.
    pub certificate: Option<PathBuf>,
    /// The time limit for the whole command, from `--timeout`.
    pub limit: Option<Duration>,
    pub printer: OutputPrinter,
    /// The working znode, against which relative paths are resolved. It is set only in the shell.
    pub cwd: Option<String>,
    /// The interrupt flag, which SIGINT and SIGTERM set.
    pub stop: Arc<AtomicBool>,
    /// The time at which the command started.
    pub started: Instant,
    conn: Option<Rc<ClientSession>>,
}

impl CommandContext {
    /// Creates a context without opening a session.
    pub fn new(
        target: ConnectOptions,
        limit: Option<Duration>,
        printer: OutputPrinter,
        stop: Arc<AtomicBool>,
    ) -> CommandContext {
        let started = Instant::now();
        CommandContext {
            target,
            has_default_servers: false,
            admin: None,
            default_admin: None,
            context_name: None,
            certificate: None,
            limit,
            printer,
            cwd: None,
            stop,
            started,
            conn: None,
        }
    }

    /// Returns the session, opening it on first use.
    pub fn conn(&mut self) -> Result<Rc<ClientSession>> {
        if let Some(conn) = &self.conn {
            return Ok(Rc::clone(conn));
        }
        let conn = Rc::new(ClientSession::open(&self.target)?);
        self.conn = Some(Rc::clone(&conn));
        Ok(conn)
    }

    /// Opens a separate session with another default ACL. It has the same identities as the main
    /// session, including any that were added in the shell.
    pub fn open_with_default_acl(&self, default_acl: Vec<Acl>) -> Result<ClientSession> {
        let mut target = ConnectOptions { default_acl, ..self.target.clone() };
        if let Some(conn) = &self.conn {
            target.auth = conn.identities.borrow().clone();
        }
        ClientSession::open(&target)
    }

    /// Sets the request timeout, both for new connections and for the open session.
    pub fn set_call_timeout_ms(&mut self, timeout_ms: u64) {
        self.target.call_timeout_ms = timeout_ms;
        if let Some(conn) = &self.conn {
            conn.client().set_call_timeout_ms(timeout_ms);
        }
    }

    /// Returns whether a session has been opened.
    pub fn is_connected(&self) -> bool {
        self.conn.is_some()
    }

    /// Drops a lost session without closing it.
    pub fn drop_conn(&mut self) {
        self.conn = None;
    }

    /// Closes the session if one is open. This deletes its ephemeral znodes.
    pub fn close(&mut self) -> Result<()> {
        match self.conn.take().map(Rc::try_unwrap) {
            Some(Ok(conn)) => conn.close(),
            Some(Err(_)) => {
                unreachable!("a finished command still holds a reference to the session")
            }
            None => Ok(()),
        }
    }

    /// Validates a path argument and removes trailing slashes. In the shell, a relative path is
    /// resolved against the working znode.
    pub fn path(&self, argument: &str) -> Result<String> {
        let path = match &self.cwd {
            Some(cwd) => join(cwd, argument),
            None => argument.to_owned(),
        };
        let path = match path.trim_end_matches('/') {
            "" if path.starts_with('/') => "/",
            trimmed => trimmed,
        };
        zk_wire::path::check(path)
            .map_err(|error| CommandFailure::invalid_path(argument, error))?;
        Ok(path.to_owned())
    }

    /// Fails if SIGINT or SIGTERM has been received.
    pub fn check_interrupt(&self) -> Result<()> {
        if self.stop.load(Ordering::Relaxed) { Err(interrupt::failure()) } else { Ok(()) }
    }

    /// Returns the time remaining until the command's time limit, if it has one.
    pub fn time_left(&self) -> Option<Duration> {
        self.limit.map(|limit| limit.saturating_sub(self.started.elapsed()))
    }

    /// Returns whether to show progress bars, which requires standard error to be a terminal.
    pub fn shows_progress(&self) -> bool {
        std::io::stderr().is_terminal()
    }

    /// Prints a progress message, unless the output format is JSON.
    pub fn print_progress(&self, text: &str) {
        if !self.printer.is_json() {
            print_notice(text);
        }
    }
}

/// Resolves a path against the working znode, including `.` and `..`.
pub fn join(cwd: &str, argument: &str) -> String {
    let mut parts: Vec<&str> = if argument.starts_with('/') {
        Vec::new()
    } else {
        cwd.split('/').filter(|part| !part.is_empty()).collect()
    };
    for part in argument.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_of_the_shell() {
        assert_eq!(join("/a/b", "c"), "/a/b/c");
        assert_eq!(join("/a/b", "../c"), "/a/c");
        assert_eq!(join("/a/b", "../../.."), "/");
        assert_eq!(join("/a/b", "/x/"), "/x");
        assert_eq!(join("/", "."), "/");
    }
}
