//! Prints a zk-agent or ZooKeeper transaction log, one transaction per line.

use std::fs::File;
use std::io::{self, Read, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use zk_core::txn::{Txn, TxnHeader};
use zk_wire::path::is_inside;
use zk_wire::{Reader, Zxid};

use super::txn_format::{DataDisplayFormat, json_line, text_line};
use crate::disk::apache::file_names::ZooKeeperFiles;
use crate::disk::apache::log::{NextRecord, ZooKeeperLogReader};
use crate::disk::directory::layout::{list_segments, list_snapshots};
use crate::disk::directory::past_files::list_past;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::is_purged;
use crate::disk::log::segment_set::{ListedSegment, LogItem, SegmentSet};
use crate::disk::retries::ReadRetries;
use crate::disk::source::MappedFile;
use crate::history::segments::HistoryGap;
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

impl DumpOptions {
    /// Returns whether a range of zxids or times was requested.
    fn has_range(&self) -> bool {
        let TxnFilter { since, before, .. } = self.filter;
        self.from != Zxid(i64::MIN) || self.to != Zxid(i64::MAX) || since.or(before).is_some()
    }

    /// Returns the zxid that precedes the requested range, and the last zxid in that range.
    fn zxid_bounds(&self) -> (Zxid, Zxid) {
        let previous = |zxid: Zxid| Zxid(zxid.0.saturating_sub(1));
        let first = match self.filter.since {
            Some(HistoryMoment::Zxid(since)) => self.from.max(since),
            _ => self.from,
        };
        let last = match self.filter.before {
            Some(HistoryMoment::Zxid(before)) => self.to.min(previous(before)),
            _ => self.to,
        };
        (previous(first), last)
    }

    /// Returns whether the range has an explicit start that may select transactions older than
    /// `log`, which contains the transactions after `log_base`.
    fn starts_before(&self, log: &SegmentSet, log_base: Zxid) -> Result<bool> {
        let (base, _) = self.zxid_bounds();
        if log_base <= base.max(Zxid::ZERO) {
            return Ok(false);
        }
        match self.filter.since {
            Some(HistoryMoment::Time(since_ms)) => {
                Ok(first_time_ms(log)?.is_none_or(|time_ms| time_ms >= since_ms))
            }
            _ => Ok(base != Zxid(i64::MIN)),
        }
    }
}

#[cfg(test)]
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

/// The result of printing a log.
#[derive(Debug)]
pub struct DumpSummary {
    /// The number of transactions printed.
    pub shown: u64,
    /// Warnings about transactions that the reader may expect but that were not printed.
    pub warnings: Vec<String>,
}

/// A progress callback, which receives the bytes processed so far and the total bytes.
pub type ProgressFn<'p> = dyn FnMut(u64, u64) + 'p;

/// Prints the transactions of a log to `out`.
///
/// `path` can be a zk-agent segment, a ZooKeeper log file, a `dataDir` or `dataLogDir`, or their
/// `zk-agent` or `version-2` subdirectory. If a directory has logs in both formats, the zk-agent
/// log is printed. A requested range is also read from the directory's past files.
///
/// # Errors
/// Fails on an I/O error or a gap in the requested range. Intact transactions are printed before
/// the gap is reported. Also fails if a server purges an unread file after the output has begun.
pub fn dump(
    path: &Path,
    options: &DumpOptions,
    out: &mut dyn Write,
    progress: &mut ProgressFn<'_>,
) -> Result<DumpSummary> {
    let mut printer = LogPrinter {
        options,
        out,
        progress,
        total_bytes: 0,
        finished_bytes: 0,
        shown: 0,
        first_gap: None,
        last_time_ms: None,
        warnings: Vec::new(),
    };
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
    Ok(DumpSummary { shown: printer.shown, warnings: printer.warnings })
}

/// Returns the file at or below `input` that caused `error` by being deleted or recycled.
fn purged_file<'e>(error: &'e DiskError, input: &Path) -> Option<&'e Path> {
    let (DiskError::Io { path, .. } | DiskError::Corrupt { path, .. }) = error else { return None };
    (path.starts_with(input) && (error.is_purged_file() || is_purged(path))).then_some(path)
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
    DiskError::refused(detail, "specify a log file, a dataDir, or a version-2 directory")
}

fn is_native_segment(path: &Path) -> io::Result<bool> {
    let mut magic = [0u8; 4];
    let read = File::open(path)?.read(&mut magic)?;
    Ok(&magic[..read] == b"zkag")
}

fn time_ms_of(txn: &[u8]) -> Option<i64> {
    TxnHeader::decode(&mut Reader::new(txn)).ok().map(|header| header.time_ms)
}

/// Returns the time of a log's first transaction.
fn first_time_ms(log: &SegmentSet) -> Result<Option<i64>> {
    let mut time_ms = None;
    log.read(Zxid::ZERO, &mut |item| {
        let LogItem::Txn(_, txn) = item else { return Ok(ControlFlow::Continue(())) };
        time_ms = time_ms_of(txn);
        Ok(ControlFlow::Break(()))
    })?;
    Ok(time_ms)
}

struct LogPrinter<'d> {
    options: &'d DumpOptions,
    out: &'d mut dyn Write,
    progress: &'d mut ProgressFn<'d>,
    total_bytes: u64,
    finished_bytes: u64,
    shown: u64,
    /// The first gap in the requested range.
    first_gap: Option<DiskError>,
    /// The time of the last transaction that was read from a segment.
    last_time_ms: Option<i64>,
    warnings: Vec<String>,
}

