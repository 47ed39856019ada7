//! Checks that the servers agree on the leader, the transaction order and the tree, and that served
//! data is durable on a quorum.

use zk_core::Replica;
use zk_core::txn::{Txn, TxnBody};
use zk_wire::Zxid;

use super::{InvariantMonitor, InvariantResult, broken, server_name};
use crate::sim::disk::SimDisk;

impl InvariantMonitor {
    /// Invariant 2: an epoch has one established leader.
    pub(super) fn i02_one_leader(&mut self, server: usize, leads: Option<i64>) -> InvariantResult {
        let Some(epoch) = leads else { return Ok(()) };
        let first = *self.leaders.entry(epoch).or_insert(server);
        if first != server {
            let text =
                format!("{} and {} lead epoch {epoch}", server_name(first), server_name(server));
            return Err(broken("i02_one_leader", text));
        }
        Ok(())
    }

    /// Invariant 7: trees that are served at the same zxid are equal.
    pub(super) fn i07_equal_trees(&mut self, server: usize, replica: &Replica) -> InvariantResult {
        let zxid = replica.tree().last_zxid();
        let digest = replica.tree().digest();
        let known = *self.digests.entry(zxid).or_insert(digest);
        if known != digest {
            let text = format!(
                "{}: the tree at {zxid} differs from the one served earlier",
                server_name(server)
            );
            return Err(broken("i07_equal_trees", text));
        }
        Ok(())
    }

    /// Invariant 9: all servers serve the same transactions in the same order. Returns true if any
    /// are served for the first time.
    pub(super) fn i09_total_order(
        &mut self,
        server: usize,
        replica: &Replica,
    ) -> InvariantResult<bool> {
        let violation = |text: String| {
            Err(broken("i09_total_order", format!("{}: {text}", server_name(server))))
        };
        let last = self.served_zxids.last().copied().unwrap_or(Zxid::ZERO);
        let applied = replica.applied_txn();
        if applied.counter() == 0 {
            // The tree is empty, or came from a snapshot sent before the epoch's first transaction.
            return Ok(false);
        }
        if applied <= last {
            return match self.served_zxids.binary_search(&applied) {
                Ok(_) => Ok(false),
                Err(_) => violation(format!("{applied} is not in the history served up to {last}")),
            };
        }
        // New transactions may have arrived in a snapshot, so look them up among the proposals.
        let mut fresh = Vec::new();
        let mut current = applied;
        while current > last {
            let Some(known) = self.proposed.get(&current) else {
                return violation(format!("{current} was served but never proposed"));
            };
            fresh.push(current);
            current = known.pred;
        }
        if current != last {
            return violation(format!(
                "the history of {applied} continues from {current} instead of {last}"
            ));
        }

        for zxid in fresh.into_iter().rev() {
            self.served_zxids.push(zxid);
            let txn = Txn::decode(&self.proposed[&zxid].txn);
            if let Ok(Txn { header, body: TxnBody::CloseSession(_), .. }) = txn {
                self.ended.insert(header.session, zxid);
            }
        }
        self.i10_no_holes()?;
        Ok(true)
    }

    /// Invariant 10: the zxid that a server serves never decreases.
    pub(super) fn i10_primary_order(
        &self,
        server: usize,
        before: Option<Zxid>,
        current: Zxid,
    ) -> InvariantResult {
        match before {
            Some(before) if current < before => {
                let text = format!(
                    "{}: the served zxid decreased from {before} to {current}",
                    server_name(server)
                );
                Err(broken("i10_primary_order", text))
            }
            _ => Ok(()),
        }
    }

    /// Invariant 10: the transactions served in each epoch are a gapless prefix of its proposals.
    fn i10_no_holes(&self) -> InvariantResult {
        let fresh = self.served_zxids.len().saturating_sub(64);
        for pair in self.served_zxids[fresh..].windows(2) {
            let is_next = if pair[1].epoch() == pair[0].epoch() {
                pair[1].counter() == pair[0].counter() + 1
            } else {
                pair[1] > pair[0] && pair[1].counter() == 1
            };
            if !is_next {
                let text = format!("{} was served directly after {}", pair[1], pair[0]);
                return Err(broken("i10_primary_order", text));
            }
        }
        Ok(())
    }

