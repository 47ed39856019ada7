//! The C functions that add persistent watches, and check or remove existing watches.

use std::ffi::c_char;

use super::boundary::str_arg;
use super::call::{run_request, zkc_call_t};
use super::registry::zkc_client_t;
use super::result::zkc_result_t;
use crate::api::calls::{self, AddWatchMode, WatcherType};
use crate::error::{Error, Result};

/// Watches one znode's data and children, and stays active after it fires.
pub const ZKC_WATCH_PERSISTENT: i32 = 0;
/// Watches a znode and all of its descendants, and stays active after it fires.
pub const ZKC_WATCH_RECURSIVE: i32 = 1;

/// Selects the watches set by `zkc_children`.
pub const ZKC_WATCHES_CHILDREN: i32 = 1;
/// Selects the watches set by `zkc_get` and `zkc_exists`.
pub const ZKC_WATCHES_DATA: i32 = 2;
/// Selects watches of every kind.
pub const ZKC_WATCHES_ANY: i32 = 3;
/// Selects the watches added with `ZKC_WATCH_PERSISTENT`.
pub const ZKC_WATCHES_PERSISTENT: i32 = 4;
/// Selects the watches added with `ZKC_WATCH_RECURSIVE`.
pub const ZKC_WATCHES_RECURSIVE: i32 = 5;

/// Adds a persistent watch, whose callback you must set in `call`. Requires a server that is
/// compatible with ZooKeeper 3.6 or later.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_add_watch(
    client: *mut zkc_client_t,
    path: *const c_char,
    mode: i32,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_request(client, call, out, zkc_result_t::empty, |_, has_watcher| {
            if !has_watcher {
                return Err(Error::argument(
                    "call.watcher",
                    "a watcher is required to add a watch",
                ));
            }
            let mode = match mode {
                ZKC_WATCH_PERSISTENT => AddWatchMode::Persistent,
                ZKC_WATCH_RECURSIVE => AddWatchMode::PersistentRecursive,
                other => return Err(Error::argument("mode", format!("unknown value {other}"))),
            };
            Ok(calls::add_watch(str_arg("path", path)?, mode))
        })
    }
}

fn parse_watcher_type(kind: i32) -> Result<WatcherType> {
    Ok(match kind {
        ZKC_WATCHES_CHILDREN => WatcherType::Children,
        ZKC_WATCHES_DATA => WatcherType::Data,
        ZKC_WATCHES_ANY => WatcherType::Any,
        ZKC_WATCHES_PERSISTENT => WatcherType::Persistent,
        ZKC_WATCHES_RECURSIVE => WatcherType::PersistentRecursive,
        other => return Err(Error::argument("kind", format!("unknown value {other}"))),
    })
}

/// Removes all of your watches of the given kind (`ZKC_WATCHES_*`) on `path`. Their user data is
/// freed without calling the watchers. Returns `ZKC_NO_WATCHER` if you have no such watch.
///
/// Recipes keep their watches. While one of them watches the path, the server keeps your watch too,
/// and the client discards its events.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_remove_watches(
    client: *mut zkc_client_t,
    path: *const c_char,
    kind: i32,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_request(client, call, out, zkc_result_t::empty, |_, _| {
            Ok(calls::remove_watches(str_arg("path", path)?, parse_watcher_type(kind)?))
        })
    }
}

/// Checks whether the server has a watch of the given kind on `path` for this session. Returns
/// `ZKC_NO_WATCHER` if it does not.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_check_watches(
    client: *mut zkc_client_t,
    path: *const c_char,
    kind: i32,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_request(client, call, out, zkc_result_t::empty, |_, _| {
            Ok(calls::check_watches(str_arg("path", path)?, parse_watcher_type(kind)?))
        })
    }
}
