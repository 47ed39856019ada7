//! Runs a child command and tracks all of its descendant processes.
//!
//! A separate process group would cut the command off from the terminal. Instead, zkctl becomes a
//! subreaper, so that orphaned processes remain its descendants.

use std::process::{Child, ExitStatus};
use std::time::Duration;

use nix::sys::prctl::set_child_subreaper;
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use nix::unistd::Pid;

use super::failure::{CommandFailure, Result};
use super::interrupt;
use super::process_tree::{self, SHORT_GRACE_PERIOD, descendants};
use super::supervisor;

/// A running child command, together with the processes that it has started.
pub struct ChildJob {
    /// The supervisor, which exits with the code of the command.
    child: Child,
    /// Processes left over from earlier commands in zkctl's shell, which must not be signaled.
    unrelated: Vec<Pid>,
}

impl ChildJob {
    /// Starts `command` with the additional environment variables in `envs`.
    pub fn start(command: &[String], envs: &[(&str, String)]) -> Result<ChildJob> {
        interrupt::catch_termination_signals()?;
        set_child_subreaper(true).map_err(std::io::Error::from)?;
        let unrelated = descendants(&[]);

        let mut process = supervisor::command(command);
        process.envs(envs.iter().map(|(name, value)| (name, value)));
        let child = process.spawn().map_err(|error| {
            let program = process.get_program().display();
            CommandFailure::new(126, format!("cannot start {program} as the supervisor: {error}"))
        })?;
        Ok(ChildJob { child, unrelated })
    }

    /// Returns the exit status if the command has exited. Also reaps adopted orphans that have
    /// exited.
    pub fn status(&mut self) -> Result<Option<ExitStatus>> {
        let peek = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        while let Some(pid) = waitid(Id::All, peek).ok().and_then(|status| status.pid())
            && pid.as_raw().cast_unsigned() != self.child.id()
            && waitpid(pid, None).is_ok()
        {}
        let status = self.child.try_wait()?;
        // Without its supervisor, the command must not continue.
        if status.is_some_and(|status| status.code().is_none()) {
            process_tree::terminate(SHORT_GRACE_PERIOD, &self.unrelated, None);
        }
        Ok(status)
    }

    /// Sends SIGTERM to the command and its descendants, followed by SIGKILL after `grace`.
    pub fn terminate(&mut self, grace: Duration) -> Result<ExitStatus> {
        let supervisor = Pid::from_raw(self.child.id().cast_signed());
        process_tree::terminate(grace, &self.unrelated, Some(supervisor));
        // The supervisor waits for processes of another user, so the lock is kept until they end.
        Ok(self.child.wait()?)
    }
}
