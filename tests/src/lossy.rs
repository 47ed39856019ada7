//! A proxy that injects faults, such as connection loss or session expiry, at selected messages.
//!
//! Requests and replies are numbered in one sequence, which excludes handshakes and messages with
//! negative xids. New connections are forwarded to the servers in round-robin order.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

use zk_wire::connect::ConnectResponse;
use zk_wire::{Op, Reader};

use crate::fixture::RawSession;
use crate::search_size::search_size;

/// The number of test cases that run concurrently.
const CONCURRENT_CASES: usize = 16;

/// The fault to inject at a selected message.
#[derive(Clone)]
pub enum ProxyFault {
    /// Drops the message and closes the connection.
    Loss,
    /// Like `Loss`, but also ends the session before the client reconnects.
    Expiry,
    /// Calls the function and then forwards the message.
    Call(Arc<dyn Fn() + Send + Sync>),
}

struct LossyProxyState {
    servers: Vec<SocketAddr>,
    fault_points: Vec<usize>,
    fault: ProxyFault,
    count: AtomicUsize,
    /// The client's session. The lock is held while the session is being closed, which prevents the
    /// client from reconnecting too early.
    session: Mutex<Option<ConnectResponse>>,
    is_stopped: AtomicBool,
}

/// A running proxy, which stops accepting connections when it is dropped.
pub struct LossyProxy {
    /// The address to which the client should connect.
    pub address: SocketAddr,
    /// A znode path that is unique to this proxy.
    pub path: String,
    shared: Arc<LossyProxyState>,
}

impl LossyProxyState {
    /// Counts a message and injects the fault if the message is selected. Returns whether to
    /// forward the message.
    fn on_message(&self) -> bool {
        if !self.fault_points.contains(&self.count.fetch_add(1, SeqCst)) {
            return true;
        }
        match &self.fault {
            ProxyFault::Loss => {}
            ProxyFault::Expiry => {
                let locked = self.session.lock().unwrap();
                let session = locked.as_ref().expect("the client has no session yet");
                let mut conn =
                    RawSession::reattach(self.servers[0], session, session.timeout_ms).unwrap();
                conn.send(Op::CLOSE_SESSION, &[]);
                conn.receive_or_end();
            }
            ProxyFault::Call(call) => call(),
        }
        matches!(self.fault, ProxyFault::Call(_))
    }

    fn forward(&self, mut from: TcpStream, mut to: TcpStream, is_from_server: bool) {
        let mut length = [0; 4];
        let mut is_first = true;
        while from.read_exact(&mut length).is_ok() {
            let mut body = vec![0; u32::from_be_bytes(length) as usize];
            if from.read_exact(&mut body).is_err() {
                break;
            }
            if is_first && is_from_server {
                let session = ConnectResponse::decode(&mut Reader::new(&body)).unwrap();
                self.session.lock().unwrap().get_or_insert(session);
            }

            let is_counted = !std::mem::take(&mut is_first) && body[0] < 0x80;
            if is_counted && !self.on_message() {
                break;
            }
            if to.write_all(&[&length[..], &body].concat()).is_err() {
                break;
            }
        }
        let _ = from.shutdown(Shutdown::Both);
        let _ = to.shutdown(Shutdown::Both);
    }
}

impl LossyProxy {
    /// Starts a proxy that injects `fault` at the message numbers in `fault_points`.
    pub fn start(servers: &[SocketAddr], fault_points: &[usize], fault: ProxyFault) -> LossyProxy {
        static RUNS: AtomicUsize = AtomicUsize::new(0);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let run = RUNS.fetch_add(1, SeqCst);
        let path = format!("/{run}-at-{fault_points:?}");
        let shared = Arc::new(LossyProxyState {
            servers: servers.to_vec(),
            fault_points: fault_points.to_vec(),
            fault,
            count: AtomicUsize::new(0),
            session: Mutex::new(None),
            is_stopped: AtomicBool::new(false),
        });
        let proxy =
            LossyProxy { address: listener.local_addr().unwrap(), path, shared: shared.clone() };

        std::thread::spawn(move || {
            let accepted =
                listener.incoming().flatten().take_while(|_| !shared.is_stopped.load(SeqCst));
            for (downstream, server) in accepted.zip(shared.servers.iter().cycle().skip(run % 3)) {
                drop(shared.session.lock());
                let Ok(upstream) = TcpStream::connect(server) else { return };
                let replies =
                    (upstream.try_clone().unwrap(), downstream.try_clone().unwrap(), true);
                let requests = (downstream, upstream, false);
                for (from, to, is_from_server) in [requests, replies] {
                    let shared = shared.clone();
                    to.set_nodelay(true).unwrap();
                    std::thread::spawn(move || shared.forward(from, to, is_from_server));
                }
            }
        });
        proxy
    }

    /// Returns the number of messages counted so far.
    pub fn count(&self) -> usize {
        self.shared.count.load(SeqCst)
    }
}

impl Drop for LossyProxy {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, SeqCst);
        // Wake up the thread that is blocked in `accept`.
        drop(TcpStream::connect(self.address));
    }
}

/// Runs a scenario once for each message at which a fault could occur.
///
/// `run` is first called without fault points and must return the number of messages. It is then
/// called with each message number and, if `pairs` is true, with each pair of numbers. A short
/// search tries every fifth pair.
pub fn for_each_message(pairs: bool, run: impl Fn(&[usize]) -> usize + Sync) {
    let count = run(&[]);
    assert!(count >= 2, "expected at least one request and reply, but counted {count} messages");
    let mut cases: Vec<_> = (0..count).map(|first| vec![first]).collect();
    if pairs {
        for first in 0..count {
            // The retry after the first fault adds up to four messages.
            let seconds = (first + 1..count + 4).step_by(search_size(5, 1));
            cases.extend(seconds.map(|second| vec![first, second]));
        }
    }

    let cases = Mutex::new(cases.iter());
    let next = || cases.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENT_CASES {
            scope.spawn(|| {
                while let Some(fault_points) = next() {
                    run(fault_points);
                }
            });
        }
    });
}
