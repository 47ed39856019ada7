//! Records the server's metrics and formats them for monitoring systems.

pub mod meters;
pub mod table;
pub mod readings;
pub mod exposition;
pub mod window;
pub mod tls;
pub mod zookeeper;
pub mod native;
