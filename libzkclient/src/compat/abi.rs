//! Rust definitions of the types and constants in `include/zookeeper/`.
//!
//! Sizes and offsets are part of the ABI, and the tests compare them with ZooKeeper's header. C
//! enums are represented as integers, because callers can pass any value.

use std::ffi::{c_char, c_int, c_void};

/// The opaque C type `zhandle_t`. A pointer to it actually points to a `zoo::CompatClient`.
#[repr(C)]
pub struct ZHandle([u8; 0]);

/// A callback for watch events and session events (`watcher_fn`).
pub type WatcherFn = extern "C" fn(*const ZHandle, c_int, c_int, *const c_char, *mut c_void);
/// A callback for log messages (`log_callback_fn`).
pub type LogFn = extern "C" fn(*const c_char);
/// A completion that receives only the result code (`void_completion_t`).
pub type VoidFn = extern "C" fn(c_int, *const c_void);
/// A completion that receives a stat (`stat_completion_t`).
pub type StatFn = extern "C" fn(c_int, *const Stat, *const c_void);
/// A completion that receives a znode's data and stat (`data_completion_t`).
pub type DataFn = extern "C" fn(c_int, *const c_char, c_int, *const Stat, *const c_void);
/// A completion that receives a child list (`strings_completion_t`).
pub type StringsFn = extern "C" fn(c_int, *const StringVector, *const c_void);
/// A completion that receives a child list and a stat (`strings_stat_completion_t`).
pub type StringsStatFn = extern "C" fn(c_int, *const StringVector, *const Stat, *const c_void);
/// A completion that receives a path (`string_completion_t`).
pub type StringFn = extern "C" fn(c_int, *const c_char, *const c_void);
/// A completion that receives a path and a stat (`string_stat_completion_t`).
pub type StringStatFn = extern "C" fn(c_int, *const c_char, *const Stat, *const c_void);
/// A completion that receives an ACL and a stat (`acl_completion_t`).
pub type AclFn = extern "C" fn(c_int, *mut AclVector, *mut Stat, *const c_void);

/// A znode's metadata (`struct Stat`).
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Stat {
    /// The zxid of the transaction that created the znode.
    pub czxid: i64,
    /// The zxid of the last change to the znode's data.
    pub mzxid: i64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub ctime: i64,
    /// The time of the last change to the data, in milliseconds since the Unix epoch.
    pub mtime: i64,
    /// The number of changes to the znode's data.
    pub version: i32,
    /// The number of changes to the znode's child list.
    pub cversion: i32,
    /// The number of changes to the znode's ACL.
    pub aversion: i32,
    /// The ID of the owning session, if the znode is ephemeral.
    pub ephemeral_owner: i64,
    /// The size of the znode's data in bytes.
    pub data_length: i32,
    /// The number of direct children.
    pub num_children: i32,
    /// The zxid of the last change to the znode's child list.
    pub pzxid: i64,
}

impl From<zk_wire::Stat> for Stat {
    fn from(stat: zk_wire::Stat) -> Stat {
        Stat {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime: stat.ctime_ms,
            mtime: stat.mtime_ms,
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
            ephemeral_owner: stat.ephemeral_owner,
            data_length: stat.data_length,
            num_children: stat.num_children,
            pzxid: stat.pzxid,
        }
    }
}

/// An array of C strings (`struct String_vector`).
#[repr(C)]
#[derive(Debug)]
pub struct StringVector {
    /// The number of strings in `data`.
    pub count: i32,
    /// The strings, allocated with `malloc`.
    pub data: *mut *mut c_char,
}

/// The identity that an ACL entry applies to (`struct Id`).
#[repr(C)]
#[derive(Debug)]
pub struct Id {
    /// The authentication scheme.
    pub scheme: *mut c_char,
    /// The identity, in the format that the scheme defines.
    pub id: *mut c_char,
}

/// An ACL entry (`struct ACL`).
#[repr(C)]
#[derive(Debug)]
pub struct Acl {
    /// A bitwise OR of `ZOO_PERM_*` flags.
    pub perms: i32,
    /// The identity that has the permissions.
    pub id: Id,
}

/// An array of ACL entries (`struct ACL_vector`).
#[repr(C)]
#[derive(Debug)]
pub struct AclVector {
    /// The number of entries in `data`.
    pub count: i32,
    /// The entries, allocated with `malloc`.
    pub data: *mut Acl,
}

/// The credentials needed to resume a session (`clientid_t`).
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientId {
    /// The session ID, or 0 until a session is established.
    pub client_id: i64,
    /// The session password.
    pub passwd: [u8; 16],
}

