//! Determines how far back a server's history goes, and reads its transactions.

use std::cell::Cell;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use zk_core::txn::{Txn, TxnHeader};
use zk_wire::{Reader, Zxid};

use super::error::{HistoryError, Result};
use super::moment::HistoryMoment;
use super::segments::{HistoryFiles, HistoryGap, HistorySegment, HistoryVisitor};
use crate::disk::directory::completeness;
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, IoErrorContext};
use crate::disk::files::exists;
use crate::disk::retries::ReadRetries;
use crate::sys::file::modified_ms;

/// The location and limits of a history search.
#[derive(Clone, Copy)]
pub struct HistorySearch<'a> {
    pub paths: &'a DataPaths,
    /// The last transaction to include, or `None` to read to the end of the log.
    pub through: Option<Zxid>,
    /// A callback that receives the size of each segment before it is read, and returns `false` to
    /// cancel the search.
    pub should_continue: &'a dyn Fn(u64) -> bool,
}

/// A reader for the history files that existed when it was opened.
pub struct HistoryReader<'a> {
    pub(super) search: HistorySearch<'a>,
    pub(super) directory_id: u128,
    /// The snapshots from which the log can be replayed, oldest first. An entry without a file
    /// stands for the empty tree.
    pub(super) bases: Vec<(Zxid, Option<PathBuf>)>,
    segments: Vec<HistorySegment>,
    pub(super) gaps: Vec<HistoryGap>,
    /// The first zxid at which a search by time saw the timestamps jump back across the requested
    /// time.
    clock_went_back_at: Cell<Option<Zxid>>,
    /// The reason why older segments cannot be read, if they are damaged.
    damage: Option<String>,
    /// The range of transactions that can be read.
    pub txns: Range<Zxid>,
    /// The Unix time at which the history begins, when the oldest available state was current.
    pub begins_ms: i64,
}

fn next_zxid(zxid: Zxid) -> Zxid {
    zxid.next().unwrap_or(zxid)
}

impl HistorySearch<'_> {
    /// Runs `work`, and retries after a disk error in case the server changed the files during the
    /// search. An error that occurs twice in a row is considered permanent.
    pub fn run<T>(self, mut work: impl FnMut(&HistoryReader<'_>) -> Result<T>) -> Result<T> {
        let mut retries = ReadRetries::default();
        loop {
            match HistoryReader::open(self).and_then(|reader| work(&reader)) {
                Err(HistoryError::Disk(error)) if retries.is_new(&error) && retries.wait() => {}
                result => return result,
            }
        }
    }
}

