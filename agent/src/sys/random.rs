//! Provides random numbers that are not suitable for secrets.

use std::hash::{BuildHasher, RandomState};

/// Returns a random seed that differs on every call and in every process.
pub fn random_seed() -> u64 {
    RandomState::new().hash_one(0)
}
