//! Reads the files needed for a restart into the page cache while the server is still running.
//!
//! Log writes bypass the page cache, and recovery scans the last segments in full. Reading them
//! from disk would account for most of the downtime during a restart.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use zk_wire::Zxid;

use crate::disk::directory::layout::list_snapshots;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{IoErrorContext, Result};
use crate::disk::log::segment_set::SegmentSet;

const READ_BYTES: usize = 256 << 10;

/// Reads the newest snapshot and the segments after it.
///
/// `pending_snapshot` is the zxid of a snapshot that is being written and is therefore already
/// cached. If it does not finish in time, recovery reads the older files from disk.
///
/// # Errors
/// Fails if a file is unreadable or is purged concurrently.
pub fn preload(paths: &DataPaths, pending_snapshot: Option<Zxid>) -> Result<()> {
    let newest = list_snapshots(&paths.data)?.pop();
    let snapshot = if pending_snapshot.is_none() { newest } else { None };
    let base = pending_snapshot.or(snapshot.as_ref().map(|(zxid, _)| *zxid));
    for segment in SegmentSet::list(&paths.logs)?.above(base.unwrap_or(Zxid::ZERO)) {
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
