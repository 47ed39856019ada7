//! Repeats a question to a server on a thread of its own, and notices when no answer comes.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::base::failure::{Failure, Result, exit};

/// A server that takes longer counts as silent.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(2);

struct PollState<T> {
    /// Only the newest result is kept.
    result: Option<T>,
    /// When the first question since the last answer was asked.
    waiting_since: Option<Instant>,
    rounds: u64,
}

/// The thread ends after this is dropped, once its current question has returned.
pub struct Poller<T> {
    shared: Arc<Mutex<PollState<T>>>,
    wake: SyncSender<()>,
}

fn locked<T>(shared: &Mutex<PollState<T>>) -> MutexGuard<'_, PollState<T>> {
    shared.lock().expect("nothing panics while it holds the lock")
}

impl<T: Send + 'static> Poller<T> {
    /// Calls `ask` now and after each `pause`. It returns a result, and whether the server answered.
    pub fn start(
        interval: Duration,
        mut poll: impl FnMut() -> (T, bool) + Send + 'static,
    ) -> Result<Poller<T>> {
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
        started.map_err(|error| {
            Failure::new(exit::FAILED, format!("cannot start a thread: {error}"))
        })?;
        Ok(Poller { shared, wake })
    }

    /// Ends the current or the next pause.
    pub fn hurry(&self) {
        // If the queue is full, the thread is woken already.
        let _ = self.wake.try_send(());
    }

    /// The newest result, unless it was taken before.
    pub fn take_result(&self) -> Option<T> {
        locked(&self.shared).result.take()
    }

    /// How often `ask` has returned.
    pub fn rounds(&self) -> u64 {
        locked(&self.shared).rounds
    }

    /// For how many seconds the server has not answered, if that is unusually long.
    pub fn silent_s(&self) -> Option<u64> {
        let waited = locked(&self.shared).waiting_since?.elapsed();
        (waited >= UNRESPONSIVE_AFTER).then_some(waited.as_secs())
    }
}
