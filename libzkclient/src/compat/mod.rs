//! Implements `libzookeeper_mt.so.2` and `libzookeeper_st.so.2`, the drop-in replacements for
//! ZooKeeper's C client.
//!
//! This module is built on the same runtime as the library's other APIs. Its observable behavior
//! matches ZooKeeper's client, including names, struct layouts, callback order and when outputs are
//! written. It does not reproduce that client's crashes and hangs. `libzkclient/dropin/README.md`
//! lists every difference.
//!
//! Pointers from the application are trusted to meet the requirements in the header. Panics never
//! unwind into C.
//!
//! The multithreaded and single-threaded libraries share this code. The shim in
//! `libzkclient/dropin` selects the mode when it creates a handle.
#![allow(unsafe_code)]
// These functions are only called from C, where marking them as unsafe would have no effect.
#![allow(clippy::not_unsafe_ptr_arg_deref)]

/// Defines exported C functions. If a function panics, it returns the fallback value that is given
/// in square brackets after its return type.
macro_rules! export {
    ($(
        $(#[$meta:meta])*
        fn $name:ident($($arg:ident: $type:ty),* $(,)?) -> $ret:ty [$fallback:expr] $body:block
    )*) => { $(
        $(#[$meta])*
        // SAFETY: each name belongs to the drop-in's C interface, and the library defines it only
        // once.
        #[unsafe(no_mangle)]
        pub extern "C" fn $name($($arg: $type),*) -> $ret {
            let body = std::panic::AssertUnwindSafe(move || $body);
            std::panic::catch_unwind(body).unwrap_or($fallback)
        }
    )* };
}

mod abi;
mod errors;
mod memory;
mod log;
mod paths;
mod multi;
mod completion;
mod secure;
mod open;
mod engine;
mod zoo;
mod request;
mod api;
mod api_async;
mod api_sync;
