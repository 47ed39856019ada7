//! The system's GSSAPI library, loaded on first use: the only module of this crate with `unsafe`.

mod realms;
mod replays;
pub mod gss;
