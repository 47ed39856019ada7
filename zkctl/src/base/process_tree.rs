//! Finds and signals the descendants of this process.

use std::collections::BTreeMap;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::interrupt::POLL_INTERVAL;

/// Sends a signal to all descendants but the `excluded` ones, and returns how many have received
/// it. Without a signal, this only counts them.
pub fn signal_descendants(signal: Option<Signal>, excluded: &[Pid]) -> usize {
    // Signaling fails if a process has just exited or belongs to another user.
    descendants(excluded).into_iter().filter(|pid| kill(*pid, signal).is_ok()).count()
}

/// Sends SIGKILL until no descendant is left, apart from the `excluded` ones.
pub fn kill_descendants(excluded: &[Pid]) {
    while signal_descendants(Some(Signal::SIGKILL), excluded) > 0 {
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
