//! The metrics of TLS and SASL, as Prometheus reads them from the admin port.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use zk_secure::{certificate, store};
use zk_tests::certificates::{CertificateSpec, TestAuthority};
use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::raw::new_session;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::wait;
use zk_tests::wait::DEADLINE;
use zkclient::{Client, Sasl, Settings};

/// Settings with an admin port, and its address.
fn with_admin() -> (TestServerOptions, SocketAddr) {
    let admin = free_address();
    let options = TestServerOptions::new(ServerKind::Ours).line("admin.enableServer=true");
    (options.line(&format!("admin.serverPort={}", admin.port())), admin)
}

/// Waits until the samples of `zk_agent_FAMILY` that are not 0 are exactly these, as labels and value.
#[track_caller]
fn expect(admin: SocketAddr, family: &str, expected: &[(&str, i64)]) {
    let prefix = format!("zk_agent_{family}{{");
    let mut last = String::new();
    let reached = wait::within(DEADLINE, || {
        let mut stream = TcpStream::connect(admin).unwrap();
        let mut text = String::new();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_string(&mut text).unwrap();
        let found: Vec<(&str, i64)> = text
            .lines()
            .filter_map(|line| line.strip_prefix(&prefix)?.split_once("} "))
            .map(|(labels, value)| (labels, value.parse::<f64>().unwrap() as i64))
            .filter(|(_, value)| *value != 0)
            .collect();
        last = format!("{found:?}");
        (found == expected).then_some(())
    });
    assert!(reached.is_some(), "{family}: expected {expected:?}, found {last}");
}

/// When the first certificate in a file expires.
fn expiry_s(path: &Path) -> i64 {
    let all = store::load_trusted(&std::fs::read(path).unwrap(), "").unwrap().value;
    certificate::read(&all[0]).unwrap().not_after
}

fn wish(name: &str, host: &str) -> CertificateSpec {
    CertificateSpec {
        name: name.to_owned(),
        hosts: vec![host.to_owned()],
        ..CertificateSpec::default()
    }
}

