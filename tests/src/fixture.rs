//! Helpers for protocol tests that start a server and send requests on a session.

use std::collections::VecDeque;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::header::xid;
use zk_wire::{Code, Op, Reader, Stat};

use crate::raw::{RawConnection, RawReply, ReadTimeout, new_session};
use crate::server::{ServerKind, TestServer, TestServerOptions};
use crate::wait;
use crate::wait::DEADLINE;

/// Starts the server that `ZK_TEST_TARGET` selects, with default options.
pub fn server() -> TestServer {
    server_with(|options| options)
}

/// Like [`server`], but lets `configure` adjust the options.
pub fn server_with(configure: impl FnOnce(TestServerOptions) -> TestServerOptions) -> TestServer {
    TestServer::start(configure(TestServerOptions::new(ServerKind::from_env())))
}

/// A watch event that a session has received.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReceivedEvent {
    /// The event type: 1 for created, 2 for deleted, 3 for data changed and 4 for children changed.
    pub kind: i32,
    pub path: String,
    /// The zxid from the reply header.
    pub zxid: i64,
}

/// A connection with an established session. Requests can be sent one at a time or pipelined.
#[derive(Debug)]
pub struct RawSession {
    pub raw: RawConnection,
    /// The server's response to the handshake.
    pub session: ConnectResponse,
    events: VecDeque<ReceivedEvent>,
    next_xid: i32,
}

impl RawSession {
    /// Opens a new session with a timeout of 30 seconds.
    pub fn open(address: SocketAddr) -> RawSession {
        RawSession::with_handshake(address, &new_session(30_000))
            .expect("the server refused a new session")
    }

    /// Opens a new session with a timeout of 10 seconds. Returns `None` if the server is not
    /// listening or not serving clients.
    pub fn try_open(address: SocketAddr) -> Option<RawSession> {
        let mut raw = RawConnection::from_stream(TcpStream::connect(address).ok()?);
        let session = raw.handshake(&new_session(10_000))?;
        Some(RawSession::from_parts(raw, session))
    }

    /// Connects with a custom handshake. Returns `None` if the server closes the connection without
    /// responding.
    pub fn with_handshake(address: SocketAddr, request: &ConnectRequest<'_>) -> Option<RawSession> {
        let mut raw = RawConnection::try_open(address)?;
        let session = raw.handshake(request)?;
        Some(RawSession::from_parts(raw, session))
    }

    /// Wraps a connection whose handshake is already complete.
    pub fn from_parts(raw: RawConnection, session: ConnectResponse) -> RawSession {
        RawSession { raw, session, events: VecDeque::new(), next_xid: 1 }
    }

    /// Resumes a session on a new connection. If the server rejects the session, the `session_id`
    /// of the result is 0.
    pub fn reattach(
        address: SocketAddr,
        old: &ConnectResponse,
        timeout_ms: i32,
    ) -> Option<RawSession> {
        let request = ConnectRequest {
            session_id: old.session_id,
            password: Some(&old.password),
            ..new_session(timeout_ms)
        };
        RawSession::with_handshake(address, &request)
    }

    /// Sends a request without waiting for the reply, and returns its xid.
    pub fn send(&mut self, op: Op, record: &[u8]) -> i32 {
        let xid = match op {
            Op::PING => xid::PING,
            Op::AUTH => xid::AUTH,
            Op::SET_WATCHES | Op::SET_WATCHES2 => xid::SET_WATCHES,
            _ => {
                self.next_xid += 1;
                self.next_xid - 1
            }
        };
        self.raw.send_request(xid, op, record);
        xid
    }

    /// Returns the next reply, queuing any watch events that precede it.
    pub fn receive(&mut self) -> RawReply {
        self.receive_or_end().expect("the server closed the connection without replying")
    }

    /// Returns the next reply, or `None` if the server has closed the connection.
    pub fn receive_or_end(&mut self) -> Option<RawReply> {
        self.receive_within(DEADLINE).expect("timed out waiting for a reply")
    }

    /// Returns the next reply, or `None` if the server has closed the connection.
    ///
    /// # Errors
    /// Fails if the server is silent for longer than `limit`.
    pub fn receive_within(&mut self, limit: Duration) -> Result<Option<RawReply>, ReadTimeout> {
        loop {
            let Some(frame) = self.raw.frame_within(limit)? else { return Ok(None) };
            let reply = RawReply::parse(&frame);
            match reply.event() {
                None => return Ok(Some(reply)),
                Some(event) => {
                    assert_eq!(event.state, 3, "watch events must have the state SyncConnected");
                    let zxid = reply.header.zxid.0;
                    self.events.push_back(ReceivedEvent {
                        kind: event.kind,
                        path: event.path,
                        zxid,
                    });
                }
            }
        }
    }

    /// Sends a request, waits for the reply, and asserts that the xids match.
    pub fn call(&mut self, op: Op, record: &[u8]) -> RawReply {
        let xid = self.send(op, record);
        let reply = self.receive();
        assert_eq!(reply.header.xid, xid, "{op:?}");
        reply
    }

    /// Sends a request and returns its result code. Asserts that an error reply has no body.
    pub fn code(&mut self, op: Op, record: &[u8]) -> Code {
        let reply = self.call(op, record);
        if reply.header.code != Code::OK {
            assert_eq!(reply.record, [], "the error reply to {op:?} has a body");
        }
        reply.header.code
    }

