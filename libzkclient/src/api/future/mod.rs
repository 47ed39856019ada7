//! Provides the `async` API.
//!
//! It works with any runtime, because the library's own threads handle I/O and timers and wake the
//! tasks. None of its calls block.

mod reply;
mod events;
mod acquire;

use std::panic::{AssertUnwindSafe, catch_unwind};

use zk_wire::{Acl, Stat};

use crate::api::call::{Call, Encode};
use crate::api::calls::{self, AddWatchMode, Data, Mode};
use crate::api::client::{Client, ClientBuilder, Settings};
use crate::api::convenience::{ANY_VERSION, NO_WATCH, none_if_missing, sorted};
use crate::api::multi::{self, CommitError, Outcome, Read, Write};
use crate::error::{Error, Result};
pub use events::{Events, UNREAD_EVENTS_MAX};
pub use reply::Reply;

/// An `async` client that works with any runtime. Clones share the session.
///
/// Each call sends its request at once and returns a [`Reply`] that borrows nothing. The server
/// executes the requests in the order of the calls, so a program can send many at once.
///
/// ```
/// # let (doc, _) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// # let servers = doc.servers.as_str();
/// use zkclient::{AsyncClient, Mode, Settings};
///
/// # doc.block_on(async {
/// let client = AsyncClient::connect(Settings::new(servers)).await?;
/// let created = client.create("/greeting", b"hello", Mode::Persistent);
/// let read = client.read("/greeting");
/// created.await?;
/// assert_eq!(read.await?, b"hello");
/// client.close().await?;
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
pub struct AsyncClient(Client);

impl From<Client> for AsyncClient {
    fn from(client: Client) -> AsyncClient {
        AsyncClient(client)
    }
}

impl ClientBuilder {
    /// Opens a session for `async` code, like [`AsyncClient::connect`].
    ///
    /// # Errors
    ///
    /// See [`Settings::connect`].
    pub async fn connect_async(self) -> Result<AsyncClient> {
        let client = AsyncClient(self.open()?);
        // Any reply shows that the session is established. Using a request also provides a timeout
        // without depending on a runtime's timer.
        match client.stat("/").await {
            Ok(_) | Err(Error::Server(_)) => Ok(client),
            Err(error) => Err(client.0.with_timeout_reason(client.0.with_security_failure(error))),
        }
    }
}

impl AsyncClient {
    /// Opens a session and waits until it is connected. TLS files are read on the calling thread.
    ///
    /// # Errors
    ///
    /// See [`Settings::connect`].
    pub async fn connect(settings: Settings) -> Result<AsyncClient> {
        settings.builder().connect_async().await
    }

    /// Returns the underlying [`Client`], for non-blocking methods such as `state` and `identity`.
    pub fn client(&self) -> &Client {
        &self.0
    }

