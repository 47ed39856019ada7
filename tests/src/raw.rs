//! A low-level client that sends arbitrary bytes and splits the response into frames.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::frame::{self, FrameStatus};
use zk_wire::header::ReplyHeader;
use zk_wire::watch::WatcherEvent;
use zk_wire::{Op, Reader, Writer};

use crate::wait::DEADLINE;

/// The largest frame that the client accepts, in bytes.
const FRAME_MAX: usize = 64 << 20;

/// The error returned when the server does not respond in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadTimeout;

/// A TCP connection that handles framing but keeps no session state.
#[derive(Debug)]
pub struct RawConnection {
    stream: TcpStream,
    input: Vec<u8>,
}

impl RawConnection {
    pub fn open(address: SocketAddr) -> RawConnection {
        RawConnection::try_open(address).expect("the server reset the connection")
    }

    /// Connects to `address`. Returns `None` if the server immediately resets the connection.
    pub fn try_open(address: SocketAddr) -> Option<RawConnection> {
        match TcpStream::connect_timeout(&address, DEADLINE) {
            Ok(stream) => Some(RawConnection::from_stream(stream)),
            Err(error) if error.kind() == ErrorKind::ConnectionReset => None,
            Err(error) => panic!("cannot connect to {address}: {error}"),
        }
    }

    /// Wraps an established connection.
    pub fn from_stream(stream: TcpStream) -> RawConnection {
        let _ = stream.set_nodelay(true);
        RawConnection { stream, input: Vec::new() }
    }

    /// Returns the peer's address, which may be unavailable after a disconnect.
    pub fn peer(&self) -> Option<SocketAddr> {
        self.stream.peer_addr().ok()
    }

    /// Sends bytes without framing. Errors are ignored, because the next read detects a closed
    /// connection.
    pub fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Sends `body` with a length prefix.
    pub fn send_frame(&mut self, body: &[u8]) {
        self.send(&framed(body));
    }

    pub fn send_request(&mut self, xid: i32, op: Op, record: &[u8]) {
        self.send_frame(&request(xid, op, record));
    }

    /// Returns the body of the next frame, or `None` if the server closed or reset the connection.
    pub fn frame(&mut self) -> Option<Vec<u8>> {
        self.frame_within(DEADLINE).expect("timed out waiting for a frame")
    }

    /// Like [`Self::frame`], but returns an error if `limit` elapses first.
    pub fn frame_within(&mut self, limit: Duration) -> Result<Option<Vec<u8>>, ReadTimeout> {
        let deadline = Instant::now() + limit;
        loop {
            match frame::peek(&self.input, FRAME_MAX) {
                FrameStatus::Frame { length } => {
                    let body = self.input[4..4 + length].to_vec();
                    self.input.drain(..4 + length);
                    return Ok(Some(body));
                }
                FrameStatus::TooLong { length } => {
                    panic!("the server sent an oversized frame of {length} bytes")
                }
                FrameStatus::Wait { .. } => {}
            }
            if !self.fill(deadline)? {
                return Ok(None);
            }
        }
    }

    /// Reads more bytes into the input buffer. Returns false at the end of the stream.
    fn fill(&mut self, deadline: Instant) -> Result<bool, ReadTimeout> {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Err(ReadTimeout);
        }
        self.stream.set_read_timeout(Some(remaining)).expect("cannot set the read timeout");
        let mut chunk = [0u8; 64 << 10];
        match self.stream.read(&mut chunk) {
            Ok(0) => Ok(false),
            Ok(count) => {
                self.input.extend_from_slice(&chunk[..count]);
                Ok(true)
            }
            Err(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => Err(ReadTimeout),
                ErrorKind::Interrupted => Ok(true),
                _ => Ok(false),
            },
        }
    }

    /// Returns all bytes that the server sends until it closes the connection.
    pub fn rest(&mut self) -> Vec<u8> {
        self.rest_within(DEADLINE).expect("the server did not close the connection in time")
    }

    /// Like [`Self::rest`], but returns an error if `limit` elapses first.
    pub fn rest_within(&mut self, limit: Duration) -> Result<Vec<u8>, ReadTimeout> {
        let deadline = Instant::now() + limit;
        while self.fill(deadline)? {}
        Ok(std::mem::take(&mut self.input))
    }

    /// Asserts that the server closes the connection without sending another frame.
    pub fn assert_closed(&mut self) {
        assert_eq!(self.frame(), None, "the connection should be closed");
    }

    /// Shuts down the write half of the connection.
    pub fn half_close(&mut self) {
        let _ = self.stream.shutdown(std::net::Shutdown::Write);
    }

    /// Performs the session handshake. Returns `None` if the server closes the connection instead
    /// of responding.
    pub fn handshake(&mut self, request: &ConnectRequest<'_>) -> Option<ConnectResponse> {
        let mut body = Vec::new();
        request.encode(&mut body);
        self.send_frame(&body);
        let reply = self.frame()?;
        Some(ConnectResponse::decode(&mut Reader::new(&reply)).expect("invalid connect response"))
    }
}

/// Returns `body` with a length prefix.
pub fn framed(body: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(body.len() + 4);
    let start = frame::begin(&mut out);
    out.extend_from_slice(body);
    frame::end(&mut out, start);
    out
}

/// Encodes a request header followed by `record`.
pub fn request(xid: i32, op: Op, record: &[u8]) -> Vec<u8> {
    let mut body = Vec::with_capacity(record.len() + 8);
    body.put_int(xid);
    body.put_int(op.0);
    body.extend_from_slice(record);
    body
}

/// Returns a connect request for a new session.
pub fn new_session(timeout_ms: i32) -> ConnectRequest<'static> {
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms,
        session_id: 0,
        password: Some(&[0; 16]),
        read_only: Some(false),
    }
}

/// A reply or watch event of which only the header has been decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawReply {
    pub header: ReplyHeader,
    pub record: Vec<u8>,
}

impl RawReply {
    /// Splits a frame body into its header and record.
    pub fn parse(body: &[u8]) -> RawReply {
        let mut reader = Reader::new(body);
        let header = ReplyHeader::decode(&mut reader).expect("invalid reply header");
        RawReply { header, record: reader.rest().to_vec() }
    }

    /// Decodes the watch event, or returns `None` if this is an ordinary reply.
    pub fn event(&self) -> Option<WatcherEvent> {
        if self.header.xid != zk_wire::header::xid::NOTIFICATION {
            return None;
        }
        Some(WatcherEvent::decode(&mut Reader::new(&self.record)).expect("invalid watch event"))
    }
}
