//! Our TLS beside that of others: the JDK's text for a subject, openssl's handshake, and the limit of TLS 1.2.

use std::io::{self, Read};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use zk_secure::certificate::{self, der};
use zk_secure::store;
use zk_secure::tls::{TlsClient, TlsConfig, TlsStream};
use zk_tests::credentials::TestCredentials;
use zk_tests::rng::Rng;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::tool;

/// Prints the ID that ZooKeeper derives from each name in a file. Input and output lines are in
/// hex.
const NAMES_JAVA: &str = r#"class Names {
    public static void main(String[] args) throws Exception {
        var hex = java.util.HexFormat.of();
        for (String line : java.nio.file.Files.readAllLines(java.nio.file.Path.of(args[0]))) {
            String id = new javax.security.auth.x500.X500Principal(hex.parseHex(line)).getName();
            System.out.println(hex.formatHex(id.getBytes("UTF-8")));
        }
    }
}"#;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// An element of DER with a body below 128 bytes.
fn element(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag, i8::try_from(body.len()).unwrap() as u8], body].concat()
}

/// One attribute of a name, with a keyword or without, whose value needs escapes or is not UTF-8.
fn attribute(rng: &mut Rng) -> Vec<u8> {
    const BYTES: &[u8] = b"ab  ,+<>#;\"\\=\r\n\0\xc3\xbc\xed\xa0\x80\xff";
    let value: Vec<u8> = (0..rng.below(8)).map(|_| *rng.pick(BYTES)).collect();
    let kind = element(der::OID, &[85, 4, 3 + rng.below(10) as u8]);
    let value = element(*rng.pick(&[0x0c, 0x13, 0x14, 0x16, 0x1b, 0x1e, 0x12]), &value);
    element(der::SEQUENCE, &[kind, value].concat())
}

fn name(rng: &mut Rng) -> Vec<u8> {
    let parts = (0..rng.below(4)).flat_map(|_| {
        let attributes: Vec<u8> = (0..=rng.below(2)).flat_map(|_| attribute(rng)).collect();
        element(der::SET, &attributes)
    });
    element(der::SEQUENCE, &parts.collect::<Vec<u8>>())
}

/// Goal: an ACL that ZooKeeper has stored matches the same certificates here, whatever their
/// subject.
#[test]
fn random_subjects_are_printed_as_by_the_jdk() {
    let java = tool("java");
    let files = TestCredentials::new();
    let mut rng = Rng::new(1);
    let names: Vec<Vec<u8>> = (0..5_000).map(|_| name(&mut rng)).collect();
    let lines: String = names.iter().map(|name| hex(name) + "\n").collect();
    let arguments = [files.write("Names.java", NAMES_JAVA), files.write("names", &lines)];
    let ran = Command::new(java).args(arguments).output().unwrap();
    let printed = String::from_utf8(ran.stdout).unwrap();
    assert_eq!(printed.lines().count(), names.len(), "{}", String::from_utf8_lossy(&ran.stderr));
    for (name, theirs) in names.iter().zip(printed.lines()) {
        let ours = certificate::name(name).unwrap();
        assert_eq!(hex(ours.as_bytes()), theirs, "{ours:?} of {}", hex(name));
    }
}

/// Goal: a usual client is not asked for a second greeting, which would cost each handshake a round trip.
#[test]
fn openssl_needs_one_greeting() {
    let openssl = tool("openssl");
    let files = TestCredentials::new();
    let (options, address) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let _server = TestServer::start(options);
    for version in ["-tls1_3", "-tls1_2"] {
        let mut client = Command::new(&openssl);
        client.args([
            "s_client",
            "-msg",
            "-verify_return_error",
            version,
            "-connect",
            &address.to_string(),
        ]);
        // openssl's own order; the system's settings may have another one.
        client.args(["-groups", "X25519:P-256:X448:P-521:P-384"]);
        client.arg("-CAfile").arg(&files.ca).arg("-cert").arg(&files.client);
        let ran = client.stdin(Stdio::null()).output().unwrap();
        let printed = String::from_utf8_lossy(&ran.stdout);
        assert!(ran.status.success(), "{version}: {ran:?}");
        assert_eq!(printed.matches("ClientHello").count(), 1, "{printed}");
    }
}

/// Goal: the log has the reason when a connection with TLS 1.2 has used up its keys.
/// Method: 2^24 pings, whose replies are one record each. They are only counted, by their encrypted size.
#[test]
fn the_end_of_the_keys_of_tls_1_2_is_logged() {
    const PINGS: usize = 10_000;
    const RECORD_BYTES: usize = 49;
    let files = TestCredentials::new();
    let (options, address) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let suite = "ssl.ciphersuites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    let server = TestServer::start(options.lines(&[
        "ssl.enabledProtocols=TLSv1.2",
        "ssl.clientAuth=none",
        suite,
    ]));
    let trusted = store::load_trusted(&std::fs::read(&files.ca).unwrap(), "").unwrap().value;
    let (mut sealed, mut socket) =
        session(&TlsConfig { trusted, ..TlsConfig::default() }, address).unwrap();
    let pings = [8, -2, 11].map(i32::to_be_bytes).concat().repeat(PINGS);
    let mut replies = vec![0; PINGS * RECORD_BYTES];
    let mut count = 0;
    let mut round = || {
        let taken = sealed.write(&mut socket, &pings)?;
        sealed.write(&mut socket, &pings[taken..])?;
        socket.read_exact(&mut replies)
    };
    while count <= 1 << 24 && round().is_ok() {
        count += PINGS;
    }
    assert_eq!(count, (1 << 24) / PINGS * PINGS);
    let line = server.wait_line("net: tls_limit_reached peer=");
    assert!(line.contains("127.0.0.1:") && line.contains("enable TLSv1.3"), "{line}");
}

/// Opens a session over TLS. The error is that of a refusal.
pub fn session(settings: &TlsConfig, address: SocketAddr) -> io::Result<(TlsStream, TcpStream)> {
    let mut sealed = TlsClient::new(settings).unwrap().open("localhost").unwrap();
    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    socket.set_nodelay(true).unwrap();
    assert!(sealed.drive_handshake(&mut socket)?, "the server does not answer");
    // The length, the version, the last zxid, the timeout, no session, and a password of zeros.
    let request = [44, 0, 0, 0, 60_000, 0, 0, 16, 0, 0, 0, 0].map(i32::to_be_bytes).concat();
    sealed.write(&mut socket, &request)?;
    match sealed.read(&mut socket, &mut [0; 64])? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok((sealed, socket)),
    }
}
