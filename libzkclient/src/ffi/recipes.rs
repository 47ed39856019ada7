//! The C functions for recipes: locks, elections, queues, counters and barriers.
//!
//! Blocking functions are rejected inside a callback. They wait up to `wait_ms` and then return
//! `ZKC_NOTHING`. A `wait_ms` of -1 waits forever, and 0 does not wait.

use std::ffi::{CString, c_char, c_void};
use std::time::Duration;

use super::boundary::{UserData, bytes_arg, ffi_guard, str_arg, write_output};
use super::call::run_blocking;
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_OK};
use super::failure::{record_error, record_failed_step};
use super::objects::{
    close_named_object, free_object, name_failure, parse_wait, result_code, return_object,
    wait_result_code,
};
use super::registry::zkc_client_t;
use super::result::zkc_result_t;
use super::status::{ZKC_HELD, ZKC_LOST, ZKC_SUSPECT};
use super::types::zkc_drop_fn;
use crate::api::client::CLOSE_WAIT_MS;
use crate::api::recipes::{
    Barrier, Claimed, Counter, DoubleBarrier, Election, Held, Holding, LockKind, Queue,
};
use crate::error::Error;

/// An acquired lock, semaphore permit or leadership, which the caller owns. It is held until you
/// call `zkc_release` or the session ends.
pub struct zkc_held_t {
    lock: Held,
    path: CString,
}

/// A claimed queue item. Free it with `zkc_claim_done` or `zkc_claim_drop`.
pub struct zkc_claim_t(Claimed, String);

/// A participant in a double barrier. Free it with `zkc_double_barrier_free`.
pub struct zkc_double_barrier_t(DoubleBarrier, String);

/// A callback that receives a lock's new state: `ZKC_HELD`, `ZKC_SUSPECT` or `ZKC_LOST`. It runs on
/// the same thread as watchers.
pub type zkc_held_fn = Option<unsafe extern "C" fn(state: i32, user_data: *mut c_void)>;

fn wrap_lock(held: Option<Held>) -> Option<zkc_held_t> {
    held.map(|lock| zkc_held_t { path: CString::new(lock.path()).unwrap_or_default(), lock })
}

/// Waits for a lock of any kind, and writes it to `out`. `name` is stored in the holder's znode.
///
/// # Safety
/// Each pointer must be valid or NULL.
unsafe fn acquire(
    client: *mut zkc_client_t,
    path: *const c_char,
    kind: LockKind,
    name: *const c_void,
    length: usize,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    let mut failed_step = None;
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    unsafe {
        let code = return_object(client, out, |client| {
            let name = bytes_arg("name", name, length)?.unwrap_or_default();
            let path = str_arg("path", path)?;
            match Held::acquire(client, path, kind, name, parse_wait(wait_ms)?) {
                Ok(held) => Ok(wrap_lock(held)),
                Err(failure) => {
                    // The message for a bad argument already names that argument.
                    if !matches!(failure.error, Error::BadArgument { .. }) {
                        failed_step = Some(failure.step);
                    }
                    Err(failure.error)
                }
            }
        });
        match failed_step {
            Some(step) => record_failed_step(code, &step),
            None => name_failure(code, "lock", path),
        }
    }
}

/// Acquires the exclusive lock at `path`. Clients get the lock in the order that they requested it.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_lock(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { acquire(client, path, LockKind::Exclusive, std::ptr::null(), 0, wait_ms, out) }
}

/// Acquires a read-write lock for shared access, after all earlier contenders that are not readers.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_read_lock(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { acquire(client, path, LockKind::Read, std::ptr::null(), 0, wait_ms, out) }
}

/// Acquires a read-write lock for exclusive access. Readers use `zkc_read_lock`.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_write_lock(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { acquire(client, path, LockKind::Write, std::ptr::null(), 0, wait_ms, out) }
}

