//! The commands that use the admin port: health --admin, log-level and the views of top.
//!
//! Goal: they work by TCP, TLS and the unix socket, with the caller's rights, and their errors name
//! the remedy.
//! Method: use real servers, and a mock listener for responses that zk-agent never sends.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::TestEnsemble;
use zk_tests::ports::free_address;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::wait;

use super::{Ran, bad, command, ended, fed, finish, good, spawn, zkctl};

/// A zk-agent server with an admin port and a socket.
pub struct Watched {
    pub server: TestServer,
    pub port: String,
    pub socket: String,
    pub scratch: ScratchDir,
}

impl Watched {
    pub fn start(options: TestServerOptions) -> Watched {
        let scratch = ScratchDir::new("admin");
        let address = free_address();
        let socket = scratch.path().join("admin.sock").display().to_string();
        let options = options
            .line("admin.enableServer=true")
            .line(&format!("admin.serverPort={}", address.port()))
            .line(&format!("agent.adminSocket={socket}"));
        let server = TestServer::start(options);
        Watched { server, port: address.to_string(), socket, scratch }
    }
}

/// Three members, of which the first has a socket. Returns its path too.
pub fn ensemble(scratch: &ScratchDir, lines: &[&str]) -> (TestEnsemble, String) {
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], lines);
    let socket = scratch.path().join("admin.sock").display().to_string();
    ensemble.servers[0].configure(&format!("agent.adminSocket={socket}"));
    ensemble.servers[0].respawn();
    ensemble.wait_serving(3);
    (ensemble, socket)
}

#[test]
fn a_backup_of_a_member_is_restored_into_a_standalone_server() {
    let Watched { server, port, scratch, .. } =
        Watched::start(TestServerOptions::new(ServerKind::Ours));
    let of_members = ScratchDir::new("members");
    let (ensemble, socket) = ensemble(&of_members, &[]);
    let member = &ensemble.servers[0];
    // Larger than an ordinary answer may be.
    let line = |at| format!("{{\"path\":\"/{at}\",\"data\":\"{}\"}}\n", "x".repeat(900_000));
    super::good_fed(member, &["import"], &(0..19).map(line).collect::<String>());
    let file = scratch.path().join("backup").display().to_string();
    let nobody_first = format!("{},{socket}", free_address());
    let saved = good(member, &["backup", &file, "--admin", &nobody_first]);
    let size = std::fs::metadata(&file).unwrap();
    assert!(saved.ends_with(&format!("bytes\t{}\n", size.len())) && size.len() > 16 << 20);
    assert_eq!(size.permissions().mode() & 0o777, 0o600);
    assert!(bad(member, 1, &["backup", &file, "--admin", &socket]).contains("already exists"));

    good(&server, &["create", "/replaced"]);
    assert!(bad(&server, 9, &["restore", &file, "--admin", &port]).contains("--yes"));
    assert!(bad(member, 1, &["restore", "-y", &file, "--admin", &socket]).contains("ensemble"));
    good(&server, &["stat", "/replaced"]);
    let restored = good(&server, &["restore", "-y", &file, "--admin", &port]);
    assert_eq!(restored.lines().nth(2), saved.lines().nth(2), "the zxid");
    let there = member.address().to_string();
    assert_eq!(good(&server, &["diff", "/", "/", "--acl", "--to-servers", &there]), "");
}

#[test]
fn a_restore_through_the_admin_port_keeps_a_secured_server_closed() {
    let open = Watched::start(TestServerOptions::new(ServerKind::Ours));
    good(&open.server, &["create", "/orders"]);
    let file = open.scratch.path().join("backup").display().to_string();
    good(&open.server, &["backup", &file, "--admin", &open.socket]);

    let options = TestServerOptions::new(ServerKind::Ours)
        .lines(&["agent.privateSubtrees=true", "enforce.auth.enabled=true"])
        .line("enforce.auth.schemes=digest")
        .file("../application-paths", b"orders 1 /orders\n".to_vec());
    let Watched { server, socket, scratch: _kept, .. } = Watched::start(options);
    good(&server, &["restore", "-y", &file, "--admin", &socket]);
    for path in ["/intruder", "/orders/intruder", "/zookeeper/quota/intruder"] {
        bad(&server, 6, &["--auth", "digest:other:secret", "create", path]);
    }
    server.wait_line("the backup leaves /, /orders, /zookeeper, /zookeeper/quota open");
}

