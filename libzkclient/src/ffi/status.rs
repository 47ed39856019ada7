//! Defines the states of locks, contenders, registrations and caches, and their callback.

use std::ffi::{CString, c_char, c_void};

use super::boundary::UserData;
use super::codes::ZKC_OK;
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

/// The state of a contender, registration or cache. The struct and its strings are valid only
/// during the callback, and the strings are never NULL.
#[repr(C)]
pub struct zkc_status_t {
    /// The state, such as `ZKC_HELD`.
    pub state: i32,
    /// The reason for `ZKC_LOST` or `ZKC_FAILED` as a result code, and otherwise `ZKC_OK`.
    pub code: i32,
    /// A description of that reason, or an empty string.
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
    error: Option<Error>,
    grant: Option<Grant>,
}

impl StatusReport {
    pub(super) fn new(state: i32) -> StatusReport {
        StatusReport { state, error: None, grant: None }
    }

    pub(super) fn with_error(state: i32, error: Error) -> StatusReport {
        StatusReport { error: Some(error), ..StatusReport::new(state) }
    }

    pub(super) fn held(grant: Grant) -> StatusReport {
        StatusReport { grant: Some(grant), ..StatusReport::new(ZKC_HELD) }
    }

    pub(super) fn deliver(&self, callback: zkc_status_fn, data: &UserData) {
        let Some(callback) = callback else { return };
        let message = self.error.as_ref().map(Error::to_string).unwrap_or_default();
        let message = CString::new(message).unwrap_or_default();
        let path = CString::new(self.grant.as_ref().map_or("", Grant::path)).unwrap_or_default();
        let status = zkc_status_t {
            state: self.state,
            code: self.error.as_ref().map_or(ZKC_OK, |error| error.code().0),
            message: message.as_ptr(),
            token: self.grant.as_ref().map_or(0, Grant::token),
            path: path.as_ptr(),
        };
        // SAFETY: the application provided the callback, `data` keeps its user data alive, and the
        // strings outlive the call.
        unsafe { callback(&raw const status, data.get()) };
    }
}
