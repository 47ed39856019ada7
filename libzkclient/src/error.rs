//! What can go wrong between a caller and a server.
//!
//! Each error has a ZooKeeper error code ([`Error::code`]), as users of Apache's client expect, and
//! a text that names the value and the remedy.

use zk_wire::{Code, DecodeError};

/// The result type of this library.
pub type Result<T> = std::result::Result<T, Error>;

/// Numbers that `zk_wire::Code` does not have, because no server sends them.
pub mod local {
    use zk_wire::Code;

    /// `ZCLOSING`: the handle is closed or being closed.
    pub const CLOSING: Code = Code(-116);
    /// `ZAPIERROR`: a call that this thread or process may not make; Apache's client never uses it.
    pub const API_ERROR: Code = Code(-100);
}

/// The name of the limit in [`Error::Busy`] when a stream of events has overflowed.
pub(crate) const UNREAD_EVENTS: &str = "unread_events";

/// The cause and remedy when a server ends a session because the client has not authenticated.
pub(crate) const LOGIN_REQUIRED: &str = "the server requires a login; connect with a SASL user and \
    password, with Kerberos, or with another scheme in the server's enforce.auth.schemes";

/// Why a call did not do what was asked.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::{Code, Error};
///
/// let color = match client.read("/color") {
///     Err(Error::Server(Code::NO_NODE)) => b"blue".to_vec(),
///     other => other?,
/// };
/// assert_eq!(color, b"blue");
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The server answered with an error number; the connection stays open.
    Server(Code),
    /// The session has expired: its ephemerals and watches are gone.
    SessionExpired,
    /// The server refused an identity, or requires a login that the client did not provide. The
    /// session cannot be used any more.
    AuthFailed,
    /// No session was established because TLS or SASL failed, or because no server was reached.
    NoSession {
        /// The error code: a timeout or a refused identity.
        code: Code,
        /// The server, the cause and the remedy.
        why: String,
    },
    /// The connection ended before the answer came; the session may still be alive.
    ConnectionLoss {
        /// False when the request had not been sent, so that it was certainly not executed.
        maybe_executed: bool,
    },
    /// No answer came in time.
    Timeout {
        /// How long the caller waited, in ms.
        waited_ms: u64,
        /// False when the request had not been sent, so that it was and will not be executed.
        maybe_executed: bool,
    },
    /// The caller cancelled the call.
    Cancelled {
        /// As in [`Error::Timeout`].
        maybe_executed: bool,
    },
    /// The handle is closed, or was closed before the answer came.
    Closing,
    /// Too many requests or bytes are waiting for their answers.
    Busy {
        /// Which limit: `pending_max` or `queued_bytes_max` of the settings, or `unread_events` of
        /// an [`Events`](crate::Events).
        limit: &'static str,
        /// Its value.
        max: usize,
    },
    /// An invalid argument, found without asking the server.
    BadArgument {
        /// Its name.
        name: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// A blocking call inside a callback: it would hold up all other callbacks.
    InCallback,
    /// A call in a process that was forked after the handle was opened.
    Forked,
    /// A reply that does not match the request; the connection is closed.
    Protocol(String),
    /// A record in a reply does not decode; the connection is closed.
    Decode(DecodeError),
    /// A system call failed: for a socket, a thread or the resolver.
    Io {
        /// What was being done.
        doing: &'static str,
        /// The operating system's message.
        why: String,
        /// The errno(3); 0 if there is none.
        errno: i32,
    },
}

impl Error {
    /// The ZooKeeper error code; never `Code::OK`.
    pub fn code(&self) -> Code {
        match self {
            Error::Server(code) => *code,
            Error::SessionExpired => Code::SESSION_EXPIRED,
            Error::AuthFailed => Code::AUTH_FAILED,
            Error::NoSession { code, .. } => *code,
            Error::ConnectionLoss { .. } => Code::CONNECTION_LOSS,
            Error::Timeout { .. } | Error::Cancelled { .. } => Code::OPERATION_TIMEOUT,
            Error::Closing => local::CLOSING,
            Error::Busy { .. } => Code::THROTTLED_OP,
            Error::BadArgument { .. } => Code::BAD_ARGUMENTS,
            Error::InCallback | Error::Forked => local::API_ERROR,
            Error::Protocol(_) => Code::RUNTIME_INCONSISTENCY,
            Error::Decode(_) => Code::MARSHALLING_ERROR,
            Error::Io { .. } => Code::SYSTEM_ERROR,
        }
    }

