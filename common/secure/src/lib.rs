//! Authentication and encryption: certificates, key stores, TLS and SASL.
//!
//! Shared by the server and the client library, and independent of both. It has no socket or
//! thread, and reads the clock only to check certificates. Files and the other side's bytes are
//! untrusted input; an error names the file, the cause and the remedy. `unsafe` is only in `sys`,
//! which calls the system's Kerberos library.
#![deny(unsafe_code)]

#[allow(unsafe_code, reason = "the one room for it")]
mod sys;
pub mod calendar;
pub mod certificate;
mod crypto;
pub mod trust;
pub mod store;
pub mod tls;
pub mod pattern;
pub mod sasl;
pub mod identity;
