//! Turns Ctrl-C and SIGTERM into an interrupt flag, and provides waits that the flag can cancel.
//!
//! A wait is canceled only if [`set_waits_cancelable`] allows it. Some commands clean up after an
//! interrupt or take action when a server does not respond, and they must not mistake a canceled
//! wait for a real result.

use std::io::IsTerminal;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::flag::{register, register_conditional_shutdown};

use crate::base::failure::{CommandFailure, Result, exit};

/// The maximum time between two checks of the interrupt flag.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

const OTHER_TERMINATION_SIGNALS: [i32; 5] = [SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM];

static INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
static HANDLERS_INSTALLED: AtomicBool = AtomicBool::new(false);
static WAITS_CANCELABLE: AtomicBool = AtomicBool::new(false);

/// The effect of Ctrl-C when the interrupt flag is already set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnSecondInterrupt {
    /// The process exits immediately.
    Exit,
    /// The signal has no further effect.
    Ignore,
}

/// Makes SIGINT and SIGTERM set the interrupt flag. A second SIGTERM always ends the process.
pub fn install_handlers(on_second_interrupt: OnSecondInterrupt) -> Result<()> {
    for signal in [SIGINT, SIGTERM] {
        if signal == SIGTERM || on_second_interrupt == OnSecondInterrupt::Exit {
            register_conditional_shutdown(signal, exit::INTERRUPTED.into(), flag())
                .map_err(handler_failure)?;
        }
        register(signal, flag()).map_err(handler_failure)?;
    }
    HANDLERS_INSTALLED.store(true, Ordering::Relaxed);
    Ok(())
}

/// Makes other terminating signals set the interrupt flag too, so that zkctl can stop its child
/// processes before it exits. Signals that are ignored, for example under `nohup`, stay ignored.
pub fn catch_termination_signals() -> Result<()> {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    if IS_DONE.swap(true, Ordering::Relaxed) { Ok(()) } else { catch(&OTHER_TERMINATION_SIGNALS) }
}

/// Keeps any terminating signal from ending this process. Unlike ignoring the signals, this does
/// not affect child processes.
pub fn survive_termination_signals() -> Result<()> {
    catch(&[SIGINT, SIGTERM]).and_then(|()| catch(&OTHER_TERMINATION_SIGNALS))
}

fn catch(signals: &[i32]) -> Result<()> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    for &signal in signals {
        if ignored >> (signal - 1) & 1 == 0 {
            register(signal, flag()).map_err(handler_failure)?;
        }
    }
    Ok(())
}

fn handler_failure(error: std::io::Error) -> CommandFailure {
    CommandFailure::failed(format!("cannot install a signal handler: {error}"))
}

pub fn flag() -> Arc<AtomicBool> {
    Arc::clone(&INTERRUPTED)
}

/// Clears the interrupt flag before the shell's next command.
pub fn clear() {
    INTERRUPTED.store(false, Ordering::Relaxed);
}

/// Sets whether an interrupt cancels waits.
pub fn set_waits_cancelable(allowed: bool) {
    WAITS_CANCELABLE.store(allowed, Ordering::Relaxed);
}

/// Returns whether an interrupt would cancel a wait. If no handlers are installed, the signal
/// terminates the process instead.
pub fn is_armed() -> bool {
    HANDLERS_INSTALLED.load(Ordering::Relaxed) && WAITS_CANCELABLE.load(Ordering::Relaxed)
}

/// Returns the failure that an interrupted command reports.
pub fn failure() -> CommandFailure {
    CommandFailure::new(exit::INTERRUPTED, "interrupted")
}

/// Fails if an interrupt has arrived and waits can be canceled.
pub fn check() -> Result<()> {
    if is_armed() && INTERRUPTED.load(Ordering::Relaxed) { Err(failure()) } else { Ok(()) }
}

/// Waits for a message or an interrupt. Returns `None` if the sender has been dropped.
pub fn receive<T>(receiver: &Receiver<T>) -> Result<Option<T>> {
    loop {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(message) => return Ok(Some(message)),
            Err(RecvTimeoutError::Disconnected) => return Ok(None),
            Err(RecvTimeoutError::Timeout) => check()?,
        }
    }
}

/// Runs blocking work while remaining responsive to interrupts.
///
/// After an interrupt, the work continues on a background thread and its result is discarded.
pub fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    if !is_armed() {
        return Ok(work());
    }

    let (sender, receiver) = channel();
    std::thread::Builder::new()
        .spawn(move || {
            // Sending fails if the caller was interrupted and has dropped the receiver.
            let _ = sender.send(work());
        })
        .map_err(|error| CommandFailure::failed(format!("cannot start a thread: {error}")))?;
    Ok(receive(&receiver)?.expect("the worker thread does not panic"))
}

/// Waits up to [`POLL_INTERVAL`] for standard input to become readable, and returns whether it did.
pub fn has_input() -> bool {
    let stdin = std::io::stdin();
    let limit =
        PollTimeout::try_from(POLL_INTERVAL).expect("the poll interval fits in a poll timeout");
    match poll(&mut [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)], limit) {
        Ok(ready) => ready > 0,
        // Let the caller's read report any error other than `EINTR`.
        Err(error) => error != nix::errno::Errno::EINTR,
    }
}

/// Waits until the user has typed a line, if standard input is a terminal. Unlike a blocking read,
/// this wait can be interrupted.
pub fn await_line() -> Result<()> {
    while std::io::stdin().is_terminal() && !has_input() {
        if INTERRUPTED.load(Ordering::Relaxed) {
            return Err(failure());
        }
    }
    Ok(())
}
