//! Provides the sockets, timers and threads that drive sessions.

pub mod clock;
pub mod sync;
pub mod threads;
pub mod security;
pub mod transport;
pub mod resolver;
pub mod dispatch;
pub(crate) mod listener;
pub(crate) mod states;
pub(crate) mod tasks;
pub mod reactor;
pub mod handle;
pub mod worker;
