//! Scans the log during recovery, and distinguishes an interrupted write from corruption.
//!
//! When the next record is missing or damaged, the scan searches the rest of the log for intact
//! records. There are three cases:
//!
//! - If there are none, the log ends here.
//! - If all their watermarks are below the missing record, they belong to the last, unsynced batch,
//!   whose pages reached the disk out of order. The log ends here, and the rest must be wiped.
//! - If any watermark is at or above the missing record, durable data is damaged and the scan
//!   fails.
//!
//! The scan also fails on a lost write, which shows up as an intact record whose zxid is out of
//! sequence or whose watermark is above all earlier records. Misplaced records and stale records in
//! a recycled segment are ignored, because their CRCs do not match.
//!
//! A gap is skipped if the snapshot contains all of the missing transactions.

use std::ops::ControlFlow;
use std::path::Path;

use zk_wire::Zxid;

use super::cursor::{LogCursor, ReadStopReason, RecordHead, SegmentView, TrailingRecords};
use super::segment::RECORDS_START;
use crate::disk::error::{DiskError, Result};

/// A callback that receives the path, offset, zxid and bytes of each transaction. An error stops
/// the scan.
pub type ScanVisitor<'v> =
    dyn FnMut(&Path, u64, Zxid, &[u8]) -> std::result::Result<(), String> + 'v;

/// The position at which the log ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The index of the segment that contains the end.
    pub index: usize,
    /// The offset at which to write the next record.
    pub offset: u64,
    /// Whether remains of an unfinished batch follow. They must be wiped before new records are
    /// written.
    pub dirty: bool,
    /// The number of intact records in the unfinished batch. They were never acknowledged.
    pub dropped: u64,
}

/// The result of scanning the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanOutcome {
    /// The zxid of the last valid transaction, if any.
    pub last: Option<Zxid>,
    /// The number of transactions visited, which excludes those in the snapshot.
    pub txns: u64,
    /// The end of the log, or `None` if the log has no records.
    pub end: Option<LogEnd>,
    /// Whether any segment has an invalid record after the end.
    pub is_broken: bool,
    /// The segment index and offset of the first gap that was skipped because the snapshot covers
    /// it.
    pub skipped: Option<(usize, u64)>,
}

/// Scans `segments`, which must have consecutive serial numbers.
///
/// `base` is the snapshot's zxid. Transactions up to `base` are checked but not visited, and the
/// next transaction must directly follow it. If `base` is `None`, all transactions are visited.
///
/// If the log is being truncated after `through`, later records are to be wiped, so only damage
/// before that point is an error.
///
/// # Errors
/// Returns [`DiskError::Corrupt`] if durable data is damaged, and [`DiskError::Replay`] if `visit`
/// fails.
pub fn scan_log<'p>(
    segments: &[SegmentView<'p>],
    base: Option<Zxid>,
    through: Option<Zxid>,
    visit: &mut ScanVisitor<'_>,
) -> Result<ScanOutcome> {
    let outcome = ScanOutcome { last: None, txns: 0, end: None, is_broken: false, skipped: None };
    let mut scan = LogScan { base, through, above_cut: false, outcome, broken: None };
    for (index, segment) in segments.iter().enumerate() {
        let (from, later) = if scan.broken.is_some() {
            (RECORDS_START, segment.search_from(RECORDS_START)?)
        } else {
            scan.walk(index, segment, visit)?
        };
        scan.verify_rest(index, segment, from, &later)?;
    }
    Ok(ScanOutcome { is_broken: scan.broken.is_some(), ..scan.outcome })
}

struct LogScan<'p> {
    base: Option<Zxid>,
    through: Option<Zxid>,
    /// Whether the scan stopped at an intact record after `through`. That record marks the
    /// truncation point even if `through` itself is not in the log.
    above_cut: bool,
    outcome: ScanOutcome,
    /// The position where the log ended, if leftover data follows it. No later record can be valid.
    broken: Option<(&'p Path, u64)>,
}

