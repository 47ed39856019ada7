//! Starts the library's threads with the application's signals blocked.
//!
//! The kernel delivers a signal to any thread that does not block it. A library thread would
//! otherwise take a signal that the application expects through `sigwait` or `signalfd`.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};

use nix::sys::signal::{SigSet, SigmaskHow, Signal};

/// The signals that concern the running thread. Crash handlers and profilers depend on them.
const THREAD_SIGNALS: [Signal; 8] = [
    Signal::SIGABRT,
    Signal::SIGBUS,
    Signal::SIGFPE,
    Signal::SIGILL,
    Signal::SIGPROF,
    Signal::SIGSEGV,
    Signal::SIGSYS,
    Signal::SIGTRAP,
];

static BLOCKS_SIGNALS: AtomicBool = AtomicBool::new(true);

/// Makes new threads inherit their creator's signal mask, as in ZooKeeper's C client.
#[cfg(feature = "compat")]
pub fn inherit_signal_mask() {
    BLOCKS_SIGNALS.store(false, Ordering::Relaxed);
}

/// Starts a named thread.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    spawn_with(Builder::new().name(name.to_owned()), work)
}

/// Starts a thread that `builder` has configured.
pub fn spawn_with(
    builder: Builder,
    work: impl FnOnce() + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    if !BLOCKS_SIGNALS.load(Ordering::Relaxed) {
        return builder.spawn(work);
    }

    let mut blocked = SigSet::all();
    for signal in THREAD_SIGNALS {
        blocked.remove(signal);
    }
    // The thread inherits the mask, so there is no moment at which it could take a signal.
    let previous = blocked.thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let spawned = builder.spawn(work);
    previous.thread_set_mask().expect("the previous signal mask is valid");
    spawned
}
