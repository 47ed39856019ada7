//! The Rust client library against real servers.

mod cache;
mod calls;
mod deadlines;
mod examples;
mod futures;
mod lost_messages;
mod options;
mod queues;
mod reasons;
mod recipes;
mod secure;
mod secured_server;
mod services;
mod subtrees;