#[test]
fn a_backup_that_is_cut_off_leaves_no_file() {
    let scratch = ScratchDir::new("backup");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let file = scratch.path().join("backup");
    let address = address.to_string();
    let file = file.display().to_string();
    let child = spawn(&address, &["backup", &file, "--admin", &address]);
    let mut link = BufReader::new(listener.accept().unwrap().0);
    (&mut link).lines().find(|line| line.as_ref().unwrap().is_empty());
    link.get_mut().write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf").unwrap();
    drop(link);
    let ran = ended(child);
    assert!(ran.exit == 7 && ran.error.contains("incomplete"), "{ran:?}");
    assert_eq!(std::fs::read_dir(scratch.path()).unwrap().count(), 0);
}

#[test]
fn health_lists_the_checks_by_each_kind_of_address() {
    let Watched { server, port, socket, scratch: _kept } =
        Watched::start(TestServerOptions::new(ServerKind::Ours));
    for address in [&port, &socket, &format!("http://{port}/")] {
        let ready = good(&server, &["health", "--admin", address]);
        assert!(ready.contains("\tquorum\tok\t-\n"), "{ready}");
        let live = good(&server, &["--admin", address, "health", "--alive"]);
        assert!(live.contains("\tloop\tok\t-\n") && !live.contains("quorum"), "{live}");
    }
    let json = good(&server, &["health", "--admin", &port, "-o", "json"]);
    assert!(json.contains(r#""check":"loop","health":"ok","remark":null}"#), "{json}");
    bad(&server, 2, &["health", "--admin", &port, "--synced"]);
    let nobody = free_address().to_string();
    assert!(bad(&server, 7, &["health", "--admin", &nobody]).contains("admin.enableServer=true"));
    good(&server, &["wait", "--quorum", "--admin", &socket]);
    let late =
        zkctl(server.address(), &["wait", "--quorum", "--admin", &nobody, "--timeout", "0.3"]);
    assert!(late.exit != 0 && late.error.contains("after 300 ms"), "{late:?}");
    let gone = format!("{socket}.gone");
    assert!(bad(&server, 7, &["health", "--admin", &gone]).contains("agent.adminSocket"));
    let half = zkctl(server.address(), &["health", "--admin", &format!("{nobody},{port}")]);
    assert!(half.exit == 7 && half.out.contains("\tok\t"), "{half:?}");

    let by_variable = |words: &[&str]| {
        let mut command = command(&server.address().to_string(), words);
        command.env("ZKCTL_ADMIN", &socket).stdout(Stdio::piped()).stderr(Stdio::piped());
        finish(command.spawn().unwrap()).out
    };
    assert_eq!(by_variable(&["log-level"]), format!("{socket}\tinfo\n"));
    assert!(by_variable(&["health"]).contains("\thealthy\tstandalone\t"), "health ignores it");
    let lines = fed(server.address(), &["shell"], &format!("health --admin {port}\nhealth\n")).out;
    assert!(lines.contains("\tquorum\t") && lines.contains("\tstandalone\t"), "{lines}");
}

#[test]
fn a_server_without_a_quorum_is_alive_and_not_ready() {
    let scratch = ScratchDir::new("admin");
    let (mut ensemble, socket) = ensemble(&scratch, &[]);
    let address = ensemble.address(0);
    wait::until("ready", || zkctl(address, &["health", "--admin", &socket]).exit == 0);
    ensemble.servers[1..].iter_mut().for_each(TestServer::kill);
    wait::until("no quorum", || zkctl(address, &["health", "--admin", &socket]).exit == 12);
    assert!(zkctl(address, &["health", "--admin", &socket]).out.contains("\tquorum\tfailed\t"));
    good(&ensemble.servers[0], &["health", "--alive", "--admin", &socket]);
}

#[test]
fn the_log_level_is_changed_by_an_administrator() {
    let Watched { server, port, socket, scratch: _kept } =
        Watched::start(TestServerOptions::new(ServerKind::Ours));
    let set = good(&server, &["log-level", "debug", "--admin", &port]);
    assert_eq!(set, format!("{port}\tdebug\tinfo\n"));
    let shown = good(&server, &["log-level", "--admin", &port, "-o", "json"]);
    assert_eq!(shown, format!("[{{\"server\":\"{port}\",\"level\":\"debug\"}}]\n"));
    bad(&server, 2, &["log-level", "loud", "--admin", &port]);

    let ann = |words: &[&str]| good(&server, &[&["--auth", "digest:ann:pw"], words].concat());
    ann(&["acl", "set", "/", "auth::cdrwa"]);
    assert!(bad(&server, 6, &["log-level", "warn", "--admin", &port]).contains("--auth"));
    bad(&server, 6, &["--auth", "digest:ann:guess", "log-level", "warn", "--admin", &port]);
    bad(&server, 2, &["--auth", "digest:ann:pw\r\nX: y", "log-level", "warn", "--admin", &port]);
    assert!(ann(&["log-level", "warn", "--admin", &port]).ends_with("\twarn\tdebug\n"));
    assert!(good(&server, &["log-level", "info", "--admin", &socket]).ends_with("\tinfo\twarn\n"));
}

#[test]
fn top_names_busy_paths_and_clients() {
    let Watched { server, port, scratch: _kept, .. } =
        Watched::start(TestServerOptions::new(ServerKind::Ours));
    let idle = zkctl(server.address(), &["--admin", &port, "top", "clients", "-o", "table"]);
    assert!(idle.error.contains("a member counts only its own clients"), "{idle:?}");
    good(&server, &["create", "/hot"]);
    let top = |words: &[&str]| good(&server, &[&["--admin", &port, "top"], words].concat());
    wait::until("the hot path", || {
        fed(server.address(), &["shell"], &"get /hot\n".repeat(50));
        top(&["paths"]).starts_with(&format!("{port}\t/hot\t"))
    });
    assert_eq!(top(&["paths", "-n", "1", "-c", "2", "-i", "0.05"]).lines().count(), 2);
    assert!(top(&["paths", "-o", "json"]).contains(r#""path":"/hot","reads_per_s":"#));
    assert!(top(&["clients"]).starts_with(&format!("{port}\t0x")));
    assert!(top(&["clients", "-o", "table"]).contains("WRITES_PER_S"));
}

#[test]
fn top_shows_slow_requests_with_their_stages() {
    let watched =
        Watched::start(TestServerOptions::new(ServerKind::Ours).line("agent.slowRequestMs=1"));
    let server = &watched.server;
    let data = "x".repeat(1_000_000);
    let slow = |output| good(server, &["top", "slow", "--admin", &watched.socket, "-o", output]);
    good(server, &["create", "/big"]);
    wait::until("a slow write", || {
        fed(server.address(), &["shell"], &format!("set /big {data}\n"));
        slow("plain").contains("\t/big\t0x")
    });
    assert!(slow("table").contains("log="), "{}", slow("table"));
    assert!(slow("json").contains(r#""stages":{"#), "{}", slow("json"));
}

#[test]
fn the_admin_port_is_reached_by_tls() {
    let files = TestCredentials::new();
    let (options, _) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let watched =
        Watched::start(options.line("admin.forceHttps=true").line("admin.needClientAuth=true"));
    let port = watched.port.replace("127.0.0.1", "localhost");
    let ca = files.ca.display().to_string();
    let client = files.client.display().to_string();
    for address in [&port, &format!("https://{port}")] {
        let words = ["--ca", &ca, "--cert", &client, "log-level", "info", "--admin", address];
        assert_eq!(good(&watched.server, &words), format!("{port}\tinfo\tinfo\n"));
    }
    bad(&watched.server, 7, &["--ca", &ca, "log-level", "--admin", &port]);
    let plain = zkctl(watched.server.address(), &["log-level", "--admin", &port]);
    assert!(plain.exit != 0 && plain.error.contains("TLS"), "{plain:?}");
}

/// Runs a command against a listener that sends this and leaves the connection open.
fn answered_with(answer: &str, words: &[&str]) -> Ran {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let child = spawn(&address, &[words, &["--admin", &address]].concat());
    let (mut stream, _) = listener.accept().unwrap();
    BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
    stream.write_all(answer.as_bytes()).unwrap();
    ended(child)
}

#[test]
fn strange_answers_are_errors_or_printed_harmlessly() {
    let http = |status, body: &str| {
        format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    };
    let paths = http(200, r#"{"paths":[{"path":"/\u001b[2J\n\u009b"}]}"#);
    for output in ["plain", "table", "json"] {
        let ran = answered_with(&paths, &["top", "paths", "-o", output]);
        assert!(ran.out.contains("u001b[2J") && !ran.out.contains(['\x1b', '\u{9b}']), "{ran:?}");
    }
    for (answer, exit, words) in [
        (http(503, r#"{"error":"a\u001bb"}"#), 1, "a\\u001bb"),
        (http(200, "{}"), 1, "did not come from zk-agent"),
        (http(404, "<html>"), 1, "exists only on zk-agent"),
        ("imok\n".to_owned(), 7, "not HTTP"),
    ] {
        let ran = answered_with(&answer, &["top", "paths"]);
        assert!(ran.exit == exit && ran.out.is_empty() && ran.error.contains(words), "{ran:?}");
    }
    let loading = http(200, "ok\n");
    assert_eq!(answered_with(&loading, &["health", "--alive"]).exit, 0);
    assert_eq!(answered_with(&loading, &["health"]).exit, 1, "readiness needs its checks");
    let ran = answered_with("", &["top", "paths", "--timeout", "1"]);
    assert!(ran.exit == 8 && ran.error.contains("no answer within 1000 ms"), "{ran:?}");
}
