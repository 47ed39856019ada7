//! The C functions for individual requests, such as creating, reading or deleting a znode.
//!
//! A function blocks if `call` is NULL or has no completion. It then returns the result code and,
//! unless `out` is NULL, also writes a result to `out`, even on failure. The caller frees that
//! result with `zkc_result_free`.
//!
//! If `call` has a completion, `ZKC_OK` means that `out` was set to NULL and the completion will be
//! called exactly once. After any other code, the completion is never called.

use std::ffi::{c_char, c_void};

use zk_wire::request::ReconfigRequest;

use super::boundary::{bytes_arg, optional_str, str_arg};
use super::call::{
    CallUserData, run_blocking, run_on_path, run_request, run_with_options, zkc_call_t,
};
use super::codes::ZKC_OK;
use super::registry::{self, zkc_client_t};
use super::result::zkc_result_t;
use super::types::{
    ZKC_CONTAINER, ZKC_EPHEMERAL, ZKC_EPHEMERAL_SEQUENTIAL, ZKC_PERSISTENT,
    ZKC_PERSISTENT_SEQUENTIAL, ZKC_TTL, ZKC_TTL_SEQUENTIAL, parse_acl, zkc_acl_t,
};
use crate::api::calls::{self, Mode};
use crate::error::{Error, Result};

/// Converts a C create mode. `ttl_ms` must be positive for the two TTL modes, and 0 otherwise.
pub(super) fn parse_mode(mode: i32, ttl_ms: i64) -> Result<Mode> {
    let has_ttl = matches!(mode, ZKC_TTL | ZKC_TTL_SEQUENTIAL);
    if has_ttl != (ttl_ms > 0) || ttl_ms < 0 {
        let reason = format!(
            "{ttl_ms} is invalid for mode {mode}; use 1 or more for a TTL mode, and 0 otherwise"
        );
        return Err(Error::argument("ttl_ms", reason));
    }

    Ok(match mode {
        ZKC_PERSISTENT => Mode::Persistent,
        ZKC_EPHEMERAL => Mode::Ephemeral,
        ZKC_PERSISTENT_SEQUENTIAL => Mode::PersistentSequential,
        ZKC_EPHEMERAL_SEQUENTIAL => Mode::EphemeralSequential,
        ZKC_CONTAINER => Mode::Container,
        ZKC_TTL => Mode::Ttl(ttl_ms),
        ZKC_TTL_SEQUENTIAL => Mode::TtlSequential(ttl_ms),
        other => return Err(Error::argument("mode", format!("unknown value {other}"))),
    })
}

/// Creates a znode. The result contains its path and stat.
///
/// To store null data, pass NULL for `data` and 0 for `length`. To use the handle's `default_acl`,
/// pass NULL for `acl` and 0 for `acl_count`. `ttl_ms` must be positive for the `ZKC_TTL*` modes,
/// and 0 otherwise.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_create(
    client: *mut zkc_client_t,
    path: *const c_char,
    data: *const c_void,
    length: usize,
    acl: *const zkc_acl_t,
    acl_count: usize,
    mode: i32,
    ttl_ms: i64,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let entries = &mut Vec::new();
    // SAFETY: the C API requires every pointer argument to be valid or NULL. The request is encoded
    // before this function returns, so no borrow outlives the call.
    unsafe {
        run_request(client, call, out, zkc_result_t::with_path, |entry, _| {
            *entries = parse_acl(acl, acl_count, entry.client.default_acl())?;
            let mode = parse_mode(mode, ttl_ms)?;
            let path = str_arg("path", path)?;
            Ok(calls::create(path, bytes_arg("data", data, length)?, entries, mode))
        })
    }
}

/// Deletes a znode that has no children. A `version` of -1 matches any version.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_delete(
    client: *mut zkc_client_t,
    path: *const c_char,
    version: i32,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let build_call = |path, _| calls::delete(path, version);
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_on_path(client, path, call, out, build_call, zkc_result_t::empty) }
}

/// Creates a znode and its ancestors, skipping any that already exist. The new znodes are
/// persistent and empty, and have the handle's `default_acl`. This call always blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_create_all(client: *mut zkc_client_t, path: *const c_char) -> i32 {
    run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let path = unsafe { str_arg("path", path) }?;
        client.create_all(path).map(|()| ZKC_OK)
    })
}

/// Deletes a znode and all of its descendants. It is not an error if the znode does not exist.
///
/// This call always blocks, and is not atomic. Returns `ZKC_NOT_EMPTY` if other clients keep
/// creating children.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_delete_all(client: *mut zkc_client_t, path: *const c_char) -> i32 {
    run_blocking(client, |client| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let path = unsafe { str_arg("path", path) }?;
        client.remove_all(path).map(|()| ZKC_OK)
    })
}

/// Reads a znode's stat, or returns `ZKC_NO_NODE` if the znode does not exist. A requested watch is
/// set in either case.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_exists(
    client: *mut zkc_client_t,
    path: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_on_path(client, path, call, out, calls::exists, zkc_result_t::with_stat) }
}

/// Reads a znode's data and stat.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_get(
    client: *mut zkc_client_t,
    path: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_on_path(client, path, call, out, calls::get, zkc_result_t::with_data) }
}

/// Sets a znode's data. A `version` of -1 matches any version. The result contains the new stat.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_set(
    client: *mut zkc_client_t,
    path: *const c_char,
    data: *const c_void,
    length: usize,
    version: i32,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_request(client, call, out, zkc_result_t::with_stat, |_, _| {
            Ok(calls::set(str_arg("path", path)?, bytes_arg("data", data, length)?, version))
        })
    }
}

