//! Finds how far a server's files reach back, and reads their txns.

use std::cell::Cell;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use zk_core::txn::{Txn, TxnHeader};
use zk_wire::{Reader, Zxid};

use super::error::{HistoryError, Result};
use super::moment::Moment;
use super::segments::{HistoryFiles, HistoryGap, Segment, Visit};
use crate::disk::directory::folders::Folders;
use crate::disk::directory::identity::Identity;
use crate::disk::directory::whole;
use crate::disk::error::{Context, DiskError};
use crate::disk::files::exists;
use crate::disk::log::writer::IDLE;
use crate::sys::file::modified_ms;

/// Attempts of a search whose files change meanwhile.
const ATTEMPTS_MAX: u32 = 10;

/// Where to search.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    pub folders: &'a Folders,
    /// The newest txn that counts. `None` reads the log as far as it is written.
    pub through: Option<Zxid>,
    /// Gets the size of each segment before it is read. False ends the search.
    pub go_on: &'a dyn Fn(u64) -> bool,
}

/// The files at one time.
pub struct History<'a> {
    pub(super) search: Search<'a>,
    pub(super) cluster: u128,
    /// The snapshots that the log continues, oldest first. The empty tree is one without a file.
    pub(super) bases: Vec<(Zxid, Option<PathBuf>)>,
    segments: Vec<Segment>,
    pub(super) gaps: Vec<HistoryGap>,
    /// Set when a search for a time has met timestamps on the wrong side of it.
    clock_went_back_at: Cell<Option<Zxid>>,
    /// Why older segments cannot be read.
    damage: Option<String>,
    /// The zxids of the txns that can be read.
    pub txns: Range<Zxid>,
    /// A time at which the oldest state was the present one, in ms since 1970.
    pub begins_ms: i64,
}

fn next_zxid(zxid: Zxid) -> Zxid {
    zxid.next().unwrap_or(zxid)
}

fn refusal(detail: String, remedy: &str) -> HistoryError {
    DiskError::Refused { detail, remedy: remedy.to_owned() }.into()
}

impl Search<'_> {
    /// Runs `work`, and again if the server has changed the files under it. An error that comes twice in
    /// a row has another cause.
    pub fn run<T>(self, mut work: impl FnMut(&History<'_>) -> Result<T>) -> Result<T> {
        let mut attempt = || work(&History::open(self)?);
        let mut last_cause = String::new();
        for _ in 1..ATTEMPTS_MAX {
            match attempt() {
                Err(HistoryError::Disk(error)) if error.cause() != last_cause => {
                    last_cause = error.cause()
                }
                result => return result,
            }
            std::thread::sleep(IDLE);
        }
        attempt()
    }
}

