//! Detects resource leaks by running real servers under full load for a long time.
//!
//! The number of clients is constant, and they delete everything that they create. Any growth
//! between the beginning and the end of a run is therefore caused by the server.

pub mod growth;
pub mod samples;
pub(crate) mod measure;
mod connection;
mod tree;
mod load;
mod probe;
mod sampler;
pub mod run;
