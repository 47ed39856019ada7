//! Encodes and decodes the state that a server process hands over to its successor.
//!
//! Format 1 starts with `zkag.ho1` and a CRC-32C of the remaining bytes. These contain the
//! following fields in Jute encoding:
//!
//! 1. The ID of the data directory.
//! 2. The name and hash of each setting, followed by the hashes of the users.
//! 3. The header of the core's state.
//! 4. The connections, each with the fields of [`SavedConnection`] in order.
//!
//! Format 2 starts with `zkag.ho2`, and continues with the fields of [`TlsHandover`] and the TLS
//! state of each connection (see `tls_state`). It is used only if a connection uses TLS. Releases
//! that know only format 1 reject it, and therefore never send plaintext on a TLS socket.
//!
//! Both formats may end with the [`SaslLogins`] of each connection, as a list of hashes that is
//! null if they are unknown. Releases that ignore this part close all connections if any user has
//! changed, and the same happens if the part is missing.
//!
//! If any connection has wide xids, a boolean for each connection follows. If it is true, it is
//! followed by the connection's [`XidAliases`] and the core's state. That state is empty in its
//! usual place, so releases that ignore this part close the connection and keep the others.
//!
//! The state contains client data, password hashes and session keys, so it is never written to
//! disk. Any change that older releases cannot safely ignore requires a new format number. The
//! next release must still be able to read the previous formats.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use zk_wire::Writer;
use zk_wire::jute::{DecodeError, Reader};

use super::tls_state::{self, invalid, read_bytes};
use crate::net::clients::readmission::SavedClientTls;
use crate::net::clients::wide_xids::XidAliases;
use crate::settings::admission::{AdmissionFingerprint, SaslLogins};

pub const FORMAT_1: &[u8; 8] = b"zkag.ho1";
pub const FORMAT_2: &[u8; 8] = b"zkag.ho2";

#[derive(Debug, Default, PartialEq, Eq)]
pub struct HandoverState {
    /// The ID of the data directory, which also determines the server ID.
    pub directory: u128,
    pub admission: AdmissionFingerprint,
    /// The header of the core's state, as returned by `Replica::hand_over`.
    pub head: Vec<u8>,
    /// The connections, in the same order as their sockets.
    pub conns: Vec<SavedConnection>,
    /// This must be set if any connection uses TLS.
    pub tls: Option<TlsHandover>,
}

/// The part of the state that all TLS connections have in common.
#[derive(Debug, PartialEq, Eq)]
pub struct TlsHandover {
    /// A random number with which the sockets are labeled too. Should the service manager ever keep
    /// an old state, its sequence numbers cannot be used again on sockets that were stored later.
    pub label: u64,
    pub admission: AdmissionFingerprint,
}

#[derive(Debug, PartialEq, Eq)]
pub struct SavedConnection {
    /// The monotonic time at which the hold expires and the connection must be closed.
    pub due_ms: i64,
    pub peer: SocketAddr,
    pub accepted_wall_ms: i64,
    pub received: u64,
    /// Input that has been read but not handled. It starts at a frame boundary.
    pub input: Vec<u8>,
    /// Output that has not been written to the socket. It may start in the middle of a frame.
    pub output: Vec<u8>,
    /// The core's state for this connection, as written by `Replica::hand_over_conn`.
    pub core: Vec<u8>,
    pub tls: Option<SavedClientTls>,
    pub logins: SaslLogins,
    /// This is set if the connection has wide xids.
    pub xid_aliases: Option<XidAliases>,
}

/// An error from decoding the handover state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandoverDecodeError {
    #[error("the saved connection state has an unknown format")]
    UnknownFormat,
    #[error("the saved connection state is truncated")]
    Truncated,
    #[error("the saved connection state has an invalid checksum")]
    ChecksumMismatch,
    #[error("the saved connection state is invalid: {0}")]
    InvalidField(DecodeError),
}

impl HandoverState {
    /// Returns the label of the sockets that belong to this state.
    pub fn socket_label(&self) -> u64 {
        self.tls.as_ref().map_or(0, |tls| tls.label)
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_long((self.directory >> 64) as i64);
        out.put_long(self.directory as i64);
        encode_admission(&self.admission, &mut out);

        out.put_buffer(Some(&self.head));
        out.put_int(self.conns.len() as i32);
        for conn in &self.conns {
            out.put_long(conn.due_ms);
            out.put_string(&conn.peer.to_string());
            out.put_long(conn.accepted_wall_ms);
            out.put_long(conn.received as i64);
            out.put_buffer(Some(&conn.input));
            out.put_buffer(Some(&conn.output));
            out.put_buffer(Some(if conn.xid_aliases.is_some() { &[] } else { &conn.core }));
        }

        let tls_states = Vec::from_iter(self.conns.iter().map(|conn| conn.tls.as_ref()));
        let format = if let Some(tls) = &self.tls {
            out.put_long(tls.label as i64);
            encode_admission(&tls.admission, &mut out);
            tls_state::encode(&tls_states, &mut out);
            FORMAT_2
        } else {
            assert!(tls_states.iter().all(Option::is_none), "format 1 cannot describe TLS");
            FORMAT_1
        };

        for conn in &self.conns {
            match &conn.logins {
                SaslLogins::Known(users) => encode_users(users, &mut out),
                SaslLogins::Unknown => out.put_int(-1),
            }
        }
        if self.conns.iter().any(|conn| conn.xid_aliases.is_some()) {
            for conn in &self.conns {
                out.put_boolean(conn.xid_aliases.is_some());
                if let Some(aliases) = &conn.xid_aliases {
                    aliases.encode(&mut out);
                    out.put_buffer(Some(&conn.core));
                }
            }
        }
        add_header(format, &out)
    }

