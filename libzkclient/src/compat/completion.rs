//! Delivers replies and watch events to the application.
//!
//! The I/O thread passes a reply to a blocking caller through a [`ReplyCell`]. For an asynchronous
//! call, it queues a [`CallbackJob`], which [`deliver`] runs on the callback thread or in the
//! application's event loop.

use std::ffi::{CString, c_char, c_int, c_void};
use std::hash::{Hash, Hasher};
use std::ptr::{null, null_mut};
use std::sync::{Arc, PoisonError};

use zk_wire::Reader;

use super::abi::*;
use super::memory;
use super::multi::{self, MultiOutputs};
use super::paths;
use crate::runtime::sync::{Condvar, Mutex};

/// A slot through which the I/O thread passes a reply to a blocked caller.
#[derive(Debug, Default)]
pub struct ReplyCell {
    reply: Mutex<Option<(c_int, Vec<u8>)>>,
    ready: Condvar,
}

impl ReplyCell {
    /// Stores a reply's result code and body, and wakes the caller.
    pub fn set(&self, rc: c_int, body: &[u8]) {
        let mut reply = self.reply.lock().unwrap_or_else(PoisonError::into_inner);
        *reply = Some((rc, body.to_vec()));
        self.ready.notify_one();
    }

    /// Blocks until a reply arrives, and removes it from the slot.
    pub fn wait(&self) -> (c_int, Vec<u8>) {
        let mut reply = self.reply.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(reply) = reply.take() {
                return reply;
            }
            reply = self.ready.wait(reply).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// A completion callback, tagged with its C signature.
#[derive(Debug)]
pub enum CompletionFn {
    Void(VoidFn),
    Stat(StatFn),
    Data(DataFn),
    Strings(StringsFn),
    StringsStat(StringsStatFn),
    String(StringFn),
    StringStat(StringStatFn),
    Acl(AclFn),
    /// The callback of a multi, along with the buffers that receive the individual results.
    Multi(VoidFn, MultiOutputs),
}

/// A completion callback and the user data to pass to it.
#[derive(Debug)]
pub struct CompletionCallback {
    pub function: CompletionFn,
    pub data: *const c_void,
}

// SAFETY: the application owns the pointer. The library only passes it back, on the callback
// thread.
unsafe impl Send for CompletionCallback {}

/// The way in which a result reaches the caller, which either blocks or provides a callback.
#[derive(Debug)]
pub enum ReplyRecipient {
    Blocking(Arc<ReplyCell>),
    Callback(CompletionCallback),
}

/// A selection of watches to remove from the client.
#[derive(Debug)]
pub struct WatchSelector {
    /// The kind of watch, as a `ZooWatcherType` value.
    pub kind: c_int,
    /// The watched path, including the chroot.
    pub path: String,
    /// The watcher to remove, or `None` to remove all watchers.
    pub watcher: Option<WatcherCallback>,
}

/// The actions to take when a request completes.
#[derive(Debug)]
pub struct CompletionActions {
    pub completion: ReplyRecipient,
    /// The watches to remove on success.
    pub unwatch: Option<Box<WatchSelector>>,
}

/// A watcher callback and its context. Two watchers are equal if both pointers are equal.
#[derive(Clone, Copy, Debug)]
pub struct WatcherCallback {
    pub function: WatcherFn,
    pub context: *mut c_void,
}

// SAFETY: the application owns the context. The library only passes it back, on the callback
// thread.
unsafe impl Send for WatcherCallback {}

impl PartialEq for WatcherCallback {
    fn eq(&self, other: &WatcherCallback) -> bool {
        std::ptr::fn_addr_eq(self.function, other.function) && self.context == other.context
    }
}

impl Eq for WatcherCallback {}

impl Hash for WatcherCallback {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.function as usize).hash(state);
        self.context.hash(state);
    }
}

/// A callback invocation that is waiting to run.
#[derive(Debug)]
pub enum CallbackJob {
    /// The result of a request, to be passed to its completion.
    Completion {
        call: CompletionCallback,
        rc: c_int,
        /// The reply body. It is empty if the request failed, unless the request was a multi.
        body: Vec<u8>,
    },
    /// An event to be passed to one or more watchers.
    Event {
        /// The event type, as a `ZOO_*_EVENT` value.
        kind: c_int,
        /// The connection state, as a `ZOO_*_STATE` value.
        state: c_int,
        /// The path relative to the chroot, or an empty string for a session event.
        path: CString,
        /// The watchers to call, in this order.
        watchers: Vec<WatcherCallback>,
    },
}

