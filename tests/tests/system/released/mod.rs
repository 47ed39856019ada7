//! Goal: today's programs open all that a release stored.
//!
//! Method: they run on copies of `tests/fixtures/released`, and their answers are compared with
//! those that the release gave. Each release has a module.

mod unpacked;
mod znodes;
mod recorded;
mod checks;
mod handover;

mod of_2b9fb30;
mod of_36ea124;
mod of_3b97b3e1;
mod of_4d54ebb4;
mod of_6a5aeec;
mod of_c53ffd14;
mod of_ea414aaa;
