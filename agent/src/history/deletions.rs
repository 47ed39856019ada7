//! Finds the latest run of deletions in a subtree. A run is a series of deletions that one session
//! makes without a long pause.
//!
//! Routine deletions are ignored, so that they do not hide an accidental one. A deletion is routine
//! if the znode is ephemeral, if a server deletes it, or if the same transaction created it just to
//! advance a sequence counter.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::BuildHasher;

use zk_core::txn::{Txn, TxnBody, TxnHeader};
use zk_wire::Zxid;
use zk_wire::path::is_inside;

use super::changes::{self, ChangeKind};
use super::error::Result;
use super::reader::HistoryReader;

/// The longest pause between two deletions in the same run.
const PAUSE_MS_MAX: u64 = 10_000;

#[derive(Clone, Debug)]
pub struct DeletionRun {
    pub first: TxnHeader,
    pub last_ms: i64,
    pub author: String,
    /// The number of writes to the subtree during the run. Restoring the earlier state does not
    /// bring these writes back.
    pub writes_between: u64,
    writes_before: u64,
    /// The first transaction of the latest earlier run that has not been undone.
    pub earlier: Option<TxnHeader>,
}

#[derive(Default)]
struct DeletionFinder {
    /// The timestamp of the first transaction that was read.
    first_ms: Option<i64>,
    /// The latest run of each open session, and of `newest_session` even if it has closed.
    runs: HashMap<i64, DeletionRun>,
    newest_session: i64,
    is_newest_closed: bool,
    /// The existing ephemeral znodes in the subtree whose creation is recorded in the history.
    ephemerals: HashSet<String>,
    /// The number of writes so far to all other znodes in the subtree.
    writes: u64,
    missing: MissingZnodes,
}

/// The deleted znodes that have not been created again.
#[derive(Default)]
struct MissingZnodes {
    /// The first zxid of the run that deleted each znode. The keys are path hashes to save memory,
    /// because a queue can delete millions of znodes.
    run_by_path: HashMap<u64, Zxid>,
    /// The first transaction of each run, and how many of the run's znodes are still missing.
    runs: BTreeMap<Zxid, (TxnHeader, u64)>,
}

impl MissingZnodes {
    fn insert(&mut self, path: &str, first: TxnHeader) {
        self.run_by_path.insert(self.run_by_path.hasher().hash_one(path), first.zxid);
        self.runs.entry(first.zxid).or_insert((first, 0)).1 += 1;
    }

    fn remove(&mut self, path: &str) {
        if let Some(zxid) = self.run_by_path.remove(&self.run_by_path.hasher().hash_one(path))
            && let Some((first, count @ 2..)) = self.runs.remove(&zxid)
        {
            self.runs.insert(zxid, (first, count - 1));
        }
    }
}

/// Returns the latest run of deletions at or below `root`, or `None` if the history has none.
pub fn newest_run(history: &HistoryReader<'_>, root: &str) -> Result<Option<DeletionRun>> {
    let mut finder = DeletionFinder::default();
    let mut damage = history.check_beginning().err();
    for part in history.segment_ranges() {
        match history.for_each_txn(part, |txn| finder.on_txn(root, txn)) {
            Err(error) if error.is_damage() => {
                finder = DeletionFinder::default();
                damage = Some(error);
            }
            read => read?,
        }
    }

    let run = finder.take_newest();
    // Damage can be ignored only if the entire run is known to come after it.
    let is_complete = match (&run, finder.first_ms) {
        (Some(run), Some(first_ms)) => !run.may_precede(first_ms),
        _ => false,
    };
    match damage {
        Some(error) if !is_complete => Err(error),
        _ => Ok(run),
    }
}

impl DeletionRun {
    /// Returns whether the run may have started before the beginning of the history.
    pub fn may_predate(&self, history: &HistoryReader<'_>) -> bool {
        !history.is_from_first_txn() && self.may_precede(history.begins_ms)
    }

    fn may_precede(&self, time_ms: i64) -> bool {
        self.first.time_ms.abs_diff(time_ms) <= PAUSE_MS_MAX
    }
}

impl DeletionFinder {
    fn take_newest(&mut self) -> Option<DeletionRun> {
        let run = self.runs.remove(&self.newest_session)?;
        let earlier = self.missing.runs.range(..run.first.zxid).next_back();
        Some(DeletionRun { earlier: earlier.map(|(_, (first, _))| *first), ..run })
    }

    fn on_txn(&mut self, root: &str, txn: &Txn<'_>) {
        self.first_ms.get_or_insert(txn.header.time_ms);
        let session = txn.header.session;
        let writes_before = self.writes;
        let mut created = None;
        changes::for_each_change(txn, |path, change| match change.kind {
            _ if !is_inside(root, path) => {}
            ChangeKind::Create { is_ephemeral: true } => {
                self.ephemerals.insert(path.to_owned());
            }
            ChangeKind::Create { .. } => {
                self.ephemerals.remove(path);
                self.missing.remove(path);
                self.writes += 1;
                created = Some(path);
            }
            ChangeKind::Set | ChangeKind::Acl => {
                self.writes += u64::from(!self.ephemerals.contains(path))
            }
            ChangeKind::Closed | ChangeKind::Expired => {
                self.ephemerals.remove(path);
            }
            ChangeKind::Delete => {
                if !self.ephemerals.remove(path) && session != 0 && created != Some(path) {
                    self.on_deletion(txn, path, writes_before);
                }
            }
        });

        match txn.body {
            TxnBody::CloseSession(_) if session == self.newest_session => {
                self.is_newest_closed = true
            }
            TxnBody::CloseSession(_) => {
                self.runs.remove(&session);
            }
            _ => {}
        }
    }

    fn on_deletion(&mut self, txn: &Txn<'_>, path: &str, writes_before: u64) {
        let TxnHeader { session, time_ms, .. } = txn.header;
        if std::mem::take(&mut self.is_newest_closed) {
            self.runs.remove(&self.newest_session);
        }

        let new_run = || DeletionRun {
            first: txn.header,
            last_ms: time_ms,
            author: changes::author(txn),
            writes_between: 0,
            writes_before,
            earlier: None,
        };
        let run = self.runs.entry(session).or_insert_with(new_run);
        if time_ms.abs_diff(run.last_ms) > PAUSE_MS_MAX {
            *run = new_run();
        }
        run.last_ms = time_ms;
        run.writes_between = self.writes - run.writes_before;
        self.missing.insert(path, run.first);
        self.newest_session = session;
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::{Op, Writer};

    use super::*;

    #[test]
    fn a_run_is_of_one_session_and_ends_at_a_pause() {
        let mut finder = DeletionFinder::default();
        for (session, time_ms, path, first_ms) in [
            (1, 0, "/app/a", 0),
            (2, 5000, "/app/b", 5000),
            (1, 10_000, "/app/c", 0),
            (1, 15_000, "/apple", 0),
            (0, 16_000, "/app/container", 0),
            (1, 20_001, "/app", 20_001),
        ] {
            let mut bytes = Vec::new();
            TxnHeader { session, cxid: 1, zxid: Zxid(1), time_ms, op: Op::DELETE }
                .encode(&mut bytes);
            bytes.put_string(path);
            finder.on_txn("/app", &Txn::decode(&bytes).unwrap());
            assert_eq!(finder.runs[&finder.newest_session].first.time_ms, first_ms, "{path}");
        }
    }
}
