//! Connects recovery to the core's loader. Both the server and the tools load all snapshots and
//! logs through this adapter.

use zk_core::{Config, LoadError, StateLoader};
use zk_wire::{StatPersisted, Zxid};

use crate::disk::replay::{ReplayTarget, SnapshotBatch};
use crate::sys::clock;

/// Implements [`ReplayTarget`] for the core's loader.
pub struct LoaderReplayTarget<'a> {
    pub loader: StateLoader,
    /// A callback that receives the size of each batch, znode and transaction.
    pub progress: Option<Box<dyn FnMut(usize) + 'a>>,
    /// The total size of the replayed transactions.
    pub replayed_bytes: u64,
    /// The monotonic time at which the snapshot finished loading.
    pub snapshot_end_ms: Option<i64>,
    /// An optional buffer that receives a copy of the last replayed transaction.
    pub newest_txn: Option<Vec<u8>>,
}

impl<'a> LoaderReplayTarget<'a> {
    pub fn new(
        config: &Config,
        progress: Option<Box<dyn FnMut(usize) + 'a>>,
    ) -> LoaderReplayTarget<'a> {
        LoaderReplayTarget {
            loader: StateLoader::new(config),
            progress,
            replayed_bytes: 0,
            snapshot_end_ms: None,
            newest_txn: None,
        }
    }

    /// Creates a target that also keeps the last transaction, in `newest_txn`.
    pub fn keeping_newest_txn(config: &'a Config) -> Self {
        Self { newest_txn: Some(Vec::new()), ..Self::new(config, None) }
    }

    fn report_progress(&mut self, bytes: usize) {
        if let Some(progress) = &mut self.progress {
            progress(bytes);
        }
    }
}

impl ReplayTarget for LoaderReplayTarget<'_> {
    fn pieces(
        &mut self,
        SnapshotBatch { bytes, pieces, preallocated }: &mut SnapshotBatch,
    ) -> Result<(), LoadError> {
        self.report_progress(bytes.len());
        self.loader.load_pieces(pieces.iter().map(|piece| &bytes[piece.clone()]), preallocated)
    }

    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.loader.load_session(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, list: &[u8]) -> Result<(), LoadError> {
        self.loader.load_acl(id, list)
    }

    fn znode(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl_id: i64,
        stat: &StatPersisted,
    ) -> Result<(), LoadError> {
        self.report_progress(path.len() + data.map_or(0, <[u8]>::len));
        self.loader.load_znode(path, data, acl_id, stat)
    }

    fn compare_digests_from(&mut self, zxid: Zxid) {
        self.loader.compare_from(zxid);
    }

    fn snapshot_end(&mut self, zxid: Zxid) -> Result<(), LoadError> {
        self.snapshot_end_ms = Some(clock::now().mono_ms);
        self.loader.snapshot_end(zxid)
    }

    fn reset(&mut self) {
        self.loader.reset();
    }

    fn txn(&mut self, zxid: Zxid, bytes: &[u8]) -> Result<(), LoadError> {
        self.report_progress(bytes.len());
        self.replayed_bytes += bytes.len() as u64;
        if let Some(newest) = &mut self.newest_txn {
            bytes.clone_into(newest);
        }
        self.loader.replay_txn(zxid, bytes)
    }
}
