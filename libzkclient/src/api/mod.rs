//! The Rust API, which consists of calls, the clients that send them, and higher-level recipes.

pub mod call;
pub mod client;
pub mod calls;
mod blocking;
pub mod multi;
pub mod driver;
mod parents;
pub mod convenience;
pub mod recipes;
pub mod future;
