//! A client connection that sends requests in batches and applies a timeout to every operation.

use std::collections::VecDeque;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::{Code, Op, Reader};

use crate::fixture::RawSession;
use crate::raw::{self, RawConnection, new_session};

/// The timeout for connecting, for writing to the socket, and for receiving a batch's replies.
const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a handshake or a batch of requests failed.
#[derive(Debug)]
pub enum BatchError {
    /// The connection or the session has ended, or a reply timed out.
    Disconnected,
    /// The server sent an incorrect reply.
    IncorrectReply(String),
}

/// A request that is waiting for its reply.
#[derive(Debug)]
struct BatchedRequest {
    xid: i32,
    op: Op,
    /// Whether the znode may be missing.
    may_be_missing: bool,
}

/// A connection with an established session.
#[derive(Debug)]
pub struct BatchConnection {
    conn: RawSession,
    next_xid: i32,
    batch: Vec<u8>,
    pending: VecDeque<BatchedRequest>,
    /// The highest zxid that has been received in a reply.
    pub zxid: i64,
}

impl BatchConnection {
    /// Connects to a server and resumes the `previous` session, or opens a new one.
    pub fn open(
        address: SocketAddr,
        previous: Option<&ConnectResponse>,
        timeout_ms: i32,
    ) -> Result<BatchConnection, BatchError> {
        let stream = TcpStream::connect_timeout(&address, IO_TIMEOUT)
            .map_err(|_| BatchError::Disconnected)?;
        stream.set_write_timeout(Some(IO_TIMEOUT)).expect("the socket accepts a write timeout");
        let mut raw = RawConnection::from_stream(stream);

        let mut request = new_session(timeout_ms);
        if let Some(previous) = previous {
            let password = Some(&previous.password[..]);
            request = ConnectRequest { session_id: previous.session_id, password, ..request };
        }
        let mut body = Vec::new();
        request.encode(&mut body);
        raw.send_frame(&body);

        let frame = raw.frame_within(IO_TIMEOUT).ok().flatten().ok_or(BatchError::Disconnected)?;
        let session = ConnectResponse::decode(&mut Reader::new(&frame)).map_err(|error| {
            BatchError::IncorrectReply(format!("invalid handshake reply: {error:?}"))
        })?;
        if session.session_id == 0 {
            return Err(BatchError::Disconnected);
        }
        let conn = RawSession::from_parts(raw, session);
        Ok(BatchConnection {
            conn,
            next_xid: 1,
            batch: Vec::new(),
            pending: VecDeque::new(),
            zxid: 0,
        })
    }

    pub fn session(&self) -> &ConnectResponse {
        &self.conn.session
    }

    /// Adds a request to the batch.
    pub fn enqueue(&mut self, op: Op, record: &[u8]) {
        self.add(op, record, false);
    }

    /// Adds a request to the batch, and accepts `NO_NODE` as its reply.
    pub fn enqueue_allowing_missing(&mut self, op: Op, record: &[u8]) {
        self.add(op, record, true);
    }

    fn add(&mut self, op: Op, record: &[u8], may_be_missing: bool) {
        let xid = self.next_xid;
        self.next_xid = xid.checked_add(1).unwrap_or(1);
        self.batch.extend_from_slice(&raw::framed(&raw::request(xid, op, record)));
        self.pending.push_back(BatchedRequest { xid, op, may_be_missing });
    }

    /// Sends the batch. A failure is only detected while waiting for the replies.
    pub fn send(&mut self) {
        self.conn.raw.send(&self.batch);
        self.batch.clear();
    }

    /// Waits for all outstanding replies and returns their number.
    pub fn await_replies(&mut self) -> Result<u64, BatchError> {
        let deadline = Instant::now() + IO_TIMEOUT;
        let count = self.pending.len() as u64;
        while let Some(BatchedRequest { xid, op, may_be_missing }) = self.pending.pop_front() {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let reply = self
                .conn
                .receive_within(remaining)
                .ok()
                .flatten()
                .ok_or(BatchError::Disconnected)?;
            let header = reply.header;
            match header.code {
                Code::OK => {}
                Code::NO_NODE if may_be_missing => {}
                Code::SESSION_EXPIRED | Code::SESSION_MOVED => {
                    return Err(BatchError::Disconnected);
                }
                code => {
                    return Err(BatchError::IncorrectReply(format!("{op:?} failed with {code:?}")));
                }
            }
            if header.xid != xid {
                let text = format!("{op:?} has xid {xid}, but its reply has xid {}", header.xid);
                return Err(BatchError::IncorrectReply(text));
            }
            self.zxid = self.zxid.max(header.zxid.0);
        }

        // Discard the watch events, which only exist to put load on the server.
        self.conn.take_queued_events();
        Ok(count)
    }
}
