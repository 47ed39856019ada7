//! Makes some leaders look like a release without ClickHouse Keeper's operations.

use std::borrow::Cow;

use zk_core::zab::extension::{KEEPER, KEEPER_MULTI};
use zk_core::zab::packet::kind;

use super::SimWorld;
use super::invariants::broken;
use super::planted;

/// The location of the opcode in a REQUEST packet.
const REQUEST_OP: std::ops::Range<usize> = 28..32;
/// The location of the extension flags in a LEADERINFO packet.
const LEADER_FLAGS: std::ops::Range<usize> = 24..28;

impl SimWorld {
    /// Removes the `KEEPER` extension from the announcement of an old leader.
    pub(super) fn hide_keeper_extension(&self, sender: usize, bytes: &mut Cow<'_, [u8]>) {
        if self.plan.without_keeper.contains(&sender)
            && bytes.starts_with(&kind::LEADERINFO.to_be_bytes())
            && bytes.get(..LEADER_FLAGS.start).is_some_and(|head| head.ends_with(b"zkag"))
        {
            for (byte, bit) in bytes.to_mut()[LEADER_FLAGS].iter_mut().zip(KEEPER.to_be_bytes()) {
                *byte &= !bit;
            }
        }
    }

    /// Invariant 52: Keeper's writes are forwarded only to a leader that supports them.
    pub(super) fn i52_old_leaders_get_no_keeper_write(&mut self, receiver: usize, bytes: &[u8]) {
        if !self.plan.keeper_features {
            return;
        }
        for (kind, packet) in planted::split(bytes).0 {
            if kind != kind::REQUEST
                || packet.get(REQUEST_OP) != Some(&KEEPER_MULTI.0.to_be_bytes())
            {
                continue;
            }
            self.counts.count("forwarded Keeper multi");
            if self.plan.without_keeper.contains(&receiver) {
                let text = format!("S{} was sent a Keeper multi", receiver + 1);
                self.fail(broken("i52_old_leaders_get_no_keeper_write", text));
            }
        }
    }
}
