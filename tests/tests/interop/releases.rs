//! Tests zk-agent together with the ZooKeeper releases that are in common use.

use std::process::Command;

use zk_tests::ensemble::{TestEnsemble, TestMember, compare};
use zk_tests::fixture::{RawSession, multi_results};
use zk_tests::program::{agent_binary, zkctl_binary};
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::ZooKeeperRelease;
use zk_tests::{record, wait};
use zk_wire::{Acl, Code, Op, perms};

const LINES: [&str; 6] = [
    "initLimit=20",
    "syncLimit=10",
    "reconfigEnabled=true",
    "znode.container.checkIntervalMs=100",
    // ZooKeeper's documented example, for super:test.
    "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
    "commitLogCount=1000",
];

/// Every write that may be part of a multi, below `top`.
fn writes(top: &str) -> Vec<(Op, Vec<u8>)> {
    let at = |name: &str| format!("{top}/{name}");
    let mut all = vec![(Op::CREATE, record::create(top, b"", 0))];
    for op in [Op::CREATE, Op::CREATE2] {
        all.extend(
            (0..4)
                .map(|flags| (op, record::create(&at(&format!("{}-{flags}", op.0)), b"x", flags))),
        );
    }
    all.extend([
        (Op::CREATE_TTL, record::create_ttl(&at("ttl"), 5, 3_600_000)),
        (Op::CREATE_TTL, record::create_ttl(&at("ttl-"), 6, 3_600_000)),
        (Op::CREATE_TTL, record::create_ttl(&at("brief"), 5, 1)),
        (Op::CREATE_CONTAINER, record::create(&at("kept"), b"", 4)),
        (Op::CREATE_CONTAINER, record::create(&at("emptied"), b"", 4)),
        (Op::CREATE, record::create_acl(&at("emptied/a"), None, &Acl::open(), 0)),
        (Op::DELETE, record::path_int(&at("emptied/a"), 0)),
        (Op::SET_DATA, record::set_data(top, Some(b"set"), 0)),
    ]);
    all
}

/// Writes every kind of transaction except a reconfig. The session stays open.
fn write_all(conn: &mut RawSession, top: &str) {
    let [alone, multi, failed] = ["alone", "multi", "failed"].map(|name| format!("/{top}-{name}"));
    writes(&alone).iter().for_each(|(op, record)| drop(conn.ok(*op, record)));
    conn.ok(Op::SET_ACL, &record::set_acl(&alone, &[Acl::new(perms::ALL, "ip", "127.0.0.1")], 0));
    assert_eq!(conn.code(Op::DELETE, &record::path_int("/none", -1)), Code::NO_NODE);
    for (top, version, code) in [(&multi, 1, Code::OK), (&failed, 7, Code::BAD_VERSION)] {
        let mut parts = writes(top);
        parts.push((Op::CHECK, record::path_int(top, version)));
        let reply = conn.call(Op::MULTI, &record::multi(&parts));
        assert_eq!(multi_results(&reply.record).last().unwrap().1, code.0);
    }
    for top in [alone, multi] {
        wait::until("the leader's own deletes", || {
            !conn.children(&top).iter().any(|name| name == "brief" || name == "emptied")
        });
    }
}

