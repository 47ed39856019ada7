//! The C functions that open, inspect and close a client, or drive it from an external event loop.

use std::ffi::{c_char, c_void};
use std::sync::Arc;

use zk_wire::Zxid;
use zk_wire::connect::PASSWORD_BYTES;

use super::boundary::{UserData, catch_panic, ffi_guard, optional_str, read_sized, str_arg};
use super::call::{init_sized, wrap_watcher};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_INVALID_STATE, ZKC_OK};
use super::failure::{record_error, truncate};
use super::registry::{self, ClientEntry, zkc_client_t};
use super::types::{zkc_drop_fn, zkc_watcher_fn};
use crate::api::client::{Client, Settings, Watcher, WeakClient};
use crate::api::driver::Driver;
use crate::error::{Error, Result};
use crate::runtime::security::{Sasl, Source, Tls};
use crate::runtime::sync::Mutex;
use crate::session::Identity;
use crate::state::State;

/// Allows connections to a server that is read-only because it has lost its quorum.
pub const ZKC_OPEN_READ_ONLY: u32 = 1;
/// Replaces an expired session with a new one. Watches and credentials carry over, but ephemeral
/// znodes do not. The watcher is notified of both the expiry and the new connection.
pub const ZKC_OPEN_RECREATE: u32 = 2;
/// Tries the servers in the given order instead of in random order.
pub const ZKC_OPEN_IN_ORDER: u32 = 4;
/// Lets your own event loop drive the handle through `zkc_fd`, `zkc_wait_ms` and `zkc_process`. The
/// library starts no thread for the handle, and rejects blocking calls.
pub const ZKC_OPEN_LOOP: u32 = 8;
/// Disables TLS hostname verification. Anyone with a certificate from the same CA can then
/// impersonate a server.
pub const ZKC_OPEN_ANY_NAME: u32 = 16;

/// The options for opening a handle. Initialize this struct with `zkc_options_init`. The library
/// copies its contents, so you do not need to keep it.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct zkc_options_t {
    /// The size of this struct, which `zkc_options_init` sets.
    pub size: usize,
    /// The connection string, `host[:port][,host[:port]...][/chroot]`, or NULL for
    /// `localhost:2181`.
    pub servers: *const c_char,
    /// The requested session timeout, which must be at least 1 and defaults to 30000. The server
    /// may grant a different timeout.
    pub session_timeout_ms: i32,
    /// A bitwise OR of `ZKC_OPEN_*` flags.
    pub flags: u32,
    /// The timeout for `zkc_connect` and for each call, or 0 for no limit. The default is 30000.
    pub call_timeout_ms: u64,
    /// The maximum number of calls waiting for a reply, or 0 for the default of 1048576. Further
    /// calls fail with `ZKC_THROTTLED`.
    pub pending_max: u64,
    /// The maximum total size of unsent requests, or 0 for the default of 256 MiB.
    pub queued_bytes_max: u64,
    /// The ID of a session to resume, as returned by `zkc_session`, or 0 to create a new session.
    pub session_id: i64,
    /// The password of the session to resume.
    pub session_password: [u8; 16],
    /// An optional callback for changes in the session state.
    pub watcher: zkc_watcher_fn,
    /// The pointer that is passed to `watcher`.
    pub user_data: *mut c_void,
    /// The function that frees `user_data` when the handle is destroyed or fails to open.
    pub drop: zkc_drop_fn,
    /// The CA certificates used to verify servers. Set this field to enable TLS, or leave it NULL
    /// for plaintext connections.
    ///
    /// This field, `tls_certificate` and `tls_key` each accept either PEM text or the path of a
    /// PEM, PKCS#12 or JKS file.
    pub tls_ca: *const c_char,
    /// The client's certificate chain, or NULL to connect without a client certificate.
    pub tls_certificate: *const c_char,
    /// The client's private key, or NULL if `tls_certificate` includes the key.
    pub tls_key: *const c_char,
    /// The private key's password (not a file name), or NULL if the key is not encrypted.
    pub tls_password: *const c_char,
    /// The password for `tls_ca` if it is a PKCS#12 or JKS file, or NULL if none is needed.
    pub tls_ca_password: *const c_char,
    /// The username for SASL authentication with DIGEST-MD5, or NULL to disable that mechanism.
    pub sasl_user: *const c_char,
    /// The password for `sasl_user`.
    pub sasl_password: *const c_char,
    /// The servers' Kerberos service name, usually `zookeeper`, or NULL to disable Kerberos.
    ///
    /// The hostname from `servers` is appended to form the principal. A value that contains `/` is
    /// used as the complete principal.
    pub kerberos_service: *const c_char,
    /// The path of the client's keytab, or NULL to use the ticket cache that `kinit` created.
    pub kerberos_keytab: *const c_char,
    /// The client's principal, or NULL to use the first principal in the keytab or ticket cache.
    pub kerberos_principal: *const c_char,
}

