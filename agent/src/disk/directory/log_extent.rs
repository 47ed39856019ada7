//! Records how far a server's log reaches, so that missing or outdated files are detected at
//! startup.
//!
//! ```text
//! <dataDir>/zk-agent/extent                <dataLogDir>/zk-agent/generation
//! generation=<hex>   new at each rewrite   generation=<hex>   the same value
//! zxid=0x100000002   known to be durable
//! has_log=1          a segment has been created
//! log_dir=/log       only if it differs from dataDir
//! mount_depth=2      the depth of the log's mount point
//! ```
//! Each file is one sector long and is overwritten in place, which requires no free space. `zxid`
//! is a lower bound that only advances after the log is durable, so updating it needs no sync.
//! Older releases neither write nor read these files.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use zk_secure::process::random_u64;
use zk_wire::Zxid;

use super::identity::{MetadataFields, append_checksum, read_metadata_file, replace_file};
use super::paths::DataPaths;
use crate::disk::error::{IoErrorContext, Result};
use crate::disk::files::{exists, remove};
use crate::worker::{WakeFn, WorkerTask, WorkerThread};

/// The name of the extent file, which is stored with the snapshots.
pub const EXTENT: &str = "extent";
/// The name of the generation file, which is stored with the log.
pub const GENERATION: &str = "generation";
/// The name of an empty marker file that exists from a `zk-agent log --cut` until the next startup.
pub const WAS_CUT: &str = "was-cut";

const TITLE: &str = "zk-agent extent";
/// The maximum time by which the extent file lags behind the log, unless its disk is slow.
pub(crate) const RECORD_EVERY: Duration = Duration::from_millis(20);
const SECTOR_BYTES: usize = 512;
/// The maximum length of a recorded `dataLogDir`. A longer path must be passed to `move-data`
/// explicitly.
const PATH_BYTES_MAX: usize = 384;

/// The contents of the `extent` file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogExtentRecord {
    /// A random ID that distinguishes the log from copies made before it was last rewritten.
    pub generation: u64,
    /// A lower bound for the last durable transaction.
    pub zxid: Zxid,
    /// Whether a log segment has been created.
    pub has_log: bool,
    /// The last known `dataLogDir`. A mismatch never prevents startup, so that operators can move
    /// entire directories.
    pub log_dir: Option<PathBuf>,
    /// The number of path components in the mount point of the log's filesystem, or 0 if unknown.
    pub mount_depth: usize,
}

impl LogExtentRecord {
    /// Reads the extent file in `data`. Returns `None` if the file is missing or damaged.
    pub fn load(data: &Path) -> Result<Option<LogExtentRecord>> {
        let path = data.join(EXTENT);
        Ok(read_metadata_file(&path)?.and_then(|text| LogExtentRecord::decode(&path, &text)))
    }

    /// Durably writes the extent file in `data`.
    pub(crate) fn save(&self, data: &Path) -> Result<()> {
        overwrite(&data.join(EXTENT), &self.encode())
    }

    /// Records the log's current location, and durably writes the extent and generation files.
    pub(crate) fn save_in(&mut self, paths: &DataPaths) -> Result<()> {
        self.log_dir =
            if paths.has_separate_log() { std::path::absolute(&paths.log_dir).ok() } else { None };
        self.mount_depth = self.log_dir.as_deref().map_or(0, mount_depth);
        self.save(&paths.data)?;
        if generation_of(&paths.logs)? == Some(self.generation) {
            return Ok(());
        }
        overwrite(&paths.logs.join(GENERATION), &encode_sector(self.generation, ""))
    }

    /// Starts a new generation whose last transaction is `zxid`.
    pub(crate) fn start_generation(paths: &DataPaths, zxid: Zxid, has_log: bool) -> Result<()> {
        let generation = random_u64();
        LogExtentRecord { generation, zxid, has_log, ..LogExtentRecord::default() }.save_in(paths)
    }

    fn decode(path: &Path, text: &str) -> Option<LogExtentRecord> {
        let fields = MetadataFields::parse(path, text, TITLE, "").ok()?;
        Some(LogExtentRecord {
            generation: fields.number("generation", 16).ok()?,
            zxid: Zxid(fields.number("zxid", 16).ok()?),
            has_log: fields.get("has_log")? == "1",
            log_dir: fields.get("log_dir").map(PathBuf::from),
            mount_depth: fields.number("mount_depth", 10).unwrap_or(0),
        })
    }

