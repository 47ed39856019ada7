//! Provides each protocol operation as a [`Call`] value.
//!
//! For transactions, see [`multi`](crate::multi).

use zk_wire::acl::Acl;
use zk_wire::request::{
    ReconfigRequest, encode_create, encode_path, encode_path_int, encode_path_watch,
    encode_set_acl, encode_set_data, flags,
};
use zk_wire::{Op, Reader, Stat, Writer};

use crate::api::call::{Call, Decode, Encode, strip};
use crate::error::Result;
use crate::session::WatchWish;
use crate::session::watches::WatchKind;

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

/// A list into which the names in a reply can be decoded.
pub(crate) trait NameList {
    fn with_capacity(count: usize) -> Self;
    fn push_name(&mut self, name: &str);
}

impl NameList for Vec<String> {
    fn with_capacity(count: usize) -> Vec<String> {
        Vec::with_capacity(count)
    }

    fn push_name(&mut self, name: &str) {
        self.push(name.to_owned());
    }
}

pub(super) fn decode_names<L: NameList>(reader: &mut Reader<'_>) -> Result<L> {
    let count = reader.count("children")?.unwrap_or(0);
    let mut names = L::with_capacity(reader.capacity(count, 4));
    for _ in 0..count {
        names.push_name(&reader.string("children")?);
    }
    Ok(names)
}

/// Builds a call whose request consists of its path.
fn path_only_call<R>(op: Op, path: &str, decode: Decode<R>) -> Call<'_, R, impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    Call::new(op, Some(path), encode, decode)
}

/// Builds a call whose request is a path and a number, and whose reply is empty.
fn path_and_int_call(op: Op, path: &str, number: i32) -> Call<'_, (), impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, number);
    Call::new(op, Some(path), encode, decode_empty)
}

/// Builds a read that sets a one-time watch if `watch` is true.
fn read_call<R>(op: Op, path: &str, watch: bool, decode: Decode<R>) -> Call<'_, R, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    let watch_kind = Some(WatchWish::of_read(op));
    Call { watch_kind, sets_watch: watch, ..Call::new(op, Some(path), encode, decode) }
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
    let mut call = Call::new(op, Some(path), encode, |body, chroot| {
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
    let mut call = Call::new(Op::CREATE, Some(path), encode, |body, chroot| {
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
    Call::new(Op::RESTORE_ZNODE, Some(path), encode, decode_empty)
}

/// Builds a `delete` call, which deletes a znode that has no children.
pub fn delete(path: &str, version: i32) -> Call<'_, (), impl Encode> {
    path_and_int_call(Op::DELETE, path, version)
}

/// Builds an `exists` call, which returns the stat of a znode.
pub fn exists(path: &str, watch: bool) -> Call<'_, Stat, impl Encode> {
    read_call(Op::EXISTS, path, watch, decode_stat)
}

/// Builds a `getData` call, which returns the data and stat of a znode.
pub fn get(path: &str, watch: bool) -> Call<'_, Data, impl Encode> {
    read_call(Op::GET_DATA, path, watch, decode_data)
}

/// Builds a `getData` call for `/zookeeper/config`, ignoring the chroot.
pub fn get_config(watch: bool) -> Call<'static, Data, impl Encode> {
    Call { absolute: true, ..get("/zookeeper/config", watch) }
}

/// Builds a `setData` call, which replaces the data of a znode and returns the new stat.
pub fn set<'a>(
    path: &'a str,
    data: Option<&'a [u8]>,
    version: i32,
) -> Call<'a, Stat, impl Encode + 'a> {
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_set_data(out, path, data, version);
    Call::new(Op::SET_DATA, Some(path), encode, decode_stat)
}

/// Builds a `getACL` call, which returns the ACL and stat of a znode.
pub fn get_acl(path: &str) -> Call<'_, (Vec<Acl>, Stat), impl Encode> {
    path_only_call(Op::GET_ACL, path, |body, _| {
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
    Call::new(Op::SET_ACL, Some(path), encode, decode_stat)
}

/// Builds a `getChildren` call, which returns the names of a znode's children.
pub fn children(path: &str, watch: bool) -> Call<'_, Vec<String>, impl Encode> {
    let decode = |body: &[u8], _: &str| decode_names(&mut Reader::new(body));
    read_call(Op::GET_CHILDREN, path, watch, decode)
}

