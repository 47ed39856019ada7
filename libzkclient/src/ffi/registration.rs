//! The C functions for registrations, which keep an ephemeral znode at a fixed path.

use std::ffi::{c_char, c_void};

use super::boundary::{UserData, bytes_arg, ffi_guard, str_arg};
use super::objects::{
    close_named_object, free_object, return_object, with_named_object, with_object,
};
use super::registry::zkc_client_t;
use super::status::{
    StatusReport, ZKC_CONFLICT, ZKC_FAILED, ZKC_REGISTERED, ZKC_SUSPECT, return_status,
    zkc_status_fn, zkc_status_t,
};
use super::types::zkc_drop_fn;
use crate::api::recipes::{Registration, RegistrationState};
use crate::coordination::RecipeStatus;

/// An ephemeral znode that lists a service instance. Free it with `zkc_registration_free`.
pub struct zkc_registration_t(Registration, String);

/// Starts keeping an ephemeral znode with `data` at `path`, and returns immediately. This works in
/// callbacks and with `ZKC_OPEN_LOOP`.
///
/// The znode and its missing parents are created again if they are deleted. With
/// `ZKC_OPEN_RECREATE`, the same happens after a session expiry.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_open(
    client: *mut zkc_client_t,
    path: *const c_char,
    data: *const c_void,
    length: usize,
    out: *mut *mut zkc_registration_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        return_object(client, out, |client| {
            let data = bytes_arg("data", data, length)?.unwrap_or_default();
            let path = str_arg("path", path)?;
            let registration = Registration::open(client, path, data)?;
            Ok(Some(zkc_registration_t(registration, path.to_owned())))
        })
    }
}

/// Calls `callback` with the current state unless that is `ZKC_SUSPECT`, and then whenever the
/// state changes. The rules of `zkc_held_on_change` for threads and for `user_data` apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_on_change(
    registration: *const zkc_registration_t,
    callback: zkc_status_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
) -> i32 {
    let data = UserData::new(user_data, drop);
    let listener = move |status: RecipeStatus| {
        let message = status.failure_message();
        report(RegistrationState::new(status)).explained(message).deliver(callback, &data);
    };
    let known = Some(RecipeStatus::Suspect);
    // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
    unsafe {
        with_object(registration, |registration| registration.0.recipe.listen(known, listener))
    }
}

/// Returns `ZKC_REGISTERED`, `ZKC_SUSPECT`, `ZKC_CONFLICT` or `ZKC_FAILED`. NULL is reported as
/// `ZKC_FAILED`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_state(registration: *const zkc_registration_t) -> i32 {
    // SAFETY: the C API requires the pointer to be NULL or to refer to a live object.
    let registration = unsafe { registration.as_ref() };
    ffi_guard(|| {
        registration.map_or(ZKC_FAILED, |registration| report(registration.0.state()).state)
    })
}

/// Writes the registration's current status to `out`, like `zkc_contender_status`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_status(
    registration: *const zkc_registration_t,
    out: *mut *mut zkc_status_t,
) -> i32 {
    let read = |registration: &zkc_registration_t| {
        let recipe = &registration.0.recipe;
        let status = recipe.status_in_this_process();
        let message = recipe.explain(&status);
        report(RegistrationState::new(status)).explained(message)
    };
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { return_status(registration, out, read) }
}

/// Changes the znode's data in the background. After an outage, only the latest value is written.
/// If the registration has failed, this returns the reason.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_set_data(
    registration: *const zkc_registration_t,
    data: *const c_void,
    length: usize,
) -> i32 {
    let step = |zkc_registration_t(_, path): &_| format!("set {path}");
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        with_named_object(registration, step, |registration| {
            registration.0.set_data(bytes_arg("data", data, length)?.unwrap_or_default())
        })
    }
}

/// Frees the registration like `zkc_registration_free`, but blocks until the server has confirmed
/// the deletion of its znode. The registration is freed even on failure.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_close(registration: *mut zkc_registration_t) -> i32 {
    let step = |zkc_registration_t(_, path): &_| format!("delete {path}");
    // SAFETY: the C API requires the pointer to be NULL or an object that is freed only once.
    unsafe { close_named_object(registration, step, |registration| registration.0.recipe.close()) }
}

/// Frees the registration, and deletes its znode in the background. Does nothing if `registration`
/// is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_registration_free(registration: *mut zkc_registration_t) {
    // SAFETY: the C API requires the pointer to be NULL or an object that is freed only once.
    unsafe { free_object(registration, |registration| registration.0.recipe.stop_listening()) }
}

fn report(state: RegistrationState) -> StatusReport {
    match state {
        RegistrationState::Registered => StatusReport::new(ZKC_REGISTERED),
        RegistrationState::Suspect => StatusReport::new(ZKC_SUSPECT),
        RegistrationState::Conflict => StatusReport::new(ZKC_CONFLICT),
        RegistrationState::Failed(error) => StatusReport::with_error(ZKC_FAILED, &error),
    }
}
