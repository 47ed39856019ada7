//! Passes queries from the admin port's threads to the event loop, which runs one query per turn.
//!
//! A query is a closure that copies a bounded amount of data from a `ServerView`. The calling
//! thread does all other work, and fetches long lists in batches. A `WorkPacer` limits queries to a
//! small share of the event loop's time. The event loop never takes a lock in this module.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::admin::view::ServerView;
use crate::sys::clock;
use crate::worker::WakeFn;

/// The capacity of the query queue, which exceeds the maximum number of admin connections.
const QUERIES_MAX: usize = 128;
/// The event loop is considered stalled after this long without a turn. It normally turns at least
/// once a second.
const STALLED_MS: i64 = 3000;
/// The pause after a query, as a multiple of its duration. This limits queries to 1% of the event
/// loop's time.
const PAUSE_FACTOR: u32 = 100;
/// The maximum idle time that a pacer credits toward a later burst of work.
const BURST_MAX: Duration = Duration::from_millis(500);
/// The amount of text after which a batch ends, because a single path can be a megabyte long.
pub const BATCH_TEXT_BYTES: usize = 8 << 20;

/// A closure that runs on the event loop and sends its result back to the calling thread.
pub type AdminQuery = Box<dyn FnOnce(&mut ServerView<'_>) + Send>;

/// The reason why the event loop did not answer a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The server is loading its data.
    #[error("the server is loading its data; try again soon")]
    Starting,
    /// The event loop has been unresponsive for this many milliseconds.
    #[error("the server's loop has been busy for {0} ms; see its log")]
    Stalled(i64),
    /// The server has shut down.
    #[error("the server has stopped")]
    Stopped,
}

/// Locks a mutex and ignores poisoning, which cannot occur because a panic aborts the server.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes entries until there are `count_max`, or their text has reached [`BATCH_TEXT_BYTES`].
pub fn take_batch<T>(
    entries: impl Iterator<Item = T>,
    count_max: usize,
    text_bytes: fn(&T) -> usize,
) -> Vec<T> {
    let mut batch = Vec::new();
    let mut total_bytes = 0;
    for entry in entries.take(count_max) {
        total_bytes += text_bytes(&entry);
        batch.push(entry);
        if total_bytes >= BATCH_TEXT_BYTES {
            break;
        }
    }
    batch
}

/// A rate limiter that schedules work from several threads in order of arrival.
#[derive(Debug)]
pub struct WorkPacer {
    /// The time at which the last reservation ends.
    free_at: Mutex<Instant>,
}

impl Default for WorkPacer {
    fn default() -> WorkPacer {
        let now = Instant::now();
        WorkPacer { free_at: Mutex::new(now.checked_sub(BURST_MAX).unwrap_or(now)) }
    }
}

impl WorkPacer {
    /// Reserves a time slot of length `cost` and sleeps until it starts.
    pub fn wait(&self, cost: Duration) {
        std::thread::sleep(self.reserve(cost).saturating_duration_since(Instant::now()));
    }

    /// Reserves a time slot of length `cost` and returns its start time.
    fn reserve(&self, cost: Duration) -> Instant {
        let mut free_at = lock(&self.free_at);
        let now = Instant::now();
        let start = (*free_at).max(now.checked_sub(BURST_MAX).unwrap_or(now));
        // The cost may include time during which the event loop was descheduled. Cap it so that
        // later requests are not delayed for long.
        *free_at = start + cost.min(BURST_MAX);
        start
    }
}

/// The receiving end of the query channel, owned by the event loop.
#[derive(Debug)]
pub struct QueryQueue {
    queries: Receiver<AdminQuery>,
    /// The monotonic time of the event loop's latest turn, or 0 during startup.
    last_turn_ms: Arc<AtomicI64>,
    /// Whether the last turn received a query, in which case another one may be waiting.
    pub may_have_more: bool,
}

/// The sending end of the query channel, shared by the admin port's threads.
pub struct QueryHandle {
    queries: SyncSender<AdminQuery>,
    last_turn_ms: Arc<AtomicI64>,
    wake: WakeFn,
    pacer: WorkPacer,
}

/// Creates a query channel that calls `wake` whenever a query is sent.
pub fn open(wake: &WakeFn) -> (QueryQueue, QueryHandle) {
    let (sender, queries) = sync_channel(QUERIES_MAX);
    let last_turn_ms = Arc::default();
    let handle = QueryHandle {
        queries: sender,
        last_turn_ms: Arc::clone(&last_turn_ms),
        wake: Arc::clone(wake),
        pacer: WorkPacer::default(),
    };
    (QueryQueue { queries, last_turn_ms, may_have_more: false }, handle)
}

impl QueryQueue {
    /// Records that the event loop is responsive.
    #[inline]
    pub fn mark_responsive(&self, now_ms: i64) {
        self.last_turn_ms.store(now_ms.max(1), Relaxed);
    }

