//! The admin port: Apache's commands, probes, metrics, and the console with its API.
//!
//! All of it runs on threads of low priority, one for each connection. They reach the server only through an
//! [`QueryHandle`](crate::admin::queries::QueryHandle), so slow callers, TLS and formatting never delay the loop.
//! `docs/ADMIN.md` is the reference.

mod origin;
mod shared;
mod rights;
mod login;
mod access;
mod lists;
mod backup;
mod ensemble;
mod commands;
mod members;
mod orders;
mod status;
mod tree;
mod history;
mod sessions;
mod writes;
mod route;
mod listen;

pub use listen::{Listening, NotBound, start};
pub use shared::DESCRIPTORS_MAX;
