//! Lists and measures a running server's snapshots and segments, as input for a purge.

use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use super::budget::DiskUsage;
use super::replay_bases::ReplayBase;
use super::snapshot::looks_complete;
use crate::disk::directory::layout::{list_segments, list_snapshots};
use crate::disk::directory::past_files::{list_past, parse_name};
use crate::disk::directory::paths::{
    DataPaths, LOG_PREFIX, RECEIVED, SNAPSHOT_PREFIX, SPARE_PREFIX, parse_file_number,
};
use crate::disk::error::Result;
use crate::disk::files::{TEMPORARY_PREFIX, file_names};
use crate::disk::log::segment_set::{ListedSegment, SegmentSet};
use crate::sys::file::modified_ms;

/// A sequence of snapshots and the log segments between them, oldest first.
#[derive(Clone, Debug, Default)]
pub struct SnapshotLogChain {
    /// The chain's last committed zxid, if a leader's snapshot has replaced the chain.
    through: Option<Zxid>,
    pub snapshots: Vec<(Zxid, PathBuf)>,
    /// The snapshots that look complete.
    pub states: Vec<ReplayBase>,
    pub log: SegmentSet,
}

impl SnapshotLogChain {
    fn read(
        snapshots: Vec<(Zxid, PathBuf)>,
        segments: &[(u64, PathBuf)],
        through: Option<Zxid>,
    ) -> SnapshotLogChain {
        // Skip unreadable files, which must not prevent a purge from freeing space.
        let readable = segments
            .iter()
            .filter_map(|(serial, path)| ListedSegment::read(path, Some(*serial)).ok());
        let log = SegmentSet { segments: readable.collect(), unfinished: None };
        let mut states: Vec<ReplayBase> = Vec::new();
        for (zxid, path) in snapshots.iter().filter(|(_, path)| looks_complete(path)) {
            let Ok(file) = path.metadata() else { continue };
            // Keep the times in order even if the clock was set back between snapshots.
            let time_ms =
                modified_ms(&file).max(states.last().map_or(i64::MIN, |previous| previous.time_ms));
            let follows_gap = states.is_empty() && log.base_zxid() != Some(Zxid::ZERO);
            states.push(ReplayBase {
                zxid: *zxid,
                time_ms,
                file_bytes: file.len(),
                log_bytes: 0,
                follows_gap,
            });
        }
        SnapshotLogChain { through, snapshots, states, log }
    }

    /// Splits the segments into those that a snapshot at `base` makes obsolete and those that are
    /// still needed.
    pub fn split_at(&self, base: Zxid) -> (&[ListedSegment], &[ListedSegment]) {
        if self.through.is_some_and(|through| through <= base) {
            return (&self.log.segments, &[]);
        }
        self.log.segments.split_at(self.log.index_above(base).unwrap_or(0))
    }

    /// Returns whether any segment with transactions after `base` has been removed or truncated.
    pub fn lacks_log_above(&self, base: Zxid) -> bool {
        let needed = self.log.above(base);
        let first_record = needed.first().and_then(|segment| segment.first);
        let begins_later = first_record.is_some_and(|record| !record.resumes_by(base));
        begins_later
            || needed.windows(2).any(|pair| {
                pair[0].serial + 1 != pair[1].serial
                    || (pair[0].header.is_err() && pair[1].first.is_some())
            })
    }

    /// Returns the size of the full segments that a new snapshot would release, given that the
    /// latest snapshot is at `base`.
    pub fn releasable_bytes(&self, base: Zxid) -> u64 {
        let used = self.log.above(base).iter().filter(|segment| segment.first.is_some());
        used.rev().skip(1).map(|segment| segment.size).sum()
    }
}

/// A cached listing of a server's snapshots and segments.
#[derive(Clone, Debug, Default)]
pub struct FileInventory {
    /// The names of the snapshots, segments and spares, with their sizes.
    files: Vec<(String, u64)>,
    pub used: DiskUsage,
    pub past: Vec<SnapshotLogChain>,
    pub current: SnapshotLogChain,
}

