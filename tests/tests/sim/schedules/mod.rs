//! Adversarial schedules, scripted on the simulator: one test for each, by its number.
//!
//! The invariants are checked after every step; a script only causes events. Groups: `a` crash points,
//! `b` bugs of others, `c` elections and clocks, `d` broadcast, `e` reconfiguration, `f` peers of other
//! versions, `h` groups, `i` twins, `j` disks, `k` held clients. Where a foreign peer is needed, the
//! script plays it.

mod crash_points;
mod scripted_peers;
mod regressions;
mod elections;
mod votes;
mod broadcast;
mod reconfiguration;
mod versions;
mod groups;
mod duplicate_ids;
mod disks;
mod holds;
mod scenarios;
mod membership;
