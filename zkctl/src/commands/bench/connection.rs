//! A minimal client connection for the load generator.
//!
//! It bypasses the client library, because the generator must use less CPU than the server that it
//! measures. Requests are appended to a buffer, and only the header of each reply is decoded.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use zk_wire::connect::{ConnectRequest, ConnectResponse, PASSWORD_BYTES};
use zk_wire::frame::{self, FrameStatus};
use zk_wire::header::{ReplyHeader, RequestHeader, xid};
use zk_wire::request::encode_auth;
use zk_wire::{Code, Op, Reader, Writer};
use zkclient::security::{ClientStep, SaslExchange, TlsStream};
use zkclient::session::KEEPER_REFUSES;
use zkclient::transport::BlockingStream;

use crate::session::client_session::ConnectOptions;
use crate::session::four_letter::{host, open};

/// The maximum reply size. No benchmark writes this much data, so a larger reply is an error.
const REPLY_BYTES_MAX: usize = 16 << 20;

/// The maximum number of bytes to read from a socket at once.
pub const READ_BUFFER_BYTES: usize = 64 << 10;

const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A request that is waiting for its reply.
#[derive(Clone, Copy, Debug)]
pub struct InFlightRequest {
    pub xid: i32,
    /// The index of the histogram that records this request's latency.
    pub class: usize,
    /// The scheduled send time, in nanoseconds since the start of the run.
    pub intended_ns: u64,
}

/// A request together with the result code from its reply.
#[derive(Clone, Copy, Debug)]
pub struct CompletedRequest {
    pub sent: InFlightRequest,
    pub code: Code,
}

/// A non-blocking connection with its own session.
pub struct BenchConnection {
    pub stream: mio::net::TcpStream,
    sealed: Option<Box<TlsStream>>,
    /// The encoded requests, of which the first `written` bytes have already been sent.
    out: Vec<u8>,
    written: usize,
    input: Vec<u8>,
    /// The outstanding requests, oldest first.
    pub pending: VecDeque<InFlightRequest>,
    next_xid: i32,
    timeout_ms: i32,
    /// The time of the last request, in nanoseconds since the start of the run.
    pub sent_ns: u64,
    /// The error message, if the connection has failed.
    pub error: Option<String>,
}

/// Sends one frame of the handshake, and returns the body of the response.
fn round_trip(
    stream: &mut BlockingStream,
    encode: impl FnOnce(&mut Vec<u8>),
) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    let frame_start = frame::begin(&mut out);
    encode(&mut out);
    frame::end(&mut out, frame_start);
    stream.write_all(&out)?;

    let mut head = [0; 4];
    stream.read_exact(&mut head)?;
    let length = u32::from_be_bytes(head) as usize;
    if length > 4096 {
        return Err(io::Error::other("the handshake response is larger than 4096 bytes"));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body)?;
    Ok(body)
}

/// Performs the SASL exchange, sending one request for each token.
fn authenticate(stream: &mut BlockingStream, mut exchange: SaslExchange) -> io::Result<()> {
    let mut token = Vec::new();
    for xid in 1.. {
        let next = match exchange.step(&token) {
            ClientStep::Continue(next) => next,
            ClientStep::Done => break,
            ClientStep::Refused(reason) => return Err(io::Error::other(reason)),
        };

        let body = round_trip(stream, |out| {
            RequestHeader { xid, op: Op::SASL }.encode(out);
            out.put_buffer(Some(&next));
        })?;
        let mut reader = Reader::new(&body);
        let answer = ReplyHeader::decode(&mut reader).and_then(|header| match header.code {
            Code::OK => reader.buffer("SetSASLResponse.token").map(Ok),
            code => Ok(Err(code)),
        });
        let answer = answer.map_err(|error| io::Error::other(error.to_string()))?;
        let refused = |code| io::Error::other(format!("SASL authentication failed: {code}"));
        token = answer.map_err(refused)?.unwrap_or_default().to_vec();
    }
    Ok(())
}

impl BenchConnection {
    /// Connects to a server, opens a session and authenticates.
    pub fn open(address: &str, target: &ConnectOptions) -> io::Result<BenchConnection> {
        let limit = Duration::from_millis(target.call_timeout_ms.max(1));
        let security = target.security.loaded();
        let mut stream = open(address, security, limit)?;
        stream.socket.set_nodelay(true)?;

        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: target.session_timeout_ms,
            session_id: 0,
            password: Some(&[0; PASSWORD_BYTES]),
            read_only: Some(false),
        };
        let body = round_trip(&mut stream, |out| request.encode(out))?;
        let session = ConnectResponse::decode(&mut Reader::new(&body))
            .map_err(|error| io::Error::other(error.to_string()))?;
        if session.timeout_ms <= 0 || session.protocol_version == KEEPER_REFUSES {
            return Err(io::Error::other("the server refused to open a session"));
        }

