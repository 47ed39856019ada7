//! Many sessions on an ensemble whose leader is killed, while another client reads and writes.
//!
//! Each session has an address of its own in 127.0.0.0/8, an ephemeral and three watches. The limit of
//! open files applies to each process: the load runs in several, and observers are added where two
//! voters cannot hold all connections.

mod client;
pub mod worker;
mod probe;
mod run;
pub mod command;

pub use run::{Memory, Plan, Report, Stretch, run};
