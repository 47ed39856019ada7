//! A minimal, blocking HTTP/1.1 implementation with bounded memory use.
//!
//! Each connection runs on its own thread. Routing and authorization are left to the `port` module.
//! Parsing is strict: if the length of a request is ambiguous, the request is rejected and its
//! connection is closed.

pub mod response;
pub mod request;
pub mod connection;
pub mod body;

pub use connection::HttpConnection;
pub use request::HttpRequest;
pub use response::HttpResponse;
