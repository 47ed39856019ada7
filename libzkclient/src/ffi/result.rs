//! Defines the result object of the C API and the functions that read it.

use std::ffi::{CString, c_char, c_void};

use zk_wire::{Acl, Op, Stat};

use super::boundary::write_output;
use super::codes::{self, ZKC_OK, ZKC_RUNTIME_INCONSISTENCY, zkc_strerror};
use super::failure::record_message;
use super::string_list::CStringList;
use super::types::{zkc_acl_t, zkc_stat_t};
use crate::api::calls::Data;
use crate::api::client::WeakClient;
use crate::api::multi::Outcome;
use crate::error::{Error, Result};

/// The result of a call.
///
/// You own the result of a blocking call, and must free it with `zkc_result_free`. A result that is
/// passed to a completion is valid only until the completion returns. Pointers returned by the
/// accessors are valid for as long as the result. The accessors treat NULL as an empty result.
#[derive(Default)]
pub struct zkc_result_t {
    code: i32,
    message: Option<CString>,
    maybe_executed: bool,
    path: Option<CString>,
    data: Option<Vec<u8>>,
    stat: Option<zkc_stat_t>,
    strings: CStringList,
    acl: Vec<(i32, CString, CString)>,
    number: i64,
    items: Vec<zkc_result_t>,
}

/// Converts `text` to a C string, truncating it at the first NUL. Valid paths never contain a NUL.
fn c_string(text: impl Into<Vec<u8>>) -> CString {
    CString::new(text).unwrap_or_else(|error| {
        let end = error.nul_position();
        let mut bytes = error.into_vec();
        bytes.truncate(end);
        CString::new(bytes).expect("the bytes were truncated at the first NUL")
    })
}

impl zkc_result_t {
    pub(super) fn from_reply<R>(
        client: &WeakClient,
        result: Result<R>,
        convert: impl FnOnce(R) -> Self,
    ) -> Self {
        match result {
            Ok(value) => convert(value),
            Err(error) => zkc_result_t::with_error_message(&error, client.explain(&error)),
        }
    }

    pub(super) fn from_error(error: &Error) -> zkc_result_t {
        zkc_result_t::with_error_message(error, error.to_string())
    }

    pub(super) fn with_error_message(error: &Error, message: String) -> zkc_result_t {
        zkc_result_t {
            code: error.code().0,
            message: Some(c_string(message)),
            maybe_executed: error.maybe_executed(),
            ..zkc_result_t::default()
        }
    }

    pub(super) fn empty(_: ()) -> zkc_result_t {
        zkc_result_t::default()
    }

    pub(super) fn with_stat(stat: Stat) -> zkc_result_t {
        zkc_result_t { stat: Some(stat.into()), ..zkc_result_t::default() }
    }

    pub(super) fn with_path((path, stat): (String, Stat)) -> zkc_result_t {
        zkc_result_t { path: Some(c_string(path)), ..zkc_result_t::with_stat(stat) }
    }

    pub(super) fn with_data((data, stat): Data) -> zkc_result_t {
        zkc_result_t { data, ..zkc_result_t::with_stat(stat) }
    }

    pub(super) fn with_bytes(data: Vec<u8>) -> zkc_result_t {
        zkc_result_t { data: Some(data), ..zkc_result_t::default() }
    }

    pub(super) fn and_number(self, number: i64) -> zkc_result_t {
        zkc_result_t { number, ..self }
    }

    pub(super) fn and_strings(self, names: Vec<String>) -> zkc_result_t {
        zkc_result_t { strings: CStringList::of(&names), ..self }
    }

    pub(super) fn with_number(number: i64) -> zkc_result_t {
        zkc_result_t { number, ..zkc_result_t::default() }
    }

    pub(super) fn with_strings(names: Vec<String>) -> zkc_result_t {
        zkc_result_t::default().and_strings(names)
    }

    pub(super) fn with_children((strings, stat): (CStringList, Stat)) -> zkc_result_t {
        zkc_result_t { strings, ..zkc_result_t::with_stat(stat) }
    }

    pub(super) fn with_acl((acl, stat): (Vec<Acl>, Stat)) -> zkc_result_t {
        let entry = |acl: Acl| (acl.perms, c_string(acl.id.scheme()), c_string(acl.id.id()));
        let acl = acl.into_iter().map(entry).collect();
        zkc_result_t { acl, ..zkc_result_t::with_stat(stat) }
    }

    pub(super) fn with_ids(identities: Vec<(String, String)>) -> zkc_result_t {
        let acl = identities.into_iter().map(|(scheme, id)| (0, c_string(scheme), c_string(id)));
        zkc_result_t { acl: acl.collect(), ..zkc_result_t::default() }
    }

    /// Builds the result of a multi. The first failed operation provides its code and message.
    /// `operations` has the type and path of each operation in the request.
    pub(super) fn with_outcomes(
        outcomes: Vec<Outcome>,
        operations: &[(Op, String)],
    ) -> zkc_result_t {
        let mut multi = zkc_result_t::default();
        for (index, outcome) in outcomes.into_iter().enumerate() {
            let mut item = zkc_result_t::with_outcome(outcome);
            if item.code != ZKC_OK && item.code != ZKC_RUNTIME_INCONSISTENCY {
                let mut reason = codes::description(item.code).to_string_lossy().into_owned();
                // A faulty server may send more results than there were operations.
                if let Some((op, path)) = operations.get(index) {
                    reason = format!("{} {path}: {reason}", op.name().unwrap_or_default());
                }
                if multi.code == ZKC_OK {
                    multi.code = item.code;
                    multi.message = Some(c_string(format!(
                        "the operation at index {index} of the multi failed: {reason}"
                    )));
                }
                item.message = Some(c_string(reason));
            }
            multi.items.push(item);
        }
        multi
    }

