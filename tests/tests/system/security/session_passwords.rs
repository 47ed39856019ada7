//! Only a session's own client can resume it, also while and after the key changes.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use zk_tests::certificates::TestAuthority;
use zk_tests::crowd::{ClientCrowd, CrowdStats};
use zk_tests::fixture::RawSession;
use zk_tests::passwords::{self, ADMIN_SOCKET, change, computed, is_refused};
use zk_tests::ports::free_address;
use zk_tests::program::agent_binary;
use zk_tests::raw::new_session;
use zk_tests::rolling::RollingEnsemble;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{four_letter, wait};
use zk_wire::Op;

const OURS: ServerKind = ServerKind::Ours;
const FORMULA_WARNING: &str = "session passwords follow ZooKeeper's formula";

fn standalone() -> TestServer {
    TestServer::start(TestServerOptions::new(OURS).managed().line(ADMIN_SOCKET))
}

fn resume(address: SocketAddr, old: &RawSession) -> RawSession {
    let new = RawSession::reattach(address, &old.session, 30_000).expect("a response");
    assert_eq!(new.session.session_id, old.session.session_id);
    new
}

/// Runs `action`, during which the server must close `conn` once. Returns the next connection.
fn reconnect_during(
    address: SocketAddr,
    mut conn: RawSession,
    action: impl FnOnce() + Send,
) -> RawSession {
    std::thread::scope(|scope| {
        let action = scope.spawn(action);
        assert!(conn.receive_or_end().is_none());
        let mut next = resume(address, &conn);
        wait::until("the end of the transition", || {
            next.ok(Op::PING, &[]);
            action.is_finished()
        });
        next
    })
}

#[test]
fn a_standalone_server_keeps_its_key_private_and_across_restarts() {
    let mut server = standalone();
    let mut owner = RawSession::open(server.address());
    assert!(is_refused(server.address(), &computed(&owner.session)));
    owner.create("/lock", 1);

    let file = server.home().join("data/zk-agent/session-keys");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let text = std::fs::read_to_string(file).unwrap();
    let key = text.lines().find_map(|line| line.strip_prefix("current=")).unwrap();

    server.terminate();
    server.restart();
    owner.stat("/lock");
    assert!(!server.output().contains(key));
    server.kill();
    server.restart();
    assert!(is_refused(server.address(), &computed(&owner.session)));
    assert_eq!(resume(server.address(), &owner).session.password, owner.session.password);
}

#[test]
fn a_session_moves_to_a_new_key_to_the_formula_and_back() {
    let server = standalone();
    let address = server.address();
    let mut conn = RawSession::open(address);
    conn.create("/lock", 1);
    for choice in ["new-key", "formula", "new-key"] {
        let old = conn.session.clone();
        conn = reconnect_during(address, conn, || change(&server, choice).unwrap());
        assert!(is_refused(address, &old), "{choice}");
        assert_eq!(conn.session == computed(&conn.session), choice == "formula");
        conn.stat("/lock");
    }
}

/// Goal: a client that holds up a transition cannot keep the old passwords valid.
/// Method: it resumes its session again and again, but never sends a request.
#[test]
fn a_transition_ends_although_a_session_never_moves() {
    let options = TestServerOptions::new(OURS).lines(&[ADMIN_SOCKET, "maxSessionTimeout=4000"]);
    let server = TestServer::start(options);
    let first = RawSession::with_handshake(server.address(), &new_session(4_000)).unwrap();
    let mut latest = first.session.clone();
    std::thread::scope(|scope| {
        let command = scope.spawn(|| change(&server, "new-key").unwrap());
        wait::until("the end of the transition", || {
            if let Some(resumed) = RawSession::reattach(server.address(), &latest, 4_000) {
                latest = resumed.session;
            }
            command.is_finished()
        });
    });
    server.wait_line("session: passwords_overdue");
    assert!(is_refused(server.address(), &first.session));
    assert!(!is_refused(server.address(), &latest));
}

