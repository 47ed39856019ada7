//! The C functions that open, inspect and close a client, or drive it from an external event loop.

use std::ffi::c_char;
use std::sync::Arc;

use zk_wire::connect::PASSWORD_BYTES;

use super::boundary::{UserData, catch_panic, ffi_guard, read_sized, str_arg, write_output};
use super::call::{has_passed, init_sized, wrap_watcher};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_INVALID_STATE, ZKC_OK};
use super::failure::{record_error, truncate};
use super::objects::result_code;
use super::options::{ZKC_OPEN_LOOP, read_options, zkc_options_t};
use super::registry::{self, ClientEntry, zkc_client_t};
use super::types;
use crate::api::client::{Watcher, WeakClient};
use crate::api::driver::Driver;
use crate::error::{Error, Result};
use crate::runtime::sync::Mutex;
use crate::state::State;

/// Opens a client and writes its handle to `out`. If `wait` is true, waits for a session first.
///
/// # Safety
/// `options`, the pointers inside it, and `out` must each be valid or NULL.
unsafe fn open(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
    wait: bool,
) -> Result<()> {
    // SAFETY: the caller guarantees that `out` is writable or NULL.
    unsafe { write_output(out, std::ptr::null_mut()) };

    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let options = unsafe { read_sized("options", options, zkc_options_t::defaults()) }?;
    // Take ownership before anything else can fail, so that the user data is also freed on errors.
    let data = UserData::new(options.user_data, options.drop);
    if out.is_null() {
        return Err(Error::argument("out", "NULL is not allowed"));
    }

    for (name, timeout_ms) in [
        ("options.call_timeout_ms", options.call_timeout_ms),
        ("options.connect_timeout_ms", options.connect_timeout_ms),
        ("options.give_up_after_ms", options.give_up_after_ms),
    ] {
        if has_passed(timeout_ms) {
            let reason = format!("must be -1 or more, not {}", timeout_ms.cast_signed());
            return Err(Error::argument(name, reason));
        }
    }

    // The watcher needs the client's state but must be created first, so the client is filled in
    // later.
    let session: Arc<Mutex<Option<WeakClient>>> = Arc::default();
    let session_ref = session.clone();
    let state = move || {
        let client = session_ref.lock().ok().and_then(|client| client.clone());
        client.map_or(State::NotConnected, |client| client.state())
    };
    // Even without a callback, the user data must live as long as the handle.
    let watcher = match options.watcher {
        Some(callback) => wrap_watcher(callback, data, state),
        None => Watcher::new(move |_| {
            let _kept = &data;
        }),
    };
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let builder = unsafe { read_options(&options, watcher) }?;

    let entry = if options.flags & ZKC_OPEN_LOOP == 0 {
        ClientEntry { client: builder.open()?, driver: None }
    } else if wait {
        let reason = "zkc_connect does not support ZKC_OPEN_LOOP; use zkc_open instead";
        return Err(Error::argument("options.flags", reason));
    } else {
        let driver = builder.open_driver()?;
        ClientEntry { client: driver.client().clone(), driver: Some(Mutex::new(driver)) }
    };
    *session.lock().expect("no code panics while holding this lock") =
        Some(entry.client.clone().downgrade());

    if wait && let Err(error) = entry.client.wait_connected(options.call_timeout_ms) {
        let error = entry.client.with_timeout_reason(error);
        // Closing fails if the client is already closed, which is harmless.
        let _ = entry.client.close();
        return Err(error);
    }

    let handle = registry::add(entry)?;
    // SAFETY: the pointer is not NULL, so the caller guarantees that it is writable.
    unsafe { out.write(handle) };
    Ok(())
}

/// Opens a handle without waiting for a connection. You can start making calls immediately.
///
/// `options` may be NULL. `out` is required, and receives the handle, or NULL on failure. Returns
/// `ZKC_BAD_ARGUMENTS` if the options are invalid, and `ZKC_SYSTEM_ERROR` if the process has run
/// out of threads or file descriptors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_open(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    ffi_guard(|| result_code(unsafe { open(options, out, false) }))
}

/// Opens a handle like `zkc_open`, and waits up to `call_timeout_ms` for the session to be
/// established.
///
/// Returns `ZKC_OPERATION_TIMEOUT` on timeout, and `ZKC_SESSION_EXPIRED` if the session to resume
/// has expired. `zkc_last_error` gives the reason for a failure, such as an unknown host, a refused
/// connection, an unresponsive server, a wrong port or an unusable TLS file.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_connect(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    ffi_guard(|| result_code(unsafe { open(options, out, true) }))
}

/// Closes the handle and ends its session, which removes its ephemeral znodes and watches.
///
/// Pending calls are answered first, but this function waits at most three seconds for the server.
/// All completions have run by the time it returns, unless you call it from a callback, in which
/// case it does not wait.
///
/// With `ZKC_OPEN_LOOP`, pending completions may never run if you close the handle from a callback
/// or while it has no connection.
///
/// Returns `ZKC_CLOSING` if the handle is already closed. In a forked child, returns
/// `ZKC_API_ERROR` and leaves the parent's session open.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_close(client: *mut zkc_client_t) -> i32 {
    ffi_guard(|| match registry::remove(client) {
        Err(error) => record_error(&error),
        Ok(entry) => result_code(close(&entry)),
    })
}