/// Builds a `getChildren2` call, which returns a znode's child names and its stat.
pub fn children2(path: &str, watch: bool) -> Call<'_, (Vec<String>, Stat), impl Encode> {
    children2_as(path, watch)
}

/// Works like [`children2`], with another type for the names.
pub(crate) fn children2_as<L: NameList>(
    path: &str,
    watch: bool,
) -> Call<'_, (L, Stat), impl Encode> {
    read_call(Op::GET_CHILDREN2, path, watch, |body, _| {
        let mut reader = Reader::new(body);
        let names = decode_names(&mut reader)?;
        Ok((names, Stat::decode(&mut reader)?))
    })
}

/// Builds a `sync` call, which waits for the server to catch up with the leader.
pub fn sync(path: &str) -> Call<'_, (), impl Encode> {
    path_only_call(Op::SYNC, path, decode_empty)
}

/// Builds an `addWatch` call, which sets a persistent watch.
pub fn add_watch(path: &str, mode: AddWatchMode) -> Call<'_, (), impl Encode> {
    let call = path_and_int_call(Op::ADD_WATCH, path, mode as i32);
    Call { watch_kind: Some(mode.watch_kind()), sets_watch: true, ..call }
}

/// Builds a `removeWatches` call. See [`Client::remove_watches`](crate::Client::remove_watches).
pub fn remove_watches(path: &str, kind: WatcherType) -> Call<'_, (), impl Encode> {
    let call = path_and_int_call(Op::REMOVE_WATCHES, path, kind as i32);
    Call { removed_watches: kind.tables(), ..call }
}

/// Builds a `checkWatches` call, which checks that the server has a watch of the given type.
pub fn check_watches(path: &str, kind: WatcherType) -> Call<'_, (), impl Encode> {
    path_and_int_call(Op::CHECK_WATCHES, path, kind as i32)
}

/// Builds a `getEphemerals` call, which lists the session's ephemeral znodes by path prefix.
pub fn ephemerals(prefix: &str) -> Call<'_, Vec<String>, impl Encode> {
    path_only_call(Op::GET_EPHEMERALS, prefix, |body, chroot| {
        let paths: Vec<String> = decode_names(&mut Reader::new(body))?;
        Ok(paths.into_iter().map(|path| strip(chroot, path)).collect())
    })
}

/// Builds a `getAllChildrenNumber` call, which counts the descendants of a znode.
pub fn all_children_number(path: &str) -> Call<'_, i32, impl Encode> {
    path_only_call(Op::GET_ALL_CHILDREN_NUMBER, path, |body, _| {
        Ok(Reader::new(body).int("GetAllChildrenNumberResponse.totalNumber")?)
    })
}

/// Builds a `whoAmI` call, which lists the connection's authenticated identities.
pub fn who_am_i() -> Call<'static, Vec<(String, String)>, impl Encode> {
    let encode = |_: &mut Vec<u8>, _: &str, _: &str| ();
    Call::new(Op::WHO_AM_I, None, encode, |body, _| {
        let mut reader = Reader::new(body);
        let mut identities = Vec::new();
        for _ in 0..reader.count("WhoAmIResponse.clientInfo")?.unwrap_or(0) {
            let scheme = reader.string("ClientInfo.authScheme")?.into_owned();
            identities.push((scheme, reader.string("ClientInfo.user")?.into_owned()));
        }
        Ok(identities)
    })
}

/// Builds a `reconfig` call, which changes the membership of the ensemble.
pub fn reconfig<'a>(request: &'a ReconfigRequest<'a>) -> Call<'a, Data, impl Encode + 'a> {
    let encode = |out: &mut Vec<u8>, _: &str, _: &str| request.encode(out);
    Call::new(Op::RECONFIG, None, encode, decode_data)
}
