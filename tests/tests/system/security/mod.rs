//! What operators rely on where security is concerned: the mistakes of others are not repeated, and
//! certificates that end are seen.

mod advisories;
mod check;
mod client_expiry;
mod expiry;
pub mod handover;
mod isolation;
mod lifecycle;
mod listeners;
mod metrics;
mod reconnect;
mod separate_stores;
mod session_passwords;
mod session_ports;
mod stores;
mod tls_families;
