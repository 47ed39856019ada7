//! Defines the errors that the client library returns.
//!
//! Each error maps to a ZooKeeper error code ([`Error::code`]), as users of ZooKeeper's clients
//! expect. Its message names the offending value and suggests a fix where possible.

use zk_wire::{Code, DecodeError};

/// The result type of this library.
pub type Result<T> = std::result::Result<T, Error>;

/// Client-side error codes, which `zk_wire::Code` omits because no server sends them.
pub mod local {
    use zk_wire::Code;

    /// `ZCLOSING`, which means that the handle is closed or is being closed.
    pub const CLOSING: Code = Code(-116);
    /// `ZAPIERROR`, which means that the call is not allowed in this thread or process. ZooKeeper's
    /// C client never returns this code.
    pub const API_ERROR: Code = Code(-100);
}

/// The name of the limit in [`Error::Busy`] when a stream of events has overflowed.
pub(crate) const UNREAD_EVENTS: &str = "unread_events";

/// The cause and remedy when a server ends a session because the client has not authenticated.
pub(crate) const LOGIN_REQUIRED: &str = "the server requires a login; connect with a SASL user and \
    password, with Kerberos, or with another scheme in the server's enforce.auth.schemes";

/// An error from a client operation.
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
    /// The server replied with an error code. The connection stays open.
    Server(Code),
    /// The session has expired, and its ephemeral znodes and watches have been removed.
    SessionExpired,
    /// The server rejected the client's credentials, or requires a login that the client did not
    /// provide. The session can no longer be used.
    AuthFailed,
    /// No session was established because TLS or SASL failed, or because no server was reached.
    NoSession {
        /// The underlying error code, which indicates a timeout or an authentication failure.
        code: Code,
        /// A message that names the server and the cause, and suggests a fix.
        why: String,
    },
    /// The connection was lost before the reply arrived. The session may still be alive.
    ConnectionLoss {
        /// Whether the server may have executed the request. This is false if it was never sent.
        maybe_executed: bool,
    },
    /// No reply arrived before the timeout.
    Timeout {
        /// How long the caller waited, in ms.
        waited_ms: u64,
        /// Whether the server may execute the request. If this is false, the request was not sent
        /// and never will be.
        maybe_executed: bool,
    },
    /// The caller canceled the call.
    Cancelled {
        /// Whether the server may execute the request despite the cancellation.
        maybe_executed: bool,
    },
    /// The client is closed, or was closed before the reply arrived.
    Closing,
    /// A limit on outstanding requests, unsent bytes or unread events was reached.
    Busy {
        /// The name of the limit. This is `pending_max` or `queued_bytes_max` from the settings, or
        /// `unread_events` for an [`Events`](crate::Events) stream.
        limit: &'static str,
        /// The value of the limit.
        max: usize,
    },
    /// The client library rejected an argument or setting.
    BadArgument {
        /// The name of the argument or setting.
        name: &'static str,
        /// A description of the problem.
        why: String,
    },
    /// A blocking call was made inside a callback, where it would stall all other callbacks.
    InCallback,
    /// The client was used in a child process that was forked after the client was opened.
    Forked,
    /// A reply did not match its request. The client closes the connection.
    Protocol(String),
    /// A reply could not be decoded.
    Decode(DecodeError),
    /// A system call for a socket, a thread or the resolver failed.
    Io {
        /// A description of the operation that failed.
        doing: &'static str,
        /// The operating system's message.
        why: String,
        /// The `errno` value, or 0 if there is none.
        errno: i32,
    },
}

impl Error {
    /// Returns the corresponding ZooKeeper error code, which is never `Code::OK`.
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

    /// Returns the error code if this error came from a server reply.
    pub fn of_server(&self) -> Option<Code> {
        match self {
            Error::Server(code) => Some(*code),
            _ => None,
        }
    }

    /// Returns whether the server may have executed the request despite this error.
    ///
    /// This is true whenever a connection loss, timeout or close occurred after the request was
    /// sent.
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

    /// Creates an [`Error::BadArgument`] for the named argument.
    pub fn argument(name: &'static str, why: impl ToString) -> Error {
        Error::BadArgument { name, why: why.to_string() }
    }

    /// Creates an [`Error::Io`] from an operating system error.
    pub fn io(doing: &'static str, error: &std::io::Error) -> Error {
        Error::Io { doing, why: error.to_string(), errno: error.raw_os_error().unwrap_or(0) }
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let outcome = |maybe_executed: &bool| {
            if *maybe_executed {
                "the request may have been executed"
            } else {
                "the request was not sent"
            }
        };
        match self {
            // zk-agent sends this code only for an oversized request. ZooKeeper disconnects
            // instead.
            Error::Server(code @ Code::CONNECTION_LOSS) => write!(
                f,
                "the server answered {code}: the request is larger than it accepts \
                 (jute.maxbuffer, by default 1048575 bytes); send less data, or raise that setting \
                 on all servers, and also agent.zookeeperMaxBuffer while any member runs ZooKeeper"
            ),
            Error::Server(code) => {
                let meaning = match *code {
                    Code::NO_NODE => "no such znode; ",
                    Code::NODE_EXISTS => "the znode already exists; ",
                    Code::NOT_EMPTY => "the znode has children; ",
                    Code::NO_CHILDREN_FOR_EPHEMERALS => "an ephemeral znode cannot have children; ",
                    Code::BAD_VERSION => "the version does not match; ",
                    Code::NO_AUTH => "not permitted by the ACL; ",
                    Code::SESSION_CLOSED_REQUIRE_SASL_AUTH => {
                        return write!(f, "{LOGIN_REQUIRED}; the server answered {code}");
                    }
                    _ => "",
                };
                write!(f, "{meaning}the server answered {code}")
            }
            Error::SessionExpired => write!(f, "the session has expired"),
            Error::AuthFailed => {
                write!(
                    f,
                    "the server rejected the credentials or requires a login; check the settings"
                )
            }
            Error::NoSession { why, .. } => write!(f, "no session: {why}"),
            Error::ConnectionLoss { maybe_executed } => {
                write!(
                    f,
                    "the connection was lost before the reply arrived; {}",
                    outcome(maybe_executed)
                )
            }
            Error::Timeout { waited_ms, maybe_executed } => {
                write!(f, "no answer within {waited_ms} ms; {}", outcome(maybe_executed))
            }
            Error::Cancelled { maybe_executed } => {
                write!(f, "the call was cancelled; {}", outcome(maybe_executed))
            }
            Error::Closing => write!(f, "the handle is closed"),
            Error::Busy { limit: UNREAD_EVENTS, max } => {
                write!(
                    f,
                    "more than {max} events went unread and were dropped; read the znodes again"
                )
            }
            Error::Busy { limit, max } => {
                write!(
                    f,
                    "the limit {limit}={max} was reached; wait for outstanding requests to \
                     complete, or raise the limit"
                )
            }
            Error::BadArgument { name, why } => write!(f, "{name}: {why}"),
            Error::InCallback => {
                write!(
                    f,
                    "cannot make a blocking call inside a callback or on a handle that your event \
                     loop drives; use an asynchronous call or a contender, or a handle with threads"
                )
            }
            Error::Forked => {
                write!(
                    f,
                    "the handle was opened before the fork; open a new handle in this process"
                )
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
