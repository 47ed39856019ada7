//! The listeners of the admin port, the thread that accepts, and the thread of each connection.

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
use zk_secure::tls::Server;

use super::origin::{self, Origin};
use super::route::{self, COST, Offer};
use super::shared::{CONNECTIONS_MAX, ClientRules, Shared, Taken};
use crate::admin::http::body::Body;
use crate::admin::http::{Link, Response};
use crate::admin::queries::{self, QueryQueue, lock};
use crate::metrics::table::Metric;
use crate::metrics::tls::Secured;
use crate::net::Listener;
use crate::net::certificates::{Certificates, InUse};
use crate::net::listen::Ipv4Wildcard;
use crate::net::log_limit::LogLimit;
use crate::net::stream::Stream;
use crate::service::{memory, reload_result};
use crate::settings::admin::HttpPort;
use crate::settings::{PortKind, Settings};
use crate::sys::clock;
use crate::sys::file::lower_thread_priority;
use crate::sys::socket_memory::limit_unsent;
use crate::worker::Wake;

/// Steps of `nice` below the loop.
const NICE: i32 = 10;
const STACK_BYTES: usize = 512 << 10;
/// Bytes of responses above 256 KiB that wait for their readers. One response may be larger.
const SENDING_BYTES_MAX: usize = 64 << 20;
const LARGE_BYTES: usize = 256 << 10;
/// How often certificates are looked at and a port that was in use is tried again, in ms.
const CHORES_EVERY_MS: u16 = 2000;
/// The pause after each accepted connection, so that a flood of them costs little.
const ACCEPT_PAUSE: Duration = Duration::from_millis(1);

