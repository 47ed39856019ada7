//! Loads a server's directory into a state of the core, and logs how that went.

use zk_core::{Config, Loader, Recovered};

use super::loading::Loading;
use super::recover::recover;
use crate::disk::directory::identity::load_epochs;
use crate::disk::directory::layout::DataDir;
use crate::disk::error::DiskError;
use crate::disk::log::writer::LogPosition;
use crate::log_events::{DISK_RECOVERED, STORED_DIGEST_MISMATCH};
use crate::service::systemd::Systemd;
use crate::sys::clock;

/// A start takes a snapshot when it has replayed more bytes of txns than this.
const REPLAYED_BYTES_MAX: u64 = 16 << 20;

/// How a directory was loaded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Loaded {
    /// Whether a snapshot should be taken soon.
    pub wants_snapshot: bool,
    /// The whole time, in ms.
    pub took_ms: i64,
    /// The part of it until the snapshot was read.
    pub snapshot_ms: i64,
    /// Txns that were replayed after it.
    pub txns: u64,
}

/// Loads the directory. Returns the state, where the log continues, and how it went.
/// Progress goes to the service manager's watchdog, because the loop does not turn.
pub fn load(
    dir: &mut DataDir,
    config: &Config,
) -> Result<(Recovered, LogPosition, Loaded), DiskError> {
    let began_ms = clock::now().mono_ms;
    let systemd = Systemd::from_environment();
    let mut progress = systemd.progress(began_ms);
    let mut loading = Loading::new(config, Some(Box::new(move |bytes| progress.add(bytes))));
    let recovery = recover(dir, &mut loading)?;
    for note in &recovery.notes {
        log::warn!("disk: {note}");
    }

    let replayed_bytes = loading.replayed_bytes;
    let snapshot_ms = loading.snapshot_end_ms.map_or(0, |end_ms| end_ms - began_ms);
    let without_acl = loading.loader.without_acl();
    if let Some(first) = without_acl.first() {
        log::error!(
            "disk: acl_missing znodes={} first={first:?} (neither the snapshot of Apache's server nor \
             its log holds their ACL; only the super user can use them: set an ACL)",
            without_acl.len()
        );
    }

    let mut recovered = loading.loader.finish();
    recovered.epochs = recovery.epochs;
    if let Some((first, count)) = recovered.mismatches {
        log::warn!("{STORED_DIGEST_MISMATCH} first_zxid={first} txns={count}");
    }
    let took_ms = clock::now().mono_ms - began_ms;
    log::info!(
        "{DISK_RECOVERED} zxid={} snapshot={} txns={} znodes={} sessions={} took_ms={took_ms}",
        recovery.last,
        recovery.snapshot.map_or("none".to_owned(), |zxid| zxid.to_string()),
        recovery.txns,
        recovered.tree.len(),
        recovered.sessions.len(),
    );
    // A snapshot spares the next start a long replay.
    let wants_snapshot = recovery.wants_snapshot || replayed_bytes > REPLAYED_BYTES_MAX;
    Ok((
        recovered,
        recovery.log,
        Loaded { wants_snapshot, took_ms, snapshot_ms, txns: recovery.txns },
    ))
}

/// The state of a member whose log or snapshots are damaged: only its epochs.
///
/// # Errors
/// When these cannot be read.
pub fn without_data(dir: &DataDir, config: &Config) -> Result<Recovered, DiskError> {
    let epochs = load_epochs(&dir.epochs_path())?.unwrap_or_default();
    Ok(Recovered { epochs, ..Loader::new(config).finish() })
}
