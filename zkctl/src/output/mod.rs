//! Output formatting for tables, JSON, znode data, progress bars and full-screen views.

pub mod style;
pub mod printer;
pub mod encoding;
pub mod acl_text;
pub mod progress;
pub mod screen;
