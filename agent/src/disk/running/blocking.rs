//! Implements the rare storage operations that block the event loop: saving the ensemble ID or the
//! session keys, reloading the state, and replacing all data with a received snapshot.

use std::time::Instant;

use zk_core::provenance::Provenance;
use zk_core::session_key::SessionKeys;
use zk_core::zab::epoch::first_zxid;
use zk_core::{EnsembleId, LoadedState};
use zk_wire::Zxid;

use super::snapshotter::SnapshotWriter;
use super::{BlockingTask, DiskService, DiskServiceEvent, LogState};
use crate::disk::directory::{provenance, session_keys};
use crate::disk::error::{DiskError, IoErrorContext};
use crate::disk::log::allocator::DISK_FULL_RETRY;
use crate::disk::log::discarded_tail;
use crate::disk::log::writer::LogCloseError;
use crate::disk::recovery::load::{load, without_data};
use crate::disk::recovery::rewrite::{RewriteIntent, replace_and_set_aside, replace_data};

impl DiskService {
    /// Saves the ensemble ID. Blocking is acceptable because this happens only when the ID is first
    /// established.
    pub fn save_ensemble_id(&mut self, cluster: EnsembleId) {
        // The new ID supersedes any ID that is still waiting for disk space.
        self.retries.retain(|(task, _)| !matches!(task, BlockingTask::SaveEnsembleId(_)));
        self.perform(BlockingTask::SaveEnsembleId(cluster), false);
    }

    /// Saves the session keys, which rarely change. On a full disk, the write is retried later,
    /// because losing the keys would only cost the clients their sessions.
    pub fn save_session_keys(&mut self, keys: &SessionKeys) -> Result<(), DiskError> {
        self.provenance.save(session_keys::encode(keys), false);
        match self.provenance.flush() {
            Err(error) if error.is_full() => Ok(()),
            other => other,
        }
    }

    /// Reloads the state, after truncating the log if `cut` is set. This blocks, but no clients are
    /// being served at that point.
    pub fn reload(&mut self, cut: Option<Zxid>) {
        self.sets_aside = false;
        if matches!(self.log, LogState::Closed | LogState::Failed(_)) {
            return;
        }
        match self.close_log() {
            // Transactions that are still waiting for space have not been acknowledged, and the
            // reloaded state tells the core where the log ends.
            Ok(()) | Err(LogCloseError::DiskFull { .. }) => {
                let report = self.perform(BlockingTask::Reload(cut), false);
                self.local_reports.extend(report);
            }
            Err(error) => self.fail(error.to_string()),
        }
        (self.wake)();
    }

    /// Replaces all data with the snapshot in the `received` file, and blocks until that is
    /// durable.
    ///
    /// Returns `false` if the disk has failed. The next startup then either finds the old data or
    /// completes the change.
    pub fn restore(&mut self, zxid: Zxid) -> bool {
        let standalone_after = Some(first_zxid(zxid.epoch()));
        self.save_provenance(&Provenance { standalone_after, ..Provenance::default() }, true);
        // Transactions that are still waiting for space belong to the data that is being replaced.
        if let Err(LogCloseError::Write(error)) = self.close_log() {
            self.fail(error.to_string());
            return false;
        }
        if let Err(error) = self.end_snapshots().and_then(|()| self.replace(zxid)) {
            self.fail(error.to_string());
            return false;
        }
        // The restored data is a complete snapshot, so no earlier failure needs a retry.
        self.schedule.on_ended(true, crate::sys::clock::now().mono_ms);
        true
    }

    /// Returns whether a full disk delays a write outside the log. Such a write can keep a member
    /// from joining.
    pub fn waits_for_space(&self) -> bool {
        self.epochs.waits_for_space()
            || self.provenance.waits_for_space()
            || !self.retries.is_empty()
    }

    /// Retries the oldest task that is waiting for disk space, if its delay has passed.
    pub(super) fn retry_if_due(&mut self) -> Option<DiskServiceEvent> {
        let (_, retry_at) = self.retries.front()?;
        if *retry_at > Instant::now() {
            return None;
        }
        let (task, _) = self.retries.pop_front()?;
        self.perform(task, true)
    }

