//! The server's configuration, as the server, the container entry point and zkctl interpret it.
//!
//! A module uses only those declared above it.
#![forbid(unsafe_code)]

pub mod keys;
