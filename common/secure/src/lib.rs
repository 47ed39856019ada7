//! Certificates, key stores, TLS and SASL for the server and the client library.
//!
//! This crate opens no sockets and starts no threads. It reads the clock only to check certificates
//! and to time handshakes. File contents and data from peers are untrusted input, and errors state
//! both the cause and a fix. `unsafe` code is confined to `sys`, which calls the system's Kerberos
//! library and registers fork handlers.
#![deny(unsafe_code)]

#[allow(unsafe_code, reason = "this module calls C libraries")]
mod sys;
mod calendar;
pub mod certificate;
mod crypto;
pub mod trust;
pub mod store;
pub mod tls;
pub mod pattern;
pub mod sasl;
pub mod identity;

pub use sys::process;
