//! A client for the admin API. It needs no session, so it works even without a quorum.
//!
//! Control characters in text from the server are escaped before it is printed.

pub mod address;
pub mod http;
pub mod client;
pub mod report;

pub use client::AdminClient;
pub use report::{EnsembleReport, SessionPasswords, local_report};
