//! The `snapshot` and `restore` admin commands.
//!
//! Both use ZooKeeper's snapshot format, so a backup can be restored to either zk-agent or
//! ZooKeeper. A download is staged in an unlinked temporary file in the data directory, so a slow
//! caller ties up only that file. An upload is loaded as it arrives, and takes no disk space until
//! it has proved to be valid.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek};
use std::path::Path;
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use zk_config::applications::enforced_record;
use zk_core::replica::{ServerRole, ZabPhase};
use zk_core::tree::transfer::END_BYTES;
use zk_core::{Config, LoadedState};
use zk_secure::process::random_u64;
use zk_wire::Zxid;

use super::access::{AdminCaller, HttpRefusal};
use super::shared::{AdminState, RateLimit};
use crate::admin::ensemble::NOT_SERVING;
use crate::admin::http::HttpConnection;
use crate::admin::http::body::RequestBody;
use crate::admin::queries::{QueryError, lock};
use crate::admin::view::AdminAction;
use crate::disk::apache::export::ZooKeeperSnapshotWriter;
use crate::disk::directory::layout::temporary_path;
use crate::disk::recovery::restore;
use crate::disk::recovery::restored_access::close_open_znodes;
use crate::disk::snapshots::volumes::StorageVolumes;
use crate::metrics::table::Metric;
use crate::sys::clock;
use crate::sys::file::is_full;

/// The number of bytes that a lightly loaded event loop encodes per turn, as for any snapshot.
const SLICE_BYTES: usize = 32 << 10;
/// How often to check whether a snapshot or a purge has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait for a snapshot, including any snapshot that is already in progress.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a restore waits for purges to free disk space.
const PURGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The disk space that a restored snapshot leaves free for the metadata files and the new log.
const HEADROOM_BYTES_MAX: u64 = 4 << 20;
const INVALID_SNAPSHOT: &str = "nothing was restored because the body is not a complete snapshot";
const NOT_STANDALONE: &str = "cannot restore a single member of an ensemble, because it would \
    diverge from the others; stop the other members, then run \
    `zkctl cluster recover HOST.. --from BACKUP` on this host with the names of all members";

impl From<QueryError> for HttpRefusal {
    fn from(error: QueryError) -> HttpRefusal {
        (503, error.to_string())
    }
}

/// The result of the `snapshot` command.
pub struct CompletedSnapshot {
    pub zxid: Zxid,
    pub bytes: u64,
    /// The snapshot's contents, if the caller asked to download them.
    pub file: Option<File>,
}

enum RestoreError {
    /// A failure whose message contains no client data and is safe to log.
    Refused(HttpRefusal),
    /// The upload is not a valid snapshot. `detail` may name a znode, so it must not be logged.
    InvalidSnapshot { detail: String },
}

impl RestoreError {
    fn log_message(&self) -> &str {
        match self {
            RestoreError::Refused((_, reason)) => reason,
            RestoreError::InvalidSnapshot { .. } => INVALID_SNAPSHOT,
        }
    }

    fn into_response(self) -> HttpRefusal {
        match self {
            RestoreError::Refused(refusal) => refusal,
            RestoreError::InvalidSnapshot { detail } => {
                (500, format!("{INVALID_SNAPSHOT}: {detail}"))
            }
        }
    }
}

impl<T: Into<HttpRefusal>> From<T> for RestoreError {
    fn from(refusal: T) -> RestoreError {
        RestoreError::Refused(refusal.into())
    }
}

/// A rate-limited command. Its discriminant is the index of its rate limit in `AdminState`.
#[derive(Clone, Copy)]
enum SnapshotOrRestore {
    Snapshot,
    Restore,
}

/// Checks that `command` is enabled and within its rate limit.
///
/// The returned guard prevents any other snapshot or restore from starting.
fn begin(
    shared: &AdminState,
    command: SnapshotOrRestore,
) -> Result<MutexGuard<'_, [RateLimit; 2]>, HttpRefusal> {
    let settings = &shared.settings;
    let (name, is_enabled, interval, counter) = match command {
        SnapshotOrRestore::Snapshot => (
            "snapshot",
            settings.snapshot,
            Duration::from_micros(settings.rate_interval),
            Metric::snapshot_rate_limited_count,
        ),
        SnapshotOrRestore::Restore => (
            "restore",
            settings.restore,
            Duration::from_millis(settings.rate_interval),
            Metric::restore_rate_limited_count,
        ),
    };
    if !is_enabled {
        return Err((503, format!("the command is disabled by admin.{name}.enabled=false")));
    }

    let rate_limited = |reason: String| {
        shared.count(counter);
        (429, reason)
    };
    let running = shared.backup.try_lock();
    let mut limits =
        running.map_err(|_| rate_limited("a snapshot or restore is already running".into()))?;
    limits[command as usize].try_acquire(interval).map_err(|remaining| {
        let interval_ms = interval.as_millis();
        let wait_s = remaining.as_secs() + 1;
        rate_limited(format!(
            "the last {name} began less than {interval_ms} ms ago; wait {wait_s} s, or lower \
             admin.rateLimiterIntervalInMS"
        ))
    })?;
    Ok(limits)
}

