//! Writes snapshots on a worker of low priority, while the server serves.
//!
//! The loop asks the core for a piece only when the queue has space, so at most [`QUEUE_BYTES_MAX`]
//! and one piece are in memory. A failed snapshot is discarded and reported; the log is kept, so
//! nothing is lost. The same worker purges: after each snapshot, and when the history has to shrink.

use std::io;
use std::path::PathBuf;

use zk_wire::Zxid;

use crate::disk::directory::layout::snapshot_path;
use crate::disk::log::writer::LogWriter;
use crate::disk::recovery::rewrite::received_path;
use crate::disk::snapshots::purge::{Kept, Retention, Room};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::settings::HistoryLimits;
use crate::sys::clock;
use crate::sys::file::{is_full, lower_thread_priority};
use crate::worker::{Task, Wake, Worker};

/// Bytes of pieces that wait to be written.
pub const QUEUE_BYTES_MAX: usize = 1 << 20;

/// Buffers kept for the next pieces, and the capacity above which one is not kept.
const POOL_MAX: usize = 4;
const POOLED_BYTES_MAX: usize = 1 << 20;
/// Steps of `nice` below the loop.
const NICE: i32 = 10;
/// Time between two checks of the free space and the age, while there is a history to give up.
const CHECK_MS: i64 = 1000;

/// How snapshots are written and kept.
#[derive(Clone, Debug)]
pub struct SnapshotOptions {
    /// The directory.
    pub dir: PathBuf,
    /// Goes into each header.
    pub cluster: u128,
    pub retention: Retention,
}

/// How a snapshot has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum SnapshotEnd {
    /// It is on disk.
    Taken(Zxid),
    /// The database that was received from the leader is on disk, in the file `received`.
    Received(Zxid),
    /// It could not be written, for this reason. Its file is removed.
    Failed(String),
}

/// The one place in the shell that knows whether a snapshot runs.
#[derive(PartialEq, Eq)]
enum Stage {
    Idle,
    /// The core has more pieces.
    Writing,
    /// The thread has all pieces.
    Finishing,
}

/// The loop's handle of the snapshot thread. Dropping it abandons an unfinished snapshot.
pub struct SnapshotWriter {
    worker: Worker<Writing>,
    stage: Stage,
    /// The zxid of the snapshot that began last.
    zxid: Zxid,
    /// Counts snapshots. The thread may still finish an abandoned one; that report is ignored.
    number: u64,
    queued_bytes: usize,
    pool: Vec<Vec<u8>>,
    /// The result of the last purge.
    kept: Kept,
    /// A purge with these limits is still to be ordered.
    wanted: Option<HistoryLimits>,
    check_at_ms: i64,
}

enum Order {
    Begin {
        zxid: Zxid,
        received: bool,
        number: u64,
    },
    Piece(Vec<u8>),
    Finish,
    Abandon,
    Keep(Zxid),
    /// Purge, and use these limits from now on.
    Purge(HistoryLimits),
    /// Purge if room is scarce, or the oldest base has expired.
    Check,
    /// Give up the history.
    MakeRoom,
}

/// The buffer of a piece that was written, the end of a snapshot with its number, and what a purge has left.
type Report = (Option<Vec<u8>>, Option<(u64, SnapshotEnd)>, Option<Kept>);

