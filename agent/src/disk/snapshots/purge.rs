//! Removes the files that retention or the [space budget](super::budget) no longer allows.
//!
//! When space is short, spares are removed first, then the history, and then surplus snapshots. One
//! complete snapshot and its log are always kept, as is the number of snapshots that the operator
//! has configured.
//!
//! Spares never raise the peak disk usage. The log creates a file only if it has no spare to reuse,
//! and a snapshot removes spares before it takes the server's files beyond their earlier peak.

use std::collections::BTreeSet;
use std::fs;

use zk_wire::Zxid;

use super::budget::{DiskUsage, KEEP_MIN, SpaceBudget, SpaceMargin, VolumeSpace};
use super::inventory::FileInventory;
use super::replay_bases::{self, ReplayBase};
use super::volumes::StorageVolumes;
use crate::disk::directory::layout::{DataDir, shed_spares};
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::Result;
use crate::disk::files::remove;
use crate::disk::log::allowance::{LogSpaceAllowance, SnapshotSize};
use crate::disk::log::discarded_tail;
use crate::disk::log::segment_set::ListedSegment;
use crate::settings::HistoryLimits;
use crate::sys::file::dir_bytes;

/// How far a snapshot may grow before it looks for spares again, if it has found none to remove.
const SPARE_CHECK_BYTES: u64 = 16 << 20;
/// How much the tree may grow between a purge and the next snapshot.
const GROWTH_BYTES: u64 = 4 << 20;
/// The name prefixes of files and directories that are kept for the operator even if space is low.
const SET_ASIDE_PREFIXES: [&str; 4] = ["aside-", "damaged-", "cut-", "tail-"];
const UNREACHABLE_RETENTION: &str = "the disk may fill up, because autopurge.snapRetainCount \
    keeps more snapshots than fit on it; lower or remove the setting, or add space";

/// The number of snapshots to keep for recovery. The log is kept from the oldest of them onward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotRetention {
    /// Keeps [`KEEP_MIN`] snapshots, or fewer while disk space is low.
    Default,
    Configured(usize),
    /// Purging is turned off.
    All,
}

/// Decides which of a server's files to keep, and removes the rest.
#[derive(Clone, Debug)]
pub struct RetentionPolicy {
    paths: DataPaths,
    created_ms: i64,
    /// The zxid from which the log starts while there is no snapshot.
    origin: Zxid,
    snapshots: SnapshotRetention,
    pub history: HistoryLimits,
    /// The zxid of the state that the server last loaded or wrote. Any newer snapshot failed to
    /// load, even if it looks complete.
    trusted: Option<Zxid>,
    inventory: FileInventory,
    /// The largest total size that the snapshots, segments and spares have had.
    peak_bytes: u64,
    /// How much the running snapshot may still grow before spares have to give way.
    snapshot_headroom_bytes: u64,
    /// The size that the latest snapshot reached, even if it then failed.
    attempted_bytes: u64,
    /// The weight of the server's tree, which a snapshot rarely exceeds.
    pub tree_bytes: u64,
}

/// The assumption that a purge makes about free disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FreeSpaceAssumption {
    /// The free space that the filesystems report is accurate.
    Reported,
    /// A write ran out of space, possibly because of a quota that the filesystem does not report.
    Exhausted,
}

/// A summary of the data directory after a purge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgeOutcome {
    /// The resulting limits for the log.
    pub log: LogSpaceAllowance,
    /// The time of the oldest state, in milliseconds since the Unix epoch.
    pub begins_ms: Option<i64>,
    /// Whether a base or snapshot was discarded early to free space.
    pub is_shortened: bool,
    /// The zxid of the newest snapshot.
    pub newest: Zxid,
    /// The size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// The free space that the snapshot volume reports.
    pub snapshot_free_bytes: u64,
    /// The amount of log growth after which a snapshot is needed to free space, or `None` if
    /// purging is disabled.
    pub snapshot_interval_bytes: Option<u64>,
    /// The total size of the full segments written since the newest snapshot.
    pub releasable_bytes: u64,
    /// Whether the log needs a snapshot to get more of the [rationed
    /// space](SpaceBudget::rationed_bytes).
    pub needs_ration: bool,
    /// Whether another program has removed a snapshot or segment that recovery would need.
    pub is_incomplete: bool,
    /// If space is short or bound to run out, a message that lists the files and settings that
    /// prevent a purge from freeing more.
    pub obstacles: Option<String>,
}