    fn encode(&self) -> Vec<u8> {
        let mut lines = format!("zxid={}\nhas_log={}\n", self.zxid, u8::from(self.has_log));
        let fits = |dir: &&str| dir.len() <= PATH_BYTES_MAX && !dir.contains(char::is_control);
        if let Some(dir) = self.log_dir.as_deref().and_then(Path::to_str).filter(fits) {
            lines.push_str(&format!("log_dir={dir}\nmount_depth={}\n", self.mount_depth));
        }
        encode_sector(self.generation, &lines)
    }
}

/// Counts the path components of the mount point that contains `path`. The count drops if that
/// filesystem is not mounted, and stays the same if another disk is mounted in its place.
pub(super) fn mount_depth(path: &Path) -> usize {
    let Some(existing) = path.ancestors().find_map(|dir| dir.canonicalize().ok()) else { return 0 };
    let device_of = |dir: &Path| dir.metadata().ok().map(|metadata| metadata.dev());
    let device = device_of(&existing);
    let mount_point = existing.ancestors().take_while(|dir| device_of(dir) == device).last();
    mount_point.map_or(0, |dir| dir.components().count())
}

/// Returns the generation of the log in `logs`, or `None` if the generation file is missing or
/// damaged.
pub(crate) fn generation_of(logs: &Path) -> Result<Option<u64>> {
    let path = logs.join(GENERATION);
    let Some(text) = read_metadata_file(&path)? else { return Ok(None) };
    let fields = MetadataFields::parse(&path, &text, TITLE, "");
    Ok(fields.and_then(|fields| fields.number("generation", 16)).ok())
}

fn encode_sector(generation: u64, lines: &str) -> Vec<u8> {
    let mut bytes = append_checksum(format!("{TITLE}\ngeneration={generation:016x}\n{lines}"));
    assert!(bytes.len() < SECTOR_BYTES, "{} bytes do not fit in one sector", bytes.len());
    bytes.resize(SECTOR_BYTES - 1, b' ');
    bytes.push(b'\n');
    bytes
}

fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).custom_flags(libc::O_NOFOLLOW).open(path)
}

fn overwrite(path: &Path, sector: &[u8]) -> Result<()> {
    if !path.symlink_metadata().is_ok_and(|metadata| metadata.len() == SECTOR_BYTES as u64) {
        return replace_file(path, sector);
    }
    let file = open(path).context("open", path)?;
    file.write_all_at(sector, 0).and_then(|()| file.sync_data()).context("write", path)
}

/// Updates the extent file as the log grows. It uses its own thread so that the log writer never
/// waits for the snapshot disk.
pub(crate) struct LogExtentRecorder {
    worker: WorkerThread<LogExtentTask>,
    progress: Arc<DurableProgress>,
}

struct DurableProgress {
    zxid: AtomicI64,
    /// Whether the thread will read `zxid` again without being woken.
    is_awake: AtomicBool,
}

enum LogExtentCommand {
    Record,
    Restore,
}

struct LogExtentTask {
    paths: DataPaths,
    extent: LogExtentRecord,
    /// The extent file, or `None` until there has been space to save it.
    file: Option<File>,
    progress: Arc<DurableProgress>,
    next_write_at: Option<Instant>,
    has_failed: bool,
}

impl LogExtentRecorder {
    /// Records that the log has a segment and ends at `zxid`, and starts the thread. A full disk
    /// must not prevent the server from starting, so [`Self::restore_removed_files`] then retries.
    pub(crate) fn start(paths: &DataPaths, zxid: Zxid) -> Result<LogExtentRecorder> {
        let mut task = LogExtentTask::new(paths, zxid)?;
        match task.save() {
            Err(error) if error.is_full() => task.report(Err(error)),
            other => other?,
        }
        let progress = Arc::clone(&task.progress);
        let worker = WorkerThread::start("zk-extent", task, &(Arc::new(|| ()) as WakeFn));
        let worker = worker.context("start a thread for", &paths.data.join(EXTENT))?;
        Ok(LogExtentRecorder { worker, progress })
    }

