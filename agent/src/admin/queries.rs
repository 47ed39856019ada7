//! Passes queries from the threads of the admin port to the loop, which answers one in a turn.
//!
//! A query is a closure that copies a bounded amount from a [`View`]; everything else is done by the
//! thread that asks. Long lists are copied by many queries. A [`Pace`] keeps them to a small share of the
//! loop's time. The loop takes no lock here.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::admin::view::View;
use crate::sys::clock;
use crate::worker::Wake;

/// Queries that wait; more than there are connections.
const QUERIES_MAX: usize = 128;
/// The loop turns at least once a second. After this long without a turn it counts as stalled, in ms.
const STALLED_MS: i64 = 3000;
/// After a query, the next one waits this many times as long as it took: 1 % of the loop's time.
const PAUSE_FACTOR: u32 = 100;
/// How much unused time a pace saves up.
const BURST_MAX: Duration = Duration::from_millis(500);

/// A query with the way back for its answer.
pub type Query = Box<dyn FnOnce(&mut View<'_>) + Send>;

/// Why the loop does not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// The server is loading its data.
    Starting,
    /// It has not turned for this many ms.
    Stalled(i64),
    /// The server has ended.
    Ended,
}

impl std::fmt::Display for Unanswered {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Unanswered::Starting => f.write_str("the server is loading its data; try again soon"),
            Unanswered::Stalled(ms) => {
                write!(f, "the server's loop has been busy for {ms} ms; see its log")
            }
            Unanswered::Ended => f.write_str("the server has stopped"),
        }
    }
}

/// Locks a mutex. A panic aborts the daemon, so none is ever poisoned there.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Spreads the work of several threads over time, in the order of their arrival.
#[derive(Debug)]
pub struct Pace {
    /// When the work so far is paid for.
    free_at: Mutex<Instant>,
}

impl Default for Pace {
    fn default() -> Pace {
        let now = Instant::now();
        Pace { free_at: Mutex::new(now.checked_sub(BURST_MAX).unwrap_or(now)) }
    }
}

impl Pace {
    /// Waits until earlier work is paid for, and books `cost`.
    pub fn wait(&self, cost: Duration) {
        std::thread::sleep(self.reserve(cost).saturating_duration_since(Instant::now()));
    }

    /// Books `cost`, and returns when the work before it is paid for.
    fn reserve(&self, cost: Duration) -> Instant {
        let mut free_at = lock(&self.free_at);
        let now = Instant::now();
        let start = (*free_at).max(now.checked_sub(BURST_MAX).unwrap_or(now));
        // Time in which the loop was descheduled must not keep operators waiting for long.
        *free_at = start + cost.min(BURST_MAX);
        start
    }
}

/// The loop's side.
#[derive(Debug)]
pub struct QueryQueue {
    queries: Receiver<Query>,
    /// When the loop last turned, `Now::mono_ms`; 0 before the first turn.
    last_turn_ms: Arc<AtomicI64>,
    /// The last turn had a query, so another one may be waiting.
    pub may_have_more: bool,
}

/// The side of the admin port.
pub struct QueryHandle {
    queries: SyncSender<Query>,
    last_turn_ms: Arc<AtomicI64>,
    wake: Wake,
    pace: Pace,
}

/// Both sides.
pub fn open(wake: &Wake) -> (QueryQueue, QueryHandle) {
    let (sender, queries) = sync_channel(QUERIES_MAX);
    let last_turn_ms = Arc::default();
    let handle = QueryHandle {
        queries: sender,
        last_turn_ms: Arc::clone(&last_turn_ms),
        wake: Arc::clone(wake),
        pace: Pace::default(),
    };
    (QueryQueue { queries, last_turn_ms, may_have_more: false }, handle)
}

impl QueryQueue {
    /// Notes a turn, and takes the next query.
    #[inline]
    pub fn next(&mut self, now_ms: i64) -> Option<Query> {
        self.last_turn_ms.store(now_ms.max(1), Relaxed);
        let query = self.queries.try_recv().ok();
        self.may_have_more = query.is_some();
        query
    }
}

