//! Full-screen terminal components for `top` and `ui`.
//!
//! Data is fetched in the background, so that an unresponsive server never blocks keyboard input.

mod keys;
mod line;
mod terminal;
mod poller;
mod sortable_table;
mod server_table;

pub use keys::Key;
pub use line::Line;
pub use poller::Poller;
pub use server_table::{Board, Found};
pub use sortable_table::{Column, Grid};
pub use terminal::{Screen, Size};
