//! Serializes held connections for the next process. The shell adds a version and a checksum.
//!
//! ```text
//! connection = session, timeout, address, the readOnly byte, established, received, sent,
//!              identities, watches (path, marks), kept output, parked frames,
//!              is a Keeper connection, the ID of the password's key                   all as jute
//! ```
//!
//! Release 0.4.0 writes the Boolean only if it is true. It writes no key ID, and ignores ours.

use std::collections::BTreeMap;
use std::net::IpAddr;

use zk_wire::jute::{DecodeError, Reader};
use zk_wire::{Id, Writer};

use super::ClientManager;
use super::forwarded::ForwardedWrites;
use super::hold::{HeldConnection, LeaderContact, hold_deadline_ms};
use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::conn::{ClientConn, ConnPhase, HandshakeState, IssuedPassword, QueuedRequest};
use crate::effect::Effect;
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::tree::watch_table::mark;

/// Decodes a list that is prefixed with its element count.
fn decode_list<'a, T>(
    reader: &mut Reader<'a>,
    field: &'static str,
    mut read: impl FnMut(&mut Reader<'a>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..reader.count(field)?.unwrap_or(0)).map(|_| read(reader)).collect()
}

fn invalid(field: &'static str, value: i32) -> DecodeError {
    DecodeError::Value { field, value: value.into() }
}

impl ClientManager {
    /// Returns the last contact with a leader, or `None` if there is no hold.
    pub fn contact(&self) -> Option<LeaderContact> {
        self.hold.as_ref().map(|hold| hold.contact)
    }

    /// Encodes a held connection that can wait until `until_ms`, and returns its deadline.
    ///
    /// # Errors
    /// Returns the reason if the connection cannot be handed over.
    pub fn encode_held(
        &self,
        id: ConnId,
        config: &Config,
        until_ms: i64,
        out: &mut Vec<u8>,
    ) -> Result<i64, &'static str> {
        const IN_PROGRESS: &str = "a request is still in progress";
        let held = self.hold.as_ref().and_then(|hold| Some((hold.contact, hold.conns.get(&id)?)));
        let (contact, held) = held.ok_or("the client has no global session")?;
        let conn = &self.conns[id];
        // An unanswered read has had no effect yet, so the next process can execute it instead.
        if conn.sasl_xid.is_some() || (!config.linearizable_reads && !conn.waiting.is_empty()) {
            return Err(IN_PROGRESS);
        }
        let frames: Option<Vec<&[u8]>> =
            conn.waiting.iter().chain(&held.parked).map(QueuedRequest::frame).collect();
        let frames = frames.ok_or(IN_PROGRESS)?;
        let due_ms = hold_deadline_ms(contact, config.hold_ms, conn);
        if due_ms < until_ms {
            return Err("the restart would take longer than the client can be held");
        }

        out.put_long(conn.session);
        out.put_int(conn.timeout_ms);
        out.put_string(&conn.peer.to_string());
        out.put_boolean(conn.has_read_only_flag);
        out.put_long(conn.stats.established_ms);
        out.put_long(conn.stats.received as i64);
        out.put_long(conn.stats.sent as i64);
        out.put_int(conn.ids.len() as i32);
        for identity in &conn.ids {
            identity.encode(out);
        }

        let mut watches: Vec<_> = self.watches.of_conn(id).1.collect();
        if bugs::on(PlantedBug::WatchNotKept) {
            watches.truncate(1);
        }
        out.put_int(watches.len() as i32);
        for (path, marks) in watches {
            out.put_string(path);
            out.put_int(marks as i32);
        }

