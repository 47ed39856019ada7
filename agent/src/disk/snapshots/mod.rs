//! Reads, writes and purges snapshot files.

pub mod snapshot;
pub mod read_ahead;
pub mod budget;
pub mod volumes;
mod replay_bases;
mod inventory;
pub mod purge;
