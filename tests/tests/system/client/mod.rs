//! The Rust client library against real servers.

mod calls;
mod examples;
mod futures;
mod lost_messages;
mod options;
mod recipes;
mod secure;
mod subtrees;