impl LogPrinter<'_> {
    fn print_log(&mut self, path: &Path) -> Result<()> {
        let (is_native, files) = find_log_files(path)?;
        self.finished_bytes = 0;
        self.total_bytes = 0;
        self.first_gap = None;
        self.last_time_ms = None;
        self.warnings.clear();
        for file in &files {
            self.total_bytes += std::fs::metadata(file).context("read", file)?.len();
        }

        if !is_native {
            return files.iter().try_for_each(|file| self.print_zookeeper_log(file));
        }
        match files[0].parent() {
            Some(dir) if path.is_dir() => self.print_directory(dir)?,
            _ => {
                let segments = vec![ListedSegment::read(path, None)?];
                self.print_segments(&SegmentSet { segments, unfinished: None }, Zxid(i64::MAX))?;
            }
        }
        self.first_gap.take().map_or(Ok(()), Err)
    }

    /// Prints the current log, preceded by the requested part of the logs that a leader's snapshot
    /// has replaced.
    fn print_directory(&mut self, dir: &Path) -> Result<()> {
        let (base, _) = self.options.zxid_bounds();
        let current = SegmentSet::list(dir)?;
        let paths = DataPaths { data: dir.into(), logs: dir.into(), ..DataPaths::new(dir, None) };
        let mut logs = Vec::new();
        for past in list_past(&paths)?.iter().filter(|past| !past.segments.is_empty()) {
            logs.push((SegmentSet::from_files(&past.segments)?, past.through));
        }
        if !logs.is_empty() && !self.options.has_range() {
            logs.clear();
            self.warnings.push(
                "the output begins where this server last received a snapshot from the leader; \
                 use --from or --since to include older transactions"
                    .into(),
            );
        }
        let past_segments = logs.iter().flat_map(|(log, _)| &log.segments);
        self.total_bytes += past_segments.map(|segment| segment.size).sum::<u64>();
        logs.push((current, Zxid(i64::MAX)));
        if let Some(HistoryMoment::Time(since_ms)) = self.options.filter.since {
            for index in (1..logs.len()).rev() {
                if first_time_ms(&logs[index].0)?.is_some_and(|time_ms| time_ms < since_ms) {
                    logs.drain(..index);
                    break;
                }
            }
        }

        // A log without transactions begins at the newest snapshot, which may be in another
        // directory.
        let snapshot = list_snapshots(dir)?.pop().map(|(zxid, _)| zxid);
        let mut previous_end = None;
        for (log, end) in &logs {
            match (previous_end, log.base_zxid().or(snapshot)) {
                (Some(after), Some(through)) => self.check_gap(HistoryGap { after, through }),
                (Some(after), None) => {
                    self.warnings.push(format!(
                        "the log ends at {after}, after which this server received a snapshot \
                         from the leader"
                    ));
                }
                (None, Some(begins)) if self.options.starts_before(log, begins)? => {
                    self.warnings.push(format!("the log contains no transactions up to {begins}"));
                }
                (None, _) => {}
            }
            if base < *end {
                self.print_segments(log, *end)?;
            }
            previous_end = Some(*end);
        }
        Ok(())
    }

    /// Records a gap between two logs, if it may contain requested transactions.
    fn check_gap(&mut self, gap: HistoryGap) {
        let (base, last) = self.options.zxid_bounds();
        let mut is_requested = gap.after.max(base) < gap.through.min(last);
        if let Some(HistoryMoment::Time(before_ms)) = self.options.filter.before {
            is_requested &= self.last_time_ms.is_none_or(|time_ms| time_ms < before_ms);
        }
        if !is_requested {
            return;
        }
        if let Some(HistoryMoment::Time(since_ms)) = self.options.filter.since
            && self.last_time_ms.is_none_or(|time_ms| time_ms < since_ms)
        {
            // The times of the missing transactions are unknown, and may all precede the range.
            self.warnings.push(format!("{gap}; the output may be incomplete"));
        } else {
            let remedy = "the output omits them".into();
            self.first_gap
                .get_or_insert(DiskError::Inconsistent { detail: gap.to_string(), remedy });
        }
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

    /// Prints the intact transactions up to `end`, and records the first gap in the requested
    /// range. Any transactions after `end` may be uncommitted.
    fn print_segments(&mut self, set: &SegmentSet, end: Zxid) -> Result<()> {
        let (base, _) = self.options.zxid_bounds();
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
                LogItem::Txn(head, _) if head.zxid > end => return Ok(ControlFlow::Break(())),
                LogItem::Txn(head, txn) => {
                    self.last_time_ms = time_ms_of(txn);
                    if std::mem::take(&mut follows_gap) && head.resumes_by(base) {
                        first_gap = None;
                    }
                    self.show(head.offset, head.zxid, txn)
                        .context("write to", Path::new("standard output"))?;
                    if head.zxid >= self.options.to.min(end) {
                        return Ok(ControlFlow::Break(()));
                    }
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        self.finished_bytes += segment_bytes;
        if let Some(gap) = first_gap {
            self.first_gap.get_or_insert(gap.into());
        }
        Ok(())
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
        let mut reader = reader.map_err(|detail| {
            if is_named_log {
                corrupt(0, last, detail)
            } else {
                no_log_error(format!("{} is not a transaction log", path.display()))
            }
        })?;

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
