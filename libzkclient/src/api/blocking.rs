//! Provides each protocol operation as a blocking method of [`Client`].

use std::sync::Arc;

use zk_wire::acl::Acl;
use zk_wire::request::{ReconfigRequest, encode_path_int};
use zk_wire::{Code, Op, Stat};

use crate::api::calls::{self, AddWatchMode, Data, Mode, WatcherType};
use crate::api::client::{Client, ReplyHandler, ReplyWaiter, Watcher};
use crate::error::{Error, Result};
use crate::session::{QueueLimitPolicy, RequestOptions, Session, Ticket};

impl Client {
    /// Creates a znode with the [default ACL](Client::default_acl). Returns its path, including any
    /// sequence number, and its stat.
    ///
    /// # Errors
    ///
    /// Fails with `NODE_EXISTS` if the znode already exists, `NO_NODE` if its parent is missing, or
    /// `NO_CHILDREN_FOR_EPHEMERALS` if its parent is ephemeral. The [common errors](Client#errors)
    /// also apply.
    pub fn create(&self, path: &str, data: &[u8], mode: Mode) -> Result<(String, Stat)> {
        self.create_with(path, Some(data), self.default_acl(), mode)
    }

    /// Creates a znode with the given ACL. Pass `None` to store null data.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// use zkclient::{Acl, Mode, perms};
    ///
    /// client.auth("digest", b"ann:secret")?;
    /// // The scheme `auth` means the identities of this session.
    /// let acl = [Acl::new(perms::ALL, "auth", ""), Acl::new(perms::READ, "world", "anyone")];
    /// client.create_with("/notice", Some(b"only ann writes"), &acl, Mode::Persistent)?;
    /// assert_eq!(client.get_acl("/notice")?.0[0].id.scheme(), "digest");
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with `INVALID_ACL` if the server rejects the ACL. The errors of [`Client::create`]
    /// also apply.
    pub fn create_with(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
    ) -> Result<(String, Stat)> {
        self.run(calls::create(path, data, acl, mode))
    }

    /// Creates a znode with the original `create` operation, which returns no stat.
    ///
    /// # Errors
    ///
    /// See [`Client::create`].
    pub fn create1(&self, path: &str, data: &[u8], mode: Mode) -> Result<String> {
        self.run(calls::create1(path, Some(data), self.default_acl(), mode))
    }

    /// Deletes a znode. Pass [`ANY_VERSION`](crate::ANY_VERSION) to skip the version check.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist, `BAD_VERSION` if it has a different
    /// version, or `NOT_EMPTY` if it has children. The [common errors](Client#errors) also apply.
    pub fn delete(&self, path: &str, version: i32) -> Result<()> {
        self.run(calls::delete(path, version))
    }

