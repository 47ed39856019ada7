//! Opening, inspecting, driving and closing handles.

use std::ffi::{c_char, c_void};
use std::sync::Arc;

use zk_wire::Zxid;
use zk_wire::connect::PASSWORD_BYTES;

use super::border::{UserData, border, caught, sized, text, text_or_none};
use super::call::{fill, watcher};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_INVALID_STATE, ZKC_OK};
use super::failure::{cut, fail};
use super::registry::{self, Entry, zkc_client_t};
use super::types::{zkc_drop_fn, zkc_watcher_fn};
use crate::api::client::{Client, Settings, Watcher, WeakClient};
use crate::api::driver::Driver;
use crate::error::{Error, Result};
use crate::runtime::security::{Sasl, Source, Tls};
use crate::runtime::sync::Mutex;
use crate::session::Identity;
use crate::state::State;

/// Accept a read-only server, which has lost its quorum.
pub const ZKC_OPEN_READ_ONLY: u32 = 1;
/// Replace an expired session by a new one, with its watches and identities but without its
/// ephemerals. The watcher gets both state changes.
pub const ZKC_OPEN_RECREATE: u32 = 2;
/// Try the servers in the order given, not in random order.
pub const ZKC_OPEN_IN_ORDER: u32 = 4;
/// The caller's own loop drives the handle: `zkc_fd`, `zkc_wait_ms`, `zkc_process`. No thread is
/// started for it, and blocking calls are refused.
pub const ZKC_OPEN_LOOP: u32 = 8;
/// With TLS: the name in a server's certificate need not be the one in `servers`. Any holder of a
/// certificate of the same authority can then impersonate a server.
pub const ZKC_OPEN_ANY_NAME: u32 = 16;

/// How a handle behaves. Fill it with `zkc_options_init` first. Everything in it is copied.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct zkc_options_t {
    /// `sizeof(zkc_options_t)`, as `zkc_options_init` sets it.
    pub size: usize,
    /// `host[:port][,host[:port]...][/chroot]`; NULL for `localhost:2181`.
    pub servers: *const c_char,
    /// The session timeout to ask for, in ms; at least 1, by default 30000. The server may grant
    /// another.
    pub session_timeout_ms: i32,
    /// `ZKC_OPEN_*`, combined with `|`.
    pub flags: u32,
    /// How long `zkc_connect` and each call wait, in ms; 0 for no limit. Default: 30000.
    pub call_timeout_ms: u64,
    /// Most calls that may wait for a reply; more get `ZKC_THROTTLED`. 0 for the default (1048576).
    pub pending_max: u64,
    /// Most bytes of calls that are not sent yet. 0 for the default (256 MiB).
    pub queued_bytes_max: u64,
    /// A session to resume, from `zkc_session`; 0 for a new one.
    pub session_id: i64,
    /// Its password.
    pub session_password: [u8; 16],
    /// Callback for changes of the session's state; may be NULL.
    pub watcher: zkc_watcher_fn,
    /// For the watcher.
    pub user_data: *mut c_void,
    /// Frees `user_data` when the handle is gone, or at once when opening fails.
    pub drop: zkc_drop_fn,
    /// Turns TLS on: the certificates of the authorities that the servers' certificates come from.
    /// This, `tls_certificate` and `tls_key` are the path of a file (PEM, PKCS#12 or JKS) or the
    /// content of one in PEM. NULL for connections in plain text.
    pub tls_ca: *const c_char,
    /// The client's own certificate and those of its issuers; NULL for none.
    pub tls_certificate: *const c_char,
    /// The certificate's private key; NULL if it is in `tls_certificate`.
    pub tls_key: *const c_char,
    /// The password of the private key (not a file name); NULL for none.
    pub tls_password: *const c_char,
    /// The password of `tls_ca`, for PKCS#12 and JKS; NULL for none.
    pub tls_ca_password: *const c_char,
    /// Turns SASL on, with DIGEST-MD5: the user's name. NULL for none.
    pub sasl_user: *const c_char,
    /// The user's password.
    pub sasl_password: *const c_char,
    /// Turns SASL on, with Kerberos: the name of the servers' service, usually `zookeeper`, to which
    /// the name in `servers` is added; or, with a `/`, their whole principal. NULL for none.
    pub kerberos_service: *const c_char,
    /// The path of a file with the client's keys; NULL for the tickets of `kinit`.
    pub kerberos_keytab: *const c_char,
    /// The client's principal; NULL for the first of the keytab or of the tickets.
    pub kerberos_principal: *const c_char,
}

