//! What `top` and `ui` share: a full screen with keys, tables that fit it, and data that is fetched
//! in the background, so that a server that hangs never blocks the keyboard.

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
