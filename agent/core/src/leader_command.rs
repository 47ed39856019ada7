//! Administrative commands for the leader, which an operator can send through any member.

use crate::members::Sid;
use crate::session_key::KeyChoice;

/// An operator's command for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderCommand {
    /// Report which servers are up to date, without changing anything.
    Status,
    /// Begin a reconfig.
    ChangeMembership {
        /// The complete new membership.
        text: String,
        /// The expected version of the active membership, or -1 to accept any version.
        version: i64,
    },
    /// Transfer leadership to this voter.
    TransferLeadership(Sid),
    /// Move all sessions to new passwords. A standalone server accepts this command too.
    ChangeSessionKey(KeyChoice),
}

/// The leader's response to a command: the up-to-date servers on success, or otherwise a message
/// that explains the problem and how to fix it.
pub type LeaderCommandResult = Result<Vec<Sid>, String>;
