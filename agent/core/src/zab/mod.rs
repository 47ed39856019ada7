//! Apache's quorum protocol: its packets, its election, and our extensions.
//!
//! The leader and the learner are in `replica/ensemble`. `agent/core/README.md` describes the
//! protocol.

pub mod election;
pub mod packet;
pub mod epoch;
pub mod extension;
pub mod message;
pub mod notification;
pub mod links;
pub mod stream;

pub use crate::members::{Electorate, Known, Members, Sid};
pub use election::Election;
