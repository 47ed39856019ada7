//! Bindings to the system's GSSAPI library and fork handlers. This is the only module in the crate
//! that uses `unsafe`.

mod error;
mod realms;
mod bindings;
mod replay_cache;
pub mod gss;
pub mod process;
