//! Passes the states of a recipe to tasks that await them.
//!
//! Waking or dropping a waker can run user code, so neither may happen while a mutex is locked.
//! Publishing therefore only collects the wakers, and the owner wakes them later.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::mem::discriminant;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use crate::runtime::sync::{Mutex, locked};

/// The states of a contender, a lock, a registration or a cache, for `async` code.
///
/// It works with any runtime, borrows nothing, and does not affect the recipe's listener.
///
/// **A slow reader never misses an interruption.** If a lock becomes suspect or is lost, you get
/// that state even if the lock is held again by the time you read it. Other states are skipped once
/// they have ended, so you never get a grant that the client knows to be over. Repetitions of an
/// unread interruption are merged, which keeps the memory bounded.
#[must_use = "states are only reported through this value"]
pub struct States<S>(Arc<Mutex<UnreadStates<S>>>);

struct UnreadStates<S> {
    /// Interruptions, at most one of each variant, and then possibly the current state.
    states: VecDeque<S>,
    has_ended: bool,
    waker: Option<Waker>,
}

impl<S> States<S> {
    /// Waits for the next state. Returns `None` after the recipe has been released or dropped.
    ///
    /// Dropping the future loses no state, so it is safe to use in `select!`.
    pub async fn recv(&mut self) -> Option<S> {
        poll_fn(|context| self.poll_next(context)).await
    }

    /// Polls for the next state, for example in `futures::stream::poll_fn`.
    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<S>> {
        let mut waker = Some(context.waker().clone());
        let mut unread = locked(&self.0);
        if let Some(state) = unread.states.pop_front() {
            return Poll::Ready(Some(state));
        }
        if unread.has_ended {
            return Poll::Ready(None);
        }
        std::mem::swap(&mut unread.waker, &mut waker);
        Poll::Pending
    }

    /// Returns a stream that ends after one state.
    pub(crate) fn once(state: S) -> States<S> {
        let unread = UnreadStates { states: [state].into(), has_ended: true, waker: None };
        States(Arc::new(Mutex::new(unread)))
    }
}

impl<S> Drop for States<S> {
    fn drop(&mut self) {
        let waker = locked(&self.0).waker.take();
        drop(waker);
    }
}

impl<S> std::fmt::Debug for States<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("States")
    }
}

/// A state that an application can await.
pub(crate) trait AwaitedState: Clone + PartialEq + Send + 'static {
    /// Returns whether a reader must see this state even if it has already ended.
    fn is_interruption(&self) -> bool;
}

/// The streams that follow a recipe whose internal status has the type `R`.
pub(crate) struct StateSubscribers<R> {
    subscribers: Vec<Box<dyn StateSubscriber<R>>>,
    wakers: Vec<Waker>,
}

impl<R: 'static> StateSubscribers<R> {
    pub(crate) fn new() -> StateSubscribers<R> {
        StateSubscribers { subscribers: Vec::new(), wakers: Vec::new() }
    }

    /// Returns a stream that starts with the `current` status, unless the reader already knows it.
    pub(crate) fn subscribe<S: AwaitedState>(
        &mut self,
        current: &R,
        known: Option<S>,
        convert: impl Fn(&R) -> S + Send + 'static,
    ) -> States<S> {
        let unread = UnreadStates { states: VecDeque::new(), has_ended: false, waker: None };
        let states = States(Arc::new(Mutex::new(unread)));
        let mut sender = StateSender { unread: Arc::downgrade(&states.0), latest: known, convert };
        self.wakers.extend(StateSubscriber::<R>::send(&mut sender, current));
        self.subscribers.retain(|subscriber| subscriber.has_reader());
        self.subscribers.push(Box::new(sender));
        states
    }

    pub(crate) fn publish(&mut self, status: &R) {
        for subscriber in &mut self.subscribers {
            self.wakers.extend(subscriber.send(status));
        }
    }

    /// Ends all streams after their unread states.
    pub(crate) fn end(&mut self) {
        for subscriber in self.subscribers.drain(..) {
            self.wakers.extend(subscriber.end());
        }
    }

    /// Returns the wakers of the tasks that have something to read.
    pub(crate) fn take_wakers(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.wakers)
    }
}

/// A [`StateSender`] for any type of state.
trait StateSubscriber<R>: Send {
    fn has_reader(&self) -> bool;
    fn send(&mut self, status: &R) -> Option<Waker>;
    fn end(&self) -> Option<Waker>;
}

struct StateSender<S, F> {
    unread: Weak<Mutex<UnreadStates<S>>>,
    latest: Option<S>,
    convert: F,
}

impl<R, S: AwaitedState, F: Fn(&R) -> S + Send> StateSubscriber<R> for StateSender<S, F> {
    fn has_reader(&self) -> bool {
        self.unread.strong_count() > 0
    }

    fn send(&mut self, status: &R) -> Option<Waker> {
        let shared = self.unread.upgrade()?;
        let state = (self.convert)(status);
        if self.latest.as_ref() == Some(&state) {
            return None;
        }
        self.latest = Some(state.clone());
        let mut unread = locked(&shared);
        let variant = discriminant(&state);
        unread.states.retain(|older| older.is_interruption() && discriminant(older) != variant);
        unread.states.push_back(state);
        unread.waker.take()
    }

    fn end(&self) -> Option<Waker> {
        let shared = self.unread.upgrade()?;
        let mut unread = locked(&shared);
        unread.has_ended = true;
        unread.waker.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum TestState {
        Held(u32),
        Suspect,
        Lost,
    }
    use TestState::{Held, Lost, Suspect};

    impl AwaitedState for TestState {
        fn is_interruption(&self) -> bool {
            !matches!(self, Held(_))
        }
    }

    fn poll(states: &mut States<TestState>) -> Poll<Option<TestState>> {
        std::pin::pin!(states.recv()).poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn a_slow_reader_gets_each_kind_of_interruption_but_no_outdated_grant() {
        let mut subscribers = StateSubscribers::<TestState>::new();
        let mut states = subscribers.subscribe(&Held(1), Some(Held(1)), |state| *state);
        assert_eq!(poll(&mut states), Poll::Pending);
        for state in [Suspect, Held(1), Suspect, Lost, Held(2)] {
            subscribers.publish(&state);
        }
        assert_eq!(subscribers.take_wakers().len(), 1);
        for state in [Suspect, Lost, Held(2)] {
            assert_eq!(poll(&mut states), Poll::Ready(Some(state)));
        }

        subscribers.publish(&Held(2));
        assert_eq!(poll(&mut states), Poll::Pending);
        subscribers.end();
        assert_eq!(subscribers.take_wakers().len(), 1);
        assert_eq!(poll(&mut states), Poll::Ready(None));
    }
}
