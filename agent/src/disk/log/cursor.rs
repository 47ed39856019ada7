//! Reads the records of a segment, and defines when one record may follow another.
//!
//! Every reader of the log uses [`LogCursor`]. The cursor yields a *run* of consecutive
//! transactions and reports why the run ended. The caller decides whether that is an error.

use std::ops::ControlFlow;
use std::path::Path;

use zk_wire::Zxid;

use super::record::{HEAD_BYTES, RecordKind, SegmentRecord, claimed_bytes, parse};
use super::segment::{HeaderError, RECORDS_START, SegmentHeader};
use crate::disk::error::{IoErrorContext, Result};
use crate::disk::source::{ByteSource, MappedFile, ReadWindow};

/// The chunk size for searching for intact records after a damaged one.
const SEARCH_BYTES: u64 = 256 << 10;
/// The read size to use when only one record is needed.
const SINGLE_RECORD_READ_BYTES: usize = 4096;

/// A borrowed, read-only view of an open segment.
#[derive(Clone, Copy)]
pub struct SegmentView<'a> {
    /// The path to show in error messages.
    pub path: &'a Path,
    /// The header, which has already been validated.
    pub header: SegmentHeader,
    pub source: &'a dyn ByteSource,
}

/// A segment file with a valid header.
pub struct SegmentFile {
    pub source: MappedFile,
    pub header: SegmentHeader,
}

impl SegmentFile {
    /// Opens a segment for reading. The inner error describes an invalid header.
    pub fn open(path: &Path) -> Result<std::result::Result<SegmentFile, HeaderError>> {
        let source = MappedFile::open(path).context("open", path)?;
        let header = SegmentHeader::read(&source).context("read", path)?;
        Ok(header.map(|header| SegmentFile { source, header }))
    }

    pub fn view(&self) -> SegmentView<'_> {
        SegmentView { path: &self.source.path, header: self.header, source: &self.source }
    }
}

/// The position and header fields of an intact record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHead {
    pub offset: u64,
    /// The offset of the next record.
    pub end: u64,
    pub kind: RecordKind,
    pub zxid: Zxid,
    /// The last durable zxid when the record was written. In a segment's first record, this is
    /// exactly the zxid that precedes the segment.
    pub watermark: Zxid,
}

impl RecordHead {
    fn of(record: &SegmentRecord<'_>, offset: u64) -> RecordHead {
        let SegmentRecord { kind, zxid, watermark, .. } = *record;
        RecordHead { offset, end: offset + record.bytes() as u64, kind, zxid, watermark }
    }

    /// Returns whether this record may directly follow the transaction `last`. At the start of an
    /// epoch, only the watermark can reveal missing transactions.
    pub fn follows(&self, last: Zxid) -> bool {
        let is_next = match self.kind {
            RecordKind::Txn => last.next() == Some(self.zxid) || self.zxid.epoch() > last.epoch(),
            RecordKind::Mark => self.zxid == last,
        };
        is_next && self.watermark <= last
    }

    /// Returns whether a log that resumes at this record after a gap still contains every
    /// transaction after `base`.
    pub fn resumes_by(&self, base: Zxid) -> bool {
        let is_adjacent = self.zxid.epoch() == base.epoch()
            || self.offset == RECORDS_START
            || (self.zxid.counter() == 1 && self.watermark == base);
        self.zxid <= base || (is_adjacent && self.follows(base))
    }

    /// Explains why this record does not follow `last`.
    pub fn describe_gap(&self, last: Zxid) -> String {
        let RecordHead { zxid, watermark, .. } = self;
        format!(
            "transaction {zxid} does not follow {last} (the log had been synced up to \
                 {watermark} when this transaction was written)"
        )
    }
}

/// The reason why a run of transactions ended. The cursor is left at the end of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadStopReason {
    /// The visitor returned `Break` for the next transaction.
    Declined,
    /// The next record is missing or damaged. [`SegmentView::search_from`] distinguishes the end of
    /// the log from damage.
    NoRecord,
    /// This record is intact, but does not continue the run.
    Discontinuity(RecordHead),
}

/// A callback for each transaction. If it returns `Break`, the cursor does not advance past that
/// transaction.
pub type TxnVisitor<'v> = dyn FnMut(&RecordHead, &[u8]) -> Result<ControlFlow<()>> + 'v;

/// A position in a segment.
#[derive(Clone, Copy, Debug)]
pub struct LogCursor {
    pub offset: u64,
    /// The transaction that the next record must follow. `None` accepts any record.
    pub last: Option<Zxid>,
    /// The watermark of the preceding record in this run and segment.
    watermark: Option<Zxid>,
}

impl LogCursor {
    /// Returns a cursor at the start of a segment whose first record must follow `last`.
    pub fn after(last: Option<Zxid>) -> LogCursor {
        LogCursor { offset: RECORDS_START, last, watermark: None }
    }

    /// Begins a new run at the first record after a gap.
    pub fn at(record: &RecordHead) -> LogCursor {
        LogCursor { offset: record.offset, last: None, watermark: None }
    }

