//! Every operation of the protocol, as a [`Call`] value and as a blocking method of [`Client`].
//! Transactions are in [`crate::api::multi`].

use zk_wire::acl::Acl;
use zk_wire::request::{
    ReconfigRequest, encode_create, encode_path, encode_path_int, encode_path_watch,
    encode_set_acl, encode_set_data, flags,
};
use zk_wire::{Op, Reader, Stat, Writer};

use crate::api::call::{Call, Encode, strip};
use crate::api::client::{Client, Done, Watcher};
use crate::error::{Error, Result};
use crate::session::watches::WatchKind;
use crate::session::{Extra, Session, WatchWish};

/// A call about one path.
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
        wish: None,
        watches: false,
    }
}

/// The type of a new znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Stays until deleted.
    Persistent,
    /// Deleted when the session ends.
    Ephemeral,
    /// Persistent, with a sequence number appended to the name.
    PersistentSequential,
    /// Ephemeral, with a sequence number appended to the name.
    EphemeralSequential,
    /// Deleted after its last child is deleted.
    Container,
    /// Deleted after this many ms without a change, if it has no children.
    Ttl(i64),
    /// Like `Ttl`, with a sequence number appended to the name.
    TtlSequential(i64),
}

impl Mode {
    /// Whether the server appends a sequence number to the name.
    pub fn is_sequential(self) -> bool {
        use Mode::{EphemeralSequential, PersistentSequential, TtlSequential};
        matches!(self, PersistentSequential | EphemeralSequential | TtlSequential(_))
    }

    /// Operation, flags and TTL in ms, as sent to the server.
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

/// Which watches `check_watches` and `remove_watches` mean (`Watcher.WatcherType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum WatcherType {
    /// Set by `children`.
    Children = 1,
    /// Set by `get` and `exists`.
    Data = 2,
    /// Any.
    Any = 3,
    /// Set by `add_watch` with [`AddWatchMode::Persistent`].
    Persistent = 4,
    /// Set by `add_watch` with [`AddWatchMode::PersistentRecursive`].
    PersistentRecursive = 5,
}

impl WatcherType {
    /// The tables that hold such watches.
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
    /// Stays after it fired; data and children of one znode.
    Persistent = 0,
    /// Stays after it fired; the znode and everything below.
    PersistentRecursive = 1,
}

impl AddWatchMode {
    fn wish(self) -> WatchWish {
        match self {
            AddWatchMode::Persistent => WatchWish::Persistent,
            AddWatchMode::PersistentRecursive => WatchWish::Recursive,
        }
    }

    /// The type by which such watches are removed.
    pub fn watcher_type(self) -> WatcherType {
        match self {
            AddWatchMode::Persistent => WatcherType::Persistent,
            AddWatchMode::PersistentRecursive => WatcherType::PersistentRecursive,
        }
    }
}

/// Data and stat of a znode. Null data is `None`.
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
    call.wish = Some(wish);
    call.watches = watch;
    call
}

/// create2, createContainer or createTTL: the path with its number, and the stat.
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

/// The original create, whose reply has no stat.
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

/// restoreZnode: creates a znode with this version of its data, and with `counter` as the sequence
/// number of its next child. The mode is neither ephemeral nor sequential.
///
/// Apache's servers answer UNIMPLEMENTED and close the connection. A member under an Apache leader gives
/// the same answer.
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

/// delete.
pub fn delete(path: &str, version: i32) -> Call<'_, (), impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, version);
    path_call(Op::DELETE, path, encode, decode_empty)
}

/// exists.
pub fn exists(path: &str, watch: bool) -> Call<'_, Stat, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    with_watch(path_call(Op::EXISTS, path, encode, decode_stat), WatchWish::DataOrExist, watch)
}

/// getData.
pub fn get(path: &str, watch: bool) -> Call<'_, Data, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    with_watch(path_call(Op::GET_DATA, path, encode, decode_data), WatchWish::Data, watch)
}

/// getData of /zookeeper/config, which ignores the chroot.
pub fn get_config(watch: bool) -> Call<'static, Data, impl Encode> {
    let mut call = get("/zookeeper/config", watch);
    call.absolute = true;
    call
}

