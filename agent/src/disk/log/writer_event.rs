//! Defines the reports that the log writer sends to the event loop.

use zk_wire::Zxid;

/// A change in the state of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogWriterEvent {
    /// All transactions up to and including this zxid will survive a power failure.
    Durable(Zxid),
    /// Whether the log has free space. While it has none, submitted transactions stay queued, and
    /// the caller should not submit any more.
    Space(bool),
    /// A write or sync failed. Nothing more will be written, and the process must exit with
    /// [`EXIT_DISK`](crate::disk::EXIT_DISK).
    Failed {
        /// A message that names the failed operation and the file.
        error: String,
    },
}
