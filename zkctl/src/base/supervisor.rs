//! Runs between zkctl and a command that holds a lock, and kills the command if zkctl dies.
//!
//! zkctl cannot react to SIGKILL, and its lock passes to the next holder when its session expires.
//! The supervisor is another process of the same executable. It has a different name, so that
//! `pkill zkctl` does not kill both.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use nix::sys::prctl::set_child_subreaper;
use nix::sys::wait::{WaitPidFlag, WaitStatus, wait, waitpid};
use nix::unistd::{Pid, getppid};

use super::failure::{CommandFailure, Result, exit, misuse};
use super::interrupt::{self, POLL_INTERVAL};
use super::process_tree::{self, GRACE_PERIOD, SHORT_GRACE_PERIOD};

/// The name under which the executable acts as the supervisor.
pub const PROGRAM_NAME: &str = "lock-supervisor";
/// How long a background process, such as a filter for the command's output, may outlast the command.
const LEFTOVER_WAIT: Duration = Duration::from_secs(1);

/// Returns a command that runs `words` under a supervisor.
pub fn command(words: &[String]) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(PROGRAM_NAME).arg(std::process::id().to_string()).args(words);
    command
}

/// Runs the supervisor. `arguments` are the process ID of zkctl and the command.
///
/// Returns the command's exit code, or 128 plus the number of the signal that killed it.
pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let [parent, program, arguments @ ..] = arguments else {
        return misuse("the supervisor needs a process ID and a command");
    };
    let parent = parent.parse().map_err(|_| CommandFailure::usage("invalid process ID"))?;
    // zkctl decides what a signal means for the command.
    interrupt::survive_termination_signals()?;
    set_child_subreaper(true).map_err(std::io::Error::from)?;
    let child = Command::new(program).args(arguments).spawn().map_err(|error| {
        let code = if error.kind() == std::io::ErrorKind::NotFound { 127 } else { 126 };
        CommandFailure::new(code, format!("cannot run command {program:?}: {error}"))
    })?;
    let child = Pid::from_raw(child.id().cast_signed());

    let is_orphaned = move || getppid() != Pid::from_raw(parent);
    std::thread::spawn(move || {
        while !is_orphaned() {
            std::thread::sleep(POLL_INTERVAL);
        }
        process_tree::terminate(SHORT_GRACE_PERIOD, &[], None);
    });
    // This also reaps the processes that the command leaves behind.
    let code = loop {
        match wait() {
            Ok(WaitStatus::Exited(pid, code)) if pid == child => break code,
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => break 128 + signal as i32,
            // nix has no name for a real-time signal.
            Err(nix::Error::ECHILD) => break exit::FAILED.into(),
            _ => {}
        }
    };
    // While zkctl is terminating the command, the command's children still need a supervisor.
    if interrupt::flag().load(Ordering::Relaxed) {
        while wait() != Err(nix::Error::ECHILD) {}
    }
    if is_orphaned() {
        process_tree::terminate(SHORT_GRACE_PERIOD, &[], None);
    }
    stop_leftovers();
    Ok(ExitCode::from(code as u8))
}

/// Stops the command's background processes, so that they do not run beside the next holder.
fn stop_leftovers() {
    let deadline = Instant::now() + LEFTOVER_WAIT;
    while let Ok(status) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        if Instant::now() >= deadline {
            eprintln!(
                "zkctl: stopping the processes that the command has left running; to keep one, \
                 start it with systemd-run"
            );
            process_tree::terminate(GRACE_PERIOD, &[], None);
            // A process of another user, as under `sudo`, cannot be signaled. It keeps the lock.
            while wait() != Err(nix::Error::ECHILD) {}
        } else if status == WaitStatus::StillAlive {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
