//! Detects resource leaks by running real servers under full load for a long time.
//!
//! The number of clients is constant, and they delete everything that they create. Any growth
//! between the beginning and the end of a run is therefore caused by the server.

pub mod growth;
pub mod record;
pub(crate) mod measure;
mod link;
mod tree;
mod load;
mod probe;
mod watch;
pub mod run;
