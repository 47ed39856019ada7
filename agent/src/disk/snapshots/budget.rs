//! Divides the available disk space among the log, snapshots and the history. This module performs
//! no I/O.
//!
//! The *capacity* of a volume is its free space plus the server's own snapshots and segments. The
//! segment size and the amount of log between snapshots are fractions of the capacity. A *reserve*
//! is kept free for the next snapshot, because old segments cannot be released without one.

use crate::disk::log::segment::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};

/// The number of snapshots to keep if space allows, so that an unreadable snapshot has a fallback.
pub const KEEP_MIN: usize = 3;
/// The minimum number of segments that should fit in the log's share of the capacity.
const SEGMENTS_MIN: u64 = 16;
/// The number of segments included in the reserve, so that the log can grow while a snapshot is
/// written.
const SEGMENTS_RESERVED: u64 = 2;
/// The history leaves `1 / FREE_PART_MIN` of a volume free for other programs, up to
/// `FREE_BYTES_MIN`.
const FREE_PART_MIN: u64 = 10;
const FREE_BYTES_MIN: u64 = 10 << 30;
/// The maximum ratio of snapshot bytes to log bytes written, when snapshots are taken to free
/// space.
const AMPLIFICATION_MAX: u64 = 8;
/// A history of up to `1 / SMALL_HISTORY_PART` of the available space is not discarded for other
/// programs. That is about two segments, one of which would be kept as a spare anyway.
const SMALL_HISTORY_PART: u64 = SEGMENTS_MIN / 2;
/// No space is rationed if that would take more than `1 / RATIONED_PART_MAX` of the log's volume,
/// because ordinary writes would then be refused on a volume that has space for them.
const RATIONED_PART_MAX: u64 = 8;

#[derive(Clone, Copy, Debug)]
pub struct VolumeSpace {
    pub free_bytes: u64,
    pub size_bytes: u64,
}

/// The disk space used by a set of snapshots and segments.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskUsage {
    pub snapshot_bytes: u64,
    pub log_bytes: u64,
}

/// The amount of disk space that must stay free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpaceMargin {
    /// Only the reserve. Surplus snapshots are removed to maintain this margin.
    Reserve,
    /// The reserve or the share for other programs, whichever is larger. Spares and a large history
    /// are removed to maintain this margin.
    Generous,
}

/// The measurements from which the size limits for the log and the history are derived.
#[derive(Clone, Copy, Debug)]
pub struct SpaceBudget {
    pub log_volume: VolumeSpace,
    /// The snapshot volume, or `None` if the snapshots are on the log's volume.
    pub data_volume: Option<VolumeSpace>,
    /// The size of all existing snapshots and segments, including spares and unfinished files.
    pub used: DiskUsage,
    /// The size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// The number of snapshots to keep, if the operator has configured it.
    pub snapshots_required: Option<usize>,
    /// The number of complete snapshots that exist.
    pub snapshot_count: usize,
}

impl SpaceBudget {
    /// Returns `bytes` if the log and the snapshots are on the same volume, and 0 otherwise.
    fn if_shared(&self, bytes: u64) -> u64 {
        if self.data_volume.is_some() { 0 } else { bytes }
    }

    fn log_capacity(&self) -> u64 {
        let own_bytes = self.used.log_bytes + self.if_shared(self.used.snapshot_bytes);
        self.log_volume.free_bytes.saturating_add(own_bytes)
    }

    fn snapshot_capacity(&self) -> u64 {
        match self.data_volume {
            Some(volume) => volume.free_bytes.saturating_add(self.used.snapshot_bytes),
            None => self.log_capacity(),
        }
    }

    /// Returns whether the volume would fill up before the configured number of snapshots exists.
    /// No snapshot can free any space in that case, however early it is taken.
    pub fn is_retention_unreachable(&self) -> bool {
        let Some(required) = self.snapshots_required else { return false };
        // On average, the schedule takes a snapshot after three quarters of the interval.
        let log_bytes = self.if_shared(self.interval_bytes_min() / 4 * 3);
        let retained_bytes = (self.snapshot_bytes + log_bytes).saturating_mul(required as u64);
        self.snapshot_count < required
            && retained_bytes.saturating_add(self.snapshot_bytes) > self.snapshot_capacity()
    }

    /// Returns whether the log must leave space for the snapshot that the server will need once an
    /// unreachable retention has been corrected.
    pub fn protects_last_snapshot(&self) -> bool {
        self.is_retention_unreachable()
            && self.log_volume.free_bytes >= self.snapshot_reserve_bytes()
    }

