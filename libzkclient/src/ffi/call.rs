//! How a call is made: blocking, or with a completion, and with which watch and time limit.

use std::ffi::{CString, c_void};

use super::border::{UserData, border, sized};
use super::failure::{fail, fail_of};
use super::registry::{self, Entry, zkc_client_t};
use super::result::zkc_result_t;
use super::types::{ZKC_EVENT_SESSION, zkc_drop_fn, zkc_event_t, zkc_watcher_fn};
use crate::api::call::{Call, Encode};
use crate::api::client::{Client, Watcher};
use crate::error::{Error, Result};
use crate::session::Ticket;
use crate::state::{State, WatchEvent};

/// Callback for the result of a call, called exactly once. The result is borrowed. Runs on the same
/// thread as watchers.
pub type zkc_completion_fn =
    Option<unsafe extern "C" fn(result: *const zkc_result_t, user_data: *mut c_void)>;

/// How a call is made. NULL means blocking, with the handle's time limit, without a watch. Fill it
/// with `zkc_call_init` first.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct zkc_call_t {
    /// `sizeof(zkc_call_t)`, as `zkc_call_init` sets it.
    pub size: usize,
    /// How long to wait for the answer, in ms; 0 for the handle's `call_timeout_ms`. After it the
    /// call fails with `ZKC_OPERATION_TIMEOUT`.
    pub timeout_ms: u64,
    /// Callback for the result. NULL makes the call blocking.
    pub completion: zkc_completion_fn,
    /// For the completion.
    pub user_data: *mut c_void,
    /// Frees `user_data` after the completion, or at once if the call returns an error. Always
    /// called exactly once.
    pub drop: zkc_drop_fn,
    /// Sets a watch with this watcher. Only for exists, get, children and add_watch.
    pub watcher: zkc_watcher_fn,
    /// For the watcher.
    pub watcher_data: *mut c_void,
    /// Frees `watcher_data` when the watch is gone, or if it was never set. Always called exactly
    /// once.
    pub watcher_drop: zkc_drop_fn,
    /// Where the number of the call is written for `zkc_cancel`; may be NULL.
    pub ticket: *mut u64,
}

impl zkc_call_t {
    pub(super) fn blank() -> zkc_call_t {
        zkc_call_t {
            size: size_of::<zkc_call_t>(),
            timeout_ms: 0,
            completion: None,
            user_data: std::ptr::null_mut(),
            drop: None,
            watcher: None,
            watcher_data: std::ptr::null_mut(),
            watcher_drop: None,
            ticket: std::ptr::null_mut(),
        }
    }
}

/// Fills a `zkc_call_t` with the defaults. Give `sizeof(zkc_call_t)`, so that a library that is
/// newer than the program writes no more than the program has.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_call_init(call: *mut zkc_call_t, size: usize) -> i32 {
    // SAFETY: the header's promise.
    border(|| unsafe { fill(call, size, zkc_call_t::blank()) })
}

/// Writes the first `size` bytes of a struct that begins with its size.
///
/// # Safety
/// `to` is NULL or `size` bytes of it can be written.
pub(super) unsafe fn fill<T: Copy>(target: *mut T, size: usize, value: T) -> i32 {
    if target.is_null() || size < size_of::<usize>() || size > 4096 {
        return super::codes::ZKC_BAD_ARGUMENTS;
    }

    let common_size = size.min(size_of::<T>());
    // SAFETY: as promised by the caller; the extra members of a newer program are zeroed.
    unsafe {
        std::ptr::write_bytes(target.cast::<u8>(), 0, size);
        std::ptr::copy_nonoverlapping(
            (&raw const value).cast::<u8>(),
            target.cast::<u8>(),
            common_size,
        );
        target.cast::<usize>().write(size);
    }
    super::codes::ZKC_OK
}

/// Wraps a C watcher.
pub(super) fn watcher(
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
        // SAFETY: the caller's function, with the caller's data, which is not dropped yet.
        unsafe { callback(&event, data.get()) };
    })
}