    fn with_outcome(outcome: Outcome) -> zkc_result_t {
        match outcome {
            Outcome::Created(path, Some(stat)) => zkc_result_t::with_path((path, stat)),
            Outcome::Created(path, None) => {
                zkc_result_t { path: Some(c_string(path)), ..zkc_result_t::default() }
            }
            Outcome::Deleted | Outcome::Checked => zkc_result_t::default(),
            Outcome::Set(stat) => zkc_result_t::with_stat(stat),
            Outcome::Data(data, stat) => zkc_result_t::with_data((data, stat)),
            Outcome::Children(names) => zkc_result_t::with_strings(names),
            Outcome::Failed(code) => zkc_result_t { code: code.0, ..zkc_result_t::default() },
        }
    }

    /// Passes ownership of the result to C through `out`, unless `out` is NULL. Records any error
    /// message for `zkc_last_error`, and returns the result code.
    ///
    /// # Safety
    /// `out` must be writable or NULL.
    pub(super) unsafe fn return_to_c(self, out: *mut *mut zkc_result_t) -> i32 {
        let code = self.code;
        if let Some(message) = &self.message {
            record_message(code, &message.to_string_lossy());
        }
        if !out.is_null() {
            // SAFETY: the pointer is not NULL, so the caller guarantees that it is writable.
            unsafe { out.write(Box::into_raw(Box::new(self))) };
        }
        code
    }
}

/// Frees the result of a blocking call, or does nothing if `result` is NULL. Do not free a result
/// that was passed to a completion.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_free(result: *mut zkc_result_t) {
    if !result.is_null() {
        // SAFETY: the pointer came from `Box::into_raw`, and the caller frees it only once.
        drop(unsafe { Box::from_raw(result) });
    }
}

/// Returns `ZKC_OK` or the call's error code. Returns `ZKC_BAD_ARGUMENTS` if `result` is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_code(result: *const zkc_result_t) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { result.as_ref() }.map_or(super::codes::ZKC_BAD_ARGUMENTS, |result| result.code)
}

/// Returns a message that describes the result, including the details of any failure. Never returns
/// NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_message(result: *const zkc_result_t) -> *const c_char {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    let Some(result) = (unsafe { result.as_ref() }) else { return c"no result".as_ptr() };
    result.message.as_ref().map_or_else(|| zkc_strerror(result.code), |message| message.as_ptr())
}

/// Returns 1 if the call failed but the server may still have executed it, and 0 otherwise.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_maybe_executed(result: *const zkc_result_t) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { result.as_ref() }.map_or(0, |result| i32::from(result.maybe_executed))
}

/// Returns the path of the created znode, or NULL if the call did not create one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_path(result: *const zkc_result_t) -> *const c_char {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    let path = unsafe { result.as_ref() }.and_then(|result| result.path.as_ref());
    path.map_or(std::ptr::null(), |path| path.as_ptr())
}

/// Returns the data, which is not NUL-terminated, and writes its size to `length` unless that is
/// NULL. Returns NULL if the data is null or the call produces no data. For empty data, the pointer
/// is not NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_data(
    result: *const zkc_result_t,
    length: *mut usize,
) -> *const c_void {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    let data = unsafe { result.as_ref() }.and_then(|result| result.data.as_ref());
    // SAFETY: the C API requires `length` to be writable or NULL.
    unsafe { write_output(length, data.map_or(0, Vec::len)) };
    data.map_or(std::ptr::null(), |data| data.as_ptr().cast())
}

/// Returns the znode's stat, or NULL if the result does not include one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_stat(result: *const zkc_result_t) -> *const zkc_stat_t {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    let stat = unsafe { result.as_ref() }.and_then(|result| result.stat.as_ref());
    stat.map_or(std::ptr::null(), std::ptr::from_ref)
}

/// Returns the number of strings, ACL entries, identities or multi results in the result.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_count(result: *const zkc_result_t) -> usize {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { result.as_ref() }
        .map_or(0, |result| result.strings.len().max(result.acl.len()).max(result.items.len()))
}

/// Returns the child name or ephemeral path at `index`, or NULL if `index` is out of range.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_string(
    result: *const zkc_result_t,
    index: usize,
) -> *const c_char {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { result.as_ref() }.map_or(std::ptr::null(), |result| result.strings.get(index))
}

/// Writes the ACL entry or identity at `index` to `out`. For an identity, `perms` is 0. Returns
/// `ZKC_BAD_ARGUMENTS` if `index` is out of range.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_acl(
    result: *const zkc_result_t,
    index: usize,
    out: *mut zkc_acl_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    let entry = unsafe { result.as_ref() }.and_then(|result| result.acl.get(index));
    match entry {
        Some((perms, scheme, id)) if !out.is_null() => {
            let entry = zkc_acl_t { perms: *perms, scheme: scheme.as_ptr(), id: id.as_ptr() };
            // SAFETY: the pointer is not NULL, so the C API requires it to be writable.
            unsafe { out.write(entry) };
            ZKC_OK
        }
        _ => super::codes::ZKC_BAD_ARGUMENTS,
    }
}

/// Returns the descendant count from `zkc_all_children_number`, or the term from `zkc_leader`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_number(result: *const zkc_result_t) -> i64 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { result.as_ref() }.map_or(0, |result| result.number)
}

/// Returns the result of one operation in a multi, or NULL if `index` is out of range. The item
/// belongs to `result`, so do not free it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_result_item(
    result: *const zkc_result_t,
    index: usize,
) -> *const zkc_result_t {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    let item = unsafe { result.as_ref() }.and_then(|result| result.items.get(index));
    item.map_or(std::ptr::null(), std::ptr::from_ref)
}