fn close(entry: &ClientEntry) -> Result<()> {
    let Some(driver) = &entry.driver else { return entry.client.close() };
    entry.client.start_close(|| ())?;
    // Inside a callback the driver is already running, and finishes the close itself.
    let Ok(mut driver) = driver.try_lock() else { return Ok(()) };
    while entry.client.state() != State::Closed {
        driver.process(crate::api::client::CLOSE_WAIT_MS)?;
    }
    Ok(())
}

fn with_entry(client: *const zkc_client_t, action: impl FnOnce(&ClientEntry) -> i32) -> i32 {
    ffi_guard(|| match registry::get(client) {
        Ok(entry) => action(&entry),
        Err(error) => record_error(&error),
    })
}

/// Returns the session state as a `ZKC_STATE_*` value. A closed or NULL handle is reported as
/// `ZKC_STATE_CLOSED`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_state(client: *const zkc_client_t) -> i32 {
    catch_panic(|| match registry::get(client) {
        Ok(entry) => entry.client.state() as i32,
        Err(_) => State::Closed as i32,
    })
}

/// Returns the name of a `ZKC_STATE_*` value, such as "connected", or "unknown". The string is
/// static.
#[unsafe(no_mangle)]
pub extern "C" fn zkc_session_state_name(state: i32) -> *const c_char {
    let name = match state {
        types::ZKC_STATE_NOT_CONNECTED => c"not connected",
        types::ZKC_STATE_DISCONNECTED => c"disconnected",
        types::ZKC_STATE_CONNECTING => c"connecting",
        types::ZKC_STATE_ASSOCIATING => c"associating",
        types::ZKC_STATE_CONNECTED => c"connected",
        types::ZKC_STATE_READ_ONLY => c"connected read-only",
        types::ZKC_STATE_EXPIRED => c"expired",
        types::ZKC_STATE_AUTH_FAILED => c"auth failed",
        types::ZKC_STATE_CLOSED => c"closed",
        _ => c"unknown",
    };
    name.as_ptr()
}

/// Waits up to `wait_ms` for the session to be established, or indefinitely if `wait_ms` is 0.
/// Returns `ZKC_OPERATION_TIMEOUT` on timeout, after which the handle keeps trying to connect.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_wait_connected(client: *mut zkc_client_t, wait_ms: u64) -> i32 {
    with_entry(client, |ClientEntry { client, .. }| {
        // The shortest wait still reports an established or ended session.
        let wait_ms = if has_passed(wait_ms) { 1 } else { wait_ms };
        result_code(
            client.wait_connected(wait_ms).map_err(|error| client.with_timeout_reason(error)),
        )
    })
}

/// Describes why the connection to each server failed.
///
/// Writes a NUL-terminated message to `buffer`, truncated to fit `size` bytes. `size` must be at
/// least 1. The message is empty while the handle is connected.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_why_not_connected(
    client: *const zkc_client_t,
    buffer: *mut c_char,
    size: usize,
) -> i32 {
    with_entry(client, |entry| {
        let text = entry.client.why_not_connected().unwrap_or_default();
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        unsafe { write_text(truncate(&text, size.saturating_sub(1)), buffer, size) }
    })
}

/// Copies `text` to `buffer` as a C string. Returns `ZKC_BAD_ARGUMENTS` if it does not fit.
///
/// # Safety
/// `buffer` must be NULL or point to `size` writable bytes.
unsafe fn write_text(text: &str, buffer: *mut c_char, size: usize) -> i32 {
    if buffer.is_null() || size <= text.len() {
        return ZKC_BAD_ARGUMENTS;
    }
    // SAFETY: `buffer` has `size` writable bytes, which is enough for the text and its terminator.
    unsafe {
        std::ptr::copy_nonoverlapping(text.as_ptr(), buffer.cast(), text.len());
        buffer.add(text.len()).write(0);
    }
    ZKC_OK
}

/// Retrieves the session's ID, password and negotiated timeout, so that another handle can resume
/// the session. The ID is 0 until a session is established.
///
/// Each output may be NULL. `password` must have space for 16 bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_session(
    client: *const zkc_client_t,
    id: *mut i64,
    password: *mut u8,
    timeout_ms: *mut i32,
) -> i32 {
    with_entry(client, |entry| {
        let identity = entry.client.identity();
        // SAFETY: the C API requires `id` to be writable or NULL.
        unsafe { write_output(id, identity.id) };
        if !password.is_null() {
            let bytes = identity.password.len().min(PASSWORD_BYTES);
            // SAFETY: `password` is not NULL, so the C API requires it to have 16 writable bytes.
            unsafe { std::ptr::copy_nonoverlapping(identity.password.as_ptr(), password, bytes) };
        }
        // SAFETY: the C API requires `timeout_ms` to be writable or NULL.
        unsafe { write_output(timeout_ms, entry.client.session_timeout_ms()) };
        ZKC_OK
    })
}

