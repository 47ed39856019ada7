//! Opens the admin listeners, accepts connections and serves each one on its own thread.

use std::io::{self, ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use mio::net::TcpStream;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::socket::{getsockopt, sockopt};
use zk_secure::tls::TlsServer;

use super::access::AdminCaller;
use super::certificate::{CallerCertificate, CertificateFault};
use super::origin::{self, CallerOrigin};
use super::route::{self, REQUEST_COST, RouteSet};
use super::shared::{AdminState, CONNECTIONS_MAX, ClientCertificateRules, ResourceReservation};
use crate::admin::http::body::RequestBody;
use crate::admin::http::{HttpConnection, HttpRequest, HttpResponse};
use crate::admin::queries::{self, QueryQueue, lock};
use crate::metrics::table::Metric;
use crate::metrics::tls::TlsMetrics;
use crate::net::PortListener;
use crate::net::certificates::{CertificateWatcher, LoadedCertificates};
use crate::net::listen::Ipv4Wildcard;
use crate::net::log_limit::RepeatedLogLimiter;
use crate::net::stream::SocketStream;
use crate::service::{memory, reload_result};
use crate::settings::admin::HttpListenerSettings;
use crate::settings::{PortTlsMode, ServerSettings};
use crate::sys::clock;
use crate::sys::file::lower_thread_priority;
use crate::sys::socket_memory::{SOCKET_UNSENT_BYTES_MAX, limit_unsent};
use crate::worker::WakeFn;

/// How much higher the nice value of the admin threads is than that of the event loop.
const NICE: i32 = 10;
const STACK_BYTES: usize = 512 << 10;
/// The limit on the total size of large responses that are being sent. A single response may exceed
/// it.
const SENDING_BYTES_MAX: usize = 64 << 20;
const LARGE_RESPONSE_BYTES: usize = 256 << 10;
/// How often to check for new certificates and to retry binding a port that was in use.
const MAINTENANCE_INTERVAL_MS: u16 = 2000;
/// The pause after accepting a connection, which limits the CPU cost of a connection flood.
const ACCEPT_PAUSE: Duration = Duration::from_millis(1);

/// The setting name, address and I/O error for a port that could not be bound.
pub type AdminBindError = (&'static str, SocketAddr, io::Error);

/// A handle to the thread that accepts admin connections.
///
/// Dropping the handle closes the listeners. Open connections end at their next query.
pub struct AdminListener {
    /// The queries that the event loop has to run.
    pub queue: QueryQueue,
    shared: Arc<AdminState>,
    client_kind: PortTlsMode,
    /// The certificates of the admin port and the metrics port, in that order.
    certificates: [Option<Arc<Mutex<CertificateWatcher>>>; 2],
    stop: Option<(UnixStream, JoinHandle<()>)>,
}

enum ListeningSocket {
    /// A TCP port. The listener is `None` while the address is in use.
    Tcp(Box<HttpListenerSettings>, Option<PortListener>),
    Unix(UnixListener, PathBuf),
}

/// A listening socket with its routes, certificates and connection limit.
struct AdminEndpoint {
    socket: ListeningSocket,
    routes: RouteSet,
    certificates: Option<Arc<Mutex<CertificateWatcher>>>,
    /// The rate limit for logging refusals. Each connection holds a clone, so the reference count
    /// also tracks the number of open connections.
    refusals: Arc<Mutex<RepeatedLogLimiter>>,
    connections_max: usize,
}

/// Opens the configured listeners and starts serving them. Returns `None` if there are none.
///
/// # Errors
/// Fails if a standalone server cannot bind the admin port, which matches ZooKeeper. For any other
/// TCP bind failure, the server logs the error and keeps retrying.
pub fn start(
    settings: &ServerSettings,
    wake: &WakeFn,
) -> Result<Option<AdminListener>, AdminBindError> {
    let admin = &settings.admin;
    let mut tls_metrics = TlsMetrics::new(settings);
    let mut endpoints = Vec::new();
    let mut certificates = [None, None];
    let ports =
        [("admin.serverPort", &admin.port), ("metricsProvider.httpPort", &admin.metrics_port)];
    for (index, (key, port)) in ports.into_iter().enumerate() {
        let Some(port) = port else { continue };
        let is_admin_port = index == 0;
        let routes = if is_admin_port {
            RouteSet::All { checks_host: port.address.ip().is_loopback() }
        } else {
            RouteSet::Metrics
        };
        let listener = match bind(port, routes) {
            Ok(listener) => Some(listener),
            Err(error) if is_admin_port && settings.peers.is_none() => {
                return Err((key, port.address, error));
            }
            Err(error) => {
                log::warn!(
                    "admin: not_listening address={} error=\"{error}\" (will retry; check {key})",
                    port.address
                );
                None
            }
        };

        let socket = ListeningSocket::Tcp(Box::new(port.clone()), listener);
        let mut endpoint = AdminEndpoint::new(socket, routes, CONNECTIONS_MAX[index]);
        if let Some(in_use) = LoadedCertificates::for_http(port) {
            if is_admin_port {
                tls_metrics = tls_metrics.with_admin(Arc::clone(in_use.server.stats()));
            }
            let watcher = CertificateWatcher::new(in_use, &(Arc::new(|| ()) as WakeFn));
            certificates[index] = Some(Arc::new(Mutex::new(watcher)));
            endpoint.certificates = certificates[index].clone();
        }
        endpoints.push(endpoint);
    }
    endpoints.extend(unix_endpoints(admin.socket.clone()));
    if endpoints.is_empty() {
        return Ok(None);
    }

    let (queue, queries) = queries::open(wake);
    let shared = Arc::new(AdminState::new(settings, tls_metrics, queries));
    let started = UnixStream::pair().and_then(|(stop, stopped)| {
        let shared = Arc::clone(&shared);
        Ok((stop, spawn("zk-admin", move || accept_loop(&shared, endpoints, &stopped))?))
    });
    let stop =
        started.inspect_err(|error| log::error!("admin: not_started error=\"{error}\"")).ok();
    Ok(Some(AdminListener { queue, shared, client_kind: settings.client_kind, certificates, stop }))
}

/// Opens the private admin socket, and the health socket that unprivileged services can use.
fn unix_endpoints(private: Option<PathBuf>) -> impl Iterator<Item = AdminEndpoint> {
    let in_runtime_dir = |name| Some(reload_result::file()?.with_file_name(name));
    let private = private.or_else(|| in_runtime_dir("admin.sock"));
    let sockets = [
        (private, RouteSet::All { checks_host: false }, 0o600, " (see agent.adminSocket)"),
        (in_runtime_dir("health.sock"), RouteSet::Probes, 0o666, ""),
    ];
    sockets.into_iter().filter_map(|(path, routes, mode, remedy)| {
        let path = path.filter(|path| !path.as_os_str().is_empty())?;
        let socket = bind_socket(&path, mode).inspect_err(|error| {
            log::warn!("admin: no_socket file={} error=\"{error}\"{remedy}", path.display());
        });
        Some(AdminEndpoint::new(
            ListeningSocket::Unix(socket.ok()?, path),
            routes,
            CONNECTIONS_MAX[2],
        ))
    })
}

impl AdminListener {
    /// Applies reloaded certificates to new connections. Returns an error message for each port
    /// whose certificates were rejected.
    pub fn reload(&self, new: &ServerSettings) -> Vec<String> {
        let rules = ClientCertificateRules::new(new, self.client_kind);
        lock(&self.shared.clients).asks_client_port = rules.asks_client_port;
        if new.secure.is_some() {
            // As on the client port, changing how IDs are derived from certificates requires a
            // restart.
            lock(&self.shared.clients).need_certificates = rules.need_certificates;
        }
        let ports = self.certificates.iter().zip([&new.admin.port, &new.admin.metrics_port]);
        let errors = ports.filter_map(|(old, port)| {
            lock(old.as_ref()?).replace(LoadedCertificates::for_http(port.as_ref()?)?).err()
        });
        errors.map(|error| error.to_string()).collect()
    }
}

impl Drop for AdminListener {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.stop.take() {
            drop(stop);
            // Joining cannot fail, because a panic in the thread aborts the server.
            let _ = thread.join();
        }
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES).spawn(work)
}

fn bind(port: &HttpListenerSettings, routes: RouteSet) -> io::Result<PortListener> {
    let mut listener = PortListener::open(port.address, Ipv4Wildcard::AlsoIpv6, None)?;
    if memory::limit().is_some() {
        // The port remains usable without this limit.
        let _ = limit_unsent(listener.source(), SOCKET_UNSENT_BYTES_MAX);
    }
    let scheme = if port.kind == PortTlsMode::Secure { "https" } else { "http" };
    let page = if routes == RouteSet::Metrics { "metrics" } else { "console/" };
    log::info!("admin: listening url={scheme}://{}/{page}", listener.address());
    Ok(listener)
}

/// Binds a Unix socket. An existing file is replaced only if it is a stale socket.
fn bind_socket(path: &Path, mode: u32) -> io::Result<UnixListener> {
    let is_socket = path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket());
    if is_socket
        && UnixStream::connect(path)
            .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    {
        std::fs::remove_file(path)?;
    }

    let socket = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))?;
    socket.set_nonblocking(true)?;
    log::info!("admin: listening socket={}", path.display());
    Ok(socket)
}