/// setData.
pub fn set<'a>(
    path: &'a str,
    data: Option<&'a [u8]>,
    version: i32,
) -> Call<'a, Stat, impl Encode + 'a> {
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_set_data(out, path, data, version);
    path_call(Op::SET_DATA, path, encode, decode_stat)
}

/// getACL.
pub fn get_acl(path: &str) -> Call<'_, (Vec<Acl>, Stat), impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::GET_ACL, path, encode, |body, _| {
        let mut reader = Reader::new(body);
        let acl = Acl::decode_some(&mut reader)?;
        Ok((acl, Stat::decode(&mut reader)?))
    })
}

/// setACL.
pub fn set_acl<'a>(
    path: &'a str,
    acl: &'a [Acl],
    version: i32,
) -> Call<'a, Stat, impl Encode + 'a> {
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_set_acl(out, path, acl, version);
    path_call(Op::SET_ACL, path, encode, decode_stat)
}

/// getChildren.
pub fn children(path: &str, watch: bool) -> Call<'_, Vec<String>, impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    let decode = |body: &[u8], _: &str| decode_names(&mut Reader::new(body));
    with_watch(path_call(Op::GET_CHILDREN, path, encode, decode), WatchWish::Children, watch)
}

/// getChildren2.
pub fn children2(path: &str, watch: bool) -> Call<'_, (Vec<String>, Stat), impl Encode> {
    let encode = move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_watch(out, path, watch);
    let call = path_call(Op::GET_CHILDREN2, path, encode, |body, _| {
        let mut reader = Reader::new(body);
        let names = decode_names(&mut reader)?;
        Ok((names, Stat::decode(&mut reader)?))
    });
    with_watch(call, WatchWish::Children, watch)
}

/// sync.
pub fn sync(path: &str) -> Call<'_, (), impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::SYNC, path, encode, decode_empty)
}

/// addWatch.
pub fn add_watch(path: &str, mode: AddWatchMode) -> Call<'_, (), impl Encode> {
    let wire_value = mode as i32;
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, wire_value);
    with_watch(path_call(Op::ADD_WATCH, path, encode, decode_empty), mode.wish(), true)
}

/// removeWatches, on the server only; [`Client::remove_watches`] also removes the local watchers.
pub fn remove_watches(path: &str, kind: WatcherType) -> Call<'_, (), impl Encode> {
    let wire_value = kind as i32;
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, wire_value);
    path_call(Op::REMOVE_WATCHES, path, encode, decode_empty)
}

/// checkWatches.
pub fn check_watches(path: &str, kind: WatcherType) -> Call<'_, (), impl Encode> {
    let wire_value = kind as i32;
    let encode =
        move |out: &mut Vec<u8>, path: &str, _: &str| encode_path_int(out, path, wire_value);
    path_call(Op::CHECK_WATCHES, path, encode, decode_empty)
}

/// getEphemerals.
pub fn ephemerals(prefix: &str) -> Call<'_, Vec<String>, impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::GET_EPHEMERALS, prefix, encode, |body, chroot| {
        let paths = decode_names(&mut Reader::new(body))?;
        Ok(paths.into_iter().map(|path| strip(chroot, path)).collect())
    })
}

/// getAllChildrenNumber.
pub fn all_children_number(path: &str) -> Call<'_, i32, impl Encode> {
    let encode = |out: &mut Vec<u8>, path: &str, _: &str| encode_path(out, path);
    path_call(Op::GET_ALL_CHILDREN_NUMBER, path, encode, |body, _| {
        Ok(Reader::new(body).int("GetAllChildrenNumberResponse.totalNumber")?)
    })
}

/// whoAmI.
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

/// reconfig.
pub fn reconfig<'a>(request: &'a ReconfigRequest<'a>) -> Call<'a, Data, impl Encode + 'a> {
    let encode = |out: &mut Vec<u8>, _: &str, _: &str| request.encode(out);
    let mut call = path_call(Op::RECONFIG, "/", encode, decode_data);
    call.path = None;
    call
}

