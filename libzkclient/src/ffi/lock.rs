//! The recipes: locks, elections, queues, counters, barriers and caches.
//!
//! Calls that block are refused in a callback. `wait_ms` is how long to wait, in ms: -1 for
//! no limit, 0 for not at all. `ZKC_NOTHING` means a timeout.

use std::ffi::{c_char, c_void};
use std::time::Duration;

use super::border::{UserData, border, bytes, text};
use super::call::{on, plain};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_NOTHING, ZKC_OK};
use super::failure::fail;
use super::registry::zkc_client_t;
use super::result::zkc_result_t;
use super::types::{ZKC_EVENT_CHANGED, ZKC_EVENT_DELETED, ZKC_EVENT_SESSION, zkc_drop_fn};
use crate::api::client::Client;
use crate::api::recipes::{
    Barrier, Cache, CacheEvent, Claimed, Counter, DoubleBarrier, Election, Held, Holding, Leader,
    Lock, Queue, RwLock, Semaphore,
};
use crate::error::{Error, Result};

/// The lock is held, as far as the client can know.
pub const ZKC_HELD: i32 = 1;
/// The connection is lost. The lock is held until the session expires, which may already have
/// happened: stop any work that must be exclusive.
pub const ZKC_SUSPECT: i32 = 2;
/// The lock is no longer held: the session has ended, or its znode was deleted.
pub const ZKC_LOST: i32 = 3;

/// A lock, permit or leadership that is held. The caller owns it. It is released by `zkc_release`,
/// or by the end of the session.
pub struct zkc_held_t(HeldResource);

enum HeldResource {
    Lock(Held),
    Leader(Leader),
}

/// An item of a queue that was claimed. Freed by `zkc_claim_done` or `zkc_claim_drop`.
pub struct zkc_claim_t(Claimed);

/// A copy of a subtree. Any thread may read it.
pub struct zkc_cache_t(Cache);

/// A participant of a double barrier. Freed with `zkc_double_barrier_free`.
pub struct zkc_double_barrier_t(DoubleBarrier);

/// Callback for the new state of a lock: `ZKC_HELD`, `ZKC_SUSPECT` or `ZKC_LOST`. Runs on the same
/// thread as watchers.
pub type zkc_held_fn = Option<unsafe extern "C" fn(state: i32, user_data: *mut c_void)>;

/// Callback for a change in a cache: `ZKC_EVENT_CHANGED` or `ZKC_EVENT_DELETED` with a path, or
/// `ZKC_EVENT_SESSION` with "" when the whole subtree was read. Runs on the same thread as
/// watchers.
pub type zkc_cache_fn =
    Option<unsafe extern "C" fn(kind: i32, path: *const c_char, user_data: *mut c_void)>;

fn parse_wait(wait_ms: i64) -> Result<Option<Duration>> {
    match wait_ms {
        -1 => Ok(None),
        ms => match u64::try_from(ms) {
            Ok(ms) => Ok(Some(Duration::from_millis(ms))),
            Err(_) => Err(Error::argument("wait_ms", format!("{ms}; -1 or more"))),
        },
    }
}

/// Runs a call that returns an object, or `None` on timeout.
///
/// # Safety
/// `out` can be written unless it is NULL.
unsafe fn return_object<T>(
    client: *mut zkc_client_t,
    out: *mut *mut T,
    call: impl FnOnce(&Client) -> Result<Option<T>>,
) -> i32 {
    border(|| {
        if out.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: not NULL, and as promised by the caller.
        unsafe { out.write(std::ptr::null_mut()) };
        match on(client, call) {
            Ok(Some(value)) => {
                // SAFETY: not NULL, and as promised by the caller.
                unsafe { out.write(Box::into_raw(Box::new(value))) };
                ZKC_OK
            }
            Ok(None) => ZKC_NOTHING,
            Err(code) => code,
        }
    })
}

fn result_code(result: Result<()>) -> i32 {
    match result {
        Ok(()) => ZKC_OK,
        Err(error) => fail(&error),
    }
}

fn wait_result_code(done: bool) -> i32 {
    if done { ZKC_OK } else { ZKC_NOTHING }
}

fn wrap_lock(held: Option<Held>) -> Option<zkc_held_t> {
    held.map(|held| zkc_held_t(HeldResource::Lock(held)))
}

/// Waits for a lock at a path, first come first served.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if the lock is not free by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_lock(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            Lock::new(client, text("path", path)?).acquire(parse_wait(wait_ms)?).map(wrap_lock)
        })
    }
}

/// Waits for the shared lock; any number of readers hold it together. Earlier writers go first.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if a writer is still ahead by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_read_lock(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            RwLock::new(client, text("path", path)?).read(parse_wait(wait_ms)?).map(wrap_lock)
        })
    }
}