impl<'a> History<'a> {
    fn open(search: Search<'a>) -> Result<History<'a>> {
        let folders = search.folders;
        let dir = folders.data_dir.display();
        let Some(identity) = Identity::load(&folders.identity_path())? else {
            let remedy = "name the server's settings with --config";
            return Err(refusal(format!("{dir} holds no data of zk-agent"), remedy));
        };
        whole::check_folders(folders)?;
        if exists(&folders.data.join("rewrite"))? {
            let detail = format!("the data in {dir} is being cut or replaced");
            return Err(refusal(detail, "try again when its server serves"));
        }

        let files = HistoryFiles::list(folders, identity.cluster)?;
        let newest = files.newest_snapshot();
        let began = files.began();
        let HistoryFiles { snapshots, segments, gaps, damage } = files;
        let current = segments.last().filter(|segment| segment.end.is_none());
        let mut bases = vec![(Zxid::ZERO, None)];
        bases.extend(snapshots.into_iter().map(|(zxid, path)| (zxid, Some(path))));
        bases.retain(|(zxid, _)| *zxid >= began);

        let last = match search.through {
            Some(through) => through,
            None => {
                let logged = current.map_or(Ok(newest), Segment::last)?;
                logged.max(whole::stored_zxid(folders)?)
            }
        };
        if current.is_none() && last.counter() != 0 {
            whole::check_end(folders, newest, last, false)?;
        }

        let oldest_base = if damage.is_none() { bases.first() } else { None };
        let (base, begins_ms) = match oldest_base {
            Some((zxid, Some(path))) => {
                (*zxid, modified_ms(&path.metadata().context("read", path)?))
            }
            Some((zxid, None)) => (*zxid, identity.created_ms),
            None => (began, crate::sys::clock::now().wall_ms),
        };
        let cluster = identity.cluster;
        let txns = next_zxid(base)..next_zxid(last.max(base));
        let mut history = History {
            search,
            cluster,
            bases,
            segments,
            gaps,
            clock_went_back_at: Cell::default(),
            damage,
            txns,
            begins_ms,
        };

        // A file gets its time when it is finished or copied. Damage is left to the searches that reach it.
        if let Ok(Some(first)) = history.first_header(history.txns.clone()) {
            history.begins_ms = begins_ms.min(first.time_ms);
        }
        Ok(history)
    }

    /// The zxid of the first txn at or after a moment, or the end of [`History::txns`].
    pub fn find(&self, moment: Moment) -> Result<Zxid> {
        let Range { start, end } = self.txns;
        match moment {
            Moment::Zxid(zxid) if zxid > end => {
                Err(HistoryError::TooLate { zxid, last: Zxid(end.0 - 1) })
            }
            Moment::Zxid(zxid) if zxid >= start => Ok(zxid),
            // The beginning is printed in whole seconds, and is accepted so.
            Moment::Time(ms) if ms / 1000 >= self.begins_ms / 1000 => self.find_time(ms),
            _ => Err(self.too_early(moment)),
        }
    }

    pub(super) fn too_early(&self, moment: Moment) -> HistoryError {
        let base = Zxid(self.txns.start.0 - 1);
        match self.check_beginning() {
            Ok(()) => HistoryError::TooEarly { moment, base, begins_ms: self.begins_ms },
            Err(damage) => damage,
        }
    }

    /// Fails if the history begins where it does because older files are damaged.
    pub(super) fn check_beginning(&self) -> Result<()> {
        match &self.damage {
            Some(detail) => Err(refusal(detail.clone(), "ask another member")),
            None => Ok(()),
        }
    }

    /// Whether the two newest segments have a txn of this session.
    pub fn has_recent_txn_of(&self, session: i64) -> Result<bool> {
        for part in self.parts().into_iter().rev().take(2) {
            let mut is_found = false;
            self.each(part, |txn| is_found |= txn.header.session == session)?;
            if is_found {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether no txn was ever given up.
    pub(super) fn is_from_first_txn(&self) -> bool {
        self.txns.start == Zxid(1)
    }

    fn each_header(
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

    /// The zxid at which the txns from this time on begin.
    ///
    /// A clock may have been wrong for a while, so this is the position that contradicts the fewest
    /// timestamps. Damage matters only next to that position.
    fn find_time(&self, time_ms: i64) -> Result<Zxid> {
        // The first txn after the best position so far, and by how many the later timestamps outnumber
        // the earlier ones since.
        let mut candidate = None;
        let mut lead = 0u64;
        let mut damage = None;
        for part in self.parts() {
            let read = self.each_header(part, |header| {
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

    /// As [`History::find`], but refuses a time whose state this server has not seen.
    pub fn find_state(&self, moment: Moment) -> Result<Zxid> {
        let zxid = self.find(moment)?;
        let Moment::Time(time_ms) = moment else { return Ok(zxid) };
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
        self.each_header(range, |header| {
            first = Some(header);
            ControlFlow::Break(())
        })?;
        Ok(first)
    }

    /// What the reader of a result about these txns must know.
    pub fn warnings(&self, txns: &Range<Zxid>) -> Vec<String> {
        let gaps = self.gaps.iter().filter(|gap| gap.overlaps(txns)).map(ToString::to_string);
        let clock = self.clock_went_back_at.get().map(|zxid| {
            format!(
                "the timestamps in the log go backward at {zxid}, so this time is ambiguous; give a \
                 zxid for an exact result"
            )
        });
        gaps.chain(clock).collect()
    }

    /// Divides [`History::txns`] by segments, oldest first.
    pub(super) fn parts(&self) -> Vec<Range<Zxid>> {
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

    /// Visits the txns of a range, oldest first.
    pub(super) fn each(&self, range: Range<Zxid>, mut visit: impl FnMut(&Txn<'_>)) -> Result<()> {
        self.read(range, &mut |_, bytes| {
            visit(&Txn::decode(bytes).map_err(|error| error.to_string())?);
            Ok(ControlFlow::Continue(()))
        })
    }

    /// The same for their bytes.
    pub(super) fn read(&self, range: Range<Zxid>, visit: &mut Visit<'_>) -> Result<()> {
        for segment in &self.segments {
            let end = segment.end.map_or(self.txns.end, next_zxid);
            let overlap = range.start.max(next_zxid(segment.after))..range.end.min(end);
            if overlap.is_empty() {
                continue;
            }
            if !(self.search.go_on)(segment.file.size) {
                return Err(HistoryError::Stopped);
            }
            if segment.read(overlap, visit)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}
