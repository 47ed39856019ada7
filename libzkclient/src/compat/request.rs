//! Builds requests from C arguments, and sends them.
//!
//! All arguments are checked and copied before a call returns; an invalid request is never sent.

use std::ffi::{c_char, c_int, c_void};
use std::sync::Arc;

use zk_wire::{Op, Writer};

use super::abi::{AclVector, WatcherFn, ZooOp, ZooOpResult, rc};
use super::completion::{
    CompletionActions, CompletionCallback, CompletionFn, ReplyCell, ReplyRecipient, WatchSelector,
    WatcherCallback,
};
use super::log;
use super::memory;
use super::multi::{self, MultiOutputs, is_sequential};
use super::paths;
use super::zoo::CompatClient;
use crate::error::Error;
use crate::session::{RequestOptions, WatchWish};

/// The maximum time to live, which must fit in 40 bits of the znode's `ephemeralOwner` field.
const TTL_MS_MAX: i64 = 0xff_ffff_ffff;

/// The znode that holds the ensemble's configuration. The chroot does not apply to it.
const CONFIG_PATH: &[u8] = b"/zookeeper/config";

/// An encoded request that is ready to be sent.
pub struct EncodedRequest {
    op: Op,
    body: Vec<u8>,
    watch: Option<Box<(WatchWish, String, WatcherCallback)>>,
    unwatch: Option<Box<WatchSelector>>,
}

/// An encoded request, or the error code to return to the C caller.
pub type EncodeResult = Result<EncodedRequest, c_int>;

impl EncodedRequest {
    fn new(op: Op, body: Vec<u8>) -> EncodedRequest {
        EncodedRequest { op, body, watch: None, unwatch: None }
    }

    fn of_path(op: Op, path: &[u8]) -> EncodedRequest {
        let mut body = Vec::with_capacity(path.len() + 16);
        body.put_buffer(Some(path));
        EncodedRequest::new(op, body)
    }

    /// Sends the request without waiting. The completion callback receives the reply.
    pub fn send_async(
        self,
        zoo: &CompatClient,
        function: CompletionFn,
        data: *const c_void,
    ) -> c_int {
        let recipient = ReplyRecipient::Callback(CompletionCallback { function, data });
        self.send(zoo, recipient).err().unwrap_or(rc::OK)
    }

    /// Sends the request and blocks until the reply arrives. Returns its result code and body.
    pub fn send_and_wait(self, zoo: &CompatClient) -> (c_int, Vec<u8>) {
        thread_local! {
            static SLOT: Arc<ReplyCell> = Arc::default();
        }
        // A thread waits for only one reply at a time, so it can reuse its slot. If the thread is
        // exiting, the slot may already have been destroyed.
        let slot = SLOT.try_with(Arc::clone).unwrap_or_default();
        if let Err(rc) = self.send(zoo, ReplyRecipient::Blocking(slot.clone())) {
            return (rc, Vec::new());
        }
        if zoo.in_callback() {
            // Requests made in callbacks are buffered until the callbacks return, so flush before
            // waiting.
            zoo.core().flush();
        }
        slot.wait()
    }

    fn send(self, zoo: &CompatClient, completion: ReplyRecipient) -> Result<(), c_int> {
        if zoo.is_foreign() {
            return Err(rc::INVALID_STATE);
        }

        let done = CompletionActions { completion, unwatch: self.unwatch };
        let options = RequestOptions { watch: self.watch, ..RequestOptions::default() };
        let body = self.body;
        if log::enabled(log::DEBUG) {
            let text = format!("Sending a request of {} bytes", body.len());
            log::message(zoo.log(), log::DEBUG, line!(), c_function_name(self.op), &text);
        }

        match zoo.core().submit(self.op, |out| out.extend_from_slice(&body), options, done) {
            Ok(_) => Ok(()),
            Err((Error::SessionExpired | Error::AuthFailed, _)) => Err(rc::INVALID_STATE),
            Err(_) => Err(rc::MARSHALLING_ERROR),
        }
    }
}

