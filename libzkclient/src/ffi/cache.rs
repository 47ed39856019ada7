//! The C functions for caches.

use std::ffi::{c_char, c_void};
use std::sync::Arc;
use std::time::Duration;

use super::boundary::{UserData, ffi_guard, str_arg};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_NOTHING};
use super::failure::{record_error, record_message};
use super::objects::{free_object, name_failure, parse_wait, return_object, wait_result_code};
use super::registry::zkc_client_t;
use super::result::zkc_result_t;
use super::status::{
    StatusReport, ZKC_CURRENT, ZKC_FAILED, ZKC_STALE, return_status, zkc_status_fn, zkc_status_t,
};
use super::types::{ZKC_EVENT_CHANGED, ZKC_EVENT_DELETED, ZKC_EVENT_SESSION, zkc_drop_fn};
use crate::api::recipes::{Cache, CacheEvent, CacheStatus};
use crate::error::{Error, Result};

/// An in-memory copy of a subtree, which any thread may read.
pub struct zkc_cache_t(Cache);

/// A callback for cache updates, which runs on the same thread as watchers. It receives
/// `ZKC_EVENT_CHANGED` or `ZKC_EVENT_DELETED` with the znode's path, or `ZKC_EVENT_SESSION` with an
/// empty path once the entire subtree has been loaded.
pub type zkc_cache_fn =
    Option<unsafe extern "C" fn(kind: i32, path: *const c_char, user_data: *mut c_void)>;

/// Starts caching the subtree at `path`. `told` is an optional callback for updates. `drop` frees
/// `user_data` when the cache is destroyed, or immediately if this call fails.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_open(
    client: *mut zkc_client_t,
    path: *const c_char,
    told: zkc_cache_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
    out: *mut *mut zkc_cache_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        let data = UserData::new(user_data, drop);
        let code = return_object(client, out, |client| {
            let path = str_arg("path", path)?;
            let listener = move |event: &CacheEvent| deliver_event(event, told, &data);
            Ok(Some(zkc_cache_t(Cache::with_listener(client, path, listener)?)))
        });
        name_failure(code, "addWatch", path)
    }
}

/// Starts caching a subtree like `zkc_cache_open`, but returns without waiting for a server.
///
/// `on_status` is an optional callback that receives `ZKC_CURRENT`, `ZKC_STALE` or `ZKC_FAILED`.
/// Both callbacks get `user_data`. Without `ZKC_OPEN_LOOP`, they can run before this call returns.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_start(
    client: *mut zkc_client_t,
    path: *const c_char,
    on_event: zkc_cache_fn,
    on_status: zkc_status_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
    out: *mut *mut zkc_cache_t,
) -> i32 {
    let event_data = Arc::new(UserData::new(user_data, drop));
    let status_data = event_data.clone();
    let listener = move |event: &CacheEvent| deliver_event(event, on_event, &event_data);
    let status_listener = move |status: &CacheStatus, message: Option<String>| {
        report(status).explained(message).deliver(on_status, &status_data);
    };
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        return_object(client, out, |client| {
            let path = str_arg("path", path)?;
            let cache = Cache::open_with_messages(client, path, listener, status_listener)?;
            Ok(Some(zkc_cache_t(cache)))
        })
    }
}

fn deliver_event(event: &CacheEvent, callback: zkc_cache_fn, data: &UserData) {
    let Some(callback) = callback else { return };
    let (kind, path) = match event {
        CacheEvent::Changed(path, _) => (ZKC_EVENT_CHANGED, path.as_str()),
        CacheEvent::Removed(path) => (ZKC_EVENT_DELETED, path.as_str()),
        CacheEvent::Ready => (ZKC_EVENT_SESSION, ""),
    };
    let path = std::ffi::CString::new(path).unwrap_or_default();
    // SAFETY: the application provided the callback, and `data` keeps its user data alive.
    unsafe { callback(kind, path.as_ptr(), data.get()) };
}

fn report(status: &CacheStatus) -> StatusReport {
    match status {
        CacheStatus::Current => StatusReport::new(ZKC_CURRENT),
        CacheStatus::Stale => StatusReport::new(ZKC_STALE),
        CacheStatus::Failed(error) => StatusReport::with_error(ZKC_FAILED, error),
    }
}

fn with_cache(cache: *const zkc_cache_t, call: impl FnOnce(&Cache) -> Result<i32>) -> i32 {
    ffi_guard(|| {
        // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
        let Some(cache) = (unsafe { cache.as_ref() }) else { return ZKC_BAD_ARGUMENTS };
        call(&cache.0).unwrap_or_else(|error| record_error(&error))
    })
}

/// Waits until the cache has loaded the entire subtree over the current connection.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_wait(cache: *const zkc_cache_t, wait_ms: i64) -> i32 {
    with_cache(cache, |cache| {
        let wait = parse_wait(wait_ms)?.unwrap_or(Duration::from_secs(u32::MAX.into()));
        let result = cache.wait_ready(wait);
        match (result, cache.status_with_reason()) {
            (Err(error), (CacheStatus::Failed(failure), Some(message))) if error == failure => {
                Ok(record_message(error.code().0, &message))
            }
            (result, _) => result.map(wait_result_code),
        }
    })
}

/// Writes the cache's current status to `out`, like `zkc_contender_status`. Its state is
/// `ZKC_CURRENT`, `ZKC_STALE` or `ZKC_FAILED`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_status(
    cache: *const zkc_cache_t,
    out: *mut *mut zkc_status_t,
) -> i32 {
    let read = |cache: &zkc_cache_t| {
        let (status, message) = cache.0.status_with_reason();
        report(&status).explained(message)
    };
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { return_status(cache, out, read) }
}

/// Reads a znode's data, stat and sorted child names from the cache, without contacting the server.
/// Returns `ZKC_NO_NODE` if the znode is not in the cache.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_get(
    cache: *const zkc_cache_t,
    path: *const c_char,
    out: *mut *mut zkc_result_t,
) -> i32 {
    with_cache(cache, |cache| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let path = unsafe { str_arg("path", path) }?;
        let node = cache.get(path).ok_or(Error::Server(zk_wire::Code::NO_NODE))?;
        let data = node.data.map(|data| data.to_vec());
        let result = zkc_result_t::with_data((data, node.stat));
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        Ok(unsafe { result.and_strings(cache.children(path)).return_to_c(out) })
    })
}

/// Looks up the leader of the election at `path` like `zkc_leader`, but in a cache that contains
/// that path. Call it from the cache's callback to follow the leader. Returns `ZKC_NOTHING` if no
/// leader is known.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_leader(
    cache: *const zkc_cache_t,
    path: *const c_char,
    out: *mut *mut zkc_result_t,
) -> i32 {
    with_cache(cache, |cache| {
        if out.is_null() {
            return Ok(ZKC_BAD_ARGUMENTS);
        }
        // SAFETY: `out` is not NULL, and the C API requires every pointer argument to be valid.
        unsafe {
            out.write(std::ptr::null_mut());
            let leader = cache.leader(str_arg("path", path)?);
            let Some((name, term)) = leader else { return Ok(ZKC_NOTHING) };
            Ok(zkc_result_t::with_bytes(name).and_number(term).return_to_c(out))
        }
    })
}

/// Frees a cache and removes its watch. Does nothing if `cache` is NULL.
///
/// Its callbacks are never called afterward. Outside a callback, this waits for a running callback
/// to return, so do not hold a mutex that the callback needs.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_free(cache: *mut zkc_cache_t) {
    // SAFETY: the C API requires the object to be valid or NULL, and to be freed only once.
    unsafe { free_object(cache, |_| ()) }
}
