//! Prints a zk-agent or ZooKeeper transaction log, one transaction per line.

use std::fs::File;
use std::io::{self, Read, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use zk_core::txn::Txn;
use zk_wire::Zxid;
use zk_wire::path::is_inside;

use super::txn_format::{DataDisplayFormat, json_line, text_line};
use crate::disk::apache::file_names::ZooKeeperFiles;
use crate::disk::apache::log::{NextRecord, ZooKeeperLogReader};
use crate::disk::directory::layout::list_segments;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::is_purged;
use crate::disk::log::segment_set::{ListedSegment, LogItem, SegmentSet};
use crate::disk::retries::ReadRetries;
use crate::disk::source::MappedFile;
use crate::history::{HistoryMoment, changes};

/// The selection and output format of the transactions to print.
#[derive(Clone, Debug)]
pub struct DumpOptions {
    /// Whether to print JSON objects instead of text.
    pub json: bool,
    pub data: DataDisplayFormat,
    /// The first zxid to show.
    pub from: Zxid,
    /// The last zxid to show.
    pub to: Zxid,
    pub filter: TxnFilter,
}

/// A filter that selects transactions by path and time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnFilter {
    /// If set, only transactions that change this znode or one of its descendants match.
    pub path: Option<String>,
    pub since: Option<HistoryMoment>,
    pub before: Option<HistoryMoment>,
}

impl TxnFilter {
    /// Returns whether a transaction matches. One that cannot be decoded always matches, so that
    /// the error is reported.
    fn matches(&self, zxid: Zxid, bytes: &[u8]) -> bool {
        if *self == TxnFilter::default() {
            return true;
        }
        let Ok(txn) = Txn::decode(bytes) else { return true };
        let is_reached = |moment: HistoryMoment| moment.is_reached(zxid, txn.header.time_ms);
        // Check every transaction individually, because timestamps in a log can go backward.
        if self.before.is_some_and(is_reached) || !self.since.is_none_or(is_reached) {
            return false;
        }
        let mut matches = self.path.is_none();
        if let Some(root) = &self.path {
            changes::for_each_change(&txn, |path, _| matches |= is_inside(root, path));
        }
        matches
    }
}

impl Default for DumpOptions {
    fn default() -> DumpOptions {
        DumpOptions {
            json: false,
            data: DataDisplayFormat::Length,
            from: Zxid(i64::MIN),
            to: Zxid(i64::MAX),
            filter: TxnFilter::default(),
        }
    }
}

/// A progress callback, which receives the bytes processed so far and the total bytes.
pub type ProgressFn<'p> = dyn FnMut(u64, u64) + 'p;

/// Prints the transactions of a log to `out`, and returns how many were printed.
///
/// `path` can be a zk-agent segment, a ZooKeeper log file, a `dataDir` or `dataLogDir`, or their
/// `zk-agent` or `version-2` subdirectory. If a directory has logs in both formats, the zk-agent
/// log is printed.
///
/// # Errors
/// Fails on an I/O error or a damaged log. Intact transactions are printed before the damage is
/// reported. Also fails if a server purges an unread file after the output has begun.
pub fn dump(
    path: &Path,
    options: &DumpOptions,
    out: &mut dyn Write,
    progress: &mut ProgressFn<'_>,
) -> Result<u64> {
    let mut printer =
        LogPrinter { options, out, progress, total_bytes: 0, finished_bytes: 0, shown: 0 };
    let is_present = path.exists();
    let mut retries = ReadRetries::default();
    while let Err(error) = printer.print_log(path) {
        let purged = if is_present { purged_file(&error, path) } else { None };
        let Some(purged) = purged else { return Err(without_cut_advice(error)) };
        if printer.shown > 0 || !retries.wait() {
            let reason = "the server has purged this file, so the output is incomplete; try \
                          again, and redirect the output to a file or use --since";
            return Err(io::Error::other(reason)).context("read", purged);
        }
    }

    (printer.progress)(printer.total_bytes, printer.total_bytes);
    printer.out.flush().context("print the transactions in", path)?;
    Ok(printer.shown)
}

/// Returns the file at or below `input` that caused `error` by being deleted or recycled.
fn purged_file<'e>(error: &'e DiskError, input: &Path) -> Option<&'e Path> {
    let (DiskError::Io { path, .. } | DiskError::Corrupt { path, .. }) = error else { return None };
    (path.starts_with(input) && is_purged(path)).then_some(path)
}

/// Removes the advice to cut the log from a corruption error. The damage may predate the snapshots,
/// in which case a cut would discard transactions unnecessarily.
fn without_cut_advice(error: DiskError) -> DiskError {
    if !matches!(error, DiskError::Corrupt { .. }) || !error.is_damage() {
        return error;
    }
    let remedy = "the output omits the damaged transactions; run zk-agent verify to see whether \
                  the server needs them";
    DiskError::Damaged { detail: error.cause(), remedy: remedy.into() }
}

