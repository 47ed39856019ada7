//! The disk: the files of txns and snapshots, and how they are written and read back.
//!
//! `docs/DISK.md` describes the formats. Nothing is acknowledged before the sync that covers it; a
//! failed sync is fatal. Txns and pieces of snapshots are plain bytes here: only `apache` looks
//! into them.
//!
//! The order of the modules below is the floor plan: a module uses only those above it.

pub mod error;
pub mod files;
pub mod folders;
pub mod identity;
pub mod extent;
pub mod whole;
pub mod aside;
pub mod layout;
pub mod moving;
pub mod report;
pub mod record;
pub mod source;
pub mod log_file;
pub mod segment;
pub mod scan;
pub mod reader;
pub mod segment_allocator;
pub mod epoch_writer;
pub mod provenance;
pub mod provenance_writer;
pub mod busy;
pub mod writer;
pub mod snapshot;
pub mod ahead;
pub mod purge;
pub mod tail;
pub mod rewrite;
pub mod snapshotter;
pub mod replay;
pub mod loading;
pub mod apache;
pub mod recover;
pub mod load;
pub mod restore;
pub mod running;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod life_tests;
#[cfg(test)]
mod crash_tests;
#[cfg(test)]
mod operator_tests;

pub use error::{DiskError, EXIT_DISK, EXIT_REFUSED};
pub use layout::DataDir;
pub use recover::{Recovery, recover};
pub use replay::Replay;
pub use report::Report;
pub use running::{Disk, DiskReport};
pub use writer::{LogPosition, LogWriter};