/// Returns the name of the function that sends `op` in ZooKeeper's C client. Applications search
/// the log for these names.
fn c_function_name(op: Op) -> &'static str {
    match op {
        Op::CREATE | Op::CREATE_CONTAINER => "zoo_acreate",
        Op::CREATE2 => "zoo_acreate2",
        Op::CREATE_TTL => "zoo_acreate_ttl",
        Op::DELETE => "zoo_adelete",
        Op::EXISTS => "zoo_awexists",
        Op::GET_DATA => "zoo_awget",
        Op::SET_DATA => "zoo_aset",
        Op::GET_CHILDREN => "zoo_awget_children_",
        Op::GET_CHILDREN2 => "zoo_awget_children2_",
        Op::GET_ACL => "zoo_aget_acl",
        Op::SET_ACL => "zoo_aset_acl",
        Op::SYNC => "zoo_async",
        Op::MULTI => "zoo_amulti",
        Op::RECONFIG => "zoo_areconfig",
        _ => "aremove_watches",
    }
}

/// Pairs a watcher callback with its context, or returns `None` if the callback is NULL.
pub fn watcher(function: Option<WatcherFn>, context: *mut c_void) -> Option<WatcherCallback> {
    function.map(|function| WatcherCallback { function, context })
}

/// Returns the handle's default watcher if the call's `watch` flag is set.
pub fn default_watcher(zoo: &CompatClient, watch: c_int) -> Option<WatcherCallback> {
    if watch == 0 { None } else { Some(zoo.default_watcher()) }
}

/// The arguments that all variants of `zoo_create` share.
pub struct CreateArgs {
    pub path: *const c_char,
    pub value: *const c_char,
    /// The size of `value` in bytes. A size of -1 means null data.
    pub length: c_int,
    pub acl: *const AclVector,
    /// The create mode, such as `ZOO_EPHEMERAL`.
    pub mode: c_int,
    /// The time to live in milliseconds, or -1 if the mode has no TTL.
    pub ttl: i64,
    /// Whether the caller also wants the new znode's stat.
    pub wants_stat: bool,
}

/// Builds a `create`, `create2`, `createContainer` or `createTTL` request, depending on the
/// arguments.
pub fn create(zoo: &CompatClient, create: &CreateArgs) -> EncodeResult {
    let has_ttl = matches!(create.mode, 5 | 6);
    let is_ttl_valid =
        if has_ttl { (1..=TTL_MS_MAX).contains(&create.ttl) } else { create.ttl == -1 };
    if !is_ttl_valid {
        return Err(rc::BAD_ARGUMENTS);
    }

    let path = memory::c_str(create.path);
    let path = paths::server_path(zoo.chroot(), path, is_sequential(create.mode))?;
    let op = match create.mode {
        4 => Op::CREATE_CONTAINER,
        5 | 6 => Op::CREATE_TTL,
        _ if create.wants_stat => Op::CREATE2,
        _ => Op::CREATE,
    };

    let mut request = EncodedRequest::of_path(op, &path);
    request.body.put_buffer(memory::bytes(create.value, create.length));
    memory::encode_acl(create.acl, &mut request.body);
    request.body.put_int(create.mode);
    if has_ttl {
        request.body.put_long(create.ttl);
    }
    Ok(request)
}

/// Builds a request whose body is a path.
pub fn with_path(zoo: &CompatClient, op: Op, path: *const c_char) -> EncodeResult {
    Ok(EncodedRequest::of_path(op, &paths::server_path(zoo.chroot(), memory::c_str(path), false)?))
}

/// Builds a request whose body is a path followed by an integer.
pub fn with_path_and_int(
    zoo: &CompatClient,
    op: Op,
    path: *const c_char,
    number: c_int,
) -> EncodeResult {
    let mut request = with_path(zoo, op, path)?;
    request.body.put_int(number);
    Ok(request)
}

/// Builds a read request, which sets a watch if `watcher` is given.
pub fn read(
    zoo: &CompatClient,
    op: Op,
    path: *const c_char,
    watcher: Option<WatcherCallback>,
) -> EncodeResult {
    let path = paths::server_path(zoo.chroot(), memory::c_str(path), false)?;
    Ok(read_request(op, &path, watcher))
}

