//! Runs a request on behalf of a C function, either blocking or with a completion callback.

use std::ffi::{CString, c_char, c_void};

use super::boundary::{UserData, ffi_guard, read_sized, str_arg, write_output};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_NOTHING, ZKC_OK};
use super::failure::{record_client_error, record_error};
use super::registry::{self, ClientEntry, zkc_client_t};
use super::result::zkc_result_t;
use super::types::{ZKC_EVENT_SESSION, zkc_drop_fn, zkc_event_t, zkc_watcher_fn};
use crate::api::call::{Call, Encode};
use crate::api::client::{Client, Watcher};
use crate::error::{Error, Result};
use crate::session::Ticket;
use crate::state::{State, WatchEvent};

/// A callback that receives the result of an asynchronous call. It is called exactly once, on the
/// same thread as watchers. The result is valid only until the callback returns.
pub type zkc_completion_fn =
    Option<unsafe extern "C" fn(result: *const zkc_result_t, user_data: *mut c_void)>;

/// The options for a single call. Initialize this struct with `zkc_call_init`.
///
/// If you pass NULL instead, the call blocks, uses the handle's timeout, and sets no watch.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct zkc_call_t {
    /// The size of this struct, which `zkc_call_init` sets.
    pub size: usize,
    /// The time to wait for the reply before failing with `ZKC_OPERATION_TIMEOUT`, or 0 to use the
    /// handle's `call_timeout_ms`.
    pub timeout_ms: u64,
    /// The callback that receives the result, or NULL to make a blocking call.
    pub completion: zkc_completion_fn,
    /// The pointer that is passed to `completion`.
    pub user_data: *mut c_void,
    /// The function that frees `user_data`. It is called exactly once, either after the completion
    /// or immediately if the call returns an error.
    pub drop: zkc_drop_fn,
    /// The callback for the watch that this call sets, or NULL to set no watch. Only `zkc_exists`,
    /// `zkc_get`, `zkc_get_config`, `zkc_children` and `zkc_add_watch` accept a watcher.
    pub watcher: zkc_watcher_fn,
    /// The pointer that is passed to `watcher`.
    pub watcher_data: *mut c_void,
    /// The function that frees `watcher_data` when the watch ends. It is called exactly once, even
    /// if the watch was never set.
    pub watcher_drop: zkc_drop_fn,
    /// An optional output that receives the call's ticket, for use with `zkc_cancel`.
    pub ticket: *mut u64,
}

impl zkc_call_t {
    fn defaults() -> zkc_call_t {
        zkc_call_t { size: size_of::<zkc_call_t>(), ..zkc_call_t::default() }
    }
}

/// Initializes `call` with the default options.
///
/// Pass `sizeof(zkc_call_t)` as `size`, so that a newer library does not write past the end of your
/// struct.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_call_init(call: *mut zkc_call_t, size: usize) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    ffi_guard(|| unsafe { init_sized(call, size, zkc_call_t::defaults()) })
}

/// Initializes a struct whose first field is its own size, writing exactly `size` bytes.
///
/// If the application was built with a newer header, its additional fields are zeroed.
///
/// # Safety
/// `target` must be NULL or point to `size` writable bytes.
pub(super) unsafe fn init_sized<T: Copy>(target: *mut T, size: usize, value: T) -> i32 {
    if target.is_null() || size < size_of::<usize>() || size > 4096 {
        return ZKC_BAD_ARGUMENTS;
    }

    let common_size = size.min(size_of::<T>());
    // SAFETY: `target` has `size` writable bytes, and `common_size` does not exceed either struct.
    unsafe {
        std::ptr::write_bytes(target.cast::<u8>(), 0, size);
        std::ptr::copy_nonoverlapping(
            (&raw const value).cast::<u8>(),
            target.cast::<u8>(),
            common_size,
        );
        target.cast::<usize>().write(size);
    }
    ZKC_OK
}

