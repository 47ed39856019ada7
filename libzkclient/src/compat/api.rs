//! The functions in `zookeeper.h` that manage handles, server lists, authentication and logging.

use std::cell::RefCell;
use std::ffi::{CString, c_char, c_int, c_uint, c_void};
use std::net::SocketAddr;
use std::ptr::null_mut;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::abi::*;
use super::completion::{CompletionActions, CompletionCallback, CompletionFn, ReplyRecipient};
use super::open::{IN_ORDER, InitArguments};
use super::secure::{self, PasswordSource, SaslCallback, SaslParameters};
use super::zoo::{self, CompatClient};
use super::{errors, log, memory};

/// Returns the handle that `zh` points to. Fails if it is NULL or was inherited through a fork.
pub fn alive(zh: *const CompatClient) -> Result<Arc<CompatClient>, c_int> {
    let zoo = CompatClient::enter(zh).ok_or(rc::BAD_ARGUMENTS)?;
    if zoo.is_foreign() { Err(rc::INVALID_STATE) } else { Ok(zoo) }
}

/// Returns the result code from either variant of `result`.
pub fn code(result: Result<c_int, c_int>) -> c_int {
    result.unwrap_or_else(|rc| rc)
}

export! {
    /// Implements `zookeeper_init` and its variants, which are defined in `shim.c`.
    fn zkd_init(
        threaded: c_int,
        host: *const c_char,
        watcher: Option<WatcherFn>,
        timeout_ms: c_int,
        id: *const ClientId,
        context: *mut c_void,
        flags: c_int,
        log: Option<LogFn>,
        tls: *const c_char,
        sasl: *const SaslParameters,
    ) -> *const CompatClient [std::ptr::null()] {
        let opened = CompatClient::open(&InitArguments {
            threaded: threaded != 0,
            host: memory::c_str(host),
            watcher,
            timeout_ms,
            id: memory::get(id),
            context,
            flags,
            log,
            tls: memory::c_str(tls),
            sasl: memory::get(sasl),
        });
        match opened {
            Ok(zoo) => Arc::into_raw(zoo),
            Err(errno) => {
                memory::set_errno(errno);
                std::ptr::null()
            }
        }
    }

    /// Creates SASL callbacks that read the password from a file, or prompt for it on the terminal.
    fn zoo_sasl_make_basic_callbacks(
        user: *const c_char,
        realm: *const c_char,
        password_file: *const c_char,
    ) -> *const SaslCallback [std::ptr::null()] {
        let password = PasswordSource { file: password_file, context: null_mut(), decrypt: None };
        secure::make_callbacks(user, realm, password)
    }

    /// Creates SASL callbacks that let the application derive the password from a file's contents.
    fn zoo_sasl_make_password_callbacks(
        user: *const c_char,
        realm: *const c_char,
        password: *const PasswordSource,
    ) -> *const SaslCallback [std::ptr::null()] {
        let Some(password) = memory::get(password) else { return std::ptr::null() };
        secure::make_callbacks(user, realm, password)
    }

    /// Ends the session and releases the handle.
    fn zookeeper_close(zh: *const CompatClient) -> c_int [rc::SYSTEM_ERROR] {
        CompatClient::close(zh)
    }

    /// Returns the connection state, or 0 if the handle is unusable.
    fn zoo_state(zh: *const CompatClient) -> c_int [0] {
        alive(zh).map_or(0, |zoo| zoo.state())
    }

    /// Returns `ZINVALIDSTATE` if the handle has failed permanently and must be closed.
    fn is_unrecoverable(zh: *const CompatClient) -> c_int [rc::INVALID_STATE] {
        code(alive(zh).map(|zoo| if zoo.state() < 0 { rc::INVALID_STATE } else { rc::OK }))
    }

    /// Returns the ID and password that are needed to resume the session.
    fn zoo_client_id(zh: *const CompatClient) -> *const ClientId [std::ptr::null()] {
        CompatClient::enter(zh).map_or(std::ptr::null(), |zoo| zoo.client_id())
    }

    /// Returns the session timeout in milliseconds.
    fn zoo_recv_timeout(zh: *const CompatClient) -> c_int [rc::SYSTEM_ERROR] {
        code(alive(zh).map(|zoo| zoo.core().with(|session| session.timeout_ms())))
    }

    /// Returns the context that is passed to the default watcher.
    fn zoo_get_context(zh: *const CompatClient) -> *const c_void [std::ptr::null()] {
        CompatClient::enter(zh).map_or(std::ptr::null(), |zoo| zoo.context().cast_const())
    }

    /// Sets the context that is passed to the default watcher.
    fn zoo_set_context(zh: *const CompatClient, context: *mut c_void) -> () [()] {
        if let Some(zoo) = CompatClient::enter(zh) {
            zoo.set_context(context);
        }
    }

    /// Replaces the default watcher and returns the previous one.
    fn zoo_set_watcher(
        zh: *const CompatClient,
        watcher: Option<WatcherFn>,
    ) -> Option<WatcherFn> [None] {
        CompatClient::enter(zh).map(|zoo| zoo.set_watcher(watcher.unwrap_or(zoo::nobody)))
    }

    /// Writes the server's address to `out`. Returns NULL if the client is not connected or the
    /// buffer is too small.
    fn zookeeper_get_connected_host(
        zh: *const CompatClient,
        out: *mut libc::sockaddr,
        length: *mut libc::socklen_t,
    ) -> *mut libc::sockaddr [null_mut()] {
        let Ok(zoo) = alive(zh) else { return null_mut() };
        if zoo.state() != state::CONNECTED {
            return null_mut();
        }
        let address = zoo.core().with(|session| session.address());
        match (address, memory::get(length)) {
            (Some(address), Some(capacity)) if write_address(address, out, capacity, length) => out,
            _ => null_mut(),
        }
    }

    /// Replaces the server list with a comma-separated list of `host:port` pairs.
    fn zoo_set_servers(zh: *const CompatClient, hosts: *const c_char) -> c_int [rc::SYSTEM_ERROR] {
        code(alive(zh).map(|zoo| match memory::c_str(hosts) {
            Some(hosts) => zoo.set_servers(hosts),
            None => rc::BAD_ARGUMENTS,
        }))
    }

    /// Validates its arguments, but has no other effect.
    ///
    /// In ZooKeeper's client, this function limits how often hostnames are resolved. This library
    /// only resolves them again after losing a connection.
    fn zoo_set_servers_resolution_delay(zh: *const CompatClient, delay_ms: c_int) -> c_int
        [rc::SYSTEM_ERROR]
    {
        match alive(zh) {
            Ok(_) if delay_ms < -1 => rc::BAD_ARGUMENTS,
            Ok(_) => rc::OK,
            Err(rc) => rc,
        }
    }

    /// Makes the next connection attempt skip one server in the list.
    fn zoo_cycle_next_server(zh: *const CompatClient) -> () [()] {
        if let Ok(zoo) = alive(zh) {
            zoo.core().change(|_, session| session.skip_server());
        }
    }

    /// Returns the current server's address, which is valid until this thread's next call to this
    /// function.
    fn zoo_get_current_server(zh: *const CompatClient) -> *const c_char [std::ptr::null()] {
        thread_local! {
            static ADDRESS_BUFFER: RefCell<CString> = RefCell::default();
        }
        let address = alive(zh).ok().and_then(|zoo| zoo.core().with(|session| session.address()));
        let text = address.map_or(":0".to_owned(), |address| address.to_string());
        ADDRESS_BUFFER.with(|buffer| {
            *buffer.borrow_mut() = CString::new(text).unwrap_or_default();
            buffer.borrow().as_ptr()
        })
    }

    /// Sets whether new handles try their servers in the given order instead of in random order.
    fn zoo_deterministic_conn_order(enabled: c_int) -> () [()] {
        IN_ORDER.store(enabled != 0, Ordering::Relaxed);
    }

    /// Adds credentials to the session.
    fn zoo_add_auth(
        zh: *const CompatClient,
        scheme: *const c_char,
        cert: *const c_char,
        length: c_int,
        completion: Option<VoidFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let Ok(zoo) = alive(zh) else { return rc::BAD_ARGUMENTS };
        let Some(scheme) = memory::c_str(scheme) else { return rc::BAD_ARGUMENTS };
        let auth = memory::bytes(cert, length).unwrap_or(b"");
        let done = completion.map(|completion| CompletionActions {
            completion: ReplyRecipient::Callback(CompletionCallback {
                function: CompletionFn::Void(completion),
                data,
            }),
            unwatch: None,
        });
        let scheme = String::from_utf8_lossy(scheme);

        let added = zoo.core().change(|now_ms, session| {
            session.add_auth(now_ms, &scheme, auth, done)
        });
        if added.is_ok() { rc::OK } else { rc::INVALID_STATE }
    }

    /// Reports the descriptor, events and timeout that the application's event loop should wait
    /// for. Only the single-threaded library provides this function.
    fn zookeeper_interest(
        zh: *const CompatClient,
        fd: *mut c_int,
        interest: *mut c_int,
        wait: *mut libc::timeval,
    ) -> c_int [rc::SYSTEM_ERROR] {
        memory::put(fd, -1);
        memory::put(interest, 0);
        memory::put(wait, libc::timeval { tv_sec: 0, tv_usec: 0 });

        let zoo = match alive(zh) {
            Ok(zoo) => zoo,
            Err(rc) => return rc,
        };
        let Some((descriptor, wait_ms, result)) = zoo.turn() else { return rc::INVALID_STATE };
        if result != rc::INVALID_STATE && descriptor >= 0 {
            memory::put(fd, descriptor);
            memory::put(interest, INTEREST_READ);
        }

        let wait_ms = wait_ms.min(3_600_000) as libc::time_t;
        let tv_sec = wait_ms / 1000;
        let tv_usec = wait_ms % 1000 * 1000;
        memory::put(wait, libc::timeval { tv_sec, tv_usec });
        if result == rc::NOTHING { rc::OK } else { result }
    }

    /// Performs pending I/O and runs callbacks in the single-threaded library.
    fn zookeeper_process(zh: *const CompatClient, events: c_int) -> c_int [rc::SYSTEM_ERROR] {
        let result = alive(zh).map(|zoo| zoo.turn().map_or(rc::INVALID_STATE, |turn| turn.2));
        match code(result) {
            rc::NOTHING if events & INTEREST_READ == 0 => rc::OK,
            result => result,
        }
    }

    /// Returns the description of a result code.
    fn zerror(number: c_int) -> *const c_char [c"".as_ptr()] {
        errors::zerror(number)
    }

    /// Sets the process-wide log level.
    fn zoo_set_debug_level(level: c_uint) -> () [()] {
        log::set_level(level);
    }

    /// Sets the process-wide log stream.
    fn zoo_set_log_stream(stream: *mut libc::FILE) -> () [()] {
        log::set_stream(stream);
    }

    /// Returns the process-wide log stream, which defaults to stderr.
    fn zoo_get_log_stream() -> *mut libc::FILE [null_mut()] {
        log::stream()
    }

    /// Returns the handle's log callback, if it has one.
    fn zoo_get_log_callback(zh: *const CompatClient) -> Option<LogFn> [None] {
        CompatClient::enter(zh).and_then(|zoo| zoo.log())
    }

    /// Sets a callback that receives the handle's log messages instead of the log stream.
    fn zoo_set_log_callback(zh: *const CompatClient, callback: Option<LogFn>) -> () [()] {
        if let Some(zoo) = CompatClient::enter(zh) {
            zoo.set_log(callback);
        }
    }

    /// Logs a message from the application in the library's format.
    fn zkd_log(
        threaded: c_int,
        callback: Option<LogFn>,
        level: c_int,
        line: c_int,
        function: *const c_char,
        text: *const c_char,
    ) -> () [()] {
        log::set_threaded(threaded != 0);
        let function = memory::c_str(function).unwrap_or(b"");
        let text = memory::c_str(text).unwrap_or(b"");
        log::write(callback, level, line, function, text);
    }
}

