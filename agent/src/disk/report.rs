//! What the disk's threads tell the loop.

use zk_wire::Zxid;

/// Something that happened on the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// Every txn up to and including this one survives a power cut.
    Durable(Zxid),
    /// Whether the log has room. While it has not, what was handed over is kept, and written when
    /// there is room again; nothing more should be handed over.
    Space(bool),
    /// A write or a sync of the log failed. Nothing more will be written; the process must end
    /// with [`EXIT_DISK`](super::EXIT_DISK).
    Failed {
        /// What failed, with the file.
        error: String,
    },
}
