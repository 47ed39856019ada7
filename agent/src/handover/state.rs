//! The state that one process leaves to the next, as bytes. Format 1:
//!
//! ```text
//! "zkag.ho1", crc32c of the rest; then as jute:
//! the directory's id, the hashes of settings by name, those of users, the head of the core's state,
//! for each connection: the end of its hold, its address, when it was accepted, its frames so far,
//!                      unhandled input, unsent output, its state in the core
//! ```
//!
//! It holds users' data and hashes of passwords, so it is never written to a disk. Any change of it, or of the
//! core's parts, needs a new number, and the next version must still read this one.

use std::fmt;
use std::net::SocketAddr;

use zk_wire::Writer;
use zk_wire::jute::{DecodeError, Reader};

use crate::settings::admission::Admission;

const MAGIC: &[u8; 8] = b"zkag.ho1";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The id of the data directory. That belongs to one server id.
    pub directory: u128,
    pub admission: Admission,
    /// From `Replica::hand_over`.
    pub head: Vec<u8>,
    /// In the order of their sockets.
    pub conns: Vec<KeptConn>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptConn {
    /// When it must be closed, `Now::mono_ms`.
    pub due_ms: i64,
    pub peer: SocketAddr,
    pub accepted_wall_ms: i64,
    pub received: u64,
    /// Bytes that were read and not handled. They begin with a frame.
    pub input: Vec<u8>,
    /// Bytes that the kernel has not taken. They may begin within a frame.
    pub output: Vec<u8>,
    /// From `Replica::hand_over_conn`.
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
            Self::UnknownFormat => f.write_str("the state has an unknown format"),
            Self::Truncated => f.write_str("the state is truncated"),
            Self::ChecksumMismatch => f.write_str("the state is damaged"),
            Self::InvalidField(error) => write!(f, "the state is invalid: {error}"),
        }
    }
}

impl std::error::Error for HandoverDecodeError {}

fn read_bytes(reader: &mut Reader<'_>, field: &'static str) -> Result<Vec<u8>, DecodeError> {
    Ok(reader.buffer(field)?.unwrap_or_default().to_vec())
}

impl State {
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
        seal(&out)
    }

    /// # Errors
    /// What is wrong with the bytes.
    pub fn decode(bytes: &[u8]) -> Result<State, HandoverDecodeError> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(HandoverDecodeError::UnknownFormat)?;
        let (crc, body) = rest.split_first_chunk().ok_or(HandoverDecodeError::Truncated)?;
        if u32::from_be_bytes(*crc) != crc32c::crc32c(body) {
            return Err(HandoverDecodeError::ChecksumMismatch);
        }
        State::read(&mut Reader::new(body)).map_err(HandoverDecodeError::InvalidField)
    }

    fn read(reader: &mut Reader<'_>) -> Result<State, DecodeError> {
        let high = reader.long("State.directory")?;
        let low = reader.long("State.directory")?;
        let directory = u128::from(high as u64) << 64 | u128::from(low as u64);

        let mut admission = Admission::default();
        for _ in 0..reader.count("State.settings")?.unwrap_or(0) {
            let name = reader.string("Setting.name")?.into_owned();
            admission.settings.insert(name, reader.long("Setting.hash")? as u64);
        }
        for _ in 0..reader.count("State.users")?.unwrap_or(0) {
            admission.users.insert(reader.long("User.hash")? as u64);
        }

        let head = read_bytes(reader, "State.head")?;
        let count = reader.count("State.conns")?.unwrap_or(0);
        let conns = (0..count).map(|_| KeptConn::read(reader)).collect::<Result<_, _>>()?;
        Ok(State { directory, admission, head, conns })
    }
}

impl KeptConn {
    fn read(reader: &mut Reader<'_>) -> Result<KeptConn, DecodeError> {
        let invalid_address = DecodeError::Value { field: "Conn.address", value: 0 };
        Ok(KeptConn {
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

/// Puts the format and the checksum before the fields of a state.
pub fn seal(body: &[u8]) -> Vec<u8> {
    [MAGIC, &crc32c::crc32c(body).to_be_bytes()[..], body].concat()
}