impl zkc_options_t {
    fn blank() -> zkc_options_t {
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

/// Fills a `zkc_options_t` with the defaults. Give `sizeof(zkc_options_t)`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_options_init(options: *mut zkc_options_t, size: usize) -> i32 {
    // SAFETY: the header's promise.
    border(|| unsafe { fill(options, size, zkc_options_t::blank()) })
}

/// # Safety
/// The pointers in `options` are as the header requires.
unsafe fn read_settings(options: &zkc_options_t) -> Result<Settings> {
    const KNOWN_FLAGS: u32 = ZKC_OPEN_READ_ONLY
        | ZKC_OPEN_RECREATE
        | ZKC_OPEN_IN_ORDER
        | ZKC_OPEN_LOOP
        | ZKC_OPEN_ANY_NAME;
    if options.flags & !KNOWN_FLAGS != 0 {
        let reason = format!("{:#x} has unknown bits", options.flags);
        return Err(Error::argument("options.flags", reason));
    }

    let defaults = Settings::default();
    let limit = |value: u64, default: usize| match value {
        0 => default,
        value => usize::try_from(value).unwrap_or(usize::MAX),
    };
    // SAFETY: as promised by the caller.
    let servers = unsafe { text_or_none("options.servers", options.servers) }?;
    // SAFETY: as promised by the caller.
    let tls = unsafe { read_tls(options) }?;
    // SAFETY: as promised by the caller.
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

/// # Safety
/// The pointers in `options` are as the header requires.
unsafe fn read_tls(options: &zkc_options_t) -> Result<Option<Tls>> {
    // SAFETY: as promised by the caller.
    let read = |name, text: *const c_char| unsafe { text_or_none(name, text) };
    let source = |name, text| read(name, text).map(|text| text.map(Source::of));
    let Some(ca) = source("options.tls_ca", options.tls_ca)? else {
        if !options.tls_certificate.is_null() || !options.tls_key.is_null() {
            return Err(Error::argument("options.tls_ca", "NULL, and a certificate is given"));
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

/// # Safety
/// The pointers in `options` are as the header requires.
unsafe fn read_sasl(options: &zkc_options_t) -> Result<Option<Sasl>> {
    // SAFETY: as promised by the caller.
    let read = |name, text: *const c_char| unsafe { text_or_none(name, text) };
    let user = read("options.sasl_user", options.sasl_user)?;
    let service = read("options.kerberos_service", options.kerberos_service)?;

    match (user, service) {
        (None, None) => Ok(None),
        (Some(user), None) => {
            let password = read("options.sasl_password", options.sasl_password)?;
            let password =
                password.ok_or_else(|| Error::argument("options.sasl_password", "NULL"))?;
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
            let reason = "given together with sasl_user; use only one of them";
            Err(Error::argument("options.kerberos_service", reason))
        }
    }
}

/// # Safety
/// As the header requires.
unsafe fn open(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
    wait: bool,
) -> Result<()> {
    if !out.is_null() {
        // SAFETY: not NULL, and as promised by the caller.
        unsafe { out.write(std::ptr::null_mut()) };
    }

    // SAFETY: as promised by the caller.
    let options = unsafe { sized("options", options, zkc_options_t::blank()) }?;
    // Take ownership before anything else can fail: the library drops the data also when opening
    // fails.
    let data = UserData::new(options.user_data, options.drop);
    if out.is_null() {
        return Err(Error::argument("out", "NULL"));
    }
    // SAFETY: as promised by the caller.
    let mut settings = unsafe { read_settings(&options) }?;

    // The watcher exists before the client that it asks for the state.
    let session: Arc<Mutex<Option<WeakClient>>> = Arc::default();
    let session_ref = session.clone();
    let state = move || {
        let client = session_ref.lock().ok().and_then(|client| client.clone());
        client.map_or(State::NotConnected, |client| client.state())
    };
    // Without a watcher the data is still kept until the handle is gone.
    settings.watcher = Some(match options.watcher {
        Some(callback) => watcher(callback, data, state),
        None => Watcher::new(move |_| {
            let _kept = &data;
        }),
    });

    let entry = if options.flags & ZKC_OPEN_LOOP == 0 {
        Entry { client: Client::open(settings)?, driver: None }
    } else if wait {
        return Err(Error::argument("options.flags", "ZKC_OPEN_LOOP cannot wait: zkc_open"));
    } else {
        let driver = Driver::open(settings)?;
        Entry { client: driver.client().clone(), driver: Some(Mutex::new(driver)) }
    };
    *session.lock().expect("nobody panics while it holds it") =
        Some(entry.client.clone().downgrade());

    if wait && let Err(error) = entry.client.wait_connected(options.call_timeout_ms) {
        let error = entry.client.with_reason(error);
        // Closing fails if the client is already closed, which is harmless.
        let _ = entry.client.close();
        return Err(error);
    }

    let handle = registry::add(entry)?;
    // SAFETY: not NULL, and as promised by the caller.
    unsafe { out.write(handle) };
    Ok(())
}

fn result_code(result: Result<()>) -> i32 {
    match result {
        Ok(()) => ZKC_OK,
        Err(error) => {
            log::debug!("c api: {error}");
            fail(&error)
        }
    }
}

/// Opens a handle without waiting for a server: calls may be made at once. `options` may be NULL.
/// Writes the handle to `out`, which must not be NULL; on an error it writes NULL and returns
/// `ZKC_BAD_ARGUMENTS` for invalid options, `ZKC_SYSTEM_ERROR` when threads or descriptors run out.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_open(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
) -> i32 {
    // SAFETY: the header's promise.
    border(|| result_code(unsafe { open(options, out, false) }))
}

/// Like `zkc_open`, and waits until the session is established, for at most the call timeout.
/// Returns `ZKC_OPERATION_TIMEOUT` on timeout, and `ZKC_SESSION_EXPIRED` if the session to resume
/// has expired. `zkc_last_error` has the reason: an unknown host, a refused connection, a silent
/// server, a wrong port, a TLS file that cannot be used.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_connect(
    options: *const zkc_options_t,
    out: *mut *mut zkc_client_t,
) -> i32 {
    // SAFETY: the header's promise.
    border(|| result_code(unsafe { open(options, out, true) }))
}

/// Ends the session and closes the handle, which removes ephemerals and watches. Earlier calls are
/// answered first. Every completion has run when it returns, except inside a callback, where it
/// does not wait. Waits at most three seconds for the server. Returns `ZKC_CLOSING` for a closed
/// handle. In a forked child it returns `ZKC_API_ERROR` and leaves the parent's session open.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_close(client: *mut zkc_client_t) -> i32 {
    border(|| match registry::remove(client) {
        Err(error) => fail(&error),
        Ok(entry) => result_code(close(&entry)),
    })
}

fn close(entry: &Entry) -> Result<()> {
    let Some(driver) = &entry.driver else { return entry.client.close() };
    entry.client.start_close(|| ())?;
    // Inside a callback the driver is already running, and finishes the close itself.
    let Ok(mut driver) = driver.try_lock() else { return Ok(()) };
    while entry.client.state() != State::Closed {
        driver.process(crate::api::client::CLOSE_WAIT_MS)?;
    }
    Ok(())
}

fn with_entry(client: *const zkc_client_t, action: impl FnOnce(&Entry) -> i32) -> i32 {
    border(|| match registry::get(client) {
        Ok(entry) => action(&entry),
        Err(error) => fail(&error),
    })
}

/// The state, `ZKC_STATE_*`; `ZKC_STATE_CLOSED` for a handle that is closed or NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_state(client: *const zkc_client_t) -> i32 {
    caught(|| match registry::get(client) {
        Ok(entry) => entry.client.state() as i32,
        Err(_) => State::Closed as i32,
    })
}

/// Waits until the session is established, for at most `wait_ms`; 0 means no limit. Returns
/// `ZKC_OPERATION_TIMEOUT` when the time is over; the handle keeps trying.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_wait_connected(client: *mut zkc_client_t, wait_ms: u64) -> i32 {
    with_entry(client, |Entry { client, .. }| {
        result_code(client.wait_connected(wait_ms).map_err(|error| client.with_reason(error)))
    })
}