    /// The server's error code, if the error is the server's reply.
    pub fn of_server(&self) -> Option<Code> {
        match self {
            Error::Server(code) => Some(*code),
            _ => None,
        }
    }

    /// Whether the request may have been executed although it failed: true for every loss, timeout
    /// and close after the request was sent.
    pub fn maybe_executed(&self) -> bool {
        match self {
            Error::ConnectionLoss { maybe_executed }
            | Error::Timeout { maybe_executed, .. }
            | Error::Cancelled { maybe_executed } => *maybe_executed,
            Error::SessionExpired | Error::AuthFailed | Error::Closing => true,
            Error::Protocol(_) | Error::Decode(_) => true,
            _ => false,
        }
    }

    /// An argument that is wrong.
    pub fn argument(name: &'static str, why: impl ToString) -> Error {
        Error::BadArgument { name, why: why.to_string() }
    }

    /// A failure of the operating system.
    pub fn io(doing: &'static str, error: &std::io::Error) -> Error {
        Error::Io { doing, why: error.to_string(), errno: error.raw_os_error().unwrap_or(0) }
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let outcome = |maybe_executed: &bool| {
            if *maybe_executed { "it may have been executed" } else { "it was not sent" }
        };
        match self {
            // zk-agent sends this code only for such a request; Apache's server disconnects instead.
            Error::Server(code @ Code::CONNECTION_LOSS) => write!(
                f,
                "the server answered {code}: the request is larger than it accepts \
                 (jute.maxbuffer, by default 1048575 bytes); send less, or raise that setting on \
                 all servers"
            ),
            Error::Server(code) => {
                let meaning = match *code {
                    Code::NO_NODE => "no such znode; ",
                    Code::NODE_EXISTS => "the znode exists already; ",
                    Code::NOT_EMPTY => "the znode has children; ",
                    Code::NO_CHILDREN_FOR_EPHEMERALS => "an ephemeral cannot have children; ",
                    Code::BAD_VERSION => "the version differs; ",
                    Code::NO_AUTH => "not permitted by the ACL; ",
                    Code::SESSION_CLOSED_REQUIRE_SASL_AUTH => {
                        return write!(f, "{LOGIN_REQUIRED}; the server answered {code}");
                    }
                    _ => "",
                };
                write!(f, "{meaning}the server answered {code}")
            }
            Error::SessionExpired => write!(f, "the session has expired; open a new one"),
            Error::AuthFailed => {
                write!(f, "the server refused an identity or requires a login; check the settings")
            }
            Error::NoSession { why, .. } => write!(f, "no session: {why}"),
            Error::ConnectionLoss { maybe_executed } => {
                write!(f, "the connection was lost before the answer; {}", outcome(maybe_executed))
            }
            Error::Timeout { waited_ms, maybe_executed } => {
                write!(f, "no answer within {waited_ms} ms; {}", outcome(maybe_executed))
            }
            Error::Cancelled { maybe_executed } => {
                write!(f, "the call was cancelled; {}", outcome(maybe_executed))
            }
            Error::Closing => write!(f, "the handle is closed"),
            Error::Busy { limit: UNREAD_EVENTS, max } => {
                write!(f, "more than {max} events were unread and are lost; read the znodes again")
            }
            Error::Busy { limit, max } => {
                write!(f, "the limit {limit}={max} is reached; wait for answers or raise it")
            }
            Error::BadArgument { name, why } => write!(f, "{name}: {why}"),
            Error::InCallback => {
                write!(f, "a blocking call inside a callback; use the form with a completion")
            }
            Error::Forked => {
                write!(f, "the handle was opened before the fork; open one in this process")
            }
            Error::Protocol(what) => write!(f, "unexpected reply: {what}"),
            Error::Decode(error) => write!(f, "undecodable reply: {error}"),
            Error::Io { doing, why, .. } => write!(f, "{doing}: {why}"),
        }
    }
}

impl std::error::Error for Error {}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Error {
        Error::Decode(error)
    }
}
