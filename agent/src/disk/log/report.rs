//! The reports of the log writer to the loop.

use zk_wire::Zxid;

/// A change in the state of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// Every txn up to and including this one survives a power cut.
    Durable(Zxid),
    /// Whether the log has free space. Without it, txns that were handed over are kept and written
    /// later; no more should be handed over.
    Space(bool),
    /// A write or a sync of the log failed. Nothing more will be written; the process must end
    /// with [`EXIT_DISK`](crate::disk::EXIT_DISK).
    Failed {
        /// What failed, with the file.
        error: String,
    },
}
