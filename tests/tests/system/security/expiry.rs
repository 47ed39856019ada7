//! Certificates that end, where operators look: `mntr`, `srvr`, `zkctl health`, and the line of
//! `systemctl status`. None of them changes whether the server is ready.

use std::os::unix::net::UnixDatagram;
use std::process::Command;

use zk_tests::certificates::CertificateSpec;
use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::four_letter::{ask, field};
use zk_tests::program::{run, zkctl_binary};
use zk_tests::raw::new_session;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::wait;

/// The files of a server whose certificate is good for this many days, or has expired.
fn files(days: Option<u32>) -> TestCredentials {
    let files = TestCredentials::new();
    renew(&files, days);
    files
}

/// Puts another certificate in the place of the server's.
fn renew(files: &TestCredentials, days: Option<u32>) {
    let hosts = ["localhost", "127.0.0.1"].map(str::to_owned).to_vec();
    let name = "server".to_owned();
    let expired = days.is_none();
    files.authority.issue(CertificateSpec {
        name,
        hosts,
        expired,
        days,
        ..CertificateSpec::default()
    });
}

/// A row of `mntr`, as a number.
fn figure(text: &str, name: &str) -> i64 {
    let value = field(text, name).unwrap_or_else(|| panic!("{name} is missing in {text}"));
    value.parse().unwrap_or_else(|_| panic!("{name} is no number: {value}"))
}

/// What `zkctl health` prints as JSON, and whether it finds the server well.
fn health(server: &TestServer) -> (String, bool) {
    let mut command = Command::new(zkctl_binary());
    command.env_remove("ZKCTL_SERVERS").env_remove("ZKCTL_AUTH");
    command.args(["-s", &server.address().to_string(), "-o", "json", "health"]);
    let output = command.output().expect("zkctl runs");
    (String::from_utf8(output.stdout).expect("text"), output.status.success())
}