/// Writes a snapshot to the data directory. If `is_streaming` is set, also exports one for
/// download.
pub fn snapshot(
    shared: &AdminState,
    caller: &AdminCaller,
    is_streaming: bool,
) -> Result<CompletedSnapshot, HttpRefusal> {
    let _running = begin(shared, SnapshotOrRestore::Snapshot)?;
    let taken = match write_local_snapshot(shared) {
        Err(refusal) => Err(refusal),
        Ok(_) if is_streaming => export(shared),
        Ok(Some(snapshot)) => Ok(snapshot),
        Ok(None) => Err((500, "a read-only server cannot write a snapshot".to_owned())),
    };

    let caller_ip = caller.origin.address.ip();
    match &taken {
        Ok(taken) => {
            log::info!("admin: snapshot zxid={} bytes={} for={caller_ip}", taken.zxid, taken.bytes)
        }
        Err((_, reason)) => {
            shared.count(Metric::snapshot_error_count);
            log::warn!("admin: snapshot_failed for={caller_ip} reason={reason:?}");
        }
    }
    taken
}

/// Requests a snapshot and waits until it is on disk with all transactions applied so far.
///
/// Returns `None` if the server is in read-only mode.
fn write_local_snapshot(shared: &AdminState) -> Result<Option<CompletedSnapshot>, HttpRefusal> {
    let (target_zxid, failures) =
        shared.queries.ask(|view| (view.core.status().zxid, view.meters.snapshots.failures))?;
    let started = Instant::now();
    loop {
        let (is_taken, has_failed, is_writable) = shared.queries.ask(move |view| {
            let snapshots = &view.meters.snapshots;
            let is_taken = snapshots.newest >= Some(target_zxid);
            let has_failed = snapshots.failures > failures;
            view.action = (!is_taken && !has_failed).then_some(AdminAction::Snapshot);
            (is_taken, has_failed, view.core.phase() == ZabPhase::Broadcast)
        })?;
        if is_taken {
            break;
        }
        if has_failed {
            return Err((500, "the snapshot could not be written; see the log".to_owned()));
        }
        if !is_writable {
            return Ok(None);
        }
        if started.elapsed() > SNAPSHOT_TIMEOUT {
            return Err((500, "timed out writing the snapshot to disk; see the log".to_owned()));
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    let newest = shared.newest_snapshot()?;
    let (zxid, _, bytes) = newest.ok_or((500, "the data directory cannot be read".to_owned()))?;
    Ok(Some(CompletedSnapshot { zxid, bytes, file: None }))
}

/// A guard that ends the export when dropped, including after an error.
struct ExportGuard<'a>(&'a AdminState);

impl Drop for ExportGuard<'_> {
    fn drop(&mut self) {
        let _ended = self.0.queries.ask_without_timeout(|view| view.core.end_export());
    }
}

fn export(shared: &AdminState) -> Result<CompletedSnapshot, HttpRefusal> {
    let dir = shared.storage_dirs()?.0;
    let write_error =
        |error: io::Error| (500, format!("cannot write to {}: {error}", dir.display()));
    let mut writer = ZooKeeperSnapshotWriter::begin(scratch_file(&dir).map_err(write_error)?);

    let _exporting = ExportGuard(shared);
    let started = Instant::now();
    let ((zxid, digest), mut bytes) = loop {
        let result = shared.queries.ask(|view| {
            let mut head = Vec::new();
            (view.core.begin_export(&mut head), head, view.is_serving())
        });
        match result? {
            (Some(state), head, _) => break (state, head),
            (None, _, true) if started.elapsed() < SNAPSHOT_TIMEOUT => {
                std::thread::sleep(POLL_INTERVAL)
            }
            _ => return Err((503, NOT_SERVING.trim_end().to_owned())),
        }
    };

    let mut is_last = false;
    while !is_last {
        writer.write_encoded(&bytes).map_err(write_error)?;
        bytes.clear();
        let (end, slice) = shared
            .queries
            .ask_unpaced(|view| (view.core.export_slice(SLICE_BYTES, &mut bytes), bytes))?;
        let reason = "the export was interrupted because this server changed its role, began to \
                      synchronize another member, or had no memory for the writes made \
                      meanwhile; try again, or run zk-agent backup on its host";
        is_last = end.ok_or((503, reason.to_owned()))?;
        bytes = slice;
    }

    writer.write_encoded(&bytes[..bytes.len() - END_BYTES]).map_err(write_error)?;
    let digest = shared.config.digest_enabled.then_some(digest as i64);
    let mut file = writer.finish(zxid, digest).map_err(write_error)?;
    let bytes = file.stream_position().map_err(write_error)?;
    file.rewind().map_err(write_error)?;
    Ok(CompletedSnapshot { zxid, bytes, file: Some(file) })
}

