//! The checklist of the client protocol, row by row, on a real server through real sockets.
//!
//! The row numbers in the comments are those of `tests/COMPATIBILITY.md`. Each test runs against our
//! binary, and with `ZK_TEST_TARGET=apache` against an Apache server, to test the test.

mod handshake;
mod sessions;
mod throttle;
mod envelope;
mod create;
mod writes;
mod stat;
mod reads;
mod multi;
mod keeper;
mod wide_xids;
mod watches;
mod set_watches;
mod audit_log;
mod auth;
mod permissions;
mod private_subtrees;
mod sasl;
mod quota;
mod four_letter;
mod config;
mod apache_data;
mod old_data;
mod tls;
mod io_threads;
mod back_pressure;
