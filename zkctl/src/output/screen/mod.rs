//! Full-screen terminal components for `top` and `ui`.
//!
//! Data is fetched in the background, so that an unresponsive server never blocks keyboard input.

mod keys;
mod line;
mod terminal;
mod poller;
mod sortable_table;
mod server_table;

pub use keys::KeyPress;
pub use line::StyledLine;
pub use poller::ServerPoller;
pub use server_table::{PollResult, ServerTable};
pub use sortable_table::{ColumnSpec, SortableTable};
pub use terminal::{FullScreen, ScreenSize};
