//! TLS connections of OpenSSL and Java across restarts of the server.
//!
//! Goal: with every cipher suite, a connection survives repeated handovers and key updates.
//! Method: each client is a pipe between the test and one TLS connection, and cannot reconnect. It
//! writes and reads a znode that only its certificate may use.

use std::fs::File;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command};

use zk_secure::tls::CipherSuites;
use zk_tests::credentials::TestCredentials;
use zk_tests::raw::{RawReply, framed, new_session, request};
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::tool;
use zk_tests::{process, program, record, wait};
use zk_wire::acl::{Id, perms};
use zk_wire::{Acl, Code, Op};

/// The standard name of each suite, and OpenSSL's name for the TLS 1.2 suites.
const SUITES: [(&str, Option<&str>); 9] = [
    ("TLS_AES_128_GCM_SHA256", None),
    ("TLS_AES_256_GCM_SHA384", None),
    ("TLS_CHACHA20_POLY1305_SHA256", None),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", Some("ECDHE-ECDSA-AES128-GCM-SHA256")),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", Some("ECDHE-ECDSA-AES256-GCM-SHA384")),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", Some("ECDHE-ECDSA-CHACHA20-POLY1305")),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", Some("ECDHE-RSA-AES128-GCM-SHA256")),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", Some("ECDHE-RSA-AES256-GCM-SHA384")),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", Some("ECDHE-RSA-CHACHA20-POLY1305")),
];

/// A value of this size spans several records, and exceeds the key limit in `Pipe.java`.
const LARGE_BYTES: usize = 100_000;
const EPHEMERAL: i32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TlsLibrary {
    OpenSsl,
    Java,
}

/// The kinds of key update, with the values of the commands that start them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyUpdate {
    /// Only the client changes its key. Java always asks the server to change its key too.
    ClientOnly = b'k' as isize,
    Both = b'K' as isize,
}

/// A client process, which is killed on drop.
struct PipedClient {
    child: Child,
    pipe: UnixStream,
    log: PathBuf,
    path: String,
    is_tls13: bool,
    value: Vec<u8>,
    version: i32,
}

impl PipedClient {
    fn start(
        library: TlsLibrary,
        (suite, tls12_name): (&str, Option<&str>),
        files: &TestCredentials,
        address: SocketAddr,
    ) -> PipedClient {
        let mut command;
        if library == TlsLibrary::Java {
            command = process::command(tool("java"));
            command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
            command.args(["-Djavax.net.debug=ssl:handshake", "-cp", ".", "Pipe"]);
            command.args([&address.port().to_string(), suite]);
        } else {
            command = process::command(tool("openssl"));
            command.args(["s_client", "-quiet", "-no_ign_eof", "-verify_return_error"]);
            command.args(["-CAfile", "server.crt", "-cert", "alice.pem"]);
            command.args(["-connect", &address.to_string()]);
            match tls12_name {
                Some(name) => command.args(["-tls1_2", "-cipher", name]),
                None => command.args(["-tls1_3", "-ciphersuites", suite]),
            };
        }

        let (pipe, other_end) = UnixStream::pair().unwrap();
        pipe.set_read_timeout(Some(wait::DEADLINE)).unwrap();
        pipe.set_write_timeout(Some(wait::DEADLINE)).unwrap();
        let log = files.home().join(format!("{suite}.log"));
        command.stdin(OwnedFd::from(other_end.try_clone().unwrap()));
        command.stdout(OwnedFd::from(other_end)).stderr(File::create(&log).unwrap());
        let child = command.current_dir(files.home()).spawn().unwrap();
        let path = format!("/{suite}");
        let is_tls13 = tls12_name.is_none();
        PipedClient { child, pipe, log, path, is_tls13, value: Vec::new(), version: 0 }
    }

    fn open_session(&mut self) {
        let mut connect = Vec::new();
        new_session(120_000).encode(&mut connect);
        self.send(&framed(&connect));
        self.receive();
        let acl = [Acl { perms: perms::ALL, id: Id::new("x509", "CN=alice,O=Example") }];
        let create = record::create_acl(&self.path, None, &acl, EPHEMERAL);
        self.send(&framed(&request(1, Op::CREATE, &create)));
        self.reply();
    }

    fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap()).into_owned()
    }

    fn disconnected(&self, error: &std::io::Error) -> ! {
        let output = self.output();
        let lines = Vec::from_iter(output.lines());
        panic!("{}: {error}\n{}", self.path, lines[lines.len().saturating_sub(40)..].join("\n"))
    }

    fn send(&mut self, bytes: &[u8]) {
        self.pipe.write_all(bytes).unwrap_or_else(|error| self.disconnected(&error));
    }

    fn receive(&mut self) -> Vec<u8> {
        let mut length = [0; 4];
        self.pipe.read_exact(&mut length).unwrap_or_else(|error| self.disconnected(&error));
        let mut body = vec![0; u32::from_be_bytes(length) as usize];
        self.pipe.read_exact(&mut body).unwrap_or_else(|error| self.disconnected(&error));
        body
    }

    fn reply(&mut self) -> Vec<u8> {
        let reply = RawReply::parse(&self.receive());
        assert_eq!(reply.header.code, Code::OK, "{}", self.path);
        reply.record
    }

    /// Sends a write with the expected version, which fails if a write was lost or repeated.
    fn begin_write(&mut self, bytes: usize) {
        // s_client would take a letter at the start of a chunk of its input for a command.
        self.value = (0..bytes).map(|at| (at + self.version as usize) as u8 | 0x80).collect();
        let write = record::set_data(&self.path, Some(&self.value), self.version);
        self.send(&framed(&request(1, Op::SET_DATA, &write)));
        self.version += 1;
    }

    fn finish_write(&mut self) {
        self.reply();
        self.send(&framed(&request(2, Op::GET_DATA, &record::path_watch(&self.path, false))));
        assert!(self.reply()[4..].starts_with(&self.value), "{}: wrong value", self.path);
    }

    /// Writes and reads a large and a small value. The small one completes any key update.
    fn exchange(&mut self) {
        for bytes in [LARGE_BYTES, 10] {
            self.begin_write(bytes);
            self.finish_write();
        }
    }

    /// Starts a key update, unless the connection uses TLS 1.2, which has none.
    fn update_keys(&mut self, update: KeyUpdate) {
        if !self.is_tls13 {
            return;
        }
        let count = |client: &PipedClient| client.output().matches("KEYUPDATE").count();
        let before = count(self);
        self.send(&[update as u8, b'\n']);
        // s_client discards input that it reads together with a command.
        wait::until("the client starts a key update", || count(self) > before);
    }
}