/// Acquires a semaphore permit. All clients of `path` must pass the same nonzero `permits`.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_semaphore(
    client: *mut zkc_client_t,
    path: *const c_char,
    permits: u32,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    let kind = LockKind::Semaphore(permits as usize);
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { acquire(client, path, kind, std::ptr::null(), 0, wait_ms, out) }
}

/// Joins an election under the given name, and waits to become the leader.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_elect(
    client: *mut zkc_client_t,
    path: *const c_char,
    name: *const c_void,
    length: usize,
    wait_ms: i64,
    out: *mut *mut zkc_held_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { acquire(client, path, LockKind::Exclusive, name, length, wait_ms, out) }
}

/// Looks up the current leader of an election, or returns `ZKC_NOTHING` if there is none. Read the
/// leader's name with `zkc_result_data`, and its term with `zkc_result_number`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_leader(
    client: *mut zkc_client_t,
    path: *const c_char,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        let code = return_object(client, out, |client| {
            let leader = Election::new(client, str_arg("path", path)?).leader()?;
            Ok(leader.map(|(name, term)| zkc_result_t::with_bytes(name).and_number(term)))
        });
        name_failure(code, "read the leader of", path)
    }
}

/// Returns the fencing token, which increases with each new holder, or 0 if `held` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_token(held: *const zkc_held_t) -> i64 {
    // SAFETY: the C API requires `held` to be NULL or a lock that has not been released.
    unsafe { held.as_ref() }.map_or(0, |held| held.lock.token())
}

/// Returns the path of the holder's znode, which is valid until `held` is freed, or an empty string
/// if `held` is NULL.
///
/// To write only while you hold the lock, begin a `zkc_multi` with a `ZKC_OP_CHECK` of this path
/// and version -1. That operation fails with `ZKC_NO_NODE` once the lock is gone.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_path(held: *const zkc_held_t) -> *const c_char {
    // SAFETY: the C API requires `held` to be NULL or a lock that has not been released.
    unsafe { held.as_ref() }.map_or(c"", |held| &held.path).as_ptr()
}

/// Returns `ZKC_HELD`, `ZKC_SUSPECT` or `ZKC_LOST`. A NULL pointer is reported as `ZKC_LOST`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_state(held: *const zkc_held_t) -> i32 {
    ffi_guard(|| {
        // SAFETY: the C API requires `held` to be NULL or a lock that has not been released.
        let holding = unsafe { held.as_ref() }.map_or(Holding::Lost, |held| held.lock.holding());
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
    ffi_guard(|| {
        let data = UserData::new(user_data, drop);
        let listener = move |holding: Holding| {
            let Some(callback) = callback else { return };
            // SAFETY: the application provided the callback, and `data` keeps its user data alive.
            unsafe { callback(lock_state_code(holding), data.get()) };
        };
        // SAFETY: the C API requires `held` to be NULL or a lock that has not been released.
        let registered = match unsafe { held.as_ref() } {
            None => Err(Error::argument("held", "NULL is not allowed")),
            Some(held) => held.lock.on_change(listener),
        };
        result_code(registered)
    })
}

/// Releases and frees `held`, and waits for the server's confirmation. It is freed even on failure.
/// After a timeout, the release continues in the background. Returns `ZKC_BAD_ARGUMENTS` if `held`
/// is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_release(held: *mut zkc_held_t) -> i32 {
    let step = |held: &zkc_held_t| format!("delete {}", held.lock.path());
    // SAFETY: the C API requires the pointer to be NULL or an object that is freed only once.
    unsafe { close_named_object(held, step, |held| held.lock.recipe.close()) }
}

/// Releases and frees `held` like `zkc_release`, but never waits for a connection. Outside a
/// callback, a connected client waits up to three seconds for the confirmation. Does nothing if
/// `held` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_held_free(held: *mut zkc_held_t) {
    let limit = Duration::from_millis(CLOSE_WAIT_MS);
    // SAFETY: the C API requires the pointer to be NULL or an object that is freed only once.
    unsafe { free_object(held, |held| held.lock.recipe.close_within(limit)) }
}

