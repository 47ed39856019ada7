//! The examples of the Rust library.
//!
//! Goal: each of `docs/examples/rust` works, also a second time, and leaves behind what it should.
//! Method: they are compiled as modules of this test, so that no second build is needed.
#![allow(dead_code, reason = "the test calls `run` of each example, not its `main`")]

#[path = "../../../../docs/examples/rust/config.rs"]
mod config;
#[path = "../../../../docs/examples/rust/election.rs"]
mod election;
#[path = "../../../../docs/examples/rust/lock.rs"]
mod lock;
#[path = "../../../../docs/examples/rust/queue.rs"]
mod queue;
#[path = "../../../../docs/examples/rust/registry.rs"]
mod registry;

use zk_tests::fixture;
use zkclient::Client;

#[test]
fn each_example_runs_twice() {
    let server = fixture::server();
    let servers = server.address().to_string();
    for run in [lock::run, queue::run, election::run, config::run, registry::run] {
        assert_eq!([run(&servers), run(&servers)], [Ok(()), Ok(())]);
    }
    let client = Client::connect_to(&servers).unwrap();
    assert_eq!(client.read("/examples-config/color").unwrap(), b"blue");
    assert_eq!(client.list("/examples/queue").unwrap(), ["claims"], "every job is done");
    let services = client.stat("/examples-services").unwrap().unwrap();
    assert_eq!((services.cversion, services.num_children), (4, 0), "two came and went");
    // The folders of the lock and of the election may have been deleted as empty containers.
    assert!(client.stat("/examples").unwrap().unwrap().cversion >= 3);
}
