//! Injects network, disk and process faults into real servers that run in network namespaces.
//!
//! A run needs root and its own network, mount and PID namespaces, which
//! `tests/faults/chaos/run.sh` creates. All bridges, loop devices, mounts, processes and nested
//! namespaces disappear with them. Clients run in the outer namespace, called the *hub*.

pub mod tool;
pub mod proxy;
pub mod net;
pub mod switch;
pub mod disk;
pub mod settings;
pub mod node;
pub mod cluster;
pub mod recipes;
pub mod run;
pub mod compare;
pub mod plain_reads;