/// Writes why the handle has no connection, for each server, with a NUL, into `buffer` of `size`
/// bytes (at least 1); "" while it is connected. A longer text is cut.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_why_not_connected(
    client: *const zkc_client_t,
    buffer: *mut c_char,
    size: usize,
) -> i32 {
    with_entry(client, |entry| {
        let text = entry.client.why_not_connected().unwrap_or_default();
        // SAFETY: the header's promise.
        unsafe { write_text(cut(&text, size.saturating_sub(1)), buffer, size) }
    })
}

/// Writes a text and a NUL, if they fit.
///
/// # Safety
/// `buffer` is NULL or `size` bytes of it can be written.
unsafe fn write_text(text: &str, buffer: *mut c_char, size: usize) -> i32 {
    if buffer.is_null() || size <= text.len() {
        return ZKC_BAD_ARGUMENTS;
    }
    // SAFETY: not NULL, of that size as promised by the caller, and the text and a NUL fit.
    unsafe {
        std::ptr::copy_nonoverlapping(text.as_ptr(), buffer.cast(), text.len());
        buffer.add(text.len()).write(0);
    }
    ZKC_OK
}

/// The session: its id (0 before there is one), password and granted timeout in ms, so that another
/// handle can resume it. Each of the three may be NULL; `password` is 16 bytes.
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
            // SAFETY: not NULL, and the header's promise.
            unsafe { id.write(identity.id) };
        }
        if !password.is_null() {
            let bytes = identity.password.len().min(PASSWORD_BYTES);
            // SAFETY: not NULL, and 16 bytes by the header's promise.
            unsafe { std::ptr::copy_nonoverlapping(identity.password.as_ptr(), password, bytes) };
        }
        if !timeout_ms.is_null() {
            // SAFETY: not NULL, and the header's promise.
            unsafe { timeout_ms.write(entry.client.session_timeout_ms()) };
        }
        ZKC_OK
    })
}

