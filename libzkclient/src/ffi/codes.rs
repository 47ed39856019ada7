//! The result codes of the C API.

use std::ffi::{CStr, c_char};

/// The call succeeded.
pub const ZKC_OK: i32 = 0;
/// The operating system or the library itself failed.
pub const ZKC_SYSTEM_ERROR: i32 = -1;
/// The reply was invalid. In a multi, this code means that the operation was not executed because
/// an earlier one failed.
pub const ZKC_RUNTIME_INCONSISTENCY: i32 = -2;
/// The server detected an inconsistency in its own data.
pub const ZKC_DATA_INCONSISTENCY: i32 = -3;
/// The connection was lost before the reply arrived. See `zkc_result_maybe_executed`.
///
/// This code is also returned if a request exceeds the server's `jute.maxbuffer` (1048575 bytes by
/// default). In that case, the error message names the setting, and retrying does not help.
pub const ZKC_CONNECTION_LOSS: i32 = -4;
/// A request or a reply could not be decoded.
pub const ZKC_MARSHALLING_ERROR: i32 = -5;
/// The server does not support the operation.
pub const ZKC_UNIMPLEMENTED: i32 = -6;
/// The call timed out while waiting for a connection or a reply, or it was canceled.
pub const ZKC_OPERATION_TIMEOUT: i32 = -7;
/// An argument is NULL, too long or otherwise invalid.
pub const ZKC_BAD_ARGUMENTS: i32 = -8;
/// A cache has not loaded yet, the call needs a handle opened with `ZKC_OPEN_LOOP`, or another
/// logger is already set.
pub const ZKC_INVALID_STATE: i32 = -9;
/// Too few servers in the new configuration are connected to form a quorum.
pub const ZKC_NEW_CONFIG_NO_QUORUM: i32 = -13;
/// Another reconfiguration is in progress.
pub const ZKC_RECONFIG_IN_PROGRESS: i32 = -14;
/// The call is not allowed inside a callback, or the handle was inherited through a fork.
pub const ZKC_API_ERROR: i32 = -100;
/// The znode does not exist.
pub const ZKC_NO_NODE: i32 = -101;
/// The znode's ACL does not allow this session to perform the operation.
pub const ZKC_NO_AUTH: i32 = -102;
/// The znode's version does not match the expected version.
pub const ZKC_BAD_VERSION: i32 = -103;
/// An ephemeral znode cannot have children.
pub const ZKC_NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
/// The znode already exists.
pub const ZKC_NODE_EXISTS: i32 = -110;
/// The znode cannot be deleted, because it has children.
pub const ZKC_NOT_EMPTY: i32 = -111;
/// The session has expired, so its ephemeral znodes and locks are gone.
pub const ZKC_SESSION_EXPIRED: i32 = -112;
/// The protocol reserves this code for an invalid callback, but this library never produces it. Do
/// not confuse it with the session state `ZKC_STATE_AUTH_FAILED`, which has the same value.
pub const ZKC_INVALID_CALLBACK: i32 = -113;
/// The ACL is empty, or contains an ID that is invalid for its scheme.
pub const ZKC_INVALID_ACL: i32 = -114;
/// The server rejected the client's credentials. The session enters `ZKC_STATE_AUTH_FAILED`, which
/// has a different numeric value.
pub const ZKC_AUTH_FAILED: i32 = -115;
/// The handle is closed, or was closed before the reply arrived.
pub const ZKC_CLOSING: i32 = -116;
/// The call has no result, which is not an error. Either a recipe's `wait_ms` elapsed (for example,
/// because the lock is taken or the queue is empty), an election has no leader, or `zkc_cancel` was
/// called after the reply arrived.
pub const ZKC_NOTHING: i32 = -117;
/// The request arrived on an old connection after the session had moved to a new one.
pub const ZKC_SESSION_MOVED: i32 = -118;
/// A write was sent to a read-only server.
pub const ZKC_NOT_READ_ONLY: i32 = -119;
/// The session is a local session (`localSessionsEnabled`), so it cannot own ephemeral znodes.
pub const ZKC_EPHEMERAL_ON_LOCAL_SESSION: i32 = -120;
/// The watch to check or remove does not exist.
pub const ZKC_NO_WATCHER: i32 = -121;
/// The request timed out. ZooKeeper's Java client uses this code, whereas this library reports its
/// own timeouts as `ZKC_OPERATION_TIMEOUT`.
pub const ZKC_REQUEST_TIMEOUT: i32 = -122;
/// Reconfiguration is disabled on the server.
pub const ZKC_RECONFIG_DISABLED: i32 = -123;
/// The server requires authentication.
pub const ZKC_REQUIRE_SASL_AUTH: i32 = -124;
/// The write would exceed a hard quota on the subtree.
pub const ZKC_QUOTA_EXCEEDED: i32 = -125;
/// Either the server or this handle has too many outstanding requests. See `pending_max`.
pub const ZKC_THROTTLED: i32 = -127;

