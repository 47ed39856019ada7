//! Wraps a client library session, adding the operation and path to its errors.
//!
//! Paths are validated before they are sent. Watch events are queued until
//! [`ClientSession::next_event`] takes them. That method also reports a lost session.

use std::cell::{OnceCell, RefCell};
use std::sync::Once;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use zk_wire::path::check;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Acl, Code, Stat};
use zkclient::calls::{self, AddWatchMode, Mode, WatcherType};
use zkclient::hosts::{ConnectString, repeated_chroot_warning};
use zkclient::multi::{self, Outcome, Write};
use zkclient::{Call, Encode};
use zkclient::{Client, Error, Settings};

use crate::base::failure::{CommandFailure, Result, exit, fail_with, misuse};
use crate::base::{error_messages, interrupt};
use crate::output::printer::print_notice;
use crate::session::connect_diagnosis::{self, explain_unreachable};
pub use crate::session::connect_options::ConnectOptions;
use crate::session::diagnosis::{RequestDetails, explain};
use crate::session::event_feed::{EventFeed, EventHandler, ZnodeEvent};
use crate::session::interruptible;

/// The default value of `--servers`.
pub const DEFAULT_SERVERS: &str = "localhost:2181";

/// The time to wait for a session before checking whether any server is listening.
const INITIAL_WAIT_MS: u64 = 250;

/// An open session with a server or ensemble.
pub struct ClientSession {
    client: Client,
    /// The default feed, which receives the events of watches that do not have their own.
    feed: EventFeed,
    pub(super) target: ConnectOptions,
    /// A second session that logs in as `zkctl-copy`. It is opened on first use.
    pub(super) copy_session: OnceCell<Box<ClientSession>>,
    /// The identities that were added, as pairs of scheme and credentials.
    pub(super) identities: RefCell<Vec<(String, Vec<u8>)>>,
}

/// A handle for the reply to a pipelined request.
pub struct PendingReply<R> {
    operation: &'static str,
    path: String,
    receiver: Receiver<zkclient::Result<R>>,
}

impl<R> PendingReply<R> {
    /// Waits until the reply arrives or the request times out.
    pub fn wait(self) -> Result<R> {
        let reply = interrupt::receive(&self.receiver)?.unwrap_or(Err(Error::Closing));
        reply.map_err(|error| CommandFailure::from_client_error(self.operation, &self.path, &error))
    }
}

/// Returns the addresses in a connection string, adding the default port and dropping the chroot.
pub fn addresses(servers: &str) -> Result<Vec<String>> {
    if let Some(remedy) = error_messages::connect_string_hint(servers) {
        return misuse(format!("servers {servers:?}: {remedy}"));
    }
    let parsed = ConnectString::parse(servers)
        .map_err(|error| CommandFailure::usage(format!("{error}; write host:port,...")))?;
    Ok(parsed.hosts.iter().map(ToString::to_string).collect())
}

/// Warns if the connection string repeats the chroot. The warning is printed only once, because a
/// command may open many sessions.
fn warn_of_repeated_chroot(chroot: &str) {
    static WARNED: Once = Once::new();
    if let Some(warning) = repeated_chroot_warning(chroot) {
        WARNED.call_once(|| print_notice(&warning));
    }
}

fn checked(path: &str) -> Result<&str> {
    check(path).map_err(|error| CommandFailure::invalid_path(path, error))?;
    Ok(path)
}

impl ClientSession {
    /// Connects to one of the servers and authenticates.
    pub fn open(target: &ConnectOptions) -> Result<ClientSession> {
        ClientSession::open_named(target, "-s or ZKCTL_SERVERS")
    }

    /// Like [`Self::open`], but connects to `servers` instead of the servers in `options`.
    pub fn open_at(options: &ConnectOptions, servers: &str) -> Result<ClientSession> {
        ClientSession::open(&ConnectOptions { servers: servers.to_owned(), ..options.clone() })
    }

    /// Opens a session like [`Self::open`]. Error messages refer to `option` as the way to select
    /// other servers.
    pub fn open_named(target: &ConnectOptions, option: &'static str) -> Result<ClientSession> {
        let target = target.clone();
        interrupt::run_blocking(move || ClientSession::open_blocking(&target, option))?
    }

