//! A command with all processes that it starts.
//!
//! A process group of its own would take the terminal from it. Instead zkctl adopts its orphans, so that
//! all of them stay its descendants.

use std::collections::BTreeMap;
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use nix::unistd::Pid;

use crate::base::failure::{Failure, Result};

/// How long a command may take at most to end after SIGTERM before it gets SIGKILL.
pub const GRACE: Duration = Duration::from_secs(5);
/// Pause between two looks at a command that is to end.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running command.
pub struct Job {
    child: Child,
    /// What earlier commands of zkctl's shell have left running.
    unrelated: Vec<Pid>,
}

impl Job {
    /// Starts it, with these further variables.
    pub fn start(command: &[String], envs: &[(&str, String)]) -> Result<Job> {
        crate::base::interrupt::listen_to_all()?;
        set_child_subreaper(true).map_err(std::io::Error::from)?;
        let unrelated = descendants(&[]);

        let mut process = Command::new(&command[0]);
        process.args(&command[1..]).envs(envs.iter().map(|(name, value)| (name, value)));
        let child = process.spawn().map_err(|error| {
            let code = if error.kind() == std::io::ErrorKind::NotFound { 127 } else { 126 };
            Failure::new(code, format!("command {:?}: {error}", command[0]))
        })?;
        Ok(Job { child, unrelated })
    }

    /// Its status, if the command itself has ended. Also collects adopted processes that have.
    pub fn status(&mut self) -> Result<Option<ExitStatus>> {
        let peek = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        while let Some(pid) = waitid(Id::All, peek).ok().and_then(|status| status.pid())
            && pid.as_raw().cast_unsigned() != self.child.id()
            && waitpid(pid, None).is_ok()
        {}
        Ok(self.child.try_wait()?)
    }

    /// Sends SIGTERM to all of its processes, and SIGKILL after `grace`.
    pub fn end(&mut self, grace: Duration) -> Result<ExitStatus> {
        // A process may have ended just now, or belong to another user.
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

        // Without /proc nothing else is found.
        let _ = self.child.kill();
        Ok(self.child.wait()?)
    }
}

/// The living processes below this one, parents first, without those below `but`.
fn descendants(excluded: &[Pid]) -> Vec<Pid> {
    let mut children: BTreeMap<Pid, Vec<Pid>> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let parent_and_pid = || {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
            let stat = std::fs::read(entry.path().join("stat")).ok()?;
            // The state and the parent follow the name, which may hold anything.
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
