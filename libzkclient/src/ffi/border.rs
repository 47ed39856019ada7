//! The entry checks of every function of the C API: catching panics, validating pointers.

use std::ffi::{CStr, c_char, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::codes::ZKC_SYSTEM_ERROR;
use super::failure::recorded;
use crate::error::{Error, Result};

/// Runs the body of a function that returns a code, and records a failure for `zkc_last_error`.
pub(super) fn border(body: impl FnOnce() -> i32) -> i32 {
    recorded(|| caught(body))
}

/// Runs the body of a function. A panic is a bug of the library: it is logged and returned as an
/// error, and the program continues.
pub(super) fn caught(body: impl FnOnce() -> i32) -> i32 {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|_| {
        log::error!("c api: a call has panicked; this is a bug of the library");
        ZKC_SYSTEM_ERROR
    })
}

/// A C string that must be UTF-8 and not NULL.
///
/// # Safety
/// `text` is NULL or ends with a NUL and lives for `'a`.
pub(super) unsafe fn text<'a>(name: &'static str, text: *const c_char) -> Result<&'a str> {
    // SAFETY: as promised above.
    match unsafe { text_or_none(name, text) }? {
        Some(text) => Ok(text),
        None => Err(Error::argument(name, "NULL")),
    }
}

/// A C string that may be NULL.
///
/// # Safety
/// As for [`text`].
pub(super) unsafe fn text_or_none<'a>(
    name: &'static str,
    text: *const c_char,
) -> Result<Option<&'a str>> {
    if text.is_null() {
        return Ok(None);
    }
    // SAFETY: not NULL, and as promised by the caller.
    let text = unsafe { CStr::from_ptr(text) };
    text.to_str().map(Some).map_err(|_| Error::argument(name, "not UTF-8"))
}

/// Bytes; NULL is null data, and then the length must be 0.
///
/// # Safety
/// `data` is NULL or points to `length` bytes that live for `'a`.
pub(super) unsafe fn bytes<'a>(
    name: &'static str,
    data: *const c_void,
    length: usize,
) -> Result<Option<&'a [u8]>> {
    if data.is_null() {
        return match length {
            0 => Ok(None),
            length => Err(Error::argument(name, format!("NULL with a length of {length}"))),
        };
    }
    if length > i32::MAX as usize {
        return Err(Error::argument(
            name,
            format!("{length} bytes; the protocol's limit is 2 GiB"),
        ));
    }

    // SAFETY: not NULL, of a length that a slice may have, and as promised by the caller.
    Ok(Some(unsafe { std::slice::from_raw_parts(data.cast(), length) }))
}

/// An array of `count` elements; NULL only if `count` is 0.
///
/// # Safety
/// `list` is NULL or points to `count` initialised elements that live for `'a`.
pub(super) unsafe fn list<'a, T>(
    name: &'static str,
    list: *const T,
    count: usize,
) -> Result<&'a [T]> {
    if count == 0 {
        return Ok(&[]);
    }
    if list.is_null() || count > isize::MAX as usize / size_of::<T>().max(1) {
        return Err(Error::argument(name, format!("NULL or too long, with a count of {count}")));
    }
    // SAFETY: not NULL, of a length that a slice may have, and as promised by the caller.
    Ok(unsafe { std::slice::from_raw_parts(list, count) })
}

/// Reads a struct that begins with its own size. Members that an older caller does not have are
/// taken from `default`.
///
/// # Safety
/// `given` is NULL or points to as many bytes as its first member gives.
pub(super) unsafe fn sized<T: Copy>(name: &'static str, source: *const T, default: T) -> Result<T> {
    if source.is_null() {
        return Ok(default);
    }

    // SAFETY: every such struct begins with its size, which the caller has filled in.
    let size = unsafe { source.cast::<usize>().read() };
    if size < size_of::<usize>() || size > 4096 {
        let reason = format!("a size of {size}; fill it with the init function");
        return Err(Error::argument(name, reason));
    }

    let mut value = default;
    let common_size = size.min(size_of::<T>());
    // SAFETY: both are at least `known` bytes, and `T` is plain C data.
    unsafe {
        let target = (&raw mut value).cast::<u8>();
        std::ptr::copy_nonoverlapping(source.cast::<u8>(), target, common_size);
    }
    Ok(value)
}

/// User data that is passed to callbacks, and dropped once by the caller's own function when no
/// callback can need it any more.
pub(super) struct UserData {
    data: *mut c_void,
    drop: Option<unsafe extern "C" fn(*mut c_void)>,
}

// SAFETY: the header documents that callbacks and the drop function run on another thread, and that
// the data must allow that.
unsafe impl Send for UserData {}
// SAFETY: as above; callbacks of one handle run one at a time.
unsafe impl Sync for UserData {}

impl UserData {
    pub(super) fn new(
        data: *mut c_void,
        drop: Option<unsafe extern "C" fn(*mut c_void)>,
    ) -> UserData {
        UserData { data, drop }
    }

    pub(super) fn get(&self) -> *mut c_void {
        self.data
    }
}

impl Drop for UserData {
    fn drop(&mut self) {
        if let Some(drop) = self.drop {
            // SAFETY: the caller's function for exactly this pointer, called once.
            unsafe { drop(self.data) };
        }
    }
}
