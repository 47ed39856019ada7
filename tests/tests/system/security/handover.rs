//! TLS connections survive a restart if they would be admitted again, and any connection ends when
//! its certificate or login is withdrawn.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};

use zk_agent::handover::state::{FORMAT_1, FORMAT_2, HandoverState, add_header};
use zk_secure::sasl::ClientStep;
use zk_secure::sasl::digest::{CLIENTS, DigestClient};
use zk_secure::tls::{CipherSuites, TlsClient, TlsConfig, TlsVersions};
use zk_tests::certificates::{CertificateSpec, TestAuthority};
use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::raw::{framed, new_session};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{four_letter, record, wait};
use zk_wire::{Acl, Code, Op, Writer};

const SESSION_MS: i32 = 40_000;

/// A server under a service manager, with a TLS port, a CRL and a SASL user.
struct SecuredServer {
    server: TestServer,
    address: SocketAddr,
    ca: TestAuthority,
    dir: ScratchDir,
}

impl SecuredServer {
    fn start(lines: &[&str]) -> SecuredServer {
        let dir = ScratchDir::new("tls-handover");
        let ca = TestAuthority::new(dir.path(), "ca");
        let users = dir.path().join("users");
        fs::write(&users, "ann:secret\n").unwrap();
        fs::set_permissions(&users, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        let address = free_address();
        let options = TestServerOptions::new(ServerKind::Ours)
            .managed()
            .line("agent.holdMs=60000")
            .line(&format!("secureClientPort={}", address.port()))
            .line(&format!("secureClientPortAddress={}", address.ip()))
            .line(&format!("sasl.users={}", users.display()))
            .line(&format!("ssl.keyStore.location={}", ca.issue_server("server").display()))
            .line(&format!("ssl.trustStore.location={}", ca.path().display()))
            .line(&format!("ssl.crlFile={}", ca.revoke(&ca.issue_client("nobody")).display()))
            .lines(lines);
        SecuredServer { server: TestServer::start(options), address, ca, dir }
    }

    fn client_settings(&self, certificate: Option<&Path>) -> TlsConfig {
        settings(&self.ca.path(), certificate)
    }

    fn connect_with(&self, settings: &TlsConfig) -> RawSession {
        let tunnel = TlsTunnel::new(self.address, settings);
        RawSession::with_handshake(tunnel.address(), &new_session(SESSION_MS)).expect("a session")
    }

    fn connect(&self, certificate: &Path) -> RawSession {
        self.connect_with(&self.client_settings(Some(certificate)))
    }

    fn connect_without_tls(&self) -> RawSession {
        RawSession::with_handshake(self.server.address(), &new_session(SESSION_MS)).unwrap()
    }

    fn restart(&mut self) {
        self.server.terminate();
        self.server.restart();
    }

    /// Reloads the settings, and waits until the server uses a file that has changed.
    fn reload(&self) {
        let count = || self.server.output().matches("certificates: renewed").count();
        let before = count();
        self.server.signal("HUP");
        wait::until("the files are reloaded", || count() > before);
    }

    /// Replaces the SASL users, and waits until the server uses them.
    fn set_users(&self, lines: &str) {
        let count = || self.server.output().matches("reloaded users of SASL").count();
        let before = count();
        fs::write(self.dir.path().join("users"), lines).unwrap();
        self.server.signal("HUP");
        wait::until("the users are reloaded", || count() > before);
    }

    /// Returns whether the connection's session still exists, once pending writes are committed.
    fn has_session(&self, conn: &RawSession) -> bool {
        self.connect_without_tls().stat("/");
        let dump = four_letter::try_ask(self.server.address(), "dump").unwrap();
        dump.contains(&format!("{:#x}", conn.session.session_id))
    }

    fn certificate(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("{name}.pem"))
    }

    /// Replaces the trust store with an unrelated CA.
    fn distrust_ca(&self) {
        fs::rename(TestAuthority::new(self.dir.path(), "other").path(), self.ca.path()).unwrap();
    }
}

fn log_in(conn: &mut RawSession) {
    log_in_as(conn, "ann", "secret");
}

