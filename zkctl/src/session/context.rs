//! The context of a command: its options, a session that is opened on demand, the printer, and the
//! interrupt flag.

use std::io::IsTerminal;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::base::failure::{Failure, Result};
use crate::base::interrupt;
use crate::output::printer::Printer;
use crate::session::conn::{Conn, Target};

/// The context of a command.
pub struct Context<'a> {
    /// The servers and the credentials.
    pub target: Target,
    /// The value of `--admin` on the command line.
    pub admin: Option<String>,
    /// The admin port of the named context, or else of `ZKCTL_ADMIN`.
    pub usual_admin: Option<String>,
    /// The limit that was given for the whole command.
    pub limit: Option<Duration>,
    /// Where answers go.
    pub printer: Printer<'a>,
    /// In the shell, the working znode, where relative paths start.
    pub cwd: Option<String>,
    /// Set by SIGINT and SIGTERM.
    pub stop: Arc<AtomicBool>,
    /// When the command began.
    pub started: Instant,
    conn: Option<Rc<Conn>>,
}

impl<'a> Context<'a> {
    /// A context without a session yet.
    pub fn new(
        target: Target,
        limit: Option<Duration>,
        printer: Printer<'a>,
        stop: Arc<AtomicBool>,
    ) -> Context<'a> {
        let started = Instant::now();
        Context {
            target,
            admin: None,
            usual_admin: None,
            limit,
            printer,
            cwd: None,
            stop,
            started,
            conn: None,
        }
    }

    /// The session, opened by the first command that needs one.
    pub fn conn(&mut self) -> Result<Rc<Conn>> {
        if let Some(conn) = &self.conn {
            return Ok(Rc::clone(conn));
        }
        let conn = Rc::new(Conn::open(&self.target)?);
        self.conn = Some(Rc::clone(&conn));
        Ok(conn)
    }

    /// True when there is a session.
    pub fn connected(&self) -> bool {
        self.conn.is_some()
    }

    /// Drops a lost session without closing it.
    pub fn drop_conn(&mut self) {
        self.conn = None;
    }

    /// Closes the session, if there is one, which deletes its ephemerals.
    pub fn close(&mut self) -> Result<()> {
        match self.conn.take().map(Rc::try_unwrap) {
            Some(Ok(conn)) => conn.close(),
            Some(Err(_)) => unreachable!("a command that has returned keeps no session"),
            None => Ok(()),
        }
    }

    /// A path as it was given, made absolute in the shell, without `/` at its end.
    pub fn path(&self, argument: &str) -> Result<String> {
        let path = match &self.cwd {
            Some(cwd) => join(cwd, argument),
            None => argument.to_owned(),
        };
        let path = match path.trim_end_matches('/') {
            "" if path.starts_with('/') => "/",
            trimmed => trimmed,
        };
        zk_wire::path::check(path).map_err(|error| Failure::path(argument, error))?;
        Ok(path.to_owned())
    }

    /// Fails after SIGINT or SIGTERM.
    pub fn go_on(&self) -> Result<()> {
        if self.stop.load(Ordering::Relaxed) { Err(interrupt::failure()) } else { Ok(()) }
    }

    /// What is left of the limit; `None` without one.
    pub fn left(&self) -> Option<Duration> {
        self.limit.map(|limit| limit.saturating_sub(self.started.elapsed()))
    }

    /// True if standard error is a terminal.
    pub fn shows_progress(&self) -> bool {
        std::io::stderr().is_terminal()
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

/// The path of a child.
pub fn child(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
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
        assert_eq!(child("/", "a"), "/a");
        assert_eq!(child("/a", "b"), "/a/b");
    }
}
