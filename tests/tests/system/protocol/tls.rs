//! Group P: clients that connect by TLS, and what their certificates are worth.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use zk_secure::tls::{TlsConfig, TlsVersions};
use zk_tests::certificates::{CertificateSpec, TestAuthority};
use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::raw::new_session;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::TestServerOptions;
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::wait::DEADLINE;
use zk_tests::{fixture, four_letter, record, wait};
use zk_wire::acl::perms;
use zk_wire::{Acl, Code, Op, Reader};

/// A CA, and where a server with a certificate of it takes TLS.
struct Secured {
    folder: ScratchDir,
    ca: TestAuthority,
    address: SocketAddr,
}

impl Secured {
    fn new(name: &str) -> Secured {
        let folder = ScratchDir::new(name);
        let ca = TestAuthority::new(folder.path(), "ca");
        ca.issue_server("zk1");
        Secured { folder, ca, address: free_address() }
    }

    fn stores(&self, options: TestServerOptions) -> TestServerOptions {
        let file = |name: &str| self.folder.path().join(name).display().to_string();
        options
            .line("serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory")
            .line(&format!("ssl.keyStore.location={}", file("zk1.pem")))
            .line(&format!("ssl.trustStore.location={}", file("ca.pem")))
            // ZooKeeper accepts only TLS 1.3 by default.
            .line("ssl.enabledProtocols=TLSv1.2,TLSv1.3")
    }

    /// Options of a server with a port for TLS.
    fn options(&self, options: TestServerOptions) -> TestServerOptions {
        self.stores(options)
            .line(&format!("secureClientPort={}", self.address.port()))
            .line("secureClientPortAddress=127.0.0.1")
    }

    /// Waits for the port: an Apache server opens it after the other one.
    fn wait(&self) {
        wait::until("the port for TLS", || TcpStream::connect(self.address).is_ok());
    }

    fn settings(&self, own: Option<&Path>) -> TlsConfig {
        settings(&self.ca.path(), own)
    }

    /// Whether a client with these settings gets a session; why not, by its own word.
    fn connects(&self, settings: &TlsConfig) -> Result<RawSession, Vec<String>> {
        self.wait();
        let tunnel = TlsTunnel::new(self.address, settings);
        match RawSession::with_handshake(tunnel.address(), &new_session(30_000)) {
            Some(conn) => Ok(conn),
            None => Err(tunnel.errors()),
        }
    }
}

/// The identities that the server sees, sorted.
fn identities(conn: &mut RawSession) -> Vec<(String, String)> {
    let body = conn.ok(Op::WHO_AM_I, &[]);
    let mut reader = Reader::new(&body);
    let count = reader.count("list").unwrap().unwrap_or_default();
    let mut next = || reader.string("text").unwrap().into_owned();
    let mut found: Vec<_> = (0..count).map(|_| (next(), next())).collect();
    found.sort();
    found
}

fn pair(scheme: &str, id: &str) -> (String, String) {
    (scheme.to_owned(), id.to_owned())
}

/// P1: everything goes over TLS as without it, whatever the size.
#[test]
fn a_session_over_tls_is_like_any_other() {
    let secured = Secured::new("tls-session");
    let server = fixture::server_with(|options| secured.options(options));
    let ann = secured.ca.issue_client("ann");
    for protocols in ["TLSv1.2", "TLSv1.3"] {
        let protocols = TlsVersions::parse(protocols).unwrap().0;
        let settings = TlsConfig { protocols, ..secured.settings(Some(&ann)) };
        let mut conn = secured.connects(&settings).expect("a session");
        let data = vec![7u8; 900_000];
        conn.ok(Op::CREATE, &record::create("/big", &data, 0));
        let body = conn.ok(Op::GET_DATA, &record::path_watch("/big", true));
        assert_eq!(body[4..4 + data.len()], data);
        // Requests that come together, and an event that a plain client has made.
        let mut other = RawSession::open(server.address());
        for _ in 0..500 {
            conn.send(Op::EXISTS, &record::path_watch("/big", false));
        }
        for _ in 0..500 {
            assert_eq!(conn.receive().header.code, Code::OK);
        }
        other.ok(Op::DELETE, &record::path_int("/big", -1));
        conn.ok(Op::EXISTS, &record::path_watch("/", false));
        assert_eq!(conn.events().len(), 1);
    }
}

