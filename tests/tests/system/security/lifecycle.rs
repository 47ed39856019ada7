//! Revoking certificates, reissuing them and rotating the CA, as described in the manual.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Output};

use zk_secure::certificate;
use zk_secure::store;
use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::program::{self, zkctl_binary};
use zk_tests::raw::new_session;
use zk_tests::rolling::{RollingEnsemble, host};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{four_letter, record, wait};
use zk_wire::Op;

const CRL: &str = "zk-tls/revoked.crl";
/// The create flag for an ephemeral znode.
const EPHEMERAL: i32 = 1;
/// The create flag for a sequential znode.
const SEQUENTIAL: i32 = 2;

/// The directory in which an operator runs `zkctl tls`.
struct WorkingDirectory(ScratchDir);

impl WorkingDirectory {
    /// Creates `zk-tls` with certificates for these hosts.
    fn init(hosts: &str) -> WorkingDirectory {
        let dir = WorkingDirectory(ScratchDir::new("tls-lifecycle"));
        dir.tls(&format!("init {hosts}"));
        dir
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Replaces a file atomically, because a server may read it at any time.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.path("partial"), text).unwrap();
        fs::rename(self.path("partial"), self.path(name)).unwrap();
    }

    fn copy(&self, from: &str, to: &str) {
        self.write(to, &self.read(from));
    }

    fn output(&self, arguments: &str) -> Output {
        let mut command = Command::new(zkctl_binary());
        command.env_clear().env("HOME", self.0.path()).current_dir(self.0.path());
        command.arg("tls").args(arguments.split(' ')).output().unwrap()
    }

    /// Runs `zkctl tls`, checks its exit code, and returns its standard error.
    #[track_caller]
    fn tls_exits(&self, code: i32, arguments: &str) -> String {
        let output = self.output(arguments);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    #[track_caller]
    fn tls(&self, arguments: &str) -> String {
        self.tls_exits(0, arguments)
    }

    /// Returns whether a client and a server accept each other's certificates.
    fn connects(&self, address: SocketAddr, ca: &str, certificate: &str) -> bool {
        self.output(&format!("check {address} --ca {ca} --cert {certificate}")).status.success()
    }

    fn tunnel(&self, address: SocketAddr, certificate: &str) -> TlsTunnel {
        TlsTunnel::new(
            address,
            &settings(&self.path("zk-tls/ca.pem"), Some(&self.path(certificate))),
        )
    }

    /// Returns whether a port answers a request from the holder of a certificate.
    fn answers(&self, address: SocketAddr, certificate: &str, request: &str) -> bool {
        let tunnel = self.tunnel(address, certificate);
        four_letter::try_ask(tunnel.address(), request).is_some_and(|reply| !reply.is_empty())
    }

    fn with_stores(
        &self,
        options: TestServerOptions,
        prefix: &str,
        key: &str,
        trust: &str,
    ) -> TestServerOptions {
        options
            .line(&format!("{prefix}.keyStore.location={}", self.path(key).display()))
            .line(&format!("{prefix}.trustStore.location={}", self.path(trust).display()))
    }

    /// Starts a standalone server with the certificate of `localhost`.
    fn start(&self, options: TestServerOptions, address: SocketAddr) -> TestServer {
        let options = self.with_stores(options, "ssl", "zk-tls/localhost.pem", "zk-tls/ca.pem");
        TestServer::start(with_secure_port(options, address))
    }

    /// Starts three members with copies of their files, named `key-INDEX` and `trust-INDEX`.
    fn start_ensemble(&self, lines: &[&str]) -> (RollingEnsemble, [SocketAddr; 3]) {
        let addresses =
            [0, 1, 2].map(|at| SocketAddr::new(host(at).parse().unwrap(), free_address().port()));
        let mut servers = RollingEnsemble::start(&[ServerKind::Ours; 3], |at, options| {
            let key = format!("key-{at}");
            let trust = format!("trust-{at}");
            self.copy(&format!("zk-tls/{}.pem", host(at)), &key);
            self.copy("zk-tls/ca.pem", &trust);
            let options = self.with_stores(options, "ssl", &key, &trust);
            let options = self.with_stores(options, "ssl.quorum", &key, &trust);
            with_secure_port(options, addresses[at]).line("sslQuorum=true").lines(lines)
        });
        servers.wait_serving();
        (servers, addresses)
    }

    /// Adds the CRL to a running server's configuration, and reloads it.
    fn enable_crl(&self, server: &TestServer, prefix: &str) {
        let path = server.home().join("zoo.cfg");
        let line = format!("\n{prefix}.crlFile={}\n", self.path(CRL).display());
        fs::write(&path, fs::read_to_string(&path).unwrap() + &line).unwrap();
        server.signal("HUP");
        server.wait_line(&format!("settings: reloaded {prefix}.crlFile"));
    }
}

