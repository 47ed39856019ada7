//! Measures a server's volumes, and warns if they are smaller than the manual requires.
//!
//! These are never errors, because a server with little data or few writes works with less space.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::budget::VolumeSpace;
use crate::disk::directory::layout::list_spares;
use crate::disk::directory::paths::DataPaths;
use crate::sys::file::space;

/// The smallest supported volume. On a smaller one, the transactions that a member has queued in
/// memory can take the space that its next snapshot needs.
const VOLUME_BYTES_MIN: u64 = 256 << 20;
/// A server needs this much space for its log, plus the size of `SNAPSHOTS_NEEDED` snapshots.
const LOG_BYTES_NEEDED: u64 = 64 << 20;
const SNAPSHOTS_NEEDED: u64 = 4;

/// The space on the volumes of `dataLogDir` and `dataDir`.
#[derive(Clone, Copy, Debug)]
pub struct StorageVolumes {
    pub log: VolumeSpace,
    /// The snapshot volume, or `None` if the snapshots are on the log's volume.
    pub data: Option<VolumeSpace>,
}

impl StorageVolumes {
    /// Measures the volumes. A filesystem that reports no size is treated as unlimited.
    pub fn measure(paths: &DataPaths) -> StorageVolumes {
        let volume = |dir: &Path| {
            let reported = space(dir).ok().filter(|(_, size_bytes)| *size_bytes > 0);
            let (free_bytes, size_bytes) = reported.unwrap_or((u64::MAX, u64::MAX));
            VolumeSpace { free_bytes, size_bytes }
        };
        let device = |dir: &Path| dir.metadata().ok().map(|metadata| metadata.dev());
        let is_separate = device(&paths.data) != device(&paths.logs);
        StorageVolumes { log: volume(&paths.logs), data: is_separate.then(|| volume(&paths.data)) }
    }

    /// Like [`Self::measure`], but counts the spare segments as free space.
    pub fn measure_without_spares(paths: &DataPaths) -> StorageVolumes {
        let mut volumes = StorageVolumes::measure(paths);
        for spare in list_spares(&paths.logs).unwrap_or_default() {
            let bytes = spare.metadata().map_or(0, |file| file.len());
            volumes.log.free_bytes = volumes.log.free_bytes.saturating_add(bytes);
        }
        volumes
    }

    /// Returns the volume that holds the snapshots.
    pub fn snapshots(&self) -> VolumeSpace {
        self.data.unwrap_or(self.log)
    }

    /// Returns a warning if a volume is below the supported minimum.
    pub fn size_warning(&self) -> Option<String> {
        let (setting, volume, _) =
            self.needs(0).into_iter().min_by_key(|(_, volume, _)| volume.size_bytes)?;
        (volume.size_bytes < VOLUME_BYTES_MIN).then(|| {
            format!(
                "the filesystem of {setting} has {} MiB, which is below the minimum of {} MiB; \
                 enlarge it, or the server may not recover by itself from a full disk",
                volume.size_bytes >> 20,
                VOLUME_BYTES_MIN >> 20
            )
        })
    }

    /// Returns a warning if the free space is too small for a server with snapshots of this size,
    /// given that all existing files are set aside.
    pub fn set_aside_warning(&self, snapshot_bytes: u64) -> Option<String> {
        let mut needs = self.needs(snapshot_bytes).into_iter();
        let (setting, volume, needed) =
            needs.find(|(_, volume, needed)| volume.free_bytes < *needed)?;
        Some(format!(
            "with the old files set aside, {setting} has {} MiB of disk space left, but the server \
             may need {} MiB to keep accepting writes; move the aside-TIME directory to another \
             volume, or add space",
            volume.free_bytes >> 20,
            needed.div_ceil(1 << 20)
        ))
    }

    /// Returns each volume with the name of its setting and the space that a server needs on it.
    fn needs(&self, snapshot_bytes: u64) -> Vec<(&'static str, VolumeSpace, u64)> {
        let snapshots_bytes = SNAPSHOTS_NEEDED * snapshot_bytes;
        match self.data {
            None => vec![("dataDir", self.log, snapshots_bytes + LOG_BYTES_NEEDED)],
            Some(data) => {
                vec![("dataDir", data, snapshots_bytes), ("dataLogDir", self.log, LOG_BYTES_NEEDED)]
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty_volumes(log_mib: u64, data_mib: Option<u64>) -> StorageVolumes {
        let volume = |mib: u64| VolumeSpace { free_bytes: mib << 20, size_bytes: mib << 20 };
        StorageVolumes { log: volume(log_mib), data: data_mib.map(volume) }
    }

    #[test]
    fn a_volume_below_the_minimum_is_named() {
        assert_eq!(empty_volumes(256, Some(256)).size_warning(), None);
        for (log_mib, data_mib, expected) in [
            (255, None, "dataDir has 255 MiB"),
            (100, Some(300), "dataLogDir has 100 MiB"),
            (300, Some(100), "dataDir has 100 MiB"),
        ] {
            assert!(empty_volumes(log_mib, data_mib).size_warning().unwrap().contains(expected));
        }
    }

    #[test]
    fn files_that_are_set_aside_must_leave_space_on_each_volume() {
        for (log_mib, data_mib, warns) in [
            (104, None, false),
            (103, None, true),
            (64, Some(40), false),
            (63, Some(500), true),
            (500, Some(39), true),
        ] {
            let warning = empty_volumes(log_mib, data_mib).set_aside_warning(10 << 20);
            assert_eq!(warning.is_some(), warns, "{log_mib} {data_mib:?}");
        }
    }
}
