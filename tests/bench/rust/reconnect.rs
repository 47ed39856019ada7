//! Many clients with certificates that lose their connections and come back at once, while another client reads.
//!
//! All of them run in one thread, and each makes a full handshake.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use zk_secure::tls::{Client, Names, Settings, TlsStream};
use zk_wire::Reader;
use zk_wire::connect::{ConnectRequest, ConnectResponse};

use crate::fixture::Conn;
use crate::raw::{framed, new_session};
use crate::secured::Files;
use crate::server::{Kind, Options, Server};
use crate::tunnel::settings;

/// Clients that open their first connection at a time.
const INITIAL_BATCH: usize = 32;

/// The session timeout of Apache's shell.
const TIMEOUT_MS: i32 = 30_000;
/// How long clients may take to be connected.
const LIMIT: Duration = Duration::from_secs(180);

/// What a burst of reconnects has cost.
#[derive(Debug)]
pub struct Report {
    /// Resident memory of the server before the clients came, in bytes.
    pub empty_bytes: usize,
    /// The same with all of them connected and idle.
    pub idle_bytes: usize,
    /// The same after they came back.
    pub after_bytes: usize,
    /// Until the last one was back.
    pub took: Duration,
    /// Sessions that the server did not give back.
    pub expired: usize,
    /// Connections that ended before their session was there, and were made again.
    pub retries: usize,
    /// How long each read of the other client took meanwhile, ascending.
    pub reads: Vec<Duration>,
}

/// One client's connection.
struct Link {
    socket: TcpStream,
    stream: TlsStream,
    /// The connect request, until it is sent.
    request: Vec<u8>,
    session: Option<ConnectResponse>,
}

impl Link {
    fn advance(&mut self) -> io::Result<()> {
        if !self.stream.shake_hands(&mut self.socket)? {
            return Ok(());
        }
        self.stream.write(&mut self.socket, &self.request)?;
        self.request.clear();
        // The answer is one small record.
        let mut frame = [0; 64];
        let length = self.stream.read(&mut self.socket, &mut frame)?;
        let body = frame.get(4..length).ok_or(ErrorKind::UnexpectedEof)?;
        self.session = Some(ConnectResponse::decode(&mut Reader::new(body)).expect("an answer"));
        Ok(())
    }
}

/// Makes connections.
struct Clients {
    address: SocketAddr,
    tls: Client,
    dialed: usize,
}

impl Clients {
    fn dial(&mut self, request: &ConnectRequest<'_>, poll: &Poll, index: usize) -> Link {
        // No TLS session is resumed under a name that is new.
        self.dialed += 1;
        let mut stream = self.tls.open(&format!("name{}", self.dialed)).expect("a name");
        let mut socket =
            TcpStream::connect(self.address).expect("a descriptor for each client; see ulimit -Hn");
        socket.set_nodelay(true).expect("a socket has options");
        let interest = Interest::READABLE | Interest::WRITABLE;
        poll.registry().register(&mut socket, Token(index), interest).expect("a new socket");
        // What the socket does not take yet goes with its first event.
        let _ = stream.flush(&mut socket);

        let mut body = Vec::new();
        request.encode(&mut body);
        Link { socket, stream, request: framed(&body), session: None }
    }

    /// Connects a client for each request, all at once, and waits for their answers.
    fn connect(&mut self, requests: &[ConnectRequest<'_>]) -> Vec<Link> {
        let mut poll = Poll::new().expect("a poll");
        let mut events = Events::with_capacity(256);
        let dial = |(index, request)| self.dial(request, &poll, index);
        let mut links: Vec<Link> = requests.iter().enumerate().map(dial).collect();

        let started = Instant::now();
        let mut missing = links.len();
        while missing > 0 {
            assert!(started.elapsed() < LIMIT, "{missing} clients have no answer");
            poll.poll(&mut events, Some(Duration::from_secs(1))).expect("a poll");
            for Token(index) in events.iter().map(mio::event::Event::token) {
                if links[index].session.is_some() {
                    continue;
                }
                if links[index].advance().is_err_and(|error| error.kind() != ErrorKind::WouldBlock)
                {
                    links[index] = self.dial(&requests[index], &poll, index);
                }
                missing -= usize::from(links[index].session.is_some());
            }
        }
        links
    }
}

/// Starts a server, opens `clients` sessions with `timeout_ms`, and reconnects all of them at once.
pub fn run(clients: usize, timeout_ms: i32) -> Report {
    zk_agent::sys::limits::raise_open_files();
    let files = Files::new();
    let (options, address) = files.secure(Options::new(Kind::Ours));
    let server = Server::start(options.line(&format!("maxSessionTimeout={timeout_ms}")));
    let tls = Settings { names: Names::Unchecked, ..settings(&files.ca, Some(&files.client)) };
    let mut load = Clients { address, tls: Client::new(&tls).expect("good files"), dialed: 0 };

    // The first handshakes bring the server's code and threads into memory.
    let requests: Vec<_> = (0..clients).map(|_| new_session(timeout_ms)).collect();
    load.connect(&requests[..clients.min(INITIAL_BATCH)]);
    let empty_bytes = resident_bytes(&server);
    let links: Vec<Link> =
        requests.chunks(INITIAL_BATCH).flat_map(|batch| load.connect(batch)).collect();
    let idle_bytes = resident_bytes(&server);

    let reader = Conn::open(server.address());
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
    Report {
        empty_bytes,
        idle_bytes,
        after_bytes: resident_bytes(&server),
        took,
        expired: resumed.filter(|(new, old)| new.session_id != old.session_id).count(),
        retries: load.dialed - dialed - clients,
        reads: reading.join().expect("the other client is served all the time"),
    }
}

/// Reads once a millisecond.
fn read_until(mut conn: Conn, stopped: &Receiver<()>) -> Vec<Duration> {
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

/// The resident memory of a server, in bytes.
pub(crate) fn resident_bytes(server: &Server) -> usize {
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", server.pid())).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("Linux has it");
    line.trim_end_matches("kB").trim().parse::<usize>().expect("a number") * 1024
}

/// zk-test reconnect [CLIENTS]: measures what 10,000 clients with certificates cost the server of `$ZK_AGENT_BIN`, while they are
/// idle and when all come back at once. Ends with 1 when a session has expired.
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
