//! Wakes the application's `async` tasks.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::task::Waker;

/// Wakes a task. A waker is application code, so its panic must not end a thread of the library.
pub(crate) fn wake_task(waker: Waker) {
    if catch_unwind(AssertUnwindSafe(|| waker.wake())).is_err() {
        log::error!("callbacks: a task's waker has panicked; other tasks are not affected");
    }
}
