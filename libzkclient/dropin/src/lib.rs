//! Builds `zkclient::compat`, the replacement for ZooKeeper's C client, as a static library.
//!
//! `cargo xtask dropin` links it with `shim.c` and `jute.c` to produce `libzookeeper_mt.so.2` and
//! `libzookeeper_st.so.2`.

pub use zkclient::compat;
