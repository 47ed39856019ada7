//! Lists the segments of a log and detects gaps in them.
//!
//! A running server may write, recycle and remove segments concurrently. A listing does not keep
//! any file open.

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use super::cursor::{LogCursor, ReadStopReason, RecordHead, SegmentFile};
use super::segment::{HeaderError, RECORDS_START, SegmentHeader, SegmentInfo};
use crate::disk::directory::layout::list_segments;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::source::MappedFile;

/// A gap in the log, where transactions are missing or unreadable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogGap {
    /// The segments between `before` and `after` do not exist.
    MissingSegments {
        before: PathBuf,
        after: PathBuf,
    },
    BadHeader {
        path: PathBuf,
        error: HeaderError,
    },
    /// Records that had been durable cannot be read.
    BadRecords {
        path: PathBuf,
        offset: u64,
        last_good: Zxid,
        detail: String,
    },
}

impl From<LogGap> for DiskError {
    fn from(gap: LogGap) -> DiskError {
        match gap {
            LogGap::MissingSegments { before, after } => DiskError::Damaged {
                detail: format!(
                    "{} is followed by {}: the log segments between them are missing",
                    before.display(),
                    after.display()
                ),
                remedy: "restore them from a copy".into(),
            },
            LogGap::BadHeader { path, error: error @ HeaderError::UnknownFormat(_) } => {
                let detail = format!("{error}; start the version that wrote it");
                DiskError::InvalidMetadata { path, detail }
            }
            // `Corrupt` would advise a cut at offset 0, which discards the intact records.
            LogGap::BadHeader { path, error: error @ HeaderError::WrongSize { .. } } => {
                DiskError::Damaged {
                    detail: format!("{} is damaged: {error}", path.display()),
                    remedy: "restore the file from a copy".into(),
                }
            }
            LogGap::BadHeader { path, error } => {
                let detail = error.to_string();
                DiskError::Corrupt { path, offset: 0, last_good: Zxid::ZERO, detail }
            }
            LogGap::BadRecords { path, offset, last_good, detail } => {
                DiskError::Corrupt { path, offset, last_good, detail }
            }
        }
    }
}

/// An item that [`SegmentSet::read`] passes to its visitor.
pub enum LogItem<'a> {
    /// Marks the start of a segment.
    Segment(&'a ListedSegment),
    Txn(&'a RecordHead, &'a [u8]),
    Gap(LogGap),
}

/// A callback that receives the items in order. Returning `Break` stops the read.
pub type LogItemVisitor<'v> = dyn FnMut(LogItem<'_>) -> Result<ControlFlow<()>> + 'v;

/// A segment's metadata at the time when it was listed.
#[derive(Clone, Debug)]
pub struct ListedSegment {
    pub serial: u64,
    pub path: PathBuf,
    pub size: u64,
    /// A wrong file size is an error even if the header is intact, so that the server never appends
    /// to such a file. A reader can opt in with [`Self::ignore_wrong_size`].
    pub header: std::result::Result<SegmentHeader, HeaderError>,
    /// The first record, or `None` if the segment is unused or that record is damaged.
    pub first: Option<RecordHead>,
}

impl ListedSegment {
    /// Reads the header and the first record. `serial` is the number in the file name, if any.
    pub fn read(path: &Path, serial: Option<u64>) -> Result<ListedSegment> {
        let size = path.metadata().context("read", path)?.len();
        let (header, first) = match SegmentFile::open(path)? {
            Ok(SegmentFile { header, .. }) | Err(HeaderError::WrongSize { header, .. })
                if serial.is_some_and(|serial| serial != header.serial) =>
            {
                (Err(HeaderError::WrongSerial), None)
            }
            Ok(file) => (Ok(file.header), file.view().head_at(RECORDS_START)?),
            Err(error) => (Err(error), None),
        };
        Ok(ListedSegment {
            serial: serial.unwrap_or(0),
            path: path.to_owned(),
            size,
            header,
            first,
        })
    }

    /// Returns the newest segment in `dir` that has a record.
    pub fn newest_used(dir: &Path) -> Result<Option<ListedSegment>> {
        for (serial, path) in list_segments(dir)?.iter().rev() {
            let segment = ListedSegment::read(path, Some(*serial))?;
            if segment.first.is_some() {
                return Ok(Some(segment));
            }
        }
        Ok(None)
    }

    /// Returns the header if it is intact, even if the file has the wrong size.
    pub fn intact_header(&self) -> Option<SegmentHeader> {
        match self.header {
            Ok(header) | Err(HeaderError::WrongSize { header, .. }) => Some(header),
            Err(_) => None,
        }
    }

    /// Returns the zxid that precedes the segment's first transaction.
    pub fn after(&self) -> Option<Zxid> {
        self.first.map(|first| first.watermark)
    }

