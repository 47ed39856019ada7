//! Deletes many znodes in batches.

use indicatif::ProgressBar;
use zkclient::multi::{Outcome, Write};

use crate::base::failure::Result;
use crate::session::client_session::ClientSession;
use crate::tree::writer::{BATCH_BYTES_MAX, BATCH_ZNODES_MAX, is_too_large};

/// Deletes the znodes in the given order, each only if it has its version, where -1 matches any.
/// Returns how many were deleted. Missing znodes are ignored, but a new child causes an error.
pub fn delete<'p>(
    conn: &ClientSession,
    znodes: impl Iterator<Item = (&'p str, i32)>,
    progress: &ProgressBar,
    check_interrupt: &dyn Fn() -> Result<()>,
) -> Result<u64> {
    let mut znodes = znodes.peekable();
    let mut deleted = 0;
    while znodes.peek().is_some() {
        check_interrupt()?;
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < BATCH_ZNODES_MAX
            && bytes < BATCH_BYTES_MAX
            && let Some((path, version)) = znodes.next()
        {
            bytes += conn.chroot().len() + path.len();
            batch.push((path, version));
        }
        deleted += delete_batch(conn, &batch)?;
        progress.inc(batch.len() as u64);
    }
    Ok(deleted)
}

fn delete_batch(conn: &ClientSession, batch: &[(&str, i32)]) -> Result<u64> {
    let writes = Vec::from_iter(batch.iter().map(|&(path, version)| Write::Delete(path, version)));
    match conn.multi(&writes) {
        Ok(outcomes) if outcomes.iter().all(|outcome| *outcome == Outcome::Deleted) => {
            return Ok(batch.len() as u64);
        }
        Err(failure) if !is_too_large(&failure) => return Err(failure),
        _ => {}
    }
    let mut deleted = 0;
    for &(path, version) in batch {
        match conn.delete(path, version) {
            Ok(()) => deleted += 1,
            Err(failure) if failure.is_no_node() => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(deleted)
}

/// Returns the arguments with which [`delete`] removes paths that have parents first.
pub fn children_first(paths: &[String]) -> impl Iterator<Item = (&str, i32)> {
    paths.iter().rev().map(|path| (path.as_str(), -1))
}
