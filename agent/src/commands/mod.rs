//! The commands of `zk-agent`: its command line, and everything that it does besides serving.
//!
//! Commands use the server's modules; the server uses no command.

pub mod config_source;
pub mod tools;
mod committed;
pub mod history;
pub mod backup;
pub mod recover;
pub mod offline;
pub mod container;
pub mod reload;
pub mod check;
pub mod line;
