//! Snapshot files: their format, reading ahead, and removing old ones.

pub mod snapshot;
pub mod ahead;
mod bases;
pub mod purge;