    /// Returns the space that the log may use only at one small segment for each snapshot.
    ///
    /// A configured retention releases the log only after that many more snapshots. Each of them
    /// needs a new transaction, which a log without any space could never accept.
    pub fn rationed_bytes(&self) -> u64 {
        // On a shared volume, such snapshots would take the space that protects the last one.
        if self.data_volume.is_none() && self.is_retention_unreachable() {
            return 0;
        }
        // The second half is for transactions that do not fit in the smallest segment.
        let bytes = 2 * self.snapshots_required.unwrap_or(0) as u64 * SEGMENT_BYTES_MIN;
        if bytes <= self.log_volume.size_bytes / RATIONED_PART_MAX { bytes } else { 0 }
    }

    /// Returns whether the next segment would take some of the [rationed
    /// space](Self::rationed_bytes).
    pub fn is_rationing(&self) -> bool {
        let rationed_bytes = self.rationed_bytes();
        rationed_bytes > 0 && self.log_volume.free_bytes < rationed_bytes + self.segment_bytes()
    }

    /// Returns the capacity left for the log after subtracting the required snapshots and one
    /// snapshot in progress.
    fn log_share(&self) -> u64 {
        let retained = if self.is_retention_unreachable() {
            self.snapshot_count
        } else {
            self.snapshots_required.unwrap_or(1)
        };
        let snapshots = retained as u64 + 1;
        let snapshots_bytes = self.snapshot_bytes.saturating_mul(snapshots);
        self.log_capacity().saturating_sub(self.if_shared(snapshots_bytes))
    }

