//! The data directory: the names of its files, its locks, and the small files that say whose it is.

pub mod folders;
pub mod identity;
pub mod provenance;
pub mod extent;
pub mod whole;
pub mod aside;
pub mod layout;
pub mod past;
pub mod moving;