    fn open_blocking(target: &ConnectOptions, option: &str) -> Result<ClientSession> {
        let hosts = addresses(&target.servers)?;
        let to_failure =
            |error: Error| CommandFailure::from_client_error("servers", &target.servers, &error);
        let feed = EventFeed::default();
        let settings = Settings {
            servers: target.servers.clone(),
            session_timeout_ms: target.session_timeout_ms,
            call_timeout_ms: target.call_timeout_ms,
            watcher: Some(feed.watcher.clone()),
            tls: target.tls().cloned(),
            sasl: target.sasl.clone(),
            ..Settings::default()
        };
        let builder = settings.builder().default_acl(target.default_acl.clone());
        let client = builder.open().map_err(to_failure)?;
        warn_of_repeated_chroot(client.chroot());

        let limit = Duration::from_millis(target.call_timeout_ms);
        let mut connected = client.wait_connected(target.call_timeout_ms.min(INITIAL_WAIT_MS));
        if let Err(Error::NoSession { code, .. }) = connected
            && code == Code::OPERATION_TIMEOUT
            && let Some(reason) = target.security.explain_expired_certificate()
        {
            let message = format!("servers {}: {reason}", target.servers);
            return fail_with(exit::UNREACHABLE, message);
        }
        // If the TLS handshake failed with the only server, retrying will not help.
        let is_hopeless = matches!(connected, Err(Error::NoSession { .. })) && hosts.len() == 1;
        let is_timeout = |error: &Error| error.code() == Code::OPERATION_TIMEOUT;
        if connected.as_ref().is_err_and(is_timeout) && !is_hopeless {
            // The library would keep retrying until the timeout, so report unreachable servers now.
            if let Some(reason) = explain_unreachable(&hosts, limit) {
                let uses_default_port = hosts.iter().all(|host| host.ends_with(":2181"));
                let hint = if target.tls().is_some() && uses_default_port {
                    "; TLS is usually on port 2281"
                } else {
                    ""
                };
                let remedy =
                    error_messages::unreachable_hint(option, target.servers == DEFAULT_SERVERS);
                let message = format!("cannot reach any server: {reason}; {remedy}{hint}");
                return fail_with(exit::UNREACHABLE, message);
            }
            // Keep waiting, because an election may finish soon. On a terminal, explain the delay.
            if std::io::IsTerminal::is_terminal(&std::io::stderr()) {
                let reason = connect_diagnosis::reasons(&target.endpoints(&hosts));
                if !client.state().is_connected() {
                    print_notice(&format!("{reason}; retrying for up to {} s", limit.as_secs()));
                }
            }
            connected = client.wait_connected(target.call_timeout_ms);
        }

        match connected {
            Ok(()) => {}
            Err(Error::Timeout { .. }) => {
                let reason = connect_diagnosis::reasons(&target.endpoints(&hosts));
                let message = format!(
                    "cannot open a session: {reason}; see zkctl health, or select another server \
                     with {option}"
                );
                return fail_with(exit::TIMEOUT, message);
            }
            Err(error @ Error::NoSession { code, .. }) => {
                let is_refused = code == Code::AUTH_FAILED;
                let exit = if is_refused { exit::NO_AUTH } else { exit::UNREACHABLE };
                return fail_with(exit, format!("servers {}: {error}", target.servers));
            }
            Err(error) => {
                return Err(CommandFailure { exit_code: exit::UNREACHABLE, ..to_failure(error) });
            }
        }

        let conn = ClientSession {
            client,
            feed,
            target: target.clone(),
            copy_session: OnceCell::new(),
            identities: RefCell::default(),
        };
        for (scheme, credential) in &target.auth {
            conn.auth(scheme, credential)?;
        }
        Ok(conn)
    }

