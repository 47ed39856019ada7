//! Loads the last complete state from files that normal recovery rejects, such as a copy of a
//! running server's directory.
//!
//! Later transactions may be lost, so only `zk-agent recover --from` does this. No file is changed.

use std::ops::ControlFlow;

use zk_wire::Zxid;

use super::lost_files::{identity, implied_identity};
use super::recover::load_base;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, Result};
use crate::disk::log::segment_set::{LogItem, SegmentSet};
use crate::disk::replay::ReplayTarget;

/// Loads the newest intact snapshot, and replays the log up to the first missing transaction.
/// Returns the zxid of the resulting state.
///
/// # Errors
/// Fails if there is no base state from which to replay the log, or if a file cannot be read.
pub fn salvage(paths: &DataPaths, replay: &mut dyn ReplayTarget) -> Result<Zxid> {
    let identity = identity(paths).or_else(|error| implied_identity(paths)?.ok_or(error))?;
    let mut set = SegmentSet::list(&paths.logs)?;
    for segment in &mut set.segments {
        segment.ignore_wrong_size()?;
    }
    set.check_owner(identity.directory_id)?;
    let (_, state) = load_base(paths, &identity, &set, None, None, replay, &mut Vec::new())?;
    let mut last = state.base;

    let mut is_new_run = true;
    set.read(last, &mut |item| {
        let LogItem::Txn(head, txn) = item else {
            is_new_run = true;
            return Ok(ControlFlow::Continue(()));
        };
        if std::mem::take(&mut is_new_run) && !head.resumes_by(last) {
            return Ok(ControlFlow::Break(()));
        }
        if head.zxid > last {
            let refused = |detail| DiskError::Replay { path: paths.logs.clone(), detail };
            replay.txn(head.zxid, txn).map_err(|error| refused(error.to_string()))?;
            last = head.zxid;
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(last)
}
