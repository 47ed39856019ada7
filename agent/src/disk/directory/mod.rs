//! Manages the data directory's layout, locks and metadata files.

pub mod paths;
pub mod identity;
pub mod provenance;
pub mod extent;
pub mod completeness;
pub mod aside;
pub mod layout;
pub mod past;
pub mod moving;
