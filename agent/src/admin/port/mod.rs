//! The admin port, which serves the AdminServer commands, health probes, metrics and web console.
//!
//! Each connection runs on its own low-priority thread. These threads access the server only
//! through a [`QueryHandle`](crate::admin::queries::QueryHandle), so slow callers, TLS and
//! formatting never delay the event loop. See `docs/reference/admin-port.md` for the API.

mod origin;
mod shared;
mod rights;
mod login;
mod certificate;
mod access;
mod lists;
mod clients;
mod backup;
mod ensemble;
mod commands;
mod members;
mod membership;
mod passwords;
mod status;
mod text_filter;
mod tree;
mod children;
mod history;
mod sessions;
mod writes;
mod route;
mod listen;

pub use listen::{AdminBindError, AdminListener, start};
pub use shared::DESCRIPTORS_MAX;

#[cfg(test)]
mod access_tests;