/// Goal: a member of this release applies every transaction of our leader, and has the same tree.
/// Method: the transactions reach it as proposals, from its own log after a restart, and by a DIFF.
fn follows(release: ZooKeeperRelease) {
    let kinds = [ServerKind::Apache(release), ServerKind::Ours, ServerKind::Ours]
        .map(|kind| (kind, "participant"));
    let members: Vec<_> =
        TestMember::all(&kinds).into_iter().map(TestMember::with_client_address).collect();
    let mut ensemble = TestEnsemble::start_with(&members, |_, options| options.lines(&LINES));
    assert_ne!(ensemble.wait_serving(3), 0, "a higher id leads");
    let places = [0, 1, 2].map(|at| ensemble.address(at));
    let mut conns = places.map(RawSession::open);
    for (at, conn) in conns.iter_mut().enumerate() {
        write_all(conn, &at.to_string());
    }
    for (at, flags) in [(1, 0), (2, 0), (1, 4)] {
        let path = format!("/restored-{at}-{flags}");
        conns[at].ok(Op::RESTORE_ZNODE, &record::restore(&path, b"x", flags, 3, 70 * (4 - flags)));
    }
    compare::assert_equal_trees(&places);
    assert_eq!(conns[0].stat("/restored-1-0").version, 3);
    assert_eq!(conns[0].create("/restored-2-0/", 2), "/restored-2-0/0000000280");
    conns.iter_mut().for_each(|conn| drop(conn.ok(Op::CLOSE_SESSION, &[])));
    let mut conn = RawSession::open(places[1]);
    conn.ok(Op::AUTH, &record::auth("digest", b"super:test"));
    let observer = TestMember { role: "observer", ..TestMember::new(4, ServerKind::Ours) }
        .with_client_address();
    conn.ok(Op::RECONFIG, &record::reconfig(Some(&observer.line())));
    compare::assert_equal_trees(&places);
    assert_eq!(
        RawSession::open(places[0]).data("/zookeeper/config").0,
        conn.data("/zookeeper/config").0
    );
    ensemble.servers[0].kill();
    write_all(&mut conn, "missed");
    conn.ok(Op::CLOSE_SESSION, &[]);
    ensemble.servers[0].respawn_keeping_config();
    ensemble.wait_serving(3);
    compare::assert_equal_trees(&places);
    ensemble.assert_no_mismatch();
}

#[test]
fn a_member_of_3_5_10_follows() {
    follows(ZooKeeperRelease::Older("3.5.10"));
}

#[test]
fn a_member_of_3_6_4_follows() {
    follows(ZooKeeperRelease::Older("3.6.4"));
}

#[test]
fn a_member_of_3_7_1_follows() {
    follows(ZooKeeperRelease::Older("3.7.1"));
}

#[test]
fn a_member_of_3_8_0_follows() {
    follows(ZooKeeperRelease::Older("3.8.0"));
}

#[test]
fn a_member_of_3_8_7_follows() {
    follows(ZooKeeperRelease::LATEST_38);
}

#[test]
fn a_member_of_3_9_follows() {
    follows(ZooKeeperRelease::LATEST_39);
}

#[test]
fn a_member_of_the_current_release_follows() {
    follows(ZooKeeperRelease::Current);
}

#[test]
fn a_setting_gives_clients_of_3_9_the_stat_of_a_create2_in_a_multi() {
    let kinds =
        [ServerKind::Apache(ZooKeeperRelease::LATEST_39), ServerKind::Ours, ServerKind::Ours];
    let lines = [LINES[0], LINES[1], "agent.create2InMulti=true"];
    let mut ensemble = TestEnsemble::start(&kinds.map(|kind| (kind, "participant")), &lines);
    assert_ne!(ensemble.wait_serving(3), 0, "a higher id leads");
    let multi = record::multi(&[(Op::CREATE2, record::create("/a", b"", 0))]);
    let reply = RawSession::open(ensemble.address(0)).call(Op::MULTI, &multi);
    assert_eq!(multi_results(&reply.record), [(Op::CREATE2.0, 0)]);
}

#[test]
fn a_zookeeper_member_applies_a_write_of_the_confirmed_size() {
    let kinds = [ServerKind::Apache(ZooKeeperRelease::Current), ServerKind::Ours, ServerKind::Ours];
    let members = TestMember::all(&kinds.map(|kind| (kind, "participant")));
    let mut ensemble = TestEnsemble::start_with(&members, |index, options| {
        let options = options.lines(&LINES[..2]);
        if index == 0 {
            options.properties(&[
                ("jute.maxbuffer", "4000000"),
                ("zookeeper.jute.maxbuffer.extrasize", "1024"),
            ])
        } else {
            options.lines(&["jute.maxbuffer=9000000", "agent.zookeeperMaxBuffer=4000000"])
        }
    });
    assert_ne!(ensemble.wait_serving(3), 0, "a higher id leads");
    let mut session = RawSession::open(ensemble.address(1));
    let data_bytes = 4_000_000 - 8 - record::create("/a", b"", 0).len();
    session.call(Op::CREATE, &record::create("/a", &vec![0; data_bytes + 1], 0));
    session.ok(Op::CREATE, &record::create("/a", &vec![0; data_bytes], 0));
    RawSession::open(ensemble.address(0)).create("/a/child", 0);
}