impl QueryHandle {
    /// Has the loop run a closure, when the pace allows.
    ///
    /// # Errors
    /// When the loop does not turn. The closure may still run later.
    pub fn ask<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut View<'_>) -> T + Send + 'static,
    ) -> Result<T, Unanswered> {
        self.pace.wait(Duration::ZERO);
        let (answer, elapsed) = self.ask_at_once(|view| {
            let started = Instant::now();
            (query(view), started.elapsed())
        })?;
        self.pace.reserve(elapsed * PAUSE_FACTOR);
        Ok(answer)
    }

    /// Asks for `piece` with a cursor until it returns no next one, and gives each result to `take`.
    ///
    /// # Errors
    /// As [`QueryHandle::ask`].
    pub fn in_pieces<C: Send + 'static, T: Send + 'static>(
        &self,
        first: C,
        next_batch: impl Fn(C, &mut View<'_>) -> (T, Option<C>) + Clone + Send + 'static,
        mut on_batch: impl FnMut(T),
    ) -> Result<(), Unanswered> {
        let mut next = Some(first);
        while let Some(cursor) = next {
            let next_batch = next_batch.clone();
            let (batch, next_cursor) = self.ask(move |view| next_batch(cursor, view))?;
            on_batch(batch);
            next = next_cursor;
        }
        Ok(())
    }

    /// As [`QueryHandle::ask`], without the pace: for probes, and for the slices of a snapshot.
    ///
    /// # Errors
    /// As [`QueryHandle::ask`].
    pub fn ask_at_once<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut View<'_>) -> T + Send + 'static,
    ) -> Result<T, Unanswered> {
        self.check_loop()?;
        let answer = self.submit(query);
        loop {
            match answer.recv_timeout(Duration::from_millis(100)) {
                Ok(answer) => return Ok(answer),
                Err(RecvTimeoutError::Timeout) => self.check_loop()?,
                Err(RecvTimeoutError::Disconnected) => return Err(Unanswered::Ended),
            }
        }
    }

    /// Asks, and waits however long the loop takes: for a query whose effect must be known.
    ///
    /// # Errors
    /// When the server ends first.
    pub fn insist<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut View<'_>) -> T + Send + 'static,
    ) -> Result<T, Unanswered> {
        self.submit(query).recv().map_err(|_| Unanswered::Ended)
    }

    fn submit<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut View<'_>) -> T + Send + 'static,
    ) -> Receiver<T> {
        let (reply, answer) = sync_channel(1);
        // If either side is gone, the receiver reports that.
        let _ = self.queries.send(Box::new(move |view| {
            let _ = reply.try_send(query(view));
        }));
        (self.wake)();
        answer
    }

    fn check_loop(&self) -> Result<(), Unanswered> {
        let last_turn_ms = self.last_turn_ms.load(Relaxed);
        if last_turn_ms == 0 {
            return Err(Unanswered::Starting);
        }

        let elapsed_ms = clock::mono_us() / 1000 - last_turn_ms;
        if elapsed_ms >= STALLED_MS {
            return Err(Unanswered::Stalled(elapsed_ms));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_does_not_turn_is_reported_and_gets_no_query() {
        let (mut queue, queries) = open(&(Arc::new(|| ()) as Wake));
        assert_eq!(queries.ask(|_| ()), Err(Unanswered::Starting));
        assert!(queue.next(1).is_none());
        assert!(matches!(queries.ask(|_| ()), Err(Unanswered::Stalled(STALLED_MS..))));
        assert!(queue.next(clock::now().mono_ms).is_none());
        drop(queue);
        assert_eq!(queries.insist(|_| ()), Err(Unanswered::Ended));
    }

    #[test]
    fn a_pace_gives_each_caller_a_later_time_and_saves_little() {
        let pace = Pace::default();
        let cost = Duration::from_millis(400);
        let started = Instant::now();
        let times: Vec<Instant> = (0..1000).map(|_| pace.reserve(cost)).collect();
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] >= cost));
        assert!(times[999] > started + cost * 500);
    }
}
