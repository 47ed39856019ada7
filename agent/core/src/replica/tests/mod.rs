//! Scripted tests of the whole replica. Randomized tests use the simulator in `tests/`.

mod standalone;
mod extra_client;
mod testbed;
mod auth;
mod bad_peers;
mod catch_up;
mod certificates;
mod ensemble_id;
mod failed_creates;
mod failover;
mod linearizable_reads;
mod local;
mod lost_members;
mod memory;
mod queues;
mod quota;
mod read_only;
mod reconfig;
mod returning;
mod rollover;
mod session_timeouts;
mod stalled_disks;
mod swapped_addresses;
mod syncs;
mod throttle;
mod write_window;
