//! Checks the automatic deletion of container and TTL znodes. The ensemble must not reap any other
//! znode, a znode with children, or a znode whose TTL has not elapsed.
//!
//! Ages are computed from transaction timestamps, because a leader applies the TTL according to its
//! own clock, which can jump.

use std::collections::BTreeMap;

use zk_core::txn::{Txn, TxnBody};
use zk_wire::Op;

use super::SimWorld;
use super::invariants::{InvariantResult, broken};

/// A container or TTL znode.
struct ReapableZnode {
    /// The TTL, or `None` for a container.
    ttl_ms: Option<i64>,
    changed_ms: i64,
}

#[derive(Default)]
struct ReapChecker {
    nodes: BTreeMap<String, ReapableZnode>,
    /// The number of znodes that were deleted automatically.
    reaped: u64,
}

impl ReapChecker {
    fn apply(&mut self, op: Op, body: &TxnBody<'_>, time_ms: i64) -> Result<(), String> {
        match body {
            TxnBody::Create(txn) => {
                let ttl_ms = (txn.op == Op::CREATE_TTL).then_some(txn.ttl_ms);
                if ttl_ms.is_some() || txn.op == Op::CREATE_CONTAINER {
                    let node = ReapableZnode { ttl_ms, changed_ms: time_ms };
                    self.nodes.insert(txn.path.clone().into_owned(), node);
                }
            }
            TxnBody::SetData(path, ..) => {
                if let Some(node) = self.nodes.get_mut(path.as_ref()) {
                    node.changed_ms = time_ms;
                }
            }
            TxnBody::Delete(path) => {
                let node = self.nodes.remove(path.as_ref());
                if op == Op::DELETE_CONTAINER {
                    self.reaped += 1;
                    let node = node
                        .ok_or(format!("{path} was reaped but is not a container or TTL znode"))?;
                    let age_ms = time_ms - node.changed_ms;
                    if node.ttl_ms.is_some_and(|ttl_ms| age_ms <= ttl_ms) {
                        return Err(format!("{path} was reaped after only {age_ms} ms"));
                    }
                    let prefix = format!("{path}/");
                    let child = self.nodes.range(prefix.clone()..).next();
                    if let Some((child, _)) = child.filter(|(child, _)| child.starts_with(&prefix))
                    {
                        return Err(format!("{path} was reaped before its child {child}"));
                    }
                }
            }
            // A failed multi changes nothing.
            TxnBody::Multi(list)
                if !list.iter().any(|(_, body)| matches!(body, TxnBody::Error(_))) =>
            {
                for (op, body) in list {
                    self.apply(*op, body, time_ms)?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl SimWorld {
    /// Checks that the ensemble deleted only znodes that it may delete, and not too early.
    pub(super) fn check_reaped_znodes(&mut self) -> InvariantResult {
        let mut checker = ReapChecker::default();
        for zxid in &self.monitor.served_zxids {
            let txn = Txn::decode(&self.monitor.proposed[zxid].txn)
                .expect("served transactions are valid");
            let result = checker.apply(txn.header.op, &txn.body, txn.header.time_ms);
            result.map_err(|text| broken("i26_client_promises", format!("{text}, at {zxid}")))?;
        }
        self.counts.count_more("znodes that went by themselves", checker.reaped);
        Ok(())
    }
}