/// Returns whether the log at `path` is in zk-agent's format, and the files that it consists of.
fn find_log_files(path: &Path) -> Result<(bool, Vec<PathBuf>)> {
    if !path.is_dir() {
        return Ok((is_native_segment(path).context("read", path)?, vec![path.to_owned()]));
    }
    for dir in [path.join("zk-agent"), path.to_owned()] {
        let segments = list_segments(&dir)?;
        if !segments.is_empty() {
            return Ok((true, segments.into_iter().map(|(_, path)| path).collect()));
        }
    }
    for dir in [path.join("version-2"), path.to_owned()] {
        let files = ZooKeeperFiles::list(&dir).context("list", &dir)?;
        if !files.logs.is_empty() {
            return Ok((false, files.logs.into_iter().map(|(_, path)| path).collect()));
        }
    }
    Err(no_log_error(format!("{} holds no transaction log", path.display())))
}

fn no_log_error(detail: String) -> DiskError {
    let remedy = "specify a log file, a dataDir, or a version-2 directory".into();
    DiskError::Refused { detail, remedy }
}

fn is_native_segment(path: &Path) -> io::Result<bool> {
    let mut magic = [0u8; 4];
    let read = File::open(path)?.read(&mut magic)?;
    Ok(&magic[..read] == b"zkag")
}

struct LogPrinter<'d> {
    options: &'d DumpOptions,
    out: &'d mut dyn Write,
    progress: &'d mut ProgressFn<'d>,
    total_bytes: u64,
    finished_bytes: u64,
    shown: u64,
}

impl LogPrinter<'_> {
    fn print_log(&mut self, path: &Path) -> Result<()> {
        let (is_native, files) = find_log_files(path)?;
        self.finished_bytes = 0;
        self.total_bytes = 0;
        for file in &files {
            self.total_bytes += std::fs::metadata(file).context("read", file)?.len();
        }

        if !is_native {
            return files.iter().try_for_each(|file| self.print_zookeeper_log(file));
        }
        let set = match files[0].parent() {
            Some(dir) if path.is_dir() => SegmentSet::list(dir)?,
            _ => SegmentSet { segments: vec![ListedSegment::read(path, None)?], unfinished: None },
        };
        self.print_segments(&set)
    }

    fn show(&mut self, offset: u64, zxid: Zxid, txn: &[u8]) -> io::Result<()> {
        (self.progress)(self.finished_bytes + offset, self.total_bytes);
        if !self.options.filter.matches(zxid, txn)
            || zxid < self.options.from
            || zxid > self.options.to
        {
            return Ok(());
        }
        let line = if self.options.json { json_line } else { text_line };
        self.shown += 1;
        writeln!(self.out, "{}", line(zxid, txn, self.options.data))
    }

    /// Prints all intact transactions, then returns an error for the first gap in the requested
    /// range, if any.
    fn print_segments(&mut self, set: &SegmentSet) -> Result<()> {
        let mut from = self.options.from;
        if let Some(HistoryMoment::Zxid(since)) = self.options.filter.since {
            from = from.max(since);
        }
        let base = Zxid(from.0.saturating_sub(1));

        let mut first_gap = None;
        let mut segment_bytes = 0;
        let mut follows_gap = false;
        set.read(base, &mut |item| {
            match item {
                LogItem::Segment(segment) => {
                    self.finished_bytes += std::mem::replace(&mut segment_bytes, segment.size)
                }
                LogItem::Gap(gap) => {
                    first_gap.get_or_insert(gap);
                    follows_gap = true;
                }
                LogItem::Txn(head, txn) => {
                    if std::mem::take(&mut follows_gap) && head.resumes_by(base) {
                        first_gap = None;
                    }
                    self.show(head.offset, head.zxid, txn)
                        .context("write to", Path::new("standard output"))?;
                    if head.zxid >= self.options.to {
                        return Ok(ControlFlow::Break(()));
                    }
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        match first_gap {
            Some(gap) => Err(gap.into()),
            None => Ok(()),
        }
    }

    fn print_zookeeper_log(&mut self, path: &Path) -> Result<()> {
        let file = MappedFile::open(path).context("open", path)?;
        let size = file.file.metadata().context("read", path)?.len();
        let corrupt = |offset: u64, last_good: Zxid, detail: &str| DiskError::Corrupt {
            path: path.to_owned(),
            offset,
            last_good,
            detail: detail.to_owned(),
        };
        let mut last = Zxid::ZERO;
        let reader = ZooKeeperLogReader::new(&file).context("read", path)?;
        let is_named_log =
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log"));
        let mut reader = match reader {
            Ok(reader) => reader,
            Err(detail) if is_named_log => return Err(corrupt(0, last, detail)),
            Err(_) => {
                return Err(no_log_error(format!("{} is not a transaction log", path.display())));
            }
        };

        loop {
            let offset = reader.progress().0;
            match reader.next_record().context("read", path)? {
                NextRecord::Record(record) => {
                    last = record.zxid;
                    let shown = self.show(record.offset, record.zxid, record.txn);
                    shown.context("print the transactions in", path)?;
                }
                NextRecord::End => break,
                NextRecord::Invalid(detail) => return Err(corrupt(offset, last, detail)),
            }
        }
        self.finished_bytes += size;
        Ok(())
    }
}