/// Builds a `getData` request for the ensemble's configuration.
pub fn get_config(watcher: Option<WatcherCallback>) -> EncodeResult {
    Ok(read_request(Op::GET_DATA, CONFIG_PATH, watcher))
}

fn read_request(op: Op, path: &[u8], watcher: Option<WatcherCallback>) -> EncodedRequest {
    let mut request = EncodedRequest::of_path(op, path);
    request.body.put_boolean(watcher.is_some());
    let text = || String::from_utf8_lossy(path).into_owned();
    request.watch = watcher.map(|watcher| Box::new((WatchWish::of_read(op), text(), watcher)));
    request
}

pub fn set_data(
    zoo: &CompatClient,
    path: *const c_char,
    value: (*const c_char, c_int),
    version: c_int,
) -> EncodeResult {
    let mut request = with_path(zoo, Op::SET_DATA, path)?;
    request.body.put_buffer(memory::bytes(value.0, value.1));
    request.body.put_int(version);
    Ok(request)
}

pub fn set_acl(
    zoo: &CompatClient,
    path: *const c_char,
    version: c_int,
    acl: *const AclVector,
) -> EncodeResult {
    let mut request = with_path(zoo, Op::SET_ACL, path)?;
    memory::encode_acl(acl, &mut request.body);
    request.body.put_int(version);
    Ok(request)
}

pub fn reconfig(
    joining: *const c_char,
    leaving: *const c_char,
    members: *const c_char,
    version: i64,
) -> EncodeResult {
    let mut body = Vec::new();
    for text in [joining, leaving, members] {
        body.put_buffer(memory::c_str(text));
    }
    body.put_long(version);
    Ok(EncodedRequest::new(Op::RECONFIG, body))
}

/// Builds a `multi` request, and returns it with the buffers that will receive its results.
pub fn multi(
    zoo: &CompatClient,
    count: c_int,
    ops: *const ZooOp,
    results: *mut ZooOpResult,
) -> Result<(EncodedRequest, MultiOutputs), c_int> {
    let ops = memory::array(ops, count).ok_or(rc::BAD_ARGUMENTS)?;
    let mut body = Vec::new();
    let multi = multi::encode(zoo.chroot(), ops, results, &mut body)?;
    Ok((EncodedRequest::new(Op::MULTI, body), multi))
}

/// The arguments that all variants of `zoo_remove_watches` share.
pub struct RemoveWatchesArgs {
    pub path: *const c_char,
    /// The kind of watch, as a `ZooWatcherType` value.
    pub kind: c_int,
    pub watcher: Option<WatcherCallback>,
    /// Whether to remove every watcher on the path instead of only `watcher`.
    pub all: bool,
    /// Whether to remove the watches from the client only, without contacting the server.
    pub local: bool,
}

/// Builds a `checkWatches` or `removeWatches` request. A local removal takes effect immediately and
/// returns `None`.
pub fn remove_watches(
    zoo: &CompatClient,
    removal: &RemoveWatchesArgs,
) -> Result<Option<EncodedRequest>, c_int> {
    if !(1..=3).contains(&removal.kind) {
        return Err(rc::BAD_ARGUMENTS);
    }
    if zoo.is_foreign() {
        return Err(rc::INVALID_STATE);
    }

    let path = paths::server_path(zoo.chroot(), memory::c_str(removal.path), false)?;
    let text = String::from_utf8_lossy(&path).into_owned();
    let watcher = if removal.all { None } else { removal.watcher };
    let unwatch = WatchSelector { kind: removal.kind, path: text, watcher };
    // Without a watcher, only the server knows whether there is a watch.
    if watcher.is_some() && !zoo.has_watch(&unwatch) {
        return Err(rc::NO_WATCHER);
    }
    if removal.local {
        zoo.forget(&unwatch);
        return Ok(None);
    }

    let op = if removal.all { Op::REMOVE_WATCHES } else { Op::CHECK_WATCHES };
    let mut request = EncodedRequest::of_path(op, &path);
    request.body.put_int(removal.kind);
    request.unwatch = Some(Box::new(unwatch));
    Ok(Some(request))
}