/// Waits for the exclusive side of the lock of `zkc_read_lock`.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if the lock is not free by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_write_lock(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            RwLock::new(client, text("path", path)?).write(parse_wait(wait_ms)?).map(wrap_lock)
        })
    }
}

/// Waits for one of `permits` permits; all users of a path must give the same number, at least 1.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if no permit is free by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_semaphore(
    client: *mut zkc_client_t,
    path: *const c_char,
    permits: u32,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            let semaphore = Semaphore::new(client, text("path", path)?, permits as usize)?;
            semaphore.acquire(parse_wait(wait_ms)?).map(wrap_lock)
        })
    }
}

/// Becomes a candidate under a name, and waits until it leads.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if it does not lead by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_elect(
    client: *mut zkc_client_t,
    path: *const c_char,
    name: *const c_void,
    length: usize,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            let name = bytes("name", name, length)?.unwrap_or_default();
            let election = Election::new(client, text("path", path)?);
            let leader = election.campaign(name, parse_wait(wait_ms)?)?;
            Ok(leader.map(|leader| zkc_held_t(HeldResource::Leader(leader))))
        })
    }
}

/// Returns the current leader: its name as data and its term as number. `ZKC_NOTHING` if there is
/// none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_leader(
    client: *mut zkc_client_t,
    path: *const c_char,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            let leader = Election::new(client, text("path", path)?).leader()?;
            Ok(leader.map(|(name, term)| zkc_result_t::with_bytes(name).and_number(term)))
        })
    }
}

/// The fencing token: larger for every later holder. 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_token(held: *const zkc_held_t) -> i64 {
    // SAFETY: NULL, or the caller's own that was not released.
    match unsafe { held.as_ref() } {
        None => 0,
        Some(zkc_held_t(HeldResource::Lock(held))) => held.token(),
        Some(zkc_held_t(HeldResource::Leader(leader))) => leader.term(),
    }
}

/// `ZKC_HELD`, `ZKC_SUSPECT` or `ZKC_LOST`; `ZKC_LOST` for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_state(held: *const zkc_held_t) -> i32 {
    border(|| {
        // SAFETY: NULL, or the caller's own that was not released.
        let holding = match unsafe { held.as_ref() } {
            None => Holding::Lost,
            Some(zkc_held_t(HeldResource::Lock(held))) => held.holding(),
            Some(zkc_held_t(HeldResource::Leader(leader))) => leader.holding(),
        };
        lock_state_code(holding)
    })
}

fn lock_state_code(holding: Holding) -> i32 {
    match holding {
        Holding::Held => ZKC_HELD,
        Holding::Suspect => ZKC_SUSPECT,
        Holding::Lost => ZKC_LOST,
    }
}

/// Calls `callback` when the state of a lock, permit or leadership changes.
///
/// Stop exclusive work at `ZKC_SUSPECT`: a client that cannot reach a server does not learn that
/// its session has expired. `ZKC_LOST` is final. If the lock is already suspect or lost, the
/// callback gets that state first. `zkc_release` does not trigger the callback.
///
/// The callback replaces any previous one, and may be NULL. Outside a callback, this function and
/// `zkc_release` wait for a running callback to return, so do not hold a mutex that it needs.
/// `drop` frees `user_data` when the callback is replaced, the lock is released, or this call
/// fails. Returns `ZKC_CLOSING` if the client is closed, and `ZKC_BAD_ARGUMENTS` if `held` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_on_change(
    held: *const zkc_held_t,
    callback: zkc_held_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
) -> i32 {
    border(|| {
        let data = UserData::new(user_data, drop);
        let listener = move |holding: Holding| {
            let Some(callback) = callback else { return };
            // SAFETY: the caller's function, with the caller's data, which is not dropped yet.
            unsafe { callback(lock_state_code(holding), data.get()) };
        };
        // SAFETY: NULL, or the caller's own that was not released.
        let registered = match unsafe { held.as_ref() } {
            None => Err(Error::argument("held", "NULL")),
            Some(zkc_held_t(HeldResource::Lock(held))) => held.on_change(listener),
            Some(zkc_held_t(HeldResource::Leader(leader))) => leader.on_change(listener),
        };
        result_code(registered)
    })
}

/// Releases and frees `held`, whatever code it returns. After an error the lock may be held until
/// the session ends. `ZKC_BAD_ARGUMENTS` for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_release(held: *mut zkc_held_t) -> i32 {
    border(|| {
        if held.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: the caller's own, released once.
        let released = match unsafe { Box::from_raw(held) }.0 {
            HeldResource::Lock(held) => held.release(),
            HeldResource::Leader(leader) => leader.resign(),
        };
        result_code(released)
    })
}

