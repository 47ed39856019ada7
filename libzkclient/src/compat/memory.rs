//! The boundary between C's memory and ours: the only functions that dereference callers' pointers.
//!
//! Memory that the caller keeps comes from malloc, each string separately, because programs release
//! it with `free`. Null pointers are never dereferenced.

use std::ffi::{CStr, c_char, c_int};

use zk_wire::{Reader, Writer, jute};

use super::abi::{Acl, AclVector, Id, Stat, StringVector};

/// A string of the caller; `None` for NULL. It must not outlive the call.
pub fn text<'a>(pointer: *const c_char) -> Option<&'a [u8]> {
    if pointer.is_null() {
        return None;
    }
    // SAFETY: not null, and the interface requires that strings end with NUL and live during the
    // call.
    Some(unsafe { CStr::from_ptr(pointer) }.to_bytes())
}

/// Bytes of the caller; `None` for NULL or a negative length, which both mean no data.
pub fn bytes<'a>(pointer: *const c_char, length: c_int) -> Option<&'a [u8]> {
    if pointer.is_null() || length < 0 {
        return None;
    }
    // SAFETY: not null, and the interface requires `length` valid bytes during the call.
    Some(unsafe { std::slice::from_raw_parts(pointer.cast::<u8>(), length as usize) })
}

/// An array of the caller; `None` for NULL or a negative count, empty for a count of 0.
pub fn array<'a, T>(pointer: *const T, count: c_int) -> Option<&'a [T]> {
    match count {
        0 => Some(&[]),
        count if pointer.is_null() || count < 0 => None,
        // SAFETY: not null, and the interface requires `count` valid elements during the call.
        count => Some(unsafe { std::slice::from_raw_parts(pointer, count as usize) }),
    }
}

/// Reads through a pointer of the caller; `None` for NULL.
pub fn get<T: Copy>(pointer: *const T) -> Option<T> {
    if pointer.is_null() {
        return None;
    }
    // SAFETY: the pointer is not null, so the C API requires it target point target a valid `T`.
    Some(unsafe { pointer.read() })
}

/// Writes through a pointer of the caller, unless it is NULL.
pub fn put<T>(pointer: *mut T, value: T) {
    if !pointer.is_null() {
        // SAFETY: not null, and the interface requires space for a T.
        unsafe { pointer.write(value) };
    }
}

/// Copies as many bytes as fit to the caller. Returns how many.
pub fn put_bytes(target: *mut c_char, size: c_int, source: &[u8]) -> usize {
    if target.is_null() || size <= 0 {
        return 0;
    }
    let count = source.len().min(size as usize);
    // SAFETY: not null, and the interface requires space for `size` bytes, of which no more are
    // written; `from` is ours and does not overlap it.
    unsafe { std::ptr::copy_nonoverlapping(source.as_ptr(), target.cast::<u8>(), count) };
    count
}

/// Copies a string to the caller: cut to `size` - 1 bytes, with its NUL.
pub fn put_text(target: *mut c_char, size: c_int, source: &[u8]) {
    if size > 0 {
        let count = put_bytes(target, size - 1, source);
        put_bytes(target.wrapping_add(count), 1, &[0]);
    }
}

/// Releases what this module allocated.
fn free<T>(pointer: *mut T) {
    // SAFETY: only called with pointers from malloc and calloc below, or NULL.
    unsafe { libc::free(pointer.cast()) };
}

/// A copy in libc's memory, with a NUL; NULL when there is no memory.
pub fn alloc_string(source: &[u8]) -> *mut c_char {
    // SAFETY: malloc may be called with any size.
    let target = unsafe { libc::malloc(source.len() + 1) }.cast::<c_char>();
    put_text(target, source.len().saturating_add(1).try_into().unwrap_or(0), source);
    target
}

/// Zeroed elements in libc's memory; never NULL for a count of 0 while there is memory.
fn alloc_zeroed<T>(count: usize) -> *mut T {
    // SAFETY: calloc may be called with any sizes; it checks their product.
    unsafe { libc::calloc(count, size_of::<T>()) }.cast()
}

/// Decodes a vector of strings into libc's memory. `None` if it is malformed or memory runs out.
pub fn string_vector(reader: &mut Reader<'_>) -> Option<StringVector> {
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

/// Releases a vector of [`string_vector`].
pub fn free_strings(vector: &mut StringVector) {
    for item in array(vector.data.cast_const(), vector.count).unwrap_or(&[]) {
        free(*item);
    }
    free(vector.data);
    vector.data = std::ptr::null_mut();
}

/// Decodes an ACL into libc's memory.
pub fn acl_vector(reader: &mut Reader<'_>) -> Option<AclVector> {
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

/// Releases a vector of [`acl_vector`].
pub fn free_acl(vector: &mut AclVector) {
    for entry in array(vector.data.cast_const(), vector.count).unwrap_or(&[]) {
        free(entry.id.scheme);
        free(entry.id.id);
    }
    free(vector.data);
    vector.data = std::ptr::null_mut();
}

/// Encodes the caller's ACL; NULL is an empty one, which servers refuse.
pub fn encode_acl(acl: *const AclVector, out: &mut Vec<u8>) {
    // SAFETY: `as_ref` checks for null, and the interface requires a valid ACL there.
    let vector = unsafe { acl.as_ref() };
    let entries =
        vector.and_then(|vector| array(vector.data.cast_const(), vector.count)).unwrap_or(&[]);
    out.put_int(entries.len() as i32);
    for entry in entries {
        out.put_int(entry.perms);
        out.put_buffer(text(entry.id.scheme));
        out.put_buffer(text(entry.id.id));
    }
}

/// Decodes a stat.
pub fn stat(reader: &mut Reader<'_>) -> Option<Stat> {
    zk_wire::Stat::decode(reader).ok().map(Stat::from)
}

/// Sets errno of this thread.
pub fn set_errno(code: c_int) {
    // SAFETY: glibc gives each thread its errno.
    unsafe { *libc::__errno_location() = code };
}
