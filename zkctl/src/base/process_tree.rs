//! Finds and signals the descendants of this process.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::interrupt::POLL_INTERVAL;

/// How long to wait for a command to exit after SIGTERM before sending SIGKILL.
pub const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The time between SIGTERM and SIGKILL if the next holder of a lock may already be running. It
/// lets a program such as `docker run` or `sudo` pass the signal on.
pub const SHORT_GRACE_PERIOD: Duration = Duration::from_millis(200);

/// Sends SIGTERM to the descendants of this process, and SIGKILL to those that remain after `grace`.
///
/// The `excluded` processes and their descendants get no signal, and `spared` gets only SIGTERM.
pub fn terminate(grace: Duration, excluded: &[Pid], spared: Option<Pid>) {
    // Signaling fails if a process has just exited or belongs to another user.
    let signal_all = |signal: Option<Signal>, spared: Option<Pid>| {
        let pids = descendants(excluded).into_iter().filter(|pid| Some(*pid) != spared);
        pids.filter(|pid| kill(*pid, signal).is_ok()).count()
    };
    signal_all(Some(Signal::SIGTERM), None);

    let deadline = Instant::now() + grace;
    // Until the deadline, only check whether the processes still exist.
    while signal_all((Instant::now() >= deadline).then_some(Signal::SIGKILL), spared) > 0 {
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the live descendants of this process, parents first. The `excluded` processes and their
/// descendants are left out.
pub fn descendants(excluded: &[Pid]) -> Vec<Pid> {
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
