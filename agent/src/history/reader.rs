//! Finds how far a server's files reach back, and reads their txns.

use std::ops::{ControlFlow, Range};
use std::path::PathBuf;

use zk_core::txn::{Txn, TxnHeader};
use zk_wire::{Reader, Zxid};

use super::error::{HistoryError, Result};
use super::moment::Moment;
use super::segments::{self, Segment, Visit};
use crate::disk::directory::folders::Folders;
use crate::disk::directory::identity::Identity;
use crate::disk::directory::layout::list_snapshots;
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
    /// Why older segments cannot be read.
    damage: Option<String>,
    /// The zxids of the txns that can be read.
    pub txns: Range<Zxid>,
    /// A time at which the oldest state was the present one, in ms since 1970.
    pub begins_ms: i64,
}

fn following(zxid: Zxid) -> Zxid {
    zxid.next().unwrap_or(zxid)
}

fn refusal(detail: String, remedy: &str) -> HistoryError {
    DiskError::History { detail, remedy: remedy.to_owned() }.into()
}

impl Search<'_> {
    /// Runs `work`, and again if the server has changed the files under it. An error that comes twice in
    /// a row has another cause.
    pub fn run<T>(self, mut work: impl FnMut(&History<'_>) -> Result<T>) -> Result<T> {
        let (mut attempt, mut last) = (|| work(&History::open(self)?), String::new());
        for _ in 1..ATTEMPTS_MAX {
            match attempt() {
                Err(HistoryError::Disk(error)) if error.cause() != last => last = error.cause(),
                result => return result,
            }
            std::thread::sleep(IDLE);
        }
        attempt()
    }
}

impl<'a> History<'a> {
    fn open(search: Search<'a>) -> Result<History<'a>> {
        let (folders, dir) = (search.folders, search.folders.data_dir.display());
        let Some(identity) = Identity::load(&folders.data.join("identity"))? else {
            let remedy = "name the server's settings with --config";
            return Err(refusal(format!("{dir} holds no data of zk-agent"), remedy));
        };
        whole::check_folders(folders)?;
        if exists(&folders.data.join("rewrite"))? {
            let detail = format!("the data in {dir} is being cut or replaced");
            return Err(refusal(detail, "try again when its server serves"));
        }
        let (segments, damage) = segments::list(&folders.logs)?;
        let snapshots = list_snapshots(&folders.data)?;
        let newest = snapshots.last().map_or(Zxid::ZERO, |(zxid, _)| *zxid);
        let began = segments.first().map_or(newest, |segment| segment.after);
        let files = snapshots.into_iter().map(|(zxid, path)| (zxid, Some(path)));
        let all = std::iter::once((Zxid::ZERO, None)).chain(files);
        let bases: Vec<_> = all.filter(|(zxid, _)| *zxid >= began).collect();
        let last = match search.through {
            Some(through) => through,
            None => {
                let logged = segments.last().map_or(Ok(newest), Segment::last)?;
                logged.max(whole::stored_zxid(folders)?)
            }
        };
        if segments.is_empty() && last.counter() != 0 {
            whole::check_end(folders, newest, last, false)?;
        }
        let (base, begins_ms) = match bases.first().filter(|_| damage.is_none()) {
            Some((zxid, Some(path))) => {
                (*zxid, modified_ms(&path.metadata().context("read", path)?))
            }
            Some((zxid, None)) => (*zxid, identity.created_ms),
            None => (began, crate::sys::clock::now().wall_ms),
        };
        let (cluster, txns) = (identity.cluster, following(base)..following(last.max(base)));
        let mut history = History { search, cluster, bases, segments, damage, txns, begins_ms };
        // A file gets its time when it is finished or copied. Damage is left to the searches that reach it.
        if let Ok(Some(first)) = history.first_at(i64::MIN) {
            history.begins_ms = begins_ms.min(first.time_ms);
        }
        Ok(history)
    }

    /// The zxid of the first txn at or after a moment, or the end of [`History::txns`].
    pub fn find(&self, moment: Moment) -> Result<Zxid> {
        let Range { start, end } = self.txns;
        match moment {
            Moment::Zxid(zxid) if zxid > end => Err(HistoryError::TooLate(zxid, Zxid(end.0 - 1))),
            Moment::Zxid(zxid) if zxid >= start => Ok(zxid),
            // The beginning is printed in whole seconds, and is accepted so.
            Moment::Time(ms) if ms / 1000 >= self.begins_ms / 1000 => {
                Ok(self.first_at(ms)?.map_or(end, |header| header.zxid))
            }
            _ => Err(self.too_early(moment)),
        }
    }

    pub(super) fn too_early(&self, moment: Moment) -> HistoryError {
        let base = Zxid(self.txns.start.0 - 1);
        self.check_beginning().err().unwrap_or(HistoryError::TooEarly(moment, base, self.begins_ms))
    }

    /// Fails if the history begins where it does because older files are damaged.
    pub(super) fn check_beginning(&self) -> Result<()> {
        self.damage.clone().map_or(Ok(()), |detail| Err(refusal(detail, "ask another member")))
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

    /// The first txn with this time or a later one. Damage before an earlier txn does not matter.
    fn first_at(&self, time_ms: i64) -> Result<Option<TxnHeader>> {
        let (mut found, mut damage) = (None, None);
        for part in self.parts() {
            let read = self.read(part, &mut |_, bytes| {
                let header =
                    TxnHeader::decode(&mut Reader::new(bytes)).map_err(|it| it.to_string())?;
                if header.time_ms >= time_ms {
                    found = Some(header);
                    return Ok(ControlFlow::Break(()));
                }
                damage = None;
                Ok(ControlFlow::Continue(()))
            });
            match read {
                Err(error) if error.is_damage() => damage = Some(error),
                Ok(()) if found.is_some() => break,
                read => read?,
            }
        }
        damage.map_or(Ok(found), Err)
    }

    /// Divides [`History::txns`] by segments, oldest first.
    pub(super) fn parts(&self) -> Vec<Range<Zxid>> {
        let Range { start, end } = self.txns;
        let inner = self
            .segments
            .iter()
            .map(|it| following(it.after))
            .filter(|it| start < *it && *it < end);
        let bounds: Vec<Zxid> = [start].into_iter().chain(inner).chain([end]).collect();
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
        let ends = self.segments.iter().skip(1).map(|next| next.after);
        for (segment, end) in self.segments.iter().zip(ends.chain([Zxid(self.txns.end.0 - 1)])) {
            if range.start.max(following(segment.after)) >= range.end.min(following(end)) {
                continue;
            }
            if !(self.search.go_on)(segment.size) {
                return Err(HistoryError::Stopped);
            }
            let read = segment.read(range.end, end, &mut |zxid, bytes| match zxid < range.start {
                true => Ok(ControlFlow::Continue(())),
                false => visit(zxid, bytes),
            });
            if read?.is_break() {
                break;
            }
        }
        Ok(())
    }
}