    /// Opens the segment for reading.
    ///
    /// # Errors
    /// Fails if its header is damaged, or it has been purged since it was listed.
    pub fn open(&self) -> Result<SegmentFile> {
        let path = &self.path;
        let header =
            self.header.map_err(|error| LogGap::BadHeader { path: path.clone(), error })?;
        let source = MappedFile::open(path).context("open", path)?;
        let file = SegmentFile { source, header };
        self.check_unchanged(&file)?;
        Ok(file)
    }

    /// Reports a segment that has been recycled in the same way as one that has been removed.
    fn check_unchanged(&self, file: &SegmentFile) -> Result<()> {
        let header = file.header;
        let is_unchanged = match SegmentHeader::read(&file.source).context("read", &self.path)? {
            Ok(current) => current == header,
            Err(error) => error == HeaderError::WrongSize { size: self.size, header },
        };
        if !is_unchanged {
            return Err(ErrorKind::NotFound.into()).context("open", &self.path);
        }
        Ok(())
    }

    /// Makes the remaining records readable if the file has the wrong size but an intact header.
    /// The segment must not be written afterward.
    pub fn ignore_wrong_size(&mut self) -> Result<()> {
        if let Err(HeaderError::WrongSize { header, .. }) = self.header {
            self.header = Ok(header);
            self.first = self.open()?.view().head_at(RECORDS_START)?;
        }
        Ok(())
    }

    pub fn info(&self) -> SegmentInfo {
        SegmentInfo {
            serial: self.serial,
            after: self.after(),
            size: self.header.map_or(0, |header| header.size),
            path: self.path.clone(),
        }
    }

    /// Returns the zxid of the segment's last transaction.
    ///
    /// # Errors
    /// Fails if a record is damaged and later records prove that it had been synced.
    pub fn last_zxid(&self) -> Result<Option<Zxid>> {
        let mut last = None;
        let read = self.visit(None, &mut |item| {
            match item {
                LogItem::Txn(head, _) => last = Some(head.zxid),
                LogItem::Gap(gap) => return Err(gap.into()),
                LogItem::Segment(_) => {}
            }
            Ok(ControlFlow::Continue(()))
        });
        read.map(|_| last)
    }

