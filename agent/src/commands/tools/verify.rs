//! Verifies all checksums in a data directory, and checks that no transactions are missing.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use super::dump_log::ProgressFn;
use crate::disk::apache::import;
use crate::disk::apache::log::{NextRecord, ZooKeeperLogReader};
use crate::disk::apache::snapshot::read_snapshot;
use crate::disk::directory::completeness::{
    check_directories, check_end, lost_files_remedy, stored_zxid,
};
use crate::disk::directory::identity::{DirectoryIdentity, load_epochs};
use crate::disk::directory::layout::{list_segments, list_snapshots};
use crate::disk::directory::log_extent::WAS_CUT;
use crate::disk::directory::past_files::list_past;
use crate::disk::directory::paths::{DataPaths, LOCK};
use crate::disk::directory::provenance;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::is_purged;
use crate::disk::log::segment_set::{LogItem, SegmentSet};
use crate::disk::recovery::{lost_files, recover};
use crate::disk::replay::ReplayTarget;
use crate::disk::retries::ReadRetries;
use crate::disk::snapshots::snapshot::{SnapshotError, SnapshotReader};
use crate::disk::source::MappedFile;
use crate::sys::file::is_locked;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileVerdict {
    /// The file is intact.
    Good,
    /// The file is damaged, but the server skips it because other files contain the same data.
    Skipped,
    /// The file is damaged, and the server cannot start without it.
    Bad,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyFinding {
    pub verdict: FileVerdict,
    /// A one-line description that includes the file name.
    pub line: String,
    /// A shorter form for a terminal, if `line` repeats the verdict.
    pub summary: Option<String>,
    pub subject: FindingSubject,
}

impl VerifyFinding {
    /// Returns a finding about a file, without a summary.
    pub fn new(verdict: FileVerdict, line: String) -> VerifyFinding {
        VerifyFinding { verdict, line, summary: None, subject: FindingSubject::File }
    }
}

/// What a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingSubject {
    File,
    /// A snapshot of ZooKeeper that an import would skip.
    SkippedSnapshot,
    /// The complete history in ZooKeeper's files, which ends at this zxid.
    History(Zxid),
}

/// Checks all zk-agent and ZooKeeper files in a data directory, and passes each result to
/// `on_finding`. Returns `true` if all the files that the server needs are intact.
///
/// The files are neither locked nor modified. The verdict comes from the same code that loads them
/// at startup.
///
/// # Errors
/// Fails if an I/O error prevents reading a directory or file.
pub fn verify(
    data_dir: &Path,
    log_dir: Option<&Path>,
    on_finding: &mut dyn FnMut(VerifyFinding),
    progress: &mut ProgressFn<'_>,
) -> Result<bool> {
    let mut verifier =
        DirectoryVerifier { on_finding, progress, total_bytes: 0, done_bytes: 0, is_good: true };
    let dirs = DataPaths::for_reading(data_dir, log_dir);
    let needs_zookeeper_files = verifier.check_native_files(&dirs)?;
    verifier.check_zookeeper_files(&dirs, needs_zookeeper_files)?;
    (verifier.progress)(verifier.total_bytes, verifier.total_bytes);
    Ok(verifier.is_good)
}

struct DirectoryVerifier<'c> {
    on_finding: &'c mut dyn FnMut(VerifyFinding),
    progress: &'c mut ProgressFn<'c>,
    total_bytes: u64,
    done_bytes: u64,
    is_good: bool,
}