impl<'a> HistoryReader<'a> {
    fn open(search: HistorySearch<'a>) -> Result<HistoryReader<'a>> {
        let paths = search.paths;
        let dir = paths.data_dir.display();
        let Some(identity) = DirectoryIdentity::load(&paths.identity_path())? else {
            let remedy = "specify the server's configuration file with --config";
            return Err(
                DiskError::refused(format!("{dir} contains no zk-agent data"), remedy).into()
            );
        };
        completeness::check_directories(paths)?;
        if exists(&paths.data.join("rewrite"))? {
            let detail = format!("the data in {dir} is being truncated or replaced");
            return Err(
                DiskError::refused(detail, "try again when the server is serving clients").into()
            );
        }

        let files = HistoryFiles::list(paths, identity.directory_id)?;
        let newest = files.newest_snapshot();
        let log_base = files.base_zxid();
        let HistoryFiles { snapshots, segments, gaps, damage } = files;
        let current = segments.last().filter(|segment| segment.end.is_none());
        let mut bases = vec![(Zxid::ZERO, None)];
        bases.extend(snapshots.into_iter().map(|(zxid, path)| (zxid, Some(path))));
        bases.retain(|(zxid, _)| *zxid >= log_base);

        let last = match search.through {
            Some(through) => through,
            None => {
                let logged = current.map_or(Ok(newest), HistorySegment::last)?;
                logged.max(completeness::stored_zxid(paths)?)
            }
        };
        if current.is_none() && last.counter() != 0 {
            completeness::check_end(paths, newest, last, false)?;
        }

        let oldest_base = if damage.is_none() { bases.first() } else { None };
        let (base, begins_ms) = match oldest_base {
            Some((zxid, Some(path))) => {
                (*zxid, modified_ms(&path.metadata().context("read", path)?))
            }
            Some((zxid, None)) => (*zxid, identity.created_ms),
            None => (log_base, crate::sys::clock::now().wall_ms),
        };
        let directory_id = identity.directory_id;
        let txns = next_zxid(base)..next_zxid(last.max(base));
        let mut history = HistoryReader {
            search,
            directory_id,
            bases,
            segments,
            gaps,
            clock_went_back_at: Cell::default(),
            damage,
            txns,
            begins_ms,
        };

        // A file's modification time shows when it was finished or copied, which can be later than
        // the next transaction. Read errors are ignored here, and reported by any search that
        // reaches the damage.
        if let Ok(Some(first)) = history.first_header(history.txns.clone()) {
            history.begins_ms = begins_ms.min(first.time_ms);
        }
        Ok(history)
    }

    /// Returns the zxid of the first transaction at or after `moment`, or the end of the readable
    /// range if there is none.
    pub fn find(&self, moment: HistoryMoment) -> Result<Zxid> {
        let Range { start, end } = self.txns;
        match moment {
            HistoryMoment::Zxid(zxid) if zxid > end => {
                Err(HistoryError::TooLate { zxid, last: Zxid(end.0 - 1) })
            }
            HistoryMoment::Zxid(zxid) if zxid >= start => Ok(zxid),
            // The start of the history is printed in whole seconds, so compare at that precision.
            HistoryMoment::Time(ms) if ms / 1000 >= self.begins_ms / 1000 => self.find_time(ms),
            _ => Err(self.too_early(moment)),
        }
    }

    pub(super) fn too_early(&self, moment: HistoryMoment) -> HistoryError {
        let base = Zxid(self.txns.start.0 - 1);
        match self.check_beginning() {
            Ok(()) => HistoryError::TooEarly { moment, base, begins_ms: self.begins_ms },
            Err(damage) => damage,
        }
    }

    /// Fails if damage to older files has shortened the history.
    pub(super) fn check_beginning(&self) -> Result<()> {
        match &self.damage {
            Some(detail) => Err(DiskError::refused(detail.clone(), "ask another member").into()),
            None => Ok(()),
        }
    }

    /// Returns whether the two newest segments contain a transaction from `session`.
    pub fn has_recent_txn_of(&self, session: i64) -> Result<bool> {
        for part in self.segment_ranges().into_iter().rev().take(2) {
            let mut is_found = false;
            self.for_each_txn(part, |txn| is_found |= txn.header.session == session)?;
            if is_found {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the history goes back to the very first transaction.
    pub(super) fn is_from_first_txn(&self) -> bool {
        self.txns.start == Zxid(1)
    }

    fn for_each_header(
        &self,
        range: Range<Zxid>,
        mut visit: impl FnMut(TxnHeader) -> ControlFlow<()>,
    ) -> Result<()> {
        self.read(range, &mut |_, bytes| {
            TxnHeader::decode(&mut Reader::new(bytes))
                .map(&mut visit)
                .map_err(|error| error.to_string())
        })
    }

    /// Returns the zxid that separates the transactions before `time_ms` from the later ones.
    ///
    /// The clock may have been wrong for a while, so the search picks the position that contradicts
    /// the fewest timestamps. Damage is an error only if it is adjacent to that position.
    fn find_time(&self, time_ms: i64) -> Result<Zxid> {
        // `candidate` is the first transaction after the best position so far. From there on,
        // `lead` counts how many more timestamps were after `time_ms` than before it.
        let mut candidate = None;
        let mut lead = 0u64;
        let mut damage = None;
        for part in self.segment_ranges() {
            let read = self.for_each_header(part, |header| {
                if header.time_ms >= time_ms {
                    candidate.get_or_insert(header.zxid);
                    lead += 1;
                    return ControlFlow::Continue(());
                }
                if candidate.is_some() && self.clock_went_back_at.get().is_none() {
                    self.clock_went_back_at.set(Some(header.zxid));
                }
                lead = lead.saturating_sub(1);
                if lead == 0 {
                    candidate = None;
                    damage = None;
                }
                ControlFlow::Continue(())
            });
            match read {
                Err(error) if !error.is_damage() => return Err(error),
                Err(error) if candidate.is_none() => damage = Some(error),
                _ => {}
            }
        }
        match damage {
            Some(error) => Err(error),
            None => Ok(candidate.unwrap_or(self.txns.end)),
        }
    }

    /// Resolves `moment` like [`Self::find`], but fails if it is a time within a gap in this
    /// server's history.
    pub fn find_state(&self, moment: HistoryMoment) -> Result<Zxid> {
        let zxid = self.find(moment)?;
        let HistoryMoment::Time(time_ms) = moment else { return Ok(zxid) };
        for gap in self.gaps.iter().filter(|gap| gap.through < zxid) {
            let next = self.first_header(next_zxid(gap.through)..zxid)?;
            let base = self.bases.iter().find(|(base, _)| *base == gap.through);
            let received = base.and_then(|(_, path)| path.as_ref()?.metadata().ok());
            if next.is_none() && received.is_none_or(|file| time_ms < modified_ms(&file)) {
                return Err(HistoryError::InGap(*gap));
            }
        }
        Ok(zxid)
    }

    fn first_header(&self, range: Range<Zxid>) -> Result<Option<TxnHeader>> {
        let mut first = None;
        self.for_each_header(range, |header| {
            first = Some(header);
            ControlFlow::Break(())
        })?;
        Ok(first)
    }

    /// Returns the warnings to show with a result that covers `txns`.
    pub fn warnings(&self, txns: &Range<Zxid>) -> Vec<String> {
        let gaps = self.gaps.iter().filter(|gap| gap.overlaps(txns)).map(ToString::to_string);
        let clock = self.clock_went_back_at.get().map(|zxid| {
            format!(
                "the timestamps in the log go backward at {zxid}, so this time is ambiguous; \
                 specify a zxid for an exact result"
            )
        });
        gaps.chain(clock).collect()
    }

    /// Fails if the server lacks any of the transactions in `txns`.
    pub fn check_no_gap(&self, txns: &Range<Zxid>) -> Result<()> {
        let gap = self.gaps.iter().find(|gap| gap.overlaps(txns));
        gap.map_or(Ok(()), |gap| Err(HistoryError::InGap(*gap)))
    }

    /// Splits the readable range at the segment boundaries, and returns the parts oldest first.
    pub(super) fn segment_ranges(&self) -> Vec<Range<Zxid>> {
        let Range { start, end } = self.txns;
        let mut bounds = vec![start];
        for segment in &self.segments {
            let first = next_zxid(segment.after);
            if start < first && first < end {
                bounds.push(first);
            }
        }
        bounds.push(end);
        bounds.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }

    /// Calls `visit` with each decoded transaction in `range`, oldest first.
    pub(super) fn for_each_txn(
        &self,
        range: Range<Zxid>,
        mut visit: impl FnMut(&Txn<'_>),
    ) -> Result<()> {
        self.read(range, &mut |_, bytes| {
            visit(&Txn::decode(bytes).map_err(|error| error.to_string())?);
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Calls `visit` with the bytes of each transaction in `range`, oldest first.
    pub(super) fn read(&self, range: Range<Zxid>, visit: &mut HistoryVisitor<'_>) -> Result<()> {
        for segment in &self.segments {
            let end = segment.end.map_or(self.txns.end, next_zxid);
            let overlap = range.start.max(next_zxid(segment.after))..range.end.min(end);
            if overlap.is_empty() {
                continue;
            }
            if !(self.search.should_continue)(segment.file.size) {
                return Err(HistoryError::Stopped);
            }
            if segment.read(overlap, visit)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}
