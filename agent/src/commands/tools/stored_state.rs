//! Loads the latest state from a data directory or a backup, without locking or modifying it.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use zk_core::txn::TxnHeader;
use zk_core::{Config, LoadedState, StoredEpochs};
use zk_wire::{Reader, Zxid};

use super::state_export::{detect_compression, load_snapshot};
use crate::disk::apache::stream::open;
use crate::disk::directory::completeness;
use crate::disk::directory::identity::load_epochs;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::recovery::loader_adapter::LoaderReplayTarget;
use crate::disk::recovery::{recover, restore, salvage};
use crate::disk::retries::ReadRetries;
use crate::service::logging::print_message;

/// The prefix of a backup's directory name.
pub const BACKUP_PREFIX: &str = "zk-";

/// A server state that was loaded from disk.
pub struct StoredState {
    /// The tree, sessions and epochs.
    pub recovered: LoadedState,
    /// The last transaction in encoded form, if it is still in the log.
    pub last_txn: Option<Vec<u8>>,
    /// The error that the server would report at startup because of missing or damaged files.
    pub startup_error: Option<DiskError>,
}

impl StoredState {
    /// Returns the state if it is complete, and an error if any stored data is missing.
    pub(crate) fn require_complete(mut self) -> Result<StoredState> {
        self.startup_error.take().map_or(Ok(self), Err)
    }
}

/// Loads the state of a running or stopped server. If `through` is given, loading stops at that
/// committed transaction.
///
/// # Errors
/// Fails if the files are unreadable or inconsistent.
pub fn load_directories(
    paths: &DataPaths,
    through: Option<Zxid>,
    config: &Config,
) -> Result<StoredState> {
    let initial_zxid = completeness::stored_zxid(paths)?;
    let mut end = through;
    let mut retries = ReadRetries::default();
    loop {
        match read(paths, end, config) {
            // The log of a running server may need a moment to reach `through`.
            Err(error) if (through.is_some() || retries.is_new(&error)) && retries.wait() => {}
            result => return result,
        }
        // The tail of a log that is being written can look damaged. If the log has grown, the next
        // attempt stops at the last durable transaction.
        let stored_zxid = completeness::stored_zxid(paths)?;
        if through.is_none() {
            end = if stored_zxid == initial_zxid { None } else { Some(stored_zxid) };
        }
    }
}

/// Loads the state like [`load_directories`], but falls back to the last complete state if the
/// server would reject the files at startup.
///
/// # Errors
/// Fails if the files are unreadable or contain no complete state.
pub fn load_last_complete(paths: &DataPaths, config: &Config) -> Result<StoredState> {
    let refusal = match load_directories(paths, None, config) {
        Err(error) if error.is_damage() || matches!(error, DiskError::InvalidMetadata { .. }) => {
            error
        }
        other => return other,
    };
    let mut load = LoaderReplayTarget::keeping_newest_txn(config);
    salvage::salvage(paths, &mut load)?;
    // The epoch file is optional here, because recovery chooses an epoch far above that of the last
    // transaction anyway.
    let epochs = load_epochs(&paths.epochs_path()).ok().flatten().unwrap_or_default();
    finish(load, epochs, Some(refusal))
}

fn read(paths: &DataPaths, through: Option<Zxid>, config: &Config) -> Result<StoredState> {
    let stored = completeness::stored_zxid(paths)?;
    let mut load = LoaderReplayTarget::keeping_newest_txn(config);
    let (zxid, epochs) = recover::read(paths, through, &mut load)?;
    // The first zxid of an epoch has no transaction, so the log may end before it.
    if through.is_some_and(|through| zxid < through && through.counter() != 0) {
        return Err(DiskError::Inconsistent {
            detail: format!(
                "the log ends at {zxid}, before the server's last committed transaction"
            ),
            remedy: "try again; if it fails again, check the data with zk-agent verify".into(),
        });
    }

    let needed = if through.is_some_and(|through| stored > through) { zxid } else { stored };
    let checked = completeness::check_directories(paths)
        .and_then(|()| completeness::check_end(paths, zxid, needed, false));
    finish(load, epochs, checked.err())
}