fn with_secure_port(options: TestServerOptions, address: SocketAddr) -> TestServerOptions {
    options
        .line(&format!("secureClientPort={}", address.port()))
        .line(&format!("secureClientPortAddress={}", address.ip()))
}

/// Goal: a reload closes a revoked client's connections and rejects its new ones, also after a restart.
#[test]
fn a_revoked_client_loses_access() {
    let dir = WorkingDirectory::init("localhost");
    dir.tls("client bob");
    let address = free_address();
    let mut server = dir.start(TestServerOptions::new(ServerKind::Ours).managed(), address);
    let tunnel = dir.tunnel(address, "zk-tls/bob.pem");
    let mut connection = RawSession::open(tunnel.address());

    dir.tls("revoke bob");
    dir.enable_crl(&server, "ssl");
    wait::until("bob is rejected", || !dir.answers(address, "zk-tls/bob.pem", "ruok"));
    server.wait_line("was revoked");
    assert!(
        RawSession::try_open(tunnel.address()).is_none(),
        "the TLS session must not be resumed"
    );
    assert!(connection.receive_or_end().is_none());

    server.terminate();
    server.respawn_keeping_config();
    wait::until("others connect", || dir.connects(address, "zk-tls/ca.pem", "zk-tls/client.pem"));
    assert!(dir.tls("renew").contains("skipped bob"));
    assert!(!dir.answers(address, "zk-tls/bob.pem", "ruok"));
    dir.tls("renew bob");
    assert!(dir.answers(address, "zk-tls/bob.pem", "ruok"));
}

/// Goal: a CA from an earlier release revokes current, replaced and deleted certificates, and each
/// revocation keeps the earlier ones.
#[test]
fn a_directory_of_an_earlier_release_revokes_certificates() {
    let dir = WorkingDirectory(ScratchDir::new("tls-released"));
    let archive = program::root().join("tests/fixtures/released/2b9fb30/zk-tls.tar.gz");
    fs::create_dir(dir.path("zk-tls")).unwrap();
    program::run(Command::new("tar").arg("-xzf").arg(archive).current_dir(dir.path("zk-tls")));
    dir.copy("zk-tls/ann.pem", "replaced.pem");
    dir.tls("renew ann");
    fs::rename(dir.path("zk-tls/ann.pem"), dir.path("deleted.pem")).unwrap();
    dir.tls("client bob");
    dir.copy("zk-tls/bob.pem", "single.pem");
    dir.tls("renew bob");
    let address = free_address();
    let server = dir.start(TestServerOptions::new(ServerKind::Ours), address);
    let revoked = ["replaced.pem", "deleted.pem", "single.pem", "zk-tls/client.pem"];
    assert!(revoked.iter().all(|file| dir.answers(address, file, "ruok")));

    for command in ["revoke ann", "revoke single.pem client", "revoke client", "revoke"] {
        dir.tls(command);
    }
    dir.enable_crl(&server, "ssl");
    for file in revoked {
        wait::until(file, || !dir.answers(address, file, "ruok"));
    }
    assert!(dir.answers(address, "zk-tls/bob.pem", "ruok"));
}

