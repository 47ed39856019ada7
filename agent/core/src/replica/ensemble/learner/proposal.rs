//! Decodes and validates the proposals that a learner receives.

use zk_wire::Zxid;

use crate::members::Sid;
use crate::replica::ensemble::context::{PacketError, PacketResult, refuse};
use crate::txn::{Txn, TxnBody};
use crate::zab::packet::{QuorumPacket, kind};

/// The contents of a PROPOSAL, INFORM or INFORMANDACTIVATE packet.
pub struct ReceivedProposal<'a> {
    pub zxid: Zxid,
    pub bytes: &'a [u8],
    pub txn: Txn<'a>,
    /// The next leader, which only INFORMANDACTIVATE names.
    pub leader: Option<Sid>,
}

/// Reads the ID of the next leader from the packet that commits a reconfig.
pub fn next_leader(packet: &QuorumPacket<'_>) -> Result<Sid, PacketError> {
    let bytes = packet.data.and_then(|data| data.first_chunk());
    Ok(Sid::from_be_bytes(*bytes.ok_or("the commit of a reconfig does not name a leader")?))
}

impl<'a> ReceivedProposal<'a> {
    pub fn read(packet: &QuorumPacket<'a>) -> Result<ReceivedProposal<'a>, PacketError> {
        let zxid = packet.zxid;
        let data = packet.data.ok_or("received a proposal without a transaction")?;
        let (leader, bytes) = match packet.kind {
            kind::INFORMANDACTIVATE => (Some(next_leader(packet)?), &data[8..]),
            _ => (None, data),
        };
        let txn = Txn::decode(bytes)
            .map_err(|error| format!("the proposed transaction cannot be decoded: {error}"))?;
        if txn.header.zxid != zxid {
            return Err(format!(
                "mismatched zxids: proposal {zxid} contains transaction {}",
                txn.header.zxid
            )
            .into());
        }
        Ok(ReceivedProposal { zxid, bytes, txn, leader })
    }

    /// Returns whether this is an error transaction that reuses the zxid `last`. A ZooKeeper leader
    /// proposes one in response to a malformed request.
    pub fn repeats(&self, last: Zxid) -> bool {
        self.zxid == last && matches!(self.txn.body, TxnBody::Error(_))
    }

    /// Checks that the proposal leaves no gap after `last` and is not newer than the leader's
    /// `epoch`.
    pub fn check_follows(&self, last: Zxid, epoch: i64) -> PacketResult {
        let zxid = self.zxid;
        if zxid.epoch() > epoch {
            return refuse(format!("proposal {zxid} is newer than the leader's epoch {epoch}"));
        }
        if zxid.epoch() <= last.epoch() && last.0.checked_add(1) != Some(zxid.0) {
            return refuse(format!("proposal {zxid} is out of sequence: it comes after {last}"));
        }
        Ok(())
    }
}
