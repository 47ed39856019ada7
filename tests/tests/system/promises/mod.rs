//! Goal: programs, scripts and files that work with a release keep working.
//!
//! Method: `tests/fixtures/offers/RELEASE` lists the names that a release offered. The current
//! version must offer all of them, and may offer more.

mod offers;

mod libraries;
mod programs;
mod server;