pub fn log_in_as(conn: &mut RawSession, user: &str, password: &str) {
    let mut client = DigestClient::new(user, password, [1; 30], CLIENTS);
    let mut step = client.step(&[]);
    while let ClientStep::Continue(token) = step {
        let mut request = Vec::new();
        request.put_buffer(Some(&token));
        step = client.step(&conn.ok(Op::SASL, &request)[4..]);
    }
    assert_eq!(step, ClientStep::Done);
}

/// Goal: with every kind of record protection, a connection keeps its certificate's identity, its
/// login and its watch through repeated restarts, and a request sent meanwhile runs once.
#[test]
fn tls_connections_survive_repeated_restarts() {
    let suites = [
        ("TLSv1.3", "TLS_AES_128_GCM_SHA256"),
        ("TLSv1.3", "TLS_AES_256_GCM_SHA384"),
        ("TLSv1.3", "TLS_CHACHA20_POLY1305_SHA256"),
        ("TLSv1.2", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"),
        ("TLSv1.2", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"),
    ];
    for threads in ["ioThreads=1", "ioThreads=2"] {
        let mut secured = SecuredServer::start(&[threads]);
        let certificate = secured.ca.issue_client("app");
        let mut conns = suites.map(|(version, suite)| {
            let mut conn = secured.connect_with(&TlsConfig {
                protocols: TlsVersions::parse(version).unwrap().0,
                ciphers: CipherSuites::parse(suite).unwrap().0,
                ..secured.client_settings(Some(&certificate))
            });
            log_in(&mut conn);
            conn.code(Op::EXISTS, &record::path_watch("/watched", true));
            conn
        });
        for (path, scheme, id) in [("/x509", "x509", "CN=app,O=Example"), ("/sasl", "sasl", "ann")]
        {
            conns[0]
                .ok(Op::CREATE, &record::create_acl(path, None, &[Acl::new(31, scheme, id)], 0));
        }

        for round in 1..=3 {
            secured.server.terminate();
            let stored = secured.server.take_handover();
            assert!(stored.state.as_ref().unwrap().starts_with(FORMAT_2));
            for conn in &mut conns {
                conn.send(Op::SET_DATA, &record::set_data("/x509", Some(&[7; 50_000]), -1));
            }
            secured.server.restart_with(stored);
            for conn in &mut conns {
                assert_eq!(conn.receive().header.code, Code::OK);
                assert!(conn.ok(Op::GET_DATA, &record::path_watch("/x509", false)).len() > 50_000);
                conn.ok(Op::GET_DATA, &record::path_watch("/sasl", false));
            }
            assert_eq!(conns[0].stat("/x509").version, round * 5);
        }
        conns[0].create("/watched", 0);
        for conn in &mut conns {
            assert_eq!(conn.event_kinds_and_paths().len(), 1);
        }
        let listed = four_letter::ask(secured.server.address(), "cons");
        assert_eq!(listed.matches("subject=CN=app,O=Example").count(), 5, "{listed}");
    }
}

#[test]
fn the_state_has_each_chain_once_and_keeps_format_1_without_tls() {
    let mut secured = SecuredServer::start(&[]);
    let mut plain = secured.connect_without_tls();
    secured.server.terminate();
    let stored = secured.server.take_handover();
    assert!(stored.state.as_ref().unwrap().starts_with(FORMAT_1));
    secured.server.restart_with(stored);

    let certificate = secured.ca.issue_client("app");
    let _conns = [(); 3].map(|()| secured.connect(&certificate));
    plain.stat("/");
    secured.server.terminate();
    let bytes = secured.server.take_handover().state.unwrap();
    let leaf = &secured.client_settings(Some(&certificate)).chain[0];
    assert_eq!(bytes.windows(leaf.len()).filter(|window| *window == &leaf[..]).count(), 1);
    assert_eq!(HandoverState::decode(&bytes).unwrap().conns.len(), 4);
}

/// Goal: output that the client has not read is continued by the next process, in the middle of a
/// record.
#[test]
fn unsent_records_are_not_lost() {
    for threads in ["ioThreads=1", "ioThreads=2"] {
        let mut secured = SecuredServer::start(&[threads]);
        let mut client = DirectClient::connect(&secured, &secured.ca.issue_client("app"));
        client.finish_handshake();
        client.request_session().expect("a session");
        let mut plain = secured.connect_without_tls();
        plain.ok(Op::CREATE, &record::create("/large", &[7; 100_000], 0));

        let mut count = 0;
        let mut is_unsent = false;
        while !is_unsent {
            for _ in 0..5 {
                count += 1;
                let read = record::path_watch("/large", false);
                client.send(&zk_tests::raw::request(count, Op::GET_DATA, &read));
            }
            plain.stat("/");
            secured.server.terminate();
            let stored = secured.server.take_handover();
            let state = HandoverState::decode(stored.state.as_ref().unwrap()).unwrap();
            let mut streams = state.conns.iter().filter_map(|conn| conn.tls.as_ref());
            is_unsent = !streams.next().unwrap().stream.buffers.unsent.is_empty();
            secured.server.restart_with(stored);
        }
        for xid in 1..=count {
            let reply = client.receive().expect("a reply");
            assert_eq!(reply[..4], xid.to_be_bytes());
            assert!(reply[20..100_020] == [7; 100_000]);
        }
    }
}

/// Goal: a TLS connection that would be refused now, or would get other rights, is closed with the
/// reason. A plaintext connection beside it is kept.
#[test]
fn a_connection_that_would_not_be_admitted_is_closed() {
    type Change = fn(&mut SecuredServer);
    let cases: [(&str, &str, Change); 12] = [
        ("was revoked", "", |it| drop(it.ca.revoke(&it.certificate("app")))),
        ("not in the trust store", "", |it| it.distrust_ca()),
        ("ssl.clientAuth has changed", "", |it| it.server.configure("ssl.clientAuth=none")),
        ("ssl.clientAuth has changed", "ssl.clientAuth=none", |it| {
            it.server.configure("ssl.clientAuth=want");
        }),
        // A restart writes the file again without the reloaded line.
        ("no longer asks for", "ssl.clientAuth=none, then ssl.clientAuth=need", |_| {}),
        ("ssl.clientAuth has changed", "ssl.clientAuth=need, then ssl.clientAuth=none", |_| {}),
        ("now requires a client", "ssl.clientAuth=want", |it| {
            it.server.configure("ssl.clientAuth=need");
        }),
        ("version or cipher suite", "", |it| it.server.configure("ssl.enabledProtocols=TLSv1.2")),
        ("resolve", "", |it| it.server.configure("ssl.clientHostnameVerification=true")),
        ("superUser has changed", "X509AuthenticationProvider.superUser=CN=app,O=Example", |it| {
            it.server.configure("X509AuthenticationProvider.superUser=CN=other");
        }),
        ("clientCertId", "", |it| {
            it.server.configure("ssl.x509.clientCertIdType=SAN");
            it.server.configure("ssl.x509.clientCertIdSanMatchType=7");
        }),
        ("the TLS client port has changed", "", |it| {
            it.server.configure(&format!("secureClientPort={}", free_address().port()));
        }),
    ];
    for (reason, line, change) in cases {
        let (line, reloaded) = line.split_once(", then ").unwrap_or((line, ""));
        let mut secured = SecuredServer::start(&[line]);
        if !reloaded.is_empty() {
            let file = secured.server.home().join("zoo.cfg");
            fs::write(&file, format!("{}\n{reloaded}\n", fs::read_to_string(&file).unwrap()))
                .unwrap();
            secured.server.signal("HUP");
            secured.server.wait_line("settings: reloaded");
        }
        // The certificate names only an address, so that verifying it needs no name server.
        let hosts = vec!["127.9.9.9".to_owned()];
        let certificate =
            secured.ca.issue(CertificateSpec { name: "app".into(), hosts, ..Default::default() });
        let certificate = (line != "ssl.clientAuth=want").then_some(&*certificate);
        let mut conn = secured.connect_with(&secured.client_settings(certificate));
        let mut plain = secured.connect_without_tls();
        secured.server.terminate();
        change(&mut secured);
        secured.server.restart();

        assert_eq!(conn.receive_or_end(), None, "{reason}");
        let logged = secured.server.wait_line("start: not_adopted connections=1");
        assert!(logged.contains(reason), "{logged}");
        plain.stat("/");
        assert_eq!(secured.has_session(&conn), reason != "was revoked", "{reason}");
    }
}

#[test]
fn a_certificate_that_has_expired_is_not_adopted() {
    let mut secured = SecuredServer::start(&[]);
    let mut conn = secured.connect(&secured.ca.issue_client("app"));
    let spec = CertificateSpec { name: "app".into(), expired: true, ..Default::default() };
    let expired = secured.client_settings(Some(&secured.ca.issue(spec))).chain;
    secured.server.terminate();

    let mut stored = secured.server.take_handover();
    let mut state = HandoverState::decode(stored.state.as_ref().unwrap()).unwrap();
    let certificate = state.conns[0].tls.as_mut().unwrap().certificate.as_mut().unwrap();
    std::sync::Arc::get_mut(certificate).unwrap().chain = expired.into();
    stored.state = Some(state.encode());
    secured.server.restart_with(stored);
    assert_eq!(conn.receive_or_end(), None);
    assert!(secured.server.wait_line("start: not_adopted").contains("expired on"));
}

#[test]
fn a_client_that_connects_from_its_named_address_is_adopted() {
    let mut secured = SecuredServer::start(&["ssl.clientHostnameVerification=true"]);
    let mut conn = secured.connect(&secured.ca.issue_server("app"));
    secured.restart();
    conn.stat("/");
}

/// Goal: sequence numbers are never used twice. A second process gets no sockets with the state,
/// and an old state does not fit the sockets that were stored later.
#[test]
fn a_state_cannot_be_used_twice() {
    let mut secured = SecuredServer::start(&[]);
    let certificate = secured.ca.issue_client("app");
    let mut conn = secured.connect(&certificate);
    secured.server.terminate();
    let first = secured.server.take_handover();
    let old_state = first.state.clone();
    secured.server.restart_with(first);
    conn.stat("/");

    secured.server.terminate();
    let mut second = secured.server.take_handover();
    second.state = old_state;
    secured.server.restart_with(second);
    assert_eq!(conn.receive_or_end(), None);
    secured.server.wait_line("the sockets were stored with another state file");

    let mut conn = secured.connect(&certificate);
    secured.server.terminate();
    let stored = secured.server.take_handover();
    let copy = zk_tests::service_manager::StoredHandover {
        connection: stored.connection.as_ref().map(|pair| pair.try_clone().unwrap()),
        state: stored.state.clone(),
    };
    secured.server.restart_with(stored);
    conn.stat("/");
    secured.server.kill();
    secured.server.restart_with(copy);
    assert_eq!(conn.receive_or_end(), None);
    secured.server.wait_line("a different number of sockets arrived");
}

#[test]
fn a_hold_of_zero_passes_no_keys() {
    let mut secured = SecuredServer::start(&["agent.holdMs=0"]);
    let mut conn = secured.connect(&secured.ca.issue_client("app"));
    secured.server.terminate();
    assert!(secured.server.take_handover().state.is_none());
    assert_eq!(conn.receive_or_end(), None);
}

/// Goal: a reloaded CRL closes the new and the adopted connections of its certificate, and ends
/// their sessions. Replacing the CA closes the others, whose sessions remain.
#[test]
fn a_revocation_closes_only_the_revoked_connections() {
    for threads in ["ioThreads=1", "ioThreads=2"] {
        let mut secured = SecuredServer::start(&[threads]);
        let leaked = secured.ca.issue_client("leaked");
        let adopted = secured.connect(&leaked);
        let mut innocent = secured.connect(&secured.ca.issue_client("innocent"));
        secured.restart();
        let mut revoked = [adopted, secured.connect(&leaked)];

        let mut plain = secured.connect_without_tls();

        secured.ca.revoke(&leaked);
        secured.reload();
        for conn in &mut revoked {
            assert_eq!(conn.receive_or_end(), None);
            assert!(!secured.has_session(conn));
        }
        let logged = secured.server.wait_line("net: client_revoked connections=2");
        assert!(logged.contains("CN=leaked") && logged.contains("was revoked"), "{logged}");
        innocent.stat("/");

        secured.distrust_ca();
        secured.reload();
        assert_eq!(innocent.receive_or_end(), None);
        assert!(secured.has_session(&innocent));
        plain.stat("/");
    }
}

/// A way to withdraw the certificate `leaked`, and the reason that the server logs for it.
type Withdrawal = (fn(&SecuredServer), &'static str);
const REVOCATION: Withdrawal = (|it| drop(it.ca.revoke(&it.certificate("leaked"))), "was revoked");
const DISTRUST: Withdrawal = (SecuredServer::distrust_ca, "not in the trust store");

#[test]
fn a_handshake_that_began_before_the_withdrawal_is_refused() {
    for (withdraw, reason) in [REVOCATION, DISTRUST] {
        let secured = SecuredServer::start(&[]);
        let mut client = DirectClient::connect(&secured, &secured.ca.issue_client("leaked"));
        client.tls.flush(&mut client.socket).unwrap();
        client.socket.peek(&mut [0]).unwrap();

        withdraw(&secured);
        secured.reload();
        client.finish_handshake();
        assert_eq!(client.request_session(), None);
        secured.server.wait_line(reason);
    }
}

#[test]
fn a_withdrawal_also_ends_an_open_connection_to_the_admin_port() {
    withdraw_an_administrator(REVOCATION, false);
    withdraw_an_administrator(REVOCATION, true);
    withdraw_an_administrator(DISTRUST, false);
}

/// Goal: a request to the admin port cannot outlast its login by withholding its body.
#[test]
fn a_request_whose_body_arrives_after_the_removal_is_refused() {
    let admin = free_address();
    let secured = SecuredServer::start(&[
        "admin.enableServer=true",
        "admin.console.writes=true",
        &format!("admin.serverPort={}", admin.port()),
        &format!("admin.serverAddress={}", admin.ip()),
    ]);
    let create = |path: &str, meanwhile: &dyn Fn()| {
        let mut socket = TcpStream::connect(admin).unwrap();
        let head = format!(
            "POST /api/create?path={path} HTTP/1.1\r\nHost: localhost\r\nX-Requested-With: test\r\n\
             Authorization: digest ann:secret\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\
             Connection: close\r\n\r\n"
        );
        socket.write_all(head.as_bytes()).unwrap();
        socket.read_exact(&mut [0; b"HTTP/1.1 100 Continue\r\n\r\n".len()]).unwrap();
        meanwhile();
        socket.write_all(b"x").unwrap();
        std::io::read_to_string(socket).unwrap()
    };

    let accepted = create("/before", &|| secured.set_users("ann:secret\nbob:secret\n"));
    assert!(accepted.starts_with("HTTP/1.1 200"), "{accepted}");
    let refused = create("/after", &|| secured.set_users("bob:secret\n"));
    assert!(refused.contains("can no longer be confirmed"), "{refused}");
    assert!(!secured.connect_without_tls().children("/").contains(&"after".to_owned()));
}

/// The admin port prefers the quorum stores, for which this configures no CRL.
fn withdraw_an_administrator((withdraw, reason): Withdrawal, has_quorum_stores: bool) {
    let admin = free_address();
    let port = format!("admin.serverPort={}", admin.port());
    let address = format!("admin.serverAddress={}", admin.ip());
    let lines = ["admin.enableServer=true", "admin.forceHttps=true", "admin.needClientAuth=true"];
    let mut secured = SecuredServer::start(&[&lines[..], &[&port, &address]].concat());
    if has_quorum_stores {
        for (store, file) in [("keyStore", "server"), ("trustStore", "ca")] {
            let file = secured.certificate(file);
            secured.server.configure(&format!("ssl.quorum.{store}.location={}", file.display()));
        }
        secured.restart();
    }
    let leaked = secured.ca.issue_client("leaked");
    let tunnel = TlsTunnel::new(admin, &secured.client_settings(Some(&leaked)));
    let mut socket = TcpStream::connect(tunnel.address()).unwrap();
    let mut is_answered = || {
        let request = b"HEAD /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n";
        socket.write_all(request).is_ok() && matches!(socket.read(&mut [0; 4096]), Ok(1..))
    };
    assert!(is_answered() && is_answered());

    withdraw(&secured);
    secured.server.signal("HUP");
    wait::until("the connection is closed", || !is_answered());
    assert!(secured.server.wait_line("admin: refused").contains(reason));
}

/// A TLS client that does nothing unless it is called, unlike a tunnel.
struct DirectClient {
    socket: TcpStream,
    tls: zk_secure::tls::TlsStream,
}

impl DirectClient {
    fn connect(secured: &SecuredServer, certificate: &Path) -> DirectClient {
        let client = TlsClient::new(&secured.client_settings(Some(certificate))).unwrap();
        let socket = TcpStream::connect(secured.address).unwrap();
        socket.set_read_timeout(Some(wait::DEADLINE)).unwrap();
        socket.set_nodelay(true).unwrap();
        DirectClient { socket, tls: client.open("localhost").unwrap() }
    }

    fn finish_handshake(&mut self) {
        assert!(self.tls.drive_handshake(&mut self.socket).unwrap());
    }

    /// Returns the server's response, or `None` if it closes the connection.
    fn request_session(&mut self) -> Option<Vec<u8>> {
        let mut request = Vec::new();
        new_session(SESSION_MS).encode(&mut request);
        self.tls.write(&mut self.socket, &framed(&request)).ok()?;
        self.receive()
    }

    fn send(&mut self, request: &[u8]) {
        self.tls.write(&mut self.socket, &framed(request)).unwrap();
    }

    fn receive(&mut self) -> Option<Vec<u8>> {
        let length = u32::from_be_bytes(self.read(4)?.try_into().unwrap());
        self.read(length as usize)
    }

    fn read(&mut self, length: usize) -> Option<Vec<u8>> {
        let mut bytes = vec![0; length];
        let mut filled = 0;
        while filled < length {
            match self.tls.read(&mut self.socket, &mut bytes[filled..]) {
                Ok(count @ 1..) => filled += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => panic!("no reply"),
                _ => return None,
            }
        }
        Some(bytes)
    }
}

/// Goal: a reload and a restart close exactly the connections with a login that would now fail,
/// even if that login was made before an earlier restart, or is not the connection's latest. Only
/// the removed user loses its session.
#[test]
fn a_changed_or_removed_user_closes_only_its_own_connections() {
    for restarts in [false, true] {
        let mut secured = SecuredServer::start(&[]);
        secured.set_users("ann:secret\nbob:old\neve:gone\n");
        let [mut ann, mut bob, mut eve, mut both, mut anonymous] =
            [(); 5].map(|()| secured.connect_without_tls());
        let mut with_certificate = secured.connect(&secured.ca.issue_client("app"));
        log_in(&mut ann);
        log_in_as(&mut bob, "bob", "old");
        log_in_as(&mut both, "bob", "old");
        secured.restart();
        log_in(&mut both);
        log_in_as(&mut eve, "eve", "gone");

        let users = "ann:secret\nbob:new\n";
        if restarts {
            secured.server.terminate();
            fs::write(secured.dir.path().join("users"), users).unwrap();
            eve.send(Op::CREATE, &record::create("/queued", b"", 0));
            secured.server.restart();
        } else {
            secured.set_users(users);
        }
        for closed in [&mut bob, &mut eve, &mut both] {
            assert_eq!(closed.receive_or_end(), None);
        }
        assert_eq!([&bob, &eve, &both].map(|conn| secured.has_session(conn)), [true, false, true]);
        assert!(
            secured.server.wait_line("the SASL user eve was removed").contains("connections=1")
        );
        assert!(secured.server.wait_line("password is no longer valid").contains("connections=2"));

        let mut new_bob = secured.connect_without_tls();
        log_in_as(&mut new_bob, "bob", "new");
        secured.restart();
        for kept in [&mut ann, &mut anonymous, &mut new_bob, &mut with_certificate] {
            assert_eq!(kept.children("/"), ["zookeeper"]);
        }
    }
}

/// Goal: a connection from a release that recorded no logins may be any user, also after further
/// restarts and logins. A new user closes no connection.
#[test]
fn a_connection_with_unknown_logins_is_closed_if_any_user_changes() {
    let mut secured = SecuredServer::start(&[]);
    let mut unknown = secured.connect_without_tls();
    secured.server.terminate();
    let mut stored = secured.server.take_handover();
    let state = stored.state.unwrap();
    // The state ends with the connection's empty list of logins.
    stored.state = Some(add_header(FORMAT_1, &state[FORMAT_1.len() + 4..state.len() - 4]));
    secured.server.restart_with(stored);

    let mut known = secured.connect_without_tls();
    log_in(&mut unknown);
    secured.set_users("ann:secret\nbob:old\n");
    secured.restart();
    unknown.stat("/");

    secured.set_users("ann:secret\nbob:new\n");
    secured.restart();
    assert_eq!(unknown.receive_or_end(), None);
    known.stat("/");
}