impl<'p> LogScan<'p> {
    /// Visits a segment's valid records. Returns the offset after the last one, and a summary of
    /// the rest of the segment.
    fn walk(
        &mut self,
        index: usize,
        segment: &SegmentView<'_>,
        visit: &mut ScanVisitor<'_>,
    ) -> Result<(u64, TrailingRecords)> {
        let mut cursor = LogCursor::after(self.outcome.last);
        loop {
            let run_end = cursor
                .read_run(segment, &mut |head, txn| self.on_txn(segment, head, txn, visit))?;
            if cursor.offset > RECORDS_START {
                self.outcome.last = cursor.last.or(self.base);
                self.outcome.end =
                    Some(LogEnd { index, offset: cursor.offset, dirty: false, dropped: 0 });
            }
            let later = segment.search_from(cursor.offset)?;
            if run_end != ReadStopReason::Declined
                && let Some(next) = self.end_of_covered_gap(&later)
            {
                self.outcome.skipped.get_or_insert((index, cursor.offset));
                cursor = LogCursor::at(&next);
                continue;
            }
            if let ReadStopReason::Discontinuity(next) = run_end {
                self.on_discontinuity(segment, &next, cursor.last.unwrap_or_default())?;
            }
            return Ok((cursor.offset, later));
        }
    }