/// Runs `zkctl migrate` in a server's home. Returns the exit code and the last line.
fn migrate(server: &TestServer, words: &str, stop: &str, start: &str) -> (i32, String) {
    let mut command = Command::new(zkctl_binary());
    command.arg("migrate").args(words.split(' ')).args(["--stop", stop, "--start", start]);
    let ran = command.current_dir(server.home()).output().unwrap();
    let last = String::from_utf8_lossy(&ran.stderr).lines().last().unwrap_or("").to_owned();
    (ran.status.code().unwrap(), last)
}

const FROM: &str = "from-zookeeper --conf zoo.cfg --to ./new.cfg --data-dir ./new --yes";

#[test]
fn a_migration_refuses_3_4_and_members_that_are_not_those_named() {
    for release in ["3.4.14", "3.8.0"] {
        let members = TestMember::all(
            &[(ServerKind::Apache(ZooKeeperRelease::Older(release)), "participant"); 3],
        );
        let mut ensemble =
            TestEnsemble::start_with(&members, |_, options| options.lines(&LINES[..2]));
        let leader = ensemble.wait_serving(3);
        let own = (leader + 1) % 3;
        let other = (leader + 2) % 3;
        let in_place = |all: &[usize]| {
            let all: Vec<_> = all.iter().map(|at| ensemble.address(*at).to_string()).collect();
            format!("in-place to-zk-agent zoo.cfg --members {}", all.join(","))
        };
        let cases = match release {
            "3.4.14" => vec![
                (in_place(&[own, other, leader]), 2, release),
                (format!("{FROM} -n"), 10, release),
            ],
            _ => vec![
                (
                    in_place(&[own, leader])
                        + &format!(",localhost:{}", ensemble.address(own).port()),
                    2,
                    "same server",
                ),
                (in_place(&[other, own, leader]), 2, "myid"),
                (in_place(&[own, leader]), 2, "all members"),
            ],
        };
        for (words, exit, reason) in cases {
            let (code, said) = migrate(&ensemble.servers[own], &words, "false", "false");
            assert!(code == exit && said.contains(reason), "{words}: {code} {said}");
        }
    }
}

/// Goal: a failed migration names the server with the newest data, and a repetition loses nothing.
/// Method: the first start command only fails; the second serves a write before it does.
#[test]
fn a_failed_migration_names_the_server_with_the_newest_data() {
    let mut server = TestServer::start(TestServerOptions::new(ServerKind::Apache(
        ZooKeeperRelease::Older("3.4.14"),
    )));
    RawSession::open(server.address()).create("/before", 0);
    server.kill();
    let (code, said) = migrate(&server, FROM, "true", "false");
    assert!(code == 1 && said.contains("ZooKeeper has the newest data"), "{said}");
    let start = format!(
        "'{}' --config new.cfg > new.log 2>&1 & '{}' -s {} --timeout 60 create /before/since; kill $!; wait; false",
        agent_binary().display(),
        zkctl_binary().display(),
        server.address()
    );
    let (code, said) = migrate(&server, FROM, "true", &start);
    assert!(code == 1 && said.contains("zk-agent has the newest data"), "{code} {said}");

    // The repetition copies nothing, so the second start finds the write of the first.
    let start = start.replace("create /before/since", "stat /before/since && touch found");
    assert_eq!(migrate(&server, FROM, "true", &start).0, 1);
    assert!(server.home().join("found").exists());
}

/// Goal: no release of ZooKeeper starts on files that zk-agent has taken over, or starts empty once
/// they are deleted.
#[test]
fn no_release_starts_after_zk_agent_has_imported_its_files() {
    let older = ["3.4.14", "3.5.10", "3.8.0", "3.9.7"].map(ZooKeeperRelease::Older);
    for release in older.into_iter().chain([ZooKeeperRelease::Current]) {
        let zookeeper = TestServerOptions::new(ServerKind::Apache(release));
        let mut server = TestServer::start(zookeeper.clone());
        RawSession::open(server.address()).create("/before", 0);
        server.kill();
        server.install(ServerKind::Ours);
        server.restart();
        server.kill();

        let assert_refuses = || {
            let mut process = zookeeper.run_in(server.home());
            assert_eq!(process.wait_exit().code(), Some(1), "{release:?}: {}", process.output());
        };
        assert_refuses();
        for file in std::fs::read_dir(server.home().join("data/version-2")).unwrap().flatten() {
            if file.path().is_file() {
                std::fs::remove_file(file.path()).unwrap();
            }
        }
        assert_refuses();
    }
}