/// Returns whether an unsigned timeout was computed from a deadline that has passed. The value -1
/// means no limit instead.
pub(super) fn has_passed(timeout_ms: u64) -> bool {
    timeout_ms.cast_signed() < -1
}

/// Wraps a C callback in a [`Watcher`]. `state` supplies the session state for znode events.
pub(super) fn wrap_watcher(
    callback: unsafe extern "C" fn(*const zkc_event_t, *mut c_void),
    data: UserData,
    state: impl Fn() -> State + Send + Sync + 'static,
) -> Watcher {
    Watcher::new(move |event| {
        let (kind, state, path, zxid) = match event {
            WatchEvent::Node { kind, path, zxid } => {
                (*kind, state(), CString::new(path.as_str()).unwrap_or_default(), *zxid)
            }
            WatchEvent::Session(state) => (ZKC_EVENT_SESSION, *state, CString::default(), -1),
        };
        let event = zkc_event_t {
            size: size_of::<zkc_event_t>(),
            kind,
            state: state as i32,
            path: path.as_ptr(),
            zxid,
        };
        // SAFETY: the application provided the callback, and `data` keeps its user data alive.
        unsafe { callback(&event, data.get()) };
    })
}

/// Builds and runs a request, and returns its result code.
///
/// `build_call` receives the client and whether the caller asked for a watch. `build_result`
/// converts a successful reply.
///
/// # Safety
/// `options`, the pointers inside it, and `out` must each be valid or NULL.
pub(super) unsafe fn run_request<'a, R: 'static, E: Encode>(
    handle: *mut zkc_client_t,
    options: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
    build_result: impl FnOnce(R) -> zkc_result_t + Send + 'static,
    build_call: impl FnOnce(&ClientEntry, bool) -> Result<Call<'a, R, E>>,
) -> i32 {
    let run = |options: &zkc_call_t, owned| {
        let entry = registry::get(handle)?;
        let call = build_call(&entry, options.watcher.is_some())?;
        // SAFETY: the caller guarantees that each pointer is valid or NULL.
        unsafe { start_or_run(&entry, options, owned, call, build_result) }
    };
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    unsafe { run_with_options(options, out, run) }
}

