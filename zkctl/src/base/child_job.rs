//! Runs a child command and tracks all of its descendant processes.
//!
//! A separate process group would cut the command off from the terminal. Instead, zkctl becomes a
//! subreaper, so that orphaned processes remain its descendants.

use std::collections::BTreeMap;
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use nix::unistd::Pid;

use crate::base::failure::{CommandFailure, Result};

/// How long to wait for a command to exit after SIGTERM before sending SIGKILL.
pub const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The interval at which to check whether a terminated command has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running child command, together with the processes that it has started.
pub struct ChildJob {
    child: Child,
    /// Processes left over from earlier commands in zkctl's shell, which must not be signaled.
    unrelated: Vec<Pid>,
}

impl ChildJob {
    /// Starts `command` with the additional environment variables in `envs`.
    pub fn start(command: &[String], envs: &[(&str, String)]) -> Result<ChildJob> {
        crate::base::interrupt::catch_termination_signals()?;
        set_child_subreaper(true).map_err(std::io::Error::from)?;
        let unrelated = descendants(&[]);

        let mut process = Command::new(&command[0]);
        process.args(&command[1..]).envs(envs.iter().map(|(name, value)| (name, value)));
        let child = process.spawn().map_err(|error| {
            let code = if error.kind() == std::io::ErrorKind::NotFound { 127 } else { 126 };
            CommandFailure::new(code, format!("cannot run command {:?}: {error}", command[0]))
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
        Ok(self.child.try_wait()?)
    }

    /// Sends SIGTERM to the command and its descendants, followed by SIGKILL after `grace`.
    pub fn terminate(&mut self, grace: Duration) -> Result<ExitStatus> {
        // Signaling fails if a process has just exited or belongs to another user.
        let signal_all = |signal: Option<Signal>| {
            let pids = descendants(&self.unrelated);
            pids.into_iter().filter(|pid| kill(*pid, signal).is_ok()).count()
        };
        signal_all(Some(Signal::SIGTERM));

        let deadline = Instant::now() + grace;
        loop {
            // Until the deadline, only check whether the processes still exist.
            let signal = if Instant::now() >= deadline { Some(Signal::SIGKILL) } else { None };
            if signal_all(signal) == 0 {
                break;
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        // If `/proc` is unavailable, no descendants were found, so kill the child directly.
        let _ = self.child.kill();
        Ok(self.child.wait()?)
    }
}

/// Returns the live descendants of this process, parents first. The `excluded` processes and their
/// descendants are left out.
fn descendants(excluded: &[Pid]) -> Vec<Pid> {
    let mut children: BTreeMap<Pid, Vec<Pid>> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let parent_and_pid = || {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
            let stat = std::fs::read(entry.path().join("stat")).ok()?;
            // The state and the parent ID follow the process name, which may contain any byte.
            let rest = String::from_utf8_lossy(stat.rsplit(|byte| *byte == b')').next()?);
            let mut fields = rest.split_whitespace();
            if fields.next()? == "Z" || excluded.contains(&pid) {
                return None;
            }
            Some((Pid::from_raw(fields.next()?.parse().ok()?), pid))
        };
        if let Some((parent, pid)) = parent_and_pid() {
            children.entry(parent).or_default().push(pid);
        }
    }

    let mut pids = children.remove(&Pid::this()).unwrap_or_default();
    let mut index = 0;
    while let Some(pid) = pids.get(index) {
        pids.extend(children.remove(pid).unwrap_or_default());
        index += 1;
    }
    pids
}
