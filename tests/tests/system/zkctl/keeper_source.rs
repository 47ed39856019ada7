//! Copying from ClickHouse Keeper.
//!
//! Goal: `export`, `cp` and `mv` warn once if their source is Keeper, and still do their work.
//! Method: create `/keeper/api_version` on an ordinary server, so that it looks like Keeper.

use zk_tests::server::{ServerKind, TestServer};

use super::{finish, good, server, spawn};

const WARNING: &str = "the source appears to be ClickHouse Keeper";

/// Exports, copies and moves `/table` below the chroot, and checks each command's warnings.
fn check_commands(server: &TestServer, chroot: &str, warnings: usize) {
    let servers = format!("{}{chroot}", server.address());
    let run = |words: &[&str]| {
        let ran = finish(spawn(&servers, words));
        assert_eq!(ran.exit, 0, "{words:?}: {ran:?}");
        assert_eq!(ran.error.lines().count(), warnings, "{words:?}: {ran:?}");
        assert_eq!(ran.error.matches(WARNING).count(), warnings, "{words:?}: {ran:?}");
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
    check_commands(&server, "", 0);
    check_commands(&server, "/app", 0);

    good(&server, &["rm", "/app/keeper/api_version"]);
    good(&server, &["create", "/keeper/api_version", "2"]);
    check_commands(&server, "", 1);
    check_commands(&server, "/app", 1);
}

#[test]
fn copying_to_keeper_gives_no_warning() {
    let source = server(ServerKind::Ours);
    let keeper = server(ServerKind::Ours);
    good(&source, &["create", "/table"]);
    good(&keeper, &["create", "-p", "/keeper/api_version", "2"]);
    good(&source, &["cp", "/table", "/table", "--to-servers", &keeper.address().to_string()]);
}
