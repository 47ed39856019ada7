//! What operators see of a running server: the four-letter words, and the admin [`port`].
//!
//! Words and commands have Apache's exact formats, because scripts and exporters parse them. A word is
//! answered by the loop. The admin port runs beside the loop, and asks it through the [`desk`].

pub mod json;
pub mod exposition;
pub mod format;
pub mod ensemble;
pub mod environment;
pub mod secured;
pub mod baseline;
pub mod facts;
pub mod metrics;
pub mod four_letter;
pub mod view;
pub mod desk;
pub mod health;
pub mod figures;
pub mod window;
pub mod apache_metrics;
pub mod own_metrics;
pub mod http;
pub mod port;

pub use facts::Facts;
pub use four_letter::{Asked, answer};