#[test]
fn the_admin_and_metrics_ports_reject_a_revoked_certificate() {
    const REQUEST: &str = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let dir = WorkingDirectory::init("localhost");
    dir.tls("client bob");
    dir.tls("revoke bob");
    let admin = free_address();
    let metrics = free_address();
    let provider = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
    let mut options = TestServerOptions::new(ServerKind::Ours)
        .lines(&["admin.enableServer=true", "admin.forceHttps=true", "admin.needClientAuth=true"])
        .lines(&["admin.serverAddress=127.0.0.1", "metricsProvider.httpHost=127.0.0.1"])
        .line(&format!("admin.serverPort={}", admin.port()))
        .line(&format!("metricsProvider.className={provider}"))
        .line(&format!("metricsProvider.httpsPort={}", metrics.port()));
    let ports = [("ssl", admin), ("metricsProvider.ssl", metrics)];
    for (prefix, _) in ports {
        options = dir.with_stores(options, prefix, "zk-tls/localhost.pem", "zk-tls/ca.pem");
    }
    let server = dir.start(options, free_address());
    for (prefix, address) in ports {
        assert!(dir.answers(address, "zk-tls/bob.pem", REQUEST), "{prefix}");
        dir.enable_crl(&server, prefix);
        wait::until(prefix, || !dir.answers(address, "zk-tls/bob.pem", REQUEST));
        assert!(dir.answers(address, "zk-tls/client.pem", REQUEST), "{prefix}");
    }
}

/// Goal: a client that is revoked while its server has no leader loses its session later.
/// Method: the session's timeout is longer than the test may wait.
#[test]
fn a_revoked_session_ends_once_there_is_a_leader() {
    let dir = WorkingDirectory::init("127.0.0.1 127.0.0.2 127.0.0.3 --also localhost");
    let patient = ["maxSessionTimeout=600000", "agent.holdMs=60000"];
    let (mut servers, addresses) = dir.start_ensemble(&patient);
    let at = (servers.wait_serving() + 1) % 3;
    let tunnel = dir.tunnel(addresses[at], "zk-tls/client.pem");
    let mut holder = RawSession::with_handshake(tunnel.address(), &new_session(600_000)).unwrap();
    holder.create("/lock", EPHEMERAL);
    let others = [(at + 1) % 3, (at + 2) % 3];
    for other in others {
        servers.ensemble.servers[other].kill();
    }
    servers.wait_line(at, "clients: held");

    holder.send(Op::CREATE, &record::create("/queued", b"", 0));
    dir.tls("revoke client");
    dir.enable_crl(&servers.ensemble.servers[at], "ssl");
    assert!(holder.receive_or_end().is_none());
    for other in others {
        servers.ensemble.servers[other].respawn_keeping_config();
    }
    servers.wait_serving();
    let mut observer = RawSession::open(servers.ensemble.address(at));
    wait::until("the lock is released", || observer.children("/") == ["zookeeper"]);
}

#[test]
fn a_revoked_member_rejoins_only_with_a_new_certificate() {
    let dir = WorkingDirectory::init("127.0.0.1 127.0.0.2 127.0.0.3");
    let (mut servers, _) = dir.start_ensemble(&[]);
    dir.tls("revoke 127.0.0.3");
    for server in &servers.ensemble.servers[..2] {
        dir.enable_crl(server, "ssl.quorum");
    }
    servers.wait_line(0, "was revoked");
    servers.wait_line(1, "was revoked");
    wait::until("the revoked member has lost its links", || servers.ensemble.mode(2).is_none());
    servers.ensemble.wait_serving(2);
    assert_eq!(servers.ensemble.mode(2), None);

    dir.tls("renew 127.0.0.3");
    dir.copy("zk-tls/127.0.0.3.pem", "key-2");
    servers.wait_serving();
}

