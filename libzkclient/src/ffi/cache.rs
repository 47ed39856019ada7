//! The C functions for caches.

use std::ffi::{CString, c_char, c_void};
use std::sync::Arc;
use std::time::Duration;

use super::boundary::{UserData, ffi_guard, str_arg, write_output};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_NOTHING};
use super::failure::{record_error, record_message};
use super::objects::{free_object, name_failure, parse_wait, return_object, wait_result_code};
use super::registry::zkc_client_t;
use super::result::zkc_result_t;
use super::status::{
    StatusReport, ZKC_CURRENT, ZKC_FAILED, ZKC_STALE, return_status, zkc_status_fn, zkc_status_t,
};
use super::types::{
    ZKC_EVENT_CHANGED, ZKC_EVENT_CREATED, ZKC_EVENT_DELETED, ZKC_EVENT_SESSION, zkc_drop_fn,
};
use crate::api::recipes::{Cache, CacheEvent, CacheStatus, Cached};
use crate::error::{Error, Result};

/// An in-memory copy of a subtree, which any thread may read.
pub struct zkc_cache_t(Cache);

/// A callback for cache updates, which runs on the same thread as watchers. It receives
/// `ZKC_EVENT_CHANGED` with the path of a new or changed znode, `ZKC_EVENT_DELETED` with that of a
/// deleted znode, or `ZKC_EVENT_SESSION` with an empty path once the entire subtree has been
/// loaded. To tell new znodes from changed ones, use `zkc_cache_subscribe`.
pub type zkc_cache_fn =
    Option<unsafe extern "C" fn(kind: i32, path: *const c_char, user_data: *mut c_void)>;

/// A change to a cache. The event and its fields are valid only until the callback returns.
#[repr(C)]
pub struct zkc_cache_event_t {
    /// The size of this struct in the loaded library. Later versions may append fields.
    pub size: usize,
    /// `ZKC_EVENT_CREATED`, `ZKC_EVENT_CHANGED` or `ZKC_EVENT_DELETED`, or `ZKC_EVENT_SESSION` once
    /// the entire subtree has been loaded. The znodes of the first load are reported as created.
    pub kind: i32,
    /// The znode's path, or an empty string for `ZKC_EVENT_SESSION`.
    pub path: *const c_char,
    /// The data and stat of a created or changed znode, and otherwise NULL.
    pub node: *const zkc_result_t,
    /// The previous data and stat of a changed or deleted znode, and otherwise NULL.
    pub previous: *const zkc_result_t,
}

/// A callback for the events of `zkc_cache_subscribe`, which runs on the same thread as watchers.
pub type zkc_cache_event_fn =
    Option<unsafe extern "C" fn(event: *const zkc_cache_event_t, user_data: *mut c_void)>;

/// Starts caching the subtree at `path`. `told` is an optional callback for updates. `drop` frees
/// `user_data` when the cache is destroyed, or immediately if this call fails. In a callback or
/// with `ZKC_OPEN_LOOP`, this behaves like `zkc_cache_start`.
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
            let listener = move |event: &CacheEvent| deliver_path(event, told, &data);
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
    let listener = move |event: &CacheEvent, data: &UserData| deliver_path(event, on_event, data);
    let data = UserData::new(user_data, drop);
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { start(client, path, listener, on_status, data, out) }
}

/// Starts caching a subtree like `zkc_cache_start`. Each event says whether its znode was created,
/// changed or deleted, and has the new and the previous value.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_subscribe(
    client: *mut zkc_client_t,
    path: *const c_char,
    on_event: zkc_cache_event_fn,
    on_status: zkc_status_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
    out: *mut *mut zkc_cache_t,
) -> i32 {
    let listener = move |event: &CacheEvent, data: &UserData| deliver_event(event, on_event, data);
    let data = UserData::new(user_data, drop);
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { start(client, path, listener, on_status, data, out) }
}

