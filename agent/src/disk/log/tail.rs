//! Keeps the txns that a leader's order removes from the log, for an operator to look at.
//!
//! A tail is the file `tail-<first zxid>` beside the log, in the format of a segment, so that
//! `zk-agent log` reads it. The server never does.

use std::ops::ControlFlow;

use zk_wire::Zxid;

use super::record::{self, Kind};
use super::segment::{HEADER_BYTES, Header, RECORDS_START};
use super::segment_set::{LogItem, SegmentSet};
use crate::disk::directory::identity::replace;
use crate::disk::directory::layout::DataDir;
use crate::disk::error::Result;
use crate::disk::files::{exists, names, remove, temporary_path};

const PREFIX: &str = "tail-";
/// A tail ends with the txn that reaches this size. The oldest were the likeliest to be acknowledged.
const TAIL_BYTES_MAX: usize = 16 << 20;
/// Tails that are kept; those with the lowest zxids are removed.
const TAILS_MAX: usize = 8;
/// The file is never recycled, so any salt will do.
const SALT: u64 = 1;

/// Saves the txns above `after`, if the closed log has any. A failure is only logged: a member on a
/// full disk must still be able to follow.
pub fn save(dir: &DataDir, after: Zxid) {
    if let Err(error) = try_save(dir, after) {
        log::warn!("disk: tail_not_saved after={after} error={:?}", error.cause());
    }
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
                record::draft(&mut bytes, Kind::Txn, head.zxid, txn);
                record::seal(&mut bytes[offset..], SALT, offset as u64, after);
            }
            LogItem::Gap(gap) if first.is_some() => return Err(gap.into()),
            _ => {}
        }
        Ok(ControlFlow::Continue(()))
    });

    let Some(first) = first else { return scanned };
    let path = dir.logs().join(format!("{PREFIX}{:016x}", first.0));
    // A cut that is repeated may have wiped a part of what its first attempt saved.
    if exists(&path)? {
        return Ok(());
    }

    let older = names(dir.logs())?.into_iter().filter(|name| name.starts_with(PREFIX));
    for name in older.rev().skip(TAILS_MAX - 1) {
        remove(&dir.logs().join(name))?;
    }
    let header =
        Header { serial: 0, salt: SALT, size: bytes.len() as u64, cluster: dir.identity().cluster };
    bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
    if let Err(error) = replace(&path, &bytes) {
        remove(&temporary_path(&path))?;
        return Err(error);
    }
    log::info!("disk: tail_saved file={} txns={txns} left_out={left_out}", path.display());
    scanned
}
