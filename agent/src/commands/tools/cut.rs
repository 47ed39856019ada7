//! Discards the end of a damaged log. Only the operator does that, never the server.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::disk::directory::extent::WAS_CUT;
use crate::disk::directory::identity::replace;
use crate::disk::directory::layout::list_segments;
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::files::copy;
use crate::disk::log::cursor::SegmentFile;
use crate::disk::log::segment::RECORDS_START;
use crate::disk::recovery::recover::wipe;
use crate::sys::file::{sync_dir, try_lock};

/// Wipes a segment from an offset on and sets the later segments aside as `cut-log-...`, so that
/// the log ends there. The segment itself is copied first; at offset 0 it is set aside instead.
///
/// Returns what was set aside. The txns from there on are lost unless a snapshot holds them.
///
/// # Errors
/// [`DiskError::Locked`] while a server runs; [`DiskError::Refused`] when the file is not one of
/// our segments or no record can begin at the offset.
pub fn cut(path: &Path, offset: u64) -> Result<Vec<PathBuf>> {
    let refuse = |detail: String| DiskError::Refused {
        detail,
        remedy: "name the file and the offset that the error message gave".into(),
    };
    let path = path.canonicalize().context("find", path)?;
    let dir = path.parent().ok_or_else(|| refuse(format!("{} is not a file", path.display())))?;
    let segments = list_segments(dir)?;
    let Some(index) = segments.iter().position(|(_, listed)| *listed == path) else {
        return Err(refuse(format!("{} is not a log segment of zk-agent", path.display())));
    };
    let lock = dir.join("lock");
    let Some(_lock) = try_lock(&lock).context("lock", &lock)? else {
        return Err(DiskError::Locked { path: lock });
    };

    // Without this file a start would refuse the shorter log.
    let write_marker = || replace(&dir.join(WAS_CUT), b"");
    let mut moved = Vec::new();
    let mut to_move = &segments[index..];
    if offset != 0 {
        let file = File::options().read(true).write(true).open(&path).context("open", &path)?;
        let header = SegmentFile::open(&path)?.map_err(|error| refuse(error.to_string()))?.header;
        if !offset.is_multiple_of(8) || !(RECORDS_START..=header.size).contains(&offset) {
            return Err(refuse(format!("no record can begin at offset {offset}")));
        }
        let copy_path = unused_name(&path);
        copy(&path, &copy_path)?;
        moved.push(copy_path);
        write_marker()?;
        wipe(&file, offset, header.size).context("wipe", &path)?;
        to_move = &segments[index + 1..];
    } else {
        write_marker()?;
    }

    // The newest is moved first, so that an interruption leaves no hole.
    for (_, segment) in to_move.iter().rev() {
        let target = unused_name(segment);
        fs::rename(segment, &target).context("rename", segment)?;
        moved.push(target);
    }
    sync_dir(dir).context("sync", dir)?;
    Ok(moved)
}

/// A name for the copy of a segment that does not replace the copy from an earlier cut.
fn unused_name(segment: &Path) -> PathBuf {
    let name = segment.file_name().expect("a listed file has a name").to_string_lossy();
    let mut target = segment.with_file_name(format!("cut-{name}"));
    let mut number = 1;
    while target.exists() {
        number += 1;
        target.set_extension(number.to_string());
    }
    target
}