impl PurgeOutcome {
    /// Returns whether the log since the newest snapshot exceeds its share of the volume.
    pub fn has_excess_log(&self) -> bool {
        self.needs_ration
            || self.snapshot_interval_bytes.is_some_and(|interval| self.releasable_bytes > interval)
    }
}

impl RetentionPolicy {
    pub fn new(
        dir: &DataDir,
        snapshots: SnapshotRetention,
        history: HistoryLimits,
    ) -> RetentionPolicy {
        RetentionPolicy {
            paths: dir.paths().clone(),
            created_ms: dir.identity().created_ms,
            origin: dir.identity().imported_zxid.unwrap_or(Zxid::ZERO),
            snapshots,
            history,
            trusted: None,
            inventory: FileInventory::default(),
            peak_bytes: 0,
            snapshot_headroom_bytes: 0,
            attempted_bytes: 0,
            tree_bytes: 0,
        }
    }

    /// Returns whether purging is turned on.
    pub fn purges(&self) -> bool {
        self.snapshots != SnapshotRetention::All
    }

    /// Records that the server has loaded or written `state`, which protects it until there is a
    /// newer one.
    pub fn trust(&mut self, state: Zxid) {
        self.trusted = Some(state);
        self.inventory = FileInventory::default();
    }

    /// Removes the snapshots that neither recovery nor the history needs, and any that exceed the
    /// space budget.
    ///
    /// # Errors
    /// Fails if a directory cannot be read or synced, or if a file cannot be removed.
    pub fn purge(&mut self, free_space: FreeSpaceAssumption, now_ms: i64) -> Result<PurgeOutcome> {
        self.measure_files()?;
        let mut outcome = self.purge_within(self.budget(free_space), free_space, now_ms)?;
        // The log also requests a purge of an exhausted disk when it has stopped at a reserve, so
        // the reserves depend on the reported space.
        let reported = self.budget(FreeSpaceAssumption::Reported);
        if free_space == FreeSpaceAssumption::Exhausted && reported.protects_last_snapshot() {
            outcome.log.stops_at_reserve = true;
            outcome.log.snapshot_reserve_bytes = reported.snapshot_reserve_bytes();
        }
        outcome.snapshot_free_bytes =
            reported.data_volume.unwrap_or(reported.log_volume).free_bytes;
        outcome.log.rationed_bytes = reported.rationed_bytes();
        outcome.needs_ration = reported.is_rationing() && self.has_segment_after(outcome.newest);
        Ok(outcome)
    }

    /// Returns whether the log has begun a segment since the snapshot at `base`. The inventory
    /// cannot tell, because the first write to a segment changes no file name or size.
    fn has_segment_after(&self, base: Zxid) -> bool {
        let newest = ListedSegment::newest_used(&self.paths.logs).ok().flatten();
        newest.is_some_and(|segment| segment.after() >= Some(base))
    }