#[test]
fn a_session_that_began_with_a_certificate_needs_one_to_resume() {
    let dir = ScratchDir::new("bound-passwords");
    let ca = TestAuthority::new(dir.path(), "ca");
    let port = free_address();
    let mut server = TestServer::start(
        TestServerOptions::new(OURS)
            .line(&format!("secureClientPort={}", port.port()))
            .line(&format!("secureClientPortAddress={}", port.ip()))
            .line(&format!("ssl.keyStore.location={}", ca.issue_server("server").display()))
            .line(&format!("ssl.trustStore.location={}", ca.path().display())),
    );
    let tunnel = |name| TlsTunnel::new(port, &settings(&ca.path(), Some(&ca.issue_client(name))));

    let mut owner = RawSession::open(tunnel("ann").address());
    assert!(RawSession::reattach(server.address(), &owner.session, 30_000).is_none());
    server.wait_line("can only be resumed with one");
    owner.ok(Op::PING, &[]);
    resume(tunnel("ann-renewed").address(), &owner).ok(Op::CLOSE_SESSION, &[]);
    assert!(is_refused(server.address(), &owner.session), "an unknown session has expired");

    let plain = RawSession::open(server.address());
    let certified = resume(tunnel("bob").address(), &plain);

    // No client can present a certificate that the server does not ask for.
    server.configure("ssl.clientAuth=none");
    server.kill();
    server.restart();
    resume(tunnel("bob").address(), &certified);
}

#[test]
fn members_that_authenticate_each_other_share_a_key_from_the_start() {
    let dir = ScratchDir::new("shared-key");
    let mut servers = passwords::ensemble(&TestAuthority::new(dir.path(), "ca"), &[OURS; 3]);
    let addresses = [0, 1, 2].map(|at| servers.ensemble.address(at));
    let mut conn = RawSession::open(addresses[0]);
    for address in addresses {
        wait::until("the key", || !four_letter::ask(address, "self").contains(FORMULA_WARNING));
        assert!(is_refused(address, &computed(&conn.session)));
        conn.ok(Op::PING, &[]);
    }

    // A member without its file gets the key from the others, even if it becomes the leader.
    for server in &mut servers.ensemble.servers {
        server.kill();
    }
    std::fs::remove_file(servers.ensemble.data_dir(2).join("zk-agent/session-keys")).unwrap();
    (0..3).rev().for_each(|at| servers.ensemble.respawn(at));
    servers.wait_serving();
    for address in addresses {
        assert!(is_refused(address, &computed(&conn.session)));
        conn = resume(address, &conn);
    }
}

#[test]
fn each_client_of_an_ensemble_reconnects_once_for_a_new_key() {
    let dir = ScratchDir::new("new-key");
    let mut servers = passwords::ensemble(&TestAuthority::new(dir.path(), "ca"), &[OURS; 3]);
    let follower = (servers.wait_serving() + 1) % 3;
    let addresses = [0, 1, 2].map(|at| servers.ensemble.address(at));
    let crowd = ClientCrowd::start(&addresses, 30, Duration::from_millis(100));
    crowd.take();
    for choice in ["new-key", "formula", "new-key"] {
        change(&servers.ensemble.servers[follower], choice).unwrap();
        let noticed = CrowdStats::sum(&crowd.take());
        assert_eq!((noticed.closed, noticed.errors), (30, Vec::new()), "{choice}");
        let warns = four_letter::ask(addresses[follower], "self").contains(FORMULA_WARNING);
        assert_eq!(warns, choice == "formula");
    }
}

