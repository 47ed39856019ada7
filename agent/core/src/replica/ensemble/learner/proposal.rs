//! Reads a proposal, and checks it as far as the packet alone allows.

use zk_wire::Zxid;

use crate::members::Sid;
use crate::replica::ensemble::host::{PacketResult, Stop, refuse};
use crate::txn::{Body, Txn};
use crate::zab::packet::{Packet, kind};

/// The content of PROPOSAL, INFORM or INFORMANDACTIVATE.
pub struct Proposal<'a> {
    pub zxid: Zxid,
    pub bytes: &'a [u8],
    pub txn: Txn<'a>,
    /// In INFORMANDACTIVATE: the next leader.
    pub leader: Option<Sid>,
}

/// The next leader, as a committed reconfig names it.
pub fn next_leader(packet: &Packet<'_>) -> Result<Sid, Stop> {
    let bytes = packet.data.and_then(|data| data.first_chunk());
    Ok(Sid::from_be_bytes(*bytes.ok_or("a configuration in force without a leader")?))
}

impl<'a> Proposal<'a> {
    pub fn read(packet: &Packet<'a>) -> Result<Proposal<'a>, Stop> {
        let zxid = packet.zxid;
        let data = packet.data.ok_or("a proposal without a txn")?;
        let (leader, bytes) = match packet.kind {
            kind::INFORMANDACTIVATE => (Some(next_leader(packet)?), &data[8..]),
            _ => (None, data),
        };
        let txn =
            Txn::decode(bytes).map_err(|error| format!("a txn that does not decode: {error}"))?;
        if txn.header.zxid != zxid {
            return Err(format!("proposal {zxid} holds txn {}", txn.header.zxid).into());
        }
        Ok(Proposal { zxid, bytes, txn, leader })
    }

    /// Whether it is an Apache leader's error for a malformed request, which repeats the last zxid.
    pub fn repeats(&self, last: Zxid) -> bool {
        self.zxid == last && matches!(self.txn.body, Body::Error(_))
    }

    /// Proposals have no gaps within an epoch, and none is of a later epoch than the leader's.
    pub fn check_follows(&self, last: Zxid, epoch: i64) -> PacketResult {
        let zxid = self.zxid;
        if zxid.epoch() > epoch {
            return refuse(format!("proposal {zxid} in epoch {epoch}"));
        }
        if zxid.epoch() <= last.epoch() && last.0.checked_add(1) != Some(zxid.0) {
            return refuse(format!("proposal {zxid} comes after {last}"));
        }
        Ok(())
    }
}
