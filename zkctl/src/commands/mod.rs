//! The commands, each in the module that has its name.
//!
//! `cli/args.rs` lists them, and `cli/dispatch.rs` calls them.

pub mod get;
pub mod set;
pub mod create;
pub mod edit;
pub mod rm;
pub mod stat;
pub mod acl;
pub mod digest;
pub mod user;
pub mod quota;
pub mod multi;
pub mod ls;
pub mod tree;
pub mod find;
pub mod du;
pub mod ephemerals;
pub mod export;
pub mod import;
pub mod cp;
pub mod mv;
pub mod diff;
pub mod watch;
pub mod wait;
pub mod sessions;
pub mod lock;
pub mod elect;
pub mod health;
pub mod top;
pub mod members;
pub mod config;
pub mod word;
pub mod safe_to_stop;
pub mod log_level;
pub mod debug;
pub mod bench;
pub mod tls;
pub mod demo;
pub mod cluster;
pub mod reconfig;
pub mod migrate;
pub mod backup;
pub mod restore;
pub mod ui;
pub mod context;
