//! Polls a server on a background thread, and detects when it stops responding.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::base::failure::{CommandFailure, Result};

/// The response time after which a server is considered unresponsive.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(2);

struct PollState<T> {
    /// The latest result, which replaces any earlier result that was not taken.
    result: Option<T>,
    /// The start time of the first poll since the server last responded.
    waiting_since: Option<Instant>,
    rounds: u64,
}

/// A handle to a polling thread. When the handle is dropped, the thread exits after its current
/// poll.
pub struct ServerPoller<T> {
    shared: Arc<Mutex<PollState<T>>>,
    wake: SyncSender<()>,
}

fn locked<T>(shared: &Mutex<PollState<T>>) -> MutexGuard<'_, PollState<T>> {
    shared.lock().expect("nothing panics while it holds the lock")
}

impl<T: Send + 'static> ServerPoller<T> {
    /// Calls `poll` immediately, and again after each `interval`. `poll` returns its result and
    /// whether the server responded.
    pub fn start(
        interval: Duration,
        mut poll: impl FnMut() -> (T, bool) + Send + 'static,
    ) -> Result<ServerPoller<T>> {
        let shared =
            Arc::new(Mutex::new(PollState { result: None, waiting_since: None, rounds: 0 }));
        let (wake, woken) = sync_channel(1);
        let thread_state = Arc::clone(&shared);

        let work = move || {
            loop {
                locked(&thread_state).waiting_since.get_or_insert_with(Instant::now);
                let (result, has_answered) = poll();
                let mut shared = locked(&thread_state);
                shared.result = Some(result);
                if has_answered {
                    shared.waiting_since = None;
                }
                shared.rounds += 1;
                drop(shared);
                if woken.recv_timeout(interval) == Err(RecvTimeoutError::Disconnected) {
                    return;
                }
            }
        };

        let started = std::thread::Builder::new().spawn(work);
        started
            .map_err(|error| CommandFailure::failed(format!("cannot start a thread: {error}")))?;
        Ok(ServerPoller { shared, wake })
    }

    /// Requests another poll without waiting for the interval to elapse.
    pub fn poll_now(&self) {
        // If the channel is full, a wakeup is already pending.
        let _ = self.wake.try_send(());
    }

    /// Returns the latest result, unless it has already been taken.
    pub fn take_result(&self) -> Option<T> {
        locked(&self.shared).result.take()
    }

    /// Returns the number of completed polls.
    pub fn rounds(&self) -> u64 {
        locked(&self.shared).rounds
    }

    /// Returns the number of seconds spent waiting for a response, if the server is unresponsive.
    pub fn unresponsive_seconds(&self) -> Option<u64> {
        let waited = locked(&self.shared).waiting_since?.elapsed();
        (waited >= UNRESPONSIVE_AFTER).then_some(waited.as_secs())
    }
}