    /// Invariant 11: before a leader proposes, it has every transaction that any server ever
    /// served.
    pub(super) fn i11_primary_integrity(
        &self,
        server: usize,
        replica: &Replica,
        starts_serving: bool,
    ) -> InvariantResult {
        if !starts_serving {
            return Ok(());
        }
        let Some(epoch) = replica.leading_epoch() else { return Ok(()) };
        let below = self.served_zxids.partition_point(|zxid| zxid.epoch() < epoch);
        let last = below.checked_sub(1).map_or(Zxid::ZERO, |index| self.served_zxids[index]);
        let tree_zxid = replica.tree().last_zxid();
        if tree_zxid < last || replica.applied_txn() < last {
            let text = format!(
                "{}: leads epoch {epoch} at {tree_zxid}, but {last} was already served",
                server_name(server)
            );
            return Err(broken("i11_primary_integrity", text));
        }
        Ok(())
    }

    /// Invariant 12: every transaction ever served is durable on a quorum, at every later time.
    pub(super) fn i12_durability<'d>(
        &self,
        disks: impl Iterator<Item = &'d SimDisk>,
    ) -> InvariantResult {
        let Some(last) = self.served_zxids.last().copied() else { return Ok(()) };
        let durable_on = disks
            .enumerate()
            .filter(|(server, disk)| disk.has(last) || self.servers[*server].excused >= last);
        let durable_on: Vec<usize> = durable_on.map(|(server, _)| server).collect();
        // A server that is no longer a member may lose its data.
        if !self.is_quorum(self.active_version, durable_on.iter().copied()) {
            let durable_on: Vec<String> = durable_on.into_iter().map(server_name).collect();
            let text = format!("{last} was served but is durable only on {durable_on:?}");
            return Err(broken("i12_durability", text));
        }
        Ok(())
    }

    /// Invariant 18: each version identifies one membership, and a server's version never
    /// decreases.
    pub(super) fn i18_configurations_go_forward(
        &mut self,
        server: usize,
        members: &zk_core::EnsembleMembership,
    ) -> InvariantResult {
        let version = members.version;
        let before = std::mem::replace(&mut self.servers[server].version, version);
        let known = self.configs.entry(version).or_insert_with(|| members.clone());
        let same = known.text == members.text;
        self.active_version = self.active_version.max(version);
        if version < before || !same {
            let text = format!(
                "{}: activated a stale or conflicting membership {version:#x} after {before:#x}",
                server_name(server)
            );
            return Err(broken("i18_configurations_go_forward", text));
        }
        Ok(())
    }

    /// Invariant 23: the transactions that a leader keeps for lagging learners are the tail of the
    /// served transactions, without gaps.
    pub(super) fn i23_committed_log_is_the_tail(
        &self,
        server: usize,
        replica: &Replica,
    ) -> InvariantResult {
        let violation = |text: String| {
            Err(broken("i23_committed_log_is_the_tail", format!("{}: {text}", server_name(server))))
        };
        let mut cached = replica.committed_log().rev();
        let Some(newest) = cached.next() else { return Ok(()) };
        let tree_zxid = replica.tree().last_zxid();
        if newest != tree_zxid && tree_zxid.counter() != 0 {
            return violation(format!(
                "the committed log ends at {newest}, but the tree is at {tree_zxid}"
            ));
        }

        let Ok(mut index) = self.served_zxids.binary_search(&newest) else {
            return violation(format!("{newest} is in the committed log but was never served"));
        };
        // Older transactions were checked when they were new.
        for zxid in cached.take(8) {
            if index == 0 || self.served_zxids[index - 1] != zxid {
                return violation(format!(
                    "the committed log wrongly has {zxid} before {:?}",
                    self.served_zxids.get(index)
                ));
            }
            index -= 1;
        }
        Ok(())
    }

    /// Invariant 25: an ephemeral znode has a session, and is deleted with it.
    pub(super) fn i25_sessions_own_ephemerals(
        &self,
        server: usize,
        replica: &Replica,
    ) -> InvariantResult {
        let tree = replica.tree();
        let tree_zxid = tree.last_zxid();
        for (session, mut list) in tree.ephemerals_by_session() {
            let Some(number) = list.next() else { continue };
            let ended = self.ended.get(&session).filter(|zxid| **zxid <= tree_zxid);
            let known = replica.knows_session(session);
            if ended.is_some() || !known {
                let path = tree.path(number);
                let text = format!(
                    "{}: {path} at {tree_zxid} outlived session {session:#x} \
                     (ended: {ended:?}, known: {known})",
                    server_name(server)
                );
                return Err(broken("i25_sessions_own_ephemerals", text));
            }
        }
        Ok(())
    }
}
