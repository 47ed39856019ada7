//! Validates writes, turns them into transactions, and answers reads.

pub mod outstanding;
pub mod prepare;
pub mod composed;
pub mod listing;
pub mod read;
pub mod estimate;
pub mod reconfig;
pub mod ephemeral;

pub use outstanding::Outstanding;