/// Works like [`run_request`], for a request that `build_call` makes from a path.
///
/// # Safety
/// `path` must be NULL or a string that is valid for `'a`. See also [`run_request`].
pub(super) unsafe fn run_on_path<'a, R: 'static, E: Encode>(
    handle: *mut zkc_client_t,
    path: *const c_char,
    options: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
    build_call: impl FnOnce(&'a str, bool) -> Call<'a, R, E>,
    build_result: impl FnOnce(R) -> zkc_result_t + Send + 'static,
) -> i32 {
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    unsafe {
        let build_call = |_: &ClientEntry, watch| Ok(build_call(str_arg("path", path)?, watch));
        run_request(handle, options, out, build_result, build_call)
    }
}

/// Passes a call's options and user data to `run`, and returns its result to C. `run` returns
/// `None` if a completion will receive the result.
///
/// # Safety
/// `options`, the pointers inside it, and `out` must each be valid or NULL.
pub(super) unsafe fn run_with_options(
    options: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
    run: impl FnOnce(&zkc_call_t, CallUserData) -> Result<Option<zkc_result_t>>,
) -> i32 {
    ffi_guard(|| {
        // SAFETY: the caller guarantees that `out` is writable or NULL.
        unsafe { write_output(out, std::ptr::null_mut()) };

        // SAFETY: the caller guarantees that each pointer is valid or NULL.
        let options = unsafe { read_sized("call", options, zkc_call_t::defaults()) };
        // Take ownership before anything can fail, so that the user data is also freed on errors.
        match options.and_then(|options| run(&options, CallUserData::new(&options))) {
            Ok(None) => ZKC_OK,
            // SAFETY: the caller guarantees that `out` is writable or NULL.
            Ok(Some(result)) => unsafe { result.return_to_c(out) },
            // SAFETY: the caller guarantees that `out` is writable or NULL.
            Err(error) => unsafe { zkc_result_t::from_error(&error).return_to_c(out) },
        }
    })
}

/// Runs a blocking operation that produces only a result code.
pub(super) fn run_blocking(
    client: *mut zkc_client_t,
    call: impl FnOnce(&Client) -> Result<i32>,
) -> i32 {
    ffi_guard(|| with_client(client, call).unwrap_or_else(|code| code))
}

/// Looks up a handle and passes its client to `call`. On failure, records the error for
/// `zkc_last_error` and returns its code.
pub(super) fn with_client<T>(
    client: *mut zkc_client_t,
    call: impl FnOnce(&Client) -> Result<T>,
) -> std::result::Result<T, i32> {
    let entry = registry::get(client).map_err(|error| record_error(&error))?;
    call(&entry.client).map_err(|error| record_client_error(&entry.client, &error))
}

/// The user data that a call takes ownership of.
pub(super) struct CallUserData {
    pub(super) completion: UserData,
    watcher: UserData,
}

impl CallUserData {
    fn new(options: &zkc_call_t) -> CallUserData {
        CallUserData {
            completion: UserData::new(options.user_data, options.drop),
            watcher: UserData::new(options.watcher_data, options.watcher_drop),
        }
    }
}

/// Starts the call and returns `None` if it has a completion. Otherwise, waits for the result.
///
/// # Safety
/// The pointers in `options` must be valid or NULL.
unsafe fn start_or_run<R: 'static, E: Encode>(
    entry: &ClientEntry,
    options: &zkc_call_t,
    owned: CallUserData,
    call: Call<'_, R, E>,
    build_result: impl FnOnce(R) -> zkc_result_t + Send + 'static,
) -> Result<Option<zkc_result_t>> {
    let client = &entry.client;
    let session = client.clone().downgrade();
    let watcher = match options.watcher {
        None => None,
        Some(_) if call.watch_kind.is_none() => {
            return Err(Error::argument("call.watcher", "this call cannot set a watch"));
        }
        Some(callback) => {
            let session = session.clone();
            Some(wrap_watcher(callback, owned.watcher, move || session.state()))
        }
    };
    let timeout_ms = match options.timeout_ms {
        0 => client.call_timeout_ms(),
        ms if has_passed(ms) => return Err(Error::Timeout { waited_ms: 0, maybe_executed: false }),
        ms => ms,
    };

    let Some(completion) = options.completion else {
        let subject = call.op.name().zip(call.path);
        return Ok(Some(match (client.run_with(call, watcher, timeout_ms), subject) {
            (Err(error @ Error::Server(_)), Some((op, path))) => {
                zkc_result_t::with_error_message(&error, format!("{op} {path}: {error}"))
            }
            (reply, _) => zkc_result_t::from_reply(&session, reply, build_result),
        }));
    };

    let data = owned.completion;
    let Ticket(number) = client.start_with(call, watcher, timeout_ms, move |reply| {
        let result = zkc_result_t::from_reply(&session, reply, build_result);
        // SAFETY: the application provided the callback, and `data` keeps its user data alive.
        unsafe { completion(&result, data.get()) };
    })?;
    // SAFETY: the caller guarantees that `options.ticket` is writable or NULL.
    unsafe { write_output(options.ticket, number) };
    Ok(None)
}

/// Cancels an asynchronous call, whose completion then receives `ZKC_OPERATION_TIMEOUT`. Returns
/// `ZKC_NOTHING` if the reply has already arrived.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cancel(client: *mut zkc_client_t, ticket: u64) -> i32 {
    ffi_guard(|| {
        match registry::get(client).and_then(|entry| entry.client.cancel(Ticket(ticket))) {
            Ok(true) => ZKC_OK,
            Ok(false) => ZKC_NOTHING,
            Err(error) => record_error(&error),
        }
    })
}
