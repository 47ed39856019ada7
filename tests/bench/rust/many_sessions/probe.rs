//! Measures latency with a separate client that repeats one request during the load.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use zk_wire::{Code, Op};

use crate::fixture::RawSession;
use crate::raw::{RawConnection, new_session};

/// The pause after each request, and between two attempts to connect.
const PAUSE: Duration = Duration::from_millis(2);

/// The send time and latency of a request. Requests that lose their connection are not sampled.
pub type LatencySample = (Instant, Duration);

pub struct LatencyProbe {
    stop: Sender<()>,
    thread: JoinHandle<Vec<LatencySample>>,
}

impl LatencyProbe {
    /// Starts sending the request to the first server, or to the second if the first is down.
    pub fn start(servers: [SocketAddr; 2], op: Op, record: Vec<u8>) -> LatencyProbe {
        let (stop, stopped) = mpsc::channel();
        LatencyProbe {
            stop,
            thread: std::thread::spawn(move || repeat(servers, op, &record, &stopped)),
        }
    }

    pub fn finish(self) -> Vec<LatencySample> {
        drop(self.stop);
        self.thread.join().expect("the probe thread does not panic")
    }
}

fn connect([first, second]: [SocketAddr; 2]) -> Option<RawSession> {
    let stream = match TcpStream::connect(first) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => TcpStream::connect(second),
        stream => stream,
    };
    let mut raw = RawConnection::from_stream(stream.ok()?);
    let session = raw.handshake(&new_session(30_000))?;
    Some(RawSession::from_parts(raw, session))
}

fn repeat(
    servers: [SocketAddr; 2],
    op: Op,
    record: &[u8],
    stopped: &Receiver<()>,
) -> Vec<LatencySample> {
    let mut samples = Vec::new();
    let mut open = None;
    while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        open = open.or_else(|| connect(servers));
        let Some(conn) = &mut open else { continue };
        let sent = Instant::now();
        conn.send(op, record);
        match conn.receive_or_end() {
            Some(reply) if reply.header.code == Code::OK => samples.push((sent, sent.elapsed())),
            Some(reply) => panic!("the probe's {op:?} request failed: {:?}", reply.header.code),
            None => open = None,
        }
    }
    samples
}
