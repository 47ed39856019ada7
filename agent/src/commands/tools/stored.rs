//! Loads the newest state of a data directory or of a backup. Takes no lock and changes nothing.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use zk_core::{Config, Epochs, Recovered};
use zk_wire::Zxid;

use super::state::{load_snapshot, packing_of};
use crate::disk::apache::stream::open;
use crate::disk::directory::folders::Folders;
use crate::disk::directory::identity::load_epochs;
use crate::disk::directory::whole;
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::recovery::loading::Loading;
use crate::disk::recovery::{recover, restore, salvage};
use crate::service::logging::say;

/// What a backup's name begins with.
pub const PREFIX: &str = "zk-";
/// Attempts to read files that a running server changes meanwhile.
const ATTEMPTS_MAX: u32 = 5;

/// A state that was read.
pub struct Stored {
    /// The tree, sessions and epochs.
    pub recovered: Recovered,
    /// The bytes of the newest txn, if the log has them.
    pub txn: Option<Vec<u8>>,
    /// What a start would refuse, because files are missing.
    pub lack: Option<DiskError>,
}

impl Stored {
    /// Refuses the state unless it is all that was stored.
    pub(crate) fn whole(mut self) -> Result<Stored> {
        match self.lack.take() {
            Some(error) => Err(error),
            None => Ok(self),
        }
    }
}

/// Reads the files of a running or stopped server, up to the committed txn `through` if one is known.
///
/// # Errors
/// When they cannot be read or contradict themselves.
pub fn of_folders(folders: &Folders, through: Option<Zxid>, config: &Config) -> Result<Stored> {
    let initial_zxid = whole::stored_zxid(folders)?;
    let mut end = through;
    for _ in 1..ATTEMPTS_MAX {
        if let Ok(stored) = read(folders, end, config) {
            return Ok(stored);
        }
        // The end of a log that grows looks damaged, so the next attempt stops before it.
        std::thread::sleep(crate::disk::log::writer::IDLE);
        let stored_zxid = whole::stored_zxid(folders)?;
        if through.is_none() {
            end = if stored_zxid == initial_zxid { None } else { Some(stored_zxid) };
        }
    }
    read(folders, end, config)
}

/// As [`of_folders`], but settles for the last complete state of files that a start refuses.
///
/// # Errors
/// When they hold no complete state, or cannot be read.
pub fn last_complete(folders: &Folders, config: &Config) -> Result<Stored> {
    let refusal = match of_folders(folders, None, config) {
        Err(error) if error.is_damage() || matches!(error, DiskError::Identity { .. }) => error,
        other => return other,
    };
    let mut load = Loading { newest_txn: Some(Vec::new()), ..Loading::new(config, None) };
    salvage::salvage(folders, &mut load)?;
    // The new history begins far above the epoch of the newest transaction in any case.
    let epochs = load_epochs(&folders.epochs_path()).ok().flatten().unwrap_or_default();
    finish(load, epochs, Some(refusal))
}

fn read(folders: &Folders, through: Option<Zxid>, config: &Config) -> Result<Stored> {
    let stored = whole::stored_zxid(folders)?;
    let mut load = Loading { newest_txn: Some(Vec::new()), ..Loading::new(config, None) };
    let (zxid, epochs) = recover::read(folders, through, &mut load)?;
    // The first zxid of an epoch has no txn, so the log may end before it.
    if through.is_some_and(|through| zxid < through && through.counter() != 0) {
        return Err(DiskError::History {
            detail: format!("the log ends at {zxid}, before what the server has committed"),
            remedy: "try again; if it fails again, check the data with zk-agent verify".into(),
        });
    }

    let needed = if through.is_some_and(|through| stored > through) { zxid } else { stored };
    let lack =
        whole::check_folders(folders).and_then(|()| whole::check_end(folders, zxid, needed, false));
    finish(load, epochs, lack.err())
}

fn finish(load: Loading<'_>, epochs: Epochs, lack: Option<DiskError>) -> Result<Stored> {
    let recovered = Recovered { epochs, ..load.loader.finish() };
    if let Some((first, count)) = recovered.mismatches {
        return Err(DiskError::History {
            detail: format!(
                "from txn {first} on the digests of {count} txns are not those of the tree"
            ),
            remedy: "this data is damaged; use that of another server, or a backup".into(),
        });
    }
    Ok(Stored { recovered, txn: load.newest_txn.filter(|txn| !txn.is_empty()), lack })
}

/// Reads a snapshot file of any kind, or for `-` a file of `zkctl backup` from standard input.
///
/// # Errors
/// [`DiskError::Replay`] when it is not a whole snapshot.
pub fn of_file(path: &Path, config: &Config) -> Result<Recovered> {
    let loaded = if path != Path::new("-") {
        let Some(packing) = packing_of(path)? else { return load_snapshot(path, config) };
        restore::load(open(path, packing).context("open", path)?, config)
    } else if io::stdin().is_terminal() {
        Err("standard input is a terminal; redirect a backup to it".into())
    } else {
        restore::load(io::stdin().lock(), config)
    };
    loaded.map_err(|detail| DiskError::Replay { path: path.to_owned(), detail })
}

/// The newest backup in a folder of backups; any other path as it is.
pub fn newest_backup(path: &Path) -> PathBuf {
    let paths = Folders::new(path, None);
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let names = Vec::from_iter(names.filter(|name| is_backup(name)));
    let Some(newest) = names.iter().max() else { return path.to_owned() };
    if paths.data.exists() || paths.apache_data.exists() {
        return path.to_owned();
    }

    // A lower zxid is right after a reset of the ensemble, and wrong after a jump of the clock.
    let zxid_of = |name: &str| u64::from_str_radix(name.rsplit('-').next()?, 16).ok();
    let higher = names.iter().filter(|name| zxid_of(name) > zxid_of(newest));
    if let Some(higher) = higher.max_by_key(|name| zxid_of(name)) {
        say(&format!(
            "warning: {newest} is used, but {higher} has a higher zxid; name it to use it"
        ));
    }
    path.join(newest)
}

/// Whether it is the name of a backup: `zk-20260706T100101Z-` and digits.
pub(super) fn is_backup(name: &str) -> bool {
    let Some((timestamp, zxid)) = name.strip_prefix(PREFIX).and_then(|name| name.split_once('-'))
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
