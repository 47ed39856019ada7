//! Operations on znodes and subtrees that several commands share.

pub mod pipeline;
pub mod walk;
pub mod znode;
pub mod create_mode;
pub mod listing;
pub mod private_subtrees;
pub mod sequence_counters;
pub mod keeper_source;
pub mod subtree;
pub mod interim_acl;
pub mod restricted_parents;
pub mod writer;
pub mod exposure;
pub mod deletion;
pub mod compare;
pub mod copy;
pub mod locked_command;
