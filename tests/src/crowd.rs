//! Runs many clients on one thread and records how elections and restarts affect them.
//!
//! Once per period, each client reads its own znode with a watch and then writes it with the
//! expected version. This detects lost or duplicated writes, reordered replies and missing watch
//! events. A client that loses its connection resumes its session at the same address.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::mem::take;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use zk_secure::tls::{TlsClient, TlsStream};
use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::frame::{self, FrameStatus};
use zk_wire::{Code, Op, Reader};

use crate::fixture::decode_stat;
use crate::raw::{RawReply, framed, new_session, request};
use crate::{record, tunnel, wait};

const TIMEOUT_MS: i32 = 30_000;

/// How the clients connect, and where they write. The default is plaintext, below the root.
#[derive(Default)]
pub struct CrowdAccess {
    pub tls: Option<TlsClient>,
    /// The parent of the clients' znodes, which is empty for the root.
    pub parent: String,
}

impl CrowdAccess {
    /// Returns access over TLS with a client certificate.
    pub fn with_certificate(ca: &Path, certificate: &Path) -> CrowdAccess {
        let tls = TlsClient::new(&tunnel::settings(ca, Some(certificate)));
        CrowdAccess { tls: Some(tls.expect("invalid TLS settings")), parent: String::new() }
    }
}

/// Statistics for the clients of one server.
#[derive(Clone, Debug, Default)]
pub struct CrowdStats {
    /// The number of connections that were closed after a completed handshake.
    pub closed: usize,
    pub errors: Vec<String>,
    /// The number of periods in which a client received all of its replies.
    pub periods: usize,
    /// The longest time that a client waited for the replies of one period.
    pub longest_wait: Duration,
    /// The number of clients that are currently connected.
    open: usize,
}

/// The next frame that a client expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedFrame {
    Session,
    Created,
    Data,
    Event,
    Written,
}

#[derive(Default)]
struct CrowdClient {
    path: String,
    stream: Option<TcpStream>,
    tls: Option<TlsStream>,
    /// Requests that wait for the end of the TLS handshake.
    output: Vec<u8>,
    session: Option<ConnectResponse>,
    input: Vec<u8>,
    expected: VecDeque<ExpectedFrame>,
    /// The version of the client's znode, which is unknown after a disconnect.
    version: Option<i32>,
    sent_at: Option<Instant>,
}

impl CrowdClient {
    fn send(&mut self, frames: &[Vec<u8>], expected: &[ExpectedFrame]) {
        self.output.extend(frames.iter().flat_map(|body| framed(body)));
        self.expected.extend(expected);
        self.flush();
    }

    /// Writes the waiting requests. If the connection is broken, the next read will detect it.
    fn flush(&mut self) {
        let Some(stream) = &mut self.stream else { return };
        let _ = match &mut self.tls {
            Some(tls) if !tls.is_open() || self.output.is_empty() => tls.flush(stream),
            Some(tls) => tls.write_frames(stream, &take(&mut self.output)).map(drop),
            None => stream.write_all(&take(&mut self.output)),
        };
    }

    fn connect(&mut self, number: usize, address: SocketAddr, access: &CrowdAccess, poll: &Poll) {
        let Ok(stream) = std::net::TcpStream::connect(address) else { return };
        stream
            .set_nonblocking(true)
            .and_then(|()| stream.set_nodelay(true))
            .expect("cannot set socket options");
        let stream = self.stream.insert(TcpStream::from_std(stream));
        poll.registry()
            .register(stream, Token(number), Interest::READABLE)
            .expect("cannot register the socket");
        let open = |tls: &TlsClient| tls.open(&address.ip().to_string()).expect("invalid address");
        self.tls = access.tls.as_ref().map(open);
        self.path = format!("{}/crowd-{number}", access.parent);

        let (session_id, password) = match &self.session {
            Some(session) => (session.session_id, &session.password[..]),
            None => (0, &[0u8; 16][..]),
        };
        let mut handshake = Vec::new();
        ConnectRequest { session_id, password: Some(password), ..new_session(TIMEOUT_MS) }
            .encode(&mut handshake);
        let create = request(1, Op::CREATE, &record::create(&self.path, b"", 0));
        self.send(&[handshake, create], &[ExpectedFrame::Session, ExpectedFrame::Created]);
    }

