//! The server's I/O layer, which handles the disk, sockets, signals and the service manager. All
//! protocol decisions are made in `zk-core`.
//!
//! Each module may use only the modules declared above it.
#![deny(unsafe_code)]

#[cfg(test)]
mod testing;
#[cfg(test)]
mod search_size;
pub mod log_events;
#[allow(unsafe_code, reason = "the only module with system calls")]
pub mod sys;
pub mod worker;
pub mod settings;
pub mod json;
pub mod net;
pub mod service;
pub mod handover;
pub mod disk;
pub mod history;
pub mod dynamic_config;
pub mod metrics;
pub mod admin;
pub mod server;
pub mod start;
pub mod commands;
#[cfg(test)]
mod test_server;
