//! Queues watch events, and notices when their session is lost.

use std::cell::Cell;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use zkclient::{Error, State, WatchEvent, Watcher};

/// A change that was watched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// See `zk_wire::watch::event`.
    pub kind: i32,
    /// The znode.
    pub path: String,
    /// The zxid of the change; -1 if the server sent none.
    pub zxid: i64,
}

/// Receives events on the library's callback thread, instead of queueing them.
pub type Tap = Box<dyn FnMut(&Event) + Send>;

/// A queue of watch events.
pub struct Feed {
    pub(super) watcher: Watcher,
    events: Receiver<WatchEvent>,
    pub(super) tap: Arc<Mutex<Option<Tap>>>,
    /// When the connection was lost.
    away: Cell<Option<Instant>>,
}

impl Default for Feed {
    fn default() -> Feed {
        let (tell, events) = channel();
        let tap: Arc<Mutex<Option<Tap>>> = Arc::default();
        let open = Arc::clone(&tap);
        let watcher = Watcher::new(move |event| {
            let mut tap = open.lock().expect("a tap does not panic");
            match (event, &mut *tap) {
                (WatchEvent::Node { kind, path, zxid }, Some(take)) => {
                    take(&Event { kind: *kind, path: path.clone(), zxid: *zxid });
                }
                // The receiver is gone once the command has ended.
                _ => drop(tell.send(event.clone())),
            }
        });
        Feed { watcher, events, tap, away: Cell::new(None) }
    }
}

impl Feed {
    /// The next event within `wait`. Fails if the session is lost, or disconnected for `bearable`.
    pub(super) fn next(
        &self,
        wait: Duration,
        bearable: Duration,
    ) -> zkclient::Result<Option<Event>> {
        let until = Instant::now() + wait;
        loop {
            match self.events.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(WatchEvent::Node { kind, path, zxid }) => {
                    return Ok(Some(Event { kind, path, zxid }));
                }
                Ok(WatchEvent::Session(state)) => self.moved(state)?,
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return Err(Error::Closing),
            }
        }
        match self.away.get().is_some_and(|since| since.elapsed() >= bearable) {
            true => Err(Error::SessionExpired),
            false => Ok(None),
        }
    }

    fn moved(&self, state: State) -> zkclient::Result<()> {
        match state {
            State::Connected | State::ReadOnly => self.away.set(None),
            State::Expired => return Err(Error::SessionExpired),
            State::AuthFailed => return Err(Error::AuthFailed),
            State::Closed => return Err(Error::Closing),
            _ if self.away.get().is_none() => self.away.set(Some(Instant::now())),
            _ => {}
        }
        Ok(())
    }
}
