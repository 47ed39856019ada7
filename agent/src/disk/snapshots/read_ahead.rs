//! Reads and verifies snapshot pieces on a worker thread, ahead of the loader. Disk reads,
//! checksums and page faults for new memory then overlap with building the tree.

use std::sync::Arc;

use super::snapshot::{SnapshotError, SnapshotReader};
use crate::disk::replay::{ReplayTarget, SnapshotBatch};
use crate::worker::{WakeFn, WorkerTask, WorkerThread};

/// The number of batches that circulate between the two threads, which bounds memory use.
const BATCHES: usize = 4;
/// The size at which a batch is full. Batches are large because each one may have to wake a thread.
const BATCH_BYTES: usize = 768 << 10;

/// Passes every piece to `replay`, in order.
///
/// # Errors
/// Returns the first error from `replay` or the reader.
pub fn replay_pieces(
    reader: SnapshotReader<'static>,
    replay: &mut dyn ReplayTarget,
) -> Result<(), SnapshotError> {
    let wake: WakeFn = Arc::new(|| ());
    let worker = WorkerThread::start("zk-snap-read", reader, &wake)?;
    for _ in 0..BATCHES {
        worker.submit(SnapshotBatch::default());
    }
    while let Some(mut batch) = worker.wait_for_report()? {
        replay.pieces(&mut batch).map_err(SnapshotError::Load)?;
        worker.submit(batch);
    }
    Ok(())
}

impl WorkerTask for SnapshotReader<'static> {
    /// A batch to fill.
    type Request = SnapshotBatch;
    /// The filled batch, or `None` at the end of the snapshot.
    type Report = Result<Option<SnapshotBatch>, SnapshotError>;

    fn on_request(&mut self, batch: SnapshotBatch) -> Option<Self::Report> {
        Some(fill(self, batch))
    }
}

fn fill(
    reader: &mut SnapshotReader<'_>,
    mut batch: SnapshotBatch,
) -> Result<Option<SnapshotBatch>, SnapshotError> {
    batch.bytes.clear();
    batch.pieces.clear();
    while batch.bytes.len() < BATCH_BYTES
        && let Some(piece) = reader.next_piece()?
    {
        batch.pieces.push(batch.bytes.len()..batch.bytes.len() + piece.len());
        batch.bytes.extend_from_slice(piece);
    }
    if batch.pieces.is_empty() {
        return Ok(None);
    }
    batch.preallocated.fill();
    Ok(Some(batch))
}