#[test]
fn a_failed_revocation_leaves_the_crl_unchanged() {
    let dir = WorkingDirectory::init("localhost");
    dir.tls("init localhost --dir other");
    dir.tls("revoke --dir other");
    dir.tls("revoke localhost");
    let list = dir.read(CRL);
    dir.tls_exits(2, "revoke client nobody");
    assert!(dir.tls_exits(1, "revoke client ca").contains("rotate the CA"));
    assert!(dir.tls_exits(1, "revoke other/client.pem").contains("another CA"));
    assert_eq!(dir.read(CRL), list);
    for (file, content, reason) in [
        (CRL, list[..list.len() / 2].to_owned(), "damaged"),
        (CRL, dir.read("other/revoked.crl"), "another CA"),
        ("zk-tls/ca.key", dir.read("other/ca.key"), "does not belong"),
        ("zk-tls/issued.txt", "xyz client\n".to_owned(), "line 1"),
    ] {
        let original = dir.read(file);
        dir.write(file, &content);
        let before = dir.read(CRL);
        assert!(dir.tls_exits(1, "revoke client").contains(reason), "{file}: {reason}");
        assert_eq!(dir.read(CRL), before);
        dir.write(file, &original);
    }
}

#[test]
fn concurrent_revocations_are_all_kept() {
    let dir = &WorkingDirectory::init("localhost");
    std::thread::scope(|scope| {
        for index in 0..8 {
            scope.spawn(move || {
                dir.tls(&format!("client app{index}"));
                dir.tls(&format!("revoke app{index}"));
            });
        }
    });
    assert_eq!(dir.tls("renew").matches("skipped").count(), 8);
}

#[test]
fn the_crl_is_valid_as_long_as_the_ca() {
    let dir = WorkingDirectory::init("localhost");
    dir.tls("revoke client");
    let lists = store::load_crls(dir.read(CRL).as_bytes()).unwrap();
    let trusted = store::load_trusted(dir.read("zk-tls/ca.pem").as_bytes(), "").unwrap().value;
    let ca = certificate::read(&trusted[0]).unwrap();
    assert_eq!(certificate::CrlFields::read(&lists[0]).unwrap().next_update_s, Some(ca.not_after));
}

#[test]
fn a_certificate_is_reissued_for_a_new_address() {
    let dir = WorkingDirectory::init("localhost --also 127.0.0.2");
    let moved = SocketAddr::from(([127, 0, 0, 3], free_address().port()));
    let server = dir.start(TestServerOptions::new(ServerKind::Ours), moved);
    let connects = || dir.connects(moved, "zk-tls/ca.pem", "zk-tls/client.pem");
    assert!(!connects());
    assert!(dir.tls_exits(4, "host localhost").contains("--replace"));

    let warning = dir.tls("host localhost --replace --also 127.0.0.3");
    assert!(warning.contains("no longer contains 127.0.0.2;"), "{warning}");
    server.signal("HUP");
    wait::until("the new address is accepted", connects);

    dir.tls("client 127.0.0.4");
    assert!(dir.tls_exits(1, "host 127.0.0.4 --replace").contains("not a host certificate"));
}

