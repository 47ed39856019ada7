//! Reads ZooKeeper's data files for a migration, and writes them for a rollback.
//!
//! The formats are those of ZooKeeper 3.4 to 3.10 (`FileTxnLog` and `FileSnap`, in big-endian jute).
//! Existing files are never modified, and exports go to a separate directory.

pub mod file_names;
pub mod log;
pub mod stream;
pub mod snapshot;
pub mod guard;
pub mod import;
pub mod export;

#[cfg(test)]
pub(super) mod import_tests;