/// A port that cannot be opened: its key, its address and the error.
pub type NotBound = (&'static str, SocketAddr, io::Error);

/// The accepting thread. Dropping it closes the listeners; open connections end with their next query.
pub struct Listening {
    /// Where the queries arrive.
    pub queue: QueryQueue,
    shared: Arc<Shared>,
    client_kind: PortKind,
    /// Those of the admin port and of the port for Prometheus.
    certificates: [Option<Arc<Mutex<Certificates>>>; 2],
    stop: Option<(UnixStream, JoinHandle<()>)>,
}

enum Socket {
    /// `None` while the address is in use.
    Tcp(Box<HttpPort>, Option<Listener>),
    Unix(UnixListener, PathBuf),
}

/// One listener.
struct Endpoint {
    socket: Socket,
    offer: Offer,
    certificates: Option<Arc<Mutex<Certificates>>>,
    /// Each connection holds a clone, so the count of clones is that of the connections.
    refusals: Arc<Mutex<LogLimit>>,
    connections_max: usize,
}

/// Opens the listeners that the settings ask for, and starts to serve them; `None` if there are none.
///
/// # Errors
/// When a standalone server cannot open the admin port, as in Apache's server. In all other cases the
/// server logs the error and keeps trying.
pub fn start(settings: &Settings, wake: &Wake) -> Result<Option<Listening>, NotBound> {
    let (admin, mut secured, mut endpoints) = (&settings.admin, Secured::new(settings), Vec::new());
    let mut certificates = [None, None];
    let ports =
        [("admin.serverPort", &admin.port), ("metricsProvider.httpPort", &admin.metrics_port)];
    for (at, (key, port)) in ports.into_iter().enumerate() {
        let Some(port) = port else { continue };
        let offer = if at == 0 {
            Offer::All { checks_host: port.address.ip().is_loopback() }
        } else {
            Offer::Metrics
        };
        let listener = match bind(port, offer) {
            Err(error) if at == 0 && settings.peers.is_none() => return Err((key, port.address, error)),
            bound => bound.inspect_err(|error| {
                log::warn!("admin: not_listening address={} error=\"{error}\" (it is tried again; see {key})", port.address);
            }),
        };
        let mut endpoint = Endpoint::new(
            Socket::Tcp(Box::new(port.clone()), listener.ok()),
            offer,
            CONNECTIONS_MAX[at],
        );
        if let Some(in_use) = InUse::for_http(port) {
            let stats = Arc::clone(in_use.server.stats());
            secured = if at == 0 { secured.with_admin(stats) } else { secured };
            let watched = Certificates::new(in_use, &(Arc::new(|| ()) as Wake));
            certificates[at] = Some(Arc::new(Mutex::new(watched)));
            endpoint.certificates = certificates[at].clone();
        }
        endpoints.push(endpoint);
    }
    endpoints.extend(unix_endpoints(admin.socket.clone()));
    if endpoints.is_empty() {
        return Ok(None);
    }
    let (queue, queries) = queries::open(wake);
    let shared = Arc::new(Shared::new(settings, secured, queries));
    let started = UnixStream::pair().and_then(|(stop, stopped)| {
        let shared = Arc::clone(&shared);
        Ok((stop, spawn("zk-admin", move || accept_all(&shared, endpoints, &stopped))?))
    });
    let stop =
        started.inspect_err(|error| log::error!("admin: not_started error=\"{error}\"")).ok();
    Ok(Some(Listening { queue, shared, client_kind: settings.client_kind, certificates, stop }))
}

/// The private socket, and the one for probes, which units without any rights may ask.
fn unix_endpoints(private: Option<PathBuf>) -> impl Iterator<Item = Endpoint> {
    let at_runtime = |name| Some(reload_result::file()?.with_file_name(name));
    let private = private.or_else(|| at_runtime("admin.sock"));
    let sockets = [
        (private, Offer::All { checks_host: false }, 0o600, " (see agent.adminSocket)"),
        (at_runtime("health.sock"), Offer::Probes, 0o666, ""),
    ];
    sockets.into_iter().filter_map(|(path, offer, mode, remedy)| {
        let path = path.filter(|path| !path.as_os_str().is_empty())?;
        let socket = bind_socket(&path, mode).inspect_err(|error| {
            log::warn!("admin: no_socket file={} error=\"{error}\"{remedy}", path.display());
        });
        Some(Endpoint::new(Socket::Unix(socket.ok()?, path), offer, CONNECTIONS_MAX[2]))
    })
}

impl Listening {
    /// Gives new connections the certificates of reloaded settings. Returns a line for each refusal.
    pub fn reload(&self, new: &Settings) -> Vec<String> {
        if new.secure.is_some() {
            // As on the client port, the rule for ids stays until a restart.
            let rules = ClientRules::of(new.secure.as_ref(), self.client_kind);
            lock(&self.shared.clients).need_certificates = rules.need_certificates;
        }
        let ports = self.certificates.iter().zip([&new.admin.port, &new.admin.metrics_port]);
        let replace = |(old, port): (&Option<Arc<Mutex<Certificates>>>, &Option<HttpPort>)| {
            lock(old.as_ref()?).replace(InUse::for_http(port.as_ref()?)?).err()
        };
        ports.filter_map(replace).collect()
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.stop.take() {
            drop(stop);
            // A panic there has aborted the daemon.
            let _ = thread.join();
        }
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES).spawn(work)
}

fn bind(port: &HttpPort, offer: Offer) -> io::Result<Listener> {
    let mut listener = Listener::open(port.address, Ipv4Wildcard::AlsoIpv6, None)?;
    if memory::limit().is_some() {
        // The port remains usable without this limit.
        let _ = limit_unsent(listener.source(), memory::SOCKET_UNSENT_BYTES_MAX);
    }
    let scheme = if port.kind == PortKind::Secure { "https" } else { "http" };
    let page = if offer == Offer::Metrics { "metrics" } else { "console/" };
    log::info!("admin: listening url={scheme}://{}/{page}", listener.address());
    Ok(listener)
}

/// Replaces a socket that an earlier process has left, and nothing else.
fn bind_socket(path: &Path, mode: u32) -> io::Result<UnixListener> {
    let is_socket = path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket());
    if is_socket
        && UnixStream::connect(path).is_err_and(|e| e.kind() == io::ErrorKind::ConnectionRefused)
    {
        std::fs::remove_file(path)?;
    }
    let socket = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))?;
    socket.set_nonblocking(true)?;
    log::info!("admin: listening socket={}", path.display());
    Ok(socket)
}

