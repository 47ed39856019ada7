//! Negotiates zk-agent's extensions to the quorum protocol.
//!
//! ZooKeeper ignores extra bytes at the end of LearnerInfo, LEADERINFO and notifications. zk-agent
//! servers recognize each other by a marker that they append to each of these.
//!
//! ```text
//! "zkag"   magic bytes
//! u32      the extension flags defined below
//! u128     the ensemble ID, or 0 if there is none (only with CLUSTER)
//! u8       1 if the ensemble ID is agreed (only with CLUSTER)
//! ```

use zk_wire::Op;

use crate::ids::EnsembleId;

/// The leader pings every [`PING_MS`], regardless of `tickTime`.
pub const PINGS: u32 = 1;
/// The leader can start a new epoch while the learner is serving.
pub const EPOCHS: u32 = 2;
/// The marker includes the ensemble ID, which may also be sent in pings.
pub const CLUSTER: u32 = 4;
/// The learner understands [`DUPLICATE`].
pub const DUPLICATES: u32 = 8;
/// The leader rejects the learner because another server has the same ID.
pub const DUPLICATE: u32 = 16;
/// The sender stores its provenance and its membership. The records defined in
/// [`message`](super::message) follow the ensemble ID.
pub const PROVENANCE: u32 = 32;
/// The learner understands the message that announces a moved session.
pub const MOVES: u32 = 64;
/// The server supports `restoreZnode` and closing a session in several transactions.
pub const OPERATIONS: u32 = 128;
/// The learner can hold its clients and understands the leader's confirmations.
pub const HOLDS: u32 = 256;
/// The leader logs every session resume, which allows its learners to hold their clients.
pub const RESUMES: u32 = 512;
/// The leader sends confirmations to learners with [`HOLDS`] even if it does not log resumes.
pub const CONFIRMS: u32 = 1024;
/// The leader accepts [`KEEPER_MULTI`], regardless of its own `agent.keeperFeatures`.
pub const KEEPER: u32 = 2048;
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
/// The extensions that this release supports.
const SUPPORTED: u32 = PINGS
    | EPOCHS
    | CLUSTER
    | DUPLICATES
    | PROVENANCE
    | MOVES
    | OPERATIONS
    | HOLDS
    | CONFIRMS
    | KEEPER;
/// The size of a marker that includes an ensemble ID.
const MARKER_BYTES: usize = 25;

/// Appends the marker of this release.
pub fn put_marker(cluster: EnsembleId, out: &mut Vec<u8>) {
    put_marker_with(0, cluster, out);
}

/// Appends the marker of this release with additional `flags` set.
pub fn put_marker_with(flags: u32, cluster: EnsembleId, out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&(SUPPORTED | flags).to_be_bytes());
    put_ensemble_id(cluster, out);
}

/// Appends the marker with which a leader rejects a duplicate server ID.
pub fn put_refusal(out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&DUPLICATE.to_be_bytes());
}

/// Appends an ensemble ID to a marker or a ping.
pub fn put_ensemble_id(cluster: EnsembleId, out: &mut Vec<u8>) {
    out.extend_from_slice(&cluster.id.to_be_bytes());
    out.push(u8::from(cluster.agreed));
}

/// Decodes an ensemble ID, or returns `None` if `bytes` is too short.
pub fn read_ensemble_id(bytes: &[u8]) -> Option<EnsembleId> {
    let (id, rest) = bytes.split_first_chunk()?;
    let id = u128::from_be_bytes(*id);
    Some(EnsembleId { id, agreed: *rest.first()? != 0 && id != 0 })
}

/// Returns the ensemble ID in a marker, or `None` if the sender does not support ensemble IDs.
pub fn ensemble_id(marker: &[u8]) -> Option<EnsembleId> {
    if supported(marker) & CLUSTER == 0 {
        return None;
    }
    read_ensemble_id(marker.get(8..)?)
}

/// Returns the bytes that follow a marker, or `None` if the sender does not support [`PROVENANCE`].
pub fn after_marker(marker: &[u8]) -> Option<&[u8]> {
    if supported(marker) & PROVENANCE == 0 {
        return None;
    }
    marker.get(MARKER_BYTES..)
}

/// Returns the extension flags in a marker, or 0 for ZooKeeper, which sends no marker.
pub fn supported(marker: &[u8]) -> u32 {
    match marker.split_first_chunk::<4>() {
        Some((MAGIC, rest)) => rest.first_chunk().map_or(0, |flags| u32::from_be_bytes(*flags)),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_mark_promises_anything() {
        let mut marker = Vec::new();
        let seven = EnsembleId { id: 7, agreed: true };
        put_marker(seven, &mut marker);
        assert_eq!((supported(&marker), ensemble_id(&marker)), (SUPPORTED, Some(seven)));
        marker.extend_from_slice(b"of a later version");
        assert_eq!((supported(&marker), ensemble_id(&marker)), (SUPPORTED, Some(seven)));
        for end in 0..8 {
            assert_eq!((supported(&marker[..end]), ensemble_id(&marker[..end])), (0, None));
        }
        // The marker of an earlier release has no ensemble ID.
        assert_eq!(ensemble_id(b"zkag\0\0\0\x01"), None);
        assert_eq!(ensemble_id(&marker[..24]), None);
        assert_eq!(supported(b"zkax\0\0\0\x01"), 0);
    }

    #[test]
    fn the_bytes_after_the_flags_are_read_only_if_a_flag_announces_them() {
        for flags in [PINGS, CLUSTER, CLUSTER | PROVENANCE] {
            let marker = [&MAGIC[..], &flags.to_be_bytes(), &[1; 30]].concat();
            assert_eq!(ensemble_id(&marker).is_some(), flags & CLUSTER != 0);
            assert_eq!(after_marker(&marker).is_some(), flags & PROVENANCE != 0);
        }
    }
}
