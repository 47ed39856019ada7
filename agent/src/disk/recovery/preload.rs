//! Brings the files that the next start will read into the page cache, while this process still serves.
//!
//! Writes to the log bypass that cache, and a start scans its last segments whole. From the disk that
//! would take most of the pause of a restart.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use zk_wire::Zxid;

use crate::disk::directory::folders::Folders;
use crate::disk::directory::layout::list_snapshots;
use crate::disk::error::{Context, Result};
use crate::disk::log::segment_set::SegmentSet;

/// Bytes of one read.
const READ_BYTES: usize = 256 << 10;

/// Reads the newest snapshot and the segments after it. `coming` is the zxid of a snapshot that is being
/// written, and so is in the cache. If that is not finished in time, the start reads the older files
/// from the disk.
///
/// # Errors
/// When a file cannot be read, or was purged meanwhile.
pub fn preload(folders: &Folders, pending_snapshot: Option<Zxid>) -> Result<()> {
    let newest = list_snapshots(&folders.data)?.pop();
    let snapshot = if pending_snapshot.is_none() { newest } else { None };
    let base = pending_snapshot.or(snapshot.as_ref().map(|(zxid, _)| *zxid));
    for segment in SegmentSet::list(&folders.logs)?.above(base.unwrap_or(Zxid::ZERO)) {
        read_into_cache(&segment.path)?;
    }
    if let Some((_, path)) = snapshot {
        read_into_cache(&path)?;
    }
    Ok(())
}

fn read_into_cache(path: &Path) -> Result<()> {
    let mut file = BufReader::with_capacity(READ_BYTES, File::open(path).context("open", path)?);
    io::copy(&mut file, &mut io::sink()).context("read", path).map(drop)
}
