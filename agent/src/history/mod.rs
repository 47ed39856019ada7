//! Reads past changes from a server's files, to show who changed a znode and what it contained
//! before.
//!
//! This module never locks or modifies a file, so it can be used while the server is running. It
//! does not check ACLs, so callers must restrict access to users who may read all data.

pub mod moment;
pub mod segments;
pub mod error;
pub mod changes;
pub mod reader;
pub mod list;
pub mod deletions;
pub mod state;

pub use error::HistoryError;
pub use moment::HistoryMoment;
pub use reader::{HistoryReader, HistorySearch};