/// Makes a call with the options in `how`.
///
/// # Safety
/// `how` and `out` are as the header requires.
pub(super) unsafe fn make<'a, R: 'static, E: Encode>(
    handle: *mut zkc_client_t,
    options: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
    build_call: impl FnOnce(&Entry, bool) -> Result<Call<'a, R, E>>,
    build_result: impl FnOnce(R) -> zkc_result_t + Send + 'static,
) -> i32 {
    border(|| {
        if !out.is_null() {
            // SAFETY: not NULL, and as promised by the caller.
            unsafe { out.write(std::ptr::null_mut()) };
        }

        // SAFETY: as promised by the caller.
        let outcome = unsafe { sized("call", options, zkc_call_t::blank()) }.and_then(|options| {
            // Take ownership before anything can fail, so that the user data is dropped on errors
            // too.
            let owned = Owned::of(&options);
            let entry = registry::get(handle)?;
            let call = build_call(&entry, options.watcher.is_some())?;
            // SAFETY: as promised by the caller.
            unsafe { start_or_run(&entry, &options, owned, call, build_result) }
        });

        match outcome {
            Ok(None) => super::codes::ZKC_OK,
            // SAFETY: as promised by the caller.
            Ok(Some(result)) => unsafe { result.hand_out(out) },
            // SAFETY: as promised by the caller.
            Err(error) => unsafe { zkc_result_t::failed(&error).hand_out(out) },
        }
    })
}

pub(super) fn plain(client: *mut zkc_client_t, call: impl FnOnce(&Client) -> Result<i32>) -> i32 {
    border(|| on(client, call).unwrap_or_else(|code| code))
}

/// Runs a call on the client of a handle. A failure is recorded, and its code returned.
pub(super) fn on<T>(
    client: *mut zkc_client_t,
    call: impl FnOnce(&Client) -> Result<T>,
) -> std::result::Result<T, i32> {
    let entry = registry::get(client).map_err(|error| fail(&error))?;
    call(&entry.client).map_err(|error| fail_of(&entry.client, &error))
}

/// The user data that a call takes ownership of.
pub(super) struct Owned {
    pub(super) completion: UserData,
    watcher: UserData,
}

impl Owned {
    pub(super) fn of(options: &zkc_call_t) -> Owned {
        Owned {
            completion: UserData::new(options.user_data, options.drop),
            watcher: UserData::new(options.watcher_data, options.watcher_drop),
        }
    }
}

/// # Safety
/// The pointers in `how` are as the header requires.
unsafe fn start_or_run<R: 'static, E: Encode>(
    entry: &Entry,
    options: &zkc_call_t,
    owned: Owned,
    call: Call<'_, R, E>,
    build_result: impl FnOnce(R) -> zkc_result_t + Send + 'static,
) -> Result<Option<zkc_result_t>> {
    let client = &entry.client;
    let session = client.clone().downgrade();
    let watcher = match options.watcher {
        None => None,
        Some(_) if call.wish.is_none() => {
            return Err(Error::argument("call.watcher", "this call cannot set a watch"));
        }
        Some(callback) => {
            let session = session.clone();
            Some(watcher(callback, owned.watcher, move || session.state()))
        }
    };
    let timeout_ms = match options.timeout_ms {
        0 => client.call_timeout_ms(),
        ms => ms,
    };

    let Some(completion) = options.completion else {
        let subject = call.op.name().zip(call.path);
        return Ok(Some(match (client.run_with(call, watcher, timeout_ms), subject) {
            (Err(error @ Error::Server(_)), Some((op, path))) => {
                zkc_result_t::described(&error, format!("{op} {path}: {error}"))
            }
            (reply, _) => zkc_result_t::of(&session, reply, build_result),
        }));
    };

    let data = owned.completion;
    let Ticket(number) = client.start_with(call, watcher, timeout_ms, move |reply| {
        let result = zkc_result_t::of(&session, reply, build_result);
        // SAFETY: the caller's function, with the caller's data, which is dropped afterwards.
        unsafe { completion(&result, data.get()) };
    })?;
    if !options.ticket.is_null() {
        // SAFETY: not NULL, and as promised by the caller.
        unsafe { options.ticket.write(number) };
    }
    Ok(None)
}

/// Cancels a call: its completion is called with `ZKC_OPERATION_TIMEOUT`. Returns `ZKC_NOTHING` if
/// the reply arrived first.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_cancel(client: *mut zkc_client_t, ticket: u64) -> i32 {
    border(|| match registry::get(client).and_then(|entry| entry.client.cancel(Ticket(ticket))) {
        Ok(true) => super::codes::ZKC_OK,
        Ok(false) => super::codes::ZKC_NOTHING,
        Err(error) => fail(&error),
    })
}
