//! What a command prints: tables, JSON, data, progress and full screens.

pub mod style;
pub mod wording;
pub mod printer;
pub mod encoding;
pub mod acl_text;
pub mod progress;
pub mod screen;
