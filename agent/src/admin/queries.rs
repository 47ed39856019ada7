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
const REST_TIMES: u32 = 100;
/// How much unused time a pace saves up.
const SAVED_MAX: Duration = Duration::from_millis(500);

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
        Pace { free_at: Mutex::new(now.checked_sub(SAVED_MAX).unwrap_or(now)) }
    }
}

impl Pace {
    /// Waits until earlier work is paid for, and books `cost`.
    pub fn wait(&self, cost: Duration) {
        std::thread::sleep(self.book(cost).saturating_duration_since(Instant::now()));
    }

    /// Books `cost`, and returns when the work before it is paid for.
    fn book(&self, cost: Duration) -> Instant {
        let (mut free_at, now) = (lock(&self.free_at), Instant::now());
        let at = (*free_at).max(now.checked_sub(SAVED_MAX).unwrap_or(now));
        // Time in which the loop was descheduled must not keep operators waiting for long.
        *free_at = at + cost.min(SAVED_MAX);
        at
    }
}

/// The loop's side.
#[derive(Debug)]
pub struct QueryQueue {
    queries: Receiver<Query>,
    /// When the loop last turned, `Now::mono_ms`; 0 before the first turn.
    turned_ms: Arc<AtomicI64>,
    /// The last turn had a query, so another one may be waiting.
    pub may_have_more: bool,
}

/// The side of the admin port.
pub struct QueryHandle {
    queries: SyncSender<Query>,
    turned_ms: Arc<AtomicI64>,
    wake: Wake,
    pace: Pace,
}

/// Both sides.
pub fn open(wake: &Wake) -> (QueryQueue, QueryHandle) {
    let ((sender, queries), turned_ms) = (sync_channel(QUERIES_MAX), Arc::default());
    let (wake, pace) = (Arc::clone(wake), Pace::default());
    let handle = QueryHandle { queries: sender, turned_ms: Arc::clone(&turned_ms), wake, pace };
    (QueryQueue { queries, turned_ms, may_have_more: false }, handle)
}

impl QueryQueue {
    /// Notes a turn, and takes the next query.
    #[inline]
    pub fn next(&mut self, now_ms: i64) -> Option<Query> {
        self.turned_ms.store(now_ms.max(1), Relaxed);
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
        let (answer, took) = self.ask_at_once(|view| {
            let began = Instant::now();
            (query(view), began.elapsed())
        })?;
        self.pace.book(took * REST_TIMES);
        Ok(answer)
    }

    /// Asks for `piece` with a cursor until it returns no next one, and gives each result to `take`.
    ///
    /// # Errors
    /// As [`QueryHandle::ask`].
    pub fn in_pieces<C: Send + 'static, T: Send + 'static>(
        &self,
        first: C,
        piece: impl Fn(C, &mut View<'_>) -> (T, Option<C>) + Clone + Send + 'static,
        mut take: impl FnMut(T),
    ) -> Result<(), Unanswered> {
        let mut next = Some(first);
        while let Some(cursor) = next {
            let piece = piece.clone();
            let answer = self.ask(move |view| piece(cursor, view))?;
            take(answer.0);
            next = answer.1;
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
        let _ = self.queries.send(Box::new(move |view| drop(reply.try_send(query(view)))));
        (self.wake)();
        answer
    }

    fn check_loop(&self) -> Result<(), Unanswered> {
        match self.turned_ms.load(Relaxed) {
            0 => Err(Unanswered::Starting),
            turned_ms => match clock::mono_us() / 1000 - turned_ms {
                ms @ STALLED_MS.. => Err(Unanswered::Stalled(ms)),
                _ => Ok(()),
            },
        }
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
        let (pace, cost) = (Pace::default(), Duration::from_millis(400));
        let began = Instant::now();
        let times: Vec<Instant> = (0..1000).map(|_| pace.book(cost)).collect();
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] >= cost));
        assert!(times[999] > began + cost * 500);
    }
}