fn accept_loop(shared: &Arc<AdminState>, mut endpoints: Vec<AdminEndpoint>, stopped: &UnixStream) {
    // The connection threads inherit this priority.
    lower_thread_priority(NICE);
    loop {
        let listeners = endpoints.iter_mut().filter_map(|endpoint| match &mut endpoint.socket {
            ListeningSocket::Tcp(_, listener) => {
                listener.as_mut().map(|listener| (*listener.source()).as_fd())
            }
            ListeningSocket::Unix(socket, _) => Some((*socket).as_fd()),
        });
        let fds = [stopped.as_fd()].into_iter().chain(listeners);
        let mut fds: Vec<PollFd> = fds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        // An error is treated like a timeout, since trying the listeners is harmless.
        let _ = poll(&mut fds, MAINTENANCE_INTERVAL_MS);
        if fds[0].any() == Some(true) {
            break;
        }
        for endpoint in &mut endpoints {
            endpoint.accept(shared);
        }
        thread::sleep(ACCEPT_PAUSE);
    }

    for endpoint in endpoints {
        if let ListeningSocket::Unix(_, path) = endpoint.socket {
            // If removal fails, the socket is replaced at the next startup.
            let _ = std::fs::remove_file(path);
        }
    }
}

impl AdminEndpoint {
    fn new(socket: ListeningSocket, routes: RouteSet, connections_max: usize) -> AdminEndpoint {
        let refusals = Arc::new(Mutex::new(RepeatedLogLimiter::for_clients()));
        AdminEndpoint { socket, routes, certificates: None, refusals, connections_max }
    }

