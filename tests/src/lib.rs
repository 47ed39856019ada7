//! Support code for tests that span several crates.
//!
//! This crate provides server processes, a raw protocol client, the simulator, the differential
//! test and the fuzz targets. It may depend on any crate in the workspace, but no product crate may
//! depend on it. Each module uses only the modules declared before it.
#![forbid(unsafe_code)]

pub mod rng;
#[path = "../../agent/src/search_size.rs"]
pub mod search_size;
pub mod scratch;
pub mod tools;
pub mod wait;
pub mod ports;
pub mod process;
pub mod program;
pub mod service_manager;
pub mod raw;
pub mod certificates;
pub mod tunnel;
pub mod record;
pub mod zookeeper_snapshot;
pub mod four_letter;
pub mod server;
pub mod credentials;
pub mod realm;
pub mod fake_server;
pub mod fixture;
pub mod keeper;
pub mod crowd;
pub mod lossy;
pub mod gate;
pub mod recipe_search;
pub mod diff;
pub mod drive;
pub mod history;
pub mod ensemble;
pub mod rolling;
pub mod passwords;
pub mod chaos;
pub mod soak;
#[path = "../bench/rust/mod.rs"]
pub mod bench;
pub mod reconfig;
pub mod sim;
pub mod fuzz;