impl zkc_options_t {
    fn defaults() -> zkc_options_t {
        let defaults = Settings::default();
        zkc_options_t {
            size: size_of::<zkc_options_t>(),
            servers: std::ptr::null(),
            session_timeout_ms: defaults.session_timeout_ms,
            flags: 0,
            call_timeout_ms: defaults.call_timeout_ms,
            pending_max: 0,
            queued_bytes_max: 0,
            session_id: 0,
            session_password: [0; PASSWORD_BYTES],
            watcher: None,
            user_data: std::ptr::null_mut(),
            drop: None,
            tls_ca: std::ptr::null(),
            tls_certificate: std::ptr::null(),
            tls_key: std::ptr::null(),
            tls_password: std::ptr::null(),
            tls_ca_password: std::ptr::null(),
            sasl_user: std::ptr::null(),
            sasl_password: std::ptr::null(),
            kerberos_service: std::ptr::null(),
            kerberos_keytab: std::ptr::null(),
            kerberos_principal: std::ptr::null(),
        }
    }
}

/// Initializes `options` with the defaults. Pass `sizeof(zkc_options_t)` as `size`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_options_init(options: *mut zkc_options_t, size: usize) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    ffi_guard(|| unsafe { init_sized(options, size, zkc_options_t::defaults()) })
}

/// Converts the C options, except for the watcher, to client settings.
///
/// # Safety
/// The pointers in `options` must be valid or NULL.
unsafe fn read_settings(options: &zkc_options_t) -> Result<Settings> {
    const KNOWN_FLAGS: u32 = ZKC_OPEN_READ_ONLY
        | ZKC_OPEN_RECREATE
        | ZKC_OPEN_IN_ORDER
        | ZKC_OPEN_LOOP
        | ZKC_OPEN_ANY_NAME;
    if options.flags & !KNOWN_FLAGS != 0 {
        let reason = format!("{:#x} contains unknown flags", options.flags);
        return Err(Error::argument("options.flags", reason));
    }

    let defaults = Settings::default();
    let limit = |value: u64, default: usize| match value {
        0 => default,
        value => usize::try_from(value).unwrap_or(usize::MAX),
    };
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let servers = unsafe { optional_str("options.servers", options.servers) }?;
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let tls = unsafe { read_tls(options) }?;
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let sasl = unsafe { read_sasl(options) }?;

    Ok(Settings {
        servers: servers.map_or(defaults.servers.clone(), str::to_owned),
        session_timeout_ms: options.session_timeout_ms,
        call_timeout_ms: options.call_timeout_ms,
        identity: Identity {
            id: options.session_id,
            password: options.session_password.to_vec(),
            last_zxid: Zxid::ZERO,
        },
        read_only: options.flags & ZKC_OPEN_READ_ONLY != 0,
        recreate: options.flags & ZKC_OPEN_RECREATE != 0,
        shuffle: options.flags & ZKC_OPEN_IN_ORDER == 0,
        pending_max: limit(options.pending_max, defaults.pending_max),
        queued_bytes_max: limit(options.queued_bytes_max, defaults.queued_bytes_max),
        tls,
        sasl,
        watcher: None,
    })
}

/// Returns the TLS settings in `options`, or `None` if TLS is disabled.
///
/// # Safety
/// The pointers in `options` must be valid or NULL.
unsafe fn read_tls(options: &zkc_options_t) -> Result<Option<Tls>> {
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let read = |name, text: *const c_char| unsafe { optional_str(name, text) };
    let source = |name, text| read(name, text).map(|text| text.map(Source::of));
    let Some(ca) = source("options.tls_ca", options.tls_ca)? else {
        if !options.tls_certificate.is_null() || !options.tls_key.is_null() {
            return Err(Error::argument(
                "options.tls_ca",
                "required when a client certificate or key is set",
            ));
        }
        return Ok(None);
    };

    let password = |name, text| read(name, text).map(|text| text.unwrap_or_default().to_owned());
    Ok(Some(Tls {
        ca,
        ca_password: password("options.tls_ca_password", options.tls_ca_password)?,
        certificate: source("options.tls_certificate", options.tls_certificate)?,
        key: source("options.tls_key", options.tls_key)?,
        password: password("options.tls_password", options.tls_password)?,
        checks_names: options.flags & ZKC_OPEN_ANY_NAME == 0,
    }))
}

