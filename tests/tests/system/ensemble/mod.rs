//! Ensembles of real processes.

mod audit;
mod audit_reader;
mod catch_up;
mod container;
mod many_sessions;
mod disk_reload;
mod epochs;
mod failover;
mod history;
mod holds;
mod identity;
mod keeper;
mod large;
mod linearizable_reads;
mod liveness;
mod local_sessions;
mod logs;
mod membership;
mod namespaces;
mod quorum_sasl;
mod quorum_tls;
mod reconfig;