    /// Converts a request's error into a failure, querying the server for a more specific cause.
    fn diagnose(&self, request: RequestDetails<'_>, error: &Error) -> CommandFailure {
        // The identity of a SASL password login is derived locally, because servers before 3.7
        // close the connection when they receive `whoAmI`.
        let mut users = match &self.target.sasl {
            Some(zkclient::Sasl::Digest { user, .. }) => vec![format!("sasl:{user}")],
            _ => Vec::new(),
        };
        for (scheme, credential) in self.identities.borrow().iter() {
            users.push(match String::from_utf8_lossy(credential).split_once(':') {
                Some((user, _)) if scheme == "digest" => format!("digest:{user}"),
                _ => scheme.clone(),
            });
        }
        explain(&self.client, self.servers(), &users, request, error)
    }

    /// Runs a call that changes data, and diagnoses its failure.
    fn write<R: Send + 'static>(
        &self,
        request: RequestDetails<'_>,
        call: Call<'_, R, impl Encode>,
    ) -> Result<R> {
        interruptible::write(&self.client, call).map_err(|error| self.diagnose(request, &error))
    }

    /// Runs a call that changes no data, and diagnoses its failure. If the call sets a watch, the
    /// events go to `feed`, or else to the default feed.
    fn read<R: Send + 'static>(
        &self,
        request: RequestDetails<'_>,
        call: Call<'_, R, impl Encode>,
        feed: Option<&EventFeed>,
    ) -> Result<R> {
        let watcher = feed.map(|feed| feed.watcher.clone());
        interruptible::read(&self.client, call, watcher)
            .map_err(|error| self.diagnose(request, &error))
    }

    /// Runs a read whose failures need no diagnosis.
    fn query<R: Send + 'static>(
        &self,
        operation: &str,
        path: &str,
        call: Call<'_, R, impl Encode>,
    ) -> Result<R> {
        let result = interruptible::read(&self.client, call, None);
        result.map_err(|error| CommandFailure::from_client_error(operation, path, &error))
    }

    /// Returns whether an identity has been added to the session.
    pub fn has_identity(&self) -> bool {
        !self.identities.borrow().is_empty()
    }

    /// Returns how many times the session has connected to a server.
    pub fn connect_count(&self) -> u64 {
        self.client.counters().connects
    }

    /// Returns the underlying client, for use with the library's recipes.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the session timeout that the server granted.
    pub fn session_timeout_ms(&self) -> u64 {
        self.client.session_timeout_ms().max(1) as u64
    }

    /// Returns the session's connection string.
    pub fn servers(&self) -> &str {
        &self.target.servers
    }

    /// Returns the endpoints of the session's servers, for four-letter words.
    pub fn endpoints(&self) -> Result<Vec<super::four_letter::Endpoint>> {
        Ok(self.target.endpoints(&addresses(self.servers())?))
    }

    pub fn id(&self) -> i64 {
        self.client.identity().id
    }

    /// Returns the chroot, which is empty if the connection string has none.
    pub fn chroot(&self) -> &str {
        self.client.chroot()
    }

    /// Returns the options for a session that sees the real root, or `None` if this session does.
    pub fn options_without_chroot(&self) -> Option<ConnectOptions> {
        if self.chroot().is_empty() {
            return None;
        }
        let (servers, _) = self.servers().split_once('/')?;
        let auth = self.identities.borrow().clone();
        Some(ConnectOptions { servers: servers.to_owned(), auth, ..self.target.clone() })
    }

    /// Creates a znode and returns its final path.
    pub fn create(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
    ) -> Result<String> {
        // The server appends a number to a sequential path, so it may end with a slash.
        if mode.is_sequential() {
            checked(&format!("{path}0"))?;
        } else {
            checked(path)?;
        }
        let request =
            RequestDetails { acl, ttl_ms: mode.parts().2, ..RequestDetails::new("create", path) };
        self.write(request, calls::create(path, data, acl, mode)).map(|(path, _)| path)
    }

    /// Creates a znode with the given initial data version and sequence counter.
    pub fn restore(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
        (version, counter): (i32, i32),
    ) -> Result<()> {
        let result =
            self.client.run(calls::restore(checked(path)?, data, acl, mode, version, counter));
        let request =
            RequestDetails { acl, ttl_ms: mode.parts().2, ..RequestDetails::new("create", path) };
        result.map_err(|error| self.diagnose(request, &error))
    }

    /// Deletes a znode. A `version` of -1 matches any version.
    pub fn delete(&self, path: &str, version: i32) -> Result<()> {
        self.write(RequestDetails::new("delete", path), calls::delete(checked(path)?, version))
    }

    /// Returns a znode's stat, or `None` if the znode does not exist.
    pub fn exists(&self, path: &str, watch: bool) -> Result<Option<Stat>> {
        match interruptible::read(&self.client, calls::exists(checked(path)?, watch), None) {
            Ok(stat) => Ok(Some(stat)),
            Err(Error::Server(Code::NO_NODE)) => Ok(None),
            Err(error) => Err(self.diagnose(RequestDetails::new("stat", path), &error)),
        }
    }

    /// Returns a znode's stat, or fails if the znode does not exist.
    pub fn stat(&self, path: &str) -> Result<Stat> {
        let no_node =
            || self.diagnose(RequestDetails::new("stat", path), &Error::Server(Code::NO_NODE));
        self.exists(path, false)?.ok_or_else(no_node)
    }

    /// Returns a znode's data and stat. Null data is returned as `None`.
    pub fn get(&self, path: &str, watch: bool) -> Result<(Option<Vec<u8>>, Stat)> {
        self.read(RequestDetails::new("get", path), calls::get(checked(path)?, watch), None)
    }

    /// Sets a znode's data. A `version` of -1 matches any version.
    pub fn set(&self, path: &str, data: Option<&[u8]>, version: i32) -> Result<Stat> {
        self.write(RequestDetails::new("set", path), calls::set(checked(path)?, data, version))
    }

    pub fn get_acl(&self, path: &str) -> Result<(Vec<Acl>, Stat)> {
        self.read(RequestDetails::new("getAcl", path), calls::get_acl(checked(path)?), None)
    }

    /// Sets a znode's ACL. A `version` of -1 matches any ACL version.
    pub fn set_acl(&self, path: &str, acl: &[Acl], version: i32) -> Result<Stat> {
        let request = RequestDetails { acl, ..RequestDetails::new("setAcl", path) };
        self.write(request, calls::set_acl(checked(path)?, acl, version))
    }

    /// Returns a znode's sorted child names and its stat.
    pub fn children(&self, path: &str, watch: bool) -> Result<(Vec<String>, Stat)> {
        let call = calls::children2(checked(path)?, watch);
        let (mut names, stat) = self.read(RequestDetails::new("ls", path), call, None)?;
        names.sort();
        Ok((names, stat))
    }

    /// Requests a znode's child names and stat without waiting for the reply.
    pub fn start_children(&self, path: &str) -> Result<PendingReply<(Vec<String>, Stat)>> {
        self.start("ls", path, calls::children2(checked(path)?, false))
    }

    /// Requests a znode's data and stat without waiting for the reply.
    pub fn start_get(&self, path: &str) -> Result<PendingReply<(Option<Vec<u8>>, Stat)>> {
        self.start("get", path, calls::get(checked(path)?, false))
    }

    /// Requests a znode's ACL and stat without waiting for the reply.
    pub fn start_get_acl(&self, path: &str) -> Result<PendingReply<(Vec<Acl>, Stat)>> {
        self.start("getAcl", path, calls::get_acl(checked(path)?))
    }

    /// Requests a znode's stat without waiting for the reply.
    pub fn start_stat(&self, path: &str) -> Result<PendingReply<Stat>> {
        self.start("stat", path, calls::exists(checked(path)?, false))
    }

    /// Sets a znode's ACL regardless of its version, without waiting for the reply.
    pub fn start_set_acl(&self, path: &str, acl: &[Acl]) -> Result<PendingReply<Stat>> {
        self.start("setAcl", path, calls::set_acl(checked(path)?, acl, -1))
    }

    /// Sends a `restoreZnode` request without waiting for the reply.
    pub fn start_restore(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
        (version, counter): (i32, i32),
    ) -> Result<PendingReply<()>> {
        let call = calls::restore(checked(path)?, data, acl, mode, version, counter);
        self.start("create", path, call)
    }

    fn start<R: Send + 'static, E: Encode>(
        &self,
        operation: &'static str,
        path: &str,
        call: Call<'_, R, E>,
    ) -> Result<PendingReply<R>> {
        let (sender, receiver) = sync_channel(1);
        let started = self.client.start(call, move |reply| {
            // Sending fails if the command has ended and dropped the receiver.
            let _ = sender.send(reply);
        });
        started.map_err(|error| CommandFailure::from_client_error(operation, path, &error))?;
        Ok(PendingReply { operation, path: path.to_owned(), receiver })
    }

    /// Waits until the server has caught up with the leader.
    pub fn sync(&self, path: &str) -> Result<()> {
        self.query("sync", path, calls::sync(checked(path)?))
    }

    /// Adds an identity to the session.
    pub fn auth(&self, scheme: &str, credential: &[u8]) -> Result<()> {
        let owned_scheme = scheme.to_owned();
        let secret = credential.to_owned();
        interruptible::run_blocking(&self.client, move |client| {
            client.auth(&owned_scheme, &secret)
        })
        .map_err(|error| auth_failure(scheme, &error))?;
        self.identities.borrow_mut().push((scheme.to_owned(), credential.to_owned()));
        Ok(())
    }

    /// Sets a persistent watch.
    pub fn add_watch(&self, path: &str, mode: AddWatchMode) -> Result<()> {
        self.read(RequestDetails::new("watch", path), calls::add_watch(checked(path)?, mode), None)
    }

    pub fn remove_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        let watched = checked(path)?.to_owned();
        interruptible::run_blocking(&self.client, move |client| {
            client.remove_watches(&watched, kind)
        })
        .map_err(|error| CommandFailure::from_client_error("removewatches", path, &error))
    }

    /// Returns the sorted paths of this session's ephemeral znodes that start with `prefix`.
    pub fn ephemerals(&self, prefix: &str) -> Result<Vec<String>> {
        let mut list = self.query("getEphemerals", prefix, calls::ephemerals(checked(prefix)?))?;
        list.sort();
        Ok(list)
    }

    /// Returns the number of descendants of a znode.
    pub fn all_children_number(&self, path: &str) -> Result<i32> {
        self.query("getAllChildrenNumber", path, calls::all_children_number(checked(path)?))
    }

    /// Returns the scheme and user name of each of the session's identities.
    pub fn who_am_i(&self) -> Result<Vec<(String, String)>> {
        self.query("whoami", "", calls::who_am_i())
    }

    /// Changes the membership. Returns the new configuration and its stat.
    pub fn reconfig(&self, request: &ReconfigRequest<'_>) -> Result<(Vec<u8>, Stat)> {
        let result = interruptible::write(&self.client, calls::reconfig(request));
        let (data, stat) =
            result.map_err(|error| CommandFailure::from_client_error("reconfig", "", &error))?;
        Ok((data.unwrap_or_default(), stat))
    }

    /// Runs the writes in one transaction, and returns the outcome of each.
    pub fn multi(&self, writes: &[Write<'_>]) -> Result<Vec<Outcome>> {
        for write in writes {
            checked(match write {
                Write::Create { path: "/", .. } => "/",
                Write::Create { path, .. } => path.trim_end_matches('/'),
                Write::Set(path, ..) | Write::Delete(path, _) | Write::Check(path, _) => path,
            })?;
        }

        let request = RequestDetails::new("multi", "");
        multi::check_writes(&self.client, writes)
            .map_err(|error| self.diagnose(request, &error))?;
        self.write(request, multi::multi(writes))
    }

    /// Waits up to `wait` for the next event on the default feed. Fails if the session is lost.
    pub fn next_event(&self, wait: Duration) -> zkclient::Result<Option<ZnodeEvent>> {
        self.feed.next(wait, Duration::from_millis(self.session_timeout_ms()))
    }

    /// Passes the default feed's events to `handler` as they arrive. `None` restores queueing.
    pub fn set_event_handler(&self, handler: Option<EventHandler>) {
        *self.feed.handler.lock().expect("event handlers do not panic") = handler;
    }

    /// Waits up to `wait` for the next event on `feed`. Fails if the session is lost, or has been
    /// disconnected for longer than its timeout.
    pub fn next_event_on(&self, feed: &EventFeed, wait: Duration) -> Result<Option<ZnodeEvent>> {
        feed.next(wait, Duration::from_millis(self.session_timeout_ms()))
            .map_err(|error| CommandFailure::from_client_error("watching", "", &error))
    }

    /// Sets a persistent watch with its own feed.
    pub fn subscribe(&self, path: &str, mode: AddWatchMode) -> Result<EventFeed> {
        let feed = EventFeed::default();
        let call = calls::add_watch(checked(path)?, mode);
        self.read(RequestDetails::new("watch", path), call, Some(&feed))?;
        Ok(feed)
    }

    /// Removes the persistent watch that belongs to `feed`.
    pub fn unsubscribe(&self, path: &str, mode: AddWatchMode, feed: &EventFeed) -> Result<()> {
        let watched = path.to_owned();
        let watcher = feed.watcher.clone();
        interruptible::run_blocking(&self.client, move |client| {
            client.unwatch(&watched, mode, &watcher)
        })
        .map_err(|error| self.diagnose(RequestDetails::new("watch", path), &error))
    }

    /// Returns whether a znode exists, and sets a watch that reports to `feed`.
    pub fn exists_watched(&self, path: &str, feed: &EventFeed) -> Result<bool> {
        let call = calls::exists(checked(path)?, true);
        match interruptible::read(&self.client, call, Some(feed.watcher.clone())) {
            Ok(_) => Ok(true),
            Err(Error::Server(Code::NO_NODE)) => Ok(false),
            Err(error) => Err(self.diagnose(RequestDetails::new("stat", path), &error)),
        }
    }

    /// Returns a znode's data, and sets a data watch that reports to `feed`.
    pub fn get_watched(&self, path: &str, feed: &EventFeed) -> Result<Vec<u8>> {
        let call = calls::get(checked(path)?, true);
        let (data, _) = self.read(RequestDetails::new("get", path), call, Some(feed))?;
        Ok(data.unwrap_or_default())
    }

    /// Returns a znode's child count, and sets a child watch that reports to `feed`.
    pub fn children_watched(&self, path: &str, feed: &EventFeed) -> Result<usize> {
        let call = calls::children(checked(path)?, true);
        Ok(self.read(RequestDetails::new("ls", path), call, Some(feed))?.len())
    }

    /// Closes the session, which deletes its ephemeral znodes. It is not an error if the session
    /// has already ended.
    pub fn close(self) -> Result<()> {
        if let Some(copy_session) = self.copy_session.into_inner() {
            copy_session.close()?;
        }
        match self.client.close() {
            Ok(()) | Err(Error::SessionExpired | Error::AuthFailed | Error::Closing) => Ok(()),
            Err(error) => Err(CommandFailure::from_client_error("close", "", &error)),
        }
    }
}