        if let Some(exchange) = security.exchange(host(address)) {
            authenticate(&mut stream, exchange)?;
        }
        for (scheme, credential) in &target.auth {
            round_trip(&mut stream, |out| {
                RequestHeader { xid: xid::AUTH, op: Op::AUTH }.encode(out);
                encode_auth(out, scheme, credential);
            })?;
        }
        let BlockingStream { socket, sealed } = stream;
        socket.set_nonblocking(true)?;
        Ok(BenchConnection {
            stream: mio::net::TcpStream::from_std(socket),
            sealed,
            out: Vec::new(),
            written: 0,
            input: Vec::new(),
            pending: VecDeque::new(),
            next_xid: 1,
            timeout_ms: session.timeout_ms,
            sent_ns: 0,
            error: None,
        })
    }

    /// Queues a request. Call [`Self::flush`] to send it.
    pub fn queue_request(
        &mut self,
        op: Op,
        class: usize,
        intended_ns: u64,
        now_ns: u64,
        body: impl FnOnce(&mut Vec<u8>),
    ) {
        let xid = self.next_xid;
        self.next_xid = if xid == i32::MAX { 1 } else { xid + 1 };
        self.frame(xid, op, body);
        self.pending.push_back(InFlightRequest { xid, class, intended_ns });
        self.sent_ns = now_ns;
    }

    fn frame(&mut self, xid: i32, op: Op, body: impl FnOnce(&mut Vec<u8>)) {
        let frame_start = frame::begin(&mut self.out);
        RequestHeader { xid, op }.encode(&mut self.out);
        body(&mut self.out);
        frame::end(&mut self.out, frame_start);
    }

    /// Sends a ping if the connection has been idle for a third of the session timeout.
    pub fn ping_if_due(&mut self, now_ns: u64) {
        let interval_ns = self.timeout_ms as u64 * 1_000_000 / 3;
        if self.error.is_none() && now_ns.saturating_sub(self.sent_ns) > interval_ns {
            self.frame(xid::PING, Op::PING, |_| ());
            self.sent_ns = now_ns;
            self.flush();
        }
    }

    fn write(&mut self) -> io::Result<usize> {
        let rest = &self.out[self.written..];
        match &mut self.sealed {
            None => self.stream.write(rest),
            Some(sealed) => sealed.write(&mut self.stream, rest),
        }
    }

    /// Reads from the socket once. Returns the byte count and whether more data may be available.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<(usize, bool)> {
        let Some(sealed) = &mut self.sealed else {
            return self.stream.read(buffer).map(|count| (count, count == buffer.len()));
        };
        let count = sealed.read(&mut self.stream, buffer)?;
        Ok((count, sealed.has_more() || !sealed.is_drained()))
    }

    /// Writes as much queued data as the socket accepts without blocking.
    pub fn flush(&mut self) {
        while self.written < self.out.len() && self.error.is_none() {
            match self.write() {
                Ok(0) => self.error = Some("the server closed the connection".to_owned()),
                Ok(count) => self.written += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => self.error = Some(error.to_string()),
            }
        }
        self.out.clear();
        self.written = 0;

        if let Some(sealed) = &mut self.sealed
            && sealed.unsent_bytes() > 0
        {
            // The error can be ignored, because the next read detects a broken socket.
            let _ = sealed.flush(&mut self.stream);
        }
    }

    /// Reads all available replies and appends them to `replies`.
    pub fn receive(&mut self, read_buffer: &mut [u8], replies: &mut Vec<CompletedRequest>) {
        loop {
            match self.read(read_buffer) {
                Ok((0, _)) => {
                    self.error = Some("the server closed the connection".to_owned());
                    break;
                }
                Ok((count, may_have_more)) => {
                    self.input.extend_from_slice(&read_buffer[..count]);
                    self.parse_replies(replies);
                    if !may_have_more {
                        return;
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    self.error = Some(error.to_string());
                    break;
                }
            }
        }
    }

    /// Parses the complete replies in the input buffer.
    fn parse_replies(&mut self, replies: &mut Vec<CompletedRequest>) {
        let mut offset = 0;
        while self.error.is_none() {
            let length = match frame::peek(&self.input[offset..], REPLY_BYTES_MAX) {
                FrameStatus::Frame { length } => length,
                FrameStatus::Wait { .. } => break,
                FrameStatus::TooLong { length } => {
                    self.error = Some(format!("invalid reply length of {length} bytes"));
                    break;
                }
            };

            let body = &self.input[offset + 4..offset + 4 + length];
            offset += 4 + length;
            let header = match ReplyHeader::decode(&mut Reader::new(body)) {
                Ok(header) => header,
                Err(error) => {
                    self.error = Some(error.to_string());
                    break;
                }
            };
            if matches!(header.xid, xid::PING | xid::NOTIFICATION) {
                continue;
            }

            match self.pending.pop_front() {
                Some(sent) if sent.xid == header.xid => {
                    replies.push(CompletedRequest { sent, code: header.code });
                }
                sent => {
                    let expected = sent.map(|sent| sent.xid);
                    self.error =
                        Some(format!("received reply {} but expected {expected:?}", header.xid));
                }
            }
        }
        self.input.drain(..offset);
    }
}

/// Closes the sessions, and waits up to `timeout` for the replies. A server may discard the request
/// if the socket closes first, which would leave the session open until it expires.
pub fn close_sessions(mut connections: Vec<BenchConnection>, timeout: Duration) {
    for connection in &mut connections {
        connection.queue_request(Op::CLOSE_SESSION, 0, 0, 0, |_| ());
    }
    let deadline = Instant::now() + timeout;
    let mut read_buffer = vec![0; READ_BUFFER_BYTES];
    loop {
        for connection in &mut connections {
            connection.flush();
            connection.receive(&mut read_buffer, &mut Vec::new());
        }
        connections
            .retain(|connection| connection.error.is_none() && !connection.pending.is_empty());
        if connections.is_empty() || Instant::now() >= deadline {
            return;
        }
        std::thread::sleep(CLOSE_POLL_INTERVAL);
    }
}