    /// Sends a request that must succeed, and returns the body of the reply.
    pub fn ok(&mut self, op: Op, record: &[u8]) -> Vec<u8> {
        let reply = self.call(op, record);
        assert_eq!(reply.header.code, Code::OK, "{op:?}");
        reply.record
    }

    /// Creates an empty znode with the open ACL, and returns the path that the server assigned.
    pub fn create(&mut self, path: &str, flags: i32) -> String {
        let body = self.ok(Op::CREATE, &crate::record::create(path, b"", flags));
        Reader::new(&body).string("path").expect("cannot decode the path").into_owned()
    }

    /// Sets a quota on a path, and creates any missing parents under `/zookeeper/quota`.
    pub fn set_quota(&mut self, path: &str, limits: &str) {
        let mut parent = "/zookeeper/quota".to_owned();
        for name in path.split('/').skip(1) {
            parent = format!("{parent}/{name}");
            let code = self.code(Op::CREATE, &crate::record::create(&parent, b"", 0));
            assert!(code == Code::OK || code == Code::NODE_EXISTS, "{code:?}");
        }
        for (name, data) in [("zookeeper_limits", limits), ("zookeeper_stats", "count=0,bytes=0")] {
            let path = format!("{parent}/{name}");
            self.ok(Op::CREATE, &crate::record::create(&path, data.as_bytes(), 0));
        }
    }

    /// Returns the stat of a znode, which must exist.
    pub fn stat(&mut self, path: &str) -> Stat {
        let body = self.ok(Op::EXISTS, &crate::record::path_watch(path, false));
        Stat::decode(&mut Reader::new(&body)).expect("cannot decode the stat")
    }

    /// Returns the data and stat of a znode, which must exist.
    pub fn data(&mut self, path: &str) -> (Option<Vec<u8>>, Stat) {
        let body = self.ok(Op::GET_DATA, &crate::record::path_watch(path, false));
        let mut reader = Reader::new(&body);
        let data = reader.buffer("data").expect("cannot decode the data").map(<[u8]>::to_vec);
        (data, Stat::decode(&mut reader).expect("cannot decode the stat"))
    }

    /// Returns the sorted names of a znode's children.
    pub fn children(&mut self, path: &str) -> Vec<String> {
        let body = self.ok(Op::GET_CHILDREN, &crate::record::path_watch(path, false));
        sorted_strings(&body)
    }

    /// Takes all watch events that the server has sent so far, using a ping to flush any that are
    /// still in flight.
    pub fn events(&mut self) -> Vec<ReceivedEvent> {
        let pong = self.call(Op::PING, &[]);
        assert_eq!(pong.header.code, Code::OK);
        self.events.drain(..).collect()
    }

    /// Like [`Self::events`], but returns only the type and path of each event.
    pub fn event_kinds_and_paths(&mut self) -> Vec<(i32, String)> {
        self.events().into_iter().map(|event| (event.kind, event.path)).collect()
    }

    /// Takes the watch events that have already been received, without contacting the server.
    pub fn take_queued_events(&mut self) -> Vec<ReceivedEvent> {
        self.events.drain(..).collect()
    }

    /// Pings the server until a watch event arrives, and returns the event.
    pub fn wait_event(&mut self) -> ReceivedEvent {
        wait::value("a watch event", || {
            if self.events.is_empty() {
                self.call(Op::PING, &[]);
            }
            self.events.pop_front()
        })
    }
}

/// Decodes the string vector at the start of `record` and sorts it.
pub fn sorted_strings(record: &[u8]) -> Vec<String> {
    let list = Reader::new(record)
        .strings("strings")
        .expect("cannot decode the string list")
        .unwrap_or_default();
    let mut list: Vec<String> = list.into_iter().map(|text| text.into_owned()).collect();
    list.sort();
    list
}

/// Returns the type and error code of each result in a `multi` or `multiRead` reply.
pub fn multi_results(record: &[u8]) -> Vec<(i32, i32)> {
    let mut reader = Reader::new(record);
    let mut results = Vec::new();
    loop {
        let kind = reader.int("type").expect("truncated multi header");
        let done = reader.boolean("done").expect("truncated multi header");
        let code = reader.int("err").expect("truncated multi header");
        if done {
            assert_eq!((kind, code), (-1, -1), "invalid multi terminator");
            assert!(reader.is_empty(), "unexpected bytes after the multi terminator");
            return results;
        }

        let op = Op(kind);
        match op {
            Op::CREATE | Op::CREATE2 => {
                reader.string("path").expect("cannot decode the path");
            }
            Op::GET_DATA => {
                reader.buffer("data").expect("cannot decode the data");
            }
            Op::GET_CHILDREN => {
                reader.strings("children").expect("cannot decode the child list");
            }
            Op::ERROR => assert_eq!(reader.int("err").expect("missing error code"), code),
            _ => {}
        }
        if matches!(op, Op::CREATE2 | Op::SET_DATA | Op::GET_DATA) {
            Stat::decode(&mut reader).expect("cannot decode the stat");
        }
        results.push((kind, code));
    }
}

/// Decodes a record that holds only a stat.
pub fn decode_stat(record: &[u8]) -> Stat {
    Stat::decode(&mut Reader::new(record)).expect("cannot decode the stat")
}

/// Decodes the path and stat from the reply to `create2` or one of its variants.
pub fn decode_created(record: &[u8]) -> (String, Stat) {
    let mut reader = Reader::new(record);
    let path = reader.string("path").expect("cannot decode the path").into_owned();
    (path, Stat::decode(&mut reader).expect("cannot decode the stat"))
}
