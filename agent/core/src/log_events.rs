//! The names of the core's log events that have a message ID in the journal.
//!
//! A log line begins with its constant. The shell's table of IDs uses the same constant, so a
//! reworded event keeps its ID.

pub const SNAPSHOT_TAKEN: &str = "snapshot: taken";
pub const LOG_FULL: &str = "the log has no room";
pub const LOG_HAS_SPACE: &str = "the log has room again";
pub const DIGEST_MISMATCH: &str = "ensemble: digest_mismatch";
pub const HISTORY_DIVERGED: &str = "history: diverged";
pub const QUORUM_WAS_EMPTY: &str = "history: quorum_was_empty";
pub const REPAIR_BEGUN: &str = "repair: begun";
pub const LOOKING: &str = "ensemble: looking for a leader";
pub const WAITING_FOR_VOTERS: &str = "ensemble: waiting";
pub const ELECTED: &str = "ensemble: elected";
pub const LEADING: &str = "ensemble: leading";
pub const FOLLOWING: &str = "ensemble: following";
pub const HANDING_OVER: &str = "ensemble: handing over";
pub const READ_ONLY: &str = "ensemble: read-only zxid";
pub const CONFIGURATION_IN_FORCE: &str = "ensemble: configuration_in_force";
pub const SESSION_EXPIRED: &str = "session: expired";
pub const SOFT_QUOTA: &str = "quota: a soft limit";
pub const WRITE_REFUSED: &str = "ensemble: write_refused";
pub const CLIENTS_HELD: &str = "clients: held";
pub const CLIENTS_RELEASED: &str = "clients: released";
pub const ADOPTED: &str = "start: adopted";
pub const NOT_ADOPTED: &str = "start: not_adopted";