impl Drop for PipedClient {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates the files for the clients, and a self-signed server certificate with an RSA or EC key.
fn credentials(library: TlsLibrary, is_rsa: bool) -> TestCredentials {
    let mut files = TestCredentials::new();
    let run = |name: &str, arguments: &str| {
        let mut command = Command::new(tool(name));
        program::run(command.args(arguments.split(' ')).current_dir(files.home()))
    };
    let key = if is_rsa { "rsa:2048" } else { "ec -pkeyopt ec_paramgen_curve:P-256" };
    let request = format!(
        "req -x509 -nodes -newkey {key} -subj /CN=server -addext subjectAltName=IP:127.0.0.1 \
         -keyout - -out server.crt"
    );
    let identity = run("openssl", &request) + &run("openssl", "x509 -in server.crt");
    if library == TlsLibrary::Java {
        run("openssl", "pkcs12 -export -in alice.pem -passout pass:secret -out client.p12");
        files.write("Pipe.java", include_str!("Pipe.java"));
        run("javac", "Pipe.java");
    }
    files.server = files.write("self-signed.pem", &identity);
    files
}

/// Restarts the server as systemd does, and calls `while_stopped` between the two processes.
fn restart(
    server: &mut TestServer,
    clients: &mut [PipedClient],
    while_stopped: impl Fn(&mut PipedClient),
) {
    assert!(server.terminate().success());
    clients.iter_mut().for_each(while_stopped);
    server.restart();
}

/// Takes one client for each suite that fits the server's key through six handovers.
fn hand_over_repeatedly(library: TlsLibrary, is_rsa: bool, early_updates: &[KeyUpdate]) {
    let files = credentials(library, is_rsa);
    let options = TestServerOptions::new(ServerKind::Ours).managed();
    let (options, address) = files.enable_tls(options.line("maxSessionTimeout=120000"));
    // The handover must not fail merely because a busy machine starts the server slowly.
    let mut server = TestServer::start(options.line("agent.holdMs=30000"));
    let other_key = if is_rsa { "_ECDSA_" } else { "_RSA_" };
    let suites = SUITES.into_iter().filter(|(name, _)| !name.contains(other_key));
    let mut clients =
        Vec::from_iter(suites.map(|suite| PipedClient::start(library, suite, &files, address)));
    clients.iter_mut().for_each(PipedClient::open_session);

    // The first handover takes the connections out of rustls.
    for client in &mut clients {
        for update in early_updates {
            client.update_keys(*update);
            client.exchange();
        }
    }
    restart(&mut server, &mut clients, |_| {});
    for client in &mut clients {
        client.exchange();
        for update in [KeyUpdate::Both, KeyUpdate::ClientOnly] {
            client.update_keys(update);
            client.exchange();
        }
    }

    // No record is sent between these two handovers.
    restart(&mut server, &mut clients, |_| {});
    restart(&mut server, &mut clients, |_| {});
    clients.iter_mut().for_each(PipedClient::exchange);

    // The server still owes its answer to this key update when it stops.
    clients.iter_mut().for_each(|client| client.update_keys(KeyUpdate::Both));
    restart(&mut server, &mut clients, |_| {});
    clients.iter_mut().for_each(PipedClient::exchange);

    // A key update and a request wait in the socket for the next process, which uses I/O threads.
    server.configure("ioThreads=2");
    restart(&mut server, &mut clients, |client| {
        client.update_keys(KeyUpdate::Both);
        client.begin_write(10);
    });
    clients.iter_mut().for_each(PipedClient::finish_write);
    clients.iter_mut().for_each(PipedClient::exchange);
    restart(&mut server, &mut clients, |_| {});
    clients.iter_mut().for_each(PipedClient::exchange);

    if library == TlsLibrary::Java {
        for client in clients.iter().filter(|client| client.is_tls13) {
            let answers = client.output().matches("Consuming KeyUpdate").count();
            assert!(answers >= 3, "{}: the server changed its key {answers} times", client.path);
        }
    }
}

fn check_all_suites(library: TlsLibrary) {
    let (listed, _) = CipherSuites::parse(&SUITES.map(|(name, _)| name).join(",")).unwrap();
    assert_eq!(listed, CipherSuites::default(), "the test must list every supported suite");
    hand_over_repeatedly(library, true, &[]);
    let updates = [KeyUpdate::Both, KeyUpdate::ClientOnly, KeyUpdate::Both];
    hand_over_repeatedly(library, false, &updates);
}

#[test]
fn openssl_stays_connected_through_restarts_and_key_updates() {
    check_all_suites(TlsLibrary::OpenSsl);
}

#[test]
fn java_stays_connected_through_restarts_and_key_updates() {
    check_all_suites(TlsLibrary::Java);
}
