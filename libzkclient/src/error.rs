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

    /// `ZINVALIDSTATE`, which means that the object cannot answer in its current state.
    pub const INVALID_STATE: Code = Code(-9);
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
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The server replied with an error code. The connection stays open.
    #[error("{}", describe_server_error(*.0))]
    Server(Code),
    /// The session has expired, and its ephemeral znodes and watches have been removed.
    #[error("the session has expired")]
    SessionExpired,
    /// The server rejected the client's credentials, or requires a login that the client did not
    /// provide. The session can no longer be used.
    #[error("the server rejected the credentials or requires a login; check the settings")]
    AuthFailed,
    /// No session was established because TLS or SASL failed, or because no server was reached.
    #[error("no session: {why}")]
    NoSession {
        /// The underlying error code, which indicates a timeout or an authentication failure.
        code: Code,
        /// A message that names the server and the cause, and suggests a fix.
        why: String,
    },
    /// The connection was lost before the reply arrived. The session may still be alive.
    #[error(
        "the connection was lost before the reply arrived; {}",
        describe_outcome(*.maybe_executed)
    )]
    ConnectionLoss {
        /// Whether the server may have executed the request. This is false if it was never sent.
        maybe_executed: bool,
    },
    /// No reply arrived before the timeout.
    #[error("no answer within {waited_ms} ms; {}", describe_outcome(*.maybe_executed))]
    Timeout {
        /// How long the caller waited, in ms.
        waited_ms: u64,
        /// Whether the server may execute the request. If this is false, the request was not sent
        /// and never will be.
        maybe_executed: bool,
    },
    /// The caller canceled the call.
    #[error("the call was cancelled; {}", describe_outcome(*.maybe_executed))]
    Cancelled {
        /// Whether the server may execute the request despite the cancellation.
        maybe_executed: bool,
    },
    /// The client is closed, or was closed before the reply arrived.
    #[error("the handle is closed")]
    Closing,
    /// A limit on outstanding requests, unsent bytes or unread events was reached.
    #[error("{}", describe_limit(.limit, *.max))]
    Busy {
        /// The name of the limit. This is `pending_max` or `queued_bytes_max` from the settings, or
        /// `unread_events` for an [`Events`](crate::Events) stream.
        limit: &'static str,
        /// The value of the limit.
        max: usize,
    },
    /// A cache does not know the answer, because it is loading or disconnected.
    #[error("the cache is not current, so the answer is unknown; wait for it to load")]
    CacheNotReady,
    /// The client library rejected an argument or setting.
    #[error("{name}: {why}")]
    BadArgument {
        /// The name of the argument or setting.
        name: &'static str,
        /// A description of the problem.
        why: String,
    },
    /// A blocking call was made inside a callback, where it would stall all other callbacks.
    #[error(
        "cannot make a blocking call inside a callback or on a handle that your event loop \
         drives; use an asynchronous call or a contender, or a handle with threads"
    )]
    InCallback,
    /// The client was used in a child process that was forked after the client was opened.
    #[error("the handle was opened before the fork; open a new handle in this process")]
    Forked,
    /// A reply did not match its request. The client closes the connection.
    #[error("unexpected reply: {0}")]
    Protocol(String),
    /// A reply could not be decoded.
    #[error("undecodable reply: {0}")]
    Decode(#[from] DecodeError),
    /// A system call for a socket, a thread or the resolver failed.
    #[error("{doing}: {why}")]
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
            Error::CacheNotReady => local::INVALID_STATE,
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

fn describe_outcome(maybe_executed: bool) -> &'static str {
    if maybe_executed { "the request may have been executed" } else { "the request was not sent" }
}

fn describe_server_error(code: Code) -> String {
    let meaning = match code {
        // zk-agent sends this code only for an oversized request. ZooKeeper disconnects instead.
        Code::CONNECTION_LOSS => {
            return format!(
                "the server answered {code}: the request is larger than it accepts \
                 (jute.maxbuffer, by default 1048575 bytes); send less data, or raise that setting \
                 on all servers, and also agent.zookeeperMaxBuffer while any member runs ZooKeeper"
            );
        }
        Code::NO_NODE => "no such znode",
        Code::NODE_EXISTS => "the znode already exists",
        Code::NOT_EMPTY => "the znode has children",
        Code::NO_CHILDREN_FOR_EPHEMERALS => "an ephemeral znode cannot have children",
        Code::BAD_VERSION => "the version does not match",
        Code::NO_AUTH => "not permitted by the ACL",
        Code::SESSION_CLOSED_REQUIRE_SASL_AUTH => LOGIN_REQUIRED,
        _ => return format!("the server answered {code}"),
    };
    format!("{meaning}; the server answered {code}")
}

fn describe_limit(limit: &str, max: usize) -> String {
    if limit == UNREAD_EVENTS {
        return format!(
            "more than {max} events went unread and were dropped; read the znodes again"
        );
    }
    format!(
        "the limit {limit}={max} was reached; wait for outstanding requests to complete, or raise \
         the limit"
    )
}
