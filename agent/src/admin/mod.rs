//! What operators see of a running server: the four-letter words, and the admin [`port`].
//!
//! Words and commands have Apache's exact formats, because scripts and exporters parse them. A word is
//! answered by the loop. The admin port runs beside the loop, and asks it through the [`queries`].

pub mod format;
pub mod ensemble;
pub mod directory_id;
pub mod info;
pub mod four_letter;
pub mod view;
pub mod checksums;
pub mod queries;
pub mod health;
pub mod collect;
pub mod http;
pub mod port;

pub use four_letter::{Asked, answer};
pub use info::Info;