    /// Accepts a pending connection, and returns it with the peer address and the kind of port.
    fn next(&mut self, now_ms: i64) -> io::Result<Option<(TcpStream, SocketAddr, PortTlsMode)>> {
        match &mut self.socket {
            ListeningSocket::Tcp(port, unbound @ None) => {
                *unbound = bind(port, self.routes).ok();
                Ok(None)
            }
            ListeningSocket::Tcp(port, Some(listener)) => {
                Ok(listener.accept(now_ms)?.map(|(socket, peer)| (socket, peer, port.kind)))
            }
            ListeningSocket::Unix(listener, _) => {
                let Ok((socket, _)) = listener.accept() else { return Ok(None) };
                socket.set_nonblocking(true)?;
                // Check the user as well, because the socket file briefly had default permissions.
                let user = getsockopt(&socket, sockopt::PeerCredentials)?.uid();
                let is_trusted = user == 0 || user == nix::unistd::geteuid().as_raw();
                if !is_trusted && self.routes != RouteSet::Probes {
                    return Ok(None);
                }

                let socket = TcpStream::from_std(OwnedFd::from(socket).into());
                let address = SocketAddr::new(IpAddr::from([127, 0, 0, 1]), 0);
                Ok(Some((socket, address, PortTlsMode::Plain)))
            }
        }
    }