        out.put_buffer(Some(&[self.delayed.frames_of(id), &held.output].concat()));
        out.put_int(frames.len() as i32);
        for frame in frames {
            out.put_buffer(Some(frame));
        }
        out.put_boolean(conn.is_keeper && !bugs::on(PlantedBug::KeeperNotHandedOver));
        out.put_long(conn.password.map_or(0, |password| password.key_id) as i64);
        Ok(due_ms)
    }

    /// Restores and holds the previous process's connections, and returns how many are held.
    /// Connections that cannot be restored are closed.
    pub fn adopt(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        contact: LeaderContact,
        conns: &[(ConnId, &[u8])],
    ) -> usize {
        let mut adopted = BTreeMap::new();
        let mut parked = Vec::new();
        for (id, bytes) in conns {
            match self.adopt_one(cx, pipeline, *id, &mut Reader::new(bytes)) {
                Ok((held, frames)) => {
                    adopted.insert(*id, held);
                    parked.extend(frames.into_iter().map(|frame| (*id, frame)));
                }
                Err(_) => cx.push(Effect::Close { conn: *id }),
            }
        }

        self.begin_hold(cx, contact, adopted, ForwardedWrites::default());
        for (id, frame) in parked {
            self.park_held(cx, pipeline, id, frame);
        }
        self.hold.as_ref().map_or(0, |hold| hold.conns.len())
    }

    /// Restores one connection. Returns its buffered output and the frames received during the
    /// hold.
    fn adopt_one<'a>(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        id: ConnId,
        reader: &mut Reader<'a>,
    ) -> Result<(HeldConnection, Vec<&'a [u8]>), DecodeError> {
        let session = reader.long("Conn.session")?;
        let timeout_ms = reader.int("Conn.timeout")?;
        let peer: IpAddr =
            reader.string("Conn.peer")?.parse().map_err(|_| invalid("Conn.peer", 0))?;
        let says_read_only = reader.boolean("Conn.readOnly")?;
        let established_ms = reader.long("Conn.established")?;
        let received = reader.long("Conn.received")?;
        let sent = reader.long("Conn.sent")?;
        let ids = decode_list(reader, "Conn.ids", Id::decode)?;
        let watches = decode_list(reader, "Conn.watches", |reader| {
            match (reader.string("Watch.path")?, reader.int("Watch.marks")?) {
                (path, marks) if (1..=mark::ALL).contains(&(marks as u32)) => Ok((path, marks)),
                (_, marks) => Err(invalid("Watch.marks", marks)),
            }
        })?;
        let output = reader.buffer("Conn.output")?.unwrap_or_default().to_vec();
        let frame = |reader: &mut Reader<'a>| Ok(reader.buffer("Conn.frame")?.unwrap_or_default());
        let frames = decode_list(reader, "Conn.parked", frame)?;
        let is_keeper = !reader.is_empty() && reader.boolean("Conn.keeper")?;
        let key_id = if reader.is_empty() {
            self.readmit_formula(cx);
            0
        } else {
            reader.long("Conn.key")? as u64
        };

        let sessions = pipeline.sessions_mut();
        let is_free =
            sessions.find(session).is_some_and(|entry| entry.owner.is_none() && !entry.closing);
        if !is_free || timeout_ms <= 0 {
            return Err(invalid("Conn.session", 0));
        }

        let conn = self.conns.open(id, |client| ClientConn::new(client, peer, established_ms));
        conn.session = session;
        conn.slot = sessions.renew(session, timeout_ms);
        sessions.find_mut(session).expect("the session was just renewed").owner = Some(id);
        conn.phase = ConnPhase::Open;
        conn.timeout_ms = timeout_ms;
        conn.ids = ids;
        conn.handshake = HandshakeState::Answered;
        conn.has_read_only_flag = says_read_only;
        conn.is_keeper = is_keeper;
        // The client first gets what it has been waiting for, and an upgrade that is reverted at
        // once costs no session.
        let kept_until_ms = cx.now.mono_ms + i64::from(timeout_ms / 3);
        conn.password =
            Some(IssuedPassword { key_id, sent_ms: i64::MIN, kept_until_ms, is_reported: false });
        conn.stats.received = received.max(0) as u64;
        conn.stats.sent = sent.max(0) as u64;
        for (path, marks) in &watches {
            self.watches.add(id, path, *marks as u32);
        }
        Ok((HeldConnection { output, ..HeldConnection::default() }, frames))
    }
}
