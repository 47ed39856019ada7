//! SASL users on the admin port.
//!
//! Goal: a user's password grants what it grants on the client port, and nothing more.
//! Method: real servers with a superuser and an ordinary user. A proxy header makes a caller remote.

use zk_tests::credentials::TestCredentials;
use zk_tests::fixture::RawSession;
use zk_tests::server::TestServer;
use zk_tests::tunnel::{self, TlsTunnel};
use zk_tests::{record, wait};
use zk_wire::{Acl, Op, perms};

use super::http::{Admin, BY_ADDRESS, options};

const AS_ADMIN: &str = "Authorization: digest admin:top:secret";
const AS_BOB: &str = "Authorization: digest bob:bobsecret";
const WRONG_PASSWORD: &str = "Authorization: digest admin:hunter2";
const REMOTE: &str = "X-Forwarded-For: 10.1.2.3";
const HISTORY: &str = "GET /api/history?path=/";
const SNAPSHOT: &str = "GET /commands/snapshot";

fn start(files: &TestCredentials, lines: &[&str]) -> (TestServer, Admin) {
    let users = files.write("users", "admin:top:secret\nbob:bobsecret\n");
    let options = options(lines).line(&format!("sasl.users={}", users.display())).lines(&[
        "superUser=admin",
        "admin.console.writes=true",
        "admin.rateLimiterIntervalInMS=0",
    ]);
    let server = TestServer::start(files.enable_tls(options).0);
    let admin = Admin::of(&server);
    (server, admin)
}

fn status(admin: Admin, line: &str, headers: &[&str]) -> u16 {
    admin.call(line, &[headers, &["X-Requested-With: test"]].concat(), b"").status
}

#[test]
fn the_administrator_uses_the_console_where_a_login_is_required() {
    for (has_digest, refused) in [(true, 403), (false, 401)] {
        let files = TestCredentials::new();
        let digest = format!("DigestAuthenticationProvider.enabled={has_digest}");
        let (server, admin) = start(&files, &["sessionRequireClientSASLAuth=true", &digest]);
        for line in
            ["POST /api/create?path=/app", "GET /api/znode?path=/app", "GET /api/sessions", HISTORY]
        {
            assert_eq!(status(admin, line, &[BY_ADDRESS]), 403, "{line}");
            assert_eq!(status(admin, line, &[WRONG_PASSWORD]), refused, "{line}");
            assert_eq!(status(admin, line, &[AS_ADMIN]), 200, "{line}");
        }
        assert_eq!(admin.call("GET /api/whoami", &[AS_BOB], b"").json()["known"], true);
        server.wait_line("admin: login_failed");
        assert!(!server.output().contains("hunter2"));
    }
}

#[test]
fn an_ordinary_user_is_bound_by_acls() {
    let files = TestCredentials::new();
    let (server, admin) = start(&files, &[]);
    let mut conn = RawSession::open(server.address());
    conn.create("/bobs", 0);
    conn.create("/carols", 0);
    for (path, user) in [("/bobs", "bob"), ("/carols", "carol"), ("/", "bob")] {
        conn.ok(Op::SET_ACL, &record::set_acl(path, &[Acl::new(perms::ALL, "sasl", user)], -1));
    }
    for (line, expected) in [
        ("GET /api/children?path=/bobs", 200),
        ("POST /api/set?path=/bobs", 200),
        ("GET /api/children?path=/carols", 403),
        ("POST /api/set?path=/carols", 403),
        ("GET /api/log", 403),
        (HISTORY, 403),
        (SNAPSHOT, 403),
    ] {
        assert_eq!(status(admin, line, &[AS_BOB]), expected, "{line}");
        assert_eq!(status(admin, line, &[AS_ADMIN]), 200, "{line}");
    }
}

#[test]
fn a_changed_password_applies_without_a_restart() {
    let files = TestCredentials::new();
    let (_server, admin) = start(&files, &[]);
    assert_eq!(status(admin, HISTORY, &[AS_ADMIN]), 200);
    files.write("users", "admin:changed\n");
    wait::until("the new password to work", || {
        status(admin, HISTORY, &["Authorization: digest admin:changed"]) == 200
    });
    assert_eq!(status(admin, HISTORY, &[AS_ADMIN]), 403);
}

#[test]
fn a_remote_administrator_needs_tls_and_any_certificate_that_clients_need() {
    let needs_x509 = "enforce.auth.enabled=true\nenforce.auth.schemes=x509";
    let cases: [(&[&str], u16); 3] =
        [(&[], 200), (&[needs_x509], 403), (&[needs_x509, "admin.needClientAuth=true"], 200)];
    for (lines, expected) in cases {
        let files = TestCredentials::new();
        let (_server, plain) = start(&files, &[lines, &["admin.portUnification=true"]].concat());
        // The tunnel presents its certificate only if the admin port asks for one.
        let tunnel = TlsTunnel::new(plain.0, &tunnel::settings(&files.ca, Some(&files.client)));
        let secure = Admin(tunnel.address());
        assert_eq!(status(plain, SNAPSHOT, &[AS_ADMIN, REMOTE]), 403, "{lines:?}");
        assert_eq!(status(secure, SNAPSHOT, &[AS_ADMIN, REMOTE]), expected, "{lines:?}");
    }
}

#[test]
fn the_console_learns_why_a_correct_password_is_not_enough() {
    let files = TestCredentials::new();
    let needs_x509 = "enforce.auth.enabled=true\nenforce.auth.schemes=x509";
    let lines = [needs_x509, "admin.portUnification=true", "admin.console.enabled=true"];
    let (_server, plain) = start(&files, &lines);
    let tunnel = TlsTunnel::new(plain.0, &tunnel::settings(&files.ca, None));
    let secure = Admin(tunnel.address());
    let whoami = |login: &str| secure.call("GET /api/whoami", &[login, REMOTE], b"").json();
    assert!(whoami(AS_ADMIN)["hint"].as_str().unwrap().contains("trusted local user"));
    assert_eq!(whoami(AS_ADMIN), whoami(WRONG_PASSWORD));
    assert!(plain.call("GET /api/whoami", &[AS_ADMIN], b"").json()["hint"].is_null());
}

#[test]
fn ending_a_session_is_audited() {
    let files = TestCredentials::new();
    let (server, admin) = start(&files, &["audit.enable=true"]);
    let conn = RawSession::open(server.address());
    let id = conn.session.session_id;
    let line = format!("POST /api/session/end?id={id:#x}");
    for (expected, result) in [(200, "success"), (404, "failure")] {
        assert_eq!(status(admin, &line, &[AS_ADMIN]), expected);
        server.wait_line(&format!(
            "session={id:#x}\tuser=127.0.0.1,admin\tip=127.0.0.1\toperation=endSession\t\
             result={result}"
        ));
    }
}

#[test]
fn the_refusal_of_a_forwarded_login_names_the_proxy() {
    let files = TestCredentials::new();
    let (_server, admin) = start(&files, &[]);
    let response = admin.call("GET /api/status", &["Authorization: Basic YTpi"], b"");
    assert_eq!(response.status, 401);
    assert!(response.json().to_string().contains("a proxy"));
}