/// Returns the SASL settings in `options`, or `None` if SASL is disabled.
///
/// # Safety
/// The pointers in `options` must be valid or NULL.
unsafe fn read_sasl(options: &zkc_options_t) -> Result<Option<Sasl>> {
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let read = |name, text: *const c_char| unsafe { optional_str(name, text) };
    let user = read("options.sasl_user", options.sasl_user)?;
    let service = read("options.kerberos_service", options.kerberos_service)?;

    match (user, service) {
        (None, None) => Ok(None),
        (Some(user), None) => {
            let password = read("options.sasl_password", options.sasl_password)?;
            let password = password
                .ok_or_else(|| Error::argument("options.sasl_password", "NULL is not allowed"))?;
            Ok(Some(Sasl::Digest { user: user.to_owned(), password: password.to_owned() }))
        }
        (None, Some(service)) => {
            let keytab = read("options.kerberos_keytab", options.kerberos_keytab)?;
            let principal = read("options.kerberos_principal", options.kerberos_principal)?;
            Ok(Some(Sasl::Kerberos {
                service: service.to_owned(),
                keytab: keytab.map(Into::into),
                principal: principal.map(str::to_owned),
            }))
        }
        (Some(_), Some(_)) => {
            let reason = "cannot be combined with sasl_user; set only one of them";
            Err(Error::argument("options.kerberos_service", reason))
        }
    }
}

/// Opens a client and writes its handle to `out`. If `wait` is true, waits for a session first.
///
/// # Safety
/// `options`, the pointers inside it, and `out` must each be valid or NULL.
unsafe fn open(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
    wait: bool,
) -> Result<()> {
    if !out.is_null() {
        // SAFETY: the pointer is not NULL, so the caller guarantees that it is writable.
        unsafe { out.write(std::ptr::null_mut()) };
    }

    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let options = unsafe { read_sized("options", options, zkc_options_t::defaults()) }?;
    // Take ownership before anything else can fail, so that the user data is also freed on errors.
    let data = UserData::new(options.user_data, options.drop);
    if out.is_null() {
        return Err(Error::argument("out", "NULL is not allowed"));
    }
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let mut settings = unsafe { read_settings(&options) }?;

    // The watcher needs the client's state but must be created first, so the client is filled in
    // later.
    let session: Arc<Mutex<Option<WeakClient>>> = Arc::default();
    let session_ref = session.clone();
    let state = move || {
        let client = session_ref.lock().ok().and_then(|client| client.clone());
        client.map_or(State::NotConnected, |client| client.state())
    };
    // Even without a callback, the user data must live as long as the handle.
    settings.watcher = Some(match options.watcher {
        Some(callback) => wrap_watcher(callback, data, state),
        None => Watcher::new(move |_| {
            let _kept = &data;
        }),
    });

    let entry = if options.flags & ZKC_OPEN_LOOP == 0 {
        ClientEntry { client: Client::open(settings)?, driver: None }
    } else if wait {
        return Err(Error::argument(
            "options.flags",
            "zkc_connect does not support ZKC_OPEN_LOOP; use zkc_open instead",
        ));
    } else {
        let driver = Driver::open(settings)?;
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

fn result_code(result: Result<()>) -> i32 {
    match result {
        Ok(()) => ZKC_OK,
        Err(error) => {
            log::debug!("c api: {error}");
            record_error(&error)
        }
    }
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

/// Waits up to `wait_ms` for the session to be established, or indefinitely if `wait_ms` is 0.
/// Returns `ZKC_OPERATION_TIMEOUT` on timeout, after which the handle keeps trying to connect.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_wait_connected(client: *mut zkc_client_t, wait_ms: u64) -> i32 {
    with_entry(client, |ClientEntry { client, .. }| {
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
        if !id.is_null() {
            // SAFETY: the pointer is not NULL, so the C API requires it to be writable.
            unsafe { id.write(identity.id) };
        }
        if !password.is_null() {
            let bytes = identity.password.len().min(PASSWORD_BYTES);
            // SAFETY: `password` is not NULL, so the C API requires it to have 16 writable bytes.
            unsafe { std::ptr::copy_nonoverlapping(identity.password.as_ptr(), password, bytes) };
        }
        if !timeout_ms.is_null() {
            // SAFETY: the pointer is not NULL, so the C API requires it to be writable.
            unsafe { timeout_ms.write(entry.client.session_timeout_ms()) };
        }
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
    with_driver(client, |driver| result_code(driver.process(wait_ms)))
}
