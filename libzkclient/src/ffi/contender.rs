//! The C functions for contenders, which wait for a lock or a leadership without blocking.

use std::ffi::{c_char, c_void};

use super::boundary::{UserData, bytes_arg, ffi_guard, str_arg};
use super::objects::{
    close_named_object, free_object, return_object, with_named_object, with_object,
};
use super::registry::zkc_client_t;
use super::status::{
    StatusReport, ZKC_LOST, ZKC_SUSPECT, ZKC_WAITING, free_status, return_status, state_name,
    zkc_status_fn, zkc_status_t,
};
use super::types::zkc_drop_fn;
use crate::api::recipes::{Contender, ContenderState, LockKind};
use crate::error::{Error, Result};

/// An exclusive lock, or the leadership of an election.
pub const ZKC_LOCK_EXCLUSIVE: i32 = 0;
/// Shared access to a read-write lock.
pub const ZKC_LOCK_READ: i32 = 1;
/// Exclusive access to a read-write lock.
pub const ZKC_LOCK_WRITE: i32 = 2;
/// One permit of a semaphore.
pub const ZKC_LOCK_SEMAPHORE: i32 = 3;

/// A place in the queue of a lock, semaphore or election. Free it with `zkc_contender_free`.
pub struct zkc_contender_t(Contender, String);

/// Joins the queue of the lock at `path`, and returns immediately. This works in callbacks and with
/// `ZKC_OPEN_LOOP`. Call `zkc_contender_on_change` next to learn when the lock is granted.
///
/// `kind` is one of `ZKC_LOCK_*`. `permits` is the size of a semaphore, and must otherwise be 0.
/// `data` is stored in the contender's znode. In an election, it is the candidate's name.
///
/// The contender waits through outages without a time limit. All contenders of a lock must be
/// allowed to read each other's znodes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_open(
    client: *mut zkc_client_t,
    path: *const c_char,
    kind: i32,
    permits: u32,
    data: *const c_void,
    length: usize,
    out: *mut *mut zkc_contender_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        return_object(client, out, |client| {
            let kind = parse_kind(kind, permits)?;
            let data = bytes_arg("data", data, length)?.unwrap_or_default();
            let path = str_arg("path", path)?;
            let contender = Contender::open(client, path, kind, data)?;
            Ok(Some(zkc_contender_t(contender, path.to_owned())))
        })
    }
}

/// Calls `callback` with the current state, and then whenever the state changes. A state that ends
/// before the callback can run is skipped.
///
/// Do exclusive work only in the state `ZKC_HELD`. The rules of `zkc_held_on_change` for threads
/// and for `user_data` apply, so the callback never runs after the contender is freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_on_change(
    contender: *const zkc_contender_t,
    callback: zkc_status_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
) -> i32 {
    let data = UserData::new(user_data, drop);
    // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
    unsafe {
        with_object(contender, |contender| {
            let recipe = &contender.0.recipe;
            let chroot = recipe.client().chroot().to_owned();
            recipe.listen(None, move |status| {
                let message = status.failure_message();
                let state = ContenderState::new(status, &chroot);
                report(state).explained(message).deliver(callback, &data);
            })
        })
    }
}

/// Returns `ZKC_WAITING`, `ZKC_HELD`, `ZKC_SUSPECT` or `ZKC_LOST`. NULL is reported as `ZKC_LOST`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_state(contender: *const zkc_contender_t) -> i32 {
    // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
    let contender = unsafe { contender.as_ref() };
    ffi_guard(|| contender.map_or(ZKC_LOST, |contender| report(contender.0.state()).state))
}

/// Writes the contender's current status to `out`, including its token and path if it is
/// `ZKC_HELD`. Free the status with `zkc_status_free`. This function does not block.
///
/// While the handle has no connection, the message gives the reason for each server.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_status(
    contender: *const zkc_contender_t,
    out: *mut *mut zkc_status_t,
) -> i32 {
    let read = |contender: &zkc_contender_t| {
        let recipe = &contender.0.recipe;
        let status = recipe.status_in_this_process();
        let message = recipe.explain(&status);
        report(ContenderState::new(status, recipe.client().chroot())).explained(message)
    };
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { return_status(contender, out, read) }
}

/// Frees a status from `zkc_contender_status`, `zkc_registration_status` or `zkc_cache_status`.
/// Does nothing if `status` is NULL. Never free the status that a callback receives.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_status_free(status: *mut zkc_status_t) {
    // SAFETY: the C API requires the pointer to be NULL or a status that is freed only once.
    unsafe { free_status(status) }
}

/// Returns the name of the state of a lock, contender, registration or cache, such as "held" for
/// `ZKC_HELD`, or "unknown". The string is static.
#[unsafe(no_mangle)]
pub extern "C" fn zkc_recipe_state_name(state: i32) -> *const c_char {
    state_name(state).as_ptr()
}

/// Joins the end of the queue with a new znode and token, if the state is `ZKC_LOST`. Call it once
/// your previous work has stopped. Repeated attempts slow down to one every two seconds.
///
/// After a session expiry, this fails unless the handle uses `ZKC_OPEN_RECREATE`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_rejoin(contender: *const zkc_contender_t) -> i32 {
    let step = |zkc_contender_t(_, path): &_| format!("rejoin {path}");
    // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
    unsafe { with_named_object(contender, step, |contender| contender.0.rejoin()) }
}

/// Frees the contender like `zkc_contender_free`, but blocks until the server has confirmed the
/// deletion of its znode. The contender is freed even on failure.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_release(contender: *mut zkc_contender_t) -> i32 {
    let step = |zkc_contender_t(_, path): &_| format!("release {path}");
    // SAFETY: the C API requires the pointer to be NULL or an object that is freed only once.
    unsafe { close_named_object(contender, step, |contender| contender.0.recipe.close()) }
}

/// Frees the contender, and leaves the queue or releases the lock in the background. Does nothing
/// if `contender` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_contender_free(contender: *mut zkc_contender_t) {
    // SAFETY: the C API requires the pointer to be NULL or an object that is freed only once.
    unsafe { free_object(contender, |contender| contender.0.recipe.stop_listening()) }
}

fn parse_kind(kind: i32, permits: u32) -> Result<LockKind> {
    match kind {
        ZKC_LOCK_SEMAPHORE => Ok(LockKind::Semaphore(permits as usize)),
        _ if permits != 0 => {
            let reason = format!("must be 0 unless the kind is ZKC_LOCK_SEMAPHORE, not {permits}");
            Err(Error::argument("permits", reason))
        }
        ZKC_LOCK_EXCLUSIVE => Ok(LockKind::Exclusive),
        ZKC_LOCK_READ => Ok(LockKind::Read),
        ZKC_LOCK_WRITE => Ok(LockKind::Write),
        other => Err(Error::argument("kind", format!("unknown value {other}"))),
    }
}

fn report(state: ContenderState) -> StatusReport {
    match state {
        ContenderState::Waiting => StatusReport::new(ZKC_WAITING),
        ContenderState::Held(grant) => StatusReport::held(grant),
        ContenderState::Suspect => StatusReport::new(ZKC_SUSPECT),
        ContenderState::Lost(error) => StatusReport::with_error(ZKC_LOST, &error),
    }
}
