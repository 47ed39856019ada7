//! Reads, writes and purges snapshot files.

pub mod snapshot;
pub mod ahead;
pub mod budget;
mod bases;
mod inventory;
pub mod purge;
