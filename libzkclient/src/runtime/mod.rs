//! Runs sessions: their sockets, timers and threads.

pub mod clock;
pub mod sync;
pub mod security;
pub mod transport;
pub mod resolver;
pub mod dispatch;
pub mod reactor;
pub mod handle;
pub mod worker;