/// P2: which clients are admitted, for each kind of certificate and each value of `ssl.clientAuth`.
#[test]
fn certificates_of_clients_are_asked_for_as_set() {
    let secured = Secured::new("tls-matrix");
    let stranger = TestAuthority::new(secured.folder.path(), "stranger");
    let issue = |name: &str, usage, expired| {
        secured.ca.issue(CertificateSpec {
            name: name.to_owned(),
            usage,
            expired,
            ..CertificateSpec::default()
        })
    };
    let clients = [
        (None, "no certificate"),
        (Some(secured.ca.issue_client("ann")), "a good one"),
        (Some(issue("late", (false, true), true)), "an expired one"),
        (Some(stranger.issue_client("eve")), "one of a foreign CA"),
        (Some(issue("box", (true, false), false)), "one for servers alone"),
    ];
    for (asked, admitted) in [
        ("none", [true, true, true, true, true]),
        ("want", [true, true, false, false, false]),
        ("need", [false, true, false, false, false]),
    ] {
        let _server =
            fixture::server_with(|o| secured.options(o).line(&format!("ssl.clientAuth={asked}")));
        for ((own, what), admitted) in clients.iter().zip(admitted) {
            let connected = secured.connects(&secured.settings(own.as_deref()));
            assert_eq!(connected.is_ok(), admitted, "{asked}, {what}: {connected:?}");
            let Ok(mut conn) = connected else { continue };
            let has_id = asked != "none" && own.is_some();
            assert_eq!(identities(&mut conn).len(), 1 + usize::from(has_id), "{asked}, {what}");
        }
    }
}

/// P3: the subject of a certificate is an identity, which appears in ACLs by its exact text.
#[test]
fn a_certificate_is_an_identity() {
    let secured = Secured::new("tls-x509");
    let server = fixture::server_with(|options| {
        let options = secured.options(options);
        options.line("X509AuthenticationProvider.superUser=CN=root,O=Example")
    });
    let mut ann =
        secured.connects(&secured.settings(Some(&secured.ca.issue_client("ann")))).unwrap();
    let id = "CN=ann,O=Example";
    assert_eq!(identities(&mut ann), [pair("ip", "127.0.0.1"), pair("x509", id)]);
    for (path, acl) in
        [("/own", Acl::new(perms::ALL, "auth", "")), ("/ann", { Acl::new(perms::ALL, "x509", id) })]
    {
        ann.ok(Op::CREATE, &record::create_acl(path, Some(b""), &[acl], 0));
    }
    let acl = Acl::new(perms::ALL, "x509", "cn=ann, o=Example");
    ann.ok(Op::CREATE, &record::create_acl("/near", Some(b""), &[acl], 0));
    let acl = Acl::new(perms::ALL, "x509", "ann");
    let refused = ann.code(Op::CREATE, &record::create_acl("/none", Some(b""), &[acl], 0));
    assert_eq!(refused, Code::INVALID_ACL);
    let read = |conn: &mut RawSession, path: &str| {
        conn.code(Op::GET_DATA, &record::path_watch(path, false)) == Code::OK
    };
    let reads = |conn: &mut RawSession| ["/own", "/ann", "/near"].map(|path| read(conn, path));
    assert_eq!(reads(&mut ann), [true, true, false]);
    let mut plain = RawSession::open(server.address());
    assert_eq!(reads(&mut plain), [false, false, false]);
    let mut root =
        secured.connects(&secured.settings(Some(&secured.ca.issue_client("root")))).unwrap();
    assert_eq!(reads(&mut root), [true, true, true]);
    assert!(identities(&mut root).contains(&pair("super", "")));
    // An auth packet brings nothing new with a certificate, and ends the connection without one.
    ann.ok(Op::AUTH, &record::auth("x509", b""));
    let reply = plain.call(Op::AUTH, &record::auth("x509", b""));
    assert_eq!(reply.header.code, Code::AUTH_FAILED);
    plain.raw.assert_closed();
}

/// If configured, a client's ID is an alternative name from its certificate. A client without such
/// a name has no ID, not even its subject. ZooKeeper uses only subjects.
#[test]
fn an_alternative_name_is_an_identity() {
    let secured = Secured::new("tls-san");
    let server = fixture::server_with(|options| {
        let options = secured.options(options).line("ssl.x509.clientCertIdType=SAN");
        let options = options.line("ssl.x509.clientCertIdSanMatchType=6");
        options.line("ssl.x509.clientCertIdSanMatchRegex=^spiffe:")
    });
    if server.kind().is_apache() {
        return;
    }
    let id = "spiffe://example.org/web";
    let hosts = vec!["https://example.org".to_owned(), id.to_owned()];
    let wish = CertificateSpec {
        name: "web".to_owned(),
        usage: (false, true),
        hosts,
        ..CertificateSpec::default()
    };
    let mut web = secured.connects(&secured.settings(Some(&secured.ca.issue(wish)))).unwrap();
    assert_eq!(identities(&mut web), [pair("ip", "127.0.0.1"), pair("x509", id)]);
    let acl = Acl::new(perms::ALL, "x509", id);
    web.ok(Op::CREATE, &record::create_acl("/web", Some(b""), &[acl], 0));
    let mut ann =
        secured.connects(&secured.settings(Some(&secured.ca.issue_client("ann")))).unwrap();
    assert_eq!(identities(&mut ann), [pair("ip", "127.0.0.1")]);
    let read = record::path_watch("/web", false);
    assert_eq!(
        (web.code(Op::GET_DATA, &read), ann.code(Op::GET_DATA, &read)),
        (Code::OK, Code::NO_AUTH)
    );
}