/// Adds an item to a queue; `priority` 0 (leaves first) to 999, usually 100.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_put(
    client: *mut zkc_client_t,
    path: *const c_char,
    data: *const c_void,
    length: usize,
    priority: u32,
) -> i32 {
    plain(client, |client| {
        // SAFETY: the header's promise.
        let path = unsafe { text("path", path) }?;
        // SAFETY: the header's promise.
        let data = unsafe { bytes("data", data, length) }?;
        let priority = u16::try_from(priority).unwrap_or(u16::MAX);
        Queue::new(client, path).put_with(data.unwrap_or_default(), priority).map(|()| ZKC_OK)
    })
}

/// Removes the first item and returns it as data. Delivery is at most once.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if there is no item by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_take(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            let item = Queue::new(client, text("path", path)?).take(parse_wait(wait_ms)?)?;
            Ok(item.map(zkc_result_t::with_bytes))
        })
    }
}

/// Claims the first unclaimed item; `zkc_claim_done` removes it. Delivery is at least once.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if no item is unclaimed by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_claim(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_claim_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            let claimed = Queue::new(client, text("path", path)?).claim(parse_wait(wait_ms)?)?;
            Ok(claimed.map(zkc_claim_t))
        })
    }
}

/// Returns the item, borrowed from the claim, and writes its size to `length`. NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_data(
    claim: *const zkc_claim_t,
    length: *mut usize,
) -> *const c_void {
    // SAFETY: NULL, or the caller's own that was not given back.
    let data = unsafe { claim.as_ref() }.map(|claim| claim.0.data());
    if !length.is_null() {
        // SAFETY: not NULL, and the header's promise.
        unsafe { length.write(data.map_or(0, <[u8]>::len)) };
    }
    data.map_or(std::ptr::null(), |data| data.as_ptr().cast())
}

/// The fencing token: larger for every later claim. 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_token(claim: *const zkc_claim_t) -> i64 {
    // SAFETY: NULL, or the caller's own that was not given back.
    unsafe { claim.as_ref() }.map_or(0, |claim| claim.0.token())
}

/// Removes the item and frees the claim, whatever code it returns. `ZKC_NO_NODE` means that the
/// claim was lost, usually with the session, and that another consumer has or gets the item.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_done(claim: *mut zkc_claim_t) -> i32 {
    border(|| {
        if claim.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: the caller's own, given back once.
        result_code(unsafe { Box::from_raw(claim) }.0.done())
    })
}

/// Returns the item to the queue and frees the claim. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_drop(claim: *mut zkc_claim_t) {
    border(|| {
        if !claim.is_null() {
            // SAFETY: the caller's own, given back once.
            drop(unsafe { Box::from_raw(claim) });
        }
        ZKC_OK
    });
}

/// Adds to a counter and writes the new value to `value`, which may be NULL. A `difference` of 0
/// only reads it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_counter_add(
    client: *mut zkc_client_t,
    path: *const c_char,
    difference: i64,
    value: *mut i64,
) -> i32 {
    plain(client, |client| {
        // SAFETY: the header's promise.
        let path = unsafe { text("path", path) }?;
        let counter = Counter::new(client, path);
        let sum = if difference == 0 { counter.get()? } else { counter.add(difference)? };
        if !value.is_null() {
            // SAFETY: not NULL, and the header's promise.
            unsafe { value.write(sum) };
        }
        Ok(ZKC_OK)
    })
}

/// Sets a barrier, so that `zkc_barrier_wait` blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_barrier_set(client: *mut zkc_client_t, path: *const c_char) -> i32 {
    plain(client, |client| {
        // SAFETY: the header's promise.
        Barrier::new(client, unsafe { text("path", path) }?).set().map(|()| ZKC_OK)
    })
}

/// Removes a barrier, which releases all waiting clients.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_barrier_remove(client: *mut zkc_client_t, path: *const c_char) -> i32 {
    plain(client, |client| {
        // SAFETY: the header's promise.
        Barrier::new(client, unsafe { text("path", path) }?).remove().map(|()| ZKC_OK)
    })
}

/// Waits until a barrier is removed.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if it is still set by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_barrier_wait(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
) -> i32 {
    plain(client, |client| {
        // SAFETY: the header's promise.
        let path = unsafe { text("path", path) }?;
        Barrier::new(client, path).wait(parse_wait(wait_ms)?).map(wait_result_code)
    })
}

