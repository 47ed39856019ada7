//! Monitoring shows names, sessions and addresses only to callers that could list them.
//!
//! Method: one client keeps a server busy and has a watched ephemeral znode below a quota. Callers
//! with different rights then read each page and word. A proxy header makes a caller remote.

use std::net::SocketAddr;
use std::path::Path;

use zk_tests::credentials::TestCredentials;
use zk_tests::fixture::RawSession;
use zk_tests::server::TestServer;
use zk_tests::tunnel::{self, TlsTunnel};
use zk_tests::{four_letter, record, wait};
use zk_wire::wording::is_refusal;
use zk_wire::{Acl, Op, perms};

use super::http::{ALICE, AS_ALICE, Admin, options, standalone};

const REMOTE: &str = "X-Forwarded-For: 10.1.2.3";
const EVERY_REQUEST_IS_SLOW: &str = "agent.slowRequestMs=1";
const NAME_PAGES: [&str; 2] = ["/metrics", "/commands/monitor"];
const TRAFFIC_PAGES: [&str; 2] = ["/api/top", "/api/slow"];
const LIST_PAGES: [&str; 5] =
    ["/commands/cons", "/commands/stat", "/commands/dump", "/commands/wchc", "/commands/wchp"];
const LIST_WORDS: [&str; 5] = ["cons", "stat", "dump", "wchc", "wchp"];

/// Creates the znodes, protects the root, and writes until the traffic pages show the client.
fn populate(conn: &mut RawSession, shows_client: impl Fn(&str) -> bool) {
    conn.create("/payroll", 0);
    conn.set_quota("/payroll", "count=12345,bytes=-1");
    conn.create("/payroll/lock", 1);
    conn.ok(Op::EXISTS, &record::path_watch("/payroll/lock", true));
    conn.ok(Op::SET_ACL, &record::set_acl("/", &[Acl::new(perms::READ, "world", "anyone")], -1));
    wait::until("the traffic pages to show the client", || {
        for _ in 0..20 {
            conn.ok(Op::SET_DATA, &record::set_data("/payroll", Some(&[0; 100_000]), -1));
        }
        TRAFFIC_PAGES.into_iter().all(&shows_client)
    });
}

/// Returns whether a response has the session's ID or the address of a client.
fn identifies(text: &str, session: i64) -> bool {
    let marks = [format!("{session:x}"), session.to_string(), "127.0.0.1".to_owned()];
    marks.iter().any(|mark| text.contains(mark))
}

fn page(admin: Admin, target: &str, headers: &[&str]) -> String {
    admin.call(&format!("GET {target}"), headers, b"").text()
}

#[test]
fn a_server_that_requires_a_login_shows_each_caller_what_it_could_list() {
    let files = TestCredentials::new();
    let (options, secure) = files.enable_tls(options(&[
        "enforce.auth.enabled=true",
        "enforce.auth.schemes=x509",
        "ssl.clientAuth=want",
        "X509AuthenticationProvider.superUser=CN=admin,O=Example",
        "admin.portUnification=true",
        "admin.needClientAuth=true",
        EVERY_REQUEST_IS_SLOW,
    ]));
    let server = TestServer::start(options);
    let plain_admin = Admin::of(&server);
    let through = |port: SocketAddr, certificate: Option<&Path>| {
        TlsTunnel::new(port, &tunnel::settings(&files.ca, certificate)).address()
    };
    let ports_for = |certificate: &Path| {
        (through(secure, Some(certificate)), Admin(through(plain_admin.0, Some(certificate))))
    };
    let administrator = ports_for(&files.authority.issue_client("admin"));
    let mut conn = RawSession::open(administrator.0);
    let session = conn.session.session_id;
    populate(&mut conn, |target| identifies(&page(administrator.1, target, &[REMOTE]), session));

    for (who, (port, admin), sees_names, sees_clients) in [
        ("the administrator", administrator, true, true),
        ("an application", ports_for(&files.client), true, false),
        ("a stranger with TLS", (through(secure, None), plain_admin), false, false),
        ("a stranger", (server.address(), plain_admin), false, false),
    ] {
        let page = |target: &str| page(admin, target, &[REMOTE]);
        for text in NAME_PAGES.map(page).into_iter().chain([four_letter::ask(port, "mntr")]) {
            assert!(text.contains("znode_count"), "{who}: {text}");
            assert_eq!(text.contains("payroll"), sees_names, "{who}: {text}");
        }
        for target in TRAFFIC_PAGES.into_iter().chain(LIST_PAGES) {
            let text = page(target);
            assert_eq!(identifies(&text, session), sees_clients, "{who}, {target}: {text}");
            assert!(sees_names || !text.contains("payroll"), "{who}, {target}: {text}");
        }
        for word in LIST_WORDS {
            let text = four_letter::ask(port, word);
            assert_eq!(identifies(&text, session), sees_clients, "{who}, {word}: {text}");
            assert_eq!(is_refusal(&text), !sees_clients && word != "stat", "{who}, {word}: {text}");
        }
        assert!(four_letter::ask(port, "stat").contains("Node count"), "{who}");
        assert!(page("/commands/stat").contains("node_count"), "{who}");
        assert!(page("/api/top").contains("writes_per_s"), "{who}");
    }
}

#[test]
fn a_protected_root_hides_the_traffic_of_clients_but_keeps_zookeepers_lists() {
    let superuser = format!("DigestAuthenticationProvider.superDigest={ALICE}");
    let (server, admin, mut conn) = standalone(&[&superuser, EVERY_REQUEST_IS_SLOW]);
    let session = conn.session.session_id;
    let shows_client = |target: &str| identifies(&page(admin, target, &[REMOTE]), session);
    wait::until("an open server to show its clients to everybody", || {
        conn.ok(Op::EXISTS, &record::path_watch("/", false));
        shows_client("/api/top")
    });

    populate(&mut conn, |target| identifies(&admin.get(target).text(), session));
    assert_eq!(TRAFFIC_PAGES.map(shows_client), [false; 2]);
    assert_eq!(LIST_PAGES.map(shows_client), [true; 5]);
    assert!(identifies(&four_letter::ask(server.address(), "cons"), session));

    // Nothing tells any longer who was allowed to list a deleted znode.
    conn.ok(Op::AUTH, &record::auth("digest", b"alice:secret"));
    let shows_name =
        |target: &str, headers: &[&str]| page(admin, target, headers).contains("payroll");
    assert!(shows_name("/api/slow", &[REMOTE]));
    conn.ok(Op::DELETE, &record::path_int("/payroll/lock", -1));
    conn.ok(Op::DELETE, &record::path_int("/payroll", -1));
    assert!(!page(admin, "/api/slow", &[REMOTE]).contains("\"/payroll"));
    assert!(page(admin, "/api/slow", &[AS_ALICE]).contains("\"/payroll"));

    assert!(four_letter::ask(server.address(), "mntr").contains("payroll"));
    conn.ok(Op::SET_ACL, &record::set_acl("/", &[Acl::new(perms::ALL, "digest", ALICE)], -1));
    assert!(!four_letter::ask(server.address(), "mntr").contains("payroll"));
    for target in NAME_PAGES {
        assert_eq!([shows_name(target, &[]), shows_name(target, &[AS_ALICE])], [false, true]);
    }
}
