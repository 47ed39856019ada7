//! Recognizes other zk-agent servers, and the extensions to the quorum protocol that they support.
//!
//! ZooKeeper ignores extra bytes at the end of LearnerInfo, LEADERINFO and notifications. zk-agent
//! servers recognize each other by a marker that they append to each of these.
//!
//! ```text
//! "zkag"   magic bytes
//! u32      the flags defined below
//! u128     the ensemble ID, or 0 if there is none
//! u8       1 if the ensemble ID is agreed
//! ```
//!
//! A server ignores the flags that it does not know. To add a capability, announce it with an
//! unused flag, and use it only with peers whose marker [has](Marker::has) that flag.

use zk_wire::Op;

use crate::ids::EnsembleId;

/// The leader rejects the learner because another server has the same ID.
pub const DUPLICATE: u32 = 0x10;
/// The leader logs every session resume, which allows its learners to hold their clients.
pub const RESUMES: u32 = 0x200;
/// The server can use keys for session passwords, and authenticates all of its peers.
pub const SESSION_KEYS: u32 = 0x1000;
/// The leader still accepts the passwords of a key that it cannot share.
pub const UNSHARED_KEY: u32 = 0x2000;
/// The opcode under which a learner forwards a multi that has ClickHouse Keeper's operations. In an
/// ordinary multi, they remain malformed. Clients cannot use this opcode, and it is never logged.
pub const KEEPER_MULTI: Op = Op(601);
/// The interval at which a leader pings its zk-agent learners.
pub const PING_MS: i64 = 200;
/// How long a zk-agent leader can be silent before it is considered hung.
pub const HUNG_MS: i64 = 1_500;
/// How late a learner's timeout check must run for the learner to conclude that its own process was
/// stalled. It then waits this long again.
pub const LATE_MS: i64 = 300;

const MAGIC: &[u8; 4] = b"zkag";
/// The flags that every zk-agent server sends, and requires of its peers.
const REQUIRED: u32 = 0xdef;

/// The marker of a zk-agent server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker<'a> {
    flags: u32,
    pub ensemble_id: EnsembleId,
    /// The bytes after the marker, which [`message`](super::message) decodes.
    pub records: &'a [u8],
}

/// The reason why a server with a marker cannot be a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerError {
    /// The sender is a leader that rejects this server's ID as a duplicate.
    Duplicate,
    /// The sender lacks a required flag, or its marker is incomplete.
    Unsupported,
}

impl Marker<'_> {
    /// Decodes a marker. Returns `None` for ZooKeeper, which sends none.
    ///
    /// # Errors
    /// Returns the reason why the sender cannot be a peer.
    pub fn decode(bytes: &[u8]) -> Result<Option<Marker<'_>>, MarkerError> {
        let Some(rest) = bytes.strip_prefix(MAGIC) else { return Ok(None) };
        let (flags, rest) = rest.split_first_chunk().ok_or(MarkerError::Unsupported)?;
        let flags = u32::from_be_bytes(*flags);
        if flags & DUPLICATE != 0 {
            return Err(MarkerError::Duplicate);
        }
        match split_ensemble_id(rest) {
            Some((ensemble_id, records)) if flags & REQUIRED == REQUIRED => {
                Ok(Some(Marker { flags, ensemble_id, records }))
            }
            _ => Err(MarkerError::Unsupported),
        }
    }

    pub fn has(&self, flag: u32) -> bool {
        self.flags & flag != 0
    }
}

/// Appends this server's marker.
pub fn put_marker(cluster: EnsembleId, out: &mut Vec<u8>) {
    put_marker_with(0, cluster, out);
}

/// Appends this server's marker with additional `flags` set.
pub fn put_marker_with(flags: u32, cluster: EnsembleId, out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&(REQUIRED | flags).to_be_bytes());
    put_ensemble_id(cluster, out);
}

/// Appends the marker with which a leader rejects a duplicate server ID. It ends after the flags.
pub fn put_refusal(out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&DUPLICATE.to_be_bytes());
}

/// Appends an ensemble ID to a marker or a ping.
pub fn put_ensemble_id(cluster: EnsembleId, out: &mut Vec<u8>) {
    out.extend_from_slice(&cluster.id.to_be_bytes());
    out.push(u8::from(cluster.agreed));
}

/// Returns an ensemble ID and the bytes after it, or `None` if `bytes` is too short.
pub fn split_ensemble_id(bytes: &[u8]) -> Option<(EnsembleId, &[u8])> {
    let (id, rest) = bytes.split_first_chunk()?;
    let id = u128::from_be_bytes(*id);
    let (agreed, rest) = rest.split_first()?;
    Some((EnsembleId { id, agreed: *agreed != 0 && id != 0 }, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::packet::tests::hex;

    const SEVEN: EnsembleId = EnsembleId { id: 7, agreed: true };

    #[test]
    fn the_marker_has_the_bytes_that_the_previous_release_expects() {
        let mut marker = Vec::new();
        put_marker_with(RESUMES, SEVEN, &mut marker);
        assert_eq!(marker, hex("7a6b6167 00000fef 00000000000000000000000000000007 01"));
    }

    #[test]
    fn an_unknown_flag_and_the_following_bytes_are_passed_on() {
        let mut bytes = Vec::new();
        put_marker_with(1 << 20, SEVEN, &mut bytes);
        bytes.extend_from_slice(b"more");
        let marker = Marker::decode(&bytes).unwrap().unwrap();
        assert_eq!((marker.ensemble_id, marker.records), (SEVEN, &b"more"[..]));
        assert_eq!([1 << 20, RESUMES].map(|flag| marker.has(flag)), [true, false]);
    }

    #[test]
    fn a_marker_needs_every_required_flag_and_an_ensemble_id() {
        for missing in (0..32).map(|bit| 1 << bit).filter(|flag| REQUIRED & flag != 0) {
            let bytes = [&MAGIC[..], &(REQUIRED & !missing).to_be_bytes(), &[1; 17]].concat();
            assert_eq!(Marker::decode(&bytes), Err(MarkerError::Unsupported));
        }
        let mut bytes = Vec::new();
        put_marker(SEVEN, &mut bytes);
        for end in MAGIC.len()..bytes.len() {
            assert_eq!(Marker::decode(&bytes[..end]), Err(MarkerError::Unsupported));
        }
    }

    #[test]
    fn a_server_without_the_magic_bytes_runs_zookeeper() {
        assert_eq!(Marker::decode(b""), Ok(None));
        assert_eq!(Marker::decode(b"zkax\0\0\0\x01"), Ok(None));
    }
}