/// Invokes the application's callbacks for `job`.
pub fn deliver(handle: *const ZHandle, chroot: &[u8], job: CallbackJob) {
    match job {
        CallbackJob::Event { kind, state, path, watchers } => {
            for watcher in watchers {
                (watcher.function)(handle, kind, state, path.as_ptr(), watcher.context);
            }
        }
        CallbackJob::Completion { call, rc, body } => complete(chroot, call, rc, &body),
    }
}

fn complete(chroot: &[u8], call: CompletionCallback, rc: c_int, body: &[u8]) {
    let data = call.data;
    let mut reader = Reader::new(body);
    match call.function {
        CompletionFn::Void(function) => function(rc, data),
        CompletionFn::Multi(function, multi) => {
            function(multi::finish(&multi, chroot, rc, body), data)
        }
        CompletionFn::Stat(function) => match decode_reply(rc, || memory::decode_stat(&mut reader))
        {
            Ok(stat) => function(rc, &stat, data),
            Err(rc) => function(rc, null(), data),
        },
        CompletionFn::Data(function) => {
            match decode_reply(rc, || decode_data_and_stat(&mut reader)) {
                Ok((Some(value), stat)) => {
                    let pointer = value.as_ptr().cast::<c_char>();
                    function(rc, pointer, value.len() as c_int, &stat, data);
                }
                Ok((None, stat)) => function(rc, null(), -1, &stat, data),
                Err(rc) => function(rc, null(), 0, null(), data),
            }
        }
        CompletionFn::String(function) => {
            match decode_reply(rc, || paths::decode(chroot, &mut reader)) {
                Ok(path) => function(rc, path.as_ptr(), data),
                Err(rc) => function(rc, null(), data),
            }
        }
        CompletionFn::StringStat(function) => {
            let decoded = decode_reply(rc, || {
                Some((paths::decode(chroot, &mut reader)?, memory::decode_stat(&mut reader)?))
            });
            match decoded {
                Ok((path, stat)) => function(rc, path.as_ptr(), &stat, data),
                Err(rc) => function(rc, null(), null(), data),
            }
        }
        CompletionFn::Strings(function) => {
            match decode_reply(rc, || memory::decode_string_vector(&mut reader)) {
                Ok(mut strings) => {
                    function(rc, &strings, data);
                    memory::free_strings(&mut strings);
                }
                Err(rc) => function(rc, null(), data),
            }
        }
        CompletionFn::StringsStat(function) => {
            match decode_reply(rc, || memory::decode_string_vector(&mut reader)) {
                Ok(mut strings) => {
                    match memory::decode_stat(&mut reader) {
                        Some(stat) => function(rc, &strings, &stat, data),
                        None => function(rc::MARSHALLING_ERROR, null(), null(), data),
                    }
                    memory::free_strings(&mut strings);
                }
                Err(rc) => function(rc, null(), null(), data),
            }
        }
        CompletionFn::Acl(function) => {
            match decode_reply(rc, || memory::decode_acl_vector(&mut reader)) {
                Ok(mut acl) => {
                    match memory::decode_stat(&mut reader) {
                        Some(mut stat) => function(rc, &mut acl, &mut stat, data),
                        None => function(rc::MARSHALLING_ERROR, null_mut(), null_mut(), data),
                    }
                    memory::free_acl(&mut acl);
                }
                Err(rc) => function(rc, null_mut(), null_mut(), data),
            }
        }
    }
}

/// Decodes a successful reply with `read`. Fails with `rc` if the request failed, and with
/// `ZMARSHALLINGERROR` if the reply is malformed.
pub fn decode_reply<T>(rc: c_int, read: impl FnOnce() -> Option<T>) -> Result<T, c_int> {
    match rc {
        rc::OK => read().ok_or(rc::MARSHALLING_ERROR),
        rc => Err(rc),
    }
}

/// Decodes the body of a `getData` reply.
pub fn decode_data_and_stat<'a>(reader: &mut Reader<'a>) -> Option<(Option<&'a [u8]>, Stat)> {
    Some((reader.buffer("data").ok()?, memory::decode_stat(reader)?))
}
