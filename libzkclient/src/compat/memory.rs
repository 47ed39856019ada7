//! Reads and writes the application's memory. All access to its buffers goes through this module.
//!
//! Memory that is handed to the application comes from `malloc`, with a separate allocation for
//! each string, because applications release it with `free`. Null pointers are never dereferenced.

use std::ffi::{CStr, c_char, c_int};

use zk_wire::{Reader, Writer, jute};

use super::abi::{Acl, AclVector, Id, Stat, StringVector};

/// Borrows a C string, or returns `None` for NULL. The slice must not outlive the current C call.
pub fn c_str<'a>(pointer: *const c_char) -> Option<&'a [u8]> {
    if pointer.is_null() {
        return None;
    }
    // SAFETY: the pointer is not null, so the C API requires a NUL-terminated string that stays
    // valid during the call.
    Some(unsafe { CStr::from_ptr(pointer) }.to_bytes())
}

/// Borrows a byte buffer. Returns `None` for NULL or a negative length, which both mean null data.
pub fn bytes<'a>(pointer: *const c_char, length: c_int) -> Option<&'a [u8]> {
    if pointer.is_null() || length < 0 {
        return None;
    }
    // SAFETY: the pointer is not null, so the C API requires `length` valid bytes during the call.
    Some(unsafe { std::slice::from_raw_parts(pointer.cast::<u8>(), length as usize) })
}

/// Borrows a C array. A count of 0 always gives an empty slice. Otherwise, returns `None` if the
/// pointer is NULL or the count is negative.
pub fn array<'a, T>(pointer: *const T, count: c_int) -> Option<&'a [T]> {
    match count {
        0 => Some(&[]),
        count if pointer.is_null() || count < 0 => None,
        // SAFETY: the pointer is not null, so the C API requires `count` valid elements during the
        // call.
        count => Some(unsafe { std::slice::from_raw_parts(pointer, count as usize) }),
    }
}

/// Reads the value at `pointer`, or returns `None` if the pointer is NULL.
pub fn get<T: Copy>(pointer: *const T) -> Option<T> {
    if pointer.is_null() {
        return None;
    }
    // SAFETY: the pointer is not null, so the C API requires it to point to a valid `T`.
    Some(unsafe { pointer.read() })
}

/// Writes `value` to an output argument, unless the pointer is NULL.
pub fn put<T>(pointer: *mut T, value: T) {
    if !pointer.is_null() {
        // SAFETY: the pointer is not null, so the C API requires it to have space for a `T`.
        unsafe { pointer.write(value) };
    }
}

/// Copies as much of `source` as fits into a C buffer, and returns the number of bytes copied.
pub fn put_bytes(target: *mut c_char, size: c_int, source: &[u8]) -> usize {
    if target.is_null() || size <= 0 {
        return 0;
    }
    let count = source.len().min(size as usize);
    // SAFETY: `target` is not null, so the C API requires it to have space for `size` bytes, and
    // `count` is no larger. `source` does not overlap it.
    unsafe { std::ptr::copy_nonoverlapping(source.as_ptr(), target.cast::<u8>(), count) };
    count
}

/// Copies a string into a C buffer, truncating it to `size - 1` bytes and adding a NUL terminator.
pub fn put_text(target: *mut c_char, size: c_int, source: &[u8]) {
    if size > 0 {
        let count = put_bytes(target, size - 1, source);
        put_bytes(target.wrapping_add(count), 1, &[0]);
    }
}

/// Frees memory that this module allocated.
fn free<T>(pointer: *mut T) {
    // SAFETY: the pointer is NULL, or came from one of the `malloc` and `calloc` calls below.
    unsafe { libc::free(pointer.cast()) };
}

/// Copies `source` into a new C string from `malloc`. Returns NULL if the allocation fails.
pub fn alloc_string(source: &[u8]) -> *mut c_char {
    // SAFETY: `malloc` accepts any size.
    let target = unsafe { libc::malloc(source.len() + 1) }.cast::<c_char>();
    put_text(target, source.len().saturating_add(1).try_into().unwrap_or(0), source);
    target
}