    /// Sends any request from the [`calls`](crate::api::calls) module.
    ///
    /// ```
    /// # let (doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// # let client = zkclient::AsyncClient::from(client);
    /// # doc.block_on(async {
    /// let mine = client.run(zkclient::calls::ephemerals("/")).await?;
    /// assert!(mine.is_empty());
    /// # Ok(()) });
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn run<R: Send + 'static, E: Encode>(&self, call: Call<'_, R, E>) -> Reply<R> {
        self.run_then(call, |result| result)
    }

    fn run_then<R: 'static, T: Send + 'static, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        then: fn(Result<R>) -> Result<T>,
    ) -> Reply<T> {
        Reply::start(|promise| self.0.start(call, move |result| promise.fulfill(then(result))))
    }

    /// Creates a znode with the default ACL, and returns its final path and its stat.
    ///
    /// # Errors
    ///
    /// See [`Client::create`].
    pub fn create(&self, path: &str, data: &[u8], mode: Mode) -> Reply<(String, Stat)> {
        self.create_with(path, Some(data), self.0.default_acl(), mode)
    }

    /// Creates a znode with the given ACL. Pass `None` to store null data.
    ///
    /// # Errors
    ///
    /// See [`Client::create_with`].
    pub fn create_with(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
    ) -> Reply<(String, Stat)> {
        self.run(calls::create(path, data, acl, mode))
    }

    /// Returns the data of a znode, treating null data as empty.
    ///
    /// # Errors
    ///
    /// See [`Client::read`].
    pub fn read(&self, path: &str) -> Reply<Vec<u8>> {
        self.run_then(calls::get(path, NO_WATCH), |data| Ok(data?.0.unwrap_or_default()))
    }

    /// Returns the data and stat of a znode.
    ///
    /// # Errors
    ///
    /// See [`Client::get`].
    pub fn get(&self, path: &str) -> Reply<Data> {
        self.run(calls::get(path, NO_WATCH))
    }

    /// Replaces the data of an existing znode, regardless of its version.
    ///
    /// # Errors
    ///
    /// See [`Client::write`].
    pub fn write(&self, path: &str, data: impl AsRef<[u8]>) -> Reply<Stat> {
        self.set(path, Some(data.as_ref()), ANY_VERSION)
    }

    /// Replaces the data of a znode if its version matches.
    ///
    /// # Errors
    ///
    /// See [`Client::set`].
    pub fn set(&self, path: &str, data: Option<&[u8]>, version: i32) -> Reply<Stat> {
        self.run(calls::set(path, data, version))
    }

    /// Deletes a znode, regardless of its version.
    ///
    /// # Errors
    ///
    /// See [`Client::remove`].
    pub fn remove(&self, path: &str) -> Reply<()> {
        self.delete(path, ANY_VERSION)
    }

    /// Deletes a znode if its version matches.
    ///
    /// # Errors
    ///
    /// See [`Client::delete`].
    pub fn delete(&self, path: &str, version: i32) -> Reply<()> {
        self.run(calls::delete(path, version))
    }

    /// Creates a znode and any missing ancestors, using a separate thread.
    ///
    /// # Errors
    ///
    /// See [`Client::create_all`] and [`AsyncClient::unblock`].
    pub fn create_all(&self, path: &str) -> Reply<()> {
        let path = path.to_owned();
        self.unblock(move |client| client.create_all(&path))
    }

    /// Deletes a znode and all its descendants, using a separate thread.
    ///
    /// # Errors
    ///
    /// See [`Client::remove_all`] and [`AsyncClient::unblock`].
    pub fn remove_all(&self, path: &str) -> Reply<()> {
        let path = path.to_owned();
        self.unblock(move |client| client.remove_all(&path))
    }

    /// Returns the stat of a znode, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// See [`Client::stat`].
    pub fn stat(&self, path: &str) -> Reply<Option<Stat>> {
        self.run_then(calls::exists(path, NO_WATCH), none_if_missing)
    }

    /// Returns the sorted names of a znode's children.
    ///
    /// # Errors
    ///
    /// See [`Client::list`].
    pub fn list(&self, path: &str) -> Reply<Vec<String>> {
        self.run_then(calls::children(path, NO_WATCH), |names| names.map(sorted))
    }

    /// Returns the ACL and stat of a znode.
    ///
    /// # Errors
    ///
    /// See [`Client::get_acl`].
    pub fn get_acl(&self, path: &str) -> Reply<(Vec<Acl>, Stat)> {
        self.run(calls::get_acl(path))
    }

    /// Replaces the ACL of a znode if its ACL version matches.
    ///
    /// # Errors
    ///
    /// See [`Client::set_acl`].
    pub fn set_acl(&self, path: &str, acl: &[Acl], version: i32) -> Reply<Stat> {
        self.run(calls::set_acl(path, acl, version))
    }

    /// Waits for the connected server to catch up with the leader.
    ///
    /// # Errors
    ///
    /// See [`Client::sync`].
    pub fn sync(&self, path: &str) -> Reply<()> {
        self.run(calls::sync(path))
    }

    /// Applies several operations atomically, and fails if the server rejects any of them.
    ///
    /// # Errors
    ///
    /// See [`Client::commit`].
    pub fn commit(
        &self,
        writes: &[Write<'_>],
    ) -> impl Future<Output = std::result::Result<Vec<Outcome>, CommitError>> + Send + use<> {
        let reply = Reply::start(|promise| {
            multi::check_writes(&self.0, writes)?;
            self.0.start(multi::multi(writes), move |result| promise.fulfill(result))
        });
        async move { multi::check_committed(reply.await) }
    }

    /// Reads several znodes at a single point in time.
    ///
    /// # Errors
    ///
    /// See [`Client::multi_read`].
    pub fn multi_read(&self, reads: &[Read<'_>]) -> Reply<Vec<Outcome>> {
        Reply::start(|promise| {
            multi::check_reads(&self.0, reads)?;
            self.0.start(multi::multi_read(reads), move |result| promise.fulfill(result))
        })
    }

    /// Adds credentials to the session. This waits for a connection without a timeout.
    ///
    /// # Errors
    ///
    /// See [`Client::auth`].
    pub fn auth(&self, scheme: &str, auth: &[u8]) -> Reply<()> {
        Reply::start(|promise| {
            self.0.start_auth(scheme, auth, move |result| promise.fulfill(result))
        })
    }

    /// Sets a persistent watch, and returns its event stream once the server has confirmed it.
    ///
    /// This requires ZooKeeper 3.6 or later, or a compatible server. Dropping the future or the
    /// stream removes the watch.
    ///
    /// ```
    /// # let (doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// # let client = zkclient::AsyncClient::from(client);
    /// use zkclient::{AddWatchMode, EventKind, Mode};
    ///
    /// # doc.block_on(async {
    /// let mut events = client.watch("/jobs", AddWatchMode::PersistentRecursive).await?;
    /// client.create("/jobs", b"", Mode::Persistent).await?;
    /// loop {
    ///     let event = events.recv().await?;
    ///     if event.kind() == EventKind::Created {
    ///         assert_eq!(event.path(), Some("/jobs"));
    ///         break;
    ///     }
    /// }
    /// # Ok(()) });
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn watch(&self, path: &str, mode: AddWatchMode) -> Reply<Events> {
        Reply::start(|promise| {
            self.0.check_same_process()?;
            let mut events = Events::new(&self.0);
            let watcher = Some(events.watcher(path, mode));
            // The completion owns the stream, so that it is dropped only after the watch is set.
            let then = move |result: Result<()>| promise.fulfill(result.map(|()| events));
            self.0.start_with(calls::add_watch(path, mode), watcher, self.0.call_timeout_ms(), then)
        })
    }

    /// Returns a stream of all later session state changes.
    pub fn states(&self) -> Events {
        Events::new(&self.0)
    }

    /// Runs blocking code, such as a [recipe](crate::api::recipes), on a separate thread.
    ///
    /// If the future is dropped, the code still runs to completion, and its result is dropped. To
    /// wait for a lock, use [`AsyncClient::acquire`], which can be canceled.
    ///
    /// ```
    /// # let (doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// # let client = zkclient::AsyncClient::from(client);
    /// use zkclient::recipes::Counter;
    ///
    /// # doc.block_on(async {
    /// let orders = client.unblock(|client| Counter::new(client, "/orders").add(1)).await?;
    /// assert_eq!(orders, 1);
    /// # Ok(()) });
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the error from `work`, or [`Error::Io`] if `work` panics or the thread cannot be
    /// started.
    pub fn unblock<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Client) -> Result<T> + Send + 'static,
    ) -> Reply<T> {
        let client = self.0.clone();
        Reply::start(|promise| {
            // The closure may start child processes, so its thread keeps the caller's signal mask.
            let thread = std::thread::Builder::new().name("zkc-unblock".to_owned());
            let spawned = thread.spawn(move || {
                let result = catch_unwind(AssertUnwindSafe(|| work(&client)));
                let why = "the closure panicked".to_owned();
                let panicked = Error::Io { doing: "running blocking code", why, errno: 0 };
                promise.fulfill(result.unwrap_or(Err(panicked)));
            });
            spawned.map_err(|error| Error::io("starting the thread zkc-unblock", &error))
        })
    }

    /// Closes the session, which removes its ephemeral znodes and watches.
    ///
    /// # Errors
    ///
    /// See [`Client::close`].
    pub fn close(&self) -> Reply<()> {
        Reply::start(|promise| self.0.start_close(move || promise.fulfill(Ok(()))))
    }
}