    fn on_txn(
        &mut self,
        segment: &SegmentView<'_>,
        head: &RecordHead,
        txn: &[u8],
        visit: &mut ScanVisitor<'_>,
    ) -> Result<ControlFlow<()>> {
        let RecordHead { zxid, offset, .. } = *head;
        if let (None, Some(base)) = (self.outcome.last, self.base)
            && !head.resumes_by(base)
        {
            self.on_discontinuity(segment, head, base)?;
        }
        if self.through.is_some_and(|through| zxid > through) {
            self.above_cut = true;
            return Ok(ControlFlow::Break(()));
        }
        self.outcome.last = Some(zxid);
        if self.base.is_none_or(|base| zxid > base) {
            self.outcome.txns += 1;
            visit(segment.path, offset, zxid, txn).map_err(|detail| {
                let detail = format!("transaction {zxid} at offset {offset}: {detail}");
                DiskError::Replay { path: segment.path.to_owned(), detail }
            })?;
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns the record at which to resume after a gap, if the snapshot contains all of the
    /// missing transactions.
    fn end_of_covered_gap(&self, later: &TrailingRecords) -> Option<RecordHead> {
        let base = self.base?;
        let last = self.outcome.last.unwrap_or_default();
        later.first.filter(|next| {
            last <= base && last < next.zxid && base <= later.zxid_max && next.resumes_by(base)
        })
    }

    /// Reports an out-of-sequence record as corruption, unless it is after the truncation point and
    /// all transactions up to that point have been read.
    fn on_discontinuity(
        &self,
        segment: &SegmentView<'_>,
        next: &RecordHead,
        last_good: Zxid,
    ) -> Result<()> {
        if self.is_at_cut() && self.through.is_some_and(|through| next.zxid > through) {
            return Ok(());
        }
        let detail = next.describe_gap(last_good);
        Err(DiskError::Corrupt {
            path: segment.path.to_owned(),
            offset: next.offset,
            last_good,
            detail,
        })
    }

    /// Returns whether the scan has reached the truncation point, after which damage is harmless.
    fn is_at_cut(&self) -> bool {
        let known = self.outcome.last.max(self.base);
        self.above_cut || self.through.is_some_and(|through| known >= Some(through))
    }

    /// Checks that the data after a segment's last valid record can be discarded safely.
    fn verify_rest(
        &mut self,
        index: usize,
        segment: &SegmentView<'p>,
        from: u64,
        rest: &TrailingRecords,
    ) -> Result<()> {
        if !rest.is_torn && rest.count == 0 {
            return Ok(());
        }

        let base = self.base.unwrap_or(Zxid::ZERO);
        let last = self.outcome.last.unwrap_or(base);
        let known = last.max(base);
        let lost = rest.watermark_max > known || (last < base && rest.zxid_max > base);
        if lost && !self.is_at_cut() {
            let detail = rest.describe_gap();
            let (path, offset) = self.broken.unwrap_or((segment.path, from));
            return Err(DiskError::Corrupt {
                path: path.to_owned(),
                offset,
                last_good: last,
                detail,
            });
        }

        if self.outcome.end.is_none() && index == 0 {
            self.outcome.end = Some(LogEnd { index, offset: from, dirty: true, dropped: 0 });
        }
        if let Some(end) = &mut self.outcome.end {
            end.dirty |= end.index == index;
            end.dropped += rest.count;
        }
        self.broken.get_or_insert((segment.path, from));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::{RecordKind, draft, seal};
    use super::super::segment::{HEADER_BYTES, SegmentHeader};
    use super::*;

    const SIZE: u64 = 16 << 10;

    /// Builds an in-memory segment with one record for each `(zxid, watermark)` pair. A pair of
    /// equal values becomes a mark.
    fn image(serial: u64, records: &[(i64, i64)]) -> (SegmentHeader, Vec<u8>) {
        let header =
            SegmentHeader { serial, salt: 0xabcd_0000 + serial, size: SIZE, directory_id: 1 };
        let mut bytes = vec![0u8; SIZE as usize];
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
        let mut offset = RECORDS_START as usize;
        for (zxid, watermark) in records {
            let mut record = Vec::new();
            if zxid == watermark {
                draft(&mut record, RecordKind::Mark, Zxid(*zxid), &[]);
            } else {
                draft(&mut record, RecordKind::Txn, Zxid(*zxid), format!("txn {zxid}").as_bytes());
            }
            seal(&mut record, header.salt, offset as u64, Zxid(*watermark));
            bytes[offset..offset + record.len()].copy_from_slice(&record);
            offset += record.len();
        }
        (header, bytes)
    }

    fn scan(images: &[(SegmentHeader, Vec<u8>)], base: i64) -> Result<(ScanOutcome, Vec<i64>)> {
        let parts: Vec<SegmentView<'_>> = images
            .iter()
            .map(|(header, source)| SegmentView { path: Path::new("log"), header: *header, source })
            .collect();
        let mut seen = Vec::new();
        let outcome = scan_log(&parts, Some(Zxid(base)), None, &mut |_, _, zxid, _| {
            seen.push(zxid.0);
            Ok(())
        })?;
        Ok((outcome, seen))
    }

    fn corrupt_record(image: &mut (SegmentHeader, Vec<u8>), record: usize) {
        let offset = RECORDS_START as usize + record * 48;
        image.1[offset + 33] ^= 1;
    }

    #[test]
    fn an_empty_log_and_a_clean_end_are_read() {
        let (outcome, seen) = scan(&[image(1, &[])], 0).unwrap();
        assert_eq!((outcome.last, outcome.end, seen.len()), (None, None, 0));
        let images = [image(1, &[(1, 0), (2, 1)]), image(2, &[(3, 2)]), image(3, &[])];
        let (outcome, seen) = scan(&images, 1).unwrap();
        assert_eq!((outcome.last, seen), (Some(Zxid(3)), vec![2, 3]));
        let offset = RECORDS_START + 48;
        assert_eq!(outcome.end, Some(LogEnd { index: 1, offset, dirty: false, dropped: 0 }));
    }

    #[test]
    fn a_hole_in_the_last_batch_is_the_end_and_one_below_the_watermark_is_refused() {
        let mut torn = image(1, &[(1, 0), (2, 1), (3, 1), (4, 1)]);
        corrupt_record(&mut torn, 1);
        let (outcome, seen) = scan(&[torn], 0).unwrap();
        assert_eq!(seen, [1]);
        let offset = RECORDS_START + 48;
        assert_eq!(outcome.end, Some(LogEnd { index: 0, offset, dirty: true, dropped: 2 }));
        let mut damaged = image(1, &[(1, 0), (2, 1), (3, 1), (4, 2)]);
        corrupt_record(&mut damaged, 1);
        let error = scan(&[damaged], 0).unwrap_err();
        let DiskError::Corrupt { offset: at, last_good, .. } = error else { panic!("{error}") };
        assert_eq!((at, last_good), (offset, Zxid(1)));
    }

    #[test]
    fn a_hole_is_verified_by_later_segments_too() {
        let mut first = image(1, &[(1, 0), (2, 1)]);
        corrupt_record(&mut first, 1);
        let later = image(2, &[(3, 2)]);
        assert!(matches!(scan(&[first, later], 0), Err(DiskError::Corrupt { .. })));
        let mut first = image(1, &[(1, 0)]);
        corrupt_record(&mut first, 0);
        let (outcome, seen) = scan(&[first, image(2, &[])], 0).unwrap();
        assert_eq!((seen.len(), outcome.end.unwrap().dirty), (0, true));
    }

    #[test]
    fn gaps_duplicates_and_a_lost_tail_are_refused() {
        for records in [&[(1, 0), (3, 1)][..], &[(1, 0), (1, 0)], &[(2, 0)], &[(1, 0), (2, 5)]] {
            let result = scan(&[image(1, records)], 0);
            assert!(matches!(result, Err(DiskError::Corrupt { .. })), "{records:?}");
        }
        let epoch = Zxid::new(1, 1).0;
        let (_, seen) = scan(&[image(1, &[(1, 0), (epoch, 1)])], 0).unwrap();
        assert_eq!(seen, [1, epoch]);
        let lost = [image(1, &[(1, 0)]), image(2, &[(epoch, 9)])];
        assert!(matches!(scan(&lost, 0), Err(DiskError::Corrupt { .. })));
    }

    #[test]
    fn a_log_that_ends_below_the_snapshot_may_do_so_only_when_nothing_follows() {
        let mut short = image(1, &[(1, 0), (2, 1), (3, 2)]);
        corrupt_record(&mut short, 1);
        let (outcome, seen) = scan(&[short.clone()], 5).unwrap();
        assert_eq!((outcome.last, seen.len()), (Some(Zxid(1)), 0));
        assert!(matches!(scan(&[short], 1), Err(DiskError::Corrupt { .. })));
    }

    #[test]
    fn damage_is_skipped_exactly_if_the_snapshot_covers_it() {
        for (damaged, base) in (1..=5).flat_map(|damaged| (0..=6).map(move |base| (damaged, base)))
        {
            let mut log = image(1, &Vec::from_iter((1..=6).map(|zxid| (zxid, zxid - 1))));
            corrupt_record(&mut log, damaged as usize - 1);
            let seen = scan(&[log], base).ok().map(|(_, seen)| seen);
            let expected = (damaged <= base).then(|| Vec::from_iter(base + 1..=6));
            assert_eq!(seen, expected, "txn {damaged} is damaged, the snapshot is at {base}");
        }
    }

    #[test]
    fn records_of_a_former_life_are_not_seen() {
        for (change, dirty) in [(2, None), (1 << 32, Some(true))] {
            let (mut header, mut bytes) = image(1, &[(1, 0), (2, 1), (3, 2)]);
            header.salt += change;
            bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
            let (outcome, seen) = scan(&[(header, bytes)], 0).unwrap();
            assert_eq!((outcome.end.map(|end| end.dirty), seen.len()), (dirty, 0));
        }
    }

    /// Builds a log whose second segment has transactions 3 and 4, a stale mark, and then `rest`.
    fn log_with_stale_mark(rest: &[(i64, i64)]) -> [(SegmentHeader, Vec<u8>); 2] {
        [image(1, &[(1, 0), (2, 0)]), image(2, &[&[(3, 2), (4, 2), (2, 2)], rest].concat())]
    }

    #[test]
    fn a_stale_mark_is_skipped() {
        for (rest, last) in [(&[][..], 4), (&[(4, 4)], 4), (&[(5, 2), (6, 2), (6, 6)], 6)] {
            for base in 0..=last {
                let (outcome, seen) = scan(&log_with_stale_mark(rest), base).unwrap();
                assert_eq!(seen, Vec::from_iter(base + 1..=last));
                assert_eq!(outcome.last, Some(Zxid(last)));
                assert_eq!((outcome.skipped, outcome.is_broken), (None, false));
            }
        }
    }

    #[test]
    fn a_stale_mark_hides_no_damage() {
        for next in [(6, 2), (3, 2), (1, 1), (3, 3), (5, 5)] {
            let result = scan(&log_with_stale_mark(&[next]), 0);
            assert!(matches!(result, Err(DiskError::Corrupt { .. })), "{next:?}");
        }
        for (record, damaged) in [(0, 3), (1, 4)] {
            let mut log = log_with_stale_mark(&[(5, 2), (6, 2), (6, 6)]);
            corrupt_record(&mut log[1], record);
            for base in 0..=6 {
                let seen = scan(&log, base).ok().map(|(_, seen)| seen);
                let expected = (damaged <= base).then(|| Vec::from_iter(base + 1..=6));
                assert_eq!(seen, expected, "{damaged} is damaged, the snapshot is at {base}");
            }
        }
    }
}