/// Goal: rotating the CA causes no election and closes no connection, and may pause anywhere.
/// Method: after every change to a server, that server must still complete a handshake with the
/// others. A final rolling restart shows that nothing depended on the old connections.
#[test]
fn the_ca_is_rotated_without_downtime() {
    const HOSTS: &str = "127.0.0.1 127.0.0.2 127.0.0.3 --also localhost";
    let dir = WorkingDirectory::init(HOSTS);
    let (mut servers, addresses) = dir.start_ensemble(&[]);
    let epoch = servers.ensemble.epoch(0);
    let tunnel = dir.tunnel(addresses[0], "zk-tls/client.pem");
    let mut old_client = RawSession::open(tunnel.address());
    // The leader comes last, so that it never loses the links to both followers at once.
    let leader = servers.wait_serving();
    let order = [1, 2, 3].map(|offset| (leader + offset) % 3);
    let mut new_client = None;
    dir.tls(&format!("init {HOSTS} --dir new"));
    dir.write("zk-tls/ca.pem", &(dir.read("zk-tls/ca.pem") + &dir.read("new/ca.pem")));
    // The old CA can still revoke during the rotation.
    dir.tls("revoke");

    // Each step installs a file, and is complete once a client with these files gets this result.
    for (source, store, ca, certificate, is_accepted) in [
        ("zk-tls/ca.pem", "trust", "zk-tls/ca.pem", "new/client.pem", true),
        ("new/HOST.pem", "key", "new/ca.pem", "zk-tls/client.pem", true),
        ("new/ca.pem", "trust", "new/ca.pem", "zk-tls/client.pem", false),
    ] {
        for at in order {
            let server = &servers.ensemble.servers[at];
            let is_loaded = || dir.connects(addresses[at], ca, certificate) == is_accepted;
            assert!(!is_loaded(), "{source}");
            dir.copy(&source.replace("HOST", &host(at)), &format!("{store}-{at}"));
            server.signal("HUP");
            wait::until(source, is_loaded);
            dir.tls(&format!("check {}", server.home().join("zoo.cfg").display()));
            assert!(dir.connects(addresses[at], "zk-tls/ca.pem", "new/client.pem"));
            servers.wait_serving();
            let (_, client) = new_client.get_or_insert_with(|| {
                let tunnel = dir.tunnel(addresses[at], "new/client.pem");
                let client = RawSession::open(tunnel.address());
                (tunnel, client)
            });
            client.create("/step-", SEQUENTIAL);
            if is_accepted {
                old_client.create("/step-", SEQUENTIAL);
            }
        }
    }
    assert!(old_client.receive_or_end().is_none());
    servers.wait_line(order[0], "not in the trust store");
    assert!(servers.ensemble.servers[order[0]].output().contains("peers: refused"));
    assert_eq!(servers.ensemble.epoch(0), epoch);
    for at in 0..3 {
        servers.ensemble.restart_keeping_config(at);
        servers.wait_serving();
    }
}

#[test]
fn a_certificate_without_a_subject_causes_a_warning() {
    let dir = WorkingDirectory::init("localhost");
    let key = rcgen::KeyPair::generate().unwrap();
    let mut ca = rcgen::CertificateParams::default();
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    dir.write("own-ca.pem", &ca.self_signed(&key).unwrap().pem());
    let issuer = rcgen::Issuer::new(ca, key);
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["app.example".to_owned()]).unwrap();
    params.distinguished_name = rcgen::DistinguishedName::new();
    dir.write("app.pem", &(params.signed_by(&key, &issuer).unwrap().pem() + &key.serialize_pem()));

    assert!(dir.tls("check app.pem --ca own-ca.pem").contains("has no subject"));
    assert_eq!(dir.tls("check zk-tls/client.pem"), "");
}

#[test]
fn revoking_a_name_covers_unrecorded_certificates_in_other_files() {
    let dir = WorkingDirectory::init("localhost");
    dir.tls("client bob");
    dir.copy("zk-tls/bob.pem", "zk-tls/bob-2026.pem");
    dir.tls("renew bob");
    fs::remove_file(dir.path("zk-tls/issued.txt")).unwrap();
    dir.tls("revoke bob");
    for (name, is_revoked) in [("bob", true), ("bob-2026", true), ("client", false)] {
        let remarks = dir.tls(&format!("check zk-tls/{name}.pem"));
        assert_eq!(remarks.contains("is revoked by"), is_revoked, "{name}: {remarks}");
    }
}

#[test]
fn a_file_is_checked_with_the_ca_next_to_it() {
    let dir = WorkingDirectory::init("localhost --dir app");
    dir.tls("check app/client.pem");
    dir.copy("app/client.pem", "alone.pem");
    let output = dir.output("check alone.pem");
    assert!(String::from_utf8_lossy(&output.stdout).contains("with --ca"), "{output:?}");
}
