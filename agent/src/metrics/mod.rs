//! Metrics: what the loop measures, and the formats in which operators get it.

pub mod meters;
pub mod table;
pub mod readings;
pub mod exposition;
pub mod window;
pub mod tls;
pub mod apache;
pub mod own;