/// Enters a double barrier of `count` participants, at least 1, and waits until all are there. Use
/// a new path for each round. On `ZKC_NOTHING` it has left again, and `out` is NULL.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if some are still missing by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_double_barrier_enter(
    client: *mut zkc_client_t,
    path: *const c_char,
    count: u32,
    wait_ms: i64,
    out: *mut *mut zkc_double_barrier_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        return_object(client, out, |client| {
            let barrier = DoubleBarrier::new(client, text("path", path)?, count as usize)?;
            let entered = barrier.enter(parse_wait(wait_ms)?)?;
            Ok(entered.then_some(zkc_double_barrier_t(barrier)))
        })
    }
}

/// Leaves a double barrier and waits until all have. After `ZKC_NOTHING` it may be called again.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if some are still inside by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_double_barrier_leave(
    barrier: *mut zkc_double_barrier_t,
    wait_ms: i64,
) -> i32 {
    border(|| {
        // SAFETY: NULL, or the caller's own that was not freed.
        let Some(barrier) = (unsafe { barrier.as_ref() }) else { return ZKC_BAD_ARGUMENTS };
        match parse_wait(wait_ms).and_then(|wait| barrier.0.leave(wait)) {
            Ok(done) => wait_result_code(done),
            Err(error) => fail(&error),
        }
    })
}

/// Frees a participant. If it has not left, it leaves when the session ends. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_double_barrier_free(barrier: *mut zkc_double_barrier_t) {
    if !barrier.is_null() {
        // SAFETY: the caller's own, freed once.
        drop(unsafe { Box::from_raw(barrier) });
    }
}

/// Opens a cache of a subtree. `told` may be NULL; `drop` frees `user_data` when the cache is
/// gone, or at once when this returns an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_open(
    client: *mut zkc_client_t,
    path: *const c_char,
    told: zkc_cache_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
    out: *mut *mut zkc_cache_t,
) -> i32 {
    // SAFETY: the header's promise.
    unsafe {
        let data = UserData::new(user_data, drop);
        return_object(client, out, |client| {
            let path = text("path", path)?;
            let opened = Cache::with_listener(client, path, move |event| {
                let Some(callback) = told else { return };
                let (kind, path) = match event {
                    CacheEvent::Changed(path, _) => (ZKC_EVENT_CHANGED, path.as_str()),
                    CacheEvent::Removed(path) => (ZKC_EVENT_DELETED, path.as_str()),
                    CacheEvent::Ready => (ZKC_EVENT_SESSION, ""),
                };
                let path = std::ffi::CString::new(path).unwrap_or_default();
                // SAFETY: the caller's function, with the caller's data, which is not dropped yet.
                callback(kind, path.as_ptr(), data.get());
            });
            opened.map(|cache| Some(zkc_cache_t(cache)))
        })
    }
}

fn with_cache(cache: *const zkc_cache_t, call: impl FnOnce(&Cache) -> Result<i32>) -> i32 {
    border(|| {
        // SAFETY: NULL, or the caller's own that was not freed.
        let Some(cache) = (unsafe { cache.as_ref() }) else { return ZKC_BAD_ARGUMENTS };
        call(&cache.0).unwrap_or_else(|error| fail(&error))
    })
}

/// Waits until the whole subtree was read on this connection.
/// `wait_ms`: -1 means no limit, 0 means not at all. `ZKC_NOTHING` if it is not complete by then.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_wait(cache: *const zkc_cache_t, wait_ms: i64) -> i32 {
    with_cache(cache, |cache| {
        let wait = parse_wait(wait_ms)?.unwrap_or(Duration::from_secs(u32::MAX.into()));
        cache.wait_ready(wait).map(wait_result_code)
    })
}

/// A znode of the copy: data, stat, and the names of its children, sorted. `ZKC_NO_NODE` if it has
/// none at this path. Sends no request.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_get(
    cache: *const zkc_cache_t,
    path: *const c_char,
    out: *mut *mut zkc_result_t,
) -> i32 {
    with_cache(cache, |cache| {
        // SAFETY: the header's promise.
        let path = unsafe { text("path", path) }?;
        let node = cache.get(path).ok_or(Error::Server(zk_wire::Code::NO_NODE))?;
        let data = node.data.map(|data| data.to_vec());
        let result = zkc_result_t::with_data((data, node.stat));
        // SAFETY: the header's promise.
        Ok(unsafe { result.and_strings(cache.children(path)).hand_out(out) })
    })
}

/// Frees a cache and removes its watch. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cache_free(cache: *mut zkc_cache_t) {
    border(|| {
        if !cache.is_null() {
            // SAFETY: the caller's own, freed once.
            drop(unsafe { Box::from_raw(cache) });
        }
        ZKC_OK
    });
}