fn accept_all(shared: &Arc<Shared>, mut endpoints: Vec<Endpoint>, stopped: &UnixStream) {
    // The threads of the connections inherit it.
    lower_thread_priority(NICE);
    loop {
        let listeners = endpoints.iter_mut().filter_map(|endpoint| match &mut endpoint.socket {
            Socket::Tcp(_, listener) => {
                listener.as_mut().map(|listener| (*listener.source()).as_fd())
            }
            Socket::Unix(socket, _) => Some((*socket).as_fd()),
        });
        let fds = [stopped.as_fd()].into_iter().chain(listeners);
        let mut fds: Vec<PollFd> = fds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        // After an error, as after a timeout, the listeners are tried.
        let _ = poll(&mut fds, CHORES_EVERY_MS);
        if fds[0].any() == Some(true) {
            break;
        }
        endpoints.iter_mut().for_each(|endpoint| endpoint.accept(shared));
        thread::sleep(ACCEPT_PAUSE);
    }
    for endpoint in endpoints {
        if let Socket::Unix(_, path) = endpoint.socket {
            // The next start replaces a file that stays.
            let _ = std::fs::remove_file(path);
        }
    }
}

impl Endpoint {
    fn new(socket: Socket, offer: Offer, connections_max: usize) -> Endpoint {
        let refusals = Arc::new(Mutex::new(LogLimit::for_clients()));
        Endpoint { socket, offer, certificates: None, refusals, connections_max }
    }

    /// The next connection, its address, and the kind of its port.
    fn next(&mut self, now_ms: i64) -> io::Result<Option<(TcpStream, SocketAddr, PortKind)>> {
        match &mut self.socket {
            Socket::Tcp(port, none @ None) => {
                *none = bind(port, self.offer).ok();
                Ok(None)
            }
            Socket::Tcp(port, Some(listener)) => {
                Ok(listener.accept(now_ms)?.map(|(socket, peer)| (socket, peer, port.kind)))
            }
            Socket::Unix(listener, _) => {
                let Ok((socket, _)) = listener.accept() else { return Ok(None) };
                socket.set_nonblocking(true)?;
                // The file had the default mode for a moment.
                let user = getsockopt(&socket, sockopt::PeerCredentials)?.uid();
                let is_trusted = user == 0 || user == nix::unistd::geteuid().as_raw();
                let socket = TcpStream::from_std(OwnedFd::from(socket).into());
                Ok((is_trusted || self.offer == Offer::Probes).then(|| {
                    (socket, SocketAddr::new(IpAddr::from([127, 0, 0, 1]), 0), PortKind::Plain)
                }))
            }
        }
    }

    fn accept(&mut self, shared: &Arc<Shared>) {
        let now_ms = clock::now().mono_ms;
        self.certificates.iter().for_each(|certificates| _ = lock(certificates).look(now_ms));
        let next = self
            .next(now_ms)
            .inspect_err(|error| log::warn!("admin: accept_failed error=\"{error}\""));
        let Ok(Some((mut socket, address, kind))) = next else { return };
        if Arc::strong_count(&self.refusals) > self.connections_max {
            lock(&self.refusals).warn("admin: refused", address, "too many connections", now_ms);
            let refusal = Response::error(503, "this port has too many connections; try again");
            // A new socket takes these few bytes at once.
            let _ = (kind != PortKind::Secure).then(|| refusal.send(&mut socket, true, false));
            *lock(&shared.counts).requests.entry(("other", 503)).or_default() += 1;
            return;
        }
        let (doubt, is_server_user) = match (&self.socket, self.offer) {
            (Socket::Tcp(..), Offer::All { .. }) => match socket.local_addr() {
                Ok(ours) => {
                    let doubt = shared.trusted_users.doubt(ours, address);
                    (doubt, origin::is_server_user(ours, address))
                }
                Err(_) => return,
            },
            _ => (None, false),
        };
        let origin = Origin {
            address,
            doubt,
            is_server_user,
            is_socket: matches!(self.socket, Socket::Unix(..)) && self.offer != Offer::Probes,
            has_tls: false,
            certificate: None,
        };
        let connection = Connection {
            link: Link::new(
                Stream::new(socket, false),
                Duration::from_millis(shared.settings.idle_ms),
            ),
            shared: Arc::clone(shared),
            offer: self.offer,
            origin,
        };
        let tls = self
            .certificates
            .as_ref()
            .map(|certificates| lock(certificates).in_use().server.clone());
        let refusals = Arc::clone(&self.refusals);
        if let Err(error) = spawn("zk-admin-conn", move || connection.run(kind, tls, &refusals)) {
            lock(&self.refusals).warn(
                "admin: refused",
                address,
                format!("no thread: {error}"),
                now_ms,
            );
        }
    }
}

