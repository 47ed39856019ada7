//! Goal: programs, scripts and files that work with a release go on working.
//!
//! Method: `tests/fixtures/offers/RELEASE` lists the names that a release offered. Each must be
//! among today's; more may be there.

mod offers;

mod libraries;
mod programs;
mod server;