/// Allocates a zeroed array with `calloc`. Returns NULL only if memory runs out, even when `count`
/// is 0.
fn alloc_zeroed<T>(count: usize) -> *mut T {
    // SAFETY: `calloc` accepts any sizes, and checks their product for overflow.
    unsafe { libc::calloc(count, size_of::<T>()) }.cast()
}

/// Decodes a string vector into memory that C can free. Returns `None` if the input is malformed or
/// memory runs out.
pub fn decode_string_vector(reader: &mut Reader<'_>) -> Option<StringVector> {
    let count = reader.count("strings").ok()?.unwrap_or(0);
    if count > reader.rest().len() / 4 {
        return None;
    }

    let data = alloc_zeroed::<*mut c_char>(count);
    let mut vector = StringVector { count: 0, data };
    for index in 0..count {
        let item = reader.buffer("string").ok().map(|text| alloc_string(text.unwrap_or(b"")));
        match item {
            Some(item) if !data.is_null() => put(data.wrapping_add(index), item),
            _ => {
                free_strings(&mut vector);
                return None;
            }
        }
        vector.count += 1;
    }
    Some(vector)
}

/// Frees a vector returned by [`decode_string_vector`].
pub fn free_strings(vector: &mut StringVector) {
    for item in array(vector.data.cast_const(), vector.count).unwrap_or(&[]) {
        free(*item);
    }
    free(vector.data);
    vector.data = std::ptr::null_mut();
}

/// Decodes an ACL into memory that C can free. Returns `None` if the input is malformed or memory
/// runs out.
pub fn decode_acl_vector(reader: &mut Reader<'_>) -> Option<AclVector> {
    let count = reader.count("acl").ok()?.unwrap_or(0);
    if count > reader.rest().len() / 12 {
        return None;
    }

    let data = alloc_zeroed::<Acl>(count);
    let mut vector = AclVector { count: 0, data };
    for index in 0..count {
        match decode_acl_entry(reader) {
            Ok(entry) if !data.is_null() => put(data.wrapping_add(index), entry),
            _ => {
                free_acl(&mut vector);
                return None;
            }
        }
        vector.count += 1;
    }
    Some(vector)
}

fn decode_acl_entry(reader: &mut Reader<'_>) -> jute::Result<Acl> {
    let perms = reader.int("perms")?;
    let scheme = reader.buffer("scheme")?.unwrap_or(b"");
    let id = reader.buffer("id")?.unwrap_or(b"");
    Ok(Acl { perms, id: Id { scheme: alloc_string(scheme), id: alloc_string(id) } })
}

/// Frees a vector returned by [`decode_acl_vector`].
pub fn free_acl(vector: &mut AclVector) {
    for entry in array(vector.data.cast_const(), vector.count).unwrap_or(&[]) {
        free(entry.id.scheme);
        free(entry.id.id);
    }
    free(vector.data);
    vector.data = std::ptr::null_mut();
}

/// Encodes the application's ACL. NULL is encoded as an empty ACL, which servers reject.
pub fn encode_acl(acl: *const AclVector, out: &mut Vec<u8>) {
    // SAFETY: the C API requires `acl` to be valid or NULL.
    let vector = unsafe { acl.as_ref() };
    let entries =
        vector.and_then(|vector| array(vector.data.cast_const(), vector.count)).unwrap_or(&[]);
    out.put_int(entries.len() as i32);
    for entry in entries {
        out.put_int(entry.perms);
        out.put_buffer(c_str(entry.id.scheme));
        out.put_buffer(c_str(entry.id.id));
    }
}

pub fn decode_stat(reader: &mut Reader<'_>) -> Option<Stat> {
    zk_wire::Stat::decode(reader).ok().map(Stat::from)
}

/// Sets the calling thread's `errno`.
pub fn set_errno(code: c_int) {
    // SAFETY: `__errno_location` returns a valid pointer to this thread's `errno`.
    unsafe { *libc::__errno_location() = code };
}
