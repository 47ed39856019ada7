//! A stream of events.
//!
//! Events of znodes come from a persistent watch, states and the end from an observer of the
//! client; both run as callbacks, so the order is that of arrival. No waker is woken or dropped
//! while the inbox is locked.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::api::calls::AddWatchMode;
use crate::api::client::{Client, Watcher, WeakClient};
use crate::error::{Error, Result, UNREAD_EVENTS};
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::state::{State, WatchEvent};

/// Most events that a stream keeps for its reader. One more discards them all, and the reader gets
/// [`Error::Busy`] in their place.
pub const UNREAD_EVENTS_MAX: usize = 65_536;

/// The events of a persistent watch and the states of the session, in the order of arrival.
///
/// A server does not repeat what a persistent watch has missed without a connection: read the
/// znodes again after [`State::Connected`]. Dropping the stream removes the watch. The stream does
/// not keep the session open.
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
    /// Whether events before those in `events` were discarded.
    overflowed: bool,
    /// Why no event follows those in `events`.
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

fn locked(inbox: &Mutex<EventInbox>) -> MutexGuard<'_, EventInbox> {
    inbox.lock().expect("nothing panics while it holds an inbox")
}

/// Changes an inbox and wakes its reader.
fn update_and_wake(inbox: &Mutex<EventInbox>, update: impl FnOnce(&mut EventInbox)) {
    let mut inbox = locked(inbox);
    update(&mut inbox);
    let waker = inbox.waker.take();
    drop(inbox);
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// The error of a state that no other state follows.
fn terminal_error(state: State, recreates: bool) -> Option<Error> {
    match state {
        State::Closed => Some(Error::Closing),
        State::AuthFailed => Some(Error::AuthFailed),
        State::Expired if !recreates => Some(Error::SessionExpired),
        _ => None,
    }
}

impl Events {
    /// A stream of the session's states.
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

        // The state is read after the observer is added, so that one of the two sees the end.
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

    /// Waits for the next event. Dropping this future loses no event.
    ///
    /// [`Error::Busy`] means that more than [`UNREAD_EVENTS_MAX`] events were unread and are
    /// discarded; the stream goes on. Any other error is final and is returned from then on: the
    /// session has expired (without `recreate`), was refused or was closed.
    pub async fn recv(&mut self) -> Result<WatchEvent> {
        std::future::poll_fn(|context| self.poll_recv(context)).await
    }

    /// As `Stream::poll_next` of the crate `futures`: the final error comes once, and then `None`.
    /// `futures::stream::poll_fn(move |context| events.poll_next(context))` is such a stream.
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
        // The session may drop the watcher under its lock, so the inbox must not own a task then.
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
