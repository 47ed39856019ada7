//! Provides each protocol operation as a [`Call`] value.
//!
//! For transactions, see [`multi`](crate::multi).

use zk_wire::acl::Acl;
use zk_wire::request::{
    ReconfigRequest, encode_create, encode_path, encode_path_int, encode_path_watch,
    encode_set_acl, encode_set_data, flags,
};
use zk_wire::{Op, Reader, Stat, Writer};

use crate::api::call::{Call, Encode, strip};
use crate::error::Result;
use crate::session::WatchWish;
use crate::session::watches::WatchKind;

/// Builds a call that operates on a single path.
fn path_call<'a, R, E: Encode>(
    op: Op,
    path: &'a str,
    encode: E,
    decode: fn(&[u8], &str) -> Result<R>,
) -> Call<'a, R, E> {
    let path = Some(path);
    Call {
        op,
        path,
        sequential: false,
        absolute: false,
        encode,
        decode,
        watch_kind: None,
        sets_watch: false,
    }
}

/// The type of a new znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The znode exists until it is explicitly deleted.
    Persistent,
    /// The znode is deleted when the session that created it ends.
    Ephemeral,
    /// Like `Persistent`, with a sequence number appended to the name.
    PersistentSequential,
    /// Like `Ephemeral`, with a sequence number appended to the name.
    EphemeralSequential,
    /// The znode is deleted automatically after its last child is deleted.
    Container,
    /// The znode is deleted once it has no children and has not changed for this many milliseconds.
    Ttl(i64),
    /// Like `Ttl`, with a sequence number appended to the name.
    TtlSequential(i64),
}

impl Mode {
    /// Returns whether the server appends a sequence number to the name.
    pub fn is_sequential(self) -> bool {
        use Mode::{EphemeralSequential, PersistentSequential, TtlSequential};
        matches!(self, PersistentSequential | EphemeralSequential | TtlSequential(_))
    }

    /// Returns the opcode, flags and TTL in milliseconds that represent this mode on the wire.
    pub fn parts(self) -> (Op, i32, Option<i64>) {
        match self {
            Mode::Persistent => (Op::CREATE2, flags::PERSISTENT, None),
            Mode::Ephemeral => (Op::CREATE2, flags::EPHEMERAL, None),
            Mode::PersistentSequential => (Op::CREATE2, flags::PERSISTENT_SEQUENTIAL, None),
            Mode::EphemeralSequential => (Op::CREATE2, flags::EPHEMERAL_SEQUENTIAL, None),
            Mode::Container => (Op::CREATE_CONTAINER, flags::CONTAINER, None),
            Mode::Ttl(ms) => (Op::CREATE_TTL, flags::PERSISTENT_TTL, Some(ms)),
            Mode::TtlSequential(ms) => (Op::CREATE_TTL, flags::PERSISTENT_SEQUENTIAL_TTL, Some(ms)),
        }
    }
}

/// The type of watch that `check_watches` and `remove_watches` act on.
///
/// This corresponds to ZooKeeper's `Watcher.WatcherType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum WatcherType {
    /// Watches set by `children`.
    Children = 1,
    /// Watches set by `get` or `exists`.
    Data = 2,
    /// Watches of any type.
    Any = 3,
    /// Watches set by `add_watch` with [`AddWatchMode::Persistent`].
    Persistent = 4,
    /// Watches set by `add_watch` with [`AddWatchMode::PersistentRecursive`].
    PersistentRecursive = 5,
}

impl WatcherType {
    /// Returns the client-side tables that store watches of this type.
    pub fn tables(self) -> &'static [WatchKind] {
        use WatchKind::{Children, Data, Exist, Persistent, Recursive};
        match self {
            WatcherType::Children => &[Children],
            WatcherType::Data => &[Data, Exist],
            WatcherType::Any => &[Data, Exist, Children, Persistent, Recursive],
            WatcherType::Persistent => &[Persistent],
            WatcherType::PersistentRecursive => &[Recursive],
        }
    }
}

/// The kind of watch that `add_watch` sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum AddWatchMode {
    /// Watches the data and children of one znode, and remains set after it fires.
    Persistent = 0,
    /// Watches a znode and all its descendants, and remains set after it fires.
    PersistentRecursive = 1,
}

impl AddWatchMode {
    pub(super) fn watch_kind(self) -> WatchWish {
        match self {
            AddWatchMode::Persistent => WatchWish::Persistent,
            AddWatchMode::PersistentRecursive => WatchWish::Recursive,
        }
    }

    /// Returns the watcher type to use when removing a watch that was set in this mode.
    pub fn watcher_type(self) -> WatcherType {
        match self {
            AddWatchMode::Persistent => WatcherType::Persistent,
            AddWatchMode::PersistentRecursive => WatcherType::PersistentRecursive,
        }
    }
}

