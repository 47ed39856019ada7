//! The formats that Apache ZooKeeper defines: records of the protocol, and configurations.

mod ensemble;
mod golden;