    fn send_requests(&mut self) {
        let path = &self.path;
        let version = self.version.unwrap_or(-1);
        let read = request(2, Op::GET_DATA, &record::path_watch(path, true));
        let write = request(3, Op::SET_DATA, &record::set_data(path, Some(&[7; 100]), version));
        self.sent_at = Some(Instant::now());
        self.send(
            &[read, write],
            &[ExpectedFrame::Data, ExpectedFrame::Event, ExpectedFrame::Written],
        );
    }

    fn read(&mut self, buffer: &mut [u8], stats: &mut CrowdStats) {
        while let Some(stream) = &mut self.stream {
            let received = match &mut self.tls {
                Some(tls) => tls.read(stream, buffer),
                None => stream.read(buffer),
            };
            match received {
                Ok(count @ 1..) => self.input.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return self.flush(),
                // The server has sent an alert, a wrongly encrypted record or plaintext.
                Err(error) if error.kind() == ErrorKind::InvalidData => {
                    stats.errors.push(error.to_string());
                    self.close(stats);
                    return;
                }
                _ => {
                    self.close(stats);
                    return;
                }
            }
            while let FrameStatus::Frame { length } = frame::peek(&self.input, 1 << 20) {
                let frame: Vec<u8> = self.input.drain(..4 + length).skip(4).collect();
                if let Err(error) = self.on_frame(&frame, stats) {
                    stats.errors.push(error);
                    self.close(stats);
                }
            }
        }
    }

    fn close(&mut self, stats: &mut CrowdStats) {
        if self.expected.front() != Some(&ExpectedFrame::Session) {
            stats.closed += 1;
            stats.open -= 1;
        }
        *self = CrowdClient { session: self.session.take(), ..CrowdClient::default() };
    }

    fn on_frame(&mut self, frame: &[u8], stats: &mut CrowdStats) -> Result<(), String> {
        let expected = self.expected.pop_front();
        if expected == Some(ExpectedFrame::Session) {
            let session =
                ConnectResponse::decode(&mut Reader::new(frame)).expect("invalid connect response");
            stats.open += 1;
            if session.session_id == 0 {
                self.session = None;
                return Err("a session has expired".into());
            }
            self.session = Some(session);
            return Ok(());
        }

        let RawReply { header, record } = RawReply::parse(frame);
        match (expected, header.xid, header.code) {
            (Some(ExpectedFrame::Created), 1, Code::OK | Code::NODE_EXISTS)
            | (Some(ExpectedFrame::Data), 2, Code::OK)
            | (Some(ExpectedFrame::Event), -1, Code::OK) => {}
            (Some(ExpectedFrame::Written), 3, Code::OK) => {
                self.version = Some(decode_stat(&record).version);
                let latency = self
                    .sent_at
                    .take()
                    .expect("received a reply without a pending request")
                    .elapsed();
                stats.periods += 1;
                stats.longest_wait = stats.longest_wait.max(latency);
            }
            _ => return Err(format!("expected {expected:?}, but received {header:?}")),
        }
        Ok(())
    }
}