/// The data and stat of a znode. Null data is represented as `None`.
pub type Data = (Option<Vec<u8>>, Stat);

fn decode_empty(_: &[u8], _: &str) -> Result<()> {
    Ok(())
}

fn decode_stat(body: &[u8], _: &str) -> Result<Stat> {
    Ok(Stat::decode(&mut Reader::new(body))?)
}

fn decode_data(body: &[u8], _: &str) -> Result<Data> {
    let mut reader = Reader::new(body);
    let data = reader.buffer("GetDataResponse.data")?.map(<[u8]>::to_vec);
    Ok((data, Stat::decode(&mut reader)?))
}

fn decode_names(reader: &mut Reader<'_>) -> Result<Vec<String>> {
    let list = reader.strings("children")?.unwrap_or_default();
    Ok(list.into_iter().map(|text| text.into_owned()).collect())
}

fn with_watch<'a, R, E: Encode>(
    mut call: Call<'a, R, E>,
    wish: WatchWish,
    watch: bool,
) -> Call<'a, R, E> {
    call.watch_kind = Some(wish);
    call.sets_watch = watch;
    call
}

/// Builds a call that creates a znode and returns its final path and its stat.
///
/// Depending on `mode`, the operation is `create2`, `createContainer` or `createTTL`.
pub fn create<'a>(
    path: &'a str,
    data: Option<&'a [u8]>,
    acl: &'a [Acl],
    mode: Mode,
) -> Call<'a, (String, Stat), impl Encode + 'a> {
    let (op, flags, ttl_ms) = mode.parts();
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| {
        encode_create(out, path, data, acl, flags, ttl_ms)
    };
    let mut call = path_call(op, path, encode, |body, chroot| {
        let mut reader = Reader::new(body);
        let path = reader.string("Create2Response.path")?.into_owned();
        Ok((strip(chroot, path), Stat::decode(&mut reader)?))
    });
    call.sequential = mode.is_sequential();
    call
}

/// Builds a call for the original `create` operation, which returns the path but no stat.
pub fn create1<'a>(
    path: &'a str,
    data: Option<&'a [u8]>,
    acl: &'a [Acl],
    mode: Mode,
) -> Call<'a, String, impl Encode + 'a> {
    let (_, flags, _) = mode.parts();
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| {
        encode_create(out, path, data, acl, flags, None)
    };
    let mut call = path_call(Op::CREATE, path, encode, |body, chroot| {
        Ok(strip(chroot, Reader::new(body).string("CreateResponse.path")?.into_owned()))
    });
    call.sequential = mode.is_sequential();
    call
}

/// Builds a `restoreZnode` call, which creates a znode with the given data version.
///
/// `counter` is the sequence number for the znode's next child. `mode` must be neither ephemeral
/// nor sequential.
///
/// This is a zk-agent extension. ZooKeeper replies with `UNIMPLEMENTED` and closes the connection.
/// A zk-agent member returns the same error while its leader is a ZooKeeper server.
pub fn restore<'a>(
    path: &'a str,
    data: Option<&'a [u8]>,
    acl: &'a [Acl],
    mode: Mode,
    version: i32,
    counter: i32,
) -> Call<'a, (), impl Encode + 'a> {
    let (_, flags, ttl_ms) = mode.parts();
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| {
        encode_create(out, path, data, acl, flags, ttl_ms.or(Some(-1)));
        out.put_int(version);
        out.put_int(counter);
    };
    path_call(Op::RESTORE_ZNODE, path, encode, decode_empty)
}

/// Builds a `delete` call, which deletes a znode that has no children.
pub fn delete(path: &str, version: i32) -> Call<'_, (), impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, version);
    path_call(Op::DELETE, path, encode, decode_empty)
}

/// Builds an `exists` call, which returns the stat of a znode.
pub fn exists(path: &str, watch: bool) -> Call<'_, Stat, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    with_watch(path_call(Op::EXISTS, path, encode, decode_stat), WatchWish::DataOrExist, watch)
}

/// Builds a `getData` call, which returns the data and stat of a znode.
pub fn get(path: &str, watch: bool) -> Call<'_, Data, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    with_watch(path_call(Op::GET_DATA, path, encode, decode_data), WatchWish::Data, watch)
}

/// Builds a `getData` call for `/zookeeper/config`, ignoring the chroot.
pub fn get_config(watch: bool) -> Call<'static, Data, impl Encode> {
    let mut call = get("/zookeeper/config", watch);
    call.absolute = true;
    call
}

/// Builds a `setData` call, which replaces the data of a znode and returns the new stat.
pub fn set<'a>(
    path: &'a str,
    data: Option<&'a [u8]>,
    version: i32,
) -> Call<'a, Stat, impl Encode + 'a> {
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_set_data(out, path, data, version);
    path_call(Op::SET_DATA, path, encode, decode_stat)
}

