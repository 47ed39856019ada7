//! Reads and checks the pieces of a snapshot on a worker, a few ahead of the loader, so that the
//! disk and the checksums overlap with building the tree.

use std::sync::Arc;

use super::snapshot::{SnapshotError, SnapshotReader};
use crate::worker::{Task, Wake, Worker};

/// Buffers that go round between the two threads; no more pieces are in memory.
const BUFFERS: usize = 6;

/// Passes every piece to `take`, in order.
///
/// # Errors
/// The first error of `take` or of the reader.
pub fn each_piece(
    reader: SnapshotReader<'static>,
    mut take: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<(), SnapshotError> {
    let wake: Wake = Arc::new(|| ());
    let worker = Worker::start("zk-snap-read", reader, &wake)?;
    (0..BUFFERS).for_each(|_| worker.order(Vec::new()));
    while let Some(piece) = worker.wait_for_report()? {
        take(&piece).map_err(SnapshotError::Refused)?;
        worker.order(piece);
    }
    Ok(())
}

impl Task for SnapshotReader<'static> {
    /// A buffer to fill.
    type Order = Vec<u8>;
    /// The next piece; `None` at the end.
    type Report = Result<Option<Vec<u8>>, SnapshotError>;

    fn on_order(&mut self, mut buffer: Vec<u8>) -> Option<Self::Report> {
        let copy = |bytes: &[u8]| {
            bytes.clone_into(&mut buffer);
            buffer
        };
        Some(self.next_piece().map(|piece| piece.map(copy)))
    }
}