    /// Returns the stat of a znode.
    ///
    /// If `watch` is true, this sets a watch for the default watcher, even if the znode does not
    /// exist.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn exists(&self, path: &str, watch: bool) -> Result<Stat> {
        self.run(calls::exists(path, watch))
    }

    /// Returns the stat of a znode, and sets a one-time watch that notifies `watcher`.
    ///
    /// # Errors
    ///
    /// See [`Client::exists`].
    pub fn exists_w(&self, path: &str, watcher: Watcher) -> Result<Stat> {
        self.run_watching(calls::exists(path, true), Some(watcher))
    }

    /// Returns the data and stat of a znode, and optionally sets a watch for the default watcher.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn get(&self, path: &str, watch: bool) -> Result<Data> {
        self.run(calls::get(path, watch))
    }

    /// Returns the data and stat of a znode, and sets a one-time watch that notifies `watcher`.
    ///
    /// # Errors
    ///
    /// See [`Client::get`].
    pub fn get_w(&self, path: &str, watcher: Watcher) -> Result<Data> {
        self.run_watching(calls::get(path, true), Some(watcher))
    }

    /// Returns the ensemble's membership, as stored in `/zookeeper/config`.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn get_config(&self, watch: bool) -> Result<Data> {
        self.run(calls::get_config(watch))
    }

    /// Replaces the data of a znode and returns the new stat.
    ///
    /// Pass `None` to store null data, and [`ANY_VERSION`](crate::ANY_VERSION) to skip the version
    /// check.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// use zkclient::{Code, Mode, NO_WATCH};
    ///
    /// client.create("/color", b"red", Mode::Persistent)?;
    /// let (_, stat) = client.get("/color", NO_WATCH)?;
    /// client.set("/color", Some(b"blue"), stat.version)?;
    /// let late = client.set("/color", Some(b"green"), stat.version);
    /// assert_eq!(late.unwrap_err().code(), Code::BAD_VERSION);
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist, or `BAD_VERSION` if it has a different
    /// version. The [common errors](Client#errors) also apply.
    pub fn set(&self, path: &str, data: Option<&[u8]>, version: i32) -> Result<Stat> {
        self.run(calls::set(path, data, version))
    }

    /// Returns the ACL and stat of a znode.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn get_acl(&self, path: &str) -> Result<(Vec<Acl>, Stat)> {
        self.run(calls::get_acl(path))
    }

    /// Replaces the ACL of a znode. `version` is the expected ACL version, or -1 to skip the check.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist, `BAD_VERSION` if its ACL has a different
    /// version, or `INVALID_ACL` if the server rejects the ACL. The [common errors](Client#errors)
    /// also apply.
    pub fn set_acl(&self, path: &str, acl: &[Acl], version: i32) -> Result<Stat> {
        self.run(calls::set_acl(path, acl, version))
    }

    /// Returns the names of a znode's children, in no particular order.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn children(&self, path: &str, watch: bool) -> Result<Vec<String>> {
        self.run(calls::children(path, watch))
    }

    /// Returns the names of a znode's children, and sets a one-time watch that notifies `watcher`.
    ///
    /// # Errors
    ///
    /// See [`Client::children`].
    pub fn children_w(&self, path: &str, watcher: Watcher) -> Result<Vec<String>> {
        self.run_watching(calls::children(path, true), Some(watcher))
    }

    /// Returns the names of a znode's children, in no particular order, and the znode's stat.
    ///
    /// # Errors
    ///
    /// See [`Client::children`].
    pub fn children2(&self, path: &str, watch: bool) -> Result<(Vec<String>, Stat)> {
        self.run(calls::children2(path, watch))
    }

    /// Waits until the connected server has every change that the leader had at the time of the
    /// call.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn sync(&self, path: &str) -> Result<()> {
        self.run(calls::sync(path))
    }

    /// Sets a persistent watch for the client's default watcher.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn add_watch(&self, path: &str, mode: AddWatchMode) -> Result<()> {
        self.run(calls::add_watch(path, mode))
    }

    /// Sets a persistent watch with its own watcher. Adding the same watcher twice has no effect.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn watch(&self, path: &str, mode: AddWatchMode, watcher: Watcher) -> Result<()> {
        self.run_watching(calls::add_watch(path, mode), Some(watcher))
    }

    /// Removes a watcher from a persistent watch.
    ///
    /// If it was the last watcher on this path, the watch is also removed from the server.
    ///
    /// # Errors
    ///
    /// Fails with `NO_WATCHER` if the watcher is not registered. The [common errors](Client#errors)
    /// also apply.
    pub fn unwatch(&self, path: &str, mode: AddWatchMode, watcher: &Watcher) -> Result<()> {
        let server_path = self.server_path(path, false)?;
        let wait = Arc::new(ReplyWaiter::default());
        // Both steps run under one lock, so another thread cannot add a watch between them.
        let ticket = self.handle().change(|now_ms, session| {
            match remove_local_watcher(session, &server_path, mode, watcher) {
                None => Err(Error::Server(Code::NO_WATCHER)),
                Some(false) => Ok(None),
                Some(true) => {
                    self.check_may_block()?;
                    let done = ReplyHandler::Wait(Arc::clone(&wait));
                    remove_server_watch(session, now_ms, &server_path, mode.watcher_type(), done)
                        .map(Some)
                }
            }
        })?;
        let Some(ticket) = ticket else { return Ok(()) };
        let (_, code, _) = self.wait_for_reply(&wait, ticket, self.call_timeout_ms())?;
        if code == Code::OK { Ok(()) } else { Err(Error::Server(code)) }
    }

    /// Removes a watcher like `unwatch`, but informs the server in the background.
    pub(crate) fn unwatch_later(&self, path: &str, mode: AddWatchMode, watcher: &Watcher) {
        let (Ok(()), Ok(path)) = (self.check_same_process(), self.server_path(path, false)) else {
            return;
        };
        // Both steps run under one lock, so another thread cannot add a watch between them.
        self.handle().change(|now_ms, session| {
            if remove_local_watcher(session, &path, mode, watcher) == Some(true) {
                let done = ReplyHandler::Then(Box::new(|_| ()));
                // If this fails, the server keeps the watch and the client ignores its events.
                let _ = remove_server_watch(session, now_ms, &path, mode.watcher_type(), done);
            }
        });
    }

    /// Removes all of your watches of the given type from a path.
    ///
    /// Recipes keep their watches. While one of them watches the path, the server keeps your watch
    /// too, and the client discards its events.
    ///
    /// # Errors
    ///
    /// Fails with `NO_WATCHER` if you have no such watch. The [common errors](Client#errors) also
    /// apply.
    pub fn remove_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        self.run(calls::remove_watches(path, kind))
    }

    /// Checks that the server has a watch of the given type for this session.
    ///
    /// # Errors
    ///
    /// Fails with `NO_WATCHER` if the server has no such watch. The [common errors](Client#errors)
    /// also apply.
    pub fn check_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        self.run(calls::check_watches(path, kind))
    }

    /// Returns the unsorted paths of this session's ephemeral znodes that start with `prefix`.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn ephemerals(&self, prefix: &str) -> Result<Vec<String>> {
        self.run(calls::ephemerals(prefix))
    }

    /// Returns the number of descendants of a znode.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn all_children_number(&self, path: &str) -> Result<i32> {
        self.run(calls::all_children_number(path))
    }

    /// Returns the scheme and user name of each identity that this connection has authenticated as.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn who_am_i(&self) -> Result<Vec<(String, String)>> {
        self.run(calls::who_am_i())
    }

    /// Changes the membership of the ensemble and returns the new configuration.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Server`] if reconfig is disabled or the server rejects the new
    /// membership. The [common errors](Client#errors) also apply.
    pub fn reconfig(&self, request: &ReconfigRequest<'_>) -> Result<Data> {
        self.run(calls::reconfig(request))
    }
}