/// Builds a `getACL` call, which returns the ACL and stat of a znode.
pub fn get_acl(path: &str) -> Call<'_, (Vec<Acl>, Stat), impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::GET_ACL, path, encode, |body, _| {
        let mut reader = Reader::new(body);
        let acl = Acl::decode_some(&mut reader)?;
        Ok((acl, Stat::decode(&mut reader)?))
    })
}

/// Builds a `setACL` call, which replaces the ACL of a znode and returns the new stat.
pub fn set_acl<'a>(
    path: &'a str,
    acl: &'a [Acl],
    version: i32,
) -> Call<'a, Stat, impl Encode + 'a> {
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_set_acl(out, path, acl, version);
    path_call(Op::SET_ACL, path, encode, decode_stat)
}

/// Builds a `getChildren` call, which returns the names of a znode's children.
pub fn children(path: &str, watch: bool) -> Call<'_, Vec<String>, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    let decode = |body: &[u8], _: &str| decode_names(&mut Reader::new(body));
    with_watch(path_call(Op::GET_CHILDREN, path, encode, decode), WatchWish::Children, watch)
}

/// Builds a `getChildren2` call, which returns a znode's child names and its stat.
pub fn children2(path: &str, watch: bool) -> Call<'_, (Vec<String>, Stat), impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    let call = path_call(Op::GET_CHILDREN2, path, encode, |body, _| {
        let mut reader = Reader::new(body);
        let names = decode_names(&mut reader)?;
        Ok((names, Stat::decode(&mut reader)?))
    });
    with_watch(call, WatchWish::Children, watch)
}

/// Builds a `sync` call, which waits for the server to catch up with the leader.
pub fn sync(path: &str) -> Call<'_, (), impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::SYNC, path, encode, decode_empty)
}

/// Builds an `addWatch` call, which sets a persistent watch.
pub fn add_watch(path: &str, mode: AddWatchMode) -> Call<'_, (), impl Encode> {
    let wire_value = mode as i32;
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, wire_value);
    with_watch(path_call(Op::ADD_WATCH, path, encode, decode_empty), mode.watch_kind(), true)
}

/// Builds a `removeWatches` call, which removes watches on the server only.
///
/// Use [`Client::remove_watches`](crate::Client::remove_watches) to remove the local watchers
/// as well.
pub fn remove_watches(path: &str, kind: WatcherType) -> Call<'_, (), impl Encode> {
    let wire_value = kind as i32;
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, wire_value);
    path_call(Op::REMOVE_WATCHES, path, encode, decode_empty)
}

/// Builds a `checkWatches` call, which checks that the server has a watch of the given type.
pub fn check_watches(path: &str, kind: WatcherType) -> Call<'_, (), impl Encode> {
    let wire_value = kind as i32;
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, wire_value);
    path_call(Op::CHECK_WATCHES, path, encode, decode_empty)
}

/// Builds a `getEphemerals` call, which lists the session's ephemeral znodes by path prefix.
pub fn ephemerals(prefix: &str) -> Call<'_, Vec<String>, impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::GET_EPHEMERALS, prefix, encode, |body, chroot| {
        let paths = decode_names(&mut Reader::new(body))?;
        Ok(paths.into_iter().map(|path| strip(chroot, path)).collect())
    })
}

/// Builds a `getAllChildrenNumber` call, which counts the descendants of a znode.
pub fn all_children_number(path: &str) -> Call<'_, i32, impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::GET_ALL_CHILDREN_NUMBER, path, encode, |body, _| {
        Ok(Reader::new(body).int("GetAllChildrenNumberResponse.totalNumber")?)
    })
}

/// Builds a `whoAmI` call, which lists the connection's authenticated identities.
pub fn who_am_i() -> Call<'static, Vec<(String, String)>, impl Encode> {
    let encode = |_: &mut Vec<u8>, _: &str, _: &str| ();
    let mut call = path_call(Op::WHO_AM_I, "/", encode, |body, _| {
        let mut reader = Reader::new(body);
        let mut identities = Vec::new();
        for _ in 0..reader.count("WhoAmIResponse.clientInfo")?.unwrap_or(0) {
            let scheme = reader.string("ClientInfo.authScheme")?.into_owned();
            identities.push((scheme, reader.string("ClientInfo.user")?.into_owned()));
        }
        Ok(identities)
    });
    call.path = None;
    call
}

/// Builds a `reconfig` call, which changes the membership of the ensemble.
pub fn reconfig<'a>(request: &'a ReconfigRequest<'a>) -> Call<'a, Data, impl Encode + 'a> {
    let encode = |out: &mut Vec<u8>, _: &str, _: &str| request.encode(out);
    let mut call = path_call(Op::RECONFIG, "/", encode, decode_data);
    call.path = None;
    call
}