/// Goal: the key is used exactly while every member authenticates its peers, and no session is lost
/// in either direction.
#[test]
fn a_member_that_admits_any_peer_ends_the_use_of_the_key() {
    let dir = ScratchDir::new("open-member");
    let mut servers = passwords::ensemble(&TestAuthority::new(dir.path(), "ca"), &[OURS; 3]);
    let leader = servers.wait_serving();
    let (address, other) = (servers.ensemble.address(leader), (leader + 1) % 3);
    let mut conn = RawSession::open(address);
    for admits_any in [true, false] {
        servers.ensemble.servers[other].configure(&format!("portUnification={admits_any}"));
        servers.ensemble.respawn(other);
        assert!(conn.receive_or_end().is_none());
        servers.wait_serving();
        conn = resume(address, &conn);
        assert_eq!(conn.session == computed(&conn.session), admits_any);
        let changes =
            || servers.ensemble.servers[leader].output().matches("passwords_changed").count();
        wait::until("the end of the transition", || {
            conn.ok(Op::PING, &[]);
            changes() == if admits_any { 2 } else { 3 }
        });
    }
}

#[test]
fn members_that_admit_any_peer_keep_the_formula() {
    let mut servers = RollingEnsemble::start(&[OURS; 3], |_, options| options.line(ADMIN_SOCKET));
    let leader = servers.wait_serving();
    let conn = RawSession::open(servers.ensemble.address(leader));
    assert_eq!(conn.session, computed(&conn.session));
    for server in &servers.ensemble.servers {
        assert!(change(server, "new-key").unwrap_err().contains("authenticate"));
        change(server, "formula").unwrap();
        assert!(!server.home().join("data/zk-agent/session-keys").exists());
    }
}

#[test]
fn a_standalone_server_without_sessions_starts_with_a_new_key() {
    let mut server = standalone();
    let key = |server: &TestServer| {
        RawSession::open(server.address()).ok(Op::CLOSE_SESSION, &[]);
        let text = std::fs::read_to_string(server.home().join("data/zk-agent/session-keys"));
        text.unwrap().lines().find(|line| line.starts_with("current=")).unwrap().to_owned()
    };
    let first = key(&server);
    server.kill();
    server.restart();
    assert_ne!(key(&server), first);
}

#[test]
fn a_recovered_ensemble_has_a_key_although_a_member_is_down() {
    let dir = ScratchDir::new("recovered-key");
    let mut servers = passwords::ensemble(&TestAuthority::new(dir.path(), "ca"), &[OURS; 3]);
    let ensemble = &mut servers.ensemble;
    RawSession::open(ensemble.address(0)).create("/data", 0);
    ensemble.servers.iter_mut().for_each(TestServer::kill);
    for (server, command) in ensemble.servers.iter().zip(["recover", "set-aside"]) {
        let mut agent = Command::new(agent_binary());
        let output =
            agent.args([command, "--config", "zoo.cfg"]).current_dir(server.home()).output();
        assert!(output.unwrap().status.success());
    }
    std::fs::write(ensemble.data_dir(1).join("initialize"), "").unwrap();
    (0..2).for_each(|at| ensemble.respawn(at));
    let leader = ensemble.wait_serving(2);
    let conn = RawSession::open(ensemble.address(leader));
    assert_ne!(conn.session, computed(&conn.session));
}

#[test]
fn a_client_that_never_logs_in_cannot_keep_its_session_by_resuming() {
    let lines = ["enforce.auth.enabled=true", "enforce.auth.schemes=digest"];
    let server = TestServer::start(TestServerOptions::new(OURS).lines(&lines));
    let first = RawSession::with_handshake(server.address(), &new_session(4_000)).unwrap();
    wait::until("the session to expire", || {
        let resumed = RawSession::reattach(server.address(), &first.session, 4_000);
        resumed.is_some_and(|conn| conn.session.session_id == 0)
    });
    server.wait_line("has not logged in for a whole session timeout");
}

#[test]
fn a_few_interrupted_logins_cost_no_session() {
    let lines = ["enforce.auth.enabled=true", "enforce.auth.schemes=digest"];
    let server = TestServer::start(TestServerOptions::new(OURS).lines(&lines));
    let mut conn = RawSession::open(server.address());
    for _ in 0..10 {
        conn = resume(server.address(), &conn);
    }
}
