//! The commands `snapshot` and `restore`. Both use the snapshot format of Apache's server, so that a backup
//! can be restored into either program.
//!
//! Each goes through a file without a name in the data directory, so a slow caller holds nothing but that.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek};
use std::path::Path;
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use zk_core::replica::{ServerRole, ZabPhase};
use zk_core::tree::sending::END_BYTES;
use zk_wire::Zxid;

use super::access::{Caller, Refusal};
use super::shared::{RateLimit, Shared};
use crate::admin::ensemble::NOT_SERVING;
use crate::admin::http::Link;
use crate::admin::http::body::Body;
use crate::admin::queries::{Unanswered, lock};
use crate::admin::view::Order;
use crate::disk::apache::export::ApacheSnapshotWriter;
use crate::disk::directory::layout::temporary_path;
use crate::disk::recovery::restore;
use crate::metrics::table::Metric;
use crate::sys::file::{random_u64, space};

/// Bytes of the database that one turn of the loop encodes, as for a snapshot of its own.
const SLICE_BYTES: usize = 32 << 10;
/// How often the loop is asked whether its snapshot is done.
const POLL_EVERY: Duration = Duration::from_millis(20);
/// How long a snapshot may wait for the one that runs, and for the disk.
const PATIENCE: Duration = Duration::from_secs(600);
const INVALID_SNAPSHOT: &str = "nothing is changed, the body is no whole snapshot";
const OF_A_MEMBER: &str = "this server is a member of an ensemble, and would differ from the others after a \
    restore; stop the others, and run `zkctl cluster recover HOST.. --from BACKUP` on its host, with the \
    names of all members";

pub fn unanswered(why: Unanswered) -> Refusal {
    (503, why.to_string())
}

/// A snapshot that was taken.
pub struct Taken {
    pub zxid: Zxid,
    pub bytes: u64,
    /// Its content, if the caller wants that.
    pub file: Option<File>,
}

/// Why a restore failed.
enum RestoreError {
    /// The message contains no client data.
    Refused(Refusal),
    /// The detail may name a znode, so only the caller sees it.
    InvalidSnapshot { detail: String },
}

impl RestoreError {
    fn log_message(&self) -> &str {
        match self {
            RestoreError::Refused((_, reason)) => reason,
            RestoreError::InvalidSnapshot { .. } => INVALID_SNAPSHOT,
        }
    }

    fn into_response(self) -> Refusal {
        match self {
            RestoreError::Refused(refusal) => refusal,
            RestoreError::InvalidSnapshot { detail } => {
                (500, format!("{INVALID_SNAPSHOT}: {detail}"))
            }
        }
    }
}

impl From<Refusal> for RestoreError {
    fn from(refusal: Refusal) -> RestoreError {
        RestoreError::Refused(refusal)
    }
}

/// Takes the right to run one of the two commands: 0 is `snapshot`, 1 is `restore`.
fn begin(shared: &Shared, which: usize) -> Result<MutexGuard<'_, [RateLimit; 2]>, Refusal> {
    let (name, is_on, interval, counter) = match (which, &shared.settings) {
        (0, it) => (
            "snapshot",
            it.snapshot,
            Duration::from_micros(it.rate_interval),
            Metric::snapshot_rate_limited_count,
        ),
        (_, it) => (
            "restore",
            it.restore,
            Duration::from_millis(it.rate_interval),
            Metric::restore_rate_limited_count,
        ),
    };
    if !is_on {
        return Err((503, format!("the command is off: admin.{name}.enabled=false")));
    }
    let limited = |reason: String| {
        shared.count(counter);
        (429, reason)
    };
    let running = shared.backup.try_lock();
    let mut limits = running.map_err(|_| limited("a snapshot or a restore is running".into()))?;
    limits[which].take(interval).map_err(|left| {
        let (ms, left_s) = (interval.as_millis(), left.as_secs() + 1);
        limited(format!(
            "the last {name} began less than {ms} ms ago; wait {left_s} s, or lower \
             admin.rateLimiterIntervalInMS"
        ))
    })?;
    Ok(limits)
}

