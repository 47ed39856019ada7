//! Goal: programs, scripts and files that follow the previous release's user documentation keep
//! working.
//!
//! Method: `tests/fixtures/offers` lists the names in that documentation. The current version must
//! offer all of them, and may offer more.

mod offers;

mod libraries;
mod programs;
mod server;
