//! Parses the traffic on the election port and checks each server's votes against its disk.

use zk_core::PeerId;
use zk_core::zab::election::ElectionState;
use zk_wire::Zxid;

use super::{InvariantMonitor, InvariantResult, broken, server_name};
use crate::sim::disk::SimDisk;
use crate::sim::net::SimEndpoint;

/// One direction of a connection on the election port.
#[derive(Debug, Default)]
pub(super) struct ElectionStream {
    bytes: Vec<u8>,
    greeted: bool,
}

impl InvariantMonitor {
    pub(super) fn on_votes(
        &mut self,
        from: SimEndpoint,
        bytes: &[u8],
        disk: &SimDisk,
    ) -> InvariantResult {
        let votes = self.wire.votes.entry(from).or_default();
        votes.bytes.extend_from_slice(bytes);
        let dialed = from.peer.0 < PeerId::ACCEPTED;
        if dialed && !votes.greeted {
            let Some(head) = votes.bytes.get(16..20) else { return Ok(()) };
            let length = 20 + u32::from_be_bytes(head.try_into().expect("four bytes")) as usize;
            if votes.bytes.len() < length {
                return Ok(());
            }
            votes.bytes.drain(..length);
            votes.greeted = true;
        }

        let buffer = std::mem::take(&mut votes.bytes);
        let mut used = 0;
        while let Some(head) = buffer[used..].first_chunk::<4>() {
            let length = 4 + u32::from_be_bytes(*head) as usize;
            let Some(frame) = buffer.get(used + 4..used + length) else { break };
            used += length;
            self.i14_votes_are_true(from, frame, disk)?;
        }
        let votes = self.wire.votes.entry(from).or_default();
        votes.bytes = buffer[used..].to_vec();
        Ok(())
    }

    /// Invariant 14: when a server votes for itself, its zxid is no newer than its durable data and
    /// no older than its last acknowledgment.
    fn i14_votes_are_true(
        &mut self,
        from: SimEndpoint,
        frame: &[u8],
        disk: &SimDisk,
    ) -> InvariantResult {
        let server = from.server;
        let me = server as i64 + 1;
        let Some(notification) = zk_core::zab::notification::decode(me, frame) else {
            return Ok(());
        };
        let vote = notification.vote;
        let seen = self.wire.rounds.entry(server).or_insert((0, 0));
        // The last vote is repeated on a new connection, and may be old.
        let abstains = vote.zxid == Zxid::NONE;
        let old = (from.boot, vote.round) <= *seen;
        if notification.state != ElectionState::Looking || vote.leader != me || old || abstains {
            return Ok(());
        }

        *seen = (from.boot, vote.round);
        let epochs = disk.epochs();
        let base = Zxid::new(epochs.current as i32, 0);
        let acked = self.servers[server].acked;
        let last = disk.durable_last().max(base);
        if vote.epoch > epochs.current || vote.zxid > last || vote.zxid < acked {
            let text = format!(
                "{}: {vote:?} contradicts durable {last}, {epochs:?}, acked {acked}",
                server_name(server)
            );
            return Err(broken("i14_votes_are_true", text));
        }
        Ok(())
    }
}
