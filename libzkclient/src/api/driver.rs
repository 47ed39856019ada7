//! A client without threads, driven by the caller's own event loop.
//!
//! The caller monitors one file descriptor and one deadline. [`Driver::process`] does the pending
//! work and runs the callbacks before it returns. It never blocks on DNS, because host names are
//! resolved on a short-lived thread.

use std::os::fd::RawFd;

use crate::api::client::{Client, ClientBuilder, Settings};
use crate::error::{Error, Result};
use crate::runtime::clock::now_ms;
use crate::runtime::reactor::Reactor;

/// A client whose I/O and callbacks are driven by the caller's event loop.
///
/// Dropping the driver closes the connection, and leaves the session to expire. If a recipe or a
/// clone of the client still exists, the client is closed: its locks are lost, its calls fail, and
/// their callbacks run during the drop.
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

impl ClientBuilder {
    /// Opens a session for your own event loop, like [`Driver::open`].
    ///
    /// # Errors
    ///
    /// See [`Driver::open`].
    pub fn open_driver(self) -> Result<Driver> {
        let reactor = Reactor::new().map_err(|error| Error::io("creating the reactor", &error))?;
        let client = self.open_on_reactor(reactor.shared(), None, None)?;
        Ok(Driver { reactor, client })
    }
}

impl Driver {
    /// Opens a session that makes progress only during [`Driver::process`].
    ///
    /// Blocking calls on this session fail, but callback-based calls can be made from any thread.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if a setting is invalid, or [`Error::Io`] if the reactor
    /// cannot be created.
    pub fn open(settings: Settings) -> Result<Driver> {
        settings.builder().open_driver()
    }

    /// Returns the client, which you can use to start calls.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the epoll descriptor to monitor for readability. The driver owns the descriptor, and
    /// it never changes.
    pub fn fd(&self) -> RawFd {
        self.reactor.fd()
    }

    /// Returns the number of milliseconds after which `process` must be called even if the
    /// descriptor is not readable, or `None` if no timer is pending.
    pub fn wait_ms(&mut self) -> Option<u64> {
        match self.reactor.deadline_ms() {
            u64::MAX => None,
            due_ms => Some(due_ms.saturating_sub(now_ms())),
        }
    }

    /// Does the pending work and runs callbacks on the current thread.
    ///
    /// This waits up to `wait_ms` for work to arrive. Pass 0 if your own event loop does the
    /// waiting.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Io`] if polling fails.
    pub fn process(&mut self, wait_ms: u64) -> Result<()> {
        match self.reactor.turn(wait_ms) {
            Ok(_) => Ok(()),
            Err(error) => Err(Error::io("waiting for events", &error)),
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        if self.client.has_clones() && self.client.check_same_process().is_ok() {
            self.client.close_locally();
            if let Err(error) = self.process(0) {
                log::error!("session: cannot report the close of a dropped driver: {error}");
            }
        }
    }
}
