//! The admin port of real servers, through real sockets.

pub mod http;
mod access;
mod apache;
mod api;
mod backup;
mod commands;
mod history;
mod login;
mod long_lists;
mod metrics;
mod privacy;
mod protocol;
