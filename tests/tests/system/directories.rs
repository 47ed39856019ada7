//! The commands on a server's directories: backup, verify, recover, set-aside and move-data.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;

use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::{RawSession, multi_results};
use zk_tests::program::{agent_binary, zkctl_binary};
use zk_tests::record;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_wire::Op;

/// Runs a line of the shell in a server's home, and returns all that it prints.
#[track_caller]
fn sh(server: &TestServer, exit: i32, line: &str) -> String {
    let mut command = Command::new("bash");
    let functions =
        r#"agent() { "$A" "$@" --config zoo.cfg; }; zkctl() { "$Z" "$@" --admin "$PWD/socket"; }"#;
    command.arg("-c").arg(format!("exec 2>&1; set -eo pipefail; umask 022; {functions}; {line}"));
    command.env("A", agent_binary()).env("Z", zkctl_binary()).current_dir(server.home());
    let ran = command.output().unwrap();
    let said = String::from_utf8_lossy(&ran.stdout).into_owned();
    assert_eq!(ran.status.code(), Some(exit), "{line}: {said}");
    said
}

fn used() -> TestServer {
    let mut server = TestServer::start(TestServerOptions::new(ServerKind::Ours));
    server.configure(&format!("agent.adminSocket={}/socket", server.home().display()));
    server.restart();
    RawSession::open(server.address()).create("/kept", 0);
    server
}

fn names(server: &TestServer) -> Vec<String> {
    RawSession::open(server.address()).children("/")
}

#[test]
fn a_new_place_for_the_log_is_refused_until_the_command_has_moved_it() {
    let mut server = used();
    for place in ["first", "second", "data"] {
        let line = format!("dataLogDir={}/{place}", server.home().display());
        server.configure(&line);
        sh(&server, 78, &format!("echo '{line}' >> zoo.cfg; agent move-data"));
        server.kill();
        assert!(sh(&server, 78, "agent").contains("`zk-agent move-data --config FILE`"));
        sh(&server, 1, "agent verify");
        sh(&server, 78, "agent backup --to backups");
        sh(&server, 78, "agent recover");
        sh(&server, 0, "agent move-data; agent move-data; agent verify");
        server.restart();
        assert_eq!(names(&server), ["kept", "zookeeper"]);
    }
    server.kill();
    sh(&server, 0, "agent recover");
    server.restart();
    server.kill();
    assert!(
        sh(&server, 78, "rm data/zk-agent/log-*; agent").contains("recover --config FILE --from")
    );
    assert!(sh(&server, 0, "agent recover --from data").contains("warning"));
    server.restart();
    assert_eq!(names(&server), ["kept", "zookeeper"]);
}

#[test]
fn every_kind_of_backup_is_private_verified_and_restored() {
    let mut server = used();
    sh(&server, 0, "agent backup --to all; agent backup --to - > piped; zkctl backup - > file");
    assert_eq!(sh(&server, 0, "find all -perm /027"), "");
    sh(&server, 0, "head -c -1 file > short; sed s/kept/kepT/ file > flipped; : > empty");
    for bad in ["short", "flipped", "empty", "zoo.cfg"] {
        sh(&server, 1, &format!("agent verify {bad}"));
        // It does not reach the server, so it does not delay the next restore.
        sh(&server, 1, &format!("zkctl restore --yes {bad}"));
    }
    for backup in ["all/zk-*", "piped", "- < file"] {
        RawSession::open(server.address()).create("/later", 0);
        sh(&server, 0, &format!("agent verify {backup}; zkctl restore --yes {backup}"));
        assert!(
            sh(&server, 1, "zkctl restore --yes file").contains("admin.rateLimiterIntervalInMS")
        );
        RawSession::open(server.address()).create("/later", 0);
        server.kill();
        sh(&server, 78, "agent recover --from flipped");
        sh(&server, 0, &format!("agent recover --from {backup}"));
        server.restart();
        assert_eq!(names(&server), ["kept", "zookeeper"]);
    }
}

#[test]
fn a_recovery_ends_sessions_raises_the_epoch_and_keeps_the_old_files() {
    let mut server = used();
    RawSession::open(server.address()).create("/lock", 1);
    let plan = sh(&server, 0, "agent recover --dry-run --json");
    assert!(
        plan.ends_with("\"znodes\":1,\"epoch\":0,\"new_epoch\":1000,\"aside\":null}\n"),
        "{plan}"
    );
    sh(&server, 78, "agent recover");
    sh(&server, 78, "agent set-aside");
    server.kill();
    assert!(sh(&server, 0, "agent recover --if-empty --from none").contains("stays"));
    sh(&server, 0, "touch data/zk-agent/spare-0000000000000009");
    sh(&server, 0, "agent set-aside; agent verify data/zk-agent/aside-*");
    assert_eq!(sh(&server, 0, "find data -name 'spare-*'"), "");
    sh(&server, 78, "agent recover");
    sh(&server, 0, "agent recover --if-empty --epoch 7 --from data/zk-agent/aside-*");
    sh(&server, 0, "agent recover --epoch 7");
    server.restart();
    assert_eq!(names(&server), ["kept", "zookeeper"]);
    let mut conn = RawSession::open(server.address());
    conn.create("/new", 0);
    assert_eq!(conn.stat("/new").czxid >> 32, 7);
    server.kill();
    sh(&server, 78, "agent recover --epoch 7");
}

