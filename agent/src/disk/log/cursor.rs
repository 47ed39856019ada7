//! Reads the records of a segment, and owns the rule for when one record continues another.
//!
//! Every reader of the log uses [`LogCursor`]. It returns a run of consecutive transactions and the
//! reason why the run has ended. What that reason means is left to the caller.

use std::ops::ControlFlow;
use std::path::Path;

use zk_wire::Zxid;

use super::record::{HEAD_BYTES, Kind, Record, claimed_bytes, parse};
use super::segment::{Header, HeaderError, RECORDS_START};
use crate::disk::error::{Context, Result};
use crate::disk::source::{MappedFile, Source, Window};

/// Bytes that are searched at once for records after a bad one.
const SEARCH_BYTES: u64 = 256 << 10;
/// Bytes that are read to get a single record.
const SINGLE_RECORD_READ_BYTES: usize = 4096;

/// An open segment to be read.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    /// Its file, for messages.
    pub path: &'a Path,
    /// Its header, already checked.
    pub header: Header,
    /// Its bytes.
    pub source: &'a dyn Source,
}

/// A segment file with a valid header.
pub struct SegmentFile {
    /// The file.
    pub source: MappedFile,
    pub header: Header,
}

impl SegmentFile {
    /// Opens a segment for reading. The inner error describes an invalid header.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn open(path: &Path) -> Result<std::result::Result<SegmentFile, HeaderError>> {
        let source = MappedFile::open(path).context("open", path)?;
        let header = Header::read(&source).context("read", path)?;
        Ok(header.map(|header| SegmentFile { source, header }))
    }

    /// The segment as input of a scan.
    pub fn part(&self) -> Part<'_> {
        Part { path: &self.source.path, header: self.header, source: &self.source }
    }
}

/// An intact record, without its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHead {
    pub offset: u64,
    /// The offset of the next record.
    pub end: u64,
    pub kind: Kind,
    pub zxid: Zxid,
    /// In the first record of a segment, this is exactly the state that the segment continues.
    pub watermark: Zxid,
}

impl RecordHead {
    fn of(record: &Record<'_>, offset: u64) -> RecordHead {
        let Record { kind, zxid, watermark, .. } = *record;
        RecordHead { offset, end: offset + record.bytes() as u64, kind, zxid, watermark }
    }

    /// Whether this record may directly follow the transaction `last`. Where an epoch begins, only the
    /// watermark reveals missing transactions.
    pub fn follows(&self, last: Zxid) -> bool {
        let is_next = match self.kind {
            Kind::Txn => last.next() == Some(self.zxid) || self.zxid.epoch() > last.epoch(),
            Kind::Mark => self.zxid == last,
        };
        is_next && self.watermark <= last
    }

    /// Whether a log that resumes here after a gap still has every transaction above `base`.
    pub fn resumes_by(&self, base: Zxid) -> bool {
        let is_adjacent = self.zxid.epoch() == base.epoch()
            || self.offset == RECORDS_START
            || (self.zxid.counter() == 1 && self.watermark == base);
        self.zxid <= base || (is_adjacent && self.follows(base))
    }

    /// Explains why this record does not follow `last`.
    pub fn describe_gap(&self, last: Zxid) -> String {
        let RecordHead { zxid, watermark, .. } = self;
        format!("txn {zxid}, written when {watermark} was durable, does not follow {last}")
    }
}

/// Why a run of transactions has ended. The cursor stands at that place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunEnd {
    /// The visitor has declined the next transaction.
    Declined,
    /// No intact record follows. [`Part::search_from`] distinguishes the end from damage.
    NoRecord,
    /// This record is intact, but does not continue the run.
    Discontinuity(RecordHead),
}

/// Receives a transaction. After `Break`, the cursor stays before it.
pub type VisitTxn<'v> = dyn FnMut(&RecordHead, &[u8]) -> Result<ControlFlow<()>> + 'v;

/// A position in a segment.
#[derive(Clone, Copy, Debug)]
pub struct LogCursor {
    pub offset: u64,
    /// The transaction that the next record must follow. `None` accepts any record.
    pub last: Option<Zxid>,
}

