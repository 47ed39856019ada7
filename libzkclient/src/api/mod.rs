//! The Rust API: calls as values, the client that sends them, and the recipes on top.

pub mod call;
pub mod client;
pub mod calls;
pub mod multi;
pub mod driver;
pub mod plain;
pub mod recipes;
pub mod future;