/// Removes a watcher of a persistent watch. Returns whether the server's watch is needed no more,
/// or `None` if the watcher was not registered.
fn remove_local_watcher(
    session: &mut Session<Done, Watcher>,
    server_path: &str,
    mode: AddWatchMode,
    watcher: &Watcher,
) -> Option<bool> {
    let kind = mode.watcher_type().tables()[0];
    if !session.watches_mut().forget(kind, server_path, Some(watcher)) {
        return None;
    }

    // If an `addWatch` is still in flight, a removal would also delete that new watch.
    let is_in_use = session.watches().holds(kind, server_path, None)
        || session.awaits_watch(mode.wish(), server_path);
    Some(!is_in_use)
}

impl Client {
    /// Creates a znode with the open ACL; returns its path, including any sequence number.
    pub fn create(&self, path: &str, data: &[u8], mode: Mode) -> Result<(String, Stat)> {
        self.create_with(path, Some(data), &Acl::open(), mode)
    }

    /// Creates a znode with null data or an ACL of its own.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// use zkclient::{Acl, Mode, perms};
    ///
    /// client.auth("digest", b"ann:secret")?;
    /// // The scheme `auth` means the identities of this session.
    /// let acl = [Acl::new(perms::ALL, "auth", ""), Acl::new(perms::READ, "world", "anyone")];
    /// client.create_with("/notice", Some(b"only ann writes"), &acl, Mode::Persistent)?;
    /// assert_eq!(client.get_acl("/notice")?.0[0].id.scheme(), "digest");
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    pub fn create_with(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
    ) -> Result<(String, Stat)> {
        self.run(create(path, data, acl, mode))
    }

    /// Creates a znode by the original operation, whose reply has no stat.
    pub fn create1(&self, path: &str, data: &[u8], mode: Mode) -> Result<String> {
        self.run(create1(path, Some(data), &Acl::open(), mode))
    }

    /// Deletes a znode without children; [`ANY_VERSION`](crate::ANY_VERSION) matches any.
    pub fn delete(&self, path: &str, version: i32) -> Result<()> {
        self.run(delete(path, version))
    }

    /// The stat of a znode, or NONODE. `watch` sets a watch for the client's default watcher, even
    /// if the znode does not exist.
    pub fn exists(&self, path: &str, watch: bool) -> Result<Stat> {
        self.run(exists(path, watch))
    }

    /// Like `exists`, with a watcher that is called once.
    pub fn exists_w(&self, path: &str, watcher: Watcher) -> Result<Stat> {
        self.run_watching(exists(path, true), Some(watcher))
    }

    /// Data and stat of a znode.
    pub fn get(&self, path: &str, watch: bool) -> Result<Data> {
        self.run(get(path, watch))
    }

    /// Like `get`, with a watcher that is called once.
    pub fn get_w(&self, path: &str, watcher: Watcher) -> Result<Data> {
        self.run_watching(get(path, true), Some(watcher))
    }

    /// The members of the ensemble, as `/zookeeper/config` holds them.
    pub fn get_config(&self, watch: bool) -> Result<Data> {
        self.run(get_config(watch))
    }

    /// Sets the data; `None` is null data, [`ANY_VERSION`](crate::ANY_VERSION) matches any.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// use zkclient::{Code, Mode, NO_WATCH};
    ///
    /// client.create("/color", b"red", Mode::Persistent)?;
    /// let (_, stat) = client.get("/color", NO_WATCH)?;
    /// client.set("/color", Some(b"blue"), stat.version)?;
    /// let late = client.set("/color", Some(b"green"), stat.version);
    /// assert_eq!(late.unwrap_err().code(), Code::BAD_VERSION);
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    pub fn set(&self, path: &str, data: Option<&[u8]>, version: i32) -> Result<Stat> {
        self.run(set(path, data, version))
    }

    /// ACL and stat of a znode.
    pub fn get_acl(&self, path: &str) -> Result<(Vec<Acl>, Stat)> {
        self.run(get_acl(path))
    }

    /// Sets the ACL; `version` is that of the ACL, -1 matches any.
    pub fn set_acl(&self, path: &str, acl: &[Acl], version: i32) -> Result<Stat> {
        self.run(set_acl(path, acl, version))
    }

