//! Adds likely causes to errors, based on the failures that the session has recorded.

use super::{Client, Settings, WeakClient};
use crate::error::{Error, LOGIN_REQUIRED, Result};
use crate::session::REQUEST_BYTES_DEFAULT;

impl Settings {
    /// Returns the default settings for a connection string of the form
    /// `host[:port][,host[:port]...][/chroot]`.
    pub fn new(servers: &str) -> Settings {
        Settings { servers: servers.to_owned(), ..Settings::default() }
    }

    /// Opens a session and waits up to the call timeout for it to connect.
    ///
    /// ```
    /// # let (doc, _) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// # let servers = doc.servers.as_str();
    /// use zkclient::Settings;
    ///
    /// let settings = Settings { session_timeout_ms: 10_000, ..Settings::new(servers) };
    /// let client = settings.connect()?;
    /// assert_eq!(client.session_timeout_ms(), 10_000);
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// On timeout, fails with [`Error::NoSession`], which gives the reason for each server. Other
    /// errors are the same as for [`Client::connect`].
    pub fn connect(self) -> Result<Client> {
        self.builder().connect()
    }
}

impl Client {
    /// Connects to `host[:port][,host[:port]...][/chroot]` with the default settings.
    ///
    /// # Errors
    ///
    /// See [`Settings::connect`].
    pub fn connect_to(servers: &str) -> Result<Client> {
        Settings::new(servers).connect()
    }

    /// Explains why the client is not connected, or returns `None` if it is connected.
    ///
    /// The text gives a reason for each server, such as an unknown host, a refused connection, no
    /// response, a different protocol, or a TLS or SASL failure.
    pub fn why_not_connected(&self) -> Option<String> {
        self.shared.handle.why_not_connected()
    }

    /// Returns the size of the request that the server has just rejected as too large, or that has
    /// probably made it close the connection. `jute.maxbuffer` limits this size.
    pub fn oversized_request_bytes(&self) -> Option<u32> {
        self.shared.handle.with(|session| session.oversized_bytes())
    }

    /// Formats an error that this client has just returned, together with its likely cause.
    ///
    /// For a timeout while disconnected, the text includes [`Client::why_not_connected`]. For a
    /// connection loss, it mentions `jute.maxbuffer` if a request exceeded that setting's default.
    /// ZooKeeper closes the connection after such a request, whereas zk-agent replies with an
    /// error.
    pub fn explain(&self, error: &Error) -> String {
        let reason = match error {
            Error::AuthFailed if self.shared.handle.with(|session| session.lacks_login()) => {
                return LOGIN_REQUIRED.to_owned();
            }
            Error::SessionExpired if !self.recreates() => Some("open a new one".to_owned()),
            Error::Timeout { .. } => self.why_not_connected(),
            Error::ConnectionLoss { maybe_executed: true } => {
                self.oversized_request_bytes().map(|bytes| {
                    format!(
                        "a request of {bytes} bytes is probably more than the server accepts \
                         (jute.maxbuffer, by default {REQUEST_BYTES_DEFAULT}): send less data, or \
                         raise that setting on all servers"
                    )
                })
            }
            _ => None,
        };
        match reason {
            Some(reason) => format!("{error}; {reason}"),
            None => error.to_string(),
        }
    }

    /// Converts a connection timeout into an [`Error::NoSession`] with the same error code.
    pub(crate) fn with_timeout_reason(&self, error: Error) -> Error {
        if !matches!(error, Error::Timeout { .. }) {
            return error;
        }
        match self.why_not_connected() {
            Some(why) => Error::NoSession { code: error.code(), why },
            None => error,
        }
    }
}

impl WeakClient {
    /// Formats an error like [`Client::explain`], but omits the cause if the client was dropped.
    pub fn explain(&self, error: &Error) -> String {
        self.upgrade().map_or_else(|| error.to_string(), |client| client.explain(error))
    }
}
