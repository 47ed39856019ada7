//! The client of a server's admin port. It needs no session, so it works without a quorum.
//!
//! Text from a server is printed without control characters.

pub mod address;
pub mod http;
pub mod client;
pub mod report;

pub use client::Client;
pub use report::{Report, local_report};
