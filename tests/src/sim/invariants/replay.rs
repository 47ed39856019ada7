//! Checks the state of a starting server after every transaction that it replays.

use std::collections::BTreeMap;

use zk_core::Config;
use zk_core::tree::DataTree;
use zk_core::txn::{Txn, TxnBody};
use zk_wire::StatPersisted;

use super::{InvariantMonitor, InvariantResult, InvariantViolation, broken, server_name};
use crate::sim::disk::{SimDisk, SimLogRecord};

/// Collects the paths of the znodes that a transaction changes, including affected parents.
fn collect_changed_paths(body: &TxnBody<'_>, paths: &mut Vec<String>) {
    let mut add_with_parent = |path: &str| {
        let parent = &path[..path.rfind('/').unwrap_or(0)];
        paths.extend([path.to_owned(), parent.to_owned()]);
    };
    match body {
        TxnBody::Create(txn) => add_with_parent(&txn.path),
        TxnBody::Delete(path) => add_with_parent(path),
        TxnBody::SetData(path, ..) | TxnBody::SetAcl(path, ..) => paths.push(path.to_string()),
        TxnBody::CloseSession(list) => {
            for path in list.iter().flatten() {
                add_with_parent(path);
            }
        }
        TxnBody::Multi(list) => {
            for (_, body) in list {
                collect_changed_paths(body, paths);
            }
        }
        TxnBody::CreateSession(_) | TxnBody::Error(_) | TxnBody::Check(_) => {}
    }
}

/// Returns whether a version or zxid of the same znode has decreased.
fn has_regressed(old: &StatPersisted, new: &StatPersisted) -> bool {
    let same = old.czxid == new.czxid;
    let versions = new.version < old.version || new.aversion < old.aversion;
    same && (versions
        || new.cversion < old.cversion
        || new.pzxid < old.pzxid
        || new.mzxid < old.mzxid)
}

/// Returns whether a stat is inconsistent or refers to a zxid after `last`.
fn is_inconsistent(stat: &StatPersisted, last: i64) -> bool {
    let newest = stat.czxid.max(stat.mzxid).max(stat.pzxid);
    let fits = stat.mzxid >= stat.czxid && stat.pzxid >= stat.czxid && newest <= last;
    !fits || stat.version < 0 || stat.cversion < 0
}

struct ReplayChecker<'m> {
    monitor: &'m InvariantMonitor,
    server: usize,
    stats: BTreeMap<String, StatPersisted>,
    violation: Option<InvariantViolation>,
}

impl ReplayChecker<'_> {
    fn report(&mut self, invariant: &'static str, text: String) {
        let text = format!("{}: {text}", server_name(self.server));
        self.violation.get_or_insert_with(|| broken(invariant, text));
    }

    fn check_stat(&mut self, path: String, stat: StatPersisted, last: i64) {
        // The membership under `/zookeeper` can change without a transaction.
        if path.starts_with("/zookeeper") {
            return;
        }
        if let Some(old) = self.stats.get(&path)
            && has_regressed(old, &stat)
        {
            let text = format!("at {last:#x}: {path} regressed from {old:?} to {stat:?}");
            self.report("i22_versions_never_decrease", text);
        }
        if is_inconsistent(&stat, last) {
            self.report("i22_versions_never_decrease", format!("at {last:#x}: {path}: {stat:?}"));
        }
        self.stats.insert(path, stat);
    }

    fn check_tree(&mut self, tree: &DataTree, logged: Option<&SimLogRecord>) {
        let last = tree.last_zxid();
        match logged {
            None => {
                let mut stats = Vec::new();
                tree.walk(|path, number| {
                    stats.push((path.to_owned(), tree.node(number).persisted()))
                });
                for (path, stat) in stats {
                    self.check_stat(path, stat, last.0);
                }
            }
            Some(logged) => {
                let mut paths = Vec::new();
                let txn = Txn::decode(&logged.txn).expect("loaded transactions are valid");
                collect_changed_paths(&txn.body, &mut paths);
                for path in paths {
                    let stat = tree.find(&path).map(|number| tree.node(number).persisted());
                    if let Some(stat) = stat {
                        self.check_stat(path, stat, last.0);
                    }
                }
            }
        }
        let known = self.monitor.digests.get(&last);
        if known.is_some_and(|known| *known != tree.digest()) {
            let text = format!("the state replayed to {last} differs from the served state");
            self.report("i21_restart_equivalence", text);
        }
    }
}

impl InvariantMonitor {
    /// Invariants 21 and 22: replaying any prefix of the log yields the state served at that zxid,
    /// with each multi applied atomically. No version, cversion or pzxid decreases during replay.
    pub(super) fn i22_versions_never_decrease(
        &self,
        server: usize,
        disk: &SimDisk,
        config: &Config,
    ) -> InvariantResult {
        let mut replay =
            ReplayChecker { monitor: self, server, stats: BTreeMap::new(), violation: None };
        let loaded = disk.load_watched(config, &mut |tree, logged| replay.check_tree(tree, logged));
        match replay.violation {
            Some(broken) => Err(broken),
            None => loaded
                .map(|_| ())
                .map_err(|error| broken("i22_versions_never_decrease", error.to_string())),
        }
    }
}