    /// Runs `task`, and schedules a retry if the disk is full.
    pub(super) fn perform(
        &mut self,
        task: BlockingTask,
        is_retry: bool,
    ) -> Option<DiskServiceEvent> {
        let result = match task {
            BlockingTask::SaveEnsembleId(cluster) => {
                self.dir.save_ensemble(cluster.id, cluster.agreed).map(|()| None)
            }
            BlockingTask::Reload(cut) => self
                .reload_state(cut)
                .map(|state| Some(DiskServiceEvent::Reloaded(Box::new(state)))),
            BlockingTask::Replace(zxid) => {
                self.replace(zxid).map(|()| Some(DiskServiceEvent::SnapshotTaken(zxid)))
            }
        };

        match result {
            Ok(report) => {
                if is_retry {
                    log::info!("disk: has_room_again for={}", task.name());
                }
                report
            }
            Err(error) if error.is_full() => {
                if !is_retry {
                    log::error!(
                        "disk: waits_for_room for={} error=\"{error}\" (retrying every second; \
                         free some space)",
                        task.name()
                    );
                }
                self.give_up_spares();
                self.retries.push_back((task, Instant::now() + DISK_FULL_RETRY));
                None
            }
            Err(error) => {
                // Do not suggest `log --cut` to a member, which would lose transactions that it has
                // acknowledged.
                if error.is_damage() && self.config.ensemble.is_some() {
                    self.fail(
                        error.cause()
                            + "; this member will try to repair itself at the next startup",
                    );
                } else {
                    self.fail(error.to_string());
                }
                (self.wake)();
                None
            }
        }
    }

    fn replace(&mut self, zxid: Zxid) -> Result<(), DiskError> {
        self.provenance.flush()?;
        let stored = match self.config.ensemble {
            Some(_) => provenance::load(self.dir.data())?.provenance,
            None => None,
        };
        let position = if self.sets_aside {
            // Unless this is a repair, the old files may belong to a different lineage.
            let committed =
                stored.filter(|stored| stored.repair.is_some()).map(|stored| stored.floor);
            let (position, aside_dir) = replace_and_set_aside(&mut self.dir, zxid, committed)?;
            log::warn!("disk: set_aside folder={}", aside_dir.display());
            self.sets_aside = false;
            self.set_aside_dir = Some(aside_dir);
            position
        } else {
            let committed = stored.map(|stored| stored.floor);
            if let Some(committed) = committed {
                discarded_tail::save(&self.dir, committed);
            }
            replace_data(&mut self.dir, zxid, committed)?
        };
        self.open_log(position)
    }

    /// Restarts the snapshot thread, so that a snapshot of the old data cannot complete after the
    /// data has changed.
    fn end_snapshots(&mut self) -> Result<(), DiskError> {
        let fresh = SnapshotWriter::start(self.options.clone(), &self.wake);
        let fresh = fresh.context("start a thread for", self.dir.data())?;
        drop(std::mem::replace(&mut self.snapshots, fresh));
        Ok(())
    }

    fn reload_state(&mut self, cut: Option<Zxid>) -> Result<LoadedState, DiskError> {
        self.end_snapshots()?;
        if matches!(self.log, LogState::Damaged) {
            return without_data(&self.dir, &self.config);
        }
        if let Some(cut) = cut
            && RewriteIntent::can_truncate(&self.dir, cut)?
        {
            RewriteIntent::Truncate(cut).save(&self.dir)?;
        }
        match load(&mut self.dir, &self.config) {
            Ok((recovered, position, _)) => {
                self.open_log(position)?;
                Ok(recovered)
            }
            // The leader was already replacing this data, so the next transfer can finish the job.
            Err(error) if cut.is_none() && error.is_unusable_data() => {
                log::error!("disk: not_reloaded cause={:?}", error.cause());
                let empty = without_data(&self.dir, &self.config)?;
                self.log = LogState::Damaged;
                self.give_up_spares();
                Ok(LoadedState { needs_repair: true, ..empty })
            }
            Err(error) => Err(error),
        }
    }
}