    fn purge_within(
        &self,
        budget: SpaceBudget,
        free_space: FreeSpaceAssumption,
        now_ms: i64,
    ) -> Result<PurgeOutcome> {
        let (wanted, history_count, required_from) = self.wanted_states(&budget, now_ms);
        let is_exhausted = free_space == FreeSpaceAssumption::Exhausted;
        // Removing the spares may be enough. If it is not, the next failure finds them gone.
        let drops_history = is_exhausted && self.inventory.spare_count() <= 1;
        let mut first = if drops_history { history_count } else { 0 };
        while first < required_from {
            let history = &wanted[first.min(history_count)..history_count];
            let margin = budget.history_margin(replay_bases::bytes(history));
            if budget.slack(self.usage(&wanted[first..]), margin).is_some() {
                break;
            }
            first += 1;
        }

        let kept = &wanted[first..];
        let history = &wanted[first.min(history_count)..history_count];
        let through = kept.first().map_or(Zxid::ZERO, |oldest| oldest.zxid);
        if let Some(needed) = kept.get(history.len()) {
            self.remove(through, |zxid| {
                zxid < needed.zxid && history.iter().all(|base| base.zxid != zxid)
            })?;
        }

        let current = &self.inventory.current;
        let newest = current.states.last().map_or(self.origin, |state| state.zxid);
        let is_short = budget.slack(self.usage(kept), SpaceMargin::Reserve).is_none();
        let purges = self.purges();
        if purges
            && let Err(error) =
                discarded_tail::remove_expired(&self.paths.logs, self.history.age_ms, now_ms)
        {
            // This must not keep the log from being purged. The next purge tries again.
            log::debug!("disk: tail_not_removed error=\"{error}\"");
        }
        let obstacles = if is_short {
            self.obstacles()
        } else {
            budget.is_retention_unreachable().then(|| UNREACHABLE_RETENTION.to_owned())
        };
        // With any other retention, one snapshot does not release the log.
        let competes_with_log =
            self.snapshots == SnapshotRetention::Default && budget.data_volume.is_none();
        Ok(PurgeOutcome {
            log: LogSpaceAllowance {
                through,
                has_surplus: !is_exhausted && first < required_from,
                spare_bytes: spare_bytes(&budget, self.usage(kept), free_space),
                segment_bytes_max: budget.segment_bytes(),
                snapshot_reserve_bytes: budget.snapshot_reserve_bytes(),
                stops_at_reserve: (!purges && current.states.len() <= 1)
                    || budget.protects_last_snapshot(),
                next_snapshot: competes_with_log.then(|| self.next_snapshot_size(&budget)),
                rationed_bytes: 0,
                newest_snapshot: newest,
            },
            begins_ms: kept.first().map(|oldest| oldest.time_ms),
            is_shortened: first > 0,
            newest,
            snapshot_bytes: budget.snapshot_bytes,
            snapshot_free_bytes: 0,
            snapshot_interval_bytes: purges.then(|| budget.snapshot_interval_bytes()),
            releasable_bytes: current.releasable_bytes(newest),
            needs_ration: false,
            is_incomplete: Some(newest) < self.trusted || current.lacks_log_above(newest),
            obstacles,
        })
    }

    fn next_snapshot_size(&self, budget: &SpaceBudget) -> SnapshotSize {
        let min_bytes = budget.snapshot_bytes.max(self.attempted_bytes);
        SnapshotSize { min_bytes, max_bytes: min_bytes.max(self.tree_bytes) + GROWTH_BYTES }
    }

    /// Returns the space that an additional snapshot could use if all optional files were purged.
    ///
    /// # Errors
    /// Fails if a directory cannot be read.
    pub fn obtainable_bytes(&mut self) -> Result<u64> {
        self.measure_files()?;
        let budget = self.budget(FreeSpaceAssumption::Reported);
        // The time affects only the history, which is optional.
        let (wanted, _, required_from) = self.wanted_states(&budget, i64::MAX);
        Ok(budget.free_snapshot_bytes(self.usage(&wanted[required_from..])))
    }

    /// Returns the [rationed space](SpaceBudget::rationed_bytes).
    pub fn rationed_bytes(&self) -> u64 {
        self.budget(FreeSpaceAssumption::Reported).rationed_bytes()
    }

