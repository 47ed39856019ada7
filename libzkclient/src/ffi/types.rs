//! The structs, constants and callback types that are shared across the C API.

use std::ffi::{c_char, c_void};

use zk_wire::{Acl, Stat};

use super::boundary;
use crate::error::{Error, Result};

/// A znode's metadata.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct zkc_stat_t {
    /// The zxid of the transaction that created the znode.
    pub czxid: i64,
    /// The zxid of the last change to the znode's data.
    pub mzxid: i64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub ctime_ms: i64,
    /// The time of the last change to the data, in milliseconds since the Unix epoch.
    pub mtime_ms: i64,
    /// The number of changes to the znode's data.
    pub version: i32,
    /// The number of changes to the znode's child list.
    pub cversion: i32,
    /// The number of changes to the znode's ACL.
    pub aversion: i32,
    /// The size of the znode's data in bytes.
    pub data_length: i32,
    /// The ID of the owning session if the znode is ephemeral, and 0 otherwise.
    pub ephemeral_owner: i64,
    /// The zxid of the last change to the znode's child list.
    pub pzxid: i64,
    /// The number of direct children.
    pub num_children: i32,
    /// A reserved field, which is always 0.
    pub reserved: i32,
}

impl From<Stat> for zkc_stat_t {
    fn from(stat: Stat) -> zkc_stat_t {
        zkc_stat_t {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime_ms: stat.ctime_ms,
            mtime_ms: stat.mtime_ms,
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
            data_length: stat.data_length,
            ephemeral_owner: stat.ephemeral_owner,
            pzxid: stat.pzxid,
            num_children: stat.num_children,
            reserved: 0,
        }
    }
}

/// An ACL entry. It never owns its strings, whether you pass it to a call or read it from a result.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct zkc_acl_t {
    /// A bitwise OR of `ZKC_PERM_*` flags.
    pub perms: i32,
    /// The authentication scheme, such as `world`, `auth`, `digest` or `ip`.
    pub scheme: *const c_char,
    /// The identity, in the format that the scheme defines.
    pub id: *const c_char,
}

/// Allows reading the znode's data and listing its children.
pub const ZKC_PERM_READ: i32 = 1;
/// Allows setting the znode's data.
pub const ZKC_PERM_WRITE: i32 = 2;
/// Allows creating children.
pub const ZKC_PERM_CREATE: i32 = 4;
/// Allows deleting children.
pub const ZKC_PERM_DELETE: i32 = 8;
/// Allows setting the znode's ACL.
pub const ZKC_PERM_ADMIN: i32 = 16;
/// Combines all five permissions.
pub const ZKC_PERM_ALL: i32 = 31;

/// The znode remains until it is explicitly deleted.
pub const ZKC_PERSISTENT: i32 = 0;
/// The znode is deleted when the session that created it ends.
pub const ZKC_EPHEMERAL: i32 = 1;
/// The znode is persistent, and the server appends a sequence number to its name.
pub const ZKC_PERSISTENT_SEQUENTIAL: i32 = 2;
/// The znode is ephemeral, and the server appends a sequence number to its name.
pub const ZKC_EPHEMERAL_SEQUENTIAL: i32 = 3;
/// The znode is deleted automatically after its last child is deleted.
pub const ZKC_CONTAINER: i32 = 4;
/// The znode is deleted if it has no children and has not been modified within its TTL.
pub const ZKC_TTL: i32 = 5;
/// The znode has a TTL, and the server appends a sequence number to its name.
pub const ZKC_TTL_SEQUENTIAL: i32 = 6;

/// The session state changed. All other event types refer to a znode.
pub const ZKC_EVENT_SESSION: i32 = -1;
/// The znode was created.
pub const ZKC_EVENT_CREATED: i32 = 1;
/// The znode was deleted.
pub const ZKC_EVENT_DELETED: i32 = 2;
/// The znode's data was set.
pub const ZKC_EVENT_CHANGED: i32 = 3;
/// The znode's children changed.
pub const ZKC_EVENT_CHILDREN: i32 = 4;

/// The handle is open, but has not tried to connect yet.
pub const ZKC_STATE_NOT_CONNECTED: i32 = 999;
/// The client is waiting before its next connection attempt.
pub const ZKC_STATE_DISCONNECTED: i32 = 0;
/// The client is connecting. In an event, this state means that the connection was lost.
pub const ZKC_STATE_CONNECTING: i32 = 1;
/// The client is connected, but the server has not confirmed the session yet.
pub const ZKC_STATE_ASSOCIATING: i32 = 2;
/// The session is established.
pub const ZKC_STATE_CONNECTED: i32 = 3;
/// The session is established on a read-only server.
pub const ZKC_STATE_READ_ONLY: i32 = 5;
/// The session has expired. This state is final unless the handle uses `ZKC_OPEN_RECREATE`.
pub const ZKC_STATE_EXPIRED: i32 = -112;
/// The server rejected the client's credentials. This state is final. Calls return
/// `ZKC_AUTH_FAILED`, which has a different numeric value.
pub const ZKC_STATE_AUTH_FAILED: i32 = -113;
/// The handle is closed. This state is final.
pub const ZKC_STATE_CLOSED: i32 = -116;

/// A watch event or session event. It is valid only until the callback returns.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct zkc_event_t {
    /// The size of this struct in the loaded library. Later versions may append fields.
    pub size: usize,
    /// The event type, as a `ZKC_EVENT_*` value.
    pub kind: i32,
    /// The session state, as a `ZKC_STATE_*` value.
    pub state: i32,
    /// The znode's path relative to the chroot, or an empty string for a session event. It is never
    /// NULL.
    pub path: *const c_char,
    /// The zxid of the change, or -1 if the server did not send one.
    pub zxid: i64,
}

/// A callback that receives watch events and session events.
///
/// It runs on the library's callback thread, or inside `zkc_process` if the handle uses
/// `ZKC_OPEN_LOOP`. A handle's callbacks run one at a time. They may call `zkc_close` and any
/// function that does not block.
pub type zkc_watcher_fn =
    Option<unsafe extern "C" fn(event: *const zkc_event_t, user_data: *mut c_void)>;

/// An optional function that frees user data once no callback can use it anymore. It is called
/// once, and can run on any thread.
pub type zkc_drop_fn = Option<unsafe extern "C" fn(user_data: *mut c_void)>;

/// Converts a C array to an ACL. NULL selects `default`.
///
/// # Safety
/// `acl` must be NULL, or point to `count` entries whose strings are NUL-terminated.
pub(super) unsafe fn parse_acl(
    acl: *const zkc_acl_t,
    count: usize,
    default: &[Acl],
) -> Result<Vec<Acl>> {
    if acl.is_null() && count == 0 {
        return Ok(default.to_vec());
    }

    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let entries = unsafe { boundary::array_arg("acl", acl, count) }?;
    if entries.is_empty() {
        return Err(Error::argument("acl", "must not be empty; pass NULL to use the default ACL"));
    }

    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let read = |name, text: *const c_char| unsafe { boundary::str_arg(name, text) };
    let parse = |&zkc_acl_t { perms, scheme, id }| {
        Ok(Acl::new(perms, read("acl.scheme", scheme)?, read("acl.id", id)?))
    };
    entries.iter().map(parse).collect()
}
