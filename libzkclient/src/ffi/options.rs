//! Defines the options of a C handle, and converts them to the client's settings.

use std::ffi::{c_char, c_void};

use zk_wire::{Acl, Zxid};

use super::boundary::{ffi_guard, optional_str};
use super::call::init_sized;
use super::types::{parse_acl, zkc_acl_t, zkc_drop_fn, zkc_watcher_fn};
use crate::api::client::{ClientBuilder, Settings, Watcher};
use crate::error::{Error, Result};
use crate::runtime::security::{Sasl, Source, Tls};
use crate::session::Identity;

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
#[derive(Clone, Copy, Default)]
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
    /// The ACL of every znode that is created without one, including the znodes of recipes, or NULL
    /// for the open ACL. If the server rejects it, the create fails with `ZKC_INVALID_ACL`.
    pub default_acl: *const zkc_acl_t,
    /// The number of entries in `default_acl`.
    pub default_acl_count: usize,
    /// A fixed time limit for one connection attempt, including TLS and SASL, or 0 to derive the
    /// limit from the session timeout.
    pub connect_timeout_ms: u64,
    /// The time without a server after which the session is treated as expired, which must be at
    /// least `session_timeout_ms`. With the default of 0, only a server can expire the session.
    ///
    /// With `ZKC_OPEN_RECREATE`, the new session can join an ensemble that has lost its data.
    /// One-time watches on znodes that existed then fire, and fencing tokens may go backward.
    pub give_up_after_ms: u64,
}

impl zkc_options_t {
    pub(super) fn defaults() -> zkc_options_t {
        let defaults = Settings::default();
        zkc_options_t {
            size: size_of::<zkc_options_t>(),
            session_timeout_ms: defaults.session_timeout_ms,
            call_timeout_ms: defaults.call_timeout_ms,
            ..zkc_options_t::default()
        }
    }
}

/// Initializes `options` with the defaults. Pass `sizeof(zkc_options_t)` as `size`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_options_init(options: *mut zkc_options_t, size: usize) -> i32 {
    // SAFETY: the C API requires every pointer argument to be valid or NULL.
    ffi_guard(|| unsafe { init_sized(options, size, zkc_options_t::defaults()) })
}

/// Converts the C options to a builder. `watcher` wraps the callback in `options`.
///
/// # Safety
/// The pointers in `options` must be valid or NULL.
pub(super) unsafe fn read_options(
    options: &zkc_options_t,
    watcher: Watcher,
) -> Result<ClientBuilder> {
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
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let default_acl = unsafe { read_default_acl(options) }?;

    let settings = Settings {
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
        watcher: Some(watcher),
    };
    Ok(settings
        .builder()
        .default_acl(default_acl)
        .connect_timeout_ms(options.connect_timeout_ms)
        .give_up_after_ms(options.give_up_after_ms))
}

/// Returns the default ACL in `options`, or the open ACL if none is set.
///
/// # Safety
/// The pointers in `options` must be valid or NULL.
unsafe fn read_default_acl(options: &zkc_options_t) -> Result<Vec<Acl>> {
    if options.default_acl.is_null() != (options.default_acl_count == 0) {
        let reason = "must be set together with default_acl_count";
        return Err(Error::argument("options.default_acl", reason));
    }
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    unsafe { parse_acl(options.default_acl, options.default_acl_count, &Acl::open()) }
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
            let reason = "required when a client certificate or key is set";
            return Err(Error::argument("options.tls_ca", reason));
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