impl DirectoryVerifier<'_> {
    fn report(&mut self, is_good: bool, line: String) {
        self.is_good &= is_good;
        let verdict = if is_good { FileVerdict::Good } else { FileVerdict::Bad };
        (self.on_finding)(VerifyFinding::new(verdict, line));
    }

    /// Reports an intact file, and optionally what it contains.
    fn report_intact(&mut self, path: &Path, contents: Option<&str>) {
        let path = path.display();
        let (line, summary) = match contents {
            Some(contents) => (format!("{path}: good, {contents}"), format!("{path}: {contents}")),
            None => (format!("{path}: good"), path.to_string()),
        };
        let finding = VerifyFinding::new(FileVerdict::Good, line);
        (self.on_finding)(VerifyFinding { summary: Some(summary), ..finding });
    }

    /// Reports damaged files. They count as failures only if they are `needed` at startup.
    fn report_damaged(&mut self, needed: bool, lines: Vec<String>) {
        for line in lines {
            if needed {
                self.report(false, line);
            } else {
                let line = format!("{line}; not needed, a start skips it");
                (self.on_finding)(VerifyFinding::new(FileVerdict::Skipped, line));
            }
        }
    }

    fn add_to_total<'p>(&mut self, paths: impl Iterator<Item = &'p PathBuf>) {
        self.total_bytes += paths.map(|path| file_bytes(path)).sum::<u64>();
    }

    fn file_done(&mut self, path: &Path) {
        self.done_bytes += file_bytes(path);
        (self.progress)(self.done_bytes, self.total_bytes);
    }

    /// Checks the zk-agent files. Returns whether the server would also read ZooKeeper's files at
    /// startup.
    fn check_native_files(&mut self, dirs: &DataPaths) -> Result<bool> {
        if !dirs.data.is_dir() && list_segments(&dirs.logs)?.is_empty() {
            return Ok(true);
        }
        self.check_metadata_files(dirs);
        let Ok(identity) = lost_files::identity(dirs) else { return Ok(false) };
        let refusal = if self.is_good { startup_error(dirs)? } else { None };

        let mut damaged = Vec::new();
        for past in list_past(dirs)? {
            self.check_snapshots(&past.snapshots, identity.directory_id, &mut damaged);
            self.check_segments(&SegmentSet::from_files(&past.segments)?, &mut damaged)?;
        }
        let set = SegmentSet::list(&dirs.logs)?;
        let snapshots = list_snapshots(&dirs.data)?;
        let newest = self.check_snapshots(&snapshots, identity.directory_id, &mut damaged);
        self.check_segments(&set, &mut damaged)?;

        if let Some(refusal) = refusal {
            let cause = refusal.cause();
            damaged.retain(|line| *line != cause);
            damaged.push(if refusal.is_damage() && identity.server_id > 0 {
                format!("{cause}; a member gets its data from the others, never by a cut")
            } else {
                refusal.to_string()
            });
            self.report_damaged(true, damaged);
            return Ok(false);
        }

        if let (Some(began), Some((oldest, _))) = (set.base_zxid(), snapshots.first()) {
            let is_from_start = began == identity.imported_zxid.unwrap_or(Zxid::ZERO);
            match set.index_above(*oldest) {
                None => damaged.push(format!("the log from {oldest} to {began} is missing")),
                Some(1..) if !is_from_start && began < *oldest => {
                    let line = format!(
                        "the history begins at {oldest}: the state that the older log continues \
                         is missing, or a purge has not finished"
                    );
                    self.report(true, line);
                }
                Some(_) => {}
            }
        }

        self.report_damaged(false, damaged);
        if let Some(base) = newest {
            self.report(true, format!("the log goes on from the snapshot at {base}"));
        }
        let is_unused = snapshots.is_empty() && set.base_zxid().is_none();
        Ok(newest.is_none() && (identity.imported_zxid.is_some() || is_unused))
    }

    fn check_metadata_files(&mut self, dirs: &DataPaths) {
        let identity = dirs.identity_path();
        let epochs = dirs.epochs_path();
        for (path, exists) in [
            (&identity, DirectoryIdentity::load(&identity).map(|loaded| loaded.is_some())),
            (&epochs, load_epochs(&epochs).map(|loaded| loaded.is_some())),
        ] {
            match exists {
                Ok(true) => self.report_intact(path, None),
                Ok(false) => self.report(true, format!("{}: absent", path.display())),
                Err(error) => self.report(false, error.to_string()),
            }
        }
    }

    /// Checks each snapshot, and returns the zxid of the newest one that is intact.
    fn check_snapshots(
        &mut self,
        files: &[(Zxid, PathBuf)],
        cluster: u128,
        damaged: &mut Vec<String>,
    ) -> Option<Zxid> {
        self.add_to_total(files.iter().map(|(_, path)| path));
        let mut newest = None;
        for (zxid, path) in files {
            match self.count_pieces(path, *zxid, cluster) {
                Ok(pieces) => {
                    newest = Some(*zxid);
                    self.report_intact(path, Some(&format!("{pieces} pieces")));
                }
                Err(_) if is_purged(path) => {}
                Err(error) => damaged.push(format!("{}: {error}", path.display())),
            }
            self.file_done(path);
        }
        newest
    }

    fn count_pieces(
        &mut self,
        path: &Path,
        zxid: Zxid,
        cluster: u128,
    ) -> std::result::Result<u64, SnapshotError> {
        let mut reader = SnapshotReader::open(path, zxid, cluster)?;
        let mut pieces = 0;
        while reader.next_piece()?.is_some() {
            pieces += 1;
            (self.progress)(self.done_bytes + reader.progress().0, self.total_bytes);
        }
        Ok(pieces)
    }

    fn check_segments(&mut self, set: &SegmentSet, damaged: &mut Vec<String>) -> Result<()> {
        self.add_to_total(set.segments.iter().map(|segment| &segment.path));
        for (index, segment) in set.segments.iter().enumerate() {
            let mut first_gap = None;
            let read = set.read_one(index, &mut |item| {
                let LogItem::Gap(gap) = item else { return Ok(ControlFlow::Continue(())) };
                first_gap = Some(gap);
                Ok(ControlFlow::Break(()))
            });
            match (read, first_gap) {
                _ if is_purged(&segment.path) => {}
                (Err(error), _) if error.is_purged_file() => {}
                (Err(error), _) => return Err(error),
                (Ok(_), Some(gap)) => damaged.push(DiskError::from(gap).cause()),
                (Ok(_), None) => {
                    let first = segment.first.map(|first| format!("txns from {} on", first.zxid));
                    let contents = first.as_deref().unwrap_or("no txns");
                    self.report_intact(&segment.path, Some(contents));
                }
            }
            self.file_done(&segment.path);
        }
        Ok(())
    }

    fn check_zookeeper_files(&mut self, dirs: &DataPaths, needed: bool) -> Result<()> {
        let files = import::list(&dirs.zookeeper_data, &dirs.zookeeper_logs)?;
        if files.is_empty() {
            return Ok(());
        }
        self.add_to_total(files.snapshots.iter().map(|(_, path, _)| path));
        self.add_to_total(files.logs.iter().map(|(_, path)| path));

        let mut damaged = Vec::new();
        for (_, path, compression) in &files.snapshots {
            match read_snapshot(path, *compression, &mut DiscardingReplay) {
                Ok(summary) => {
                    self.report_intact(path, Some(&format!("{} znodes", summary.znodes)));
                }
                Err(_) if is_purged(path) => {}
                Err(detail) => damaged.push(format!("{}: {detail}", path.display())),
            }
            self.file_done(path);
        }
        for (_, path) in &files.logs {
            match self.check_zookeeper_log(path) {
                Ok((true, contents)) => self.report_intact(path, Some(&contents)),
                Ok((false, detail)) => damaged.push(format!("{}: {detail}", path.display())),
                Err(_) if is_purged(path) => {}
                Err(error) => return Err(error),
            }
            self.file_done(path);
        }

        let mut retries = ReadRetries::default();
        let imported = loop {
            match import::import(&dirs.zookeeper_data, &dirs.zookeeper_logs, &mut DiscardingReplay)
            {
                // A running ZooKeeper server may purge a file after it was listed.
                Err(error) if error.is_missing_file() && retries.wait() => {}
                result => break result,
            }
        };
        match imported {
            Ok(imported) => {
                self.report_damaged(false, damaged);
                let Some(imported) = imported else { return Ok(()) };
                let mut report = |subject, line| {
                    (self.on_finding)(VerifyFinding {
                        subject,
                        ..VerifyFinding::new(FileVerdict::Good, line)
                    })
                };
                for (index, note) in imported.notes.into_iter().enumerate() {
                    let is_skipped = imported.skipped_snapshots.contains(&index);
                    let subject = if is_skipped {
                        FindingSubject::SkippedSnapshot
                    } else {
                        FindingSubject::File
                    };
                    report(subject, note);
                }
                let line = format!("version-2 makes one history up to {}", imported.last);
                report(FindingSubject::History(imported.last), line);
            }
            Err(error @ DiskError::Io { .. }) => return Err(error),
            Err(error) => {
                damaged.push(error.to_string());
                self.report_damaged(needed, damaged);
            }
        }
        Ok(())
    }

    fn check_zookeeper_log(&mut self, path: &Path) -> Result<(bool, String)> {
        let file = MappedFile::open(path).context("open", path)?;
        let mut reader = match ZooKeeperLogReader::new(&file).context("read", path)? {
            Ok(reader) => reader,
            Err(detail) => return Ok((false, detail.to_owned())),
        };
        let mut txns = 0u64;
        loop {
            let offset = reader.progress().0;
            (self.progress)(self.done_bytes + offset, self.total_bytes);
            match reader.next_record().context("read", path)? {
                NextRecord::Record(_) => txns += 1,
                NextRecord::End => return Ok((true, format!("{txns} txns"))),
                NextRecord::Invalid(detail) => {
                    return Ok((false, format!("offset {offset}: {detail}")));
                }
            }
        }
    }
}

