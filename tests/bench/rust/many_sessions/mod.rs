//! Measures a leader failure in an ensemble with many sessions, while a probe reads and writes.
//!
//! Each session has its own address in 127.0.0.0/8, one ephemeral znode and three watches. Because
//! the open file limit applies per process, the load is spread over several processes, and
//! observers are added if two voters cannot accept all connections.

mod client;
pub mod worker;
mod probe;
mod run;
pub mod command;

pub use run::{ManySessionsPlan, ManySessionsReport, PhaseReport, ServerMemory, run};