impl SnapshotWriter {
    /// Starts the thread.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(options: SnapshotOptions, wake: &Wake) -> io::Result<SnapshotWriter> {
        let task = Writing { options, file: None, number: 0, kept: Kept::default() };
        let worker = Worker::start("zk-snapshot", task, wake)?;
        let (stage, pool) = (Stage::Idle, Vec::new());
        Ok(SnapshotWriter {
            worker,
            stage,
            zxid: Zxid::ZERO,
            number: 0,
            queued_bytes: 0,
            pool,
            kept: Kept::default(),
            wanted: None,
            check_at_ms: i64::MIN,
        })
    }

    /// How many bytes of the running snapshot the thread can take now; 0 when it needs none.
    #[inline]
    pub fn wanted_bytes(&self) -> usize {
        match self.stage {
            Stage::Writing => QUEUE_BYTES_MAX.saturating_sub(self.queued_bytes),
            Stage::Idle | Stage::Finishing => 0,
        }
    }

    /// The zxid of the snapshot that is being written.
    pub fn running(&self) -> Option<Zxid> {
        (self.stage != Stage::Idle).then_some(self.zxid)
    }

    /// Begins a snapshot at `zxid`, and abandons an unfinished one. `received`: it is a database
    /// from the leader, which gets a file of its own and causes no purge.
    pub fn begin(&mut self, zxid: Zxid, received: bool) {
        (self.stage, self.zxid, self.number) = (Stage::Writing, zxid, self.number + 1);
        self.worker.order(Order::Begin { zxid, received, number: self.number });
    }

    /// Adds a piece. After the `last` one, [`SnapshotWriter::next_end`] will have a result.
    pub fn piece(&mut self, bytes: &[u8], last: bool) {
        self.queued_bytes += bytes.len();
        let mut buffer = self.pool.pop().unwrap_or_default();
        buffer.extend_from_slice(bytes);
        self.worker.order(Order::Piece(buffer));
        if last && self.stage == Stage::Writing {
            self.stage = Stage::Finishing;
            self.worker.order(Order::Finish);
        }
    }

    /// Abandons the running snapshot; no result follows.
    pub fn abandon(&mut self) {
        (self.stage, self.number) = (Stage::Idle, self.number + 1);
        self.worker.order(Order::Abandon);
    }

    /// The time of the oldest state that the files hold, in ms since 1970.
    pub fn history_begins_ms(&self) -> Option<i64> {
        self.kept.begins_ms
    }

    /// Keeps the state that was loaded from all purges, until the next snapshot is taken.
    pub fn keep(&self, loaded: Zxid) {
        self.worker.order(Order::Keep(loaded));
    }

    /// Asks for a purge, because the files or the limits have changed.
    pub fn want_purge(&mut self, limits: HistoryLimits) {
        self.wanted = Some(limits);
    }

    /// Orders a purge if one is due. None may follow the end of a received database in the queue: the
    /// loop then replaces all files.
    #[inline]
    pub fn purge_if_due(&mut self, log: &LogWriter, now_ms: i64) {
        if self.stage == Stage::Finishing {
            return;
        }
        if let Some(limits) = self.wanted.take() {
            self.worker.order(Order::Purge(limits));
        }
        if log.take_need_for_room() {
            self.worker.order(Order::MakeRoom);
        } else if (self.kept.log.has_history || self.kept.has_failed) && now_ms >= self.check_at_ms
        {
            self.check_at_ms = now_ms + CHECK_MS;
            self.worker.order(Order::Check);
        }
    }

    /// Takes back the buffers of written pieces, lets the log follow each purge, and returns the end of
    /// the running snapshot.
    pub fn next_end(&mut self, log: Option<&LogWriter>) -> Option<SnapshotEnd> {
        loop {
            let (buffer, end, kept) = self.worker.next_report()?;
            if let (Some(kept), Some(log)) = (kept, log) {
                self.kept = kept;
                // The log stays in its segment: a new one would leave this one half empty.
                log.purge(kept.log);
            }
            if let Some(mut buffer) = buffer {
                self.queued_bytes -= buffer.len();
                buffer.clear();
                if self.pool.len() < POOL_MAX && buffer.capacity() <= POOLED_BYTES_MAX {
                    self.pool.push(buffer);
                }
            }
            if let Some((_, end)) = end.filter(|(number, _)| *number == self.number) {
                self.stage = Stage::Idle;
                return Some(end);
            }
        }
    }
}

/// The task of the thread.
struct Writing {
    options: SnapshotOptions,
    /// The unfinished file, its zxid, and whether it is a received database.
    file: Option<(SnapshotFile, Zxid, bool)>,
    number: u64,
    kept: Kept,
}

impl Task for Writing {
    type Order = Order;
    type Report = Report;

    fn on_order(&mut self, order: Order) -> Option<Report> {
        let written = self.write(&order);
        let kept = self.room_if_due(&order, &written).map(|room| self.purge(room));
        let end = written.unwrap_or_else(|error| {
            self.discard();
            let dir = self.options.dir.display();
            Some(SnapshotEnd::Failed(format!("cannot write a snapshot in {dir}: {error}")))
        });
        let buffer = if let Order::Piece(buffer) = order { Some(buffer) } else { None };
        Some((buffer, end.map(|end| (self.number, end)), kept))
    }
}

impl Writing {
    fn write(&mut self, order: &Order) -> io::Result<Option<SnapshotEnd>> {
        match *order {
            Order::Begin { zxid, received, number } => {
                lower_thread_priority(NICE);
                self.discard();
                self.number = number;
                let SnapshotOptions { dir, cluster, .. } = &self.options;
                let path = if received { received_path(dir) } else { snapshot_path(dir, zxid) };
                self.file = Some((SnapshotFile::create_as(path, zxid, *cluster)?, zxid, received));
            }
            Order::Piece(ref buffer) => {
                self.file.as_mut().map_or(Ok(()), |(file, ..)| file.piece(buffer))?;
            }
            Order::Finish => return self.finish(),
            Order::Abandon => self.discard(),
            Order::Keep(loaded) => self.options.retention.loaded = Some(loaded),
            Order::Purge(limits) => self.options.retention.history = limits,
            Order::Check | Order::MakeRoom => {}
        }
        Ok(None)
    }

