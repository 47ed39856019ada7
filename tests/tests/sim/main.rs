//! Tests that start no server: the simulator, models of the core, fuzz targets on their corpus, and
//! the project's rules.

mod client_replica;
mod compatibility;
mod core_determinism;
mod core_limits;
mod core_model;
mod core_restart;
mod core_slices;
mod diagnosis;
mod fuzz_smoke;
mod history;
mod conventions;
mod past_states;
mod recipes;
mod schedules;
mod seeds;
mod shell_scripts;
