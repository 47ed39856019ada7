//! Errors with the reasons that only the session knows.

use super::{Client, Settings, WeakClient};
use crate::error::{Error, LOGIN_REQUIRED, Result};
use crate::session::REQUEST_BYTES_DEFAULT;

impl Settings {
    /// The default settings for these servers: `host[:port][,host[:port]...][/chroot]`.
    pub fn new(servers: &str) -> Settings {
        Settings { servers: servers.to_owned(), ..Settings::default() }
    }

    /// Opens a session and waits until it is connected, for at most the call timeout. On timeout
    /// the error is [`Error::NoSession`], with the reason for each server.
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
    pub fn connect(self) -> Result<Client> {
        let client = Client::open(self)?;
        let connected = client.wait_connected(client.call_timeout_ms());
        connected.map_err(|error| client.with_reason(error))?;
        Ok(client)
    }
}

impl Client {
    /// Connects to `host[:port][,host[:port]...][/chroot]` with the default settings; see
    /// [`Settings::connect`].
    pub fn connect_to(servers: &str) -> Result<Client> {
        Settings::new(servers).connect()
    }

    /// Why the client has no connection, for each server: an unknown host, a refused connection, a
    /// silent server, another protocol, TLS or SASL. `None` while it is connected.
    pub fn why_not_connected(&self) -> Option<String> {
        self.shared.handle.why_not_connected()
    }

    /// The text of an error that this client has just returned, with its likely cause. A timeout
    /// without a connection gets [`Client::why_not_connected`]. A lost connection names
    /// `jute.maxbuffer` if a request was larger than that setting's default: Apache's server closes
    /// the connection on such a request, where zk-agent answers with an error that names the setting.
    pub fn explain(&self, error: &Error) -> String {
        let reason = match error {
            Error::AuthFailed if self.shared.handle.with(|session| session.lacks_login()) => {
                return LOGIN_REQUIRED.to_owned();
            }
            Error::Timeout { .. } => self.why_not_connected(),
            Error::ConnectionLoss { maybe_executed: true } => {
                self.shared.handle.with(|session| session.oversized_bytes()).map(|bytes| {
                    format!(
                        "a request of {bytes} bytes is probably more than the server accepts \
                         (jute.maxbuffer, by default {REQUEST_BYTES_DEFAULT}): send less, or raise \
                         that setting on all servers"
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

    /// Turns a timeout of connecting into [`Error::NoSession`], which has the same code.
    pub(crate) fn with_reason(&self, error: Error) -> Error {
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
    /// As [`Client::explain`]; the plain text if the client was dropped.
    pub fn explain(&self, error: &Error) -> String {
        match self.upgrade() {
            Some(client) => client.explain(error),
            None => error.to_string(),
        }
    }
}
