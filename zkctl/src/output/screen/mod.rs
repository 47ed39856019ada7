//! Full-screen terminal components for `top` and `ui`.
//!
//! Data is fetched in the background, so that an unresponsive server never blocks keyboard input.

mod keys;
mod line;
mod terminal;
mod poller;
mod grid;
mod board;

pub use board::{Board, Found};
pub use grid::{Column, Grid};
pub use keys::Key;
pub use line::Line;
pub use poller::Poller;
pub use terminal::{Screen, Size};