impl FileInventory {
    /// Measures the files, and reads their headers again if any has changed.
    pub fn refresh(&mut self, paths: &DataPaths) -> Result<()> {
        let snapshots = measure(&paths.data, &[SNAPSHOT_PREFIX, RECEIVED])?;
        let segments = measure(&paths.logs, &[LOG_PREFIX, SPARE_PREFIX])?;
        let total = |files: &[(String, u64)]| files.iter().map(|(_, size)| size).sum();
        self.used = DiskUsage { snapshot_bytes: total(&snapshots), log_bytes: total(&segments) };
        let mut files = [snapshots, segments].concat();
        // A growing temporary file changes no header, and rereading headers would delay the log.
        for (_, size) in files.iter_mut().filter(|(name, _)| name.starts_with(TEMPORARY_PREFIX)) {
            *size = 0;
        }
        if files != self.files {
            let past = list_past(paths)?.into_iter();
            self.past = past
                .map(|chain| {
                    SnapshotLogChain::read(chain.snapshots, &chain.segments, Some(chain.through))
                })
                .collect();
            self.current = SnapshotLogChain::read(
                list_snapshots(&paths.data)?,
                &list_segments(&paths.logs)?,
                None,
            );
            self.files = files;
        }
        Ok(())
    }

    pub fn spare_count(&self) -> usize {
        self.files.iter().filter(|(name, _)| name.starts_with(SPARE_PREFIX)).count()
    }

    pub fn chains(&self) -> impl Iterator<Item = &SnapshotLogChain> {
        self.past.iter().chain([&self.current])
    }

    /// Returns the size of the segments needed to replay the log from `base`.
    pub fn log_bytes_above(&self, base: Zxid) -> u64 {
        self.chains().flat_map(|chain| chain.split_at(base).1).map(|segment| segment.size).sum()
    }
}

/// Returns the names and sizes of the server's files with these prefixes. Copies that an operator
/// has made under other names are ignored.
fn measure(dir: &Path, prefixes: &[&str]) -> Result<Vec<(String, u64)>> {
    let is_own = |name: &String| {
        let name = name.strip_prefix(TEMPORARY_PREFIX).unwrap_or(name);
        let name = parse_name(name).map_or(name, |(_, former)| former);
        prefixes.iter().any(|prefix| name == *prefix || parse_file_number(name, prefix).is_some())
    };
    let with_size = |name: String| dir.join(&name).metadata().ok().map(|file| (name, file.len()));
    Ok(file_names(dir)?.into_iter().filter(is_own).filter_map(with_size).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::disk::files::temporary_path;
    use crate::disk::snapshots::snapshot::SnapshotFile;

    #[test]
    fn a_growing_snapshot_is_measured_without_reading_the_other_files() {
        let home = tempfile::tempdir().unwrap();
        let paths = DataPaths::new(home.path(), None);
        fs::create_dir_all(&paths.data).unwrap();
        SnapshotFile::create(&paths.data, Zxid(1), 7).unwrap().finish().unwrap();
        let (_, complete) = list_snapshots(&paths.data).unwrap().remove(0);
        let size = complete.metadata().unwrap().len();
        let growing = temporary_path(&complete);
        let mut inventory = FileInventory::default();
        fs::write(&growing, [0; 10]).unwrap();
        inventory.refresh(&paths).unwrap();

        // The inventory would notice this damage if it read the snapshot again.
        fs::write(&complete, vec![0; size as usize]).unwrap();
        fs::write(&growing, [0; 20]).unwrap();
        inventory.refresh(&paths).unwrap();
        assert_eq!(inventory.used.snapshot_bytes, size + 20);
        assert_eq!(inventory.current.states.len(), 1);

        fs::remove_file(&growing).unwrap();
        inventory.refresh(&paths).unwrap();
        assert!(inventory.current.states.is_empty());
    }
}
