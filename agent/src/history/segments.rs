//! Lists the snapshots and log segments that make up the history, including the files from before
//! the server last received a snapshot from the leader.
//!
//! Each segment must contain all transactions up to the start of the next segment, so a missing
//! transaction is always detected.

use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use zk_wire::Zxid;

use crate::disk::directory::layout::list_snapshots;
use crate::disk::directory::past_files::list_past;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, Result};
use crate::disk::log::segment_set::{ListedSegment, LogItem, SegmentSet};

/// A callback that receives a transaction's zxid and bytes, and returns an error if the transaction
/// is invalid.
pub type HistoryVisitor<'v> =
    dyn FnMut(Zxid, &[u8]) -> std::result::Result<ControlFlow<()>, String> + 'v;

/// A log segment that contains at least one transaction.
pub struct HistorySegment {
    pub file: ListedSegment,
    /// The zxid of the state that precedes the segment's first transaction.
    pub after: Zxid,
    /// The segment's last transaction, or `None` if the segment is still being written.
    pub end: Option<Zxid>,
}

/// Transactions that this server never received, because a leader sent it a snapshot instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this server's history has a gap after {after} up to and including {through}, because the \
     server received a snapshot from the leader; ask another member for the changes in between"
)]
pub struct HistoryGap {
    pub after: Zxid,
    /// The zxid of the snapshot that the leader sent.
    pub through: Zxid,
}

impl HistoryGap {
    pub fn overlaps(&self, txns: &Range<Zxid>) -> bool {
        txns.start <= self.through && self.after.0 + 1 < txns.end.0
    }
}

/// The files and gaps that make up the history. All lists are ordered oldest first.
#[derive(Default)]
pub struct HistoryFiles {
    pub snapshots: Vec<(Zxid, PathBuf)>,
    pub segments: Vec<HistorySegment>,
    pub gaps: Vec<HistoryGap>,
    /// The reason why older segments cannot be read, if they are damaged.
    pub damage: Option<String>,
}

impl HistoryFiles {
    /// Lists the history files, going back in time until a file cannot be read.
    pub fn list(paths: &DataPaths, cluster: u128) -> Result<HistoryFiles> {
        let mut files = HistoryFiles::default();
        let current = SegmentSet::list(&paths.logs)?;
        files.snapshots = list_snapshots(&paths.data)?;
        files.prepend(current, None, cluster)?;
        for past in list_past(paths)?.into_iter().rev() {
            let gap = HistoryGap { after: past.through, through: files.base_zxid() };
            if files.damage.is_some() || past.segments.is_empty() || gap.after > gap.through {
                break;
            }
            if gap.after < gap.through {
                files.gaps.insert(0, gap);
            }
            files.snapshots.splice(..0, past.snapshots);
            files.prepend(SegmentSet::from_files(&past.segments)?, Some(past.through), cluster)?;
        }
        Ok(files)
    }

    pub fn newest_snapshot(&self) -> Zxid {
        self.snapshots.last().map_or(Zxid::ZERO, |(zxid, _)| *zxid)
    }

    /// Returns the zxid of the state that precedes the oldest segment.
    pub fn base_zxid(&self) -> Zxid {
        self.segments.first().map_or(self.newest_snapshot(), |segment| segment.after)
    }

    fn prepend(&mut self, mut set: SegmentSet, mut end: Option<Zxid>, cluster: u128) -> Result<()> {
        set.check_owner(cluster)?;
        let mut damage = set.take_through_last_gap().map(|(_, gap)| DiskError::from(gap));
        for (age, file) in set.segments.into_iter().rev().enumerate() {
            if let Some(after) = file.after() {
                self.segments.insert(0, HistorySegment { file, after, end: end.replace(after) });
            } else if age > 0
                && let Err(error) = file.last_zxid()
            {
                // Normally only the newest segment is empty. This older one is unreadable.
                damage = Some(error);
                break;
            }
        }
        match damage {
            Some(error) if end.is_none() || !error.is_damage() => return Err(error),
            damage => self.damage = damage.map(|error| error.cause()),
        }
        Ok(())
    }
}

impl HistorySegment {
    /// Returns the zxid of the segment's last transaction, or of its first damaged transaction.
    pub fn last(&self) -> Result<Zxid> {
        match self.file.last_zxid() {
            Err(DiskError::Corrupt { last_good, .. }) => Ok(Zxid(last_good.0.saturating_add(1))),
            result => Ok(result?.unwrap_or(self.after)),
        }
    }

    /// Calls `visit` for each transaction in `txns`, all of which must be in this segment. Damage
    /// outside that range is ignored.
    pub fn read(
        &self,
        txns: Range<Zxid>,
        visit: &mut HistoryVisitor<'_>,
    ) -> Result<ControlFlow<()>> {
        let wanted_last = Zxid(txns.end.0 - 1);
        let mut last = Zxid(txns.start.0 - 1);
        let mut flow = ControlFlow::Continue(());
        let mut open_gap = None;
        let _ = self.file.visit(Some(wanted_last), &mut |item| {
            match item {
                LogItem::Segment(_) => {}
                LogItem::Gap(gap) => open_gap = Some(gap),
                LogItem::Txn(head, txn) => {
                    if let Some(gap) = open_gap.take()
                        && !head.resumes_by(last)
                    {
                        return Err(gap.into());
                    }
                    last = last.max(head.zxid);
                    if txns.contains(&head.zxid) {
                        let replay_error =
                            |detail| DiskError::Replay { path: self.file.path.clone(), detail };
                        flow = visit(head.zxid, txn).map_err(replay_error)?;
                    }
                }
            }
            Ok(if last >= wanted_last { ControlFlow::Break(()) } else { flow })
        })?;
        match open_gap {
            Some(gap) => Err(gap.into()),
            None => Ok(flow),
        }
    }
}
