//! Benchmarks, each of which is a `zk-test` command. Their results depend on the machine and the
//! build.

pub mod many_sessions;
pub mod failover;
pub mod hold;
pub mod hold_tls;
pub mod reconnect;
pub mod size;
pub mod tls_cost;