/// P8: plain text at the port for TLS, and the reverse.
#[test]
fn the_two_ports_are_not_confused() {
    let secured = Secured::new("tls-ports");
    let server = fixture::server_with(|options| secured.options(options));
    secured.wait();
    assert!(RawSession::with_handshake(secured.address, &new_session(30_000)).is_none());
    let settings = secured.settings(Some(&secured.ca.issue_client("ann")));
    let tunnel = TlsTunnel::new(server.address(), &settings);
    assert!(RawSession::with_handshake(tunnel.address(), &new_session(30_000)).is_none());
    let tunnel = TlsTunnel::new(secured.address, &settings);
    assert_eq!(four_letter::ask(tunnel.address(), "ruok"), "imok");
    if !server.kind().is_apache() {
        server.wait_line("sends plain text");
        server.wait_line("using TLS on a plaintext port");
        let cons = four_letter::ask(tunnel.address(), "cons");
        assert!(cons.contains(") tls=TLSv1.3 subject=CN=ann,O=Example\n"), "{cons}");
        let conf = four_letter::ask(tunnel.address(), "conf");
        let port = secured.address.port().to_string();
        assert_eq!(four_letter::field(&conf, "secureClientPort"), Some(port.as_str()));
    }
}

/// P8: one port that takes both.
#[test]
fn one_port_takes_both() {
    let secured = Secured::new("tls-either");
    let server = fixture::server_with(|o| secured.stores(o).line("client.portUnification=true"));
    let settings = secured.settings(Some(&secured.ca.issue_client("ann")));
    let tunnel = TlsTunnel::new(server.address(), &settings);
    for _ in 0..3 {
        let secure = RawSession::with_handshake(tunnel.address(), &new_session(30_000));
        let mut secure = secure.unwrap_or_else(|| panic!("{:?}", tunnel.errors()));
        let mut plain = RawSession::open(server.address());
        assert_eq!(identities(&mut secure).len(), 2);
        assert_eq!(identities(&mut plain).len(), 1);
        assert_eq!(four_letter::ask(server.address(), "ruok"), "imok");
        assert_eq!(four_letter::ask(tunnel.address(), "ruok"), "imok");
    }
}

/// P8: a client that does not continue its handshake is disconnected.
#[test]
fn a_silent_client_is_closed() {
    let secured = Secured::new("tls-silent");
    let _server =
        fixture::server_with(|o| secured.options(o).line("nio.sessionlessCnxnTimeout=1000"));
    for first in [&b""[..], b"\x16", b"\x16\x03\x01\x02\x00\x01"] {
        secured.wait();
        let mut stream = TcpStream::connect(secured.address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream.write_all(first).unwrap();
        let ended = stream.read(&mut [0; 16]).map_err(|error| error.kind());
        assert_ne!(ended, Err(std::io::ErrorKind::WouldBlock), "{first:?}");
    }
}

/// P10: new files are taken while the server runs; those that cannot be used change nothing.
#[test]
fn new_certificates_are_taken_while_it_runs() {
    let secured = Secured::new("tls-reload");
    let server = fixture::server_with(|options| secured.options(options));
    if server.kind().is_apache() {
        return;
    }
    let ann = secured.ca.issue_client("ann");
    let mut before = secured.connects(&secured.settings(Some(&ann))).unwrap();
    std::fs::write(secured.folder.path().join("zk1.pem"), "nothing").unwrap();
    server.wait_line("certificates: refused");
    assert!(secured.connects(&secured.settings(Some(&ann))).is_ok(), "the old one is in use");
    before.ok(Op::EXISTS, &record::path_watch("/", false));
    // Another CA for everything: the old clients are strangers from now on.
    let folder = ScratchDir::new("tls-reload-new");
    let other = TestAuthority::new(folder.path(), "ca");
    other.issue_server("zk1");
    for name in ["zk1.pem", "ca.pem"] {
        let beside = secured.folder.path().join("beside");
        std::fs::copy(folder.path().join(name), &beside).unwrap();
        std::fs::rename(beside, secured.folder.path().join(name)).unwrap();
    }
    server.signal("HUP");
    server.wait_line("certificates: renewed");
    let new = settings(&other.path(), Some(&other.issue_client("new")));
    assert!(secured.connects(&new).is_ok());
    assert!(secured.connects(&settings(&other.path(), Some(&ann))).is_err());
    assert_eq!(before.receive_or_end(), None);
}

/// A certificate has to name the host of its client where the settings ask for that. An Apache server refuses every client
/// then, unless `fips-mode` is off.
#[test]
fn a_client_connects_from_the_host_of_its_certificate() {
    let secured = Secured::new("tls-origin");
    let server =
        fixture::server_with(|o| secured.options(o).line("ssl.clientHostnameVerification=true"));
    if server.kind().is_apache() {
        return;
    }
    for (host, admitted) in [("127.0.0.1", true), ("localhost", true), ("127.0.0.9", false)] {
        let wish = CertificateSpec {
            name: "ann".to_owned(),
            hosts: vec![host.to_owned()],
            ..CertificateSpec::default()
        };
        let connected = secured.connects(&secured.settings(Some(&secured.ca.issue(wish))));
        assert_eq!(connected.is_ok(), admitted, "{host}: {}", server.output());
    }
    server.wait_line("names [127.0.0.9], and none of these names resolves to 127.0.0.1");
}
