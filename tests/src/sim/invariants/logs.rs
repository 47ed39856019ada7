//! Checks the invariants on stored epochs and on the content and order of transaction logs.

use std::rc::Rc;

use zk_core::txn::{Txn, TxnBody};
use zk_core::{EnsembleMembership, LoadedState};
use zk_wire::{Op, Zxid};

use super::{
    InvariantMonitor, InvariantResult, InvariantViolation, ProposedTxn, broken, server_name,
};
use crate::sim::disk::SimDisk;

/// The bytes of a transaction, shared by all logs. `fresh` is its zxid if it was not seen before.
pub(super) struct SharedTxn {
    pub txn: Rc<[u8]>,
    pub fresh: Option<Zxid>,
}

impl InvariantMonitor {
    /// Invariant 1: a server's epochs never decrease, and it never enters an epoch that it has not
    /// accepted.
    pub(super) fn i01_epochs_never_decrease(
        &mut self,
        server: usize,
        disk: &SimDisk,
    ) -> InvariantResult {
        let previous = self.servers[server].epochs;
        let epochs = disk.epochs();
        self.servers[server].epochs = epochs;
        let decreased = epochs.accepted < previous.accepted || epochs.current < previous.current;
        if decreased || epochs.current > epochs.accepted {
            let text = format!(
                "{}: invalid epoch change from {previous:?} to {epochs:?}",
                server_name(server)
            );
            return Err(broken("i01_epochs_never_decrease", text));
        }
        Ok(())
    }

    /// Invariant 3: a zxid always identifies the same transaction.
    pub(super) fn i03_one_content(
        &mut self,
        server: usize,
        zxid: Zxid,
        txn: &[u8],
        at_ms: i64,
    ) -> Result<SharedTxn, InvariantViolation> {
        if let Some(known) = self.proposed.get(&zxid) {
            if *known.txn != *txn {
                let text = format!("{zxid} identifies two different transactions");
                return Err(broken("i03_one_content", text));
            }
            return Ok(SharedTxn { txn: known.txn.clone(), fresh: None });
        }

        let txn: Rc<[u8]> = txn.into();
        // The first transaction of an epoch follows the last one served in an earlier epoch.
        let pred = match zxid.counter() {
            1 => {
                let below =
                    self.served_zxids.partition_point(|served| served.epoch() < zxid.epoch());
                below.checked_sub(1).map_or(Zxid::ZERO, |index| self.served_zxids[index])
            }
            _ => Zxid(zxid.0 - 1),
        };
        let before = match zxid.counter() {
            1 => self.servers[server].version,
            _ => self.proposed.get(&pred).map_or(0, |pred| pred.config),
        };

        let config = self.config_of(server, zxid, &txn, before)?;
        self.proposed.insert(zxid, ProposedTxn { txn: txn.clone(), at_ms, pred, config, before });
        Ok(SharedTxn { txn, fresh: Some(zxid) })
    }

    /// Invariant 18: a leader proposes a membership only when the previous one is active. Returns
    /// the membership version that applies after the transaction.
    fn config_of(
        &mut self,
        server: usize,
        zxid: Zxid,
        txn: &[u8],
        before: i64,
    ) -> Result<i64, InvariantViolation> {
        let Ok(Txn { header, body: TxnBody::SetData(_, Some(text), _), .. }) = Txn::decode(txn)
        else {
            return Ok(before);
        };
        if header.op != Op::RECONFIG {
            return Ok(before);
        }

        let violation = |text: String| broken("i18_configurations_go_forward", text);
        let active_version = self.servers[server].version;
        if before > active_version {
            let text = format!(
                "{}: reconfig {zxid} follows {before:#x}, but {active_version:#x} is still active",
                server_name(server)
            );
            return Err(violation(text));
        }

        let text = std::str::from_utf8(text).map_err(|error| violation(error.to_string()))?;
        let members =
            EnsembleMembership::parse(text).map_err(|error| violation(error.to_string()))?;
        if members.version != zxid.0 {
            return Err(violation(format!(
                "reconfig {zxid} has the wrong version {:#x}",
                members.version
            )));
        }
        self.configs.insert(zxid.0, members);
        Ok(zxid.0)
    }

    /// Invariant 4: in an epoch the counters are 1, 2, 3, and so on.
    pub(super) fn i04_counters_have_no_gap(&mut self, zxid: Zxid) -> InvariantResult {
        let last = self.counters.entry(zxid.epoch()).or_insert(0);
        let counter = zxid.counter();
        if counter != *last + 1 || counter == u32::MAX {
            let text = format!("{zxid} was proposed after counter {last:#x}");
            return Err(broken("i04_counters_have_no_gap", text));
        }
        *last = counter;
        Ok(())
    }

