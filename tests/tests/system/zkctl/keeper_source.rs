//! Copying from ClickHouse Keeper.
//!
//! Goal: `export`, `cp` and `mv` refuse to copy from Keeper without `--from-keeper`.
//! Method: create `/keeper/api_version` on an ordinary server, so that it looks like Keeper.

use zk_tests::server::{ServerKind, TestServer};

use super::{finish, good, server, spawn};

const REFUSAL: &str = "the source appears to be ClickHouse Keeper";

/// Exports, copies and moves `/table` below the chroot, with the option if the source `is_keeper`.
fn check_commands(server: &TestServer, chroot: &str, is_keeper: bool) {
    let servers = format!("{}{chroot}", server.address());
    let run = |words: &[&str]| {
        let mut ran = finish(spawn(&servers, words));
        if is_keeper {
            assert!(ran.exit == 10 && ran.error.contains(REFUSAL), "{words:?}: {ran:?}");
            ran = finish(spawn(&servers, &[words, &["--from-keeper"]].concat()));
        }
        assert_eq!((ran.exit, ran.error.as_str()), (0, ""), "{words:?}");
        ran.out
    };
    let export = run(&["export", "/table", "--no-acl"]);
    assert_eq!(export, "{\"path\":\"/table\",\"data\":\"rows\"}\n");
    run(&["cp", "--exact", "/table", "/copy"]);
    run(&["mv", "/copy", "/moved"]);
    let moved = format!("{chroot}/moved");
    assert_eq!(good(server, &["get", &moved]).trim_end(), "rows");
    good(server, &["rm", &moved]);
}

#[test]
fn keeper_is_recognized_outside_the_chroot() {
    let server = server(ServerKind::Ours);
    for path in ["/table", "/app/table", "/app/keeper/api_version", "/keeper"] {
        good(&server, &["create", "-p", path, "rows"]);
    }
    check_commands(&server, "", false);
    check_commands(&server, "/app", false);

    good(&server, &["rm", "/app/keeper/api_version"]);
    good(&server, &["create", "/keeper/api_version", "2"]);
    check_commands(&server, "", true);
    check_commands(&server, "/app", true);
}

#[test]
fn copying_to_keeper_is_allowed() {
    let source = server(ServerKind::Ours);
    let keeper = server(ServerKind::Ours);
    good(&source, &["create", "/table"]);
    good(&keeper, &["create", "-p", "/keeper/api_version", "2"]);
    good(&source, &["cp", "/table", "/table", "--to-servers", &keeper.address().to_string()]);
}
