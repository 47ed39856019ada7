//! Implements the protocol of one load client, without any I/O.
//!
//! A client works on one task at a time. After reconnecting, it restores its watches and retries
//! the task if that is unfinished.

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::header::xid;
use zk_wire::request::flags;
use zk_wire::{Code, Op, Reader, Stat};

use crate::raw::{RawReply, framed, new_session, request};
use crate::record;

/// The parent of the clients' ephemeral znodes.
pub const MEMBERS: &str = "/members";
/// The znode whose data all clients watch.
pub const SETTINGS: &str = "/settings";
/// The znode whose children all clients watch.
pub const SERVICES: &str = "/services";

/// The xid of every request in a task except the last.
const STEP_XID: i32 = 1;
/// The xid of a task's last request.
const LAST_XID: i32 = 2;

/// The tasks that clients perform, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionTask {
    /// Open a session, create the ephemeral, and watch it, [`SETTINGS`] and [`SERVICES`].
    Join,
    /// Wait for the connection to close, and then reconnect.
    Reconnect,
    /// Write to the ephemeral znode. The two shared watches have already fired, so all three events
    /// precede the reply.
    Check,
    /// Close the session.
    Close,
}

#[derive(Debug)]
pub struct SessionLoadClient {
    ephemeral: String,
    session: Option<ConnectResponse>,
    zxid_seen: i64,
    /// Whether the watches on the ephemeral znode, [`SETTINGS`] and [`SERVICES`] are active.
    watches: [bool; 3],
    /// The current task, or `None` once it is complete.
    pub task: Option<SessionTask>,
    /// Whether the current connection has completed its handshake.
    pub is_attached: bool,
    /// Whether the session has been closed or has expired.
    pub has_ended: bool,
    /// Whether the session expired before the client tried to close it.
    pub has_expired: bool,
    /// Whether the check found the session's ephemeral znode.
    pub has_ephemeral: bool,
    /// The number of watch events received.
    pub events: usize,
}

fn append(out: &mut Vec<u8>, xid: i32, op: Op, record: &[u8]) {
    out.extend(framed(&request(xid, op, record)));
}

impl SessionLoadClient {
    pub fn new(number: usize) -> SessionLoadClient {
        SessionLoadClient {
            ephemeral: format!("{MEMBERS}/{number}"),
            session: None,
            zxid_seen: 0,
            watches: [false; 3],
            task: Some(SessionTask::Join),
            is_attached: false,
            has_ended: false,
            has_expired: false,
            has_ephemeral: false,
            events: 0,
        }
    }

    /// Returns the connect request, which is the first frame of a connection.
    pub fn handshake(&self, timeout_ms: i32) -> Vec<u8> {
        let mut request =
            ConnectRequest { last_zxid_seen: self.zxid_seen, ..new_session(timeout_ms) };
        if let Some(session) = &self.session {
            request.session_id = session.session_id;
            request.password = Some(&session.password[..]);
        }
        let mut body = Vec::new();
        request.encode(&mut body);
        framed(&body)
    }

    pub fn ping(out: &mut Vec<u8>) {
        append(out, xid::PING, Op::PING, &[]);
    }

    /// Appends the requests of the current task to `out`.
    pub fn write_requests(&self, out: &mut Vec<u8>) {
        let own = &self.ephemeral;
        match self.task {
            Some(SessionTask::Join) => {
                append(out, STEP_XID, Op::CREATE, &record::create(own, b"", flags::EPHEMERAL));
                append(out, STEP_XID, Op::EXISTS, &record::path_watch(own, true));
                append(out, STEP_XID, Op::GET_DATA, &record::path_watch(SETTINGS, true));
                append(out, LAST_XID, Op::GET_CHILDREN, &record::path_watch(SERVICES, true));
            }
            Some(SessionTask::Check) => {
                append(out, LAST_XID, Op::SET_DATA, &record::set_data(own, None, -1))
            }
            Some(SessionTask::Close) => append(out, LAST_XID, Op::CLOSE_SESSION, &[]),
            Some(SessionTask::Reconnect) | None => {}
        }
    }

    /// Handles a frame from the server and appends any resulting requests to `out`.
    pub fn on_frame(&mut self, body: &[u8], out: &mut Vec<u8>) {
        if !self.is_attached {
            self.on_handshake(body, out);
            return;
        }
        let reply = RawReply::parse(body);
        if let Some(event) = reply.event() {
            let index = self.watched().iter().position(|path| *path == event.path);
            if let Some(index) = index
                && self.watches[index]
            {
                self.watches[index] = false;
                self.events += 1;
            }
            return;
        }

        self.zxid_seen = self.zxid_seen.max(reply.header.zxid.0);
        match (self.task, reply.header.xid) {
            (Some(SessionTask::Join), LAST_XID) => self.watches = [true; 3],
            (Some(SessionTask::Reconnect), xid::SET_WATCHES) => {}
            (Some(SessionTask::Check), LAST_XID) if reply.header.code == Code::OK => {
                let stat = Stat::decode(&mut Reader::new(&reply.record))
                    .expect("a setData reply contains a stat");
                let session = self.session.as_ref().map(|session| session.session_id);
                self.has_ephemeral = Some(stat.ephemeral_owner) == session;
            }
            (Some(SessionTask::Check), LAST_XID) => {}
            (Some(SessionTask::Close), LAST_XID) => self.has_ended = true,
            _ => return,
        }
        self.task = None;
    }

    fn watched(&self) -> [&str; 3] {
        [&self.ephemeral, SETTINGS, SERVICES]
    }

    fn on_handshake(&mut self, body: &[u8], out: &mut Vec<u8>) {
        let response =
            ConnectResponse::decode(&mut Reader::new(body)).expect("the handshake reply is valid");
        if response.session_id == 0 {
            // The reply to closeSession may have been lost with its connection.
            self.has_ended = true;
            self.has_expired = self.task.take() != Some(SessionTask::Close);
            return;
        }
        self.is_attached = true;
        if self.session.replace(response).is_some() {
            let paths = self.watched();
            let active_path = |index: usize| self.watches[index].then_some(paths[index]);
            let data = [active_path(0), active_path(1)];
            let children = active_path(2);
            let data: Vec<&str> = data.into_iter().flatten().collect();
            let record = record::set_watches(self.zxid_seen, &[&data, &[], children.as_slice()]);
            append(out, xid::SET_WATCHES, Op::SET_WATCHES, &record);
        }
        self.write_requests(out);
    }
}