    /// Records that the event loop is responsive, and returns the next query if there is one.
    #[inline]
    pub fn next(&mut self, now_ms: i64) -> Option<AdminQuery> {
        self.mark_responsive(now_ms);
        let query = self.queries.try_recv().ok();
        self.may_have_more = query.is_some();
        query
    }
}

impl QueryHandle {
    /// Waits for the pacer, then runs `query` on the event loop and returns its result.
    ///
    /// # Errors
    /// Fails if the event loop is stalled or not running. The query may still run later.
    pub fn ask<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut ServerView<'_>) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        self.pacer.wait(Duration::ZERO);
        let (answer, elapsed) = self.ask_unpaced(|view| {
            let started = Instant::now();
            (query(view), started.elapsed())
        })?;
        self.pacer.reserve(elapsed * PAUSE_FACTOR);
        Ok(answer)
    }

    /// Fetches a list in batches and passes each batch to `on_batch`.
    ///
    /// `next_batch` runs on the event loop. It takes a cursor and returns a batch together with the
    /// next cursor, which is `None` at the end of the list.
    ///
    /// # Errors
    /// Fails if the event loop is stalled or not running.
    pub fn ask_in_batches<C: Send + 'static, T: Send + 'static>(
        &self,
        first: C,
        next_batch: impl Fn(C, &mut ServerView<'_>) -> (T, Option<C>) + Clone + Send + 'static,
        mut on_batch: impl FnMut(T),
    ) -> Result<(), QueryError> {
        let mut next = Some(first);
        while let Some(cursor) = next {
            let next_batch = next_batch.clone();
            let (batch, next_cursor) = self.ask(move |view| next_batch(cursor, view))?;
            on_batch(batch);
            next = next_cursor;
        }
        Ok(())
    }

    /// Runs `query` without waiting for the pacer, as health probes and snapshot exports require.
    ///
    /// # Errors
    /// Fails if the event loop is stalled or not running. The query may still run later.
    pub fn ask_unpaced<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut ServerView<'_>) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        self.check_loop()?;
        let answer = self.submit(query);
        loop {
            match answer.recv_timeout(Duration::from_millis(100)) {
                Ok(answer) => return Ok(answer),
                Err(RecvTimeoutError::Timeout) => self.check_loop()?,
                Err(RecvTimeoutError::Disconnected) => return Err(QueryError::Stopped),
            }
        }
    }

    /// Runs `query` and waits for its result even if the event loop is stalled.
    ///
    /// Use this when the caller must know whether the query took effect.
    ///
    /// # Errors
    /// Fails if the server shuts down first.
    pub fn ask_without_timeout<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut ServerView<'_>) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        self.submit(query).recv().map_err(|_| QueryError::Stopped)
    }

    fn submit<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut ServerView<'_>) -> T + Send + 'static,
    ) -> Receiver<T> {
        let (reply, answer) = sync_channel(1);
        // If the event loop has shut down, the caller finds out through the returned receiver.
        let _ = self.queries.send(Box::new(move |view| {
            let _ = reply.try_send(query(view));
        }));
        (self.wake)();
        answer
    }

    fn check_loop(&self) -> Result<(), QueryError> {
        let last_turn_ms = self.last_turn_ms.load(Relaxed);
        if last_turn_ms == 0 {
            return Err(QueryError::Starting);
        }

        let elapsed_ms = clock::mono_us() / 1000 - last_turn_ms;
        if elapsed_ms >= STALLED_MS {
            return Err(QueryError::Stalled(elapsed_ms));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_does_not_turn_is_reported_and_gets_no_query() {
        let (mut queue, queries) = open(&(Arc::new(|| ()) as WakeFn));
        assert_eq!(queries.ask(|_| ()), Err(QueryError::Starting));
        assert!(queue.next(1).is_none());
        assert!(matches!(queries.ask(|_| ()), Err(QueryError::Stalled(STALLED_MS..))));
        assert!(queue.next(clock::now().mono_ms).is_none());
        drop(queue);
        assert_eq!(queries.ask_without_timeout(|_| ()), Err(QueryError::Stopped));
    }

    #[test]
    fn a_batch_ends_at_either_limit_and_leaves_the_remaining_entries() {
        let half = BATCH_TEXT_BYTES / 2;
        let mut sizes = [1, 2, 3, half, half, 3 * half, 4].into_iter();
        for expected in [&[1, 2, 3][..], &[half, half], &[3 * half], &[4], &[]] {
            assert_eq!(take_batch(&mut sizes, 3, |bytes| *bytes), expected);
        }
    }

    #[test]
    fn a_pace_gives_each_caller_a_later_time_and_saves_little() {
        let pace = WorkPacer::default();
        let cost = Duration::from_millis(400);
        let started = Instant::now();
        let times: Vec<Instant> = (0..1000).map(|_| pace.reserve(cost)).collect();
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] >= cost));
        assert!(times[999] > started + cost * 500);
    }
}
