//! Polling helpers that let tests wait for a condition instead of sleeping.

use std::os::unix::net::UnixDatagram;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

/// The timeout for anything that is expected to happen. It exists only to detect hangs, so tests
/// with real processes must not use a shorter one.
pub const DEADLINE: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Calls `poll` until it returns a value. Returns `None` once a call that started after `limit` has
/// also failed.
pub fn within<T>(limit: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    loop {
        let waited = started.elapsed();
        let result = poll();
        if result.is_some() || waited > limit {
            return result;
        }
        // Sleep for only a small fraction of the elapsed time, so that the result is accurate
        // enough for benchmarks.
        std::thread::sleep((waited / 32).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// Calls `poll` until it returns a value, and panics after [`DEADLINE`].
#[track_caller]
pub fn value<T>(description: &str, poll: impl FnMut() -> Option<T>) -> T {
    let Some(result) = within(DEADLINE, poll) else {
        panic!("timed out after {DEADLINE:?} waiting for: {description}")
    };
    result
}

/// Polls until `condition` returns true, and panics after [`DEADLINE`].
#[track_caller]
pub fn until(description: &str, mut condition: impl FnMut() -> bool) {
    value(description, || condition().then_some(()));
}

/// Reads a service manager's notifications until a line starts with `prefix`, and returns that
/// message without delay. Panics after [`DEADLINE`].
#[track_caller]
pub fn notification(socket: &UnixDatagram, prefix: &str) -> String {
    socket.set_read_timeout(Some(DEADLINE)).expect("cannot set the read timeout");
    let started = Instant::now();
    let mut bytes = [0; 4096];
    while started.elapsed() < DEADLINE {
        let length = socket.recv(&mut bytes).unwrap_or_else(|error| panic!("{prefix}: {error}"));
        let message = String::from_utf8_lossy(&bytes[..length]);
        if message.lines().any(|line| line.starts_with(prefix)) {
            return message.into_owned();
        }
    }
    panic!("timed out after {DEADLINE:?} waiting for the notification {prefix}")
}

/// Waits for a process to exit. If `limit` elapses first, kills the process and returns `None`.
pub fn exit(child: &mut Child, limit: Duration) -> Option<ExitStatus> {
    let status = within(limit, || child.try_wait().expect("cannot wait for the child process"));
    if status.is_none() {
        let _ = child.kill();
        let _ = child.wait();
    }
    status
}