/// Writes the current server's address to `buffer` as a NUL-terminated `ip:port` string. A `size`
/// of 64 is always enough. The string is empty if the handle is neither connected nor connecting.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_server(
    client: *const zkc_client_t,
    buffer: *mut c_char,
    size: usize,
) -> i32 {
    with_entry(client, |entry| {
        let text = entry.client.server().map(|server| server.to_string()).unwrap_or_default();
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        unsafe { write_text(&text, buffer, size) }
    })
}

/// Replaces the server list. `servers` must not include a chroot. The session may move to another
/// server, with a probability chosen to keep the load balanced.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_set_servers(client: *mut zkc_client_t, servers: *const c_char) -> i32 {
    with_entry(client, |entry| {
        // SAFETY: the C API requires every pointer argument to be valid or NULL.
        let servers = unsafe { str_arg("servers", servers) };
        result_code(servers.and_then(|servers| entry.client.set_servers(servers)))
    })
}

/// Returns the number of calls that are waiting for a reply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_outstanding(client: *const zkc_client_t) -> u64 {
    registry::get(client).map_or(0, |entry| entry.client.outstanding() as u64)
}

/// Statistics about a handle since it was opened, across all of its sessions.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct zkc_stats_t {
    /// The size of this struct, which `zkc_stats` sets. Later versions may append fields.
    pub size: usize,
    /// The number of submitted requests, excluding pings and handshakes.
    pub requests: u64,
    /// The number of replies that were matched to a request.
    pub replies: u64,
    /// The number of watch events received.
    pub events: u64,
    /// The number of connections on which the session was established.
    pub connects: u64,
    /// The number of connection attempts.
    pub dials: u64,
    /// The number of sessions that have expired, on the server or after `give_up_after_ms`.
    pub expiries: u64,
    /// The time since a server last granted the session or sent a reply or an event, or -1 if no
    /// server has. Replies to pings are included.
    pub since_last_reply_ms: i64,
}

/// Writes the handle's statistics to `out`. Pass `sizeof(zkc_stats_t)` as `size`. This function
/// does not block.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_stats(
    client: *const zkc_client_t,
    out: *mut zkc_stats_t,
    size: usize,
) -> i32 {
    with_entry(client, |entry| {
        let stats = entry.client.stats();
        let stats = zkc_stats_t {
            size,
            requests: stats.requests,
            replies: stats.replies,
            events: stats.events,
            connects: stats.connects,
            dials: stats.dials,
            expiries: stats.expiries,
            since_last_reply_ms: stats.since_last_reply_ms.map_or(-1, |ms| ms as i64),
        };
        // SAFETY: the C API requires `out` to be NULL or to have `size` writable bytes.
        unsafe { init_sized(out, size, stats) }
    })
}

fn with_driver(client: *const zkc_client_t, action: impl FnOnce(&mut Driver) -> i32) -> i32 {
    with_entry(client, |entry| match &entry.driver {
        None => ZKC_INVALID_STATE,
        Some(driver) => match driver.try_lock() {
            Ok(mut driver) => action(&mut driver),
            // Either this call comes from a callback, or another thread is driving the handle.
            Err(_) => super::codes::ZKC_API_ERROR,
        },
    })
}

/// Retrieves the file descriptor that your event loop must poll for readability.
///
/// The descriptor never changes. It belongs to the handle, so do not read from it or close it.
/// Returns `ZKC_INVALID_STATE` unless the handle was opened with `ZKC_OPEN_LOOP`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_fd(client: *const zkc_client_t, fd: *mut i32) -> i32 {
    with_driver(client, |driver| {
        if fd.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: the pointer is not NULL, so the C API requires it to be writable.
        unsafe { fd.write(driver.fd()) };
        ZKC_OK
    })
}

/// Retrieves the poll timeout for a handle that was opened with `ZKC_OPEN_LOOP`.
///
/// When this time has passed, call `zkc_process` even if the descriptor is not readable. A value of
/// -1 means that there is no timeout. Query it again after every call to `zkc_process`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_wait_ms(client: *mut zkc_client_t, wait_ms: *mut i64) -> i32 {
    with_driver(client, |driver| {
        if wait_ms.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        let wait = driver.wait_ms().map_or(-1, |ms| i64::try_from(ms).unwrap_or(i64::MAX));
        // SAFETY: the pointer is not NULL, so the C API requires it to be writable.
        unsafe { wait_ms.write(wait) };
        ZKC_OK
    })
}

/// Performs pending I/O for a handle that was opened with `ZKC_OPEN_LOOP`, and runs its callbacks
/// on the calling thread. Do not call this function from a callback.
///
/// Waits up to `wait_ms` for work, so pass 0 if your event loop has already waited. Returns
/// `ZKC_OK` even if there was nothing to do.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_process(client: *mut zkc_client_t, wait_ms: u64) -> i32 {
    let wait_ms = if has_passed(wait_ms) { 0 } else { wait_ms };
    with_driver(client, |driver| result_code(driver.process(wait_ms)))
}
