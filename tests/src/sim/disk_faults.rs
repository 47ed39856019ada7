//! Injects disk faults: hangs, I/O errors, lack of space and corruption during log truncation.

use super::disk::{DamagePosition, DiskOperation, IoFault, IoFaultOutcome};
use super::plan::SimFault;
use super::{SESSION_MS_MAX, SimWorld};

/// The minimum duration of a disk hang, which exceeds every session timeout.
const HANG_MS_MIN: i64 = SESSION_MS_MAX as i64 + 2_000;
/// The maximum duration of a disk hang.
pub(super) const HANG_MS_MAX: i64 = HANG_MS_MIN + 15_000;

impl SimWorld {
    /// Injects a `HungDisk`, `IoFault`, `NoRoom` or `DamagedCut` fault.
    pub(super) fn inject_disk_fault(&mut self, fault: SimFault, server: usize) {
        let name = fault.name();
        match fault {
            SimFault::HungDisk => self.hang_disk(server),
            SimFault::Refusal => {
                let operation = *self.rng.pick(&DiskOperation::ALL);
                let operations =
                    if self.rng.one_in(3) { &DiskOperation::ALL[..] } else { &[operation] };
                let for_ms = if self.rng.one_in(2) { 0 } else { self.rng.below(5_000) as i64 };
                self.note(|| {
                    format!("S{} disk will fail {operations:?} for {for_ms} ms", server + 1)
                });
                self.servers[server].disk.add_io_fault(IoFault::new(name, operations, for_ms));
            }
            SimFault::NoRoom => {
                for state in &mut self.servers {
                    let for_ms = self.rng.below(30_000) as i64;
                    state.disk.add_io_fault(IoFault::new(name, &[DiskOperation::Database], for_ms));
                }
            }
            _ => {
                for state in &mut self.servers {
                    state.disk.damage_next_cut(true);
                }
            }
        }
    }

    fn hang_disk(&mut self, server: usize) {
        // Keep simultaneous hangs rare, because the ensemble makes no progress while most disks
        // hang.
        let any_hangs = self.servers.iter().any(|state| state.disk_hangs_until_ms > 0);
        if self.servers[server].replica.is_none() || (any_hangs && !self.rng.one_in(4)) {
            return;
        }
        let for_ms = HANG_MS_MIN + self.rng.below((HANG_MS_MAX - HANG_MS_MIN) as usize) as i64;
        self.servers[server].disk_hangs_until_ms = self.now_ms + for_ms;
        self.note(|| format!("S{} disk hangs for {for_ms} ms", server + 1));
    }

    /// Returns whether a disk is hanging. The fault is counted when the disk resumes.
    pub(super) fn disk_hangs(&mut self, server: usize) -> bool {
        let until_ms = &mut self.servers[server].disk_hangs_until_ms;
        if *until_ms > self.now_ms {
            return true;
        }
        if std::mem::take(until_ms) > 0 {
            self.counts.count(SimFault::HungDisk.name());
        }
        false
    }

    /// Gives an installed disk fault a chance to fail the snapshot that has just started.
    pub(super) fn refuse_begun_snapshot(&mut self, server: usize) {
        if !self.servers[server].disk.has_io_faults() || self.rng.one_in(2) {
            return;
        }
        let now_ms = self.now_ms;
        let done_ms = self.disk_ms(server);
        if let Some(name) = self.servers[server].disk.refuse_begun(now_ms, done_ms) {
            self.counts.count(name);
        }
    }

    /// Applies faults to the next disk operation. Returns the shell's reaction if the operation
    /// fails.
    pub(super) fn refused_work(&mut self, server: usize) -> Option<IoFaultOutcome> {
        let disk = &mut self.servers[server].disk;
        match disk.damaged_cut(&mut self.rng) {
            None => {}
            Some(Ok(damage)) => {
                self.note(|| {
                    format!("S{} log is damaged {damage:?} the truncation point", server + 1)
                });
                self.counts.count(SimFault::DamagedCut.name());
                if damage == DamagePosition::Below {
                    self.counts.count("cut refused");
                    return Some(IoFaultOutcome::Fatal);
                }
            }
            Some(Err(text)) => self.fail(super::invariants::broken("cuts_see_what_matters", text)),
        }

        let disk = &mut self.servers[server].disk;
        let (refused, first) = disk.refuse_due(self.now_ms, &mut self.rng)?;
        self.note(|| format!("S{} disk operation failed: {refused:?}", server + 1));
        if let Some(name) = first {
            self.counts.count(name);
        }
        Some(refused)
    }
}