/// Has the server write a snapshot of its own, and with `streams` returns the database.
pub fn snapshot(shared: &Shared, caller: &Caller, streams: bool) -> Result<Taken, Refusal> {
    let _running = begin(shared, 0)?;
    let taken = match (take_own(shared), streams) {
        (Ok(_), true) => export(shared),
        (own, _) => {
            own.and_then(|own| own.ok_or((500, "a read-only server writes no snapshot".to_owned())))
        }
    };
    let from = caller.origin.address.ip();
    match &taken {
        Ok(taken) => {
            log::info!("admin: snapshot zxid={} bytes={} for={from}", taken.zxid, taken.bytes)
        }
        Err((_, reason)) => {
            shared.count(Metric::snapshot_error_count);
            log::warn!("admin: snapshot_failed for={from} reason={reason:?}");
        }
    }
    taken
}

/// Waits until a snapshot on disk holds all that is applied now; `None` on a server that only serves readers.
fn take_own(shared: &Shared) -> Result<Option<Taken>, Refusal> {
    let asked =
        shared.queries.ask(|view| (view.core.status().zxid, view.meters.snapshots.failures));
    let ((wanted, failures), began) = (asked.map_err(unanswered)?, Instant::now());
    loop {
        let asked = shared.queries.ask(move |view| {
            let snapshots = &view.meters.snapshots;
            let (is_taken, has_failed) =
                (snapshots.newest >= Some(wanted), snapshots.failures > failures);
            view.order = (!is_taken && !has_failed).then_some(Order::Snapshot);
            (is_taken, has_failed, view.core.phase() == ZabPhase::Broadcast)
        });
        match asked.map_err(unanswered)? {
            (true, ..) => break,
            (_, true, _) => {
                return Err((500, "the snapshot could not be written; see the log".to_owned()));
            }
            (_, _, false) => return Ok(None),
            _ if began.elapsed() > PATIENCE => {
                return Err((500, "the disk is too slow; see the log".to_owned()));
            }
            _ => std::thread::sleep(POLL_EVERY),
        }
    }
    let newest = shared.newest_snapshot().map_err(unanswered)?;
    let (zxid, _, bytes) = newest.ok_or((500, "the data directory cannot be read".to_owned()))?;
    Ok(Some(Taken { zxid, bytes, file: None }))
}

/// Ends the export however its thread leaves it.
struct Exporting<'a>(&'a Shared);

impl Drop for Exporting<'_> {
    fn drop(&mut self) {
        let _ended = self.0.queries.insist(|view| view.core.end_export());
    }
}

fn export(shared: &Shared) -> Result<Taken, Refusal> {
    let dir = shared.own_dirs().map_err(unanswered)?.0;
    let failed = |error: io::Error| (500, format!("cannot write in {}: {error}", dir.display()));
    let mut writer = ApacheSnapshotWriter::begin(scratch_file(&dir).map_err(failed)?);
    let (_exporting, began) = (Exporting(shared), Instant::now());
    let ((zxid, digest), mut bytes) = loop {
        let asked = shared.queries.ask(|view| {
            let mut head = Vec::new();
            (view.core.begin_export(&mut head), head, view.serves())
        });
        match asked.map_err(unanswered)? {
            (Some(state), head, _) => break (state, head),
            (None, _, true) if began.elapsed() < PATIENCE => std::thread::sleep(POLL_EVERY),
            _ => return Err((503, NOT_SERVING.trim_end().to_owned())),
        }
    };
    let mut is_last = false;
    while !is_last {
        writer.encoded(&bytes).map_err(failed)?;
        bytes.clear();
        let asked = shared
            .queries
            .ask_at_once(|view| (view.core.export_slice(SLICE_BYTES, &mut bytes), bytes));
        let (end, slice) = asked.map_err(unanswered)?;
        let reason = "a learner needed the database, or the server's role has changed; try again";
        (is_last, bytes) = (end.ok_or((503, reason.to_owned()))?, slice);
    }
    writer.encoded(&bytes[..bytes.len() - END_BYTES]).map_err(failed)?;
    let digest = shared.config.digest_enabled.then_some(digest as i64);
    let mut file = writer.finish(zxid, digest).map_err(failed)?;
    let bytes = file.stream_position().map_err(failed)?;
    file.rewind().map_err(failed)?;
    Ok(Taken { zxid, bytes, file: Some(file) })
}

