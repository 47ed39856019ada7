//! Manages the data directory's layout, locks and metadata files.

pub mod paths;
pub mod identity;
pub mod provenance;
pub mod session_keys;
pub mod log_extent;
pub mod completeness;
pub mod set_aside;
pub mod layout;
pub mod past_files;
pub mod relocation;