/// The `create_op` member of the union in `zoo_op_t`, which determines the union's size.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct CreateOp {
    /// The path of the znode to create.
    pub path: *const c_char,
    /// The znode's initial data.
    pub data: *const c_char,
    /// The size of `data` in bytes, or -1 for null data.
    pub datalen: c_int,
    /// The buffer that receives the path of the created znode.
    pub buf: *mut c_char,
    /// The size of `buf` in bytes.
    pub buflen: c_int,
    /// The ACL of the new znode.
    pub acl: *const AclVector,
    /// The create mode, such as `ZOO_EPHEMERAL`.
    pub flags: c_int,
    /// The time to live in milliseconds.
    pub ttl: i64,
}

/// The `delete_op` and `check_op` members of the union in `zoo_op_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct VersionOp {
    /// The path of the znode to delete or check.
    pub path: *const c_char,
    /// The expected version, or -1 to match any version.
    pub version: c_int,
}

/// The `set_op` member of the union in `zoo_op_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct SetOp {
    /// The path of the znode to update.
    pub path: *const c_char,
    /// The znode's new data.
    pub data: *const c_char,
    /// The size of `data` in bytes, or -1 for null data.
    pub datalen: c_int,
    /// The expected version, or -1 to match any version.
    pub version: c_int,
    /// An optional output that receives the znode's new stat.
    pub stat: *mut Stat,
}

/// The union in `zoo_op_t` that holds an operation's arguments.
#[repr(C)]
#[derive(Clone, Copy)]
pub union OpBranch {
    /// The arguments of a create operation (opcodes 1, 15, 19 and 21).
    pub create: CreateOp,
    /// The arguments of a delete or check operation (opcodes 2 and 13).
    pub version: VersionOp,
    /// The arguments of a `setData` operation (opcode 5).
    pub set: SetOp,
}

/// One operation in a multi (`zoo_op_t`).
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ZooOp {
    /// The opcode, which determines the active member of `branch`.
    pub kind: c_int,
    /// The operation's arguments.
    pub branch: OpBranch,
}

/// The result of one operation in a multi (`zoo_op_result_t`).
#[repr(C)]
#[derive(Debug)]
pub struct ZooOpResult {
    /// The operation's result code.
    pub err: c_int,
    /// The buffer that holds the new path after a create operation.
    pub value: *mut c_char,
    /// The size of the `value` buffer in bytes.
    pub valuelen: c_int,
    /// The znode's new stat after a `setData` operation.
    pub stat: *mut Stat,
}

const _: () = {
    assert!(size_of::<Stat>() == 72 && size_of::<Acl>() == 24);
    assert!(size_of::<StringVector>() == 16 && size_of::<AclVector>() == 16);
    assert!(size_of::<ClientId>() == 24);
    assert!(size_of::<ZooOp>() == 72 && size_of::<ZooOpResult>() == 32);
};

/// Result codes that the library itself produces.
pub mod rc {
    use std::ffi::c_int;

    /// The call succeeded (`ZOK`).
    pub const OK: c_int = 0;
    /// A system call failed, or the library panicked (`ZSYSTEMERROR`).
    pub const SYSTEM_ERROR: c_int = -1;
    /// A reply was out of order, or an operation in a multi was skipped (`ZRUNTIMEINCONSISTENCY`).
    pub const RUNTIME_INCONSISTENCY: c_int = -2;
    /// The connection was lost before the reply arrived (`ZCONNECTIONLOSS`).
    pub const CONNECTION_LOSS: c_int = -4;
    /// A request could not be queued, or a reply could not be decoded (`ZMARSHALLINGERROR`).
    pub const MARSHALLING_ERROR: c_int = -5;
    /// The operation is not supported (`ZUNIMPLEMENTED`).
    pub const UNIMPLEMENTED: c_int = -6;
    /// An argument is invalid (`ZBADARGUMENTS`).
    pub const BAD_ARGUMENTS: c_int = -8;
    /// The handle can no longer be used (`ZINVALIDSTATE`).
    pub const INVALID_STATE: c_int = -9;
    /// `zookeeper_process` had nothing to do (`ZNOTHING`).
    pub const NOTHING: c_int = -117;
    /// The watch does not exist (`ZNOWATCHER`).
    pub const NO_WATCHER: c_int = -121;
}

/// The connection states that the drop-in checks. The values are those of `State`.
pub mod state {
    use std::ffi::c_int;

    /// The client is waiting before its next connection attempt.
    pub const DISCONNECTED: c_int = 0;
    /// The session is established.
    pub const CONNECTED: c_int = 3;
}

/// The event type for changes in the session state (`ZOO_SESSION_EVENT`).
pub const SESSION_EVENT: c_int = -1;
/// The `zookeeper_init` flag that allows read-only servers (`ZOO_READONLY`).
pub const FLAG_READ_ONLY: c_int = 1;
/// The `zookeeper_init` flag that keeps the environment out of the log (`ZOO_NO_LOG_CLIENTENV`).
pub const FLAG_NO_LOG_CLIENTENV: c_int = 2;
/// The event flag for a readable descriptor (`ZOOKEEPER_READ`).
pub const INTEREST_READ: c_int = 2;