/// Starts a cache without waiting for a server, and writes it to `out`.
///
/// # Safety
/// Each pointer must be valid or NULL.
unsafe fn start(
    client: *mut zkc_client_t,
    path: *const c_char,
    on_event: impl Fn(&CacheEvent, &UserData) + Send + Sync + 'static,
    on_status: zkc_status_fn,
    data: UserData,
    out: *mut *mut zkc_cache_t,
) -> i32 {
    let event_data = Arc::new(data);
    let status_data = event_data.clone();
    let listener = move |event: &CacheEvent| on_event(event, &event_data);
    let status_listener = move |status: &CacheStatus, message: Option<String>| {
        report(status).explained(message).deliver(on_status, &status_data);
    };
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    unsafe {
        return_object(client, out, |client| {
            let path = str_arg("path", path)?;
            let cache = Cache::open_with_messages(client, path, listener, status_listener)?;
            Ok(Some(zkc_cache_t(cache)))
        })
    }
}

/// Returns the kind and path of an event, and the znode after and before it.
fn event_fields(event: &CacheEvent) -> (i32, CString, [Option<&Cached>; 2]) {
    let (kind, path, nodes) = match event {
        CacheEvent::Created { path, node } => (ZKC_EVENT_CREATED, &**path, [Some(node), None]),
        CacheEvent::Changed { path, node, previous } => {
            (ZKC_EVENT_CHANGED, &**path, [Some(node), Some(previous)])
        }
        CacheEvent::Deleted { path, previous } => {
            (ZKC_EVENT_DELETED, &**path, [None, Some(previous)])
        }
        CacheEvent::Ready => (ZKC_EVENT_SESSION, "", [None, None]),
    };
    (kind, CString::new(path).unwrap_or_default(), nodes)
}

fn deliver_path(event: &CacheEvent, callback: zkc_cache_fn, data: &UserData) {
    let Some(callback) = callback else { return };
    let (kind, path, _) = event_fields(event);
    let kind = if kind == ZKC_EVENT_CREATED { ZKC_EVENT_CHANGED } else { kind };
    // SAFETY: the application provided the callback, and `data` keeps its user data alive.
    unsafe { callback(kind, path.as_ptr(), data.get()) };
}

fn deliver_event(event: &CacheEvent, callback: zkc_cache_event_fn, data: &UserData) {
    let Some(callback) = callback else { return };
    let (kind, path, nodes) = event_fields(event);
    let results = nodes.map(|node| node.map(node_result));
    let [node, previous] = results
        .each_ref()
        .map(|result| result.as_ref().map_or(std::ptr::null(), std::ptr::from_ref));
    let size = size_of::<zkc_cache_event_t>();
    let event = zkc_cache_event_t { size, kind, path: path.as_ptr(), node, previous };
    // SAFETY: the application provided the callback, and `data` keeps its user data alive.
    unsafe { callback(&event, data.get()) };
}

fn node_result(node: &Cached) -> zkc_result_t {
    zkc_result_t::with_data((node.data.as_deref().map(<[u8]>::to_vec), node.stat))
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

/// Reads a znode's data, stat and sorted child names from the cache. Returns `ZKC_NO_NODE` if the
/// znode does not exist or `path` is empty. On any failure, `out` receives NULL.
///
/// Until the subtree is loaded, this asks the server within `call_timeout_ms`, except in a callback
/// or with `ZKC_OPEN_LOOP`. The callback for updates runs only after the load. If the answer is
/// unknown, the result is `ZKC_INVALID_STATE` while the cache is loading, the cache's own error if
/// it has failed, or `ZKC_BAD_ARGUMENTS` outside the subtree. An unreadable znode gives
/// `ZKC_NO_AUTH`, but appears to be absent if it was created after the load.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_get(
    cache: *const zkc_cache_t,
    path: *const c_char,
    out: *mut *mut zkc_result_t,
) -> i32 {
    with_cache(cache, |cache| {
        // SAFETY: the C API requires `out` to be writable or NULL.
        unsafe { write_output(out, std::ptr::null_mut()) };
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let found = match unsafe { str_arg("path", path) }? {
            // A listener may look up the path of every event, including `ZKC_EVENT_SESSION`.
            "" => None,
            path => cache.get_with_children(path)?,
        };
        let (node, children) = found.ok_or(Error::Server(zk_wire::Code::NO_NODE))?;
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        Ok(unsafe { node_result(&node).and_strings(children).return_to_c(out) })
    })
}

/// Looks up the leader of the election at `path` like `zkc_leader`, but in a cache that contains
/// that path. Call it from the cache's callback to follow the leader. It never waits.
///
/// Returns `ZKC_NOTHING` if there is no leader or the cache is not current. To distinguish the two
/// cases, check the cache's status or call `zkc_leader`.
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
