//! Brings the files that the next start will read into the page cache, while this process still serves.
//!
//! The log is written past that cache, and a start scans its last segments whole. From the disk that
//! would take most of the pause of a restart.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use zk_wire::Zxid;

use crate::disk::directory::folders::Folders;
use crate::disk::directory::layout::{list_segments, list_snapshots};
use crate::disk::error::{Context, Result};
use crate::disk::log::scan::{SegmentFile, first_zxid};

/// Bytes of one read.
const READ_BYTES: usize = 256 << 10;

/// Reads the newest snapshot and the segments after it. `coming` is the zxid of a snapshot that is being
/// written, and so is in the cache.
///
/// # Errors
/// When a file cannot be read, or was purged meanwhile.
pub fn preload(folders: &Folders, coming: Option<Zxid>) -> Result<()> {
    let snapshot = list_snapshots(&folders.data)?.pop().filter(|_| coming.is_none());
    let base = coming.or(snapshot.as_ref().map(|(zxid, _)| *zxid));
    for (_, path) in list_segments(&folders.logs)?.iter().rev() {
        read_whole(path)?;
        let Ok(segment) = SegmentFile::open(path)? else { break };
        if first_zxid(&segment.part())?.is_some_and(|first| Some(first) <= base) {
            break;
        }
    }
    snapshot.map_or(Ok(()), |(_, path)| read_whole(&path))
}

fn read_whole(path: &Path) -> Result<()> {
    let mut file = BufReader::with_capacity(READ_BYTES, File::open(path).context("open", path)?);
    io::copy(&mut file, &mut io::sink()).context("read", path).map(drop)
}
