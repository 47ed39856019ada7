//! The storage layer, which writes and reads the transaction log and snapshots.
//!
//! `agent/src/disk/README.md` describes the file formats. No write is acknowledged before it is
//! synced, and a failed sync is fatal. Transactions and snapshot pieces are opaque bytes in every
//! module except `apache`.
//!
//! Each module may use only the modules declared before it.

pub mod error;
pub mod files;
pub mod source;
pub mod directory;
pub mod log;
pub(crate) mod retries;
pub mod replay;
pub mod snapshots;
pub mod apache;
pub mod recovery;
pub mod running;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use directory::layout::DataDir;
pub use error::{DiskError, EXIT_DISK, EXIT_REFUSED};
pub use log::writer::{LogWriter, RecoveredLogState};
pub use log::writer_event::LogWriterEvent;
pub use recovery::recover::{RecoveryOutcome, recover};
pub use replay::{ReplayTarget, SnapshotBatch};
pub use running::{DiskService, DiskServiceEvent};
