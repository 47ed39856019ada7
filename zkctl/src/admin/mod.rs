//! The commands that use a server's admin port: `top paths|clients|slow`, `log-level`,
//! `health --admin`, `debug bundle`, `backup` and `restore`.
//!
//! They need no session, so they work without a quorum. Text from a server is printed without
//! control characters.

mod address;
mod http;
mod client;
mod ensemble;
mod checks;
mod views;
mod level;
mod tar;
mod collect;
mod bundle;
mod checked;
mod backup;

pub use backup::{Backup, Restore, backup, restore};
pub use bundle::{DebugCommand, debug};
pub use checks::{health, wait};
pub use client::Client;
pub use ensemble::{Report, local_report};
pub use level::{LogLevel, log_level};
pub use views::View;