struct Connection {
    link: Link,
    shared: Arc<Shared>,
    offer: Offer,
    origin: Origin,
}

impl Connection {
    fn run(mut self, kind: PortKind, tls: Option<Server>, refusals: &Mutex<LogLimit>) {
        let Ok(has_tls) = self.link.begins_with_tls() else { return };
        let refusal = match (has_tls, tls) {
            (true, Some(tls)) => match self.shake_hands(&tls) {
                // A browser hangs up when it is asked for a certificate, and returns with one.
                Err(error) if matches!(error.kind(), UnexpectedEof | ConnectionReset) => {
                    return log::debug!("admin: hung_up peer={}", self.origin.address);
                }
                result => result.err().map(|error| error.to_string()),
            },
            (true, None) => Some("it speaks TLS, and this port does not; use http://".to_owned()),
            (false, _) if kind == PortKind::Secure => {
                let reason = "this port takes only TLS; use https://";
                let _ = Response::error(400, reason).send(&mut self.link, true, false);
                Some(reason.to_owned())
            }
            (false, tls) => {
                tls.iter().for_each(|_| self.shared.count(Metric::insecure_admin_count));
                None
            }
        };
        match refusal {
            Some(reason) => lock(refusals).warn(
                "admin: refused",
                self.origin.address,
                reason,
                clock::now().mono_ms,
            ),
            None => while self.serve_request(refusals) {},
        }
        self.link.close();
    }

    fn shake_hands(&mut self, tls: &Server) -> io::Result<()> {
        self.shared.probe_pace.wait(COST);
        self.link.shake_hands(tls)?;
        self.origin.has_tls = true;
        self.origin.certificate = self
            .link
            .stream
            .certificate()
            .and_then(|leaf| lock(&self.shared.clients).ids.of(leaf).ok());
        Ok(())
    }

    /// Returns whether another request may follow.
    fn serve_request(&mut self, refusals: &Mutex<LogLimit>) -> bool {
        let (name, mut response, has_body, keeps_alive) = match self.link.read_request() {
            Ok(None) => return false,
            Err((status, reason)) => ("other", Response::error(status, reason), true, false),
            Ok(Some(request)) => {
                let mut body = Body::of(&request, &mut self.link);
                let (name, mut response) =
                    route::answer(&self.shared, self.offer, &self.origin, &request, &mut body);
                if self.origin.has_tls && request.header("host").is_some_and(is_name) {
                    response = response
                        .with("Strict-Transport-Security", "max-age=86400; includeSubDomains");
                }
                (
                    name,
                    response,
                    request.method != "HEAD",
                    request.keeps_alive && body.is_consumed(),
                )
            }
        };
        let large = Some(response.memory_bytes()).filter(|bytes| *bytes > LARGE_BYTES);
        let taken =
            large.map(|bytes| Taken::of(&self.shared.sending_bytes, bytes, SENDING_BYTES_MAX));
        if matches!(taken, Some(None)) {
            response = Response::error(
                503,
                "other callers have not read their large answers yet; try again",
            );
        }
        if let 401 | 403 = response.status {
            // The answer has the reason, which may name a path.
            let lacks = if response.status == 401 { "a login" } else { "the permission" };
            let (reason, now_ms) = (format!("it lacks {lacks} for {name}"), clock::now().mono_ms);
            let peer = self.origin.address;
            let level = lock(refusals).level(peer.ip(), &reason, now_ms);
            log::log!(level, "admin: refused peer={peer} reason=\"{reason}\"");
        }
        *lock(&self.shared.counts).requests.entry((name, response.status)).or_default() += 1;
        let is_backup = has_body && response.is_download();
        let is_sent = response.send(&mut self.link, has_body, keeps_alive).is_ok();
        if is_backup && is_sent {
            // A server that is stopping has no use for the time.
            let _ = self
                .shared
                .queries
                .insist(|view| view.info.last_backup_ms = Some(view.now.wall_ms));
        }
        is_sent && keeps_alive
    }
}

/// Whether the header Host holds a name, not an address. Browsers ignore HSTS for addresses.
fn is_name(host: &str) -> bool {
    !host.starts_with('[')
        && host.split(':').next().is_some_and(|name| name.parse::<IpAddr>().is_err())
}