    /// Visits consecutive transactions and advances past them. Errors from `visit` are passed on.
    pub fn read_run(
        &mut self,
        segment: &SegmentView<'_>,
        visit: &mut TxnVisitor<'_>,
    ) -> Result<ReadStopReason> {
        let mut window = ReadWindow::new(segment.source).context("read", segment.path)?;
        while let Some(record) = record_at(&mut window, segment, self.offset)? {
            let head = RecordHead::of(&record, self.offset);
            if self.is_stale_mark(&head) {
                self.offset = head.end;
                continue;
            }
            if self.last.is_some_and(|last| !head.follows(last)) {
                return Ok(ReadStopReason::Discontinuity(head));
            }
            if head.kind == RecordKind::Txn && visit(&head, record.txn)?.is_break() {
                return Ok(ReadStopReason::Declined);
            }
            self.last = Some(head.zxid);
            self.watermark = Some(head.watermark);
            self.offset = head.end;
        }
        Ok(ReadStopReason::NoRecord)
    }

    /// Returns whether `head` is a mark that only repeats the preceding record's watermark.
    ///
    /// Release 0.1.1 wrote such marks with `forceSync=no`. Skipping one hides no damage, because
    /// the next record must still follow the last transaction.
    fn is_stale_mark(&self, head: &RecordHead) -> bool {
        head.kind == RecordKind::Mark
            && head.zxid == head.watermark
            && Some(head.watermark) == self.watermark
    }
}

/// A summary of the records in a segment after the end of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct TrailingRecords {
    /// Whether a record, possibly incomplete, starts where the run ends.
    pub is_torn: bool,
    /// The first record at which a new run can begin.
    pub first: Option<RecordHead>,
    pub count: u64,
    pub watermark_max: Zxid,
    pub zxid_max: Zxid,
}

impl TrailingRecords {
    /// Explains why these records prove that the log is damaged.
    pub fn describe_gap(&self) -> String {
        format!(
            "this record is unreadable, but {} intact records follow, up to zxid {}; they were \
             written after the log had been synced up to {}",
            self.count, self.zxid_max, self.watermark_max
        )
    }
}

impl SegmentView<'_> {
    /// Returns the header of the record at `offset`, if the record is intact.
    pub fn head_at(&self, offset: u64) -> Result<Option<RecordHead>> {
        let mut window = ReadWindow::with_chunks(self.source, SINGLE_RECORD_READ_BYTES)
            .context("read", self.path)?;
        Ok(record_at(&mut window, self, offset)?.map(|record| RecordHead::of(&record, offset)))
    }

    /// Finds the intact records from an offset to the end of the file.
    pub fn search_from(&self, mut offset: u64) -> Result<TrailingRecords> {
        let mut window = ReadWindow::new(self.source).context("read", self.path)?;
        let head = window.view(offset, HEAD_BYTES).context("read", self.path)?;
        let is_torn = head.is_some_and(|head| claimed_bytes(head, self.header.salt).is_some());
        let mut later = TrailingRecords { is_torn, ..TrailingRecords::default() };
        let tag = (self.header.salt as u32).to_le_bytes();
        while offset + (HEAD_BYTES as u64) <= window.size() {
            if let Some(record) = record_at(&mut window, self, offset)? {
                let head = RecordHead::of(&record, offset);
                // After a gap, only the next record reveals that a mark is stale.
                let is_stale_mark = |first: RecordHead| {
                    first.kind == RecordKind::Mark
                        && first.end == offset
                        && !head.follows(first.zxid)
                };
                if later.first.is_none_or(is_stale_mark) {
                    later.first = Some(head);
                }
                later.count += 1;
                later.watermark_max = later.watermark_max.max(head.watermark);
                later.zxid_max = later.zxid_max.max(head.zxid);
                offset = head.end;
                continue;
            }
            let bytes = SEARCH_BYTES.min(window.size() - offset) as usize;
            let Some(view) = window.view(offset, bytes).context("read", self.path)? else { break };
            // The tag is in a record's second 8-byte word, and the next record starts at least one
            // word after `offset`.
            let (words, _) = view[16..].as_chunks::<8>();
            let skipped = words.iter().position(|word| word[..4] == tag).unwrap_or(words.len());
            offset += 8 * (skipped as u64 + 1);
        }
        Ok(later)
    }
}

/// Returns the record at `offset`, if it is intact.
fn record_at<'w>(
    window: &'w mut ReadWindow<'_>,
    segment: &SegmentView<'_>,
    offset: u64,
) -> Result<Option<SegmentRecord<'w>>> {
    let salt = segment.header.salt;
    let head = window.view(offset, HEAD_BYTES).context("read", segment.path)?;
    let Some(bytes) = head.and_then(|head| claimed_bytes(head, salt)) else { return Ok(None) };
    let record = window.view(offset, bytes).context("read", segment.path)?;
    Ok(record.and_then(|record| parse(record, salt, offset)))
}
