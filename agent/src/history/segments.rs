//! The segments of a log that may be written and purged meanwhile. Each can be read alone.
//!
//! A segment must hold all txns up to where the next one begins, so none is ever left out unnoticed.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use crate::disk::directory::layout::list_segments;
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::log::record::Kind;
use crate::disk::log::scan::{SegmentFile, first_watermark, record_at, scan_log};
use crate::disk::log::segment::RECORDS_START;
use crate::disk::source::Window;
use crate::sys::file::never_read_ahead;

/// Gets the zxid and the bytes of a txn. An error describes what is wrong with them.
pub type Visit<'v> = dyn FnMut(Zxid, &[u8]) -> std::result::Result<ControlFlow<()>, String> + 'v;

/// A segment with txns.
pub struct Segment {
    path: PathBuf,
    /// Changes when the file is recycled.
    salt: u64,
    pub size: u64,
    /// The state before its first txn: the watermark of that record.
    pub after: Zxid,
}

/// The segments, oldest first. If one cannot be read, only the later ones, and what is wrong with it.
pub fn list(dir: &Path) -> Result<(Vec<Segment>, Option<String>)> {
    let (files, mut segments, mut damage) = (list_segments(dir)?, Vec::new(), None);
    for (at, (serial, path)) in files.iter().enumerate().rev() {
        let next = files.get(at + 1);
        if let Some((_, next)) = next.filter(|(next, _)| *next != serial + 1) {
            damage = Some(format!("the segment before {} is missing", next.display()));
            break;
        }
        match Segment::open(path, next.is_none()) {
            Ok(segment) => segments.extend(segment),
            Err(error) if error.is_damage() && !segments.is_empty() => {
                damage = Some(error.cause());
                break;
            }
            Err(error) => return Err(error),
        }
    }
    segments.reverse();
    Ok((segments, damage))
}

fn damaged(path: &Path, offset: u64, detail: &str) -> DiskError {
    let detail = format!("{} is damaged at offset {offset}: {detail}", path.display());
    DiskError::Damaged { detail, remedy: "ask another member".into() }
}

fn open_file(path: &Path) -> Result<SegmentFile> {
    SegmentFile::open(path)?.map_err(|detail| damaged(path, 0, &detail))
}

/// The newest txn of a file. Fails if a record is damaged that later ones prove to have been durable.
fn last_of(file: &SegmentFile) -> Result<Option<Zxid>> {
    Ok(scan_log(&[file.part()], None, &mut |_, _, _, _| Ok(()))?.last)
}

impl Segment {
    /// `None` if it is empty, as the newest file usually is.
    fn open(path: &Path, is_newest: bool) -> Result<Option<Segment>> {
        let file = open_file(path)?;
        let after = first_watermark(&file.part())?;
        if after.is_none() && !is_newest {
            last_of(&file)?;
        }
        let (path, salt, size) = (path.to_owned(), file.header.salt, file.header.size);
        Ok(after.map(|after| Segment { path, salt, size, after }))
    }

    /// Its newest txn, or the first one that is damaged or was being written.
    pub fn last(&self) -> Result<Zxid> {
        match last_of(&open_file(&self.path)?) {
            Err(DiskError::Corrupt { last_good, .. }) => Ok(Zxid(last_good.0.saturating_add(1))),
            found => Ok(found?.unwrap_or(self.after)),
        }
    }

    /// Visits its txns before `before`. It must reach `end`, unless the visits end earlier.
    pub fn read(&self, before: Zxid, end: Zxid, visit: &mut Visit<'_>) -> Result<ControlFlow<()>> {
        let (file, path) = (open_file(&self.path)?, &self.path);
        if file.header.salt != self.salt {
            return Err(damaged(path, 0, "it was replaced during the search"));
        }
        // The server's syncs would wait behind megabytes that are read ahead.
        never_read_ahead(&file.source.file);
        let (part, mut window) =
            (file.part(), Window::new(&file.source.file).context("read", path)?);
        let (mut offset, mut last) = (RECORDS_START, self.after);
        let missing =
            |offset, last| damaged(path, offset, &format!("the txn after {last} is missing"));
        while last < end && last.0 + 1 < before.0 {
            let Some(record) = record_at(&mut window, &part, offset)? else {
                // The first zxid of an epoch has no txn, so the log may end before it.
                if end.counter() == 0 && last_of(&file)? >= Some(last) {
                    break;
                }
                return Err(missing(offset, last));
            };
            if record.kind == Kind::Txn {
                if last.next() != Some(record.zxid) && record.zxid.epoch() <= last.epoch() {
                    return Err(missing(offset, last));
                }
                last = record.zxid;
                if last < before
                    && visit(last, record.txn).map_err(|it| damaged(path, offset, &it))?.is_break()
                {
                    return Ok(ControlFlow::Break(()));
                }
            }
            offset += record.bytes() as u64;
        }
        Ok(ControlFlow::Continue(()))
    }
}