impl LogCursor {
    /// The beginning of a segment.
    pub fn after(last: Option<Zxid>) -> LogCursor {
        LogCursor { offset: RECORDS_START, last }
    }

    /// Begins a new run at the first record after a gap.
    pub fn at(record: &RecordHead) -> LogCursor {
        LogCursor { offset: record.offset, last: None }
    }

    /// Visits consecutive transactions, and advances over them.
    ///
    /// # Errors
    /// A read error, or that of the visitor.
    pub fn read_run(&mut self, segment: &Part<'_>, visit: &mut VisitTxn<'_>) -> Result<RunEnd> {
        let mut window = Window::new(segment.source).context("read", segment.path)?;
        while let Some(record) = record_at(&mut window, segment, self.offset)? {
            let head = RecordHead::of(&record, self.offset);
            if self.last.is_some_and(|last| !head.follows(last)) {
                return Ok(RunEnd::Discontinuity(head));
            }
            if head.kind == Kind::Txn && visit(&head, record.txn)?.is_break() {
                return Ok(RunEnd::Declined);
            }
            self.last = Some(head.zxid);
            self.offset = head.end;
        }
        Ok(RunEnd::NoRecord)
    }
}

/// What follows the end of a run in its segment.
#[derive(Clone, Copy, Debug, Default)]
pub struct LaterRecords {
    /// A record was at least begun where the run ends.
    pub is_torn: bool,
    pub first: Option<RecordHead>,
    pub count: u64,
    pub watermark_max: Zxid,
    pub zxid_max: Zxid,
}

impl LaterRecords {
    /// Explains why the end of the run is damage.
    pub fn describe_gap(&self) -> String {
        format!(
            "no good record here, but {} further on, up to zxid {}, which were written when {} was \
             durable",
            self.count, self.zxid_max, self.watermark_max
        )
    }
}

impl Part<'_> {
    /// The record at an offset, if it is intact.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn head_at(&self, offset: u64) -> Result<Option<RecordHead>> {
        let mut window = Window::with_chunks(self.source, SINGLE_RECORD_READ_BYTES)
            .context("read", self.path)?;
        Ok(record_at(&mut window, self, offset)?.map(|record| RecordHead::of(&record, offset)))
    }

    /// Finds the intact records from an offset to the end of the file.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn search_from(&self, mut offset: u64) -> Result<LaterRecords> {
        let mut window = Window::new(self.source).context("read", self.path)?;
        let head = window.view(offset, HEAD_BYTES).context("read", self.path)?;
        let is_torn = head.is_some_and(|head| claimed_bytes(head, self.header.salt).is_some());
        let mut later = LaterRecords { is_torn, ..LaterRecords::default() };
        let tag = (self.header.salt as u32).to_le_bytes();
        while offset + (HEAD_BYTES as u64) <= window.size() {
            if let Some(record) = record_at(&mut window, self, offset)? {
                let head = RecordHead::of(&record, offset);
                later.first.get_or_insert(head);
                later.count += 1;
                later.watermark_max = later.watermark_max.max(head.watermark);
                later.zxid_max = later.zxid_max.max(head.zxid);
                offset = head.end;
                continue;
            }
            let bytes = SEARCH_BYTES.min(window.size() - offset) as usize;
            let Some(view) = window.view(offset, bytes).context("read", self.path)? else { break };
            // The tag is in the second word of a record, and the next one starts a word later at least.
            let mut words = view[16..].chunks_exact(8);
            let count = words.len();
            let skipped = words.position(|word| word[..4] == tag).unwrap_or(count);
            offset += 8 * (skipped as u64 + 1);
        }
        Ok(later)
    }
}

/// The record at an offset, if there is a good one.
fn record_at<'w>(
    window: &'w mut Window<'_>,
    segment: &Part<'_>,
    offset: u64,
) -> Result<Option<Record<'w>>> {
    let salt = segment.header.salt;
    let head = window.view(offset, HEAD_BYTES).context("read", segment.path)?;
    let Some(bytes) = head.and_then(|head| claimed_bytes(head, salt)) else { return Ok(None) };
    let record = window.view(offset, bytes).context("read", segment.path)?;
    Ok(record.and_then(|record| parse(record, salt, offset)))
}