/// Creates an unlinked temporary file in `dir`.
fn scratch_file(dir: &Path) -> io::Result<File> {
    let path = temporary_path(&dir.join(format!("admin-{:x}", random_u64())));
    let file = File::options().read(true).write(true).create_new(true).open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

/// Replaces the state of a standalone server with the uploaded snapshot, and returns its zxid.
pub fn restore(
    shared: &AdminState,
    caller: &AdminCaller,
    body: &mut RequestBody<'_, HttpConnection>,
) -> Result<Zxid, HttpRefusal> {
    if shared.settings.restore && body.is_consumed() {
        return Err((
            400,
            "the body is empty; send a snapshot, for example with curl --data-binary @FILE"
                .to_owned(),
        ));
    }
    if shared.queries.ask(|view| view.core.role())? != ServerRole::Standalone {
        return Err((409, NOT_STANDALONE.to_owned()));
    }

    let _running = begin(shared, SnapshotOrRestore::Restore)?;
    let started = Instant::now();
    let restored = replace_state(shared, body);
    let caller_ip = caller.origin.address.ip();
    match &restored {
        Ok(zxid) => {
            lock(&shared.counts).restore_ms.add(started.elapsed().as_millis() as i64);
            log::warn!("admin: restored zxid={zxid} by={caller_ip} (all earlier data is replaced)");
        }
        Err(error) => {
            shared.count(Metric::restore_error_count);
            log::warn!("admin: restore_failed by={caller_ip} reason={:?}", error.log_message());
        }
    }
    restored.map_err(RestoreError::into_response)
}

fn replace_state(
    shared: &AdminState,
    body: &mut RequestBody<'_, HttpConnection>,
) -> Result<Zxid, RestoreError> {
    let (paths, directory_id, mut retention) = shared.queries.ask(|view| {
        let dir = view.disk.dir();
        (dir.paths().clone(), dir.identity().directory_id, view.disk.retention().clone())
    })?;
    let bytes_max = retention.obtainable_bytes().map_err(|error| (500, error.to_string()))?;
    let headroom_bytes = HEADROOM_BYTES_MAX.min(bytes_max / 2);
    let (mut state, bytes) = load_upload(&shared.config, body, bytes_max - headroom_bytes)?;
    let secured_config = shared.settings.secured_config.as_deref();
    if let Some(record) = secured_config.and_then(|file| enforced_record(file, |_| true)) {
        let warnings = close_open_znodes(&mut state.tree, &record, clock::now().wall_ms)
            .map_err(|error| (500, error.to_string()))?;
        for warning in warnings {
            log::warn!("admin: restore_adjusted reason={warning:?}");
        }
    }

    // Each purge frees more of the files that the restore would delete anyway.
    let started = Instant::now();
    loop {
        let written =
            if StorageVolumes::measure(&paths).snapshots().free_bytes >= bytes + headroom_bytes {
                restore::write_received(&mut state, &paths.data, directory_id)
            } else {
                Err(io::Error::from_raw_os_error(libc::ENOSPC))
            };
        let Err(error) = written else { break };
        if !is_full(&error) || started.elapsed() > PURGE_TIMEOUT {
            return Err((500, format!("cannot write to {}: {error}", paths.data.display())).into());
        }
        shared.queries.ask(|view| view.disk.request_space())?;
        std::thread::sleep(POLL_INTERVAL);
    }

    let zxid = state.tree.last_zxid();
    let action = AdminAction::Restore(Box::new(state));
    shared.queries.ask_without_timeout(|view| view.action = Some(action))?;
    // The event loop runs this second query only after the new state is installed on disk.
    shared.queries.ask_without_timeout(|_| ())?;
    Ok(zxid)
}

/// Loads the snapshot in `body` into memory, and returns it along with its size.
fn load_upload(
    config: &Config,
    body: &mut RequestBody<'_, HttpConnection>,
    bytes_max: u64,
) -> Result<(LoadedState, u64), RestoreError> {
    let (copied, loaded) = std::thread::scope(|scope| {
        let (mut reader, mut writer) = io::pipe()?;
        let builder = std::thread::Builder::new().name("zk-restore".into());
        let loader = builder.spawn_scoped(scope, move || {
            let loaded = restore::load(&mut reader, config);
            // The caller may not read the response until it has sent the entire body.
            io::copy(&mut reader, &mut io::sink()).map(|_| loaded)
        })?;
        let copied = body.copy_to(&mut writer, bytes_max);
        drop(writer);
        Ok((copied, loader.join().expect("a panic aborts the process")?))
    })
    .map_err(|error: io::Error| (500, format!("cannot load the request body: {error}")))?;

    let bytes = copied.map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => (
            413,
            format!(
                "the body exceeds {bytes_max} bytes, the disk space that is available beside the \
                 current data; free or add space in dataDir"
            ),
        ),
        _ => (400, format!("cannot read the request body: {error}")),
    })?;
    let state =
        loaded.map_err(|error| RestoreError::InvalidSnapshot { detail: error.to_string() })?;
    Ok((state, bytes))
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