    /// Names of the children, in no order.
    pub fn children(&self, path: &str, watch: bool) -> Result<Vec<String>> {
        self.run(children(path, watch))
    }

    /// Like `children`, with a watcher that is called once.
    pub fn children_w(&self, path: &str, watcher: Watcher) -> Result<Vec<String>> {
        self.run_watching(children(path, true), Some(watcher))
    }

    /// Names of the children, in no order, and the stat.
    pub fn children2(&self, path: &str, watch: bool) -> Result<(Vec<String>, Stat)> {
        self.run(children2(path, watch))
    }

    /// Waits until this server has everything that the leader had at the time of the call.
    pub fn sync(&self, path: &str) -> Result<()> {
        self.run(sync(path))
    }

    /// Sets a persistent watch for the client's default watcher.
    pub fn add_watch(&self, path: &str, mode: AddWatchMode) -> Result<()> {
        self.run(add_watch(path, mode))
    }

    /// Sets a persistent watch with its own watcher. Adding the same watcher twice has no effect.
    pub fn watch(&self, path: &str, mode: AddWatchMode, watcher: Watcher) -> Result<()> {
        self.run_watching(add_watch(path, mode), Some(watcher))
    }

    /// Removes a watcher of a persistent watch, and the watch on the server if it was the last on
    /// this path. Fails with NOWATCHER if the watcher is not registered.
    pub fn unwatch(&self, path: &str, mode: AddWatchMode, watcher: &Watcher) -> Result<()> {
        let server_path = self.full(path, false)?;
        match self
            .handle()
            .change(|_, session| remove_local_watcher(session, &server_path, mode, watcher))
        {
            None => Err(Error::Server(zk_wire::Code::NO_WATCHER)),
            Some(false) => Ok(()),
            Some(true) => self.run(remove_watches(path, mode.watcher_type())),
        }
    }

    /// Like `unwatch`, without waiting: the watcher gets no more events, and the server is informed
    /// in the background.
    pub(crate) fn unwatch_later(&self, path: &str, mode: AddWatchMode, watcher: &Watcher) {
        let (Ok(()), Ok(path)) = (self.same_process(), self.full(path, false)) else { return };
        // One lock covers both steps, so that no addWatch of another thread comes between them.
        self.handle().change(|now_ms, session| {
            if remove_local_watcher(session, &path, mode, watcher) == Some(true) {
                let number = mode.watcher_type() as i32;
                let body = |out: &mut Vec<u8>| encode_path_int(out, &path, number);
                let done = Done::Then(Box::new(|_| ()));
                // If this fails the server keeps the watch, and its events reach nobody.
                let _ = session.submit(now_ms, Op::REMOVE_WATCHES, body, Extra::default(), done);
            }
        });
    }

    /// Removes all watchers of a kind from a path, here and on the server; the error is NOWATCHER
    /// when the server has none.
    pub fn remove_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        self.run(remove_watches(path, kind))?;
        self.forget_watches(path, kind)
    }

    /// Removes all watchers of a kind on a path, locally only: they get no more events.
    pub(crate) fn forget_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        let server_path = self.full(path, false)?.into_owned();
        self.handle().change(|_, session| {
            for table in kind.tables() {
                session.watches_mut().forget(*table, &server_path, None);
            }
        });
        Ok(())
    }

    /// Whether the server has such a watch of this session; the error is NOWATCHER when not.
    pub fn check_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        self.run(check_watches(path, kind))
    }

    /// Paths of this session's ephemerals that begin with `prefix`, in no order.
    pub fn ephemerals(&self, prefix: &str) -> Result<Vec<String>> {
        self.run(ephemerals(prefix))
    }

    /// Number of all znodes below a path.
    pub fn all_children_number(&self, path: &str) -> Result<i32> {
        self.run(all_children_number(path))
    }

    /// Scheme and user of each identity of this connection.
    pub fn who_am_i(&self) -> Result<Vec<(String, String)>> {
        self.run(who_am_i())
    }

    /// Changes the members of an ensemble; returns the new configuration.
    pub fn reconfig(&self, request: &ReconfigRequest<'_>) -> Result<Data> {
        self.run(reconfig(request))
    }
}
