//! Measures what happens when many TLS clients reconnect at once while another client reads.
//!
//! The reconnecting clients share one thread. Each performs a full handshake with a client
//! certificate.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use zk_secure::tls::{HostnameVerification, TlsClient, TlsConfig, TlsStream};
use zk_wire::Reader;
use zk_wire::connect::{ConnectRequest, ConnectResponse};

use crate::credentials::TestCredentials;
use crate::fixture::RawSession;
use crate::raw::{framed, new_session};
use crate::server::{ServerKind, TestServer, TestServerOptions};
use crate::tunnel::settings;

/// The number of clients that open their initial connections concurrently.
const INITIAL_BATCH: usize = 32;

/// The default session timeout of `zkCli.sh`.
const TIMEOUT_MS: i32 = 30_000;
/// The time limit for a group of clients to connect.
const LIMIT: Duration = Duration::from_secs(180);

/// The measured cost of a burst of reconnects.
#[derive(Debug)]
pub struct ReconnectReport {
    /// The server's resident memory before the clients connected.
    pub empty_bytes: usize,
    /// The server's resident memory with all clients connected and idle.
    pub idle_bytes: usize,
    /// The server's resident memory after the clients reconnected.
    pub after_bytes: usize,
    /// The time until the last client had reconnected.
    pub took: Duration,
    /// The number of sessions that could not be resumed.
    pub expired: usize,
    /// The number of connections that failed during the handshake and were retried.
    pub retries: usize,
    /// The other client's read latencies during the burst, in ascending order.
    pub reads: Vec<Duration>,
}

/// One client's connection.
struct TlsClientConnection {
    socket: TcpStream,
    stream: TlsStream,
    /// The connect request, until it is sent.
    request: Vec<u8>,
    session: Option<ConnectResponse>,
}

impl TlsClientConnection {
    fn advance(&mut self) -> io::Result<()> {
        if !self.stream.drive_handshake(&mut self.socket)? {
            return Ok(());
        }
        self.stream.write(&mut self.socket, &self.request)?;
        self.request.clear();
        // The reply fits in one small TLS record.
        let mut frame = [0; 64];
        let length = self.stream.read(&mut self.socket, &mut frame)?;
        let body = frame.get(4..length).ok_or(ErrorKind::UnexpectedEof)?;
        self.session = Some(
            ConnectResponse::decode(&mut Reader::new(body)).expect("the handshake reply is valid"),
        );
        Ok(())
    }
}

/// A factory for TLS connections to one server.
struct TlsDialer {
    address: SocketAddr,
    tls: TlsClient,
    dialed: usize,
}

impl TlsDialer {
    fn dial(
        &mut self,
        request: &ConnectRequest<'_>,
        poll: &Poll,
        index: usize,
    ) -> TlsClientConnection {
        // Use a new server name each time to prevent TLS session resumption.
        self.dialed += 1;
        let mut stream =
            self.tls.open(&format!("name{}", self.dialed)).expect("the server name is valid");
        let mut socket = TcpStream::connect(self.address)
            .expect("each client needs a file descriptor; check ulimit -Hn");
        socket.set_nodelay(true).expect("the socket option is supported");
        let interest = Interest::READABLE | Interest::WRITABLE;
        poll.registry()
            .register(&mut socket, Token(index), interest)
            .expect("a new socket can be registered");
        // Any data that cannot be written yet is sent after the socket's first poll event.
        let _ = stream.flush(&mut socket);

        let mut body = Vec::new();
        request.encode(&mut body);
        TlsClientConnection { socket, stream, request: framed(&body), session: None }
    }

