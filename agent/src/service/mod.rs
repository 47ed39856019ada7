//! Integrates the server with its host through logging, systemd notifications and memory limits.

pub mod journal;
mod audit_backlog;
pub mod logging;
pub mod systemd;
pub mod audit;
pub mod write_burst;
pub mod memory;
pub mod network_restrictions;
pub mod reload_result;
