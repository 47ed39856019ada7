//! The command-line parser and the subcommands of `zk-agent`.
//!
//! Commands may use the server's modules, but the server never depends on a command.

pub mod config_source;
pub mod tools;
mod server_query;
pub mod history;
pub mod backup_upload;
pub mod backup;
pub mod recover;
pub mod offline;
pub mod container;
pub mod reload;
pub mod check;
pub mod args;