    /// Connects one client per request, all at once, and waits for the replies.
    fn connect(&mut self, requests: &[ConnectRequest<'_>]) -> Vec<TlsClientConnection> {
        let mut poll = Poll::new().expect("polling is available");
        let mut events = Events::with_capacity(256);
        let dial = |(index, request)| self.dial(request, &poll, index);
        let mut links: Vec<TlsClientConnection> = requests.iter().enumerate().map(dial).collect();

        let started = Instant::now();
        let mut missing = links.len();
        let mut failed: Vec<usize> = Vec::new();
        while missing > 0 {
            assert!(
                started.elapsed() < LIMIT,
                "{missing} clients received no handshake reply in time"
            );
            let timeout = Duration::from_secs(if failed.is_empty() { 1 } else { 0 });
            poll.poll(&mut events, Some(timeout)).expect("polling is available");
            // Retry only when idle. Real clients do not share a thread, so their retries cannot
            // make each other's handshakes time out.
            if events.is_empty()
                && let Some(index) = failed.pop()
            {
                links[index] = self.dial(&requests[index], &poll, index);
            }
            for event in &events {
                let Token(index) = event.token();
                if links[index].session.is_some() {
                    continue;
                }
                let has_timed_out = event.is_read_closed() && !links[index].request.is_empty();
                let is_failure = |error: io::Error| error.kind() != ErrorKind::WouldBlock;
                if has_timed_out || links[index].advance().is_err_and(is_failure) {
                    let socket = &mut links[index].socket;
                    poll.registry().deregister(socket).expect("the socket is registered");
                    failed.push(index);
                }
                missing -= usize::from(links[index].session.is_some());
            }
        }
        links
    }
}

/// Starts a server, opens `clients` sessions with `timeout_ms`, and reconnects all of them at once.
pub fn run(clients: usize, timeout_ms: i32) -> ReconnectReport {
    zk_agent::sys::limits::raise_open_files();
    let files = TestCredentials::new();
    let (options, address) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let server = TestServer::start(options.line(&format!("maxSessionTimeout={timeout_ms}")));
    let tls = TlsConfig {
        hostname_verification: HostnameVerification::Unchecked,
        ..settings(&files.ca, Some(&files.client))
    };
    let mut load = TlsDialer {
        address,
        tls: TlsClient::new(&tls).expect("the TLS settings are valid"),
        dialed: 0,
    };

    // The first handshakes bring the server's code and threads into memory.
    let requests: Vec<_> = (0..clients).map(|_| new_session(timeout_ms)).collect();
    load.connect(&requests[..clients.min(INITIAL_BATCH)]);
    let empty_bytes = resident_bytes(&server);
    let links: Vec<TlsClientConnection> =
        requests.chunks(INITIAL_BATCH).flat_map(|batch| load.connect(batch)).collect();
    let idle_bytes = resident_bytes(&server);

    let reader = RawSession::open(server.address());
    let (stop, stopped) = mpsc::channel();
    let reading = std::thread::spawn(move || read_until(reader, &stopped));
    let started = Instant::now();
    let dialed = load.dialed;
    let sessions: Vec<ConnectResponse> =
        links.into_iter().filter_map(|link| link.session).collect();
    let requests = sessions.iter().map(|old| ConnectRequest {
        session_id: old.session_id,
        password: Some(&old.password),
        ..new_session(timeout_ms)
    });
    let links = load.connect(&requests.collect::<Vec<_>>());
    let took = started.elapsed();
    drop(stop);

    let resumed = links.iter().flat_map(|link| &link.session).zip(&sessions);
    ReconnectReport {
        empty_bytes,
        idle_bytes,
        after_bytes: resident_bytes(&server),
        took,
        expired: resumed.filter(|(new, old)| new.session_id != old.session_id).count(),
        retries: load.dialed - dialed - clients,
        reads: reading.join().expect("the reader is served throughout the burst"),
    }
}

/// Reads once per millisecond until stopped, and returns the sorted latencies.
fn read_until(mut conn: RawSession, stopped: &Receiver<()>) -> Vec<Duration> {
    let mut reads = Vec::new();
    loop {
        let started = Instant::now();
        conn.stat("/");
        reads.push(started.elapsed());
        if stopped.recv_timeout(Duration::from_millis(1)) != Err(RecvTimeoutError::Timeout) {
            reads.sort();
            return reads;
        }
    }
}

/// Returns the resident memory of a server in bytes.
pub(crate) fn resident_bytes(server: &TestServer) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid()))
        .expect("the server is running");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .expect("/proc reports the field");
    line.trim_end_matches("kB").trim().parse::<usize>().expect("the value is a number") * 1024
}

/// Runs `zk-test reconnect [CLIENTS]`, which measures the `$ZK_AGENT_BIN` server with 10,000 TLS
/// clients by default, both while they are idle and when all reconnect at once. Exits with code 1
/// if a session expired.
pub fn main(clients: usize) -> ExitCode {
    let report = run(clients, TIMEOUT_MS);
    let sizes = [report.empty_bytes, report.idle_bytes, report.after_bytes];
    let [empty, idle, after] = sizes.map(|bytes| bytes as f64 / 1e6);
    println!(
        "resident: {empty:.1} MB empty, {idle:.1} MB with idle clients, \
         {after:.1} MB after the burst of reconnects"
    );
    println!(
        "back in {:.1?}: {} sessions expired, {} retries",
        report.took, report.expired, report.retries
    );
    let [median, p99, worst] =
        [50, 99, 100].map(|percent| report.reads[(report.reads.len() - 1) * percent / 100]);
    println!("reads of another client: median {median:.2?}, 99 % {p99:.2?}, worst {worst:.2?}");
    if report.expired == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
