//! Queues watch events, and detects when their session is lost.

use std::cell::Cell;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use zkclient::{Error, State, WatchEvent, Watcher};

/// A znode change reported by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZnodeEvent {
    /// The event type, which is one of the constants in `zk_wire::watch::event`.
    pub kind: i32,
    pub path: String,
    /// The zxid of the change, or -1 if the server did not send one.
    pub zxid: i64,
}

/// A callback that handles events on the library's callback thread, bypassing the queue.
pub type EventHandler = Box<dyn FnMut(&ZnodeEvent) + Send>;

/// A queue of watch events.
pub struct EventFeed {
    pub(super) watcher: Watcher,
    events: Receiver<WatchEvent>,
    pub(super) handler: Arc<Mutex<Option<EventHandler>>>,
    /// The time at which the connection was lost, or `None` while connected.
    disconnected_since: Cell<Option<Instant>>,
}

impl Default for EventFeed {
    fn default() -> EventFeed {
        let (sender, events) = channel();
        let handler: Arc<Mutex<Option<EventHandler>>> = Arc::default();
        let shared_handler = Arc::clone(&handler);
        let watcher = Watcher::new(move |event| {
            let mut handler = shared_handler.lock().expect("event handlers do not panic");
            match (event, &mut *handler) {
                (WatchEvent::Node { kind, path, zxid }, Some(handler)) => {
                    handler(&ZnodeEvent { kind: *kind, path: path.clone(), zxid: *zxid });
                }
                _ => {
                    // Sending fails if the command has ended and dropped the receiver.
                    let _ = sender.send(event.clone());
                }
            }
        });
        EventFeed { watcher, events, handler, disconnected_since: Cell::new(None) }
    }
}

impl EventFeed {
    /// Waits up to `wait` for the next event. Fails if the session is lost, or has been
    /// disconnected for at least `disconnected_max`.
    pub(super) fn next(
        &self,
        wait: Duration,
        disconnected_max: Duration,
    ) -> zkclient::Result<Option<ZnodeEvent>> {
        let deadline = Instant::now() + wait;
        loop {
            match self.events.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(WatchEvent::Node { kind, path, zxid }) => {
                    return Ok(Some(ZnodeEvent { kind, path, zxid }));
                }
                Ok(WatchEvent::Session(state)) => self.on_state_change(state)?,
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return Err(Error::Closing),
            }
        }
        if self.disconnected_since.get().is_some_and(|since| since.elapsed() >= disconnected_max) {
            Err(Error::SessionExpired)
        } else {
            Ok(None)
        }
    }

    fn on_state_change(&self, state: State) -> zkclient::Result<()> {
        match state {
            State::Connected | State::ReadOnly => self.disconnected_since.set(None),
            State::Expired => return Err(Error::SessionExpired),
            State::AuthFailed => return Err(Error::AuthFailed),
            State::Closed => return Err(Error::Closing),
            _ if self.disconnected_since.get().is_none() => {
                self.disconnected_since.set(Some(Instant::now()))
            }
            _ => {}
        }
        Ok(())
    }
}