/// Lists the names of a znode's children in no particular order. The result also contains the
/// znode's stat.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_children(
    client: *mut zkc_client_t,
    path: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_on_path(client, path, call, out, calls::children2_as, zkc_result_t::with_children)
    }
}

/// Reads a znode's ACL and stat.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_get_acl(
    client: *mut zkc_client_t,
    path: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let build_call = |path, _| calls::get_acl(path);
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_on_path(client, path, call, out, build_call, zkc_result_t::with_acl) }
}

/// Sets a znode's ACL. `version` is the expected ACL version, or -1 to match any version. The
/// result contains the new stat. A NULL `acl` selects the handle's `default_acl`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_set_acl(
    client: *mut zkc_client_t,
    path: *const c_char,
    acl: *const zkc_acl_t,
    acl_count: usize,
    version: i32,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let entries = &mut Vec::new();
    // SAFETY: the C API requires every pointer argument to be valid or NULL. The request is encoded
    // before this function returns, so no borrow outlives the call.
    unsafe {
        run_request(client, call, out, zkc_result_t::with_stat, |entry, _| {
            *entries = parse_acl(acl, acl_count, entry.client.default_acl())?;
            Ok(calls::set_acl(str_arg("path", path)?, entries, version))
        })
    }
}

/// Waits for the server to catch up with the leader, so that later reads see every change that the
/// leader had at the time of this call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_sync(
    client: *mut zkc_client_t,
    path: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let build_call = |path, _| calls::sync(path);
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_on_path(client, path, call, out, build_call, zkc_result_t::empty) }
}

/// Lists this session's ephemeral znodes whose paths begin with `prefix`, in no particular order.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_ephemerals(
    client: *mut zkc_client_t,
    prefix: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_request(client, call, out, zkc_result_t::with_strings, |_, _| {
            Ok(calls::ephemerals(str_arg("prefix", prefix)?))
        })
    }
}

/// Counts all descendants of a znode. Read the count with `zkc_result_number`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_all_children_number(
    client: *mut zkc_client_t,
    path: *const c_char,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let build_call = |path, _| calls::all_children_number(path);
    let build_result = |number: i32| zkc_result_t::with_number(i64::from(number));
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_on_path(client, path, call, out, build_call, build_result) }
}

/// Lists the session's authenticated identities. Read each scheme and ID with `zkc_result_acl`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_who_am_i(
    client: *mut zkc_client_t,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe { run_request(client, call, out, zkc_result_t::with_ids, |_, _| Ok(calls::who_am_i())) }
}

/// Reads the ensemble's membership from `/zookeeper/config`, regardless of the chroot. Use
/// `zkc_result_data` to access it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_get_config(
    client: *mut zkc_client_t,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_request(client, call, out, zkc_result_t::with_data, |_, watch| {
            Ok(calls::get_config(watch))
        })
    }
}

/// Changes the ensemble's membership. The result's data is the new configuration.
///
/// For an incremental change, pass comma-separated `server.N=...` entries in `joining` and server
/// IDs in `leaving`. To replace the membership, pass `members` instead. Unused arguments must be
/// NULL. `version` is the expected configuration version, or -1 to match any version.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_reconfig(
    client: *mut zkc_client_t,
    joining: *const c_char,
    leaving: *const c_char,
    members: *const c_char,
    version: i64,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let request: &mut Option<ReconfigRequest<'_>> = &mut None;
    // SAFETY: the C API requires every pointer argument to be valid or NULL. The request is encoded
    // before this function returns, so no borrow outlives the call.
    unsafe {
        run_request(client, call, out, zkc_result_t::with_data, |_, _| {
            let request = request.insert(ReconfigRequest {
                joining: optional_str("joining", joining)?.map(Into::into),
                leaving: optional_str("leaving", leaving)?.map(Into::into),
                members: optional_str("members", members)?.map(Into::into),
                config_id: version,
            });
            Ok(calls::reconfig(request))
        })
    }
}

/// Adds credentials to the session, such as `user:password` for the `digest` scheme.
///
/// The library resends them whenever it reconnects. If the server rejects them, the session ends
/// with `ZKC_AUTH_FAILED`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_add_auth(
    client: *mut zkc_client_t,
    scheme: *const c_char,
    auth: *const c_void,
    length: usize,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    unsafe {
        run_with_options(call, out, |options, owned| {
            let scheme = str_arg("scheme", scheme)?;
            let auth = bytes_arg("auth", auth, length)?.unwrap_or_default();
            add_auth(client, scheme, auth, options, owned)
        })
    }
}

/// Implements `zkc_add_auth`. Returns `None` if a completion will receive the result.
///
/// # Safety
/// The completion in `options` must be valid or NULL.
unsafe fn add_auth(
    client: *mut zkc_client_t,
    scheme: &str,
    auth: &[u8],
    options: &zkc_call_t,
    owned: CallUserData,
) -> Result<Option<zkc_result_t>> {
    if options.watcher.is_some() {
        return Err(Error::argument("call.watcher", "this call cannot set a watch"));
    }

    let entry = registry::get(client)?;
    let session = entry.client.clone().downgrade();
    let Some(completion) = options.completion else {
        let reply = entry.client.auth(scheme, auth);
        return Ok(Some(zkc_result_t::from_reply(&session, reply, zkc_result_t::empty)));
    };

    let data = owned.completion;
    entry.client.start_auth(scheme, auth, move |reply| {
        let result = zkc_result_t::from_reply(&session, reply, zkc_result_t::empty);
        // SAFETY: the application provided the callback, and `data` keeps its user data alive.
        unsafe { completion(&result, data.get()) };
    })?;
    Ok(None)
}