    fn accept(&mut self, shared: &Arc<AdminState>) {
        let now_ms = clock::now().mono_ms;
        if let Some(certificates) = &self.certificates {
            let _ = lock(certificates).check_files(now_ms);
        }

        let next = self
            .next(now_ms)
            .inspect_err(|error| log::warn!("admin: accept_failed error=\"{error}\""));
        let Ok(Some((mut socket, address, kind))) = next else { return };
        if Arc::strong_count(&self.refusals) > self.connections_max {
            lock(&self.refusals).warn("admin: refused", address, "too many connections", now_ms);
            let refusal = HttpResponse::error(503, "this port has too many connections; try again");
            if kind != PortTlsMode::Secure {
                // This short response always fits in the send buffer of a new socket.
                let _ = refusal.send(&mut socket, true, false);
            }
            *lock(&shared.counts).requests.entry(("other", 503)).or_default() += 1;
            return;
        }

        let (distrust_reason, is_server_user) = match (&self.socket, self.routes) {
            (ListeningSocket::Tcp(..), RouteSet::All { .. }) => match socket.local_addr() {
                Ok(local) => {
                    let reason = shared.trusted_users.distrust_reason(local, address);
                    (reason, origin::is_server_user(local, address))
                }
                Err(_) => return,
            },
            _ => (None, false),
        };
        let origin = CallerOrigin {
            address,
            distrust_reason,
            is_server_user,
            is_socket: matches!(self.socket, ListeningSocket::Unix(..))
                && self.routes != RouteSet::Probes,
            has_tls: false,
            certificate: None,
        };

        let connection = AdminConnection {
            http: HttpConnection::new(
                SocketStream::new(socket, false),
                Duration::from_millis(shared.settings.idle_ms),
            ),
            shared: Arc::clone(shared),
            routes: self.routes,
            origin,
            caller_certificate: None,
            certificates: self.certificates.clone(),
            refusals: Arc::clone(&self.refusals),
        };
        let tls = connection.current_tls();
        if let Err(error) = spawn("zk-admin-conn", move || connection.run(kind, tls)) {
            lock(&self.refusals).warn(
                "admin: refused",
                address,
                format!("cannot start a thread: {error}"),
                now_ms,
            );
        }
    }
}

struct AdminConnection {
    http: HttpConnection,
    shared: Arc<AdminState>,
    routes: RouteSet,
    origin: CallerOrigin,
    caller_certificate: Option<CallerCertificate>,
    certificates: Option<Arc<Mutex<CertificateWatcher>>>,
    refusals: Arc<Mutex<RepeatedLogLimiter>>,
}

impl AdminConnection {
    fn log_refusal(&self, reason: impl std::fmt::Display) {
        let now_ms = clock::now().mono_ms;
        lock(&self.refusals).warn("admin: refused", self.origin.address, reason, now_ms);
    }

    /// Returns the port's TLS endpoint with its latest certificates and revocation lists.
    fn current_tls(&self) -> Option<TlsServer> {
        Some(lock(self.certificates.as_ref()?).in_use().server.clone())
    }

    fn run(mut self, kind: PortTlsMode, tls: Option<TlsServer>) {
        let Ok(has_tls) = self.http.begins_with_tls() else { return };
        let refusal = match (has_tls, tls) {
            (true, Some(tls)) => match self.handshake(&tls) {
                // When a browser is asked for a certificate, it disconnects and then reconnects
                // with one.
                Err(error) if matches!(error.kind(), UnexpectedEof | ConnectionReset) => {
                    log::debug!("admin: hung_up peer={}", self.origin.address);
                    return;
                }
                result => result.err().map(|error| error.to_string()),
            },
            (true, None) => Some("TLS is not enabled on this port; use http://".to_owned()),
            (false, _) if kind == PortTlsMode::Secure => {
                let reason = "this port requires TLS; use https://";
                let _ = HttpResponse::error(400, reason).send(&mut self.http, true, false);
                Some(reason.to_owned())
            }
            (false, tls) => {
                if tls.is_some() {
                    self.shared.count(Metric::insecure_admin_count);
                }
                None
            }
        };

        match refusal {
            Some(reason) => self.log_refusal(reason),
            None => while self.serve_request() {},
        }
        self.http.close();
    }

    fn handshake(&mut self, tls: &TlsServer) -> io::Result<()> {
        self.shared.probe_pacer.wait(REQUEST_COST);
        self.http.handshake(tls)?;
        self.origin.has_tls = true;
        let chain = self.http.stream.chain();
        let port = self.certificates.clone().filter(|_| !chain.is_empty());
        self.caller_certificate = port.map(|port| CallerCertificate {
            chain: chain.into(),
            admitted_by: tls.clone(),
            port,
            is_for_metrics: self.routes == RouteSet::Metrics,
        });
        Ok(())
    }

