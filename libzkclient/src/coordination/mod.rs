//! Implements contenders and registrations as state machines without I/O.
//!
//! A state machine only names the request that it needs next. The [`RecipeEngine`] sends those
//! requests through a session, repeats them after a failure and removes unused watches. Like the
//! session, it has no threads, clocks or randomness, so a simulation can drive it.
//!
//! Paths include the chroot, and times are monotonic milliseconds.

pub(crate) mod parents;
pub(crate) mod lock_queue;
mod request;
mod machine;
mod contender;
mod registration;
mod backoff;
mod watches;
mod engine;

pub use engine::RecipeEngine;
pub use lock_queue::LockKind;
pub use machine::{RecipeCommand, RecipeId, RecipeStatus};
pub(crate) use watches::is_watched;
