//! System calls that `std` lacks: the only module of this crate with `unsafe`.
//!
//! Each file wraps one thing in functions that are safe to call; nothing in here knows what it is
//! used for.

pub mod file;
pub mod map;
pub mod clock;
pub mod date;
pub mod heap;
pub mod limits;
pub mod process;
pub mod signal;
pub mod listen_fds;
pub mod pass_fds;
pub mod socket_memory;
pub mod socket_owner;