    /// Determines how large a new snapshot may become before spares have to give way.
    pub fn begin_snapshot(&mut self) {
        // The purge reports a directory that cannot be read.
        let below_peak_bytes = self.measure_files().map_or(0, |bytes| self.peak_bytes - bytes);
        let budget = self.budget(FreeSpaceAssumption::Reported);
        self.snapshot_headroom_bytes = budget.snapshot_headroom_bytes(below_peak_bytes);
        self.attempted_bytes = 0;
    }

    /// Removes the spares that have to give way before the running snapshot grows by `bytes`.
    pub fn make_space_for_snapshot(&mut self, bytes: u64) {
        self.attempted_bytes += bytes;
        if bytes > self.snapshot_headroom_bytes {
            let missing_bytes = bytes - self.snapshot_headroom_bytes;
            // The snapshot may fit anyway, and the log reports a spare that cannot be removed.
            let freed_bytes = shed_spares(&self.paths.logs, missing_bytes).unwrap_or(0);
            self.snapshot_headroom_bytes =
                freed_bytes.checked_sub(missing_bytes).unwrap_or(SPARE_CHECK_BYTES);
        } else {
            self.snapshot_headroom_bytes -= bytes;
        }
    }

    /// Updates the inventory and the peak, and returns the total size of the files.
    fn measure_files(&mut self) -> Result<u64> {
        self.inventory.refresh(&self.paths)?;
        let bytes = self.inventory.used.snapshot_bytes + self.inventory.used.log_bytes;
        self.peak_bytes = self.peak_bytes.max(bytes);
        Ok(bytes)
    }

    fn budget(&self, free_space: FreeSpaceAssumption) -> SpaceBudget {
        let volumes = StorageVolumes::measure(&self.paths);
        let assumed = |volume: VolumeSpace| match free_space {
            FreeSpaceAssumption::Reported => volume,
            FreeSpaceAssumption::Exhausted => VolumeSpace { free_bytes: 0, ..volume },
        };
        SpaceBudget {
            log_volume: assumed(volumes.log),
            data_volume: volumes.data.map(assumed),
            used: self.inventory.used,
            snapshot_bytes: self
                .inventory
                .current
                .states
                .last()
                .map_or(0, |newest| newest.file_bytes),
            snapshot_count: self.inventory.current.states.len(),
            snapshots_required: match self.snapshots {
                SnapshotRetention::Configured(count) => Some(count),
                SnapshotRetention::Default | SnapshotRetention::All => None,
            },
        }
    }

    /// Returns the states to keep if space allows, oldest first. Also returns how many of them are
    /// needed only for the history, and the index of the first state that must be kept regardless
    /// of space.
    fn wanted_states(&self, budget: &SpaceBudget, now_ms: i64) -> (Vec<ReplayBase>, usize, usize) {
        let inventory = &self.inventory;
        let mut states =
            Vec::from_iter(inventory.chains().flat_map(|chain| chain.states.iter().copied()));
        let mut current_count = inventory.current.states.len();
        let began = inventory.chains().find_map(|chain| chain.log.base_zxid());
        if began.map_or(states.is_empty(), |began| began == Zxid::ZERO) {
            states.insert(0, ReplayBase { time_ms: self.created_ms, ..ReplayBase::default() });
            current_count += usize::from(inventory.past.is_empty());
        }

        let (wanted_count, required_count) = match self.snapshots {
            _ if current_count == 0 => return (states, 0, 0),
            SnapshotRetention::All => return (states, 0, 0),
            SnapshotRetention::Default => (KEEP_MIN, 1),
            SnapshotRetention::Configured(count) => (count, count),
        };
        let is_trusted =
            |state: &ReplayBase| self.trusted.is_none_or(|trusted| state.zxid <= trusted);
        let Some(trusted) = states.iter().rposition(is_trusted) else { return (Vec::new(), 0, 0) };
        let newest_from = |count: usize| trusted.min(states.len() - count.min(current_count));
        let surplus_count = newest_from(required_count) - newest_from(wanted_count);
        let for_recovery = states.split_off(newest_from(wanted_count));
        let needed = for_recovery[0];

        let needed_bytes = inventory.log_bytes_above(needed.zxid);
        for state in &mut states {
            state.log_bytes = inventory.log_bytes_above(state.zxid).saturating_sub(needed_bytes);
        }
        // On a small volume the bases are closer together, so that the history can shrink in steps.
        let bytes_max = self.history.bytes_max.min(budget.log_volume.size_bytes);
        let limits = HistoryLimits { bytes_max, ..self.history };
        let mut wanted = replay_bases::choose(&states, needed.time_ms, limits, now_ms);
        let history_count = wanted.len();
        wanted.extend(for_recovery);
        (wanted, history_count, history_count + surplus_count)
    }

