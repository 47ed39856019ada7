//! The disk: the files of txns and snapshots, and how they are written and read back.
//!
//! `agent/src/disk/README.md` describes the formats. Nothing is acknowledged before the sync that covers it; a
//! failed sync is fatal. Txns and pieces of snapshots are plain bytes here: only `apache` looks
//! into them.
//!
//! A module uses only those that are declared above it.

pub mod error;
pub mod files;
pub mod source;
pub mod directory;
pub mod log;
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
pub use log::report::Report;
pub use log::writer::{LogPosition, LogWriter};
pub use recovery::recover::{Recovery, recover};
pub use replay::{Batch, Replay};
pub use running::{Disk, DiskReport};
