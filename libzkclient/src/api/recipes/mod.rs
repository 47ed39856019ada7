//! Common patterns on ZooKeeper: locks, elections, queues, barriers, counters, and a cache of a
//! subtree.
//!
//! All of them block. Each type documents what happens when a process
//! dies, a connection is lost or a session expires. Each holder gets a *fencing token*: a number
//! that grows with every holder. A resource that remembers the largest token it has seen, and
//! refuses smaller ones, is safe even from a holder that was paused for longer than its session
//! timeout and does not know that it has lost.

mod waiting;
mod contender;
mod holding;
mod lock;
mod election;
mod queue;
mod barrier;
mod counter;
mod cache;

use std::time::Duration;

pub use barrier::{Barrier, DoubleBarrier};
pub use cache::{Cache, CacheEvent, Cached};
pub use counter::Counter;
pub use election::{Election, Leader};
pub use holding::Holding;
pub use lock::{Held, Lock, RwLock, Semaphore};
pub use queue::{Claimed, Queue};

/// As a `wait` argument: no time limit.
pub const FOREVER: Option<Duration> = None;

/// As a `wait` argument: the call asks the server and returns at once.
pub const NO_WAIT: Option<Duration> = Some(Duration::ZERO);