    fn usage(&self, kept: &[ReplayBase]) -> DiskUsage {
        DiskUsage {
            snapshot_bytes: kept.iter().map(|state| state.file_bytes).sum(),
            log_bytes: self
                .inventory
                .log_bytes_above(kept.first().map_or(Zxid::ZERO, |oldest| oldest.zxid)),
        }
    }

    /// Removes obsolete snapshots and past segments. The allocator removes the segments of the
    /// current log.
    ///
    /// Snapshots are durably removed first, because a snapshot must not outlive the log that
    /// follows it.
    fn remove(&self, through: Zxid, should_remove: impl Fn(Zxid) -> bool) -> Result<()> {
        for (zxid, path) in self.inventory.chains().flat_map(|chain| &chain.snapshots) {
            if should_remove(*zxid) {
                remove(path)?;
            }
        }
        for segment in self.inventory.past.iter().flat_map(|chain| chain.split_at(through).0) {
            remove(&segment.path)?;
        }
        Ok(())
    }

    fn obstacles(&self) -> Option<String> {
        let DataPaths { data, logs, zookeeper_data, zookeeper_logs, .. } = &self.paths;
        let entries = [data, logs].into_iter().flat_map(fs::read_dir).flatten().flatten();
        let set_aside = entries.filter(|entry| {
            SET_ASIDE_PREFIXES
                .iter()
                .any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix))
        });
        let mut paths: BTreeSet<_> = set_aside.map(|entry| entry.path()).collect();
        if !self.inventory.current.states.is_empty() {
            paths.extend([zookeeper_data.clone(), zookeeper_logs.clone()]);
        }

        let mut obstacles = Vec::new();
        for path in paths {
            let mib =
                (dir_bytes(&path) + path.metadata().map_or(0, |metadata| metadata.len())) >> 20;
            if mib > 0 {
                obstacles.push(format!("{path:?} takes up {mib} MiB until you remove it"));
            }
        }
        obstacles.extend(match self.snapshots {
            SnapshotRetention::Default => None,
            SnapshotRetention::Configured(count) => Some(format!(
                "autopurge.snapRetainCount keeps {count} snapshots and their transaction logs"
            )),
            SnapshotRetention::All => Some("autopurge.purgeInterval=0 keeps all files".to_owned()),
        });
        (!obstacles.is_empty()).then(|| format!("disk space is low: {}", obstacles.join("; ")))
    }
}

