//! Determines how far a tool may read the log of a running server.
//!
//! Every transaction that the server has applied is committed, but a member may apply a transaction
//! before it has written it. The progress of the log is taken from the files, so that it does not
//! depend on the server's release.

use std::time::{Duration, Instant};

use zk_wire::Zxid;

use super::segment_set::ListedSegment;
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::layout::list_snapshots;
use crate::disk::directory::log_extent::{LogExtentRecord, RECORD_EVERY};
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::Result;

/// The maximum wait for the log. With the default `syncLimit`, a member whose disk stalls for
/// longer than this stops serving clients.
const WAIT_MAX: Duration = Duration::from_secs(15);
/// The longest pause between two checks of the log.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The part of a running server's log that is both committed and written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedLog {
    /// The last transaction to read. It is never after `applied`.
    pub through: Zxid,
    applied: Zxid,
}

impl CommittedLog {
    /// Waits until the log contains `applied`, the last transaction that the server has applied.
    ///
    /// If the wait times out, the result ends earlier, and the caller must report its
    /// [warning](Self::warning).
    pub fn wait_for(paths: &DataPaths, applied: Zxid) -> CommittedLog {
        // Missing or damaged files must not shorten the result. They are reported when the caller
        // reads the log up to `applied`.
        let through = wait_until_written(paths, applied, WAIT_MAX).unwrap_or(applied);
        CommittedLog { through, applied }
    }

    /// Returns a warning if the log lacks committed transactions.
    pub fn warning(&self) -> Option<String> {
        let CommittedLog { through, applied } = self;
        (through < applied).then(|| {
            format!(
                "the result lacks the committed transactions after {through}, up to at least \
                 {applied}, because this member has not written them; check whether its disk is \
                 full or stalled, and use another member for a complete result"
            )
        })
    }
}

/// Returns `applied` as soon as the log contains it, or the end of the log after `timeout`.
fn wait_until_written(paths: &DataPaths, applied: Zxid, timeout: Duration) -> Result<Zxid> {
    let identity = DirectoryIdentity::load(&paths.identity_path())?;
    let is_standalone = identity.is_some_and(|identity| !identity.is_member());
    // A standalone server applies only what it has written. No transaction has a counter of 0.
    if is_standalone || applied.counter() == 0 {
        return Ok(applied);
    }

    let began = Instant::now();
    let mut pause = RECORD_EVERY;
    loop {
        let synced = LogExtentRecord::load(&paths.data)?.unwrap_or_default().zxid;
        if synced >= applied {
            return Ok(applied);
        }
        // Reading a segment competes with the server for the disk, so give the extent file a moment
        // first. With `forceSync=no`, that file advances only when a segment is full.
        if began.elapsed() > 2 * RECORD_EVERY {
            match last_written(paths) {
                Ok(written) if written >= applied => return Ok(applied),
                written if began.elapsed() >= timeout => return Ok(written?.max(synced)),
                _ => pause = PAUSE_MAX.min(2 * pause),
            }
        }
        std::thread::sleep(pause);
    }
}

/// Returns the last transaction in the log or the newest snapshot, whether or not it is synced.
fn last_written(paths: &DataPaths) -> Result<Zxid> {
    let snapshot = list_snapshots(&paths.data)?.pop().map(|(zxid, _)| zxid);
    let logged = match ListedSegment::newest_used(&paths.logs)? {
        Some(current) => current.last_zxid()?,
        None => None,
    };
    Ok(logged.max(snapshot).unwrap_or(Zxid::ZERO))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::LogWriter;
    use crate::disk::testing::{no_wake, recover_all, txn};
    use crate::testing::TEST_TIMEOUT;

    #[test]
    fn an_unsynced_log_is_read_as_far_as_it_is_both_written_and_committed() {
        let home = tempfile::tempdir().unwrap();
        let (dir, recovery, _) = recover_all(home.path()).unwrap();
        let mut log = LogWriter::start(recovery.log, false, no_wake()).unwrap();
        for zxid in 1..=5 {
            log.append(Zxid(zxid), &txn(zxid, 100));
        }
        log.submit();
        let began = Instant::now();
        assert_eq!(wait_until_written(dir.paths(), Zxid(5), TEST_TIMEOUT).unwrap(), Zxid(5));
        assert!(began.elapsed() < TEST_TIMEOUT, "the wait timed out");

        for (applied, expected) in [(Zxid(3), Zxid(3)), (Zxid(8), Zxid(5))] {
            let through = wait_until_written(dir.paths(), applied, Duration::ZERO).unwrap();
            assert_eq!(through, expected);
            assert_eq!(CommittedLog { through, applied }.warning().is_some(), applied == Zxid(8));
        }
    }
}
