//! Our extensions of the quorum protocol, and how our servers recognise each other.
//!
//! Apache's servers ignore extra bytes at the end of LearnerInfo, LEADERINFO and notifications. Our
//! servers add a mark to each.
//!
//! ```text
//! mark = "zkag", u32 with the bits below; with CLUSTER also the ensemble's id as u128 (0 for none)
//! and a u8 that is 1 if the id is agreed
//! ```

use crate::ids::Cluster;

/// The leader pings every [`PING_MS`], however long a tick is.
pub const PINGS: u32 = 1;
/// The leader may begin another epoch while the learner serves.
pub const EPOCHS: u32 = 2;
/// The ensemble's id follows, and is also sent in pings.
pub const CLUSTER: u32 = 4;
/// The learner understands [`DUPLICATE`].
pub const DUPLICATES: u32 = 8;
/// The leader refuses: another server has the learner's id.
pub const DUPLICATE: u32 = 16;
/// The sender stores its provenance and its list. The records of [`message`](super::message) follow
/// the id.
pub const PROVENANCE: u32 = 32;
/// The learner understands [`Message::Moved`](super::message::Message::Moved).
pub const MOVES: u32 = 64;
/// The server knows restoreZnode, and sessions that end in several txns.
pub const OPERATIONS: u32 = 128;
/// The learner may hold its clients, and understands
/// [`Message::Confirmed`](super::message::Message::Confirmed).
pub const HOLDS: u32 = 256;
/// The leader logs each resume of a session, so its learners may hold their clients.
pub const RESUMES: u32 = 512;
/// The leader sends confirmations to learners with [`HOLDS`] even if it logs no resumes.
pub const CONFIRMS: u32 = 1024;
/// Pause between two pings of a leader to a learner of ours, in ms.
pub const PING_MS: i64 = 200;
/// A leader of ours that is silent this long is considered hung, in ms.
pub const HUNG_MS: i64 = 1_500;
/// A learner whose check for silence runs this late was stalled itself, and waits once more, in ms.
pub const LATE_MS: i64 = 300;

const MAGIC: &[u8; 4] = b"zkag";
/// The extensions of this version.
const SUPPORTED: u32 =
    PINGS | EPOCHS | CLUSTER | DUPLICATES | PROVENANCE | MOVES | OPERATIONS | HOLDS | CONFIRMS;
/// Bytes of a mark with an id.
const MARKER_BYTES: usize = 25;

/// Adds the mark of this version.
pub fn put(cluster: Cluster, out: &mut Vec<u8>) {
    put_with(0, cluster, out);
}

/// The same, with further bits.
pub fn put_with(flags: u32, cluster: Cluster, out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&(SUPPORTED | flags).to_be_bytes());
    put_cluster(cluster, out);
}

/// Adds the mark of a leader that refuses a learner because another server has its id.
pub fn put_refusal(out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&DUPLICATE.to_be_bytes());
}

/// Adds an ensemble's id, for a mark or a ping.
pub fn put_cluster(cluster: Cluster, out: &mut Vec<u8>) {
    out.extend_from_slice(&cluster.id.to_be_bytes());
    out.push(u8::from(cluster.agreed));
}

/// Reads an ensemble's id.
pub fn read_cluster(bytes: &[u8]) -> Option<Cluster> {
    let (id, rest) = bytes.split_first_chunk()?;
    let id = u128::from_be_bytes(*id);
    Some(Cluster { id, agreed: *rest.first()? != 0 && id != 0 })
}

/// The ensemble's id in a mark; `None` if the sender's version has no such ids.
pub fn cluster(marker: &[u8]) -> Option<Cluster> {
    if supported(marker) & CLUSTER == 0 {
        return None;
    }
    read_cluster(marker.get(8..)?)
}

/// The bytes after a mark; `None` without [`PROVENANCE`].
pub fn after_mark(marker: &[u8]) -> Option<&[u8]> {
    if supported(marker) & PROVENANCE == 0 {
        return None;
    }
    marker.get(MARKER_BYTES..)
}

/// The extensions in a mark; 0 for Apache's servers, which send none.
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
        let seven = Cluster { id: 7, agreed: true };
        put(seven, &mut marker);
        assert_eq!((supported(&marker), cluster(&marker)), (SUPPORTED, Some(seven)));
        marker.extend_from_slice(b"of a later version");
        assert_eq!((supported(&marker), cluster(&marker)), (SUPPORTED, Some(seven)));
        for end in 0..8 {
            assert_eq!((supported(&marker[..end]), cluster(&marker[..end])), (0, None));
        }
        // An earlier version has no id.
        assert_eq!(cluster(b"zkag\0\0\0\x01"), None);
        assert_eq!(cluster(&marker[..24]), None);
        assert_eq!(supported(b"zkax\0\0\0\x01"), 0);
    }
}
