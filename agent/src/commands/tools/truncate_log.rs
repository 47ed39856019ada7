//! Implements `zk-agent log --cut`, which discards the end of a damaged transaction log. The server
//! never does this on its own.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::disk::directory::identity::replace_file;
use crate::disk::directory::layout::list_segments;
use crate::disk::directory::log_extent::WAS_CUT;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::copy;
use crate::disk::log::cursor::SegmentFile;
use crate::disk::log::segment::RECORDS_START;
use crate::disk::recovery::recover::wipe;
use crate::sys::file::{sync_dir, try_lock};

/// Truncates the log at `offset` in the segment `path`, and returns the files that were set aside.
///
/// The segment is copied and then wiped from `offset` onward, and later segments are renamed to
/// `cut-log-...`. If `offset` is 0, the segment itself is renamed too. The removed transactions are
/// lost unless a snapshot contains them.
///
/// # Errors
/// Returns [`DiskError::Locked`] if a server is running, and [`DiskError::Refused`] if the file is
/// not a zk-agent segment or no record can start at `offset`.
pub fn truncate_segment(path: &Path, offset: u64) -> Result<Vec<PathBuf>> {
    let refuse = |detail| {
        DiskError::refused(detail, "use the file and offset from the server's error message")
    };
    let path = path.canonicalize().context("find", path)?;
    let dir = path.parent().ok_or_else(|| refuse(format!("{} is not a file", path.display())))?;
    let segments = list_segments(dir)?;
    let Some(index) = segments.iter().position(|(_, listed)| *listed == path) else {
        return Err(refuse(format!("{} is not a zk-agent log segment", path.display())));
    };
    let lock = dir.join("lock");
    let Some(_lock) = try_lock(&lock).context("lock", &lock)? else {
        return Err(DiskError::Locked { path: lock });
    };

    // Without this marker file, the server would reject the shortened log at startup.
    let write_marker = || replace_file(&dir.join(WAS_CUT), b"");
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

    // Move the newest segment first, so that an interruption leaves no gap in the log.
    for (_, segment) in to_move.iter().rev() {
        let target = unused_name(segment);
        fs::rename(segment, &target).context("rename", segment)?;
        moved.push(target);
    }
    sync_dir(dir).context("sync", dir)?;
    Ok(moved)
}

/// Returns a path for setting `segment` aside that does not overwrite a file from an earlier cut.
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
