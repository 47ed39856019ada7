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

use std::process::Command;

use zk_tests::ports::free_address;
use zk_tests::program::{self, zkctl_binary};
use zk_tests::{fixture, wait};
use zkclient::Client;

#[test]
fn each_example_runs_twice() {
    let server = fixture::server();
    let servers = server.address().to_string();
    for run in [lock::run, queue::run, config::run] {
        assert_eq!([run(&servers), run(&servers)], [Ok(()), Ok(())]);
    }
    let client = Client::connect_to(&servers).unwrap();
    assert_eq!(client.read("/examples-config/color").unwrap(), b"blue");
    assert_eq!(client.list("/examples/queue").unwrap(), ["claims"], "every job is done");
    assert_eq!(client.stat("/examples/report").unwrap().unwrap().version, 2);
}

#[test]
fn the_election_and_the_registry_survive_an_expiry() {
    let admin = free_address();
    let server = fixture::server_with(|options| {
        options.lines(&["admin.enableServer=true", &format!("admin.serverPort={}", admin.port())])
    });
    let servers = server.address().to_string();
    let observer = Client::connect_to(&servers).unwrap();
    let child_owner = |parent: &str| {
        let name = observer.list(parent).ok()?.pop()?;
        Some(observer.stat(&format!("{parent}/{name}")).unwrap()?.ephemeral_owner)
    };
    let check_recovery = |parent: &str| {
        let session = wait::value("the example's znode", || child_owner(parent));
        program::run(
            Command::new(zkctl_binary())
                .args(["--servers", &servers, "--admin", &admin.to_string()])
                .args(["sessions", "--end", &format!("{session:#x}")]),
        );
        wait::until("a znode of the new session", || {
            child_owner(parent).is_some_and(|owner| owner != session)
        });
    };

    election::run(&servers, "ann", || check_recovery("/examples/election")).unwrap();
    assert_eq!(child_owner("/examples/election"), None);
    registry::run(&servers, "web1:80", || check_recovery("/examples/registry")).unwrap();
    assert_eq!(child_owner("/examples/registry"), None);
}

#[test]
fn the_fragments_in_the_guide_come_from_the_tested_services() {
    let guide = include_str!("../../../../docs/guides/write-a-long-running-service.md");
    let unindented = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    for (fence, source) in [
        ("```cpp\n", include_str!("../../../../docs/examples/cpp/service.cpp")),
        ("```rust\n", include_str!("../../../../docs/examples/tokio/src/main.rs")),
    ] {
        assert!(guide.contains(fence));
        for block in guide.split(fence).skip(1) {
            let (fragment, _) = block.split_once("```").unwrap();
            assert!(unindented(source).contains(&unindented(fragment)), "{fragment}");
        }
    }
}
