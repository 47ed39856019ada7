//! Hashes all effects of a run in order. A refactoring of the core must not change the hash.
//!
//! Only the position and level of a log message are hashed, so that its text can be reworded.

use std::ops::Range;

use zk_core::{Effect, Effects};

/// A running hash of the effects in a simulation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EffectFingerprint(pub u64);

impl EffectFingerprint {
    /// Mixes a value into the hash.
    pub fn mix(&mut self, word: u64) {
        self.0 = (self.0 ^ word).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(29);
    }

    /// Adds the effects of one step, with the bytes that they carry.
    pub fn mix_effects(&mut self, effects: &Effects) {
        let bytes = |range: &Range<usize>| &effects.bytes[range.clone()];
        for effect in &effects.list {
            match effect {
                Effect::Append { zxid, txn } => self.mix_one(1, zxid.0 as u64, bytes(txn)),
                Effect::Send { conn, frames } => self.mix_one(2, conn.0.into(), bytes(frames)),
                Effect::SendPeer { peer, bytes: sent } => self.mix_one(3, peer.0, bytes(sent)),
                Effect::SnapshotBytes { piece, last } => {
                    self.mix_one(4, u64::from(*last), bytes(piece));
                }
                Effect::Log { level, .. } => self.mix_one(5, *level as u64, &[]),
                Effect::ClientRefused { cause, .. } => self.mix_one(7, *cause as u64, &[]),
                rare => self.mix_one(6, 0, format!("{rare:?}").as_bytes()),
            }
        }
    }

    fn mix_one(&mut self, kind: u64, detail: u64, bytes: &[u8]) {
        self.mix(kind << 32 | bytes.len() as u64);
        self.mix(detail);
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.mix(u64::from_le_bytes(*word));
        }
        self.mix(rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
}
