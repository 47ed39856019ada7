//! Removes old snapshots, and decides how much of the log stays.
//!
//! What a recovery needs always stays. Older files are the history, which yields to any need for room.

use std::fs;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use super::bases::{self, Base};
use super::snapshot::looks_complete;
use crate::disk::directory::layout::{DataDir, list_segments, list_snapshots};
use crate::disk::error::{Context, Result};
use crate::disk::log::allocator::Release;
use crate::disk::log::scan::{SegmentFile, first_watermark, first_zxid, part_above};
use crate::settings::HistoryLimits;
use crate::sys::file::{modified_ms, space, sync_dir};

/// Snapshots that are always kept: one that cannot be read must not be the only one.
pub const KEEP_MIN: usize = 3;
/// History is given up while the free space of a filesystem is below both this part and this size.
const FREE_PART_MIN: u64 = 10;
const FREE_BYTES_MIN: u64 = 10 << 30;

/// The files of a server, and how many of them to keep.
#[derive(Clone, Debug)]
pub struct Retention {
    data: PathBuf,
    logs: PathBuf,
    created_ms: i64,
    /// Complete snapshots for recovery, with the log since the oldest. While there are fewer, all stays.
    snapshots: usize,
    pub history: HistoryLimits,
    /// The state that the server has loaded. Newer snapshots may look complete, but were not readable.
    pub loaded: Option<Zxid>,
}

/// How much room the disk has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    Enough,
    /// The oldest base is given up.
    Scarce,
    /// A file could not be written. All bases are given up.
    None,
}

/// What a purge has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    /// What follows for the log.
    pub log: Release,
    /// The time of the oldest state, in ms since 1970.
    pub begins_ms: Option<i64>,
    /// When the oldest base may go.
    pub expiry_ms: i64,
    /// A base was given up for room.
    pub is_shortened: bool,
    /// It is to be repeated, and nothing else is known.
    pub has_failed: bool,
}

/// The segments, oldest first.
#[derive(Default)]
struct Log {
    firsts: Vec<Option<Zxid>>,
    sizes: Vec<u64>,
    /// The state before the first txn.
    began: Option<Zxid>,
}

impl Retention {
    /// Keeps this many snapshots for recovery, and at least [`KEEP_MIN`].
    pub fn new(dir: &DataDir, snapshots: usize, history: HistoryLimits) -> Retention {
        let (data, logs) = (dir.data().to_owned(), dir.logs().to_owned());
        let (created_ms, snapshots) = (dir.identity().created_ms, snapshots.max(KEEP_MIN));
        Retention { data, logs, created_ms, snapshots, history, loaded: None }
    }

    /// Asks the filesystems.
    pub fn room(&self) -> Room {
        let is_scarce = |dir| {
            space(dir).is_ok_and(|(free, size)| free < FREE_BYTES_MIN.min(size / FREE_PART_MIN))
        };
        if is_scarce(&self.data) || is_scarce(&self.logs) { Room::Scarce } else { Room::Enough }
    }

    /// Removes the snapshots that neither a recovery nor the history needs.
    ///
    /// # Errors
    /// When a directory cannot be read or synced, or a file not removed.
    pub fn purge(&self, room: Room, now_ms: i64) -> Result<Kept> {
        let (snapshots, log) = (list_snapshots(&self.data)?, Log::read(&self.logs)?);
        let mut states = Vec::new();
        for (zxid, path) in snapshots.iter().filter(|(_, path)| looks_complete(path)) {
            let file = path.metadata().context("read", path)?;
            let (time_ms, file_bytes) = (modified_ms(&file), file.len());
            states.push(Base { zxid: *zxid, time_ms, file_bytes, log_bytes: 0 });
        }
        let mut older = states.iter().copied().rev().skip(self.snapshots - 1);
        let needed = older.find(|it| self.loaded.is_none_or(|loaded| it.zxid <= loaded));
        if log.began.map_or(states.is_empty(), |began| began == Zxid::ZERO) {
            let time_ms = self.created_ms;
            states.insert(0, Base { zxid: Zxid::ZERO, time_ms, file_bytes: 0, log_bytes: 0 });
        }
        let Some(needed) = needed else {
            return Ok(Kept { begins_ms: states.first().map(|it| it.time_ms), ..Kept::default() });
        };
        states.retain(|state| state.zxid < needed.zxid);
        states.iter_mut().for_each(|it| it.log_bytes = log.bytes_between(it.zxid, needed.zxid));
        let chosen = bases::choose(&states, needed.time_ms, self.history, now_ms);
        let kept = match room {
            Room::Enough => &chosen[..],
            Room::Scarce => bases::shortened(&chosen),
            Room::None => &[],
        };
        self.remove(&snapshots, |zxid| {
            zxid < needed.zxid && kept.iter().all(|it| it.zxid != zxid)
        })?;
        let (oldest, has_history) = (kept.first().unwrap_or(&needed), !kept.is_empty());
        let is_scarce = room != Room::Enough;
        // The segments of a base are released at once. As spares they save filling new ones with zeros.
        let spare_bytes = match self.history.bytes_max {
            _ if is_scarce || !has_history => 0,
            max => (max - bases::bytes(kept)).min(max / u64::from(bases::PARTS)),
        };
        Ok(Kept {
            log: Release { through: oldest.zxid, has_history, spare_bytes, is_scarce },
            begins_ms: Some(oldest.time_ms),
            expiry_ms: bases::expiry_ms(kept, needed.time_ms, self.history),
            is_shortened: kept.len() < chosen.len(),
            has_failed: false,
        })
    }

