//! Converts the arguments and results that the C functions of all recipes share.

use std::ffi::c_char;
use std::time::Duration;

use super::boundary::{ffi_guard, str_arg};
use super::call::with_client;
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_NOTHING, ZKC_OK};
use super::failure::{record_error, record_failed_step};
use super::registry::zkc_client_t;
use crate::api::client::Client;
use crate::error::{Error, Result};

pub(super) fn parse_wait(wait_ms: i64) -> Result<Option<Duration>> {
    match wait_ms {
        -1 => Ok(None),
        0.. => Ok(Some(Duration::from_millis(wait_ms.cast_unsigned()))),
        _ => Err(Error::argument("wait_ms", format!("must be -1 or more, not {wait_ms}"))),
    }
}

/// Runs `call` and passes the object that it returns to C. `None` is reported as `ZKC_NOTHING`.
///
/// # Safety
/// `out` must be writable or NULL.
pub(super) unsafe fn return_object<T>(
    client: *mut zkc_client_t,
    out: *mut *mut T,
    call: impl FnOnce(&Client) -> Result<Option<T>>,
) -> i32 {
    ffi_guard(|| {
        if out.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: the pointer is not NULL, so the caller guarantees that it is writable.
        unsafe { out.write(std::ptr::null_mut()) };
        match with_client(client, call) {
            Ok(Some(value)) => {
                // SAFETY: the pointer is not NULL, so the caller guarantees that it is writable.
                unsafe { out.write(Box::into_raw(Box::new(value))) };
                ZKC_OK
            }
            Ok(None) => ZKC_NOTHING,
            Err(code) => code,
        }
    })
}

/// Adds a recipe's operation and path to the message of its failure, and returns `code`.
///
/// # Safety
/// `path` must be NULL or a NUL-terminated string.
pub(super) unsafe fn name_failure(code: i32, operation: &str, path: *const c_char) -> i32 {
    // The message for a bad argument already names that argument.
    if code == ZKC_OK || code == ZKC_BAD_ARGUMENTS {
        return code;
    }
    // SAFETY: both functions have the same requirements.
    let path = unsafe { str_arg("path", path) }.unwrap_or_default();
    record_failed_step(code, &format!("{operation} {path}"))
}

/// Frees an object like `close_object`, and adds `step` to the message of a failure.
///
/// # Safety
/// See `close_object`.
pub(super) unsafe fn close_named_object<T>(
    object: *mut T,
    step: impl FnOnce(&T) -> String,
    close: impl FnOnce(&T) -> Result<()>,
) -> i32 {
    let mut failed_step = None;
    // SAFETY: both functions have the same requirements.
    let code = unsafe {
        close_object(object, |object| {
            close(object).inspect_err(|_| failed_step = Some(step(object)))
        })
    };
    failed_step.map_or(code, |step| record_failed_step(code, &step))
}

pub(super) fn result_code(result: Result<()>) -> i32 {
    match result {
        Ok(()) => ZKC_OK,
        Err(error) => {
            log::debug!("c api: {error}");
            record_error(&error)
        }
    }
}

pub(super) fn wait_result_code(done: bool) -> i32 {
    if done { ZKC_OK } else { ZKC_NOTHING }
}

/// Runs `call` on an object of the C API, and returns the result code.
///
/// # Safety
/// `object` must be NULL, or an object from `return_object` that has not been freed.
pub(super) unsafe fn with_object<T>(object: *const T, call: impl FnOnce(&T) -> Result<()>) -> i32 {
    // SAFETY: the caller guarantees that the pointer is NULL or valid.
    ffi_guard(|| match unsafe { object.as_ref() } {
        Some(object) => result_code(call(object)),
        None => ZKC_BAD_ARGUMENTS,
    })
}

/// Runs `call` like `with_object`, and adds `step` to the message of a failure.
///
/// # Safety
/// See `with_object`.
pub(super) unsafe fn with_named_object<T>(
    object: *const T,
    step: impl FnOnce(&T) -> String,
    call: impl FnOnce(&T) -> Result<()>,
) -> i32 {
    let mut failed_step = None;
    // SAFETY: both functions have the same requirements.
    let code = unsafe {
        with_object(object, |object| call(object).inspect_err(|_| failed_step = Some(step(object))))
    };
    failed_step.map_or(code, |step| record_failed_step(code, &step))
}

/// Runs `close` on an object and then frees it. The object stays in place until `close` has
/// stopped its listener, which may still be using the pointer.
///
/// # Safety
/// `object` must be NULL, or an object from `return_object` that is not used afterward.
unsafe fn close_object<T>(object: *mut T, close: impl FnOnce(&T) -> Result<()>) -> i32 {
    ffi_guard(|| {
        // SAFETY: the caller guarantees that the pointer is NULL or valid.
        let Some(result) = (unsafe { object.as_ref() }).map(close) else {
            return ZKC_BAD_ARGUMENTS;
        };
        // SAFETY: the pointer came from `Box::into_raw`, and the caller frees it only once.
        drop(unsafe { Box::from_raw(object) });
        result_code(result)
    })
}

/// Frees an object like `close_object`, but ignores NULL.
///
/// # Safety
/// See `close_object`.
pub(super) unsafe fn free_object<T>(object: *mut T, close: impl FnOnce(&T)) {
    if !object.is_null() {
        // SAFETY: both functions have the same requirements.
        unsafe {
            close_object(object, |object| {
                close(object);
                Ok(())
            });
        }
    }
}