fn file_bytes(path: &Path) -> u64 {
    path.metadata().map_or(0, |metadata| metadata.len())
}

/// Returns the error that the server would report for these files at startup, if any. If the server
/// is running, only the durable part of its log is checked.
fn startup_error(dirs: &DataPaths) -> Result<Option<DiskError>> {
    let is_running = || is_locked(&dirs.data.join(LOCK));
    let mut retries = ReadRetries::default();
    loop {
        let was_running = is_running();
        match load_as_at_startup(dirs, was_running) {
            Err(_) if (was_running || is_running()) && retries.wait() => {}
            Err(error @ DiskError::Io { .. }) => return Err(error),
            result => return Ok(result.err()),
        }
    }
}

fn load_as_at_startup(dirs: &DataPaths, is_running: bool) -> Result<()> {
    let committed = provenance::load(&dirs.data)?.provenance.unwrap_or_default().floor;
    let stored = stored_zxid(dirs)?;
    let through = is_running.then_some(stored.max(committed));
    let (last, _) = recover::read(dirs, through, &mut DiscardingReplay)?;
    check_directories(dirs)?;
    check_end(dirs, last, stored, false)?;
    if last < committed && !dirs.logs.join(WAS_CUT).exists() {
        let detail = format!("the data ends at {last}, and {committed} was committed");
        return Err(DiskError::Damaged { detail, remedy: lost_files_remedy(dirs) });
    }
    Ok(())
}

/// A replay target that checks that each transaction can be decoded, and then discards it.
struct DiscardingReplay;

impl ReplayTarget for DiscardingReplay {
    fn txn(&mut self, _: Zxid, bytes: &[u8]) -> std::result::Result<(), zk_core::LoadError> {
        zk_core::txn::Txn::decode(bytes).map(|_| ()).map_err(zk_core::LoadError::Decode)
    }
}
