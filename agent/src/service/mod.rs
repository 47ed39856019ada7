//! What a daemon owes its host: logs, reports to the service manager, and a bound on its memory.

pub mod journal;
pub mod logging;
pub mod audit;
pub mod systemd;
pub mod memory;
pub mod network_restrictions;
pub mod reload_result;
