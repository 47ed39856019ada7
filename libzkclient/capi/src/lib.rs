//! Builds `zkclient::ffi` as a static library, from which `cargo xtask capi` links the C library.
#![forbid(unsafe_code)]

pub use zkclient::ffi;
