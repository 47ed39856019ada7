//! The expiring certificates of connected clients, in `zkctl health`, the console's API and the
//! metrics.

use std::fs;
use std::process::Command;

use zk_tests::certificates::{CertificateSpec, TestAuthority};
use zk_tests::credentials::TestCredentials;
use zk_tests::fixture::RawSession;
use zk_tests::program::{run, zkctl_binary};
use zk_tests::raw::new_session;
use zk_tests::server::TestServer;
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{four_letter, wait};

use crate::admin::http::{Admin, call_socket, options};

/// Goal: anyone learns that a client's certificate expires soon, only an administrator learns whose
/// it is, and nothing else changes. A short-lived certificate is not reported, and the warning ends
/// with the last connection.
#[test]
fn an_expiring_client_certificate_is_reported_while_it_is_connected() {
    let files = TestCredentials::new();
    let socket = files.home().join("admin.sock");
    let socket_line = format!("agent.adminSocket={}", socket.display());
    let (options, secure) = files.enable_tls(options(&[&socket_line]));
    let server = TestServer::start(options);
    let admin = Admin::of(&server);
    let connect = |name: &str, age_days, days| {
        let spec = CertificateSpec { name: name.into(), age_days, days, ..Default::default() };
        let certificate = files.authority.issue(spec);
        let tunnel = TlsTunnel::new(secure, &settings(&files.ca, Some(&certificate)));
        RawSession::with_handshake(tunnel.address(), &new_session(30_000)).expect("a session")
    };
    let get = |path| admin.get(path).text();
    let expiring = || admin.metric("zk_agent_tls_client_certificates_expiring");
    let health = |arguments: &[&str]| {
        let mut command = Command::new(zkctl_binary());
        command.env_clear().args(["-s", &server.address().to_string(), "health"]).args(arguments);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };

    let _daily = connect("daily", Some(1), Some(0));
    assert!(!get("/metrics").contains("zk_agent_tls_client_certificate"));
    let _fresh = connect("fresh", None, None);
    assert_eq!(expiring(), Some(0.0));
    assert!(!health(&[]).contains("warning"));

    let orders = connect("orders", Some(360), Some(5));
    assert_eq!(expiring(), Some(1.0));
    let expires_s = admin.metric("zk_agent_tls_client_certificate_expiry_seconds").unwrap();
    let now_ms = admin.json("/api/status")["now_ms"].as_f64().unwrap();
    assert_eq!(((expires_s - now_ms / 1000.0) / 86_400.0) as i64, 5);
    assert_eq!(admin.get("/health/ready").status, 200);
    for public in [health(&[]), get("/api/status"), four_letter::ask(server.address(), "self")] {
        assert!(public.contains("a connected client's certificate expires on"), "{public}");
        assert!(!public.contains("orders"), "{public}");
    }
    assert!(!get("/metrics").contains("orders"));
    let private = health(&["--admin", socket.to_str().unwrap()]);
    assert!(private.contains("the client certificate of \"CN=orders,O=Example\""), "{private}");
    assert!(!private.contains("daily") && !private.contains("fresh"), "{private}");

    let status = call_socket(&socket, "GET /api/status", b"").json();
    assert!(status["private_warnings"][0].as_str().unwrap().contains("CN=orders"), "{status}");
    let bundle = files.home().join("bundle.tar.gz");
    run(Command::new(zkctl_binary())
        .env_clear()
        .args(["-s", &server.address().to_string(), "debug", "bundle", "--admin"])
        .args([&socket, &bundle]));
    let contents = run(Command::new("tar").arg("-xOf").arg(&bundle));
    assert!(
        contents.contains("a connected client's certificate") && !contents.contains("(serial ")
    );

    let listed = call_socket(&socket, "GET /api/clients", b"").json();
    let mut certificates =
        listed["clients"].as_array().unwrap().iter().map(|row| &row["certificate"]);
    let certificate = certificates.find(|it| it["subject"] == "CN=orders,O=Example").unwrap();
    assert_eq!(certificate["expires"].as_f64(), Some(expires_s));

    drop(orders);
    wait::until("the warning ends", || !health(&[]).contains("warning"));
}

/// Goal: the CA that has issued a client's certificate is reported, but no CA further up, which the
/// server may not need.
#[test]
fn an_expiring_issuer_of_a_client_certificate_is_reported() {
    let files = TestCredentials::new();
    let (options, secure) = files.enable_tls(options(&[]));
    let server = TestServer::start(options);
    let admin = Admin::of(&server);
    let connect = |name: &str, issuers: &[&TestAuthority]| {
        let certificate = issuers[0].issue_client(name);
        let parts = issuers.iter().map(|issuer| issuer.path());
        let parts = [certificate.clone()].into_iter().chain(parts);
        let chain: String = parts.map(|path| fs::read_to_string(path).unwrap()).collect();
        fs::write(&certificate, chain).unwrap();
        let tunnel = TlsTunnel::new(secure, &settings(&files.ca, Some(&certificate)));
        RawSession::with_handshake(tunnel.address(), &new_session(30_000)).expect("a session")
    };
    let named = |name: &str| CertificateSpec { name: name.into(), ..Default::default() };
    let ending = CertificateSpec { age_days: Some(360), days: Some(5), ..named("ending") };
    let ending = files.authority.intermediate(&ending);

    let _indirect = connect("indirect", &[&ending.intermediate(&named("lasting")), &ending]);
    assert_eq!(admin.metric("zk_agent_tls_client_certificates_expiring"), Some(0.0));
    let _direct = connect("direct", &[&ending]);
    assert_eq!(admin.metric("zk_agent_tls_client_certificates_expiring"), Some(1.0));
    let status = admin.get("/api/status").text();
    assert!(status.contains("certificate is from an intermediate CA that expires on"), "{status}");
}

#[test]
fn zkctl_names_its_own_expired_certificate() {
    let files = TestCredentials::new();
    let (options, secure) = files.enable_tls(options(&[]));
    let _server = TestServer::start(options);
    let spec = CertificateSpec { name: "old".into(), expired: true, ..Default::default() };
    let mut command = Command::new(zkctl_binary());
    command.env_clear().args(["-s", &format!("{secure},{secure}"), "ls", "/", "--ca"]);
    let output = command.arg(&files.ca).arg("--cert").arg(files.authority.issue(spec)).output();
    let error = String::from_utf8(output.unwrap().stderr).unwrap();
    assert!(error.contains("old.pem expired on"), "{error}");
}