/// Writes `address` as a `sockaddr`, along with its length. Returns false if the buffer is too
/// small.
fn write_address(
    address: SocketAddr,
    out: *mut libc::sockaddr,
    capacity: libc::socklen_t,
    length: *mut libc::socklen_t,
) -> bool {
    let port = address.port().to_be();
    match address {
        SocketAddr::V4(v4) => {
            let value = libc::sockaddr_in {
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: port,
                sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(v4.ip().octets()) },
                sin_zero: [0; 8],
            };
            write_if_fits(value, out, capacity, length)
        }
        SocketAddr::V6(v6) => {
            let value = libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: port,
                sin6_flowinfo: v6.flowinfo(),
                sin6_addr: libc::in6_addr { s6_addr: v6.ip().octets() },
                sin6_scope_id: v6.scope_id(),
            };
            write_if_fits(value, out, capacity, length)
        }
    }
}

fn write_if_fits<T>(
    value: T,
    out: *mut libc::sockaddr,
    capacity: libc::socklen_t,
    length: *mut libc::socklen_t,
) -> bool {
    let size = size_of::<T>() as libc::socklen_t;
    if out.is_null() || capacity < size {
        return false;
    }
    memory::put(out.cast::<T>(), value);
    memory::put(length, size);
    true
}
