//! Validates writes, turns them into transactions, and answers reads.

pub mod cost;
pub mod outstanding;
pub mod prepare;
pub mod generated_multi;
mod keeper_write;
mod multi;
pub mod listing;
pub mod tracked_membership;
pub mod read;
pub mod keeper_read;
pub mod estimate;
pub mod reconfig;
pub mod ephemeral;

pub use outstanding::OutstandingChanges;
