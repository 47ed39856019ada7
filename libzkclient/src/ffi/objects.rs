//! Converts the arguments and results that the C functions of all recipes share.

use std::time::Duration;

use super::boundary::ffi_guard;
use super::call::with_client;
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_NOTHING, ZKC_OK};
use super::failure::record_error;
use super::registry::zkc_client_t;
use crate::api::client::Client;
use crate::error::{Error, Result};

pub(super) fn parse_wait(wait_ms: i64) -> Result<Option<Duration>> {
    match wait_ms {
        -1 => Ok(None),
        ms => match u64::try_from(ms) {
            Ok(ms) => Ok(Some(Duration::from_millis(ms))),
            Err(_) => Err(Error::argument("wait_ms", format!("must be -1 or more, not {ms}"))),
        },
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

pub(super) fn result_code(result: Result<()>) -> i32 {
    match result {
        Ok(()) => ZKC_OK,
        Err(error) => record_error(&error),
    }
}

pub(super) fn wait_result_code(done: bool) -> i32 {
    if done { ZKC_OK } else { ZKC_NOTHING }
}
