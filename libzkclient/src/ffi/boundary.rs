//! Guards the boundary between C and Rust by catching panics and validating pointer arguments.

use std::ffi::{CStr, c_char, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::codes::ZKC_SYSTEM_ERROR;
use super::failure::with_last_error;
use crate::error::{Error, Result};

/// Runs the body of a C function that returns a result code. Catches panics, and records any
/// failure for `zkc_last_error`.
pub(super) fn ffi_guard(body: impl FnOnce() -> i32) -> i32 {
    with_last_error(|| catch_panic(body))
}

/// Runs `body` without letting a panic unwind into C.
///
/// A panic is a bug in the library. It is logged and reported as `ZKC_SYSTEM_ERROR`, so that the
/// application can continue.
pub(super) fn catch_panic(body: impl FnOnce() -> i32) -> i32 {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|_| {
        log::error!("c api: a call panicked; this is a bug in libzkclient");
        ZKC_SYSTEM_ERROR
    })
}

/// Borrows a required string argument. Fails if it is NULL or not valid UTF-8.
///
/// # Safety
/// `text` must be NULL, or a NUL-terminated string that is valid for `'a`.
pub(super) unsafe fn str_arg<'a>(name: &'static str, text: *const c_char) -> Result<&'a str> {
    // SAFETY: `optional_str` has the same requirements as this function.
    unsafe { optional_str(name, text) }?.ok_or_else(|| Error::argument(name, "NULL is not allowed"))
}

/// Borrows a string argument that may be NULL. Fails if it is not valid UTF-8.
///
/// # Safety
/// `text` must be NULL, or a NUL-terminated string that is valid for `'a`.
pub(super) unsafe fn optional_str<'a>(
    name: &'static str,
    text: *const c_char,
) -> Result<Option<&'a str>> {
    if text.is_null() {
        return Ok(None);
    }
    // SAFETY: `text` is not NULL, so the caller guarantees that it is a valid C string.
    let text = unsafe { CStr::from_ptr(text) };
    text.to_str().map(Some).map_err(|_| Error::argument(name, "not valid UTF-8"))
}

/// Borrows a byte buffer argument. Returns `None` for null data, which C passes as NULL with a
/// length of 0.
///
/// # Safety
/// `data` must be NULL, or point to `length` bytes that are valid for `'a`.
pub(super) unsafe fn bytes_arg<'a>(
    name: &'static str,
    data: *const c_void,
    length: usize,
) -> Result<Option<&'a [u8]>> {
    if data.is_null() {
        let reason = || format!("NULL requires a length of 0, not {length}");
        return if length == 0 { Ok(None) } else { Err(Error::argument(name, reason())) };
    }
    if length > i32::MAX as usize {
        let reason = format!("{length} bytes exceeds the protocol's limit of 2 GiB");
        return Err(Error::argument(name, reason));
    }

    // SAFETY: the pointer is not NULL, the length is within the limit for slices, and the caller
    // guarantees that the memory stays valid for `'a`.
    Ok(Some(unsafe { std::slice::from_raw_parts(data.cast(), length) }))
}

/// Borrows an array argument, which may be NULL only if `count` is 0.
///
/// # Safety
/// `list` must be NULL, or point to `count` initialized elements that are valid for `'a`.
pub(super) unsafe fn array_arg<'a, T>(
    name: &'static str,
    list: *const T,
    count: usize,
) -> Result<&'a [T]> {
    if count == 0 {
        return Ok(&[]);
    }
    if list.is_null() || count > isize::MAX as usize / size_of::<T>().max(1) {
        let reason = format!("the array is NULL, or its count of {count} is too large");
        return Err(Error::argument(name, reason));
    }
    // SAFETY: the pointer is not NULL, the length is within the limit for slices, and the caller
    // guarantees that the memory stays valid for `'a`.
    Ok(unsafe { std::slice::from_raw_parts(list, count) })
}

/// Copies a struct whose first field is its own size.
///
/// An application built with an older header passes a shorter struct. The missing fields are taken
/// from `default`.
///
/// # Safety
/// `source` must be NULL, or point to as many readable bytes as its size field specifies.
pub(super) unsafe fn read_sized<T: Copy>(
    name: &'static str,
    source: *const T,
    default: T,
) -> Result<T> {
    if source.is_null() {
        return Ok(default);
    }

    // SAFETY: `source` is not NULL, and the caller has initialized its leading size field.
    let size = unsafe { source.cast::<usize>().read() };
    if size < size_of::<usize>() || size > 4096 {
        let reason = format!("invalid struct size {size}; call the struct's init function first");
        return Err(Error::argument(name, reason));
    }

    let mut value = default;
    let common_size = size.min(size_of::<T>());
    // SAFETY: both structs are at least `common_size` bytes long, and `T` is plain C data.
    unsafe {
        let target = (&raw mut value).cast::<u8>();
        std::ptr::copy_nonoverlapping(source.cast::<u8>(), target, common_size);
    }
    Ok(value)
}

/// Stores `value` in an optional output parameter, or discards it if `out` is NULL.
///
/// # Safety
/// `out` must be writable or NULL.
pub(super) unsafe fn write_output<T>(out: *mut T, value: T) {
    if !out.is_null() {
        // SAFETY: the pointer is not NULL, so the caller guarantees that it is writable.
        unsafe { out.write(value) };
    }
}

/// An owned pointer to the application's callback data.
///
/// Dropping this value calls the application's drop function, so it must outlive every callback
/// that uses the pointer.
pub(super) struct UserData {
    data: *mut c_void,
    drop: Option<unsafe extern "C" fn(*mut c_void)>,
}

// SAFETY: the header documents that callbacks and the drop function run on another thread, and that
// the user data must allow this.
unsafe impl Send for UserData {}
// SAFETY: the library never dereferences the pointer, and a handle's callbacks run one at a time.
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
            // SAFETY: the application provided this function to free `data`, and it runs only once.
            unsafe { drop(self.data) };
        }
    }
}