/// Method: the test creates a sparse snapshot file whose size is half of the free space.
#[test]
fn setting_data_aside_warns_if_the_same_amount_would_not_fit_again() {
    let mut server = used();
    server.kill();
    let half = "$(($(df --output=avail -k . | tail -1) / 2))K";
    sh(&server, 0, &format!("truncate -s {half} data/zk-agent/snapshot-00000000000000ff"));
    let output = sh(&server, 0, "agent set-aside");
    assert!(output.contains("warning: with the old files set aside, dataDir has"), "{output}");
}

#[test]
fn a_backup_needs_no_secret() {
    let server = used();
    sh(&server, 0, "echo secureClientPort=1 >> zoo.cfg; agent backup --to all; agent verify");
}

/// Goal: a quiet leader and a member without a quorum give backups, and one of them restores the ensemble.
#[test]
fn an_ensemble_is_saved_without_writes_and_without_a_quorum() {
    let mut ensemble = TestEnsemble::start(
        &[(ServerKind::Ours, "participant"); 3],
        &["initLimit=10", "syncLimit=5"],
    );
    let old = ensemble.wait_serving(3);
    let mut conn = RawSession::open(ensemble.address((old + 1) % 3));
    let reply =
        conn.ok(Op::MULTI, &record::multi(&[(Op::CREATE2, record::create("/kept", b"", 0))]));
    assert_eq!(multi_results(&reply), [(Op::CREATE2.0, 0)]);
    conn.ok(Op::CLOSE_SESSION, &[]);
    ensemble.servers[old].kill();
    let leader = ensemble.wait_serving(2);
    assert!(sh(&ensemble.servers[leader], 0, "agent backup --to all").contains("znodes=5"));
    ensemble.servers.iter_mut().for_each(TestServer::kill);
    let server = &mut ensemble.servers[leader];
    server.configure(&format!("agent.adminSocket={}/socket", server.home().display()));
    server.respawn();
    zk_tests::wait::until("its socket", || server.home().join("socket").exists());
    assert!(sh(server, 12, "zkctl backup file").contains("zk-agent backup"));
    sh(server, 12, "zkctl backup - > piped");
    sh(server, 0, "test ! -e file; test ! -s piped; agent backup --to all");
    server.kill();
    let plan = sh(server, 0, "agent recover --dry-run --from all");
    assert!(plan.contains(" znodes=1 "), "{plan}");
    assert!(plan.contains(" all_znodes=5\n"), "{plan}");
    for (at, server) in ensemble.servers.iter_mut().enumerate() {
        sh(server, 0, if at == leader { "agent recover --from all" } else { "agent set-aside" });
        server.respawn();
    }
    ensemble.wait_serving(3);
    for server in &ensemble.servers {
        assert_eq!(names(server), ["kept", "zookeeper"]);
        sh(server, 0, "agent verify");
    }
}

/// Returns a port that relays a backup's three queries to `server`, and reports a full disk.
fn report_full_disk(server: SocketAddr) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for client in listener.incoming().take(3) {
            let mut client = client.unwrap();
            let mut word = [0; 4];
            client.read_exact(&mut word).unwrap();
            let mut upstream = TcpStream::connect(server).unwrap();
            upstream.write_all(&word).unwrap();
            let mut response = std::io::read_to_string(upstream).unwrap();
            if &word == b"srvr" {
                response.push_str("Disk: full\n");
            }
            client.write_all(response.as_bytes()).unwrap();
        }
    });
    port
}

/// Goal: a member with a full disk may lag behind, so its backup must not replace a complete one.
#[test]
fn the_backup_of_an_unhealthy_member_removes_no_older_backup() {
    let mut ensemble = TestEnsemble::start(
        &[(ServerKind::Ours, "participant"); 3],
        &["initLimit=10", "syncLimit=5"],
    );
    let leader = ensemble.wait_serving(3);
    let server = &ensemble.servers[leader];
    sh(server, 0, "agent backup --to all");
    RawSession::open(server.address()).create("/later", 0);

    let port = server.address().port();
    let relay = report_full_disk(server.address());
    sh(server, 0, &format!(r"sed -E 's/([=:;]){port}$/\1{relay}/' zoo.cfg > relayed.cfg"));
    let output = sh(server, 0, r#""$A" backup --to all --keep 1 --config relayed.cfg"#);
    assert!(output.contains("is unhealthy (its disk is full)"), "{output}");
    assert_eq!(sh(server, 0, "ls -d all/zk-*").lines().count(), 2, "{output}");
}

#[test]
fn a_removed_directory_is_not_reported_as_a_full_disk() {
    let (server, admin, _) = crate::admin::http::standalone(&[]);
    sh(&server, 0, "mv data/zk-agent removed");
    let readiness = || admin.get("/health/ready?verbose").text();
    zk_tests::wait::until("writes are refused", || readiness().contains("[-]disk failed"));
    let health = sh(&server, 0, &format!("! \"$Z\" -s {} health", server.address()));
    for report in [readiness(), health, server.output()] {
        assert!(report.contains("the log directory was removed"), "{report}");
        assert!(!report.contains("is full") && !report.contains("disk: no room"), "{report}");
    }

    sh(&server, 0, "mkdir data/zk-agent");
    zk_tests::wait::until("writes resume", || !readiness().contains("[-]disk failed"));
    RawSession::open(server.address()).create("/later", 0);
}
