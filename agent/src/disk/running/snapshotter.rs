//! Writes snapshots on a worker of low priority, while the server serves.
//!
//! The loop asks the core for a piece only when the queue has space, so at most [`QUEUE_BYTES_MAX`]
//! and one piece are in memory. A failed snapshot is discarded and reported; the log is kept, so
//! nothing is lost.

use std::io;
use std::path::PathBuf;

use zk_wire::Zxid;

use crate::disk::directory::layout::snapshot_path;
use crate::disk::recovery::rewrite::received_path;
use crate::disk::snapshots::purge::purge_snapshots;
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::sys::file::lower_thread_priority;
use crate::worker::{Task, Wake, Worker};

/// Bytes of pieces that wait to be written.
pub const QUEUE_BYTES_MAX: usize = 1 << 20;

/// Buffers kept for the next pieces, and the capacity above which one is not kept.
const POOL_MAX: usize = 4;
const POOLED_BYTES_MAX: usize = 1 << 20;
/// Steps of `nice` below the loop.
const NICE: i32 = 10;

/// How snapshots are written and kept.
#[derive(Clone, Debug)]
pub struct SnapshotOptions {
    /// The directory.
    pub dir: PathBuf,
    /// Goes into each header.
    pub cluster: u128,
    /// Snapshots to keep; fewer than three count as three.
    pub keep: usize,
}

/// How a snapshot has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum SnapshotEnd {
    /// It is on disk: its zxid, and that of the oldest snapshot kept. The log below that may go.
    Taken(Zxid, Zxid),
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
}

enum Order {
    Begin { zxid: Zxid, received: bool, number: u64 },
    Piece(Vec<u8>),
    Finish,
    Abandon,
}

/// The buffer of a piece that was written, if any, and the end of a snapshot with its number.
type Report = (Option<Vec<u8>>, Option<(u64, SnapshotEnd)>);

impl SnapshotWriter {
    /// Starts the thread.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(options: SnapshotOptions, wake: &Wake) -> io::Result<SnapshotWriter> {
        let task = Writing { options, file: None, number: 0 };
        let worker = Worker::start("zk-snapshot", task, wake)?;
        let (stage, pool) = (Stage::Idle, Vec::new());
        Ok(SnapshotWriter { worker, stage, zxid: Zxid::ZERO, number: 0, queued_bytes: 0, pool })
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

    /// Takes back the buffers of written pieces, and returns the end of the running snapshot.
    pub fn next_end(&mut self) -> Option<SnapshotEnd> {
        loop {
            let (buffer, end) = self.worker.next_report()?;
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
}

impl Task for Writing {
    type Order = Order;
    type Report = Report;

    fn on_order(&mut self, order: Order) -> Option<Report> {
        let end = self.write(&order).unwrap_or_else(|error| {
            self.discard();
            let dir = self.options.dir.display();
            Some(SnapshotEnd::Failed(format!("cannot write a snapshot in {dir}: {error}")))
        });
        let buffer = if let Order::Piece(buffer) = order { Some(buffer) } else { None };
        Some((buffer, end.map(|end| (self.number, end))))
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
        }
        Ok(None)
    }

    fn finish(&mut self) -> io::Result<Option<SnapshotEnd>> {
        let Some((file, zxid, received)) = self.file.take() else { return Ok(None) };
        file.finish()?;
        if received {
            return Ok(Some(SnapshotEnd::Received(zxid)));
        }
        let oldest_kept = purge_snapshots(&self.options.dir, self.options.keep)
            .inspect_err(|error| log::warn!("disk: {error}"));
        Ok(Some(SnapshotEnd::Taken(zxid, oldest_kept.unwrap_or(Zxid::ZERO))))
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
    use crate::disk::directory::layout::list_snapshots;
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
        let options = SnapshotOptions { dir: test.path().to_owned(), cluster: 1, keep: 3 };
        let mut writer = SnapshotWriter::start(options, &no_wake()).unwrap();
        writer.begin(Zxid(4), false);
        for number in 1..=100 {
            wait(|| (writer.next_end().is_none() && writer.wanted_bytes() > 0).then_some(()));
            writer.piece(&[3u8; 64 << 10], number == 100);
        }
        assert_eq!(wait(|| writer.next_end()), SnapshotEnd::Taken(Zxid(4), Zxid::ZERO));
        assert_eq!(writer.wanted_bytes(), 0);
        let file = MappedFile::open(&snapshot_path(test.path(), Zxid(4))).unwrap();
        let mut reader = SnapshotReader::new(&file).unwrap();
        assert_eq!(std::iter::from_fn(|| reader.next_piece().unwrap().map(drop)).count(), 100);
        writer.begin(Zxid(5), false);
        writer.piece(b"never finished", false);
        writer.abandon();
        writer.begin(Zxid(6), false);
        writer.piece(b"", true);
        assert!(matches!(wait(|| writer.next_end()), SnapshotEnd::Taken(Zxid(6), _)));
        let kept: Vec<i64> = list_snapshots(test.path()).unwrap().iter().map(|s| s.0.0).collect();
        assert_eq!(kept, [4, 6], "the abandoned one is gone");
        // Abandoned when it may be on disk already: only the next snapshot is reported.
        writer.begin(Zxid(8), false);
        writer.piece(b"", true);
        writer.begin(Zxid(9), true);
        writer.piece(b"", true);
        assert_eq!(wait(|| writer.next_end()), SnapshotEnd::Received(Zxid(9)));
        std::fs::remove_dir_all(test.path()).unwrap();
        writer.begin(Zxid(7), false);
        assert!(matches!(wait(|| writer.next_end()), SnapshotEnd::Failed(_)));
    }
}
