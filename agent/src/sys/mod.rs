//! Provides safe wrappers for system calls that `std` lacks.
//!
//! This is the only module in the crate that uses `unsafe`. The wrappers contain no server logic.

pub mod file;
pub mod mmap;
pub mod clock;
pub mod date;
pub mod limits;
pub mod process;
pub mod heap;
pub mod signal;
pub mod listen_fds;
pub mod pass_fds;
pub mod socket_memory;
pub mod socket_owner;