    /// Visits the segment's transactions and gaps. `end` is the zxid that the segment must reach,
    /// if known.
    ///
    /// Returns `Break` if the visitor does, or if the log grew during the read.
    pub fn visit(
        &self,
        end: Option<Zxid>,
        visit: &mut LogItemVisitor<'_>,
    ) -> Result<ControlFlow<()>> {
        let mut file = self.open()?;
        // Megabytes of read-ahead would delay the syncs of a running server.
        file.source.limit_read_ahead();
        let view = file.view();
        let mut cursor = LogCursor::after(None);
        loop {
            let run_end =
                cursor.read_run(&view, &mut |head, txn| visit(LogItem::Txn(head, txn)))?;
            let last_good = cursor.last.unwrap_or(Zxid::ZERO);
            let (detail, resumes_at) = match run_end {
                ReadStopReason::Declined => return Ok(ControlFlow::Break(())),
                ReadStopReason::Discontinuity(next) => (next.describe_gap(last_good), Some(next)),
                ReadStopReason::NoRecord if end.is_some() && cursor.last >= end => break,
                ReadStopReason::NoRecord => {
                    let later = view.search_from(cursor.offset)?;
                    self.check_unchanged(&file)?;
                    // Records are written in order. If the record exists now, the log has only
                    // grown and is not damaged.
                    if view.head_at(cursor.offset)?.is_some() {
                        return Ok(ControlFlow::Break(()));
                    }
                    if later.watermark_max > last_good {
                        (later.describe_gap(), later.first)
                    } else if end.is_some_and(|end| end.counter() != 0) {
                        // `end` names a transaction, so the log must reach it. A counter of 0 would
                        // only mark the start of an epoch.
                        (format!("the transaction after {last_good} is missing"), later.first)
                    } else {
                        break;
                    }
                }
            };

            let path = self.path.clone();
            let gap = LogGap::BadRecords { path, offset: cursor.offset, last_good, detail };
            let flow = visit(LogItem::Gap(gap))?;
            match resumes_at {
                Some(next) if flow.is_continue() => cursor = LogCursor::at(&next),
                _ => return Ok(flow),
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// The segments of one log.
#[derive(Clone, Debug, Default)]
pub struct SegmentSet {
    /// The segments, oldest first.
    pub segments: Vec<ListedSegment>,
    /// The newest file, if its size is zero.
    pub unfinished: Option<PathBuf>,
}

impl SegmentSet {
    /// Lists the segments in `dir`.
    pub fn list(dir: &Path) -> Result<SegmentSet> {
        SegmentSet::from_files(&list_segments(dir)?)
    }

    /// Builds a set from the given serial numbers and paths, skipping files that no longer exist.
    pub fn from_files(files: &[(u64, PathBuf)]) -> Result<SegmentSet> {
        let mut segments: Vec<ListedSegment> = Vec::new();
        // Read the newest first. A concurrent purge starts with the oldest segment, so it cannot be
        // mistaken for a gap.
        for (serial, path) in files.iter().rev() {
            match ListedSegment::read(path, Some(*serial)) {
                Err(error) if error.is_purged_file() => {}
                listed => segments.push(listed?),
            }
        }
        segments.reverse();
        let unfinished = segments.pop_if(|newest| newest.size == 0).map(|newest| newest.path);
        Ok(SegmentSet { segments, unfinished })
    }

    /// Checks that no segment belongs to another data directory or has an unknown format.
    ///
    /// # Errors
    /// Returns [`DiskError::InvalidMetadata`] for the first such segment.
    pub fn check_owner(&self, cluster: u128) -> Result<()> {
        for ListedSegment { header, path, .. } in &self.segments {
            match *header {
                Ok(header) if header.directory_id != cluster => {
                    let detail = "this segment belongs elsewhere: its header has the ID of \
                                  another data directory";
                    return Err(DiskError::InvalidMetadata {
                        path: path.clone(),
                        detail: detail.into(),
                    });
                }
                Err(error @ HeaderError::UnknownFormat(_)) => {
                    return Err(LogGap::BadHeader { path: path.clone(), error }.into());
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the zxid that precedes the oldest transaction in the log.
    pub fn base_zxid(&self) -> Option<Zxid> {
        self.segments.iter().find_map(ListedSegment::after)
    }

    /// Returns the index of the segment in which the transactions after `base` start, or `None` if
    /// the log does not reach back that far.
    pub fn index_above(&self, base: Zxid) -> Option<usize> {
        let resumes =
            |segment: &ListedSegment| segment.first.is_some_and(|first| first.resumes_by(base));
        self.segments.iter().rposition(resumes)
    }

    /// Returns the segments that may contain transactions after `base`.
    pub fn above(&self, base: Zxid) -> &[ListedSegment] {
        &self.segments[self.index_above(base).unwrap_or(0)..]
    }

    /// Removes the segments up to the last missing or unusable file from the set, and returns them
    /// together with that gap.
    pub fn take_through_last_gap(&mut self) -> Option<(Vec<ListedSegment>, LogGap)> {
        let mut indexes = (0..self.segments.len()).rev();
        let (index, gap) = indexes.find_map(|index| Some((index, self.file_gap(index)?)))?;
        Some((self.segments.drain(..=index).collect(), gap))
    }

    /// Returns a gap if the segment at `index` has an invalid header or its successor is missing.
    fn file_gap(&self, index: usize) -> Option<LogGap> {
        let ListedSegment { serial, path, header, .. } = &self.segments[index];
        if let Err(error) = *header {
            return Some(LogGap::BadHeader { path: path.clone(), error });
        }
        let next = self.segments.get(index + 1).filter(|next| next.serial != serial + 1)?;
        Some(LogGap::MissingSegments { before: path.clone(), after: next.path.clone() })
    }

    /// Visits one segment with its transactions and gaps, including a gap that follows it.
    pub fn read_one(
        &self,
        index: usize,
        visit: &mut LogItemVisitor<'_>,
    ) -> Result<ControlFlow<()>> {
        let is_past_end = || self.segments[index..].iter().all(|segment| segment.first.is_none());
        match self.read_listed(index, visit) {
            // A restart recycles the unused segments, which had nothing to read.
            Err(error) if error.is_purged_file() && is_past_end() => Ok(ControlFlow::Break(())),
            result => result,
        }
    }

    fn read_listed(&self, index: usize, visit: &mut LogItemVisitor<'_>) -> Result<ControlFlow<()>> {
        let segment = &self.segments[index];
        let next = self.segments.get(index + 1).filter(|next| next.serial == segment.serial + 1);
        if visit(LogItem::Segment(segment))?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
        if segment.header.is_ok() {
            // If this segment got its first record after it was listed, the previous segment may
            // have grown too.
            let is_new =
                segment.first.is_none() && segment.open()?.view().head_at(RECORDS_START)?.is_some();
            // A new log skips its first segment if its first record is too large for that segment.
            let was_skipped = index == 0
                && segment.first.is_none()
                && next.and_then(|next| next.first).is_some_and(|first| first.end > segment.size);
            let end = if was_skipped { None } else { next.and_then(ListedSegment::after) };
            if is_new || segment.visit(end, visit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        if matches!(segment.header, Err(HeaderError::WrongSize { .. })) {
            let mut readable = segment.clone();
            readable.ignore_wrong_size()?;
            if readable.visit(None, visit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        match self.file_gap(index) {
            Some(gap) => visit(LogItem::Gap(gap)),
            None => Ok(ControlFlow::Continue(())),
        }
    }

    /// Visits the segments that may contain transactions after `base`, continuing past any gaps.
    pub fn read(&self, base: Zxid, visit: &mut LogItemVisitor<'_>) -> Result<()> {
        for index in self.index_above(base).unwrap_or(0)..self.segments.len() {
            if self.read_one(index, visit)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}