/// Goal: handshakes are counted by how they end, and a certificate that ends soon is named in each place.
#[test]
fn a_certificate_that_ends_soon_is_shown() {
    let files = files(Some(12));
    let path = files.home().join("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    let (mut options, secure) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    options.environment.push(("NOTIFY_SOCKET".to_owned(), path.display().to_string()));
    let server = TestServer::start(options);
    wait::notification(&manager, "STATUS=CERTIFICATE for clients expires on ");

    let known = TlsTunnel::new(secure, &settings(&files.ca, Some(&files.client)));
    assert!(
        RawSession::with_handshake(known.address(), &new_session(30_000)).is_some(),
        "{:?}",
        known.errors()
    );
    let stranger = TlsTunnel::new(secure, &settings(&files.ca, None));
    assert!(RawSession::with_handshake(stranger.address(), &new_session(30_000)).is_none());

    let text = ask(server.address(), "mntr");
    let names = ["zk_tls_certificate_days", "zk_tls_handshakes", "zk_unsuccessful_handshake"];
    assert_eq!(names.map(|name| figure(&text, name)), [12, 1, 1], "{text}");
    assert!(!text.contains("zk_quorum_"), "there is no TLS between servers: {text}");
    let text = ask(server.address(), "srvr");
    assert!(text.ends_with("\nCertificate days left: clients 12\n"), "{text}");

    let (text, is_well) = health(&server);
    assert!(is_well && text.contains("\"certificate_days\":12"), "{text}");
    assert!(text.contains("its certificate for clients expires in 12 days"), "{text}");
}

/// Goal: an expired certificate is reported, but does not affect readiness. Its replacement takes
/// effect without a restart, and the counters keep their values.
#[test]
fn an_expired_certificate_does_not_change_readiness() {
    let files = files(None);
    let path = files.home().join("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    let (mut options, secure) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    options.environment.push(("NOTIFY_SOCKET".to_owned(), path.display().to_string()));
    let server = TestServer::start(options);
    wait::notification(&manager, "READY=1");
    wait::notification(&manager, "STATUS=CERTIFICATE for clients expired on ");
    let (text, is_well) = health(&server);
    assert!(is_well && text.contains("its certificate for clients has expired"), "{text}");
    RawSession::open(server.address()).create("/plain", 0);

    let known = TlsTunnel::new(secure, &settings(&files.ca, Some(&files.client)));
    assert!(
        RawSession::with_handshake(known.address(), &new_session(30_000)).is_none(),
        "it has expired"
    );
    renew(&files, Some(50));
    server.signal("HUP");
    wait::notification(&manager, "STATUS=Standalone");
    assert!(
        RawSession::with_handshake(known.address(), &new_session(30_000)).is_some(),
        "{:?}",
        known.errors()
    );
    let text = ask(server.address(), "mntr");
    let names = ["zk_tls_certificate_days", "zk_tls_handshakes", "zk_unsuccessful_handshake"];
    assert_eq!(names.map(|name| figure(&text, name)), [50, 1, 1], "{text}");
}

/// Goal: the certificate between servers has rows of its own. Where clients connect without TLS there are no
/// rows for theirs.
#[test]
fn the_certificate_between_servers_is_shown() {
    let files = files(Some(20));
    let lines = [
        "sslQuorum=true".to_owned(),
        format!("ssl.quorum.keyStore.location={}", files.server.display()),
        format!("ssl.quorum.trustStore.location={}", files.ca.display()),
    ];
    let mut ensemble = TestEnsemble::start(
        &[(ServerKind::Ours, "participant"); 3],
        &lines.each_ref().map(String::as_str),
    );
    let leader = ensemble.wait_serving(3);
    let text = ask(ensemble.address(leader), "mntr");
    assert_eq!(figure(&text, "zk_quorum_tls_certificate_days"), 20, "{text}");
    // Each of the others has a connection for proposals.
    assert!(figure(&text, "zk_quorum_tls_handshakes") >= 2, "{text}");
    assert!(field(&text, "zk_quorum_unsuccessful_handshake").is_some(), "{text}");
    for name in ["zk_tls_certificate_days", "zk_tls_handshakes", "zk_tls_files_refused"] {
        assert_eq!(field(&text, name), None, "clients have no TLS: {text}");
    }
    let text = ask(ensemble.address(leader), "srvr");
    assert!(text.ends_with("\nCertificate days left: servers 20\n"), "{text}");
    let mut zkctl = Command::new(zkctl_binary());
    zkctl.args(["-s", &ensemble.address(leader).to_string(), "cluster", "status"]);
    let text = String::from_utf8(zkctl.output().expect("zkctl runs").stdout).expect("text");
    assert!(text.contains("its certificate for servers expires in 20 days"), "{text}");
    ensemble.servers[leader].wait_line("days=20 certificate=\"CN=server,O=Example for localhost");
}

/// Goal: a reload does not put an expired certificate in the place of a good one, and monitoring sees that. A list of
/// revoked certificates keeps its clients out, and its date is shown.
#[test]
fn refused_files_and_revoked_certificates_are_shown() {
    let files = files(Some(50));
    let eve = files.authority.issue_client("eve");
    let list = format!("ssl.crlFile={}", files.authority.revoke(&eve).display());
    let (options, secure) = files.enable_tls(TestServerOptions::new(ServerKind::Ours).line(&list));
    let server = TestServer::start(options);
    let connects = |own| {
        let tunnel = TlsTunnel::new(secure, &settings(&files.ca, Some(own)));
        RawSession::with_handshake(tunnel.address(), &new_session(30_000)).is_some()
    };
    let row = |name| figure(&ask(server.address(), "mntr"), name);
    assert!((0..=1).contains(&row("zk_tls_crl_days")), "the list is good for a day");
    for (days, line, rows) in [
        (None, "was not loaded: it expired", [50, 1]),
        (Some(60), "certificates: renewed", [60, 0]),
    ] {
        renew(&files, days);
        server.signal("HUP");
        server.wait_line(line);
        assert_eq!(["zk_tls_certificate_days", "zk_tls_files_refused"].map(row), rows);
        assert!(connects(&files.client) && !connects(&eve));
    }
}

/// Goal: a new certificate is taken without a signal when a link on the way to it changes, as in Kubernetes.
#[test]
fn a_link_that_changes_brings_a_new_certificate() {
    let old = files(Some(50));
    let new = files(Some(60));
    let link = old.home().join("current");
    let next = old.home().join("next");
    std::os::unix::fs::symlink(old.home(), &link).unwrap();
    std::os::unix::fs::symlink(new.home(), &next).unwrap();
    let store = format!("ssl.keyStore.location={}/server.pem", link.display());
    let options = old.enable_tls(TestServerOptions::new(ServerKind::Ours)).0.line(&store);
    let server = TestServer::start(options);
    std::fs::rename(next, link).unwrap();
    server.wait_line("certificates: renewed");
    assert_eq!(figure(&ask(server.address(), "mntr"), "zk_tls_certificate_days"), 60);
}

/// Goal: a changed certificate or users file is loaded after a first attempt has failed with EMFILE.
#[test]
fn files_are_read_again_after_a_temporary_error() {
    let files = files(Some(50));
    let users = format!("sasl.users={}", files.write("users", "alice:old\n").display());
    let server = TestServer::start(
        files.enable_tls(TestServerOptions::new(ServerKind::Ours).line(&users)).0,
    );
    let limit_open_files = |count: u32| {
        let arguments = [format!("--pid={}", server.pid()), format!("--nofile={count}:")];
        run(Command::new("prlimit").args(arguments));
    };
    limit_open_files(3);
    renew(&files, Some(60));
    files.write("users", "alice:new\n");
    for event in ["certificates: refused", "settings: users_refused"] {
        let line = server.wait_line(event);
        assert!(line.contains("Too many open files"), "{line}");
    }
    limit_open_files(1024);
    server.wait_line("settings: reloaded users");
    server.wait_line("certificates: renewed");
    assert_eq!(figure(&ask(server.address(), "mntr"), "zk_tls_certificate_days"), 60);
}
