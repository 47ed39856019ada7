//! Prepares a new handle by converting its settings, resolving its servers and logging its startup
//! messages.

use std::ffi::{CStr, c_int, c_void};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use zk_wire::Zxid;

use super::abi::{self, ClientId, LogFn, WatcherFn};
use super::log;
use super::secure::{self, SaslParameters};
use crate::runtime::resolver::{self, ResolvedServer};
use crate::runtime::security::ClientSecurity;
use crate::session::hosts::HostPort;
use crate::session::{Identity, SessionConfig};

/// The limits on outstanding requests and unsent bytes. ZooKeeper's client has no such limits, and
/// can run out of memory.
const PENDING_MAX: usize = 16 << 20;
const QUEUED_BYTES_MAX: usize = 1 << 30;

/// Whether new handles try their servers in order, as set by `zoo_deterministic_conn_order`.
pub static IN_ORDER: AtomicBool = AtomicBool::new(false);

/// The arguments of `zookeeper_init` and its variants.
pub struct InitArguments<'a> {
    /// Whether the application is linked with the multithreaded library.
    pub threaded: bool,
    /// The connection string.
    pub host: Option<&'a [u8]>,
    /// The default watcher.
    pub watcher: Option<WatcherFn>,
    /// The requested session timeout.
    pub timeout_ms: c_int,
    /// A session to resume.
    pub id: Option<ClientId>,
    /// The context that is passed to watchers.
    pub context: *mut c_void,
    /// A bitwise OR of flags such as `ZOO_READONLY`.
    pub flags: c_int,
    /// The handle's log callback.
    pub log: Option<LogFn>,
    /// The comma-separated list of TLS files that was passed to `zookeeper_init_ssl`.
    pub tls: Option<&'a [u8]>,
    /// The SASL parameters that were passed to `zookeeper_init_sasl`.
    pub sasl: Option<SaslParameters>,
}

/// Loads the TLS and SASL credentials. On failure, logs the reason and returns an `errno` value.
///
/// ZooKeeper's client does not detect these errors until it connects.
pub fn security(settings: &InitArguments<'_>) -> Result<ClientSecurity, c_int> {
    let tls = settings.tls.map(secure::tls).transpose();
    let sasl = settings.sasl.as_ref().map(secure::sasl).transpose();
    let opened = tls.and_then(|tls| {
        let sasl = sasl?;
        ClientSecurity::open(tls.as_ref(), sasl.as_ref()).map_err(|error| error.to_string())
    });
    opened.map_err(|text| {
        log::message(settings.log, log::ERROR, line!(), "zookeeper_init_internal", &text);
        libc::EINVAL
    })
}

/// Builds the session configuration for a new handle.
pub fn config(settings: &InitArguments<'_>) -> SessionConfig {
    let identity = match settings.id {
        None => Identity::new(),
        Some(id) => {
            Identity { id: id.client_id, password: id.passwd.to_vec(), last_zxid: Zxid::ZERO }
        }
    };
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    SessionConfig {
        timeout_ms: settings.timeout_ms,
        identity,
        read_only: settings.flags & abi::FLAG_READ_ONLY != 0,
        fail_unsent: true,
        shuffle: !IN_ORDER.load(Ordering::Relaxed),
        seed: crate::runtime::clock::seed(),
        pending_max: PENDING_MAX,
        queued_bytes_max: QUEUED_BYTES_MAX,
        first_xid: now.as_secs() as i32 & i32::MAX,
        ..SessionConfig::default()
    }
}

/// Resolves the servers' hostnames. If none resolves, returns the `errno` of the last failure.
pub fn look_up(servers: Vec<(String, u16)>) -> Result<Vec<ResolvedServer>, c_int> {
    let hosts = servers.into_iter().map(|(host, port)| HostPort { host, port });
    let mut servers: Vec<ResolvedServer> = hosts.map(ResolvedServer::new).collect();
    let mut failure = None;
    for server in servers.iter_mut().filter(|server| server.addresses.is_empty()) {
        failure = server.look_up().err();
    }
    match failure {
        Some(error) if resolver::addresses(&servers).is_empty() => Err(resolver_errno(&error)),
        _ => Ok(servers),
    }
}

/// Returns the `errno` that ZooKeeper's client sets for a `getaddrinfo` error.
fn resolver_errno(error: &io::Error) -> c_int {
    // The standard library discards the error code, so only the message can identify the error.
    let message = error.to_string();
    let has_code = |code| {
        // SAFETY: `gai_strerror` accepts any code, and returns a static NUL-terminated string.
        let text = unsafe { CStr::from_ptr(libc::gai_strerror(code)) };
        message.ends_with(&*text.to_string_lossy())
    };
    if has_code(libc::EAI_NONAME) {
        libc::ENOENT
    } else if has_code(libc::EAI_MEMORY) {
        libc::ENOMEM
    } else {
        libc::EINVAL
    }
}

/// Logs the host's environment and the settings of a new handle.
pub fn say_hello(settings: &InitArguments<'_>, host: &[u8]) {
    if !log::enabled(log::INFO) {
        return;
    }

    if settings.flags & abi::FLAG_NO_LOG_CLIENTENV == 0 {
        for text in log::environment() {
            log::message(settings.log, log::INFO, line!(), "log_env", text);
        }
    }

    let id = settings.id.map_or(0, |id| id.client_id);
    let password = if settings.id.is_some() { "<hidden>" } else { "<null>" };
    let watcher = settings.watcher.map_or(0, |watcher| watcher as usize);
    let host = String::from_utf8_lossy(host);
    let text = format!(
        "Initiating client connection, host={host} sessionTimeout={} watcher={watcher:#x} \
         sessionId={id:#x} sessionPasswd={password} context={:p} flags={}",
        settings.timeout_ms, settings.context, settings.flags
    );
    log::message(settings.log, log::INFO, line!(), "zookeeper_init_internal", &text);
}
