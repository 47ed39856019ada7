//! What an operator asks of the leader, through any member.

use crate::members::Sid;

/// An order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Change nothing.
    Status,
    /// Begin a reconfig.
    Members {
        /// The whole new list.
        text: String,
        /// The version of the list that it replaces; -1 for any.
        version: i64,
    },
    /// Hand over to this voter.
    Leader(Sid),
}

/// The servers that are up to date, if the leader has taken the order; or else cause and remedy.
pub type Answer = Result<Vec<Sid>, String>;