    /// Invariant 5: logs that contain the same zxid agree on all earlier transactions.
    pub(super) fn i05_log_matching(
        &mut self,
        server: usize,
        zxid: Zxid,
        disk: &SimDisk,
    ) -> InvariantResult {
        let before = disk.log().last().map(|logged| logged.zxid);
        let covered = disk.snapshot().unwrap_or(Zxid::ZERO);
        // After a snapshot, the log may begin anywhere up to the snapshot's zxid.
        let begins = before.is_none_or(|before| before <= covered) && disk.snapshot().is_some();
        let before = before.unwrap_or(Zxid::ZERO);
        let pred = self.proposed[&zxid].pred;
        if pred == before || (begins && pred <= covered) {
            return Ok(());
        }
        let text = format!(
            "{}: {zxid} follows {before}, but follows {pred} in other logs",
            server_name(server)
        );
        Err(broken("i05_log_matching", text))
    }

    /// Invariant 6: the zxids in a log are strictly increasing.
    pub(super) fn i06_the_log_ascends(
        &self,
        server: usize,
        zxid: Zxid,
        disk: &SimDisk,
    ) -> InvariantResult {
        match disk.log().last() {
            Some(last) if last.zxid >= zxid => {
                let text =
                    format!("{}: {zxid} was logged after {}", server_name(server), last.zxid);
                Err(broken("i06_the_log_ascends", text))
            }
            _ => Ok(()),
        }
    }

    /// Invariant 8: every transaction in a log was proposed by the established leader of its epoch.
    pub(super) fn i08_integrity(
        &self,
        server: usize,
        leads: Option<i64>,
        zxid: Zxid,
        txn: &[u8],
    ) -> InvariantResult {
        if leads != Some(zxid.epoch()) {
            let header = Txn::decode(txn).map(|txn| txn.header);
            let text = format!(
                "{}: {zxid} was not proposed by its epoch's leader (leading {leads:?}): {header:?}",
                server_name(server)
            );
            return Err(broken("i08_integrity", text));
        }
        Ok(())
    }

    /// Invariant 19: after a truncation, no newer data remains anywhere on the disk.
    pub(super) fn i19_nothing_is_left_above_a_cut(
        &self,
        server: usize,
        cut: Zxid,
        recovered: &LoadedState,
        disk: &SimDisk,
    ) -> InvariantResult {
        // If the log cannot be truncated that far, it is unchanged and the server requests a
        // snapshot.
        if !disk.reaches(cut) {
            return Ok(());
        }
        let last = recovered.tree.last_zxid();
        let logged = disk.log().last().is_some_and(|logged| logged.zxid > cut);
        if last > cut || logged || disk.has_snapshot_above(cut) {
            let text = format!(
                "{}: data remains after truncating to {cut} (tree at {last})",
                server_name(server)
            );
            return Err(broken("i19_nothing_is_left_above_a_cut", text));
        }
        Ok(())
    }

    /// Invariant 20: a server never restarts in a state older than a snapshot received from a
    /// leader.
    pub(super) fn i20_a_received_database_stays(
        &self,
        server: usize,
        last: Zxid,
    ) -> InvariantResult {
        let received = self.servers[server].received;
        if last < received {
            let text = format!(
                "{}: started at {last} after receiving a snapshot at {received}",
                server_name(server)
            );
            return Err(broken("i20_a_received_database_stays", text));
        }
        Ok(())
    }

    /// Invariant 21: the state loaded from disk equals the state served at that zxid, and all
    /// digests match during replay.
    pub(super) fn i21_restart_equivalence(
        &self,
        server: usize,
        recovered: &LoadedState,
    ) -> InvariantResult {
        let zxid = recovered.tree.last_zxid();
        if let Some(mismatches) = recovered.mismatches {
            let text = format!(
                "{}: digest mismatches while replaying to {zxid}: {mismatches:?}",
                server_name(server)
            );
            return Err(broken("i21_restart_equivalence", text));
        }
        match self.digests.get(&zxid) {
            Some(known) if *known != recovered.tree.digest() => {
                let text = format!(
                    "{}: the state loaded at {zxid} differs from the served state",
                    server_name(server)
                );
                Err(broken("i21_restart_equivalence", text))
            }
            _ => Ok(()),
        }
    }
}
