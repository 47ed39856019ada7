//! Plants known bugs outside the core by tampering with a server's input, disk writes and output.
//! This module has no effect without the `bugs` feature.

use std::borrow::Cow;

use zk_core::bugs::{self, PlantedBug};
use zk_core::zab::packet::{self, QuorumPacket, kind};
use zk_core::{Config, EmptyDiskPolicy, Now};
use zk_wire::header::xid;
use zk_wire::{Op, Zxid, frame};

use super::SimWorld;
use super::disk::{DiskCompletion, DiskJob, SimDisk};

/// Tampers with a replica's initial configuration and clock.
pub(super) fn at_start(config: &mut Config, now: &mut Now) {
    if bugs::on(PlantedBug::SessionReused) {
        now.wall_ms = 1;
    }
    if bugs::on(PlantedBug::EmptyDiskVotes)
        && let Some(ensemble) = &mut config.ensemble
    {
        ensemble.empty_disk = EmptyDiskPolicy::Votes;
    }
}

/// Tampers with the last seen zxid in a client's `setWatches` request.
pub(super) fn in_request(frame: &mut [u8]) {
    let op = frame.get(4..).and_then(|rest| rest.first_chunk()).map(|op| i32::from_be_bytes(*op));
    let sets_watches = matches!(op.map(Op), Some(Op::SET_WATCHES | Op::SET_WATCHES2));
    if !sets_watches {
        return;
    }

    let seen = if bugs::on(PlantedBug::Zk1412) {
        0
    } else if bugs::on(PlantedBug::WatchLost) {
        i64::MAX
    } else {
        return;
    };
    frame[8..16].copy_from_slice(&seen.to_be_bytes());
}

/// Moves watch events after the replies that are sent with them.
pub(super) fn in_replies(frames: &[u8]) -> Vec<u8> {
    if !bugs::on(PlantedBug::EventAfterReply) {
        return frames.to_vec();
    }
    let mut list = Vec::new();
    let mut rest = frames;
    while let frame::FrameStatus::Frame { length } = frame::peek(rest, usize::MAX) {
        list.extend(rest.split_off(..4 + length));
    }
    list.sort_by_key(|frame| frame[4..].starts_with(&xid::NOTIFICATION.to_be_bytes()));
    list.concat()
}

/// Splits `bytes` into complete packets, each with its type, and the remaining bytes.
pub(super) fn split(mut bytes: &[u8]) -> (Vec<(i32, &[u8])>, &[u8]) {
    let mut list = Vec::new();
    while let Ok(Some((packet, length))) = QuorumPacket::decode_prefix(bytes) {
        list.push((packet.kind, &bytes[..length]));
        bytes = &bytes[length..];
    }
    (list, bytes)
}

/// Applies `change` to the packets if any of the `planted` bugs is enabled.
fn edit<'a>(
    bytes: &'a [u8],
    planted: &[PlantedBug],
    change: impl FnOnce(&mut Vec<(i32, &'a [u8])>),
) -> Cow<'a, [u8]> {
    if !planted.iter().any(|bug| bugs::on(*bug)) {
        return Cow::Borrowed(bytes);
    }
    let (mut list, rest) = split(bytes);
    change(&mut list);
    list.iter().flat_map(|(_, packet)| *packet).chain(rest).copied().collect()
}

/// Tampers with the packets that a server sends.
pub(super) fn in_sent<'a>(bytes: &'a [u8], serving: bool, disk: &SimDisk) -> Cow<'a, [u8]> {
    let acknowledges = bytes.starts_with(&kind::ACK.to_be_bytes());
    if bugs::on(PlantedBug::Zk4685) && acknowledges && !serving && disk.durable_last().counter() > 0
    {
        let mut early = Vec::new();
        packet::put(kind::ACK, disk.durable_last(), None, &mut early);
        return [&early, bytes].concat().into();
    }
    edit(bytes, &[PlantedBug::CommitOutOfOrder, PlantedBug::Zk2846], |list| {
        let kinds: Vec<i32> = list.iter().map(|(kind, _)| *kind).collect();
        match kinds[..] {
            [kind::COMMIT, kind::COMMIT, ..] if bugs::on(PlantedBug::CommitOutOfOrder) => {
                list.swap(0, 1)
            }
            [kind::DIFF, kind::PROPOSAL, kind::COMMIT, ..] if bugs::on(PlantedBug::Zk2846) => {
                list.drain(1..3);
            }
            _ => {}
        }
    })
}

/// Drops the packets that a planted bug makes the receiver ignore.
pub(super) fn in_received(bytes: &[u8]) -> Cow<'_, [u8]> {
    edit(bytes, &[PlantedBug::RequestDropped, PlantedBug::Zk4394], |list| {
        let starts_serving = list.first().is_some_and(|(kind, _)| *kind == kind::UPTODATE);
        list.retain(|(kind, packet)| match *kind {
            // The last byte of the request's xid.
            kind::REQUEST => !bugs::on(PlantedBug::RequestDropped) || packet[27] % 16 != 7,
            kind::PROPOSAL => !bugs::on(PlantedBug::Zk4394) || !starts_serving,
            _ => true,
        });
    })
}

impl SimWorld {
    /// Reports a transaction received during synchronization as durable without logging it, if a
    /// matching bug is enabled. Returns whether the transaction was withheld.
    pub(super) fn withhold(&mut self, server: usize, zxid: Zxid, txn: &[u8]) -> bool {
        let planted =
            [PlantedBug::Zk4643, PlantedBug::Zk4646, PlantedBug::Zk4785].into_iter().any(bugs::on);
        let state = &mut self.servers[server];
        if !planted || state.serving {
            return false;
        }
        state.withheld.push((zxid, txn.to_vec()));
        state.disk.push(self.now_ms, DiskJob::Sync(state.disk.log().len(), zxid));
        true
    }

    /// Logs the withheld transactions if `bug` is enabled.
    pub(super) fn release_withheld(&mut self, server: usize, bug: PlantedBug) {
        if bugs::on(bug) {
            for (zxid, txn) in std::mem::take(&mut self.servers[server].withheld) {
                self.append(server, zxid, &txn);
            }
        }
    }

    /// Reports the next disk operation as complete without executing it, if a matching bug is
    /// enabled.
    pub(super) fn skip_disk_work(&mut self, server: usize) -> Option<DiskCompletion> {
        let state = &mut self.servers[server];
        let serving = state.serving;
        state.disk.skip_if(|work| match work {
            DiskJob::Sync(..) if serving => bugs::on(PlantedBug::AckBeforeSync),
            DiskJob::Sync(..) => bugs::on(PlantedBug::Zk3911),
            DiskJob::Epochs(new) => {
                bugs::on(PlantedBug::PromiseInMemory) && new.current < new.accepted
            }
            DiskJob::Publish(_, received) => bugs::on(PlantedBug::Zk2872) && *received,
            _ => false,
        })
    }
}