/// A group of running clients, which stop when this value is dropped.
pub struct ClientCrowd {
    count: usize,
    stats: Arc<Mutex<Vec<CrowdStats>>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl ClientCrowd {
    /// Starts `count` clients. They are distributed evenly across `addresses`, and their requests
    /// are spread over `period`.
    pub fn start(addresses: &[SocketAddr], count: usize, period: Duration) -> ClientCrowd {
        ClientCrowd::start_with(CrowdAccess::default(), addresses, count, period)
    }

    /// Like [`Self::start`], but optionally over TLS or below another znode.
    pub fn start_with(
        access: CrowdAccess,
        addresses: &[SocketAddr],
        count: usize,
        period: Duration,
    ) -> ClientCrowd {
        zk_agent::sys::limits::raise_open_files();
        let stats = Arc::new(Mutex::new(vec![CrowdStats::default(); addresses.len()]));
        let stop = Arc::new(AtomicBool::new(false));
        let addresses = addresses.to_vec();
        let shared = stats.clone();
        let should_stop = stop.clone();

        let thread = std::thread::spawn(move || {
            let mut clients = Vec::from_iter((0..count).map(|_| CrowdClient::default()));
            let mut poll = Poll::new().expect("cannot create the poller");
            let mut events = Events::with_capacity(1024);
            let started = Instant::now();
            let mut turns = 0;
            let mut buffer = [0; 4096];
            while !should_stop.load(Ordering::Relaxed) {
                let turns_due =
                    (started.elapsed().div_duration_f64(period) * count as f64) as usize;
                for turn in turns..turns_due {
                    let number = turn % count;
                    match &mut clients[number] {
                        client if client.stream.is_none() => {
                            let address = addresses[number % addresses.len()];
                            client.connect(number, address, &access, &poll);
                        }
                        client if client.expected.is_empty() => client.send_requests(),
                        _ => {}
                    }
                }
                turns = turns_due;

                // An interrupted poll returns no events, so the error can be ignored.
                let _ = poll.poll(&mut events, Some(Duration::from_millis(1)));
                let mut stats = shared.lock().expect("mutex poisoned");
                for Token(number) in events.iter().map(|event| event.token()) {
                    clients[number].read(&mut buffer, &mut stats[number % addresses.len()]);
                }
            }
        });
        ClientCrowd { count, stats, stop, thread: Some(thread) }
    }

    /// Returns the statistics for each address and resets them.
    ///
    /// This first waits until all clients are connected and the clients of each address have
    /// completed half a period's worth of requests.
    pub fn take(&self) -> Vec<CrowdStats> {
        let lock_stats = || self.stats.lock().expect("mutex poisoned");
        let all_connected = |servers: &[CrowdStats]| {
            servers.iter().map(|stats| stats.open).sum::<usize>() == self.count
        };
        wait::until("all clients are connected", || all_connected(&lock_stats()));

        let targets: Vec<usize> =
            lock_stats().iter().map(|stats| stats.periods + stats.open / 2).collect();
        wait::until("the clients receive replies", || {
            let servers = lock_stats();
            all_connected(&servers)
                && servers.iter().zip(&targets).all(|(stats, target)| stats.periods > *target)
        });

        let mut taken = Vec::new();
        for stats in lock_stats().iter_mut() {
            let reset = CrowdStats { open: stats.open, ..CrowdStats::default() };
            taken.push(std::mem::replace(stats, reset));
        }
        taken
    }
}

impl Drop for ClientCrowd {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // A panic in the thread has already been printed, and it causes `take` to fail.
            let _ = thread.join();
        }
    }
}

impl CrowdStats {
    /// Combines the statistics of several servers or several intervals.
    pub fn sum<'a>(all: impl IntoIterator<Item = &'a CrowdStats>) -> CrowdStats {
        let mut sum = CrowdStats::default();
        for stats in all {
            sum.closed += stats.closed;
            sum.periods += stats.periods;
            sum.longest_wait = sum.longest_wait.max(stats.longest_wait);
            sum.errors.extend(stats.errors.iter().cloned());
        }
        sum
    }
}

impl std::fmt::Display for CrowdStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let closed = self.closed;
        let errors = self.errors.len();
        let ms = self.longest_wait.as_millis();
        write!(f, "closed={closed} errors={errors} longest_ms={ms} writes={}", self.periods)?;
        if let Some(first) = self.errors.first() {
            write!(f, " first_error={first:?}")?;
        }
        Ok(())
    }
}
