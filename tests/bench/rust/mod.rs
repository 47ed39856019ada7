//! Measurements, each a command of `zk-test`. Their figures hold for one machine and one build.

pub mod crowd;
pub mod failover;
pub mod storm;
pub mod size;
pub mod tls_cost;
