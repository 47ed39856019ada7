//! Defines the states of locks, contenders, registrations and caches, and their callback.

use std::ffi::{CStr, CString, c_char, c_void};

use super::boundary::{UserData, ffi_guard};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_OK};
use crate::api::recipes::Grant;
use crate::error::Error;

/// The lock is held, as far as the client can tell.
pub const ZKC_HELD: i32 = 1;
/// The connection was lost. The lock is held until the session expires, which may already have
/// happened, so stop any work that must be exclusive. A registration also has this state while its
/// znode is being created.
pub const ZKC_SUSPECT: i32 = 2;
/// The lock is no longer held, because the session ended or the lock's znode was deleted. A
/// contender also has this state after the server has rejected one of its requests.
pub const ZKC_LOST: i32 = 3;
/// The contender is joining the queue or waiting in it.
pub const ZKC_WAITING: i32 = 4;
/// The registration's znode exists and belongs to this session.
pub const ZKC_REGISTERED: i32 = 5;
/// Another session owns the registration's path. The registration waits until the path is free.
pub const ZKC_CONFLICT: i32 = 6;
/// The registration has stopped for good, or the cache cannot read its subtree.
pub const ZKC_FAILED: i32 = 7;
/// The cache has loaded its subtree over the current connection.
pub const ZKC_CURRENT: i32 = 8;
/// The cache is disconnected or is loading its subtree.
pub const ZKC_STALE: i32 = 9;

/// The state of a contender, registration or cache. In a callback, the struct and its strings are
/// valid only until the callback returns. The strings are never NULL.
#[repr(C)]
pub struct zkc_status_t {
    /// The state, such as `ZKC_HELD`.
    pub state: i32,
    /// The reason for `ZKC_LOST` or `ZKC_FAILED` as a result code, and otherwise `ZKC_OK`.
    pub code: i32,
    /// A description of that reason with the operation and its path, or an empty string. Outside a
    /// callback, it also explains why the handle is not connected.
    pub message: *const c_char,
    /// The fencing token for `ZKC_HELD`, and otherwise 0.
    pub token: i64,
    /// The holder's znode for `ZKC_HELD`, and otherwise an empty string. See `zkc_held_path`.
    pub path: *const c_char,
}

/// A callback that receives the new state of a contender, registration or cache. It runs on the
/// same thread as watchers.
pub type zkc_status_fn =
    Option<unsafe extern "C" fn(status: *const zkc_status_t, user_data: *mut c_void)>;

/// A state in the terms of the C API.
pub(super) struct StatusReport {
    pub(super) state: i32,
    code: i32,
    message: Option<String>,
    grant: Option<Grant>,
}

/// A status together with the strings that it points to.
#[repr(C)]
struct OwnedStatus {
    /// This must be the first field, so that C can use a pointer to the whole struct.
    status: zkc_status_t,
    _strings: [CString; 2],
}

impl StatusReport {
    pub(super) fn new(state: i32) -> StatusReport {
        StatusReport { state, code: ZKC_OK, message: None, grant: None }
    }

    pub(super) fn with_error(state: i32, error: &Error) -> StatusReport {
        let message = Some(error.to_string());
        StatusReport { state, code: error.code().0, message, grant: None }
    }

    pub(super) fn held(grant: Grant) -> StatusReport {
        StatusReport { grant: Some(grant), ..StatusReport::new(ZKC_HELD) }
    }

    /// Replaces the message if there is a more detailed one.
    pub(super) fn explained(self, message: Option<String>) -> StatusReport {
        StatusReport { message: message.or(self.message), ..self }
    }

    fn to_owned_status(&self) -> OwnedStatus {
        let message = self.message.as_deref().unwrap_or_default();
        let path = self.grant.as_ref().map_or("", Grant::path);
        let strings = [message, path].map(|text| CString::new(text).unwrap_or_default());
        let status = zkc_status_t {
            state: self.state,
            code: self.code,
            message: strings[0].as_ptr(),
            token: self.grant.as_ref().map_or(0, Grant::token),
            path: strings[1].as_ptr(),
        };
        OwnedStatus { status, _strings: strings }
    }

    pub(super) fn deliver(&self, callback: zkc_status_fn, data: &UserData) {
        let Some(callback) = callback else { return };
        let owned = self.to_owned_status();
        // SAFETY: the application provided the callback, `data` keeps its user data alive, and the
        // strings outlive the call.
        unsafe { callback(&raw const owned.status, data.get()) };
    }
}

/// Writes the status of an object to `out`. The caller frees it with `zkc_status_free`.
///
/// # Safety
/// `object` must be NULL or a live object, and `out` must be NULL or writable.
pub(super) unsafe fn return_status<T>(
    object: *const T,
    out: *mut *mut zkc_status_t,
    report: impl FnOnce(&T) -> StatusReport,
) -> i32 {
    ffi_guard(|| {
        if out.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: `out` is not NULL, and the caller guarantees that both pointers are valid.
        unsafe {
            out.write(std::ptr::null_mut());
            let Some(object) = object.as_ref() else { return ZKC_BAD_ARGUMENTS };
            out.write(Box::into_raw(Box::new(report(object).to_owned_status())).cast());
        }
        ZKC_OK
    })
}

/// Frees a status from `return_status`.
///
/// # Safety
/// `status` must be NULL, or come from `return_status` and not be used afterward.
pub(super) unsafe fn free_status(status: *mut zkc_status_t) {
    if !status.is_null() {
        // SAFETY: the pointer came from `Box::into_raw` for an `OwnedStatus`.
        drop(unsafe { Box::from_raw(status.cast::<OwnedStatus>()) });
    }
}

pub(super) fn state_name(state: i32) -> &'static CStr {
    match state {
        ZKC_HELD => c"held",
        ZKC_SUSPECT => c"suspect",
        ZKC_LOST => c"lost",
        ZKC_WAITING => c"waiting",
        ZKC_REGISTERED => c"registered",
        ZKC_CONFLICT => c"conflict",
        ZKC_FAILED => c"failed",
        ZKC_CURRENT => c"current",
        ZKC_STALE => c"stale",
        _ => c"unknown",
    }
}
