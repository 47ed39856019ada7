//! The daemon around the core: it handles disk, sockets, signals and the service manager, and
//! decides nothing about the protocol.
//!
//! The order of the modules below is the floor plan: a module uses only those above it.
#![deny(unsafe_code)]

#[cfg(test)]
mod testing;
#[allow(unsafe_code, reason = "the only module with system calls")]
pub mod sys;
pub mod worker;
pub mod settings;
pub mod journal;
pub mod logging;
pub mod audit;
pub mod systemd;
pub mod disk;
pub mod dynamic;
pub mod net;
pub mod memory;
pub mod meters;
pub mod reload_result;
pub mod admin;
pub mod server;
pub mod start;
pub mod commands;