    /// Returns the maximum size of a new segment. It is a power of two, so that spares stay
    /// reusable when the free space changes slightly.
    pub fn segment_bytes(&self) -> u64 {
        1 << (self.log_share() / SEGMENTS_MIN).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX).ilog2()
    }

    /// Returns the amount of log growth after which a snapshot is due. At this interval, the
    /// segments for all retained snapshots use at most half of the log's share.
    pub fn snapshot_interval_bytes(&self) -> u64 {
        // A separate log volume must still have space for all intervals once the snapshots fit.
        let intervals = if self.data_volume.is_none() && self.is_retention_unreachable() {
            // A rare snapshot is still needed to notice that the tree has shrunk enough to fit.
            1
        } else {
            self.snapshots_required.unwrap_or(KEEP_MIN) as u64 + 1
        };
        (self.log_share() / (2 * intervals)).max(self.interval_bytes_min())
    }

    fn interval_bytes_min(&self) -> u64 {
        SEGMENT_BYTES_MIN.max(self.if_shared(self.snapshot_bytes) / AMPLIFICATION_MAX)
    }

    /// Estimates the size of the next snapshot, allowing for growth of the tree.
    fn next_snapshot_bytes(&self) -> u64 {
        let growth_max = self.snapshot_bytes.max(SEGMENT_BYTES_MAX);
        let growth = match self.data_volume {
            None if !self.is_retention_unreachable() => {
                self.snapshot_interval_bytes().min(growth_max)
            }
            _ => self.snapshot_bytes / 2,
        };
        self.snapshot_bytes + growth
    }

    /// Returns the space that new segments must leave free for an upcoming snapshot.
    pub fn snapshot_reserve_bytes(&self) -> u64 {
        self.if_shared(self.next_snapshot_bytes())
    }

    /// Returns how large a snapshot may become before spares have to give way to it, if the
    /// server's files are `below_peak_bytes` smaller than they have been.
    pub fn snapshot_headroom_bytes(&self, below_peak_bytes: u64) -> u64 {
        if self.data_volume.is_some() {
            return u64::MAX;
        }
        let reserved_bytes = SEGMENTS_RESERVED * self.segment_bytes();
        below_peak_bytes.min(self.log_volume.free_bytes.saturating_sub(reserved_bytes))
    }

    /// Returns the free space that the snapshot volume would have if only `kept` were retained.
    pub fn free_snapshot_bytes(&self, kept: DiskUsage) -> u64 {
        let kept_bytes = kept.snapshot_bytes + self.if_shared(kept.log_bytes);
        self.snapshot_capacity().saturating_sub(kept_bytes)
    }

    /// Returns the margin that must stay free for a history of this size to be kept.
    pub fn history_margin(&self, history_bytes: u64) -> SpaceMargin {
        let available = self.log_share().min(self.snapshot_capacity());
        if history_bytes <= available / SMALL_HISTORY_PART {
            SpaceMargin::Reserve
        } else {
            SpaceMargin::Generous
        }
    }

    /// Returns the space beyond `margin` that the log's volume would have if only `kept` were
    /// retained. Returns `None` if either volume would fall short of the margin.
    pub fn slack(&self, kept: DiskUsage, margin: SpaceMargin) -> Option<u64> {
        let free_min = |volume: VolumeSpace, reserve: u64| match margin {
            SpaceMargin::Reserve => reserve,
            SpaceMargin::Generous => {
                reserve.max(FREE_BYTES_MIN.min(volume.size_bytes / FREE_PART_MIN))
            }
        };
        if let Some(volume) = self.data_volume {
            self.snapshot_capacity()
                .checked_sub(kept.snapshot_bytes + free_min(volume, self.next_snapshot_bytes()))?;
        }
        let reserve = self.snapshot_reserve_bytes()
            + self.rationed_bytes()
            + SEGMENTS_RESERVED * self.segment_bytes();
        let kept_bytes = kept.log_bytes + self.if_shared(kept.snapshot_bytes);
        self.log_capacity().checked_sub(kept_bytes + free_min(self.log_volume, reserve))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(size_bytes: u64, snapshot_bytes: u64) -> SpaceBudget {
        SpaceBudget {
            log_volume: VolumeSpace { free_bytes: size_bytes, size_bytes },
            data_volume: None,
            used: DiskUsage::default(),
            snapshot_bytes,
            snapshots_required: None,
            snapshot_count: 1,
        }
    }

    /// Goal: on the smallest volume that the manual allows, one snapshot and its log leave the
    /// reserve free, even if large records waste half of each segment.
    #[test]
    fn four_snapshots_and_64_mib_are_enough() {
        for snapshot_bytes in (10..36).flat_map(|bits| [2 << bits, 3 << bits]) {
            let budget = budget((64 << 20) + 4 * snapshot_bytes, snapshot_bytes);
            let log_bytes = 2 * budget.snapshot_interval_bytes() + 3 * budget.segment_bytes();
            let slack = budget.slack(DiskUsage { snapshot_bytes, log_bytes }, SpaceMargin::Reserve);
            assert!(slack.is_some(), "{budget:?}");
        }
    }

    #[test]
    fn segments_suit_the_volume() {
        for (volume_mib, segment_mib) in [(8, 1), (100, 4), (256, 16), (8192, 64)] {
            assert_eq!(budget(volume_mib << 20, 0).segment_bytes(), segment_mib << 20);
        }
    }

    #[test]
    fn a_shortage_on_a_separate_data_volume_does_not_postpone_snapshots() {
        for (free_mib, is_unreachable) in [(195, true), (300, false)] {
            let budget = SpaceBudget {
                data_volume: Some(VolumeSpace {
                    free_bytes: free_mib << 20,
                    size_bytes: 300 << 20,
                }),
                snapshots_required: Some(20),
                ..budget(420 << 20, 10 << 20)
            };
            assert_eq!(budget.is_retention_unreachable(), is_unreachable);
            assert_eq!(budget.snapshot_interval_bytes(), 10 << 20);
        }
    }

    #[test]
    fn rationed_space_is_a_small_part_of_the_volume_and_of_the_reserve() {
        for (required, rationed_mib) in [(None, 0), (Some(3), 6), (Some(16), 32), (Some(100), 0)] {
            let budget = SpaceBudget {
                data_volume: Some(VolumeSpace { free_bytes: 1 << 40, size_bytes: 1 << 40 }),
                snapshots_required: required,
                ..budget(256 << 20, 1 << 20)
            };
            assert_eq!(budget.rationed_bytes(), rationed_mib << 20);
            let reserve = (rationed_mib << 20) + SEGMENTS_RESERVED * budget.segment_bytes();
            let slack = budget.slack(DiskUsage::default(), SpaceMargin::Reserve);
            assert_eq!(slack, Some((256 << 20) - reserve));
        }
    }

    #[test]
    fn a_separate_data_volume_limits_only_the_snapshots() {
        let data_volume = Some(VolumeSpace { free_bytes: 400 << 20, size_bytes: 400 << 20 });
        let budget = SpaceBudget { data_volume, ..budget(64 << 20, 100 << 20) };
        let fits = |snapshots: u64| {
            let kept = DiskUsage { snapshot_bytes: snapshots * (100 << 20), log_bytes: 32 << 20 };
            budget.slack(kept, SpaceMargin::Reserve).is_some()
        };
        assert_eq!((fits(2), fits(3), budget.log_share()), (true, false, 64 << 20));
    }

    #[test]
    fn spares_give_way_only_to_a_snapshot_on_their_own_volume() {
        let shared = budget(256 << 20, 0);
        assert_eq!(shared.snapshot_headroom_bytes(10 << 20), 10 << 20);
        // Another program has taken most of the space that the server once used.
        assert_eq!(shared.snapshot_headroom_bytes(1 << 30), 224 << 20);
        let separate = SpaceBudget { data_volume: Some(shared.log_volume), ..shared };
        assert_eq!(separate.snapshot_headroom_bytes(0), u64::MAX);
    }
}
