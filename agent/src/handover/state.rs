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
//! The state contains client data and password hashes, so it is never written to disk. Any change
//! to the format, including the core's parts, requires a new format number. The next release must
//! still be able to read the previous format.

use std::fmt;
use std::net::SocketAddr;

use zk_wire::Writer;
use zk_wire::jute::{DecodeError, Reader};

use crate::settings::admission::AdmissionFingerprint;

const MAGIC: &[u8; 8] = b"zkag.ho1";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandoverState {
    /// The ID of the data directory, which also determines the server ID.
    pub directory: u128,
    pub admission: AdmissionFingerprint,
    /// The header of the core's state, as returned by `Replica::hand_over`.
    pub head: Vec<u8>,
    /// The connections, in the same order as their sockets.
    pub conns: Vec<SavedConnection>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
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
}

/// An error from decoding the handover state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandoverDecodeError {
    UnknownFormat,
    Truncated,
    ChecksumMismatch,
    InvalidField(DecodeError),
}

impl fmt::Display for HandoverDecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownFormat => f.write_str("the saved connection state has an unknown format"),
            Self::Truncated => f.write_str("the saved connection state is truncated"),
            Self::ChecksumMismatch => {
                f.write_str("the saved connection state has an invalid checksum")
            }
            Self::InvalidField(error) => {
                write!(f, "the saved connection state is invalid: {error}")
            }
        }
    }
}

impl std::error::Error for HandoverDecodeError {}

fn read_bytes(reader: &mut Reader<'_>, field: &'static str) -> Result<Vec<u8>, DecodeError> {
    Ok(reader.buffer(field)?.unwrap_or_default().to_vec())
}

impl HandoverState {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_long((self.directory >> 64) as i64);
        out.put_long(self.directory as i64);

        out.put_int(self.admission.settings.len() as i32);
        for (name, hash) in &self.admission.settings {
            out.put_string(name);
            out.put_long(*hash as i64);
        }
        out.put_int(self.admission.users.len() as i32);
        for hash in &self.admission.users {
            out.put_long(*hash as i64);
        }

        out.put_buffer(Some(&self.head));
        out.put_int(self.conns.len() as i32);
        for conn in &self.conns {
            out.put_long(conn.due_ms);
            out.put_string(&conn.peer.to_string());
            out.put_long(conn.accepted_wall_ms);
            out.put_long(conn.received as i64);
            out.put_buffer(Some(&conn.input));
            out.put_buffer(Some(&conn.output));
            out.put_buffer(Some(&conn.core));
        }
        add_header(&out)
    }

    /// Verifies the format and checksum, and decodes the state.
    pub fn decode(bytes: &[u8]) -> Result<HandoverState, HandoverDecodeError> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(HandoverDecodeError::UnknownFormat)?;
        let (crc, body) = rest.split_first_chunk().ok_or(HandoverDecodeError::Truncated)?;
        if u32::from_be_bytes(*crc) != crc32c::crc32c(body) {
            return Err(HandoverDecodeError::ChecksumMismatch);
        }
        HandoverState::read(&mut Reader::new(body)).map_err(HandoverDecodeError::InvalidField)
    }

    fn read(reader: &mut Reader<'_>) -> Result<HandoverState, DecodeError> {
        let high = reader.long("State.directory")?;
        let low = reader.long("State.directory")?;
        let directory = u128::from(high as u64) << 64 | u128::from(low as u64);

        let mut admission = AdmissionFingerprint::default();
        for _ in 0..reader.count("State.settings")?.unwrap_or(0) {
            let name = reader.string("Setting.name")?.into_owned();
            admission.settings.insert(name, reader.long("Setting.hash")? as u64);
        }
        for _ in 0..reader.count("State.users")?.unwrap_or(0) {
            admission.users.insert(reader.long("User.hash")? as u64);
        }

        let head = read_bytes(reader, "State.head")?;
        let count = reader.count("State.conns")?.unwrap_or(0);
        let conns = (0..count).map(|_| SavedConnection::read(reader)).collect::<Result<_, _>>()?;
        Ok(HandoverState { directory, admission, head, conns })
    }
}

impl SavedConnection {
    fn read(reader: &mut Reader<'_>) -> Result<SavedConnection, DecodeError> {
        let invalid_address = DecodeError::Value { field: "Conn.address", value: 0 };
        Ok(SavedConnection {
            due_ms: reader.long("Conn.due")?,
            peer: reader.string("Conn.address")?.parse().map_err(|_| invalid_address)?,
            accepted_wall_ms: reader.long("Conn.accepted")?,
            received: reader.long("Conn.received")?.max(0) as u64,
            input: read_bytes(reader, "Conn.input")?,
            output: read_bytes(reader, "Conn.output")?,
            core: read_bytes(reader, "Conn.core")?,
        })
    }
}

/// Prepends the format marker and the checksum to the encoded fields.
pub fn add_header(body: &[u8]) -> Vec<u8> {
    [MAGIC, &crc32c::crc32c(body).to_be_bytes()[..], body].concat()
}
