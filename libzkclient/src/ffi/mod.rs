//! The C API: the `zkc_*` functions.
//!
//! Callers pass integers, which are checked, never Rust enums. Every pointer is checked for NULL. A
//! panic is caught and becomes `ZKC_SYSTEM_ERROR`. A client handle is a number cast to a pointer:
//! it is looked up, never dereferenced, so that a closed handle is an error and not a crash.
//! `include/zkclient.h` is generated from this module.
#![allow(unsafe_code)]
// The header states the requirements on pointers once for all functions.
#![allow(clippy::missing_safety_doc)]

pub mod codes;
pub mod failure;
mod border;
pub mod types;
pub mod result;
mod registry;
pub mod call;
pub mod client;
pub mod data;
pub mod several;
pub mod watch;
pub mod lock;
pub mod logs;