/// Goal: each client is counted once, under the reason for which it was refused.
#[test]
fn handshakes_are_counted_by_their_result() {
    let files = TestCredentials::new();
    let (options, admin) = with_admin();
    let options = options.line("ssl.clientHostnameVerification=true");
    let (options, secure) = files.enable_tls(options.line("nio.sessionlessCnxnTimeout=5000"));
    let _server = TestServer::start(options);
    let mut silent = TcpStream::connect(secure).unwrap();
    silent.write_all(&[0x16, 3, 1]).unwrap();
    let mut plain = TcpStream::connect(secure).unwrap();
    plain.write_all(b"ruok").unwrap();
    let connects = |own: Option<&Path>| {
        let tunnel = TlsTunnel::new(secure, &settings(&files.ca, own));
        RawSession::with_handshake(tunnel.address(), &new_session(30_000)).is_some()
    };
    assert!(connects(Some(&files.server)));
    assert!(!connects(None));
    for refused in [
        TestAuthority::new(files.home(), "other").issue_server("stranger"),
        files.authority.issue(CertificateSpec { expired: true, ..wish("old", "127.0.0.1") }),
        files.authority.issue(wish("elsewhere", "127.0.0.2")),
        files
            .authority
            .issue(CertificateSpec { usage: (true, false), ..wish("no-client", "127.0.0.1") }),
    ] {
        assert!(!connects(Some(&refused)), "{}", refused.display());
    }
    let results = [
        r#"port="client",version="TLSv1.3",result="ok""#,
        r#"port="client",version="TLSv1.3",result="no_certificate""#,
        r#"port="client",version="TLSv1.3",result="unknown_ca""#,
        r#"port="client",version="TLSv1.3",result="expired""#,
        r#"port="client",version="TLSv1.3",result="name""#,
        r#"port="client",version="TLSv1.3",result="usage""#,
        r#"port="client",version="none",result="timeout""#,
        r#"port="client",version="none",result="plain_text""#,
    ];
    expect(admin, "tls_handshakes_total", &results.map(|labels| (labels, 1)));
    expect(admin, "tls_handshake_seconds_count", &[(r#"port="client""#, 1)]);
}

/// Goal: the dates are those of the certificates in use, also after a reload that is refused.
#[test]
fn dates_follow_the_reloads_that_are_taken() {
    let files = TestCredentials::new();
    let (options, admin) = with_admin();
    let server = TestServer::start(files.enable_tls(options).0);
    let leaf = r#"use="client",role="leaf""#;
    let trust = r#"use="client",role="trust""#;
    let dates = [(leaf, expiry_s(&files.server)), (trust, expiry_s(&files.ca))];
    expect(admin, "tls_certificate_expiry_seconds", &dates);
    expect(admin, "tls_last_reload_success", &[(r#"use="client""#, 1)]);

    // Without a signal each change of the file is one reload.
    let replace =
        |text: String| std::fs::rename(files.write("next", &text), &files.server).unwrap();
    replace("no certificate".to_owned());
    server.wait_line("certificates: refused");
    let refused = (r#"use="client",result="refused""#, 1);
    expect(admin, "tls_reloads_total", &[refused]);
    expect(admin, "tls_last_reload_success", &[]);
    expect(admin, "tls_certificate_expiry_seconds", &dates);

    let renewed =
        files.authority.issue(CertificateSpec { days: Some(9), ..wish("renewed", "localhost") });
    replace([&renewed, &files.ca].map(|path| std::fs::read_to_string(path).unwrap()).concat());
    expect(admin, "tls_reloads_total", &[(r#"use="client",result="ok""#, 1), refused]);
    expect(admin, "tls_last_reload_success", &[(r#"use="client""#, 1)]);
    let issuer = (r#"use="client",role="issuer""#, expiry_s(&files.ca));
    let dates = [(leaf, expiry_s(&renewed)), issuer, dates[1]];
    expect(admin, "tls_certificate_expiry_seconds", &dates);
}

#[test]
fn sasl_exchanges_are_counted_by_their_result() {
    let files = TestCredentials::new();
    let (options, admin) = with_admin();
    let server = TestServer::start(files.enable_sasl(options));
    for password in ["bobsecret", "wrong", "bobsecret"] {
        let sasl = Some(Sasl::Digest { user: "bob".to_owned(), password: password.to_owned() });
        let servers = server.address().to_string();
        let client = Client::connect(Settings { servers, sasl, ..Settings::default() });
        assert_eq!(client.is_ok(), password != "wrong");
    }
    let ok = (r#"mechanism="DIGEST-MD5",result="ok""#, 2);
    expect(admin, "sasl_total", &[ok, (r#"mechanism="DIGEST-MD5",result="refused""#, 1)]);
}

/// Goal: each member shows the date of the other one's certificate, whichever of them has dialed.
#[test]
fn the_certificate_of_another_member_is_shown() {
    let files = TestCredentials::new();
    let mut admins = Vec::new();
    let mut dates = Vec::new();
    let members = [1, 2].map(|id| TestMember::new(id, ServerKind::Ours).on_own_host());
    let mut ensemble = TestEnsemble::start_with(&members, |at, mut options| {
        let host = members[at].quorum.ip().to_string();
        let own = files
            .authority
            .issue(CertificateSpec { days: Some(40 + at as u32), ..wish(&host, &host) });
        let (admin_options, admin) = with_admin();
        options.config.extend(admin_options.config);
        admins.push(admin);
        dates.push(expiry_s(&own));
        options
            .line("sslQuorum=true")
            .line(&format!("ssl.quorum.keyStore.location={}", own.display()))
            .line(&format!("ssl.quorum.trustStore.location={}", files.ca.display()))
    });
    ensemble.wait_serving(2);
    expect(admins[0], "tls_peer_certificate_expiry_seconds", &[(r#"sid="2""#, dates[1])]);
    expect(admins[1], "tls_peer_certificate_expiry_seconds", &[(r#"sid="1""#, dates[0])]);
}
