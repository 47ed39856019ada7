//! What a server has stored at least, so that a start can tell all of its files from a part of them.
//!
//! ```text
//! <dataDir>/zk-agent/extent                <dataLogDir>/zk-agent/generation
//! generation=<hex>   new at each rewrite   generation=<hex>   the same
//! zxid=0x100000002   was durable
//! has_log=1          a segment was made
//! log_dir=/log       only if it is another place
//! mount_depth=2      of the log's file system
//! ```
//! Each file is one sector and is overwritten in place, which needs no free space. `zxid` is raised only
//! after the log is durable, so that needs no sync. Older releases have neither file and ignore both.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use zk_wire::Zxid;

use super::folders::Folders;
use super::identity::{Fields, read, replace, seal};
use crate::disk::error::{Context, Result};
use crate::disk::files::{exists, remove};
use crate::sys::file::random_u64;
use crate::worker::{Task, Wake, Worker};

/// The file beside the snapshots.
pub const EXTENT: &str = "extent";
/// The file beside the log.
pub const GENERATION: &str = "generation";
/// An empty file beside a log that the operator has cut, until the next start.
pub const WAS_CUT: &str = "was-cut";

const TITLE: &str = "zk-agent extent";
/// How long the file lags behind the log at most, unless its disk is slow.
const RECORD_EVERY: Duration = Duration::from_millis(20);
/// With the usual `syncLimit`, a member whose disk stalls for longer stops serving.
const LOG_WAIT_MAX: Duration = Duration::from_secs(15);
const SECTOR_BYTES: usize = 512;
/// A longer `dataLogDir` is not recorded; `move-data` must be given it.
const PATH_BYTES_MAX: usize = 384;

/// The content of the file `extent`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// Tells a log from its copies that were made before the history changed.
    pub generation: u64,
    /// The history reaches at least this far.
    pub zxid: Zxid,
    /// The log has a segment.
    pub has_log: bool,
    /// Where the log was. No refusal depends on it, so that directories can be moved whole.
    pub log_dir: Option<PathBuf>,
    /// The number of path components in the mount point of the log's file system; 0 if unknown.
    pub mount_depth: usize,
}

