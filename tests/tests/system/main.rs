//! Our programs as real processes, through real sockets.

mod admin;
mod client;
mod daemon;
mod directories;
mod ensemble;
mod migrate_script;
mod promises;
mod protocol;
mod refusals;
mod released;
mod security;
mod size;
mod systemd;
mod zkctl;