/// Adds an item to a queue. `priority` ranges from 0 (taken first) to 999, and is usually 100.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_put(
    client: *mut zkc_client_t,
    path: *const c_char,
    data: *const c_void,
    length: usize,
    priority: u32,
) -> i32 {
    let code = run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let path = unsafe { str_arg("path", path) }?;
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let data = unsafe { bytes_arg("data", data, length) }?;
        let priority = u16::try_from(priority).unwrap_or(u16::MAX);
        Queue::new(client, path).put_with(data.unwrap_or_default(), priority).map(|()| ZKC_OK)
    });
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { name_failure(code, "add to the queue", path) }
}

/// Writes the number of items in a queue to `length`. Claimed items are included.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_length(
    client: *mut zkc_client_t,
    path: *const c_char,
    length: *mut usize,
) -> i32 {
    let code = run_blocking(client, |client| {
        if length.is_null() {
            return Err(Error::argument("length", "NULL is not allowed"));
        }
        // SAFETY: `length` is not NULL, and the C API requires every pointer argument to be valid.
        unsafe { length.write(Queue::new(client, str_arg("path", path)?).len()?) };
        Ok(ZKC_OK)
    });
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { name_failure(code, "count the items of the queue", path) }
}

/// Removes the first unclaimed item from a queue and returns it as the result's data. Each item is
/// delivered at most once.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
/// To avoid losing an item, the request that removes it is limited by `call_timeout_ms` instead.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_take(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        let code = return_object(client, out, |client| {
            let item = Queue::new(client, str_arg("path", path)?).take(parse_wait(wait_ms)?)?;
            Ok(item.map(zkc_result_t::with_bytes))
        });
        name_failure(code, "take from the queue", path)
    }
}

/// Claims the first unclaimed item in a queue. The item is not removed until you call
/// `zkc_claim_done`, so it is delivered at least once.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_queue_claim(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
    out: *mut *mut zkc_claim_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        let code = return_object(client, out, |client| {
            let path = str_arg("path", path)?;
            let claimed = Queue::new(client, path).claim(parse_wait(wait_ms)?)?;
            Ok(claimed.map(|claimed| zkc_claim_t(claimed, path.to_owned())))
        });
        name_failure(code, "claim from the queue", path)
    }
}

/// Returns the item's data and writes its size to `length`. The data is valid until the claim is
/// freed. Returns NULL if `claim` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_data(
    claim: *const zkc_claim_t,
    length: *mut usize,
) -> *const c_void {
    // SAFETY: the C API requires `claim` to be NULL or a claim that has not been freed.
    let data = unsafe { claim.as_ref() }.map(|claim| claim.0.data());
    // SAFETY: the C API requires `length` to be writable or NULL.
    unsafe { write_output(length, data.map_or(0, <[u8]>::len)) };
    data.map_or(std::ptr::null(), |data| data.as_ptr().cast())
}

/// Returns the fencing token, which increases with each new claim, or 0 if `claim` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_token(claim: *const zkc_claim_t) -> i64 {
    // SAFETY: the C API requires `claim` to be NULL or a claim that has not been freed.
    unsafe { claim.as_ref() }.map_or(0, |claim| claim.0.token())
}

/// Removes the item from the queue. The claim is freed even on failure. `ZKC_NO_NODE` means that
/// the claim was lost, usually because the session ended, and the item goes to another consumer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_done(claim: *mut zkc_claim_t) -> i32 {
    ffi_guard(|| {
        if claim.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: the pointer came from `Box::into_raw`, and the caller frees it only once.
        let zkc_claim_t(claimed, path) = *unsafe { Box::from_raw(claim) };
        match claimed.done() {
            Ok(()) => ZKC_OK,
            Err(error) => {
                record_failed_step(record_error(&error), &format!("finish an item of {path}"))
            }
        }
    })
}

