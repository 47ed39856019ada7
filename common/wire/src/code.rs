//! Defines the protocol's error codes, which match ZooKeeper's `KeeperException.Code`.

/// A result code in the ZooKeeper protocol. [`Code::OK`] is 0, and all errors are negative.
///
/// This is a newtype rather than an enum, because messages and files may contain unknown codes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Code(pub i32);

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $value:expr, $text:expr;)*) => {
        impl Code {
            $($(#[$doc])* pub const $name: Code = Code($value);)*

            /// Returns ZooKeeper's name for the code, or `None` if the code is unknown.
            pub fn name(self) -> Option<&'static str> {
                match self.0 { $($value => Some($text),)* _ => None }
            }
        }
    };
}

codes! {
    /// The operation succeeded.
    OK = 0, "OK";
    /// An unspecified system error occurred. Servers almost never send this code.
    SYSTEM_ERROR = -1, "SYSTEMERROR";
    /// The operation was skipped because an earlier operation in the same multi failed.
    RUNTIME_INCONSISTENCY = -2, "RUNTIMEINCONSISTENCY";
    /// The data is inconsistent. Only clients generate this code.
    DATA_INCONSISTENCY = -3, "DATAINCONSISTENCY";
    /// The connection was lost before the reply arrived. Only clients generate this code.
    CONNECTION_LOSS = -4, "CONNECTIONLOSS";
    /// The request could not be decoded.
    MARSHALLING_ERROR = -5, "MARSHALLINGERROR";
    /// The operation is not supported or is disabled.
    UNIMPLEMENTED = -6, "UNIMPLEMENTED";
    /// The operation timed out. Only clients generate this code.
    OPERATION_TIMEOUT = -7, "OPERATIONTIMEOUT";
    /// A path, flag or other argument is invalid.
    BAD_ARGUMENTS = -8, "BADARGUMENTS";
    /// The handle's state does not allow the operation. Only clients generate this code.
    INVALID_STATE = -9, "INVALIDSTATE";
    /// The server does not know the session. A race on a standalone server can cause this.
    UNKNOWN_SESSION = -12, "UNKNOWNSESSION";
    /// A reconfig failed because no quorum of the new membership is connected.
    NEW_CONFIG_NO_QUORUM = -13, "NEWCONFIGNOQUORUM";
    /// Another reconfig is already in progress.
    RECONFIG_IN_PROGRESS = -14, "RECONFIGINPROGRESS";
    /// The znode does not exist.
    NO_NODE = -101, "NONODE";
    /// The client does not have permission for the operation.
    NO_AUTH = -102, "NOAUTH";
    /// The znode's version differs from the expected version.
    BAD_VERSION = -103, "BADVERSION";
    /// An ephemeral znode cannot have children.
    NO_CHILDREN_FOR_EPHEMERALS = -108, "NOCHILDRENFOREPHEMERALS";
    /// The znode already exists.
    NODE_EXISTS = -110, "NODEEXISTS";
    /// The znode has children.
    NOT_EMPTY = -111, "NOTEMPTY";
    /// The session has expired.
    SESSION_EXPIRED = -112, "SESSIONEXPIRED";
    /// The callback is invalid. Only clients generate this code.
    INVALID_CALLBACK = -113, "INVALIDCALLBACK";
    /// The ACL is empty, or contains an identity that is not valid for its scheme.
    INVALID_ACL = -114, "INVALIDACL";
    /// Authentication failed; the connection is closed after this reply.
    AUTH_FAILED = -115, "AUTHFAILED";
    /// The session has moved to another connection. zk-agent closes the old connection instead of
    /// sending this code.
    SESSION_MOVED = -118, "SESSIONMOVED";
    /// A write was sent to a read-only server.
    NOT_READ_ONLY = -119, "NOTREADONLY";
    /// A local session cannot own ephemeral znodes.
    EPHEMERAL_ON_LOCAL_SESSION = -120, "EPHEMERALONLOCALSESSION";
    /// There is no such watch on this connection.
    NO_WATCHER = -121, "NOWATCHER";
    /// No reply arrived within the request timeout. Only clients generate this code.
    REQUEST_TIMEOUT = -122, "REQUESTTIMEOUT";
    /// Reconfiguration is disabled.
    RECONFIG_DISABLED = -123, "RECONFIGDISABLED";
    /// The server requires authentication, and the client has not authenticated. The connection is
    /// closed after this reply.
    SESSION_CLOSED_REQUIRE_SASL_AUTH = -124, "SESSIONCLOSEDREQUIRESASLAUTH";
    /// A hard quota would be exceeded.
    QUOTA_EXCEEDED = -125, "QUOTAEXCEEDED";
    /// The request waited too long in the throttle queue and was not executed.
    THROTTLED_OP = -127, "THROTTLEDOP";
}

impl std::fmt::Debug for Code {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.name() {
            Some(name) => write!(f, "{name}({})", self.0),
            None => write!(f, "Code({})", self.0),
        }
    }
}

impl std::fmt::Display for Code {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}
