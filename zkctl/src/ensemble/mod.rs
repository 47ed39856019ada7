//! What the commands on servers share: where the members are, and in which state.

pub mod client_addresses;
pub mod survey;
pub mod servers;
pub mod admin;
pub mod demo_server;
pub mod stores;
pub mod member_tls;
pub mod reachability;
pub mod states;