/// Puts the item back in the queue and frees the claim. Does nothing if `claim` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_claim_drop(claim: *mut zkc_claim_t) {
    // SAFETY: the C API requires the object to be valid or NULL, and to be freed only once.
    unsafe { free_object(claim, |_| ()) }
}

/// Adds `difference` to a counter and writes the new total to `value`, which may be NULL. Pass 0 to
/// read the counter without changing it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_counter_add(
    client: *mut zkc_client_t,
    path: *const c_char,
    difference: i64,
    value: *mut i64,
) -> i32 {
    let code = run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let path = unsafe { str_arg("path", path) }?;
        let counter = Counter::new(client, path);
        let sum = if difference == 0 { counter.get()? } else { counter.add(difference)? };
        // SAFETY: the C API requires `value` to be writable or NULL.
        unsafe { write_output(value, sum) };
        Ok(ZKC_OK)
    });
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { name_failure(code, "add to the counter", path) }
}

/// Sets a barrier, so that `zkc_barrier_wait` blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_barrier_set(client: *mut zkc_client_t, path: *const c_char) -> i32 {
    let code = run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        Barrier::new(client, unsafe { str_arg("path", path) }?).set().map(|()| ZKC_OK)
    });
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { name_failure(code, "set the barrier", path) }
}

/// Removes a barrier, which releases all waiting clients.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_barrier_remove(client: *mut zkc_client_t, path: *const c_char) -> i32 {
    let code = run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        Barrier::new(client, unsafe { str_arg("path", path) }?).remove().map(|()| ZKC_OK)
    });
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { name_failure(code, "remove the barrier", path) }
}

/// Waits until a barrier is removed.
/// Returns `ZKC_NOTHING` on timeout. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_barrier_wait(
    client: *mut zkc_client_t,
    path: *const c_char,
    wait_ms: i64,
) -> i32 {
    let code = run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let path = unsafe { str_arg("path", path) }?;
        Barrier::new(client, path).wait(parse_wait(wait_ms)?).map(wait_result_code)
    });
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { name_failure(code, "wait at the barrier", path) }
}

/// Enters a double barrier and waits until `count` participants (at least 1) have entered. Use a
/// new path for each round. On timeout, leaves the barrier, sets `out` to NULL and returns
/// `ZKC_NOTHING`. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_double_barrier_enter(
    client: *mut zkc_client_t,
    path: *const c_char,
    count: u32,
    wait_ms: i64,
    out: *mut *mut zkc_double_barrier_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        let code = return_object(client, out, |client| {
            let path = str_arg("path", path)?;
            let barrier = DoubleBarrier::new(client, path, count as usize)?;
            let entered = barrier.enter(parse_wait(wait_ms)?)?;
            Ok(entered.then_some(zkc_double_barrier_t(barrier, path.to_owned())))
        });
        name_failure(code, "enter the barrier", path)
    }
}

/// Leaves a double barrier and waits until all participants have left. Returns `ZKC_NOTHING` on
/// timeout, after which you can retry. A `wait_ms` of -1 waits forever, and 0 does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_double_barrier_leave(
    barrier: *mut zkc_double_barrier_t,
    wait_ms: i64,
) -> i32 {
    ffi_guard(|| {
        // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
        let Some(barrier) = (unsafe { barrier.as_ref() }) else { return ZKC_BAD_ARGUMENTS };
        let zkc_double_barrier_t(barrier, path) = barrier;
        match parse_wait(wait_ms).and_then(|wait| barrier.leave(wait)) {
            Ok(done) => wait_result_code(done),
            Err(error) => record_failed_step(record_error(&error), &format!("leave {path}")),
        }
    })
}

/// Frees a participant. If it has not left the barrier, it stays there until the session ends. Does
/// nothing if `barrier` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_double_barrier_free(barrier: *mut zkc_double_barrier_t) {
    // SAFETY: the C API requires the object to be valid or NULL, and to be freed only once.
    unsafe { free_object(barrier, |_| ()) }
}
