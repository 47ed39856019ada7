//! Describes how much space the log may use, and how much of it a snapshot would release.

use zk_wire::Zxid;

use super::segment::{SEGMENT_BYTES_MAX, SegmentInfo};

/// The range in which the size of a future snapshot is expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotSize {
    pub min_bytes: u64,
    pub max_bytes: u64,
}

impl SnapshotSize {
    /// Returns whether the snapshot may fit only without a new segment, and is smaller than the log
    /// that it would release.
    pub(super) fn is_displaced(self, segment_bytes: u64, log_bytes: u64, free_bytes: u64) -> bool {
        log_bytes > self.max_bytes
            && (self.min_bytes..self.max_bytes + segment_bytes).contains(&free_bytes)
    }
}

/// The limits that the space budget imposes on the log after a purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSpaceAllowance {
    /// Segments that contain no transaction after this zxid may be released.
    pub through: Zxid,
    /// Whether another purge could free space. If so, the disk is not reported as full yet.
    pub has_surplus: bool,
    /// The maximum total size of the obsolete segments that are kept for reuse.
    pub spare_bytes: u64,
    pub segment_bytes_max: u64,
    /// The space that new segments must leave free for an upcoming snapshot.
    pub snapshot_reserve_bytes: u64,
    /// Whether to report a full disk rather than use the snapshot reserve. This is set if the
    /// settings prevent purging, and correcting them may free nothing without a new snapshot.
    pub stops_at_reserve: bool,
    /// The next snapshot's size, if it needs space on the log's volume and would release the log.
    pub next_snapshot: Option<SnapshotSize>,
    /// The space that the log may use only at the rate of one small segment for each snapshot.
    pub rationed_bytes: u64,
    pub newest_snapshot: Zxid,
}

impl Default for LogSpaceAllowance {
    fn default() -> LogSpaceAllowance {
        LogSpaceAllowance {
            through: Zxid::ZERO,
            has_surplus: false,
            spare_bytes: 2 * SEGMENT_BYTES_MAX,
            segment_bytes_max: SEGMENT_BYTES_MAX,
            snapshot_reserve_bytes: 0,
            stops_at_reserve: false,
            next_snapshot: None,
            rationed_bytes: 0,
            newest_snapshot: Zxid::ZERO,
        }
    }
}

/// Returns the index of the segment in which the transactions after `zxid` begin.
pub(super) fn segment_after(segments: &[SegmentInfo], zxid: Zxid) -> usize {
    let is_before = |segment: &SegmentInfo| segment.after.is_some_and(|after| after <= zxid);
    segments.iter().rposition(is_before).unwrap_or(0)
}

/// Returns the size of the log since `snapshot`, or 0 if another snapshot could release none of it.
pub(super) fn unsaved_bytes(segments: &[SegmentInfo], snapshot: Zxid) -> u64 {
    match &segments[segment_after(segments, snapshot)..] {
        [_current] => 0,
        unsaved => unsaved.iter().map(|segment| segment.size).sum(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn space_is_kept_only_for_a_snapshot_that_may_fit_and_frees_more_than_it_takes() {
        let snapshot = SnapshotSize { min_bytes: 20, max_bytes: 30 };
        for (log_bytes, free_bytes, expected) in
            [(31, 19, false), (31, 20, true), (31, 34, true), (31, 35, false), (30, 25, false)]
        {
            let is_displaced = snapshot.is_displaced(5, log_bytes, free_bytes);
            assert_eq!(is_displaced, expected, "{log_bytes} {free_bytes}");
        }
    }

    #[test]
    fn the_current_segment_alone_is_no_reason_to_keep_space_for_a_snapshot() {
        let segments = [(0, 1), (10, 2), (20, 4)].map(|(after, size)| SegmentInfo {
            serial: size,
            after: Some(Zxid(after)),
            size,
            path: PathBuf::new(),
        });
        for (snapshot, expected) in [(0, 7), (9, 7), (10, 6), (19, 6), (20, 0), (25, 0)] {
            assert_eq!(unsaved_bytes(&segments, Zxid(snapshot)), expected, "{snapshot}");
        }
    }
}
