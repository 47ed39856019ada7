//! Simulates disk operations that fail because of an I/O error or a lack of space.
//!
//! This module also simulates the shell's reaction. A failure to write a snapshot or to read the
//! log for a learner is reported to the core. Any other error terminates the process.

use super::{DiskCompletion, DiskJob, SimDisk};
use crate::rng::Rng;

/// A kind of disk operation that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    /// Save the epochs.
    Epochs,
    /// Write a snapshot.
    Snapshot,
    /// Write a received database, or replace the existing data with it.
    Database,
    /// Read the log for a learner.
    Log,
    /// Truncate the log or reload the state.
    Reload,
}

impl DiskOperation {
    pub const ALL: [DiskOperation; 5] = [
        DiskOperation::Epochs,
        DiskOperation::Snapshot,
        DiskOperation::Database,
        DiskOperation::Log,
        DiskOperation::Reload,
    ];

    fn of(work: &DiskJob) -> Option<DiskOperation> {
        match work {
            DiskJob::Sync(..) | DiskJob::Refuse(..) => None,
            DiskJob::Epochs(_) => Some(DiskOperation::Epochs),
            DiskJob::Publish(_, false) => Some(DiskOperation::Snapshot),
            DiskJob::Publish(_, true) => Some(DiskOperation::Database),
            DiskJob::Read(..) => Some(DiskOperation::Log),
            DiskJob::Reload(_) => Some(DiskOperation::Reload),
        }
    }
}

/// A fault that makes some disk operations fail. Its duration is measured from the first failure.
#[derive(Clone, Debug)]
pub struct IoFault {
    /// The name of the fault.
    pub name: &'static str,
    /// The operations that fail.
    pub operations: Vec<DiskOperation>,
    /// The duration of the fault, or 0 for a single failure.
    pub for_ms: i64,
    /// The end time of the fault, or `None` until the first failure.
    until_ms: Option<i64>,
}

impl IoFault {
    /// Creates a fault that makes the given operations fail for `for_ms`.
    pub fn new(name: &'static str, errands: &[DiskOperation], for_ms: i64) -> IoFault {
        IoFault { name, operations: errands.to_vec(), for_ms, until_ms: None }
    }
}

/// The shell's reaction to a failed disk operation.
#[derive(Debug)]
pub enum IoFaultOutcome {
    /// The shell reports the failure to the core.
    Reported(DiskCompletion),
    /// The shell terminates the process.
    Fatal,
}

impl SimDisk {
    /// Installs a fault, replacing any fault with the same name.
    pub fn add_io_fault(&mut self, refusal: IoFault) {
        self.refusals.retain(|other| other.name != refusal.name);
        self.refusals.push(refusal);
    }

    /// Returns whether any fault is installed.
    pub fn has_io_faults(&self) -> bool {
        !self.refusals.is_empty()
    }

    /// Removes all installed faults.
    pub fn clear_io_faults(&mut self) {
        self.refusals.clear();
    }

    /// Returns `Some` if the operation must fail now. The inner value is the fault's name if this
    /// is its first failure.
    fn refuses(&mut self, operation: DiskOperation, now_ms: i64) -> Option<Option<&'static str>> {
        self.refusals.retain(|refusal| refusal.until_ms.is_none_or(|until_ms| now_ms < until_ms));
        let refusal =
            self.refusals.iter_mut().find(|refusal| refusal.operations.contains(&operation))?;
        let first = refusal.until_ms.is_none().then_some(refusal.name);
        refusal.until_ms.get_or_insert(now_ms + refusal.for_ms);
        Some(first)
    }

    /// Fails the snapshot that has just started, if a fault applies. Returns the fault's name on
    /// its first failure.
    pub fn refuse_begun(&mut self, now_ms: i64, done_ms: i64) -> Option<&'static str> {
        let (saved, replaces) = self.writing.as_ref()?;
        let log_from = saved.log_from;
        let replaces = *replaces;
        let operation = if replaces { DiskOperation::Database } else { DiskOperation::Snapshot };
        let first = self.refuses(operation, now_ms)?;
        self.writing = None;
        self.push(done_ms, DiskJob::Refuse(log_from, replaces));
        first
    }

    /// Fails the next operation if a fault applies. Returns the shell's reaction, along with the
    /// fault's name on its first failure.
    pub fn refuse_due(
        &mut self,
        now_ms: i64,
        rng: &mut Rng,
    ) -> Option<(IoFaultOutcome, Option<&'static str>)> {
        let operation = DiskOperation::of(&self.work.front()?.1)?;
        let first = self.refuses(operation, now_ms)?;
        let is_fatal = match operation {
            DiskOperation::Epochs | DiskOperation::Reload => true,
            // Sometimes the snapshot is written but cannot replace the existing data, which is
            // fatal.
            DiskOperation::Database => rng.one_in(4),
            DiskOperation::Snapshot | DiskOperation::Log => false,
        };
        if is_fatal {
            return Some((IoFaultOutcome::Fatal, first));
        }

        let done = match self.work.pop_front()?.1 {
            DiskJob::Read(peer, after, _) => DiskCompletion::Read(peer, after, None),
            DiskJob::Publish(_, replaces) => DiskCompletion::Refused(replaces),
            other => unreachable!("{other:?} ends the process"),
        };
        Some((IoFaultOutcome::Reported(done), first))
    }
}
