//! Verifies runs in which the same zxid can identify different states. Each write creates a
//! uniquely numbered znode, so trees can be compared without relying on zxids or provenance.

use std::collections::BTreeMap;

use zk_core::tree::DataTree;
use zk_wire::Zxid;

use crate::sim::SimWorld;
use crate::sim::invariants::broken;
use crate::sim::plan::OperatorActivity;

/// The interval between checks of the servers' trees. A server is also checked when it stops.
const LOOK_MS: i64 = 200;
/// The root data that marks a deliberately corrupted tree.
const CORRUPTION_MARKER: &[u8] = b"false";

/// The call numbers of the writes in a tree, in commit order.
type WriteSequence = Vec<u64>;

#[derive(Default)]
pub(super) struct TreeWitness {
    /// The longest history served since the operator last discarded data.
    served: WriteSequence,
    /// The writes that each server served from its current disk before a clean shutdown.
    promised: BTreeMap<usize, WriteSequence>,
    looks_at_ms: i64,
    /// The server chosen for tree corruption, and whether the corruption is still pending.
    falsified: Option<(usize, bool)>,
    /// Whether the corrupted tree was sent to a learner, so that it may outvote the correct tree.
    has_spread: bool,
}

fn writes(tree: &DataTree) -> WriteSequence {
    writes_through(tree, Zxid(i64::MAX))
}

fn writes_through(tree: &DataTree, last: Zxid) -> WriteSequence {
    let entries = tree.in_slots(0, u32::MAX).0.filter_map(|number| {
        let write = u64::from_be_bytes(tree.data(number)?.try_into().ok()?);
        Some((tree.node(number).stat.czxid, write))
    });
    let mut entries = Vec::from_iter(entries.filter(|(czxid, _)| *czxid <= last.0));
    entries.sort_unstable();
    entries.into_iter().map(|(_, write)| write).collect()
}

impl SimWorld {
    fn served_tree(&self, server: usize) -> Option<&DataTree> {
        let state = &self.servers[server];
        if !state.serving || !self.plan.is_witnessed() {
            return None;
        }
        state.replica.as_ref().map(|replica| replica.tree())
    }

    pub(in crate::sim) fn witness_if_due(&mut self) {
        if self.now_ms >= self.operator.witness.looks_at_ms {
            self.operator.witness.looks_at_ms = self.now_ms + LOOK_MS;
            for server in 0..self.servers.len() {
                self.i32_one_history_is_served(server);
            }
        }
    }

    /// Invariant 32: for any two trees that members ever serve, the writes in one are a prefix of
    /// the writes in the other.
    pub(in crate::sim) fn i32_one_history_is_served(&mut self, server: usize) {
        let is_member = self.servers[server].disk.stored.membership.is_some();
        if !is_member {
            return;
        }
        let Some(own) = self.served_tree(server).map(writes) else { return };

        self.i33_what_was_served_stays(server, &own);
        let served = &mut self.operator.witness.served;
        if own.starts_with(served) {
            *served = own;
        } else if !served.starts_with(&own) {
            let text = format!("S{} serves {own:?}, which diverges from {served:?}", server + 1);
            self.fail(broken("i32_one_history_is_served", text));
        }
    }

    /// Invariant 33: a server never loses writes that it has served, unless the operator replaces
    /// its disk.
    fn i33_what_was_served_stays(&self, server: usize, own: &WriteSequence) {
        if let Some(promised) = self.operator.witness.promised.get(&server)
            && !own.starts_with(promised)
        {
            let text = format!("S{} has {own:?} but previously served {promised:?}", server + 1);
            self.fail(broken("i33_what_was_served_stays", text));
        }
    }

    pub(super) fn promise_served(&mut self, server: usize) {
        self.i32_one_history_is_served(server);
        // Unlike a real shutdown, a simulated shutdown does not wait for the disk.
        let durable = self.servers[server].disk.durable_last();
        let own = self.served_tree(server).map(|tree| writes_through(tree, durable));
        if let Some(own) = own {
            self.operator.witness.promised.insert(server, own);
        }
    }

    pub(super) fn release_promise(&mut self, server: usize) {
        self.operator.witness.promised.remove(&server);
    }

    pub(super) fn forget_history(&mut self) {
        self.operator.witness.served.clear();
    }

    /// Returns whether a server's disk contains any client write.
    pub(super) fn has_writes(&self, server: usize) -> bool {
        let state = &self.servers[server];
        state.disk.load(&state.config).is_ok_and(|loaded| !writes(&loaded.tree).is_empty())
    }

    /// Restarts a server with a corrupted in-memory tree, at most once per run.
    pub(super) fn corrupt_tree(&mut self, server: usize) -> bool {
        let is_first =
            self.operator.witness.falsified.is_none() && self.agreed_membership().is_some();
        if is_first {
            self.operator.witness.falsified = Some((server, true));
            self.shut_down(server);
            self.start(server);
        }
        is_first
    }

    pub(super) fn on_tree_loaded(&mut self, server: usize, tree: &mut DataTree) {
        if self.plan.is_witnessed() {
            self.i33_what_was_served_stays(server, &writes(tree));
        }
        if self.operator.witness.falsified == Some((server, true)) {
            self.operator.witness.falsified = Some((server, false));
            tree.set_data("/", Some(CORRUPTION_MARKER), 1, Zxid::ZERO, 0).expect("the root exists");
        }
    }

    pub(super) fn has_corrupted_tree(&self, server: usize) -> bool {
        let tree = self.servers[server].replica.as_ref().map(|replica| replica.tree());
        tree.is_some_and(|tree| {
            tree.find("/").and_then(|root| tree.data(root)) == Some(CORRUPTION_MARKER)
        })
    }

    /// Invariant 34: a correct tree is never discarded in favor of a single server's corrupted
    /// tree.
    pub(in crate::sim) fn witness_log(&mut self, server: usize, line: &str) {
        if self.plan.operator_activity == OperatorActivity::FalseTree {
            let is_corrupted = self.has_corrupted_tree(server);
            let sends_database = line.contains("syncing server=") && line.contains("by=SNAP");
            self.operator.witness.has_spread |= is_corrupted && sends_database;
            if line.starts_with("repair: begun")
                && !is_corrupted
                && !self.operator.witness.has_spread
            {
                let text = format!("S{} discarded a correct tree", server + 1);
                self.fail(broken("i34_repairs_need_a_quorum", text));
            }
        }
    }

    /// Waits for the corrupted tree to be repaired. Returns false if the corruption has spread, in
    /// which case no repair is guaranteed.
    pub(in crate::sim) fn await_repair(&mut self) -> bool {
        let all = 0..self.servers.len();
        let all_correct = |world: &SimWorld| {
            all.clone().all(|server| world.is_healthy(server) && !world.has_corrupted_tree(server))
        };
        let is_repaired =
            self.run_until(90_000, |world| all_correct(world) || world.operator.witness.has_spread);
        if !is_repaired {
            self.fail(broken(
                "i36_a_false_tree_is_repaired",
                "a server is still corrupted or unhealthy".to_owned(),
            ));
        }
        !self.operator.witness.has_spread
    }
}