impl Extent {
    /// Reads it from our data folder; `None` when it is missing or damaged.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn load(data: &Path) -> Result<Option<Extent>> {
        let path = data.join(EXTENT);
        Ok(read(&path)?.and_then(|text| Extent::decode(&path, &text)))
    }

    /// Saves it durably in our data folder.
    pub(crate) fn save(&self, data: &Path) -> Result<()> {
        overwrite(&data.join(EXTENT), &self.encode())
    }

    /// Saves both files durably, with the place of the log.
    pub(crate) fn save_in(&mut self, folders: &Folders) -> Result<()> {
        self.log_dir =
            if folders.is_split() { std::path::absolute(&folders.log_dir).ok() } else { None };
        self.mount_depth = self.log_dir.as_deref().map_or(0, mount_depth);
        self.save(&folders.data)?;
        if generation_of(&folders.logs)? == Some(self.generation) {
            return Ok(());
        }
        overwrite(&folders.logs.join(GENERATION), &encode_sector(self.generation, ""))
    }

    /// Begins a new generation, whose history ends at `zxid`.
    pub(crate) fn renew(folders: &Folders, zxid: Zxid, has_log: bool) -> Result<()> {
        let generation = random_u64().context("draw an id for", &folders.logs)?;
        Extent { generation, zxid, has_log, ..Extent::default() }.save_in(folders)
    }

    fn decode(path: &Path, text: &str) -> Option<Extent> {
        let fields = Fields::parse(path, text, TITLE, "").ok()?;
        Some(Extent {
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

/// Counts the path components of the mount point that contains `path`. The number drops when that file
/// system is not mounted, and stays the same when another disk is mounted in its place.
pub(super) fn mount_depth(path: &Path) -> usize {
    let Some(existing) = path.ancestors().find_map(|dir| dir.canonicalize().ok()) else { return 0 };
    let device_of = |dir: &Path| dir.metadata().ok().map(|metadata| metadata.dev());
    let device = device_of(&existing);
    let mount_point = existing.ancestors().take_while(|dir| device_of(dir) == device).last();
    mount_point.map_or(0, |dir| dir.components().count())
}

/// Waits until a running server's log contains `applied`, because a member may answer a write before its
/// own disk has it. If the wait times out, reading the log reports the missing transactions.
pub fn wait_until_logged(folders: &Folders, applied: Zxid) {
    let began = Instant::now();
    let lags = || matches!(Extent::load(&folders.data), Ok(Some(extent)) if extent.zxid < applied);
    // The first zxid of an epoch belongs to no transaction.
    while applied.counter() != 0 && lags() && began.elapsed() < LOG_WAIT_MAX {
        std::thread::sleep(RECORD_EVERY / 2);
    }
}

/// The generation of the log in this folder; `None` when its file is missing or damaged.
pub(crate) fn generation_of(logs: &Path) -> Result<Option<u64>> {
    let path = logs.join(GENERATION);
    let Some(text) = read(&path)? else { return Ok(None) };
    let fields = Fields::parse(&path, &text, TITLE, "");
    Ok(fields.and_then(|fields| fields.number("generation", 16)).ok())
}

fn encode_sector(generation: u64, lines: &str) -> Vec<u8> {
    let mut bytes = seal(format!("{TITLE}\ngeneration={generation:016x}\n{lines}"));
    assert!(bytes.len() < SECTOR_BYTES, "{} bytes", bytes.len());
    bytes.resize(SECTOR_BYTES - 1, b' ');
    bytes.push(b'\n');
    bytes
}

fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).custom_flags(libc::O_NOFOLLOW).open(path)
}

fn overwrite(path: &Path, sector: &[u8]) -> Result<()> {
    if !path.symlink_metadata().is_ok_and(|metadata| metadata.len() == SECTOR_BYTES as u64) {
        return replace(path, sector);
    }
    let file = open(path).context("open", path)?;
    file.write_all_at(sector, 0).and_then(|()| file.sync_data()).context("write", path)
}

/// Raises the extent while the log grows. It has a thread, so that the log never waits for the disk of
/// the snapshots.
pub(crate) struct Recorder {
    worker: Worker<ExtentTask>,
    progress: Arc<DurableProgress>,
}

struct DurableProgress {
    zxid: AtomicI64,
    /// The thread will look at `zxid` again without an order.
    is_awake: AtomicBool,
}

enum ExtentCommand {
    Record,
    Restore,
}

struct ExtentTask {
    folders: Folders,
    extent: Extent,
    file: File,
    progress: Arc<DurableProgress>,
    next_write_at: Option<Instant>,
    has_failed: bool,
}

impl Recorder {
    /// Records that the log has a segment and ends at `zxid`. `None` on a full disk, where a server
    /// starts all the same.
    pub(crate) fn start(folders: &Folders, zxid: Zxid) -> Result<Option<Recorder>> {
        let mut extent =
            Extent { zxid, has_log: true, ..Extent::load(&folders.data)?.unwrap_or_default() };
        match extent.save_in(folders) {
            Err(error) if error.is_full() => {
                log::warn!("disk: extent_not_saved error=\"{error}\"");
                return Ok(None);
            }
            other => other?,
        }
        remove(&folders.logs.join(WAS_CUT))?;

        let path = folders.data.join(EXTENT);
        let file = open(&path).context("open", &path)?;
        let progress = Arc::new(DurableProgress { zxid: zxid.0.into(), is_awake: false.into() });
        let task = ExtentTask {
            folders: folders.clone(),
            extent,
            file,
            progress: Arc::clone(&progress),
            next_write_at: None,
            has_failed: false,
        };
        let worker = Worker::start("zk-extent", task, &(Arc::new(|| ()) as Wake));
        Ok(Some(Recorder { worker: worker.context("start a thread for", &path)?, progress }))
    }

    /// Has a durable zxid recorded soon, at the latest when this is dropped.
    pub(crate) fn record(&self, zxid: Zxid) {
        if self.progress.zxid.swap(zxid.0, SeqCst) != zxid.0
            && !self.progress.is_awake.swap(true, SeqCst)
        {
            self.worker.order(ExtentCommand::Record);
        }
    }

    /// Writes both files again, if another program has removed either.
    pub(crate) fn restore_removed_files(&self) {
        self.worker.order(ExtentCommand::Restore);
    }
}

impl Task for ExtentTask {
    type Order = ExtentCommand;
    type Report = ();

    fn on_order(&mut self, order: ExtentCommand) -> Option<()> {
        if let ExtentCommand::Restore = order
            && let Err(error) = self.restore()
        {
            log::warn!("disk: extent_not_saved error=\"{error}\"");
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

impl Drop for ExtentTask {
    fn drop(&mut self) {
        self.write();
    }
}

impl ExtentTask {
    fn restore(&mut self) -> Result<()> {
        let path = self.folders.data.join(EXTENT);
        if !exists(&path)? || !exists(&self.folders.logs.join(GENERATION))? {
            self.extent.save_in(&self.folders)?;
            self.file = open(&path).context("open", &path)?;
        }
        Ok(())
    }

    fn write(&mut self) {
        let zxid = Zxid(self.progress.zxid.load(SeqCst));
        if std::mem::replace(&mut self.extent.zxid, zxid) == zxid {
            return;
        }
        // After a failure the older zxid stays, which is still true.
        let written = self.file.write_all_at(&self.extent.encode(), 0);
        if let Err(error) = &written
            && !self.has_failed
        {
            log::warn!("disk: extent_not_saved error=\"{error}\"");
        }
        self.has_failed = written.is_err();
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
}
