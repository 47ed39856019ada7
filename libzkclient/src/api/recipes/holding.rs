//! Tracks whether a lock is still held, and reports changes to the holder's listener.
//!
//! The listener runs as a callback of the client. It never gets the same state twice in a row, and
//! it may release the lock or replace itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use zk_wire::Code;
use zk_wire::watch::event::DELETED;

use super::contender::OwnContender;
use super::waiting::is_request_lost;
use crate::api::calls;
use crate::api::client::{Client, Watcher};
use crate::error::{Error, Result};
use crate::runtime::dispatch;
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::state::{State, WatchEvent};

/// The status of an acquired lock, permit or leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// The lock is held, as far as the client knows. The server's view may differ for up to the
    /// session timeout, so only a fencing token guarantees exclusive access.
    Held,
    /// The connection is lost. The lock is held until the session expires, but a disconnected
    /// client cannot detect the expiry. Stop any work that must be exclusive.
    Suspect,
    /// The lock is lost, because the session expired or another client deleted the znode.
    Lost,
}

type LockListener = Arc<dyn Fn(Holding) + Send + Sync>;

/// A monitor for the znode and the session of one lock holder.
pub(super) struct LockMonitor {
    client: Client,
    path: String,
    session: i64,
    is_deleted: AtomicBool,
    /// This mutex is never locked while a listener runs or is dropped.
    subscription: Mutex<Option<LockSubscription>>,
    /// Locked while the listener runs, so that other threads can wait for it to return. It guards
    /// no data, so poisoning by a listener that panics is harmless.
    running: Mutex<()>,
}

struct LockSubscription {
    listener: LockListener,
    /// Receives the state changes of the session.
    observer: Watcher,
    /// The last state that the listener knows about.
    reported: Holding,
}

impl LockMonitor {
    pub(super) fn start(client: &Client, node: &OwnContender) -> Arc<LockMonitor> {
        let monitor = Arc::new(LockMonitor {
            client: client.clone(),
            path: node.path.clone(),
            session: node.session,
            is_deleted: AtomicBool::new(false),
            subscription: Mutex::new(None),
            running: Mutex::new(()),
        });
        monitor.watch_znode();
        monitor
    }

    pub(super) fn holding(&self) -> Holding {
        let state = self.client.state();
        let has_session_ended = state.is_final() || self.client.identity().id != self.session;
        if has_session_ended || self.is_deleted.load(Ordering::Acquire) {
            Holding::Lost
        } else if state == State::Connected {
            Holding::Held
        } else {
            Holding::Suspect
        }
    }

    /// Replaces the listener. This takes its own reference to the monitor, because the listener may
    /// free the holder before this function returns.
    pub(super) fn listen(self: Arc<Self>, listener: LockListener) -> Result<()> {
        self.client.check_same_process()?;
        if self.client.state() == State::Closed {
            return Err(Error::Closing);
        }
        let monitor = Arc::clone(&self);
        let observer = Watcher::new(move |_| monitor.report());
        self.client.observe_with_moves(observer.clone());
        self.replace(Some(LockSubscription { listener, observer, reported: Holding::Held }));
        // The state may have changed before there was a listener.
        let monitor = Arc::clone(&self);
        self.client.handle().kind.queue_callback(move || monitor.report());
        Ok(())
    }

    /// Removes the listener. Outside a callback, this waits for a running listener to return.
    pub(super) fn stop_listening(&self) {
        // After a fork, the mutexes may belong to a thread that no longer exists.
        if self.client.check_same_process().is_ok() {
            self.replace(None);
        }
    }

    fn replace(&self, subscription: Option<LockSubscription>) {
        let previous = std::mem::replace(&mut *self.subscription(), subscription);
        if let Some(previous) = &previous {
            self.client.unobserve(&previous.observer);
        }
        if !dispatch::in_callback() {
            drop(self.running.lock());
        }
    }

    /// Calls the listener if the state has changed since its last call.
    fn report(&self) {
        let _running = self.running.lock();
        let holding = self.holding();
        let listener = match &mut *self.subscription() {
            Some(subscription) if subscription.reported != holding => {
                subscription.reported = holding;
                Arc::clone(&subscription.listener)
            }
            _ => return,
        };
        listener(holding);
    }

    /// Watches for the deletion of the znode. A change of its data only renews the watch.
    fn watch_znode(self: &Arc<Self>) {
        let monitor = Arc::clone(self);
        let watcher = Watcher::new(move |event| match event {
            WatchEvent::Node { kind: DELETED, .. } => monitor.on_deleted(),
            WatchEvent::Node { .. } => monitor.watch_znode(),
            WatchEvent::Session(_) => {}
        });
        let monitor = Arc::clone(self);
        // Unlike `exists`, `get` does not leave a watch behind if the znode is gone.
        let call = calls::get(&self.path, true);
        self.client.start_background(call, Some(watcher), move |result| match result {
            Err(Error::Server(Code::NO_NODE)) => monitor.on_deleted(),
            Err(error) if is_request_lost(&error) => monitor.watch_znode(),
            _ => {}
        });
    }

    fn on_deleted(&self) {
        self.is_deleted.store(true, Ordering::Release);
        self.report();
    }

    fn subscription(&self) -> MutexGuard<'_, Option<LockSubscription>> {
        self.subscription.lock().expect("no listener runs while the subscription is locked")
    }
}

impl std::fmt::Debug for LockMonitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "HoldMonitor({:?})", self.holding())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::client::Settings;
    use crate::api::driver::Driver;

    #[test]
    fn a_lock_is_watched_and_released_when_the_queue_is_full() {
        for settings in [
            Settings { pending_max: 1, ..Settings::new("127.0.0.1:1") },
            Settings { queued_bytes_max: 1, ..Settings::new("127.0.0.1:1") },
        ] {
            // The driver never runs, so it does not connect and all requests stay queued.
            let driver = Driver::open(settings).unwrap();
            let client = driver.client();
            client.start(calls::sync("/"), |_| ()).unwrap();
            let node =
                OwnContender { path: "/lock/a".into(), name: "a".into(), token: 1, session: 1 };

            let _monitor = LockMonitor::start(client, &node);
            assert_eq!(client.outstanding(), 2);
            node.delete_later(client);
            assert_eq!(client.outstanding(), 3);
            let refused = client.start(calls::sync("/"), |_| ());
            assert!(matches!(refused, Err(Error::Busy { .. })));
        }
    }
}
