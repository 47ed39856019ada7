//! The one way for a test to wait: for the thing itself, with a deadline that only ends a hang.

use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

/// How long anything may take that must happen. No test of real processes has a shorter bound.
pub const DEADLINE: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Polls until there is a value; `None` if a poll that began after `limit` has found none.
pub fn within<T>(limit: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    loop {
        let waited = started.elapsed();
        let result = poll();
        if result.is_some() || waited > limit {
            return result;
        }
        // Late by a few percent at most, so that measurements can use it too.
        std::thread::sleep((waited / 32).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// Polls until there is a value, and panics at the deadline.
#[track_caller]
pub fn value<T>(description: &str, poll: impl FnMut() -> Option<T>) -> T {
    let Some(result) = within(DEADLINE, poll) else {
        panic!("not within {DEADLINE:?}: {description}")
    };
    result
}

/// Polls until a condition holds, and panics at the deadline.
#[track_caller]
pub fn until(description: &str, mut condition: impl FnMut() -> bool) {
    value(description, || condition().then_some(()));
}

/// Waits until a process ends. After `limit` it is killed, and the result is `None`.
pub fn exit(child: &mut Child, limit: Duration) -> Option<ExitStatus> {
    let status = within(limit, || child.try_wait().expect("a child can be waited for"));
    if status.is_none() {
        let _ = child.kill();
        let _ = child.wait();
    }
    status
}
