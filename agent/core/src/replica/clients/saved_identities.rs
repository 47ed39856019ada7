//! Reads who a connection from the previous process belongs to, without adopting it.
//!
//! The `handover` module describes the format, of which this reads only the first fields.

use zk_wire::Id;
use zk_wire::jute::{DecodeError, Reader};

/// Returns the session and the identities in the state from
/// [`Replica::hand_over_conn`](crate::Replica::hand_over_conn).
///
/// # Errors
/// Fails if the state is malformed.
pub fn saved_identities(state: &[u8]) -> Result<(i64, Vec<Id>), DecodeError> {
    let mut reader = Reader::new(state);
    let session = reader.long("Conn.session")?;
    reader.int("Conn.timeout")?;
    reader.string("Conn.peer")?;
    reader.boolean("Conn.readOnly")?;
    for field in ["Conn.established", "Conn.received", "Conn.sent"] {
        reader.long(field)?;
    }
    let count = reader.count("Conn.ids")?.unwrap_or(0);
    let ids: Result<Vec<Id>, _> = (0..count).map(|_| Id::decode(&mut reader)).collect();
    Ok((session, ids?))
}