    /// Passes a request to its handler. Returns the route's label, the response and whether the
    /// body was read, or `None` if the caller's certificate has been withdrawn.
    fn handle(&mut self, request: &HttpRequest) -> Option<(&'static str, HttpResponse, bool)> {
        let is_known = self.origin.certificate.take().is_some();
        let mut unchecked = None;
        if let Some(certificate) = &self.caller_certificate {
            match certificate.identify(&self.shared, is_known) {
                Ok(id) => self.origin.certificate = id,
                Err(CertificateFault::Unchecked(error)) => unchecked = Some(error),
                Err(CertificateFault::Withdrawn(reason)) => {
                    self.log_refusal(reason);
                    return None;
                }
            }
        }

        // A caller can delay its body for as long as it likes, so it is identified again afterward.
        let AdminConnection { http, shared, routes, origin, caller_certificate, .. } = self;
        let identify = || AdminCaller::authenticate(shared, request, origin).rights.ids().to_vec();
        let ids = request.has_body().then(identify);
        let keeps_identities = || {
            let keeps_certificate = caller_certificate.as_ref().is_none_or(|certificate| {
                let id = certificate.identify(shared, origin.certificate.is_some());
                id.is_ok_and(|id| id == origin.certificate)
            });
            keeps_certificate && Some(identify()) == ids
        };

        let mut body = RequestBody::new(request, http).confirmed_by(&keeps_identities);
        let (name, mut response) =
            route::handle_request(shared, *routes, origin, request, &mut body);
        if let (Some(error), 401 | 403) = (unchecked, response.status) {
            response = error.into();
        }
        Some((name, response, body.is_consumed()))
    }

    /// Reads and answers one request. Returns whether the connection can be reused.
    fn serve_request(&mut self) -> bool {
        let (name, mut response, has_body, keep_alive) = match self.http.read_request() {
            Ok(None) => return false,
            Err((status, reason)) => ("other", HttpResponse::error(status, reason), true, false),
            Ok(Some(request)) => {
                let Some((name, mut response, is_consumed)) = self.handle(&request) else {
                    return false;
                };
                if self.origin.has_tls && request.header("host").is_some_and(is_host_name) {
                    response = response.with_header(
                        "Strict-Transport-Security",
                        "max-age=86400; includeSubDomains",
                    );
                }
                (name, response, request.method != "HEAD", request.keep_alive && is_consumed)
            }
        };

        // The reservation is held until the response has been sent.
        let bytes = response.memory_bytes();
        let is_large = bytes > LARGE_RESPONSE_BYTES;
        let reservation = if is_large {
            ResourceReservation::try_acquire(&self.shared.sending_bytes, bytes, SENDING_BYTES_MAX)
        } else {
            None
        };
        if is_large && reservation.is_none() {
            response = HttpResponse::error(
                503,
                "too many large responses are still being sent; try again",
            );
        }

        if let 401 | 403 = response.status {
            // The detailed reason may contain a znode path, so it is not logged.
            let requirement =
                if response.status == 401 { "a login" } else { "additional permissions" };
            let reason = format!("{name} requires {requirement}");
            let now_ms = clock::now().mono_ms;
            let peer = self.origin.address;
            let level = lock(&self.refusals).level(peer.ip(), &reason, now_ms);
            log::log!(level, "admin: refused peer={peer} reason=\"{reason}\"");
        }

        *lock(&self.shared.counts).requests.entry((name, response.status)).or_default() += 1;
        let is_backup = has_body && response.is_download();
        let is_sent = response.send(&mut self.http, has_body, keep_alive).is_ok();
        if is_backup && is_sent {
            // This fails only during shutdown, when the backup time no longer matters.
            let _ = self
                .shared
                .queries
                .ask_without_timeout(|view| view.info.last_backup_ms = Some(view.now.wall_ms));
        }
        is_sent && keep_alive
    }
}

/// Returns whether a `Host` header contains a name rather than an IP address. Browsers ignore HSTS
/// for IP addresses.
fn is_host_name(host: &str) -> bool {
    !host.starts_with('[')
        && host.split(':').next().is_some_and(|name| name.parse::<IpAddr>().is_err())
}