/// Writes the address of the server, as `ip:port` with a NUL, into `buffer` of `size` bytes (64
/// are enough); "" when none is connected or being connected.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_server(
    client: *const zkc_client_t,
    buffer: *mut c_char,
    size: usize,
) -> i32 {
    with_entry(client, |entry| {
        let text = entry.client.server().map(|server| server.to_string()).unwrap_or_default();
        // SAFETY: the header's promise.
        unsafe { write_text(&text, buffer, size) }
    })
}

/// Replaces the list of servers; `servers` must have no chroot. The session moves to another server
/// with the probability that keeps the load balanced.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_set_servers(client: *mut zkc_client_t, servers: *const c_char) -> i32 {
    with_entry(client, |entry| {
        // SAFETY: the header's promise.
        let servers = unsafe { text("servers", servers) };
        result_code(servers.and_then(|servers| entry.client.set_servers(servers)))
    })
}

/// The number of calls that wait for a reply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_outstanding(client: *const zkc_client_t) -> u64 {
    registry::get(client).map_or(0, |entry| entry.client.outstanding() as u64)
}

fn with_driver(client: *const zkc_client_t, action: impl FnOnce(&mut Driver) -> i32) -> i32 {
    with_entry(client, |entry| match &entry.driver {
        None => ZKC_INVALID_STATE,
        Some(driver) => match driver.try_lock() {
            Ok(mut driver) => action(&mut driver),
            // Called inside a callback, or another thread is driving the handle.
            Err(_) => super::codes::ZKC_API_ERROR,
        },
    })
}

/// With `ZKC_OPEN_LOOP`: the descriptor to watch for reading. It stays the same, belongs to the
/// handle, and must not be read or closed. `ZKC_INVALID_STATE` for other handles.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_fd(client: *const zkc_client_t, fd: *mut i32) -> i32 {
    with_driver(client, |driver| {
        if fd.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        // SAFETY: not NULL, and the header's promise.
        unsafe { fd.write(driver.fd()) };
        ZKC_OK
    })
}

/// With `ZKC_OPEN_LOOP`: the ms after which `zkc_process` must be called even if the descriptor is
/// not readable; -1 for never. Ask again after every `zkc_process`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_wait_ms(client: *mut zkc_client_t, wait_ms: *mut i64) -> i32 {
    with_driver(client, |driver| {
        if wait_ms.is_null() {
            return ZKC_BAD_ARGUMENTS;
        }
        let wait = driver.wait_ms().map_or(-1, |ms| i64::try_from(ms).unwrap_or(i64::MAX));
        // SAFETY: not NULL, and the header's promise.
        unsafe { wait_ms.write(wait) };
        ZKC_OK
    })
}

/// With `ZKC_OPEN_LOOP`: does the pending work and runs callbacks in this thread. Waits at most
/// `wait_ms` for work; 0 means not at all, for a loop that has waited itself. Returns `ZKC_OK` also
/// when there was no work. Not allowed inside a callback.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_process(client: *mut zkc_client_t, wait_ms: u64) -> i32 {
    with_driver(client, |driver| result_code(driver.process(wait_ms)))
}
