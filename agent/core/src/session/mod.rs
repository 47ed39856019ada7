//! Sessions, their timeouts, and the identities and permissions of clients.

pub mod ids;
pub mod table;
pub mod local;
pub mod x500;
pub mod auth;

pub use local::LocalSessionTable;
pub use table::SessionTable;