pub(super) fn description(code: i32) -> &'static CStr {
    match code {
        ZKC_OK => c"ok",
        ZKC_SYSTEM_ERROR => c"system error",
        ZKC_RUNTIME_INCONSISTENCY => c"run time inconsistency",
        ZKC_DATA_INCONSISTENCY => c"data inconsistency",
        ZKC_CONNECTION_LOSS => c"connection loss",
        ZKC_MARSHALLING_ERROR => c"marshalling error",
        ZKC_UNIMPLEMENTED => c"unimplemented",
        ZKC_OPERATION_TIMEOUT => c"operation timeout",
        ZKC_BAD_ARGUMENTS => c"bad arguments",
        ZKC_INVALID_STATE => c"invalid handle state",
        ZKC_NEW_CONFIG_NO_QUORUM => c"no quorum of the new configuration is connected",
        ZKC_RECONFIG_IN_PROGRESS => c"another reconfiguration is in progress",
        ZKC_API_ERROR => c"not allowed in a callback or after a fork",
        ZKC_NO_NODE => c"no node",
        ZKC_NO_AUTH => c"not authenticated",
        ZKC_BAD_VERSION => c"bad version",
        ZKC_NO_CHILDREN_FOR_EPHEMERALS => c"no children for ephemerals",
        ZKC_NODE_EXISTS => c"node exists",
        ZKC_NOT_EMPTY => c"not empty",
        ZKC_SESSION_EXPIRED => c"session expired",
        ZKC_INVALID_CALLBACK => c"invalid callback",
        ZKC_INVALID_ACL => c"invalid acl",
        ZKC_AUTH_FAILED => c"authentication failed",
        ZKC_CLOSING => c"the handle is closed",
        ZKC_NOTHING => c"the wait has ended without a result, or there is none",
        ZKC_SESSION_MOVED => c"session moved to another server",
        ZKC_NOT_READ_ONLY => c"a write was sent to a read-only server",
        ZKC_EPHEMERAL_ON_LOCAL_SESSION => c"no ephemerals on a local session",
        ZKC_NO_WATCHER => c"no such watcher",
        ZKC_REQUEST_TIMEOUT => c"request timeout",
        ZKC_RECONFIG_DISABLED => c"reconfiguration is disabled",
        ZKC_REQUIRE_SASL_AUTH => c"the server requires authentication",
        ZKC_QUOTA_EXCEEDED => c"quota exceeded",
        ZKC_THROTTLED => c"too many requests under way",
        _ => c"unknown error",
    }
}

/// Returns a static string that describes a result code. Accepts any value, and never returns NULL.
#[unsafe(no_mangle)]
pub extern "C" fn zkc_strerror(code: i32) -> *const c_char {
    description(code).as_ptr()
}

/// Returns the version of the loaded library as a static `major.minor.patch` string.
#[unsafe(no_mangle)]
pub extern "C" fn zkc_version() -> *const c_char {
    concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast()
}
