//! The Rust client library against real servers.

mod calls;
mod examples;
mod futures;
mod recipes;
mod secure;
