//! Runs the same seeded faults on ZooKeeper, the previous release and this build, and compares what
//! clients observe.
//!
//! A schedule has three episodes. A trial is one run of a schedule on one ensemble.
//! `tests/faults/chaos/README.md` describes the method.

pub mod programs;
pub mod schedule;
pub mod history;
mod measures;
pub mod linearizable;
pub mod session;
mod adapter;
mod roles;
mod workload;
mod deployment;
mod audit;
pub mod results;
pub mod trial;
pub mod verdict;
pub mod table;
pub mod campaign;
