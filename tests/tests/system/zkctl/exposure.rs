//! No command that writes a subtree opens what a private subtree protects.

use zk_tests::program::{agent_binary, run};
use zk_tests::reconfig::SUPER_DIGEST;

use super::history::on_files;
use super::ssh_hosts::has;
use super::*;

const PRIVATE: &str = "--acl ip:127.0.0.1:cdrwa";
const OPEN_COPY: &str = "comes from a private subtree, and would be open to other applications";
const OPENED: &str = "would open it to other applications";

/// Starts a server with the private subtrees `/orders` and `/vault`, and one inside the open `/app`.
fn start(has_private_subtrees: bool) -> TestServer {
    let setting = format!("agent.privateSubtrees={has_private_subtrees}");
    let options = TestServerOptions::new(ServerKind::Ours).line(&setting).line(SUPER_DIGEST);
    let server = TestServer::start(options);
    for line in [
        &format!("create /orders {PRIVATE}"),
        "create -p /orders/db/password secret",
        &format!("create /vault {PRIVATE}"),
        "create -p /vault/app/keys",
        "create /app",
        &format!("create /app/keys {PRIVATE}"),
        "create /app/keys/db secret",
        "create -p /public/keys",
    ] {
        succeeds(&server, line);
    }
    server
}

fn as_administrator(server: &TestServer, line: &str) -> Ran {
    let words = ["--auth", "digest:super:test"].into_iter().chain(line.split_whitespace());
    zkctl(server.address(), &Vec::from_iter(words))
}

fn succeeds(server: &TestServer, line: &str) -> String {
    let ran = as_administrator(server, line);
    assert_eq!(ran.exit, 0, "{line}: {ran:?}");
    ran.out
}

/// Checks that each command is refused for this reason, and changes nothing on the `servers`. The
/// commands run on the first of them.
fn are_refused(servers: &[&TestServer], reason: &str, lines: &[&str]) {
    let trees = || Vec::from_iter(servers.iter().map(|server| succeeds(server, "export /")));
    let before = trees();
    for line in lines {
        let ran = as_administrator(servers[0], line);
        assert!(ran.exit != 0 && ran.error.contains(reason), "{line}: {ran:?}");
    }
    assert_eq!(trees(), before);
}

fn save(server: &TestServer, name: &str, export: &str) -> String {
    let file = server.home().join(name);
    std::fs::write(&file, export).unwrap();
    file.display().to_string()
}

#[test]
fn no_copy_takes_open_znodes_out_of_a_private_subtree() {
    let private = start(true);
    let exported = succeeds(&private, "export /orders/db");
    let db = save(&private, "db", &exported);
    let orphan = save(&private, "orphan", &exported.replace("/orders", "/gone"));
    let app = save(&private, "app", &succeeds(&private, "export /app"));
    let chroot = format!("{}/orders", private.address());
    let rootless = save(&private, "rootless", &finish(spawn(&chroot, &["export", "/db"])).out);
    are_refused(
        &[&private],
        OPEN_COPY,
        &[
            "cp /orders/db /copy",
            "mv /orders/db /copy/db",
            "cp /orders /public --skip",
            "cp /app /public --skip",
            "cp /orders / --overwrite",
            &format!("import {db} --to /copy"),
            &format!("import {app} --to /public --skip"),
            &format!("import {orphan}"),
            &format!("import {rootless}"),
        ],
    );
    let to_root = private.address().to_string();
    has(
        &finish(spawn(&chroot, &["cp", "/db", "/copy", "--to-servers", &to_root])).error,
        OPEN_COPY,
    );

    let joined = save(&private, "joined", &(exported + &succeeds(&private, "export /vault/app")));
    for line in [
        &format!("import {joined} --overwrite"),
        "cp /orders /whole",
        "cp /orders/db /vault/new/db",
        "cp /app /vault/app --skip",
        "cp /orders/db /open --no-acl",
        &format!("import {orphan} --to /vault/imported"),
        &format!("import {db} --skip"),
        &format!("import {app} --overwrite"),
        &format!("import {app} --to /new --skip"),
    ] {
        succeeds(&private, line);
    }
}

