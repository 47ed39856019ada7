//! Passes the disk's reports to the core.

use zk_core::Event;

use crate::disk::log::reader::Answer;
use crate::disk::{DiskReport, Report};
use crate::server::{End, Server};

impl Server {
    /// Handles all reports, until the disk fails.
    pub(super) fn take_disk_reports(&mut self) {
        while !self.has_failed()
            && let Some(report) = self.parts.disk.next_report()
        {
            match report {
                DiskReport::Log(Report::Durable(zxid)) => {
                    self.parts.meters.on_durable(zxid, self.parts.disk.log_stats());
                    self.step(Event::Durable { zxid });
                }
                DiskReport::EpochsSaved(epochs) => {
                    if let Some(info) = &mut self.parts.info.ensemble {
                        info.epoch = epochs.current;
                    }
                    self.step(Event::EpochsSaved { epochs });
                }
                DiskReport::Reloaded(recovered) => {
                    self.step(Event::Reloaded { recovered: &mut Some(recovered) });
                }
                DiskReport::LogRead(Answer { peer, after, piece }) => {
                    self.step(Event::LogRead { peer, after, piece: piece.as_deref() });
                }
                DiskReport::Log(Report::Space(available)) => {
                    self.step(Event::DiskSpace { available })
                }
                DiskReport::Log(Report::Failed { error }) => {
                    self.end = Some(End::DiskFailed(error))
                }
                DiskReport::SnapshotTaken(zxid) => {
                    let snapshots = &mut self.parts.meters.snapshots;
                    snapshots.took_ms.add(self.now.mono_ms - snapshots.began_ms);
                    snapshots.newest = Some(zxid);
                    self.step(Event::SnapshotTaken { zxid });
                }
                DiskReport::SnapshotFailed(error) => {
                    log::error!("server: snapshot_failed error={error:?}");
                    self.parts.meters.snapshots.failures += 1;
                    self.step(Event::SnapshotFailed);
                }
            }
        }
    }
}
