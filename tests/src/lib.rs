//! Support for the tests that span crates: servers as processes, a raw client that sends any bytes,
//! seeded randomness, and the machinery of the differential test and of the fuzz targets.
//!
//! May touch everything of ours and start processes on loopback; nothing of ours may import it.
//!
//! A module uses only those that are declared above it.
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
pub mod manager;
pub mod raw;
pub mod certificates;
pub mod tunnel;
pub mod record;
pub mod four_letter;
pub mod server;
pub mod secured;
pub mod realm;
pub mod fake_server;
pub mod fixture;
pub mod crowd;
pub mod lossy;
pub mod diff;
pub mod drive;
pub mod history;
pub mod ensemble;
pub mod rolling;
pub mod chaos;
pub mod soak;
#[path = "../bench/rust/mod.rs"]
pub mod bench;
pub mod reconfig;
pub mod sim;
pub mod fuzz;
