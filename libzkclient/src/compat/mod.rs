//! The drop-in for Apache's C client: `libzookeeper_mt.so.2` and `libzookeeper_st.so.2`.
//!
//! Uses the same handles as the other APIs of this library. Everything that programs can observe is
//! as in Apache's client: names, layouts, the order of callbacks, when outputs are written. Its
//! crashes and hangs are not copied; `libzkclient/dropin/README.md` lists every difference. This module trusts
//! callers' pointers as far as the interface requires; panics never unwind into C.
//!
//! The library with threads and the one without are the same code; `libzkclient/dropin` selects one
//! when it creates a handle.
#![allow(unsafe_code)]
// The callers are C programs, to which `unsafe` means nothing.
#![allow(clippy::not_unsafe_ptr_arg_deref)]

/// Defines exported C functions. After a panic they return the value in brackets.
macro_rules! export {
    ($(
        $(#[$meta:meta])*
        fn $name:ident($($arg:ident: $type:ty),* $(,)?) -> $ret:ty [$fallback:expr] $body:block
    )*) => { $(
        $(#[$meta])*
        // SAFETY: the name is Apache's, and this is the one function of that name in the library.
        #[unsafe(no_mangle)]
        pub extern "C" fn $name($($arg: $type),*) -> $ret {
            let body = std::panic::AssertUnwindSafe(move || $body);
            std::panic::catch_unwind(body).unwrap_or($fallback)
        }
    )* };
}

pub mod abi;
pub mod errors;
mod memory;
pub mod log;
mod paths;
mod multi;
mod completion;
pub mod secure;
pub mod open;
pub mod zoo;
mod request;
pub mod api;
pub mod api_async;
pub mod api_sync;
