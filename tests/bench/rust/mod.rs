//! Measurements, each a command of `zk-test`. Their figures hold for one machine and one build.

pub mod many_sessions;
pub mod failover;
pub mod hold;
pub mod reconnect;
pub mod size;
pub mod tls_cost;