#[test]
fn private_data_reaches_a_server_without_private_subtrees_only_with_its_own_acls() {
    let [private, plain] = [true, false].map(start);
    let to_plain = format!("--to-servers {}", plain.address());
    let orders = save(&private, "orders", &succeeds(&private, "export /orders"));
    let reason = "does not use agent.privateSubtrees";
    let copies =
        [format!("cp /orders /copy {to_plain}"), format!("cp /orders/db /vault/db {to_plain}")];
    are_refused(&[&private, &plain], reason, &[&copies[0], &copies[1]]);
    are_refused(&[&plain], reason, &[&format!("import {orders} --to /copy")]);

    succeeds(&private, "acl set -R /orders ip:127.0.0.1:cdrwa");
    succeeds(&private, &copies[0]);
}

#[test]
fn data_that_was_open_is_copied_anywhere() {
    let [private, plain] = [true, false].map(start);
    let exported = succeeds(&plain, "export /orders/db");
    assert!(!exported.contains(r#""anyone""#), "{exported}");
    let orphan = save(&plain, "orphan", &exported.replace("/orders", "/gone"));
    for server in [&private, &plain] {
        succeeds(server, &format!("import {orphan}"));
    }
    succeeds(&plain, "cp /orders/db /copy");
    succeeds(&plain, "cp /public /orders --overwrite");
}

#[test]
fn overwriting_opens_neither_a_private_subtree_nor_the_root() {
    let [private, plain] = [true, false].map(start);
    succeeds(&private, "acl set / world:anyone:r");
    let public = save(&plain, "public", &succeeds(&plain, "export /public"));
    let root = save(&plain, "root", &succeeds(&plain, "export /"));
    are_refused(
        &[&private],
        OPENED,
        &[
            "cp /public /orders --overwrite",
            "mv /public /app --overwrite",
            &format!("import {public} --to /orders --overwrite"),
            &format!("import {root} --overwrite"),
        ],
    );
    let from_plain = format!("cp /public /orders --overwrite --to-servers {}", private.address());
    are_refused(&[&plain, &private], OPENED, &[&from_plain]);

    succeeds(&private, &format!("import {public} --to /orders --overwrite --no-acl"));
    succeeds(&private, &format!("create /orders/inner {PRIVATE}"));
    succeeds(&private, "cp /public /orders/inner --overwrite");
    assert!(!succeeds(&private, "acl get /orders").contains("anyone"));
}

#[test]
fn undelete_opens_no_private_subtree() {
    let server = start(true);
    let undelete = |options: &str| on_files(&server, &format!("undelete --yes {options}"));
    succeeds(&server, "rm -R /orders/db");
    succeeds(&server, "acl set /orders world:anyone:cdrwa");
    has(&undelete("/orders/db").error, OPEN_COPY);
    succeeds(&server, "acl set /orders ip:127.0.0.1:cdrwa");
    assert_eq!(undelete("/orders/db").exit, 0);
    assert_eq!(succeeds(&server, "get /orders/db/password").trim(), "secret");

    succeeds(&server, "rm /public/keys");
    succeeds(&server, "acl set /public ip:127.0.0.1:cdrwa");
    has(&undelete("/public --overwrite").error, OPENED);
    assert_eq!(undelete("/public/keys --overwrite").exit, 0);
}

#[test]
fn an_export_from_a_backup_equals_one_from_the_server() {
    let server = start(true);
    let backup = server.home().join("backup");
    let agent = |command: &str| {
        let mut agent = std::process::Command::new(agent_binary());
        agent.arg(command).arg("--config").arg(server.home().join("zoo.cfg"));
        agent
    };
    run(agent("backup").arg("--to").arg(&backup));
    for path in ["/orders/db", "/app"] {
        let stored = run(agent("snapshot").args(["--export", "--path", path]).arg(&backup));
        assert!(stored.contains(r#""anyone":"""#), "{stored}");
        assert_eq!(stored.trim(), succeeds(&server, &format!("export {path}")).trim());
    }
}