fn auth_failure(scheme: &str, error: &Error) -> CommandFailure {
    match error {
        Error::AuthFailed | Error::Server(_) => {
            let message = format!("auth {scheme}: {}", error_messages::explain_auth_error(scheme));
            CommandFailure { exit_code: exit::NO_AUTH, message, code: Some(Code::AUTH_FAILED) }
        }
        error => CommandFailure::from_client_error("auth", scheme, error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_servers() {
        let expanded = addresses("a, b:1,[::1],fe80::2,[::1]:7/root").unwrap();
        assert_eq!(expanded, ["a:2181", "b:1", "[::1]:2181", "[fe80::2]:2181", "[::1]:7"]);
        assert_eq!(addresses("a:port").unwrap_err().exit_code, exit::USAGE);
        assert_eq!(addresses(" ,").unwrap_err().exit_code, exit::USAGE);
    }

    #[test]
    fn nobody_there_is_said_with_the_remedy() {
        let target = ConnectOptions {
            servers: "127.0.0.1:1".to_owned(),
            session_timeout_ms: 4000,
            call_timeout_ms: 1000,
            auth: Vec::new(),
            security: Default::default(),
            sasl: None,
            default_acl: Acl::open(),
        };
        let failure = ClientSession::open(&target).err().expect("nothing is listening on port 1");
        assert_eq!(failure.exit_code, exit::UNREACHABLE);
        assert!(
            failure.message.contains("127.0.0.1:1") && failure.message.contains("ZKCTL_SERVERS")
        );
    }
}
