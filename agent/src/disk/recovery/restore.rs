//! Prepares a restore while the server is running, by converting a snapshot from ZooKeeper's format
//! to zk-agent's.
//!
//! The server's data does not change until
//! [`DiskService::restore`](crate::disk::DiskService::restore) is called.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use zk_core::{Config, LoadedState};
use zk_wire::Zxid;

use super::loader_adapter::LoaderReplayTarget;
use super::rewrite::received_path;
use crate::disk::apache::snapshot::{ZooKeeperSnapshotError, read_stream};
use crate::disk::snapshots::snapshot::SnapshotFile;

/// The target size of each snapshot piece.
const PIECE_BYTES: usize = 64 << 10;

/// Loads a snapshot in ZooKeeper's format.
///
/// # Errors
/// Fails if the snapshot is unreadable or invalid.
pub fn load(snapshot: impl Read, config: &Config) -> Result<LoadedState, ZooKeeperSnapshotError> {
    let seed = zk_secure::process::random_u64();
    let mut adapter = LoaderReplayTarget::new(&Config { seed, ..config.clone() }, None);
    let summary = read_stream(snapshot, &mut adapter)?;
    if let Some(path) = adapter.loader.without_acl().first() {
        return Err(ZooKeeperSnapshotError::MissingAcl { path: (*path).to_owned() });
    }
    adapter.loader.snapshot_end(Zxid::ZERO).map_err(ZooKeeperSnapshotError::Rejected)?;
    let mut state = adapter.loader.finish();

    // Snapshots from `zk-agent backup` and from ZooKeeper before 3.9 store their zxid only in the
    // file name, so it has to be derived from the znodes.
    let mut last =
        summary.last_zxid.max(summary.digest.map(|(zxid, _)| zxid)).unwrap_or(Zxid::ZERO);
    for node in state.tree.in_slots(0, u32::MAX).0.map(|number| state.tree.node(number)) {
        last = last.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
    }
    if last < Zxid::ZERO || last.0 > i64::MAX / 2 {
        return Err(ZooKeeperSnapshotError::ZxidOutOfRange(last));
    }
    state.tree.mark_applied(last);
    Ok(state)
}

/// Durably writes `state` to the `received` file in `dir`. The partial file is removed on failure.
pub fn write_received(state: &mut LoadedState, dir: &Path, cluster: u128) -> io::Result<()> {
    write_snapshot(state, received_path(dir), cluster, |_| {})
}

/// Durably writes `state` as a snapshot at `path`. `on_piece` receives the size of each piece.
pub(crate) fn write_snapshot(
    state: &mut LoadedState,
    path: PathBuf,
    cluster: u128,
    mut on_piece: impl FnMut(usize),
) -> io::Result<()> {
    let mut file = SnapshotFile::create_as(path, state.tree.last_zxid(), cluster)?;
    let mut written = Ok(());
    let mut piece = Vec::new();
    let mut is_last = false;
    let mut put = |bytes: &[u8]| {
        if written.is_ok() {
            written = file.write_piece(bytes);
            on_piece(bytes.len());
        }
    };

    state.tree.snapshot_begin(state.sessions.iter().map(|(id, ms)| (*id, *ms)), &mut put);
    while !is_last {
        is_last = state.tree.snapshot_slice(PIECE_BYTES, &mut piece);
        put(&piece);
        piece.clear();
    }
    state.tree.snapshot_end(&mut piece);
    put(&piece);

    match written {
        Ok(()) => file.finish(),
        Err(error) => {
            file.discard();
            Err(error)
        }
    }
}
