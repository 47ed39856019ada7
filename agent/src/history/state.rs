//! Reconstructs the state as it was before a given transaction. This needs enough memory for a full
//! copy of the tree.

use std::ops::ControlFlow;

use zk_core::tree::DataTree;
use zk_core::txn::Txn;
use zk_core::{Config, LoadedState};
use zk_wire::Zxid;

use super::error::{HistoryError, Result};
use super::moment::HistoryMoment;
use super::reader::HistoryReader;
use crate::disk::directory::identity::load_epochs;
use crate::disk::recovery::loader_adapter::LoaderReplayTarget;
use crate::disk::recovery::recover::load_snapshot;
use crate::disk::{DiskError, ReplayTarget};

/// Returns the state before `zxid`, and the last transaction that was replayed to build it, if any.
/// The state has the server's current epochs.
pub fn load_before(
    history: &HistoryReader<'_>,
    zxid: Zxid,
    config: &Config,
) -> Result<(LoadedState, Option<Vec<u8>>)> {
    let mut load = LoaderReplayTarget::keeping_newest_txn(config);
    let base = load_base(history, zxid, &mut load)?;
    if let Some(gap) = history.gaps.iter().find(|gap| gap.overlaps(&(Zxid(base.0 + 1)..zxid))) {
        return Err(HistoryError::InGap(*gap));
    }

    let mut replay = |zxid, bytes: &[u8]| {
        load.txn(zxid, bytes).map(ControlFlow::Continue).map_err(|error| error.to_string())
    };
    history.read(Zxid(base.0 + 1)..zxid, &mut replay)?;
    let txn = load.newest_txn.filter(|txn| !txn.is_empty());
    let epochs = load_epochs(&history.search.paths.epochs_path())?.unwrap_or_default();
    let state = LoadedState { epochs, ..load.loader.finish() };

    // A snapshot from a ZooKeeper leader is fuzzy, so it may include the effects of later
    // transactions.
    let is_exact = match txn.as_deref().and_then(|txn| Txn::decode(txn).ok()?.digest) {
        Some(digest) if config.digest_enabled => digest == state.tree.digest(),
        _ => is_older(&state.tree, zxid),
    };
    if is_exact { Ok((state, txn)) } else { Err(HistoryError::Inexact(zxid)) }
}

/// Loads the newest readable snapshot before `zxid`, and returns the snapshot's zxid.
fn load_base(
    history: &HistoryReader<'_>,
    zxid: Zxid,
    load: &mut LoaderReplayTarget<'_>,
) -> Result<Zxid> {
    let mut failure = history.too_early(HistoryMoment::Zxid(zxid));
    for (base, path) in history.bases.iter().rev().filter(|(base, _)| *base < zxid) {
        let Some(path) = path else { return Ok(*base) };
        let Err(error) = load_snapshot(path, *base, history.directory_id, load) else {
            return Ok(*base);
        };
        failure = DiskError::Replay { path: path.clone(), detail: error.to_string() }.into();
        load.reset();
    }
    Err(failure)
}

/// Returns whether every znode other than `/zookeeper/config` was last changed before `zxid`.
fn is_older(tree: &DataTree, zxid: Zxid) -> bool {
    let mut is_older = true;
    tree.walk(|path, number| {
        let stat = tree.node(number).persisted();
        is_older &= stat.mzxid.max(stat.pzxid) < zxid.0 || path == "/zookeeper/config";
    });
    is_older
}
