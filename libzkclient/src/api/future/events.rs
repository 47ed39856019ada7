//! Provides an asynchronous stream of watch events and session state changes.
//!
//! Znode events come from a persistent watch, and state changes come from a session observer. Both
//! run as callbacks, so events stay in order of arrival. Wakers are never woken or dropped while
//! the inbox is locked.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::api::calls::AddWatchMode;
use crate::api::client::{Client, Watcher, WeakClient};
use crate::error::{Error, Result, UNREAD_EVENTS};
use crate::runtime::sync::{Mutex, locked};
use crate::runtime::tasks::wake_task;
use crate::state::{State, WatchEvent};

/// The maximum number of unread events that a stream buffers.
///
/// If the limit is exceeded, the buffered events are discarded and the reader gets [`Error::Busy`]
/// instead.
pub const UNREAD_EVENTS_MAX: usize = 65_536;

/// A stream of persistent watch events and session state changes, in order of arrival.
///
/// The server does not replay events that a persistent watch missed while the client was
/// disconnected, so read the znodes again after [`State::Connected`]. Dropping the stream removes
/// the watch. The stream does not keep the session open.
pub struct Events {
    client: WeakClient,
    inbox: Arc<Mutex<EventInbox>>,
    observer: Watcher,
    watch: Option<(String, AddWatchMode, Watcher)>,
    /// Whether `poll_next` has returned the error that ends the stream.
    ended: bool,
}

#[derive(Default)]
struct EventInbox {
    events: VecDeque<WatchEvent>,
    /// Whether older events were discarded because the buffer was full.
    overflowed: bool,
    /// The error that ends the stream once all buffered events have been read.
    end: Option<Error>,
    waker: Option<Waker>,
}

impl EventInbox {
    fn push(&mut self, event: &WatchEvent) {
        if self.end.is_some() {
            return;
        }
        if self.events.len() >= UNREAD_EVENTS_MAX {
            self.events = VecDeque::new();
            self.overflowed = true;
        }
        self.events.push_back(event.clone());
    }

    fn take(&mut self) -> Option<Result<WatchEvent>> {
        if std::mem::take(&mut self.overflowed) {
            return Some(Err(Error::Busy { limit: UNREAD_EVENTS, max: UNREAD_EVENTS_MAX }));
        }
        match self.events.pop_front() {
            Some(event) => Some(Ok(event)),
            None => self.end.clone().map(Err),
        }
    }
}

fn update_and_wake(inbox: &Mutex<EventInbox>, update: impl FnOnce(&mut EventInbox)) {
    let mut inbox = locked(inbox);
    update(&mut inbox);
    let waker = inbox.waker.take();
    drop(inbox);
    if let Some(waker) = waker {
        wake_task(waker);
    }
}

/// Returns the error that ends the stream if `state` is final.
fn terminal_error(state: State, recreates: bool) -> Option<Error> {
    match state {
        State::Closed => Some(Error::Closing),
        State::AuthFailed => Some(Error::AuthFailed),
        State::Expired if !recreates => Some(Error::SessionExpired),
        _ => None,
    }
}

impl Events {
    /// Creates a stream of session state changes.
    pub(super) fn new(client: &Client) -> Events {
        let inbox = Arc::<Mutex<EventInbox>>::default();
        let shared = inbox.clone();
        let recreates = client.recreates();
        let observer = Watcher::new(move |event| {
            let WatchEvent::Session(state) = event else { return };
            update_and_wake(&shared, |inbox| match terminal_error(*state, recreates) {
                Some(end) => {
                    inbox.end.get_or_insert(end);
                }
                None => inbox.push(event),
            });
        });

        // Read the state after adding the observer, so that the end of the session cannot be
        // missed.
        client.observe(observer.clone());
        if let Some(end) = terminal_error(client.state(), recreates) {
            locked(&inbox).end.get_or_insert(end);
        }
        Events { client: client.clone().downgrade(), inbox, observer, watch: None, ended: false }
    }

    /// Returns the watcher that feeds this stream; the caller sets the watch with it.
    pub(super) fn watcher(&mut self, path: &str, mode: AddWatchMode) -> Watcher {
        let shared = self.inbox.clone();
        let watcher = Watcher::new(move |event| {
            if let WatchEvent::Node { .. } = event {
                update_and_wake(&shared, |inbox| inbox.push(event));
            }
        });
        self.watch = Some((path.to_owned(), mode, watcher.clone()));
        watcher
    }

    /// Waits for the next event. This is cancel safe: dropping the future never loses an event.
    ///
    /// # Errors
    ///
    /// [`Error::Busy`] means that more than [`UNREAD_EVENTS_MAX`] unread events accumulated and
    /// were discarded. The stream continues afterward.
    ///
    /// Any other error is final, and every later call returns it too. It means that the session
    /// expired without `recreate`, failed to authenticate, or was closed.
    pub async fn recv(&mut self) -> Result<WatchEvent> {
        std::future::poll_fn(|context| self.poll_recv(context)).await
    }

    /// Polls for the next event, like `Stream::poll_next` in the `futures` crate.
    ///
    /// To get a `Stream`, use `futures::stream::poll_fn(move |cx| events.poll_next(cx))`.
    ///
    /// # Errors
    ///
    /// Yields the same errors as [`Events::recv`]. A final error is yielded once, followed by
    /// `None`.
    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<WatchEvent>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let next = std::task::ready!(self.poll_recv(context));
        self.ended = !matches!(next, Ok(_) | Err(Error::Busy { .. }));
        Poll::Ready(Some(next))
    }

    fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Result<WatchEvent>> {
        let mut waker = Some(context.waker().clone());
        let mut inbox = locked(&self.inbox);
        if let Some(next) = inbox.take() {
            return Poll::Ready(next);
        }
        std::mem::swap(&mut inbox.waker, &mut waker);
        Poll::Pending
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        // Drop the waker now, because the session may later drop the inbox while holding its lock.
        let waker = locked(&self.inbox).waker.take();
        drop(waker);
        let Some(client) = self.client.upgrade() else { return };
        client.unobserve(&self.observer);
        if let Some((path, mode, watcher)) = &self.watch {
            client.unwatch_later(path, *mode, watcher);
        }
    }
}

impl std::fmt::Debug for Events {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Events({:?})", self.watch.as_ref().map(|(path, ..)| path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_reader_learns_of_the_loss_and_goes_on() {
        let event = |zxid| WatchEvent::Node { kind: 1, path: String::new(), zxid };
        let mut inbox = EventInbox::default();
        let max = UNREAD_EVENTS_MAX as i64;
        for zxid in 0..=max {
            inbox.push(&event(zxid));
        }
        let loss = inbox.take().unwrap().unwrap_err();
        assert!(loss.to_string().contains("65536 events"), "{loss}");
        assert_eq!((inbox.take(), inbox.take()), (Some(Ok(event(max))), None));
    }
}
