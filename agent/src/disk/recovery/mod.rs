//! Rebuilds the server's state from files at startup, after a log truncation, and during a restore.

pub mod rewrite;
pub mod loader_adapter;
pub mod lost_files;
pub mod recover;
pub mod salvage;
pub mod restore;
pub mod restored_access;
pub mod load;
pub mod preload;