    /// Verifies the format and checksum, and decodes the state.
    pub fn decode(bytes: &[u8]) -> Result<HandoverState, HandoverDecodeError> {
        let Some((format @ (FORMAT_1 | FORMAT_2), rest)) = bytes.split_first_chunk() else {
            return Err(HandoverDecodeError::UnknownFormat);
        };
        let (crc, body) = rest.split_first_chunk().ok_or(HandoverDecodeError::Truncated)?;
        if u32::from_be_bytes(*crc) != crc32c::crc32c(body) {
            return Err(HandoverDecodeError::ChecksumMismatch);
        }
        HandoverState::read(&mut Reader::new(body), format == FORMAT_2)
            .map_err(HandoverDecodeError::InvalidField)
    }

    fn read(reader: &mut Reader<'_>, has_tls: bool) -> Result<HandoverState, DecodeError> {
        let high = reader.long("State.directory")?;
        let low = reader.long("State.directory")?;
        let directory = u128::from(high as u64) << 64 | u128::from(low as u64);
        let admission = read_admission(reader)?;

        let head = read_bytes(reader, "State.head")?;
        let count = reader.count("State.conns")?.unwrap_or(0);
        let conns = (0..count).map(|_| SavedConnection::read(reader)).collect::<Result<_, _>>()?;
        let mut state = HandoverState { directory, admission, head, conns, tls: None };
        if has_tls {
            let label = reader.long("State.label")? as u64;
            state.tls = Some(TlsHandover { label, admission: read_admission(reader)? });
            for (conn, tls) in state.conns.iter_mut().zip(tls_state::decode(reader, count)?) {
                conn.tls = tls;
            }
        }
        if !reader.is_empty() {
            for conn in &mut state.conns {
                conn.logins = read_users(reader)?.map_or(SaslLogins::Unknown, SaslLogins::Known);
            }
        }
        if !reader.is_empty() {
            for conn in &mut state.conns {
                if reader.boolean("Conn.wide")? {
                    conn.xid_aliases = Some(XidAliases::decode(reader)?);
                    conn.core = read_bytes(reader, "Conn.core")?;
                }
            }
        }
        Ok(state)
    }
}

fn encode_admission(admission: &AdmissionFingerprint, out: &mut Vec<u8>) {
    out.put_int(admission.settings.len() as i32);
    for (name, hash) in &admission.settings {
        out.put_string(name);
        out.put_long(*hash as i64);
    }
    encode_users(&admission.users, out);
}

fn encode_users(users: &BTreeSet<u64>, out: &mut Vec<u8>) {
    out.put_int(users.len() as i32);
    for hash in users {
        out.put_long(*hash as i64);
    }
}

fn read_admission(reader: &mut Reader<'_>) -> Result<AdmissionFingerprint, DecodeError> {
    let mut admission = AdmissionFingerprint::default();
    for _ in 0..reader.count("State.settings")?.unwrap_or(0) {
        let name = reader.string("Setting.name")?.into_owned();
        admission.settings.insert(name, reader.long("Setting.hash")? as u64);
    }
    admission.users = read_users(reader)?.unwrap_or_default();
    Ok(admission)
}

/// Reads a list of user hashes, or returns `None` for a null list.
fn read_users(reader: &mut Reader<'_>) -> Result<Option<BTreeSet<u64>>, DecodeError> {
    let Some(count) = reader.count("State.users")? else { return Ok(None) };
    let hashes = (0..count).map(|_| reader.long("User.hash").map(|hash| hash as u64));
    hashes.collect::<Result<_, _>>().map(Some)
}

impl SavedConnection {
    fn read(reader: &mut Reader<'_>) -> Result<SavedConnection, DecodeError> {
        Ok(SavedConnection {
            due_ms: reader.long("Conn.due")?,
            peer: reader.string("Conn.address")?.parse().map_err(|_| invalid("Conn.address"))?,
            accepted_wall_ms: reader.long("Conn.accepted")?,
            received: reader.long("Conn.received")?.max(0) as u64,
            input: read_bytes(reader, "Conn.input")?,
            output: read_bytes(reader, "Conn.output")?,
            core: read_bytes(reader, "Conn.core")?,
            tls: None,
            logins: SaslLogins::Unknown,
            xid_aliases: None,
        })
    }

    /// Returns the approximate size of the encoded connection, without its shared certificate.
    pub fn size(&self) -> usize {
        let tls_bytes = self.tls.as_ref().map_or(0, |tls| {
            let buffers = &tls.stream.buffers;
            buffers.received.len() + buffers.plaintext.len() + buffers.unsent.len()
        });
        let alias_bytes = self.xid_aliases.as_ref().map_or(0, XidAliases::size);
        self.input.len() + self.output.len() + self.core.len() + tls_bytes + alias_bytes
    }
}

/// Prepends the format marker and the checksum to the encoded fields.
pub fn add_header(format: &[u8; 8], body: &[u8]) -> Vec<u8> {
    [format, &crc32c::crc32c(body).to_be_bytes()[..], body].concat()
}
