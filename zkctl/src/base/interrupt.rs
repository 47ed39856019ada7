//! Ctrl-C and SIGTERM as a flag, and waits that end when it is set.
//!
//! Waits end early only while [`cut_waits`] allows it. A command that cleans up after an interrupt,
//! or that acts on a server's silence, must not mistake an abandoned wait for an answer.

use std::io::IsTerminal;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::flag::{register, register_conditional_shutdown};

use crate::base::failure::{Failure, Result, exit};

/// Longest wait between two checks of the flag.
pub const SLICE: Duration = Duration::from_millis(50);

static INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
static HANDLERS_INSTALLED: AtomicBool = AtomicBool::new(false);
static WAITS_CANCELABLE: AtomicBool = AtomicBool::new(false);

/// What a Ctrl-C does when the flag is set already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Second {
    /// It ends the process at once.
    Exits,
    /// Nothing more.
    IsIgnored,
}

/// From now on SIGINT and SIGTERM set the flag. A second SIGTERM always ends the process.
pub fn listen(on_second_interrupt: Second) -> Result<()> {
    for signal in [SIGINT, SIGTERM] {
        if signal == SIGTERM || on_second_interrupt == Second::Exits {
            register_conditional_shutdown(signal, exit::INTERRUPTED.into(), flag())
                .map_err(handler_failure)?;
        }
        register(signal, flag()).map_err(handler_failure)?;
    }
    HANDLERS_INSTALLED.store(true, Ordering::Relaxed);
    Ok(())
}

/// From now on the other signals that would end this process set the flag too, so that it leaves no command
/// running. Those that are ignored, as under nohup, stay so.
pub fn listen_to_all() -> Result<()> {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    if IS_DONE.swap(true, Ordering::Relaxed) {
        return Ok(());
    }

    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    for signal in [SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM] {
        if ignored >> (signal - 1) & 1 == 0 {
            register(signal, flag()).map_err(handler_failure)?;
        }
    }
    Ok(())
}

fn handler_failure(error: std::io::Error) -> Failure {
    Failure::new(exit::FAILED, format!("signals: {error}"))
}

pub fn flag() -> Arc<AtomicBool> {
    Arc::clone(&INTERRUPTED)
}

/// Clears the flag, for the next command.
pub fn forget() {
    INTERRUPTED.store(false, Ordering::Relaxed);
}

/// Sets whether an interrupt ends waits.
pub fn cut_waits(allowed: bool) {
    WAITS_CANCELABLE.store(allowed, Ordering::Relaxed);
}

/// Whether an interrupt would end a wait. Without [`listen`] it ends the process instead.
pub fn is_armed() -> bool {
    HANDLERS_INSTALLED.load(Ordering::Relaxed) && WAITS_CANCELABLE.load(Ordering::Relaxed)
}

/// The failure of an interrupted command.
pub fn failure() -> Failure {
    Failure::new(exit::INTERRUPTED, "interrupted")
}

/// Fails if waits are to end.
pub fn check() -> Result<()> {
    if is_armed() && INTERRUPTED.load(Ordering::Relaxed) { Err(failure()) } else { Ok(()) }
}

/// Waits for a message; `None` if the sender is gone.
pub fn receive<T>(receiver: &Receiver<T>) -> Result<Option<T>> {
    loop {
        match receiver.recv_timeout(SLICE) {
            Ok(message) => return Ok(Some(message)),
            Err(RecvTimeoutError::Disconnected) => return Ok(None),
            Err(RecvTimeoutError::Timeout) => check()?,
        }
    }
}

/// Runs blocking work and returns its result. After an interrupt the work continues on a thread of
/// its own until its time limit, and its result is dropped.
pub fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    if !is_armed() {
        return Ok(work());
    }

    let (sender, receiver) = channel();
    std::thread::Builder::new()
        .spawn(move || {
            // Sending fails if the caller was interrupted and has dropped the receiver.
            let _ = sender.send(work());
        })
        .map_err(|error| Failure::new(exit::FAILED, format!("cannot start a thread: {error}")))?;
    Ok(receive(&receiver)?.expect("the work does not panic"))
}

/// Whether a read of standard input would return at once, after waiting for at most [`SLICE`].
pub fn has_input() -> bool {
    let stdin = std::io::stdin();
    let limit = PollTimeout::try_from(SLICE).expect("the slice is short");
    match poll(&mut [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)], limit) {
        Ok(ready) => ready > 0,
        // The read reports any other error.
        Err(error) => error != nix::errno::Errno::EINTR,
    }
}

/// If standard input is a terminal, waits until a line is typed. A read would ignore an interrupt.
pub fn await_line() -> Result<()> {
    while std::io::stdin().is_terminal() && !has_input() {
        if INTERRUPTED.load(Ordering::Relaxed) {
            return Err(failure());
        }
    }
    Ok(())
}
