//! Interprets the server's configuration. The server, the container entry point and zkctl all use
//! this crate, so that they agree on what a configuration means.
//!
//! Each module may use only the modules declared before it.
#![forbid(unsafe_code)]

pub mod text;
pub mod keys;
pub mod names;
pub mod applications;
pub mod password;
pub mod hosts;
pub mod unknown_keys;
pub mod warning_kind;
pub mod values;
pub mod open_access;
pub mod packaged_unit;
pub mod source;
pub mod files;
pub mod stored_data;
pub mod private_output;
pub mod paths;
pub mod shared_options;
pub mod servers;
pub mod own_id;
pub mod membership;
pub mod tls_stores;
pub mod client;
mod server_config;
pub mod zookeeper;
pub mod shell;
pub mod unit_syntax;

pub use server_config::ServerConfig;

/// The first line of the configuration files that `zkctl demo up` writes.
pub const DEMO_HEADING: &str = "# Made by zkctl demo up.";