    fn remove(&self, snapshots: &[(Zxid, PathBuf)], goes: impl Fn(Zxid) -> bool) -> Result<()> {
        let mut going = snapshots.iter().filter(|(zxid, _)| goes(*zxid)).peekable();
        if going.peek().is_none() {
            return Ok(());
        }
        going.try_for_each(|(_, path)| fs::remove_file(path).context("remove", path))?;
        // The log is purged next, and a snapshot must never outlive the log that follows it.
        sync_dir(&self.data).context("sync", &self.data)
    }
}

impl Log {
    fn read(dir: &Path) -> Result<Log> {
        let mut log = Log::default();
        for (_, path) in list_segments(dir)? {
            // A segment may be recycled meanwhile. Damage must not keep the disk from being cleared.
            let Ok(Ok(segment)) = SegmentFile::open(&path) else { continue };
            log.began = log.began.or_else(|| first_watermark(&segment.part()).ok()?);
            log.firsts.push(first_zxid(&segment.part()).unwrap_or_default());
            log.sizes.push(segment.header.size);
        }
        Ok(log)
    }

    fn bytes_between(&self, older: Zxid, newer: Zxid) -> u64 {
        let before = self.sizes.iter().take(part_above(&self.firsts, newer));
        before.skip(part_above(&self.firsts, older)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::SnapshotFile;
    use super::*;
    use crate::disk::directory::layout::snapshot_path;

    /// Writes a snapshot whose time in seconds is its zxid.
    fn take(dir: &DataDir, zxid: i64) {
        let mut file = SnapshotFile::create(dir.data(), Zxid(zxid), 1).unwrap();
        file.piece(b"state").unwrap();
        file.finish().unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(zxid as u64);
        fs::File::open(snapshot_path(dir.data(), Zxid(zxid))).unwrap().set_modified(time).unwrap();
    }

    fn left(dir: &DataDir) -> Vec<i64> {
        list_snapshots(dir.data()).unwrap().iter().map(|s| s.0.0).collect()
    }

    #[test]
    fn the_newest_complete_ones_stay() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        let retention = Retention::new(&dir, 0, HistoryLimits::default());
        let purge = || retention.purge(Room::Enough, 0).unwrap().log.through;
        for zxid in 1..=6 {
            take(&dir, zxid);
            assert_eq!(purge(), Zxid(if zxid < 3 { 0 } else { zxid - 2 }));
        }
        fs::write(snapshot_path(dir.data(), Zxid(7)), b"not a snapshot").unwrap();
        assert_eq!(purge(), Zxid(4));
        assert_eq!(left(&dir), [4, 5, 6, 7]);
    }

    #[test]
    fn bases_go_with_time_and_for_room() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        let limits = HistoryLimits { age_ms: 12_000, bytes_max: 1 << 20 };
        (1..=15).for_each(|zxid| take(&dir, zxid));
        for (room, now_ms, expected) in [
            (Room::Enough, 13_000, &[1, 4, 7, 10, 13, 14, 15][..]),
            (Room::Enough, 15_999, &[1, 4, 7, 10, 13, 14, 15]),
            (Room::Enough, 16_000, &[4, 7, 10, 13, 14, 15]),
            (Room::Scarce, 16_000, &[7, 10, 13, 14, 15]),
            (Room::None, 16_000, &[13, 14, 15]),
        ] {
            let kept = Retention::new(&dir, 3, limits).purge(room, now_ms).unwrap();
            assert_eq!(left(&dir), expected);
            assert_eq!(
                (kept.log.through.0, kept.begins_ms),
                (expected[0], Some(expected[0] * 1000))
            );
            assert_eq!(kept.log.has_history, expected.len() > 3);
            assert_eq!(kept.is_shortened, room != Room::Enough);
        }
    }

    #[test]
    fn the_loaded_snapshot_stays_however_many_newer_ones_look_complete() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path(), None, 1, 0).unwrap();
        (1..=6).for_each(|zxid| take(&dir, zxid));
        let mut retention = Retention::new(&dir, 3, HistoryLimits::default());
        for (loaded, through) in [(0, 0), (2, 2), (6, 4)] {
            retention.loaded = Some(Zxid(loaded));
            assert_eq!(retention.purge(Room::None, 0).unwrap().log.through, Zxid(through));
            assert_eq!(left(&dir)[0], through.max(1));
        }
    }
}