/// Removes a watcher from a persistent watch.
///
/// Returns whether the watch on the server is now unused, or `None` if the watcher was not
/// registered.
fn remove_local_watcher(
    session: &mut Session<ReplyHandler, Watcher>,
    server_path: &str,
    mode: AddWatchMode,
    watcher: &Watcher,
) -> Option<bool> {
    let kind = mode.watcher_type().tables()[0];
    if !session.watches_mut().forget(kind, server_path, Some(watcher)) {
        return None;
    }

    // If an `addWatch` is still in flight, a removal would also delete that new watch.
    let is_in_use = session.watches().holds(kind, server_path, None)
        || session.awaits_watch(mode.watch_kind(), server_path);
    Some(!is_in_use)
}

/// Queues the request that removes a watch from the server.
pub(super) fn remove_server_watch(
    session: &mut Session<ReplyHandler, Watcher>,
    now_ms: u64,
    server_path: &str,
    watcher_type: WatcherType,
    done: ReplyHandler,
) -> Result<Ticket> {
    let body = |out: &mut Vec<u8>| encode_path_int(out, server_path, watcher_type as i32);
    // The watcher is already gone, so the caller could not retry if a full queue rejected this.
    let limits = QueueLimitPolicy::Exempt;
    let options = RequestOptions::default();
    let submitted = session.submit_with(now_ms, Op::REMOVE_WATCHES, body, options, limits, done);
    submitted.map_err(|(error, _)| error)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::api::client::Settings;
    use crate::session::watches::WatchKind;

    /// Goal: no other thread can queue a request between the two steps of `unwatch`.
    /// Method: poll the session, which must show either both steps or neither.
    #[test]
    fn unwatch_removes_the_watcher_and_queues_the_request_atomically() {
        let silent_server = TcpListener::bind("127.0.0.1:0").unwrap();
        let servers = silent_server.local_addr().unwrap().to_string();
        let settings = Settings { servers, call_timeout_ms: 1, ..Settings::default() };
        let client = Client::open(settings).unwrap();
        let watcher = Watcher::new(|_| ());
        for round in 1..=100 {
            client.handle().change(|_, session| {
                session.watches_mut().add(WatchKind::Persistent, "/a", watcher.clone());
            });
            std::thread::scope(|scope| {
                let remover =
                    scope.spawn(|| client.unwatch("/a", AddWatchMode::Persistent, &watcher));
                while !remover.is_finished() {
                    let (is_removed, request_count) = client.handle().with(|session| {
                        (session.watches().is_empty(), session.counters().requests)
                    });
                    assert_eq!(is_removed, request_count == round);
                    std::thread::yield_now();
                }
                assert!(matches!(remover.join().unwrap(), Err(Error::Timeout { .. })));
            });
        }
    }
}