/// Returns the maximum total size of the spares.
///
/// A purge releases a part of the log at once, and the log needs as much again before the next
/// purge. The spares may therefore be as large as the retained log, and shrink when it does.
fn spare_bytes(budget: &SpaceBudget, kept: DiskUsage, free_space: FreeSpaceAssumption) -> u64 {
    let slack = |margin| budget.slack(kept, margin).unwrap_or(0);
    let one_spare = budget.segment_bytes().min(slack(SpaceMargin::Reserve));
    match free_space {
        FreeSpaceAssumption::Reported => {
            kept.log_bytes.min(slack(SpaceMargin::Generous)).max(one_spare)
        }
        FreeSpaceAssumption::Exhausted => one_spare,
    }
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::SnapshotFile;
    use super::*;
    use crate::disk::directory::layout::{list_snapshots, list_spares, snapshot_path, spare_path};

    /// Writes a snapshot whose modification time, in seconds, equals its zxid.
    fn write_snapshot(dir: &DataDir, zxid: i64) {
        let mut file = SnapshotFile::create(dir.data(), Zxid(zxid), 1).unwrap();
        file.write_piece(b"state").unwrap();
        file.finish().unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(zxid as u64);
        fs::File::open(snapshot_path(dir.data(), Zxid(zxid))).unwrap().set_modified(time).unwrap();
    }

    fn snapshot_zxids(dir: &DataDir) -> Vec<i64> {
        list_snapshots(dir.data()).unwrap().iter().map(|snapshot| snapshot.0.0).collect()
    }

    #[test]
    fn the_newest_complete_ones_stay() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        let mut retention =
            RetentionPolicy::new(&dir, SnapshotRetention::Default, HistoryLimits::default());
        let mut purge = || retention.purge(FreeSpaceAssumption::Reported, 0).unwrap().log.through;
        for zxid in 1..=6 {
            write_snapshot(&dir, zxid);
            assert_eq!(purge(), Zxid(if zxid < 3 { 1 } else { zxid - 2 }));
        }
        fs::write(snapshot_path(dir.data(), Zxid(7)), b"not a snapshot").unwrap();
        assert_eq!(purge(), Zxid(4));
        assert_eq!(snapshot_zxids(&dir), [4, 5, 6, 7]);
    }

    #[test]
    fn bases_go_with_time_and_for_room() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        let limits = HistoryLimits { age_ms: 12_000, bytes_max: 1 << 20 };
        for zxid in 1..=15 {
            write_snapshot(&dir, zxid);
        }
        for (room, now_ms, expected) in [
            (FreeSpaceAssumption::Reported, 13_000, &[1, 4, 7, 10, 13, 14, 15][..]),
            (FreeSpaceAssumption::Reported, 15_999, &[1, 4, 7, 10, 13, 14, 15]),
            (FreeSpaceAssumption::Reported, 16_000, &[4, 7, 10, 13, 14, 15]),
            (FreeSpaceAssumption::Exhausted, 16_000, &[13, 14, 15]),
        ] {
            let kept = RetentionPolicy::new(&dir, SnapshotRetention::Configured(3), limits)
                .purge(room, now_ms)
                .unwrap();
            assert_eq!(snapshot_zxids(&dir), expected);
            assert_eq!(
                (kept.log.through.0, kept.begins_ms),
                (expected[0], Some(expected[0] * 1000))
            );
            assert_eq!(kept.log.has_surplus, expected.len() > 3);
            assert_eq!(kept.is_shortened, room != FreeSpaceAssumption::Reported);
        }
    }

    #[test]
    fn only_default_retention_yields_and_the_obstacles_are_named() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        for zxid in 1..=6 {
            write_snapshot(&dir, zxid);
        }
        fs::write(dir.logs().join("cut-log-1"), vec![0; 1 << 20]).unwrap();
        for (snapshots, count, obstacle) in [
            (SnapshotRetention::All, 6, "purgeInterval"),
            (SnapshotRetention::Configured(3), 3, "snapRetainCount"),
            (SnapshotRetention::Default, 1, "cut-log-1"),
        ] {
            let kept = RetentionPolicy::new(&dir, snapshots, HistoryLimits::default())
                .purge(FreeSpaceAssumption::Exhausted, 0);
            assert!(kept.unwrap().obstacles.unwrap().contains(obstacle), "{snapshots:?}");
            assert_eq!((snapshot_zxids(&dir).len(), snapshot_zxids(&dir).pop()), (count, Some(6)));
        }
    }

    #[test]
    fn zookeepers_files_are_named_as_an_obstacle_only_once_a_snapshot_replaces_them() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        fs::create_dir(&dir.paths().zookeeper_data).unwrap();
        fs::write(dir.paths().zookeeper_data.join("log.1"), vec![0; 1 << 20]).unwrap();
        let mut retention =
            RetentionPolicy::new(&dir, SnapshotRetention::Default, HistoryLimits::default());
        let mut obstacles =
            || retention.purge(FreeSpaceAssumption::Exhausted, 0).unwrap().obstacles;
        assert_eq!(obstacles(), None);
        write_snapshot(&dir, 1);
        assert!(obstacles().unwrap().contains("version-2\" takes up 1 MiB"));
    }

    #[test]
    fn the_loaded_snapshot_stays_however_many_newer_ones_look_complete() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        for zxid in 1..=6 {
            write_snapshot(&dir, zxid);
        }
        let mut retention =
            RetentionPolicy::new(&dir, SnapshotRetention::Configured(3), HistoryLimits::default());
        for (loaded, through) in [(0, 0), (2, 2), (6, 4)] {
            retention.trust(Zxid(loaded));
            assert_eq!(
                retention.purge(FreeSpaceAssumption::Exhausted, 0).unwrap().log.through,
                Zxid(through)
            );
            assert_eq!(snapshot_zxids(&dir)[0], through.max(1));
        }
    }

    #[test]
    fn a_tail_expires_with_the_history_but_is_kept_for_at_least_a_day() {
        const HOUR_MS: i64 = 3_600_000;
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        let tail = dir.logs().join("tail-0000000100000005");
        for (snapshots, history_hours, age_hours, is_kept) in [
            (SnapshotRetention::Default, 0, 23, true),
            (SnapshotRetention::Default, 0, 25, false),
            (SnapshotRetention::Default, 48, 47, true),
            (SnapshotRetention::Default, 48, 49, false),
            (SnapshotRetention::All, 48, 49, true),
        ] {
            fs::File::create(&tail).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
            let limits = HistoryLimits { age_ms: history_hours * HOUR_MS, bytes_max: 1 << 20 };
            let mut retention = RetentionPolicy::new(&dir, snapshots, limits);
            retention.purge(FreeSpaceAssumption::Reported, age_hours * HOUR_MS).unwrap();
            assert_eq!(tail.exists(), is_kept, "{snapshots:?} {history_hours} {age_hours}");
        }
    }

    /// Purges as if the files were on a 1 GiB volume, with this free space and snapshot size.
    fn purge_on_volume(
        retention: &mut RetentionPolicy,
        free_mib: u64,
        snapshot_mib: u64,
    ) -> PurgeOutcome {
        retention.inventory.refresh(&retention.paths).unwrap();
        let budget = SpaceBudget {
            log_volume: VolumeSpace { free_bytes: free_mib << 20, size_bytes: 1 << 30 },
            snapshot_bytes: snapshot_mib << 20,
            ..retention.budget(FreeSpaceAssumption::Reported)
        };
        retention.purge_within(budget, FreeSpaceAssumption::Reported, 0).unwrap()
    }

    #[test]
    fn snapshots_are_not_hurried_unless_they_can_free_space() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        for zxid in 1..=3 {
            write_snapshot(&dir, zxid);
        }
        let purge = |count, free_mib| {
            let snapshots = SnapshotRetention::Configured(count);
            let mut retention = RetentionPolicy::new(&dir, snapshots, HistoryLimits::default());
            purge_on_volume(&mut retention, free_mib, 10)
        };
        let too_many = purge(60, 512);
        assert!(too_many.snapshot_interval_bytes > Some(200 << 20));
        assert_eq!(too_many.obstacles.as_deref(), Some(UNREACHABLE_RETENTION));
        assert_eq!(too_many.log.segment_bytes_max, 16 << 20);
        assert!(too_many.log.stops_at_reserve);
        assert!(!purge(60, 8).log.stops_at_reserve, "there is no reserve left to protect");
        assert!(purge(40, 512).snapshot_interval_bytes.unwrap() < 2 << 20);
        // Once all retained snapshots exist, each new one replaces the oldest.
        assert!(!purge(3, 20).log.stops_at_reserve);
    }

    #[test]
    fn only_a_history_that_matters_is_discarded_for_other_programs() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        let mut base = SnapshotFile::create(dir.data(), Zxid(1), 1).unwrap();
        base.write_piece(&vec![0; 4 << 20]).unwrap();
        base.finish().unwrap();
        for zxid in 2..=4 {
            write_snapshot(&dir, zxid);
        }
        let limits = HistoryLimits { age_ms: 12_000, bytes_max: 1 << 30 };
        let mut retention = RetentionPolicy::new(&dir, SnapshotRetention::Default, limits);
        for (free_mib, expected) in [(90, &[1, 2, 3, 4][..]), (20, &[2, 3, 4])] {
            purge_on_volume(&mut retention, free_mib, 0);
            assert_eq!(snapshot_zxids(&dir), expected);
        }
    }

    /// Creates sparse spares of 16 MiB each.
    fn create_spares(dir: &DataDir, count: u64) {
        for serial in 1..=count {
            fs::File::create(spare_path(dir.logs(), serial)).unwrap().set_len(16 << 20).unwrap();
        }
    }

    #[test]
    fn spares_are_limited_by_the_retained_log_and_by_the_free_space() {
        use FreeSpaceAssumption::{Exhausted, Reported};
        let volume = |free: u64| VolumeSpace { free_bytes: free << 20, size_bytes: 10_000 << 20 };
        let kept = DiskUsage { snapshot_bytes: 0, log_bytes: 2000 << 20 };
        for data_volume in [None, Some(volume(10_000))] {
            for (free_mib, free_space, expected_mib) in [
                (6000, Reported, 2000),
                (500, Reported, 500),
                (0, Reported, 64),
                (6000, Exhausted, 64),
            ] {
                let budget = SpaceBudget {
                    log_volume: volume(free_mib),
                    data_volume,
                    used: DiskUsage { snapshot_bytes: 0, log_bytes: 3000 << 20 },
                    snapshot_bytes: 0,
                    snapshots_required: None,
                    snapshot_count: 3,
                };
                assert_eq!(spare_bytes(&budget, kept, free_space), expected_mib << 20);
            }
        }
    }

    #[test]
    fn spares_give_way_before_the_history_when_a_write_does_not_fit() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        for zxid in 1..=4 {
            write_snapshot(&dir, zxid);
        }
        create_spares(&dir, 8);
        let limits = HistoryLimits { age_ms: 12_000, bytes_max: 1 << 30 };
        let mut retention = RetentionPolicy::new(&dir, SnapshotRetention::Configured(3), limits);
        let outcome = retention.purge(FreeSpaceAssumption::Exhausted, 0).unwrap();
        assert_eq!(snapshot_zxids(&dir), [1, 2, 3, 4]);
        assert!(outcome.log.spare_bytes <= 16 << 20);

        shed_spares(dir.logs(), u64::MAX).unwrap();
        retention.purge(FreeSpaceAssumption::Exhausted, 0).unwrap();
        assert_eq!(snapshot_zxids(&dir), [2, 3, 4]);
    }

    #[test]
    fn a_snapshot_removes_spares_instead_of_raising_the_peak_usage() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        create_spares(&dir, 6);
        let mut retention =
            RetentionPolicy::new(&dir, SnapshotRetention::Default, HistoryLimits::default());
        retention.purge(FreeSpaceAssumption::Reported, 0).unwrap();
        fs::remove_file(spare_path(dir.logs(), 6)).unwrap();

        retention.begin_snapshot();
        for (bytes, spares) in [(16 << 20, 5), (1, 4), ((16 << 20) - 1, 4), (17 << 20, 2)] {
            retention.make_space_for_snapshot(bytes);
            assert_eq!(list_spares(dir.logs()).unwrap().len(), spares, "after {bytes} bytes");
        }
        retention.make_space_for_snapshot(1 << 30);
        assert_eq!(list_spares(dir.logs()).unwrap(), [spare_path(dir.logs(), 1)]);
    }
}
