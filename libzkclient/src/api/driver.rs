//! A client without threads, driven by the caller's own event loop.
//!
//! The caller watches one descriptor for reading, and one deadline. [`Driver::process`] does the
//! pending work and runs the callbacks before it returns. It never blocks on DNS: names are looked
//! up by a short-lived thread.

use std::os::fd::RawFd;

use crate::api::client::{Client, Settings};
use crate::error::{Error, Result};
use crate::runtime::clock::now_ms;
use crate::runtime::reactor::Reactor;

/// A reactor with one client on it.
///
/// ```
/// # let (doc, _) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// # let servers = doc.servers.as_str();
/// use zkclient::{Driver, NO_WATCH, Settings, calls};
///
/// let mut driver = Driver::open(Settings::new(servers))?;
/// let (send, answer) = std::sync::mpsc::channel();
/// driver.client().start(calls::children("/", NO_WATCH), move |names| drop(send.send(names)))?;
/// let names = loop {
///     // A loop with other work polls `driver.fd()` itself, and passes 0.
///     driver.process(1000)?;
///     if let Ok(names) = answer.try_recv() {
///         break names?;
///     }
/// };
/// assert_eq!(names, ["zookeeper"]);
/// # Ok::<(), zkclient::Error>(())
/// ```
pub struct Driver {
    reactor: Reactor,
    client: Client,
}

impl Driver {
    /// Opens a session that makes progress only in [`Driver::process`]. Its blocking calls are
    /// refused; the forms with a completion may be used from any thread.
    pub fn open(settings: Settings) -> Result<Driver> {
        let reactor = Reactor::new().map_err(|error| Error::io("making the reactor", &error))?;
        let client = Client::on(settings, reactor.shared(), None, None)?;
        Ok(Driver { reactor, client })
    }

    /// The client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The descriptor to watch for reading (an epoll descriptor); it never changes and the driver
    /// owns it.
    pub fn fd(&self) -> RawFd {
        self.reactor.fd()
    }

    /// The ms after which `process` must be called even if the descriptor is not readable; `None`
    /// for never.
    pub fn wait_ms(&mut self) -> Option<u64> {
        match self.reactor.deadline_ms() {
            u64::MAX => None,
            due_ms => Some(due_ms.saturating_sub(now_ms())),
        }
    }

    /// Does the pending work and runs its callbacks in this thread. Waits at most `wait_ms` for
    /// work; pass 0 if the caller's own loop waits.
    pub fn process(&mut self, wait_ms: u64) -> Result<()> {
        match self.reactor.turn(wait_ms) {
            Ok(_) => Ok(()),
            Err(error) => Err(Error::io("waiting for events", &error)),
        }
    }
}