    /// Schedules a durable zxid to be recorded. Dropping the recorder flushes the last value.
    pub(crate) fn record(&self, zxid: Zxid) {
        if self.progress.zxid.swap(zxid.0, SeqCst) != zxid.0
            && !self.progress.is_awake.swap(true, SeqCst)
        {
            self.worker.submit(LogExtentCommand::Record);
        }
    }

    /// Recreates the extent and generation files if either of them is missing or was not saved.
    pub(crate) fn restore_removed_files(&self) {
        self.worker.submit(LogExtentCommand::Restore);
    }
}

impl WorkerTask for LogExtentTask {
    type Request = LogExtentCommand;
    type Report = ();

    fn on_request(&mut self, command: LogExtentCommand) -> Option<()> {
        if let LogExtentCommand::Restore = command
            && let Err(error) = self.restore()
        {
            self.report(Err(error));
        }
        self.next_write_at = Some(Instant::now() + RECORD_EVERY);
        self.write();
        None
    }

    fn deadline(&self) -> Option<Instant> {
        self.next_write_at
    }

    fn on_deadline(&mut self) -> Option<()> {
        self.next_write_at = None;
        self.progress.is_awake.store(false, SeqCst);
        self.write();
        None
    }
}

impl Drop for LogExtentTask {
    fn drop(&mut self) {
        self.write();
    }
}

impl LogExtentTask {
    fn new(paths: &DataPaths, zxid: Zxid) -> Result<LogExtentTask> {
        let stored = LogExtentRecord::load(&paths.data)?.unwrap_or_default();
        Ok(LogExtentTask {
            paths: paths.clone(),
            extent: LogExtentRecord { zxid, has_log: true, ..stored },
            file: None,
            progress: Arc::new(DurableProgress { zxid: zxid.0.into(), is_awake: false.into() }),
            next_write_at: None,
            has_failed: false,
        })
    }

    fn save(&mut self) -> Result<()> {
        self.extent.save_in(&self.paths)?;
        remove(&self.paths.logs.join(WAS_CUT))?;
        let path = self.paths.data.join(EXTENT);
        self.file = Some(open(&path).context("open", &path)?);
        Ok(())
    }

    fn restore(&mut self) -> Result<()> {
        if self.file.is_none()
            || !exists(&self.paths.data.join(EXTENT))?
            || !exists(&self.paths.logs.join(GENERATION))?
        {
            self.save()?;
        }
        Ok(())
    }

    fn write(&mut self) {
        let zxid = Zxid(self.progress.zxid.load(SeqCst));
        if std::mem::replace(&mut self.extent.zxid, zxid) == zxid {
            return;
        }
        let Some(file) = &self.file else { return };
        // If the write fails, the file keeps an older zxid, which is still a valid lower bound.
        let written = file.write_all_at(&self.extent.encode(), 0);
        self.report(written.context("write", &self.paths.data));
    }

    /// Logs the first of a series of failures.
    fn report(&mut self, result: Result<()>) {
        if let Err(error) = &result
            && !self.has_failed
        {
            log::warn!("disk: extent_not_saved error=\"{error}\"");
        }
        self.has_failed = result.is_err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mount_point_is_found_even_for_a_missing_path() {
        assert_eq!(mount_depth(Path::new("/missing/log")), 1);
        assert_eq!(mount_depth(Path::new("/proc/self/missing")), 2);
    }

    #[test]
    fn recording_resumes_after_a_startup_that_could_not_save_the_extent() {
        let home = tempfile::tempdir().unwrap();
        let paths = DataPaths::new(home.path(), None);
        std::fs::create_dir_all(&paths.data).unwrap();
        LogExtentRecord::start_generation(&paths, Zxid(3), true).unwrap();
        let mut task = LogExtentTask::new(&paths, Zxid(5)).unwrap();
        for (zxid, command, expected) in [
            (6, LogExtentCommand::Record, 3),
            (7, LogExtentCommand::Restore, 7),
            (8, LogExtentCommand::Record, 8),
        ] {
            task.progress.zxid.store(zxid, SeqCst);
            task.on_request(command);
            assert_eq!(LogExtentRecord::load(&paths.data).unwrap().unwrap().zxid, Zxid(expected));
        }
    }
}
