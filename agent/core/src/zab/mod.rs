//! The packets and the leader election of ZooKeeper's quorum protocol, with zk-agent's extensions.
//!
//! The leader and the learner are in `replica/ensemble`. See `agent/core/README.md` for the design.

pub mod election;
pub mod packet;
pub mod epoch;
pub mod extension;
pub mod message;
pub mod notification;
pub mod links;
pub mod snapshot_stream;

pub use crate::members::{Electorate, EnsembleMembership, KnownMemberships, Sid};
pub use election::LeaderElection;