fn finish(
    load: LoaderReplayTarget<'_>,
    epochs: StoredEpochs,
    startup_error: Option<DiskError>,
) -> Result<StoredState> {
    let recovered = LoadedState { epochs, ..load.loader.finish() };
    if let Some((first, count)) = recovered.mismatches {
        return Err(DiskError::Inconsistent {
            detail: format!(
                "the digests of {count} transactions do not match the tree, starting at {first}"
            ),
            remedy: "this data is damaged; use another server's data or a backup".into(),
        });
    }
    Ok(StoredState {
        recovered,
        last_txn: load.newest_txn.filter(|txn| !txn.is_empty()),
        startup_error,
    })
}

/// Loads a snapshot file in any supported format. If `path` is `-`, reads the output of `zkctl
/// backup` from standard input.
///
/// # Errors
/// Returns [`DiskError::Replay`] if the input is not a complete snapshot.
pub fn load_file(path: &Path, config: &Config) -> Result<LoadedState> {
    let invalid = |detail| DiskError::Replay { path: path.to_owned(), detail };
    let loaded = if path != Path::new("-") {
        let Some(compression) = detect_compression(path)? else {
            return load_snapshot(path, config);
        };
        restore::load(open(path, compression).context("open", path)?, config)
    } else if io::stdin().is_terminal() {
        return Err(invalid("standard input is a terminal; redirect a backup to it".to_owned()));
    } else {
        restore::load(io::stdin().lock(), config)
    };
    loaded.map_err(|error| invalid(error.to_string()))
}

/// Returns the time of the last transaction. If only a snapshot is available, falls back to the
/// latest modification time of any znode.
pub(crate) fn newest_time_ms(state: &LoadedState, txn: Option<&[u8]>) -> i64 {
    let header = txn.and_then(|txn| TxnHeader::decode(&mut Reader::new(txn)).ok());
    let times = state.tree.in_slots(0, u32::MAX).0.map(|number| state.tree.stat(number).mtime_ms);
    header.map(|header| header.time_ms).or_else(|| times.max()).unwrap_or(0)
}

/// Returns the newest backup if `path` is a directory of backups, and `path` itself otherwise.
pub fn newest_backup(path: &Path) -> PathBuf {
    let paths = DataPaths::new(path, None);
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let names = Vec::from_iter(names.filter(|name| is_backup_name(name)));
    let Some(newest) = names.iter().max() else { return path.to_owned() };
    if paths.data.exists() || paths.zookeeper_data.exists() {
        return path.to_owned();
    }

    // The newest backup can have a lower zxid than an older one. That is expected after the
    // ensemble was reset, but may also mean that the clock jumped.
    let zxid_of = |name: &str| u64::from_str_radix(name.rsplit('-').next()?, 16).ok();
    let higher = names.iter().filter(|name| zxid_of(name) > zxid_of(newest));
    if let Some(higher) = higher.max_by_key(|name| zxid_of(name)) {
        print_message(&format!(
            "warning: using {newest}, but {higher} has a higher zxid; specify its path to use it \
             instead"
        ));
    }
    path.join(newest)
}

/// Returns whether `name` has the form of a backup name, such as `zk-20260706T100101Z-700000003`.
pub(super) fn is_backup_name(name: &str) -> bool {
    let Some((timestamp, zxid)) =
        name.strip_prefix(BACKUP_PREFIX).and_then(|name| name.split_once('-'))
    else {
        return false;
    };
    let is_expected_byte = |(index, byte): (usize, u8)| match index {
        8 => byte == b'T',
        15 => byte == b'Z',
        _ => byte.is_ascii_digit(),
    };
    timestamp.len() == 16
        && timestamp.bytes().enumerate().all(is_expected_byte)
        && !zxid.is_empty()
        && zxid.bytes().all(|byte| byte.is_ascii_hexdigit())
}
