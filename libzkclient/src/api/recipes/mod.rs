//! Common coordination patterns: locks, elections, registrations, queues, barriers, counters and a
//! subtree cache.
//!
//! A [`Contender`], a [`Registration`] and a [`Cache`] run in the background, which suits a
//! long-running service. The other recipes use blocking calls. Each type documents what happens
//! when a process dies, a connection is lost or a session expires.
//!
//! Each lock holder gets a *fencing token*, a number that increases with every new holder. A
//! protected resource should remember the largest token that it has seen and reject smaller ones.
//! It is then safe even from a holder that was paused for longer than its session timeout and does
//! not know that it has lost the lock.

mod waiting;
mod session_check;
mod acquire_error;
mod contender;
mod holding;
mod lock;
mod election;
mod registration;
mod queue_listing;
mod queue_index;
mod queue;
mod barrier;
mod counter;
mod cache_tree;
mod cache_state;
mod cache;

use std::time::Duration;

#[doc(inline)]
pub use crate::coordination::LockKind;
#[doc(inline)]
pub use crate::runtime::states::States;
pub use acquire_error::AcquireError;
pub use barrier::{Barrier, DoubleBarrier};
pub use cache::Cache;
pub use cache_state::{CacheEvent, CacheStatus};
pub use cache_tree::Cached;
pub use contender::{Contender, ContenderState, Grant};
pub use counter::Counter;
pub use election::{Election, Leader};
pub use holding::{Held, Holding};
pub use lock::{Lock, RwLock, Semaphore};
pub use queue::{Claimed, Queue};
pub use registration::{Registration, RegistrationState};
pub(crate) use session_check::SessionCheck;

/// A `wait` argument that waits without a time limit.
pub const FOREVER: Option<Duration> = None;

/// A `wait` argument that makes a single attempt and does not wait for other clients.
pub const NO_WAIT: Option<Duration> = Some(Duration::ZERO);