    fn finish(&mut self) -> io::Result<Option<SnapshotEnd>> {
        let Some((file, zxid, received)) = self.file.take() else { return Ok(None) };
        file.finish()?;
        self.options.retention.loaded.take_if(|_| !received);
        Ok(Some(if received { SnapshotEnd::Received(zxid) } else { SnapshotEnd::Taken(zxid) }))
    }

    /// The room on the disk, if a purge is due after this order.
    fn room_if_due(&self, order: &Order, result: &io::Result<Option<SnapshotEnd>>) -> Option<Room> {
        let retention = &self.options.retention;
        match (order, result) {
            (Order::MakeRoom, _) => Some(Room::None),
            (_, Err(error)) if is_full(error) && self.kept.log.has_history => Some(Room::None),
            (Order::Purge(_), _) | (_, Ok(Some(SnapshotEnd::Taken(_)))) => Some(retention.room()),
            (Order::Check, _) => Some(retention.room()).filter(|room| {
                *room != Room::Enough || clock::now().wall_ms >= self.kept.expiry_ms
            }),
            _ => None,
        }
    }

    fn purge(&mut self, room: Room) -> Kept {
        let kept = self.options.retention.purge(room, clock::now().wall_ms);
        if kept.as_ref().is_ok_and(|kept| kept.is_shortened) && !self.kept.is_shortened {
            log::warn!("disk: history_shortened (the disk is nearly full, or a quota is used up)");
        }
        self.kept = kept.unwrap_or_else(|error| {
            if !self.kept.has_failed {
                log::warn!("disk: {error}");
            }
            Kept { has_failed: true, ..Kept::default() }
        });
        self.kept
    }

    fn discard(&mut self) {
        if let Some((file, ..)) = self.file.take() {
            file.discard();
        }
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        self.discard();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::directory::layout::{DataDir, list_snapshots};
    use crate::disk::snapshots::snapshot::SnapshotReader;
    use crate::disk::source::MappedFile;
    use crate::disk::testing::no_wake;
    use crate::testing::PATIENCE;
    use std::time::{Duration, Instant};

    fn wait<T>(mut poll: impl FnMut() -> Option<T>) -> T {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(result) = poll() {
                return result;
            }
            assert!(Instant::now() < deadline, "the thread does not report");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    #[test]
    fn a_snapshot_is_taken_within_the_queue_bound_and_a_failed_one_is_reported() {
        let test = tempfile::tempdir().unwrap();
        let dir = DataDir::open(test.path(), None, 1, 0).unwrap();
        let retention = Retention::new(&dir, 3, HistoryLimits::default());
        let options = SnapshotOptions { dir: dir.data().to_owned(), cluster: 1, retention };
        let mut writer = SnapshotWriter::start(options, &no_wake()).unwrap();
        writer.begin(Zxid(4), false);
        for number in 1..=100 {
            wait(|| (writer.next_end(None).is_none() && writer.wanted_bytes() > 0).then_some(()));
            writer.piece(&[3u8; 64 << 10], number == 100);
        }
        assert_eq!(wait(|| writer.next_end(None)), SnapshotEnd::Taken(Zxid(4)));
        assert_eq!(writer.wanted_bytes(), 0);
        let file = MappedFile::open(&snapshot_path(dir.data(), Zxid(4))).unwrap();
        let mut reader = SnapshotReader::new(&file).unwrap();
        assert_eq!(std::iter::from_fn(|| reader.next_piece().unwrap().map(drop)).count(), 100);
        writer.begin(Zxid(5), false);
        writer.piece(b"never finished", false);
        writer.abandon();
        writer.begin(Zxid(6), false);
        writer.piece(b"", true);
        assert!(matches!(wait(|| writer.next_end(None)), SnapshotEnd::Taken(Zxid(6))));
        let kept: Vec<i64> = list_snapshots(dir.data()).unwrap().iter().map(|s| s.0.0).collect();
        assert_eq!(kept, [4, 6], "the abandoned one is gone");
        // Abandoned when it may be on disk already: only the next snapshot is reported.
        writer.begin(Zxid(8), false);
        writer.piece(b"", true);
        writer.begin(Zxid(9), true);
        writer.piece(b"", true);
        assert_eq!(wait(|| writer.next_end(None)), SnapshotEnd::Received(Zxid(9)));
        std::fs::remove_dir_all(test.path()).unwrap();
        writer.begin(Zxid(7), false);
        assert!(matches!(wait(|| writer.next_end(None)), SnapshotEnd::Failed(_)));
    }
}
