//! Measures the cost of TLS handshakes, idle connections, and 40-byte requests with 100-byte
//! replies.
//!
//! Run it with `cargo run --profile dist -p zk-tests -- tls-cost`. Both endpoints share one thread
//! and communicate through memory, so the results include no system calls. Only the server's time
//! is counted.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::PrivateKeyDer;
use zk_secure::tls::{
    ClientCertificatePolicy, TlsClient, TlsConfig, TlsServer, TlsStream, TlsVersions,
};

const HANDSHAKES: u32 = 2_000;
const IDLE: usize = 10_000;
const REQUESTS: u32 = 400_000;

/// One direction of an in-memory connection. Reading returns `WouldBlock` when it is empty.
#[derive(Default)]
struct MemoryPipe(VecDeque<u8>);

impl Read for MemoryPipe {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.0.is_empty() { Err(ErrorKind::WouldBlock.into()) } else { self.0.read(to) }
    }
}

impl Write for MemoryPipe {
    fn write(&mut self, from: &[u8]) -> io::Result<usize> {
        self.0.write(from)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Generates an ECDSA P-256 key. rcgen defaults to P-384, which is ten times slower in ring.
fn key_pair() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("the system provides random numbers")
}

/// Returns TLS settings that both the client and the server can use.
fn settings() -> TlsConfig {
    let mut params = CertificateParams::new(Vec::new()).expect("an empty name list is valid");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = key_pair();
    let ca = params.self_signed(&key).expect("the generated key can sign").der().clone();
    let issuer = Issuer::new(params, key);

    let params = CertificateParams::new(vec!["localhost".to_owned()])
        .expect("localhost is a valid host name");
    let key = key_pair();
    let certificate = params.signed_by(&key, &issuer).expect("the generated key can sign");
    TlsConfig {
        chain: vec![certificate.der().clone()],
        key: Some(PrivateKeyDer::Pkcs8(key.serialize_der().into())),
        trusted: vec![ca],
        client_certificates: ClientCertificatePolicy::Need,
        ..TlsConfig::default()
    }
}

/// Processes one endpoint's input and flushes its output. Returns the number of plaintext bytes
/// read.
fn turn(
    stream: &mut TlsStream,
    from: &mut MemoryPipe,
    to: &mut MemoryPipe,
    buffer: &mut [u8],
) -> usize {
    let mut count = 0;
    loop {
        match stream.read(from, buffer) {
            Ok(length) => count += length,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) => panic!("{error}"),
        }
    }
    stream.flush(to).expect("writing to memory cannot fail");
    count
}

/// Performs a handshake. Returns the client's stream, the server's stream and the server's time.
fn connect(
    client: &TlsClient,
    server: &TlsServer,
    buffer: &mut [u8],
) -> (TlsStream, TlsStream, Duration) {
    let mut up = MemoryPipe::default();
    let mut down = MemoryPipe::default();
    let mut client = client.open("localhost").expect("localhost is a valid host name");
    let mut spent = Duration::ZERO;
    let started = Instant::now();
    let mut server = server.open();
    spent += started.elapsed();
    while !server.is_open() || !up.0.is_empty() || !down.0.is_empty() {
        turn(&mut client, &mut down, &mut up, buffer);
        let started = Instant::now();
        turn(&mut server, &mut up, &mut down, buffer);
        spent += started.elapsed();
    }
    (client, server, spent)
}

fn resident_bytes() -> usize {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    text.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0) * 4096
}

/// Returns the server's nanoseconds per request, with `per_turn` requests in each batch.
fn requests(
    client: &mut TlsStream,
    server: &mut TlsStream,
    per_turn: u32,
    buffer: &mut [u8],
) -> f64 {
    let mut up = MemoryPipe::default();
    let mut down = MemoryPipe::default();
    let replies = vec![7; 100 * per_turn as usize];
    let mut spent = Duration::ZERO;
    for _ in 0..REQUESTS / per_turn {
        for _ in 0..per_turn {
            client.write(&mut up, &[1; 40]).expect("writing to memory cannot fail");
        }
        let started = Instant::now();
        let count = turn(server, &mut up, &mut down, buffer);
        server.write(&mut down, &replies).expect("writing to memory cannot fail");
        spent += started.elapsed();
        assert_eq!(count, 40 * per_turn as usize);
        assert_eq!(turn(client, &mut down, &mut up, buffer), replies.len());
    }
    spent.as_nanos() as f64 / f64::from(REQUESTS)
}

pub fn main() -> ExitCode {
    let mut buffer = vec![0; 64 << 10];
    // Keep all connections until the end, so that none reuses memory that another has freed.
    let mut idle = Vec::with_capacity(2 * IDLE);
    for protocol in ["TLSv1.3", "TLSv1.2"] {
        let mut settings = settings();
        settings.protocols = TlsVersions::parse(protocol).expect("the protocol name is valid").0;
        let server = TlsServer::new(&settings).expect("the TLS settings are valid");

        let mut full = Duration::ZERO;
        for _ in 0..HANDSHAKES {
            // A new client has no TLS session to resume.
            let client = TlsClient::new(&settings).expect("the TLS settings are valid");
            full += connect(&client, &server, &mut buffer).2;
        }

        let client = TlsClient::new(&settings).expect("the TLS settings are valid");
        connect(&client, &server, &mut buffer);
        let mut resumed = Duration::ZERO;
        for _ in 0..HANDSHAKES {
            let (_, server, spent) = connect(&client, &server, &mut buffer);
            assert!(server.was_resumed());
            resumed += spent;
        }

        let before = resident_bytes();
        for _ in 0..IDLE {
            let client = TlsClient::new(&settings).expect("the TLS settings are valid");
            idle.push(connect(&client, &server, &mut buffer).1);
        }
        let idle_bytes = (resident_bytes() - before) / IDLE;
        println!(
            "{protocol}: handshake {:?}, resumed {:?}, idle connection {idle_bytes} bytes",
            full / HANDSHAKES,
            resumed / HANDSHAKES
        );

        let (mut client, mut server, _) = connect(&client, &server, &mut buffer);
        for per_turn in [1, 10, 100] {
            let nanoseconds = requests(&mut client, &mut server, per_turn, &mut buffer);
            println!("  {per_turn} in a turn: {nanoseconds:.0} ns for each request and answer");
        }
    }
    ExitCode::SUCCESS
}
