//! Saves the transactions that a leader tells this server to discard, so that an operator can
//! inspect them.
//!
//! They are stored in a `tail-<first zxid>` file in the log directory. The file uses the segment
//! format, so `zk-agent log` can read it. The server itself never reads it.

use std::ops::ControlFlow;
use std::path::Path;

use zk_wire::Zxid;

use super::record::{self, RecordKind};
use super::segment::{HEADER_BYTES, RECORDS_START, SegmentHeader};
use super::segment_set::{LogItem, SegmentSet};
use crate::disk::directory::identity::replace_file;
use crate::disk::directory::layout::{DataDir, list};
use crate::disk::error::Result;
use crate::disk::files::{exists, file_names, remove, temporary_path};
use crate::sys::file::modified_ms;

const PREFIX: &str = "tail-";
/// The size at which further transactions are omitted. The oldest are saved because they are the
/// most likely to have been acknowledged.
const TAIL_BYTES_MAX: usize = 16 << 20;
/// The maximum number of tail files. The files with the lowest zxids are removed first.
const TAILS_MAX: usize = 8;
/// The minimum time for which a tail is kept, so that an operator can inspect it even if the
/// history is turned off.
const AGE_MS_MIN: i64 = 24 * 3_600_000;
/// The file is never recycled, so any salt will do.
const SALT: u64 = 1;

/// Saves any transactions after the zxid `after`. The log must be closed.
///
/// A failure is only logged, because a member with a full disk must still be able to follow the
/// leader.
pub fn save(dir: &DataDir, after: Zxid) {
    if let Err(error) = try_save(dir, after) {
        log::warn!("disk: tail_not_saved after={after} error={:?}", error.cause());
    }
}

/// Removes the tails in `logs` that are older than the history's age limit, because they contain
/// client data just as the history does.
pub fn remove_expired(logs: &Path, history_age_ms: i64, now_ms: i64) -> Result<()> {
    let oldest_ms = now_ms.saturating_sub(history_age_ms.max(AGE_MS_MIN));
    for (_, path) in list(logs, PREFIX)? {
        if path.metadata().is_ok_and(|file| modified_ms(&file) < oldest_ms) {
            remove(&path)?;
        }
    }
    Ok(())
}

fn try_save(dir: &DataDir, after: Zxid) -> Result<()> {
    let mut bytes = vec![0; RECORDS_START as usize];
    let mut first = None;
    let mut txns = 0;
    let mut left_out = 0;
    let scanned = SegmentSet::list(dir.logs())?.read(after, &mut |item| {
        let offset = bytes.len();
        match item {
            LogItem::Txn(..) if offset >= TAIL_BYTES_MAX => left_out += 1,
            LogItem::Txn(head, txn) if head.zxid > after => {
                first.get_or_insert(head.zxid);
                txns += 1;
                record::draft(&mut bytes, RecordKind::Txn, head.zxid, txn);
                record::seal(&mut bytes[offset..], SALT, offset as u64, after);
            }
            LogItem::Gap(gap) if first.is_some() => return Err(gap.into()),
            _ => {}
        }
        Ok(ControlFlow::Continue(()))
    });

    let Some(first) = first else { return scanned };
    let path = dir.logs().join(format!("{PREFIX}{:016x}", first.0));
    // Keep the file from an earlier attempt, which may already have wiped part of the log.
    if exists(&path)? {
        return Ok(());
    }

    let older = file_names(dir.logs())?.into_iter().filter(|name| name.starts_with(PREFIX));
    for name in older.rev().skip(TAILS_MAX - 1) {
        remove(&dir.logs().join(name))?;
    }
    let header = SegmentHeader {
        serial: 0,
        salt: SALT,
        size: bytes.len() as u64,
        directory_id: dir.identity().directory_id,
    };
    bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
    if let Err(error) = replace_file(&path, &bytes) {
        remove(&temporary_path(&path))?;
        return Err(error);
    }
    log::info!("disk: tail_saved file={} txns={txns} left_out={left_out}", path.display());
    scanned
}
