//! Adversarial schedules, scripted on the simulator: one test for each, by its number.
//!
//! The invariants are checked after every step; a script only causes events. Groups: `a` crash points,
//! `b` bugs of others, `c` elections and clocks, `d` broadcast, `e` reconfiguration, `f` peers of other
//! versions, `h` groups, `i` twins, `j` disks. Where a foreign peer is needed, the script plays it.

mod a_crash_points;
mod b_played_peers;
mod b_regressions;
mod c_elections;
mod c_votes;
mod d_broadcast;
mod e_reconfig;
mod f_versions;
mod h_groups;
mod i_twins;
mod j_disks;