fn scratch_file(dir: &Path) -> io::Result<File> {
    let path = temporary_path(&dir.join(format!("admin-{:x}", random_u64()?)));
    let file = File::options().read(true).write(true).create_new(true).open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

/// Replaces the state of a standalone server by the snapshot in the body, and returns its zxid.
pub fn restore(
    shared: &Shared,
    caller: &Caller,
    body: &mut Body<'_, Link>,
) -> Result<Zxid, Refusal> {
    if shared.settings.restore && body.is_consumed() {
        return Err((
            400,
            "the body is empty; send a snapshot, as with curl --data-binary @FILE".to_owned(),
        ));
    }
    if shared.queries.ask(|view| view.core.role()).map_err(unanswered)? != ServerRole::Standalone {
        return Err((409, OF_A_MEMBER.to_owned()));
    }
    let (_running, began) = (begin(shared, 1)?, Instant::now());
    let (restored, from) = (replace_state(shared, body), caller.origin.address.ip());
    match &restored {
        Ok(zxid) => {
            lock(&shared.counts).restore_ms.add(began.elapsed().as_millis() as i64);
            log::warn!("admin: restored zxid={zxid} by={from} (all earlier data is replaced)");
        }
        Err(error) => {
            shared.count(Metric::restore_error_count);
            log::warn!("admin: restore_failed by={from} reason={:?}", error.log_message());
        }
    }
    restored.map_err(RestoreError::into_response)
}

fn replace_state(shared: &Shared, body: &mut Body<'_, Link>) -> Result<Zxid, RestoreError> {
    let place = shared
        .queries
        .ask(|view| (view.disk.dir().data().to_owned(), view.disk.dir().identity().cluster));
    let (dir, cluster) = place.map_err(unanswered)?;
    let failed = |error: io::Error| -> Refusal {
        (500, format!("cannot write in {}: {error}", dir.display()))
    };
    // The upload, the snapshot that is made of it, and as much again for the log.
    let (mut file, bytes_max) =
        (scratch_file(&dir).map_err(failed)?, space(&dir).map_err(failed)?.0 / 3);
    body.copy_to(&mut file, bytes_max).map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => {
            (413, format!("the body is above {bytes_max} bytes, a third of the free space"))
        }
        ErrorKind::InvalidData
        | ErrorKind::UnexpectedEof
        | ErrorKind::TimedOut
        | ErrorKind::ConnectionReset => (400, format!("the body did not arrive whole: {error}")),
        _ => failed(error),
    })?;
    file.rewind().map_err(failed)?;
    let loaded = restore::load(file, &shared.config);
    let mut state = loaded.map_err(|detail| RestoreError::InvalidSnapshot { detail })?;
    restore::write_received(&mut state, &dir, cluster).map_err(failed)?;
    let zxid = state.tree.last_zxid();
    let order = Order::Restore(Box::new(state));
    shared.queries.insist(|view| view.order = Some(order)).map_err(unanswered)?;
    // The loop answers again only if the disk has taken the new state.
    shared.queries.insist(|_| ()).map_err(unanswered)?;
    Ok(zxid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_caller_sees_the_znode_of_a_failed_restore() {
        let error = RestoreError::InvalidSnapshot { detail: "/private has no parent".to_owned() };
        assert!(!error.log_message().contains("/private"));
        assert!(error.into_response().1.contains("/private"));
    }
}
