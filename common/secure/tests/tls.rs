//! TLS between a client and a server over a line in memory, which cuts and delays bytes as a
//! network may.
//!
//! Certificates are made for each test. Randomness comes from a seed that a failure names.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use zk_secure::tls::{
    ClientCertificatePolicy, Error, HostnameVerification, TlsClient, TlsConfig, TlsConfigError,
    TlsServer, TlsStream, TlsVersions,
};

/// How a line hands over its bytes.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Cut {
    /// All at once.
    Whole,
    /// One at a time.
    Single,
    /// Any number, and nothing now and then.
    Random,
}

/// One direction of a connection.
struct Line {
    bytes: VecDeque<u8>,
    has_ended: bool,
    cut: Cut,
    seed: u64,
}

impl Line {
    fn new(cut: Cut, seed: u64) -> Line {
        Line { bytes: VecDeque::new(), has_ended: false, cut, seed: seed * 2 + 1 }
    }

    /// How many of `length` bytes pass now.
    fn portion(&mut self, length: usize) -> io::Result<usize> {
        self.seed ^= self.seed << 13;
        self.seed ^= self.seed >> 7;
        self.seed ^= self.seed << 17;
        let portion = match self.cut {
            Cut::Whole => length,
            Cut::Single => length.min(1),
            Cut::Random if self.seed.is_multiple_of(4) => 0,
            Cut::Random => length.min(1 + (self.seed >> 8) as usize % 3000),
        };
        if portion == 0 { Err(ErrorKind::WouldBlock.into()) } else { Ok(portion) }
    }
}

impl Read for Line {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.bytes.is_empty() && self.has_ended {
            return Ok(0);
        }
        let portion = self.portion(self.bytes.len().min(to.len()))?;
        self.bytes.read(&mut to[..portion])
    }
}

impl Write for Line {
    fn write(&mut self, from: &[u8]) -> io::Result<usize> {
        let portion = self.portion(from.len())?;
        self.bytes.write(&from[..portion])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Both ends, and what they have read.
struct Talk {
    client: TlsStream,
    server: TlsStream,
    up: Line,
    down: Line,
}

impl Talk {
    fn new(client: &TlsClient, server: &TlsServer, cut: Cut, seed: u64) -> Talk {
        let client = client.open("zk1.example").unwrap();
        let up = Line::new(cut, seed);
        let down = Line::new(cut, seed + 1000);
        Talk { client, server: server.open(), up, down }
    }

    /// Lets both ends read and write until the line is quiet. Returns what the client and the
    /// server read, or the first error of each.
    fn settle(&mut self) -> (io::Result<Vec<u8>>, io::Result<Vec<u8>>) {
        let mut from_server = Ok(Vec::new());
        let mut from_client = Ok(Vec::new());
        let mut quiet = 0;
        while quiet < 50 {
            let before = (self.up.bytes.len(), self.down.bytes.len());
            let unsent_bytes = self.client.unsent_bytes() + self.server.unsent_bytes();
            take(&mut self.server, &mut self.up, &mut from_client);
            flush(&mut self.server, &mut self.down);
            take(&mut self.client, &mut self.down, &mut from_server);
            flush(&mut self.client, &mut self.up);
            quiet = if before == (0, 0) && unsent_bytes == 0 { quiet + 1 } else { 0 };
        }
        (from_server, from_client)
    }

    /// Sends bytes in one direction and returns what arrived.
    fn carry(&mut self, up: bool, bytes: &[u8]) -> Vec<u8> {
        let mut sent = 0;
        let mut arrived = Vec::new();
        while arrived.len() < bytes.len() {
            let (from, to, line) = if up {
                (&mut self.client, &mut self.server, &mut self.up)
            } else {
                (&mut self.server, &mut self.client, &mut self.down)
            };
            match from.write(line, &bytes[sent..]) {
                Ok(count) => sent += count,
                Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}"),
            }
            let mut result = Ok(Vec::new());
            take(to, line, &mut result);
            arrived.extend(result.unwrap());
        }
        arrived
    }
}

fn flush(sealed: &mut TlsStream, line: &mut Line) {
    if let Err(error) = sealed.flush(line) {
        assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}");
        assert!(sealed.unsent_bytes() > 0);
    }
}

/// Reads until the line has nothing, adding to what was read before. An error stays.
fn take(sealed: &mut TlsStream, line: &mut Line, result: &mut io::Result<Vec<u8>>) {
    let Ok(bytes) = result else { return };
    let mut buffer = [0; 5000];
    loop {
        match sealed.read(line, &mut buffer) {
            Ok(0) => return,
            Ok(count) => bytes.extend(&buffer[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                assert!(!sealed.has_more());
                return;
            }
            Err(error) => return *result = Err(error),
        }
    }
}

/// rcgen's default is P-384, which is ten times slower.
fn key_pair() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap()
}

/// A CA that issues certificates.
struct Issuing {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
}

/// A certificate with its key.
type Identity = (CertificateDer<'static>, PrivateKeyDer<'static>);

fn named(name: &str, alternatives: &[&str]) -> CertificateParams {
    let alternatives: Vec<String> = alternatives.iter().map(|name| name.to_string()).collect();
    let mut params = CertificateParams::new(alternatives).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

impl Issuing {
    fn new(name: &str) -> Issuing {
        let mut params = named(name, &[]);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = key_pair();
        let certificate = params.self_signed(&key).unwrap().der().clone();
        Issuing { issuer: Issuer::new(params, key), certificate }
    }

    fn issue(&self, params: &CertificateParams) -> Identity {
        let key = key_pair();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        (certificate.der().clone(), PrivateKeyDer::Pkcs8(key.serialize_der().into()))
    }

    fn server(&self) -> Identity {
        self.issue(&named("zk1", &["zk1.example", "127.0.0.1"]))
    }

    fn client(&self, name: &str, usage: ExtendedKeyUsagePurpose) -> Identity {
        let mut params = named(name, &[]);
        params.extended_key_usages.push(usage);
        self.issue(&params)
    }
}

fn settings(identity: Option<Identity>, trusted: &[&CertificateDer<'static>]) -> TlsConfig {
    let (chain, key) = identity.into_iter().unzip::<_, _, _, Vec<_>>();
    let key = key.into_iter().next();
    let trusted = trusted.iter().copied().cloned().collect();
    TlsConfig {
        chain,
        key,
        trusted,
        client_certificates: ClientCertificatePolicy::None,
        ..TlsConfig::default()
    }
}

fn bytes(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at * 7 + at / 251) as u8).collect()
}

fn cause(result: io::Result<Vec<u8>>) -> String {
    let error = result.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidData);
    let error = error.get_ref().unwrap().downcast_ref::<Error>().unwrap();
    error.to_string()
}

/// Goal: data passes both ways whatever the line does to it, with each protocol.
#[test]
fn data_passes_both_ways_over_any_line() {
    let ca = Issuing::new("Test CA");
    for protocol in ["TLSv1.3", "TLSv1.2"] {
        let mut settings = server_settings(&ca, ClientCertificatePolicy::Need, protocol);
        let above_a_record = named("a", &["a.long.name.example"; 999]).self_signed(&key_pair());
        settings.chain.push(above_a_record.unwrap().into());
        let client = TlsClient::new(&settings).unwrap();
        let server = TlsServer::new(&settings).unwrap();
        for (cut, seeds, length) in
            [(Cut::Whole, 1, 1_000_000), (Cut::Single, 1, 40_000), (Cut::Random, 20, 200_000)]
        {
            for seed in 0..seeds {
                println!("{protocol}, {cut:?}, seed {seed}");
                let mut talk = Talk::new(&client, &server, cut, seed);
                let (from_server, from_client) = talk.settle();
                assert_eq!((from_server.unwrap().len(), from_client.unwrap().len()), (0, 0));
                assert!(talk.client.is_open() && talk.server.is_open());
                assert_eq!((talk.client.protocol(), talk.server.protocol()), (protocol, protocol));
                for up in [true, false, true] {
                    let bytes = bytes(length);
                    assert!(talk.carry(up, &bytes) == bytes, "up: {up}");
                }
            }
        }
    }
}

/// The server's settings for one protocol.
fn server_settings(ca: &Issuing, clients: ClientCertificatePolicy, protocol: &str) -> TlsConfig {
    let mut settings = settings(Some(ca.server()), &[&ca.certificate]);
    settings.client_certificates = clients;
    settings.protocols = TlsVersions::parse(protocol).unwrap().0;
    settings
}

/// A connection over a whole line, as far as it comes by itself, and what each end read.
fn meet(
    client: &TlsConfig,
    server: &TlsConfig,
) -> (Talk, io::Result<Vec<u8>>, io::Result<Vec<u8>>) {
    let client = TlsClient::new(client).unwrap();
    let server = TlsServer::new(server).unwrap();
    let mut talk = Talk::new(&client, &server, Cut::Whole, 1);
    let (from_server, from_client) = talk.settle();
    (talk, from_server, from_client)
}

/// Goal: a server asks for certificates as it is set, takes the good ones, and gives the reason for
/// each refusal; the client receives the alert that Java's servers send.
#[test]
fn client_certificates_are_verified() {
    use ClientCertificatePolicy::{Need, None as Ignored, Want};
    let ca = Issuing::new("Test CA");
    let foreign = Issuing::new("Foreign CA");
    let client_auth = ExtendedKeyUsagePurpose::ClientAuth;
    let mut late = named("late", &[]);
    late.not_after = date_time_ymd(2001, 2, 3);
    let cases: [(Option<Identity>, &str); 6] = [
        (None, "the client presented no certificate"),
        (Some(ca.client("alice", client_auth.clone())), ""),
        (Some(ca.issue(&named("bob", &[]))), ""),
        (Some(ca.issue(&late)), "\"CN=late\" expired on 2001-02-03"),
        (Some(foreign.client("eve", client_auth)), "was issued by \"CN=Foreign CA\""),
        (
            Some(ca.client("srv", ExtendedKeyUsagePurpose::ServerAuth)),
            "\"CN=srv\" has the wrong usage",
        ),
    ];
    for (identity, fault) in cases {
        let is_shown = identity.is_some();
        let client = settings(identity, &[&ca.certificate]);
        for case in 0..6 {
            let protocol = ["TLSv1.3", "TLSv1.2"][case % 2];
            let clients = [Ignored, Want, Need][case / 2];
            println!("{fault:?}, {clients:?}, {protocol}");
            let server = server_settings(&ca, clients, protocol);
            let (mut talk, from_server, from_client) = meet(&client, &server);
            let is_verified = clients == Need || (clients == Want && is_shown);
            if is_verified && !fault.is_empty() {
                let reason = cause(from_client);
                let alert = cause(from_server);
                assert!(reason.contains(fault), "{reason}");
                assert!(alert.contains("alert 46") || !is_shown, "{alert}");
            } else {
                from_client.unwrap();
                let seen = talk.server.certificates().map_or(&[][..], |chain| chain);
                assert_eq!(seen, if is_verified { &client.chain[..] } else { &[] });
                assert_eq!(talk.carry(true, b"hello"), b"hello");
            }
        }
    }
}

/// Goal: a client that comes back resumes its session and is still known; after new settings, which
/// are a new server object, no session is resumed.
#[test]
fn sessions_are_resumed_until_the_settings_change() {
    let ca = Issuing::new("Test CA");
    let alice = ca.client("alice", ExtendedKeyUsagePurpose::ClientAuth);
    let alice = settings(Some(alice), &[&ca.certificate]);
    for protocol in ["TLSv1.3", "TLSv1.2"] {
        let settings = server_settings(&ca, ClientCertificatePolicy::Need, protocol);
        let client = TlsClient::new(&alice).unwrap();
        let server = TlsServer::new(&settings).unwrap();
        let renewed = TlsServer::new(&settings).unwrap();
        for (server, is_resumed) in [(&server, false), (&server, true), (&renewed, false)] {
            let mut talk = Talk::new(&client, server, Cut::Whole, 1);
            talk.settle().1.unwrap();
            assert_eq!(talk.server.was_resumed(), is_resumed, "{protocol}");
            assert_eq!(talk.client.was_resumed(), is_resumed, "{protocol}");
            assert_eq!(talk.server.certificates().unwrap(), alice.chain);
        }
    }
}

/// Goal: a client cannot keep resuming sessions after its certificate has expired.
#[test]
fn an_expired_certificate_ends_resumption() {
    let ca = Issuing::new("Test CA");
    let mut params = named("alice", &[]);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    params.not_after = date_time_ymd(1970, 1, 1) + now + Duration::from_secs(2);
    let client = TlsClient::new(&settings(Some(ca.issue(&params)), &[&ca.certificate])).unwrap();
    let server = server_settings(&ca, ClientCertificatePolicy::Need, "TLSv1.3");
    let server = TlsServer::new(&server).unwrap();
    let begun = Instant::now();
    let error = loop {
        let mut talk = Talk::new(&client, &server, Cut::Whole, 1);
        match talk.settle().1 {
            Ok(_) => assert!(begun.elapsed() < Duration::from_secs(60), "still resumed"),
            Err(error) => break error,
        }
    };
    assert!(error.to_string().contains("\"CN=alice\" expired on"), "{error}");
}

fn revoke(ca: &Issuing, serial: u64, next_update: i32) -> CertificateRevocationListDer<'static> {
    let revoked = RevokedCertParams {
        serial_number: SerialNumber::from(serial),
        revocation_time: date_time_ymd(2020, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 2),
        next_update: date_time_ymd(next_update, 1, 1),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(&ca.issuer).unwrap().der().clone()
}

/// Goal: a revoked certificate is refused, also by a list that has expired; others are accepted,
/// and so are those of an issuer without a list.
#[test]
fn revoked_certificates_are_refused() {
    let ca = Issuing::new("Test CA");
    let other = Issuing::new("Other CA");
    for next_update in [2021, 2999] {
        for (issuer, serial, is_revoked) in [(&ca, 7, true), (&ca, 8, false), (&other, 7, false)] {
            let mut params = named("alice", &[]);
            params.serial_number = Some(SerialNumber::from(serial));
            let client = settings(Some(issuer.issue(&params)), &[&ca.certificate]);
            let mut server = server_settings(&ca, ClientCertificatePolicy::Need, "TLSv1.3");
            server.trusted.push(other.certificate.clone());
            server.revoked.push(revoke(&ca, 7, next_update));
            let (_, _, from_client) = meet(&client, &server);
            if is_revoked {
                assert!(cause(from_client).contains("\"CN=alice\" was revoked"));
            } else {
                from_client.unwrap();
            }
        }
    }
}

/// Goal: a certificate that is its own CA, as `openssl req -x509` makes it, works for both ends
/// when it is in the trust store, while its dates and its name are right.
#[test]
fn a_certificate_that_is_its_own_ca_is_accepted_when_trusted() {
    let own_ca = |year| {
        let mut params = named("own", &["zk1.example"]);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(year, 1, 1);
        let key = key_pair();
        let certificate = params.self_signed(&key).unwrap().der().clone();
        (certificate, PrivateKeyDer::Pkcs8(key.serialize_der().into()))
    };
    let ca = Issuing::new("Test CA");
    for protocol in ["TLSv1.3", "TLSv1.2"] {
        for (year, is_trusted, fault) in [
            (2999, true, ""),
            (2001, true, "expired on 2001-01-01"),
            (2999, false, "not in the trust store"),
        ] {
            let own = own_ca(year);
            let trusted = if is_trusted { own.0.clone() } else { ca.certificate.clone() };
            let mut server = server_settings(&ca, ClientCertificatePolicy::Need, protocol);
            server.trusted = vec![trusted.clone()];
            let client = settings(Some((own.0.clone(), own.1.clone_key())), &[&ca.certificate]);
            let from_client = meet(&client, &server).2;
            let from_server = meet(&settings(None, &[&trusted]), &settings(Some(own), &[])).1;
            if fault.is_empty() {
                from_client.unwrap();
                from_server.unwrap();
            } else {
                for cause in [cause(from_client), cause(from_server)] {
                    assert!(cause.contains(fault), "{cause}");
                }
            }
        }
    }
}

/// Goal: a client accepts the names and addresses of the certificate only, unless that check is
/// turned off.
#[test]
fn the_name_that_was_dialled_must_fit() {
    let ca = Issuing::new("Test CA");
    let server = server_settings(&ca, ClientCertificatePolicy::None, "TLSv1.3,TLSv1.2");
    let mut client = settings(None, &[&ca.certificate]);
    for (names, dialled, fault) in [
        (HostnameVerification::Checked, "zk1.example", ""),
        (HostnameVerification::Checked, "127.0.0.1", ""),
        (
            HostnameVerification::Checked,
            "zk2.example",
            "does not match \"zk2.example\": it is for zk1.example, 127.0.0.1;",
        ),
        (HostnameVerification::Checked, "127.0.0.2", "does not match \"127.0.0.2\""),
        (HostnameVerification::Unchecked, "zk2.example", ""),
        (HostnameVerification::Unchecked, "no name!", ""),
    ] {
        client.hostname_verification = names;
        let client = TlsClient::new(&client).unwrap();
        let mut talk = Talk::new(&client, &TlsServer::new(&server).unwrap(), Cut::Whole, 1);
        talk.client = client.open(dialled).unwrap();
        let (from_server, _) = talk.settle();
        if fault.is_empty() {
            from_server.unwrap();
        } else {
            let cause = cause(from_server);
            assert!(cause.contains(fault), "{cause}");
        }
    }
    client.hostname_verification = HostnameVerification::Checked;
    let refusal = TlsClient::new(&client).unwrap().open("no name!").unwrap_err();
    assert_eq!(refusal, TlsConfigError::Name("no name!".to_owned()));
}

/// What a server answers to raw bytes, and its error.
fn answer(settings: &TlsConfig, greeting: &[u8]) -> (Vec<u8>, io::Error) {
    let mut server = TlsServer::new(settings).unwrap().open();
    let mut up = Line::new(Cut::Whole, 1);
    let mut down = Line::new(Cut::Whole, 1);
    up.write_all(greeting).unwrap();
    let error = server.read(&mut up, &mut [0; 100]).unwrap_err();
    server.flush(&mut down).unwrap();
    let again = server.read(&mut up, &mut [0; 100]).unwrap_err();
    assert_eq!(again.to_string(), error.to_string(), "an error stays");
    (down.bytes.into(), error)
}

/// Goal: a hello that is not TLS, too old or damaged is refused with the right alert and reason.
#[test]
fn greetings_that_do_not_fit_are_refused() {
    let ca = Issuing::new("Test CA");
    let settings = server_settings(&ca, ClientCertificatePolicy::None, "TLSv1.3,TLSv1.2");
    let is_plain_text = |error: &io::Error| {
        error.get_ref().unwrap().downcast_ref::<Error>().unwrap().is_plain_text()
    };
    for greeting in [&b"ruok"[..], &[0, 0, 0, 45, 0, 0, 0, 0, 0, 0]] {
        let (bytes, error) = answer(&settings, greeting);
        assert!(bytes.is_empty() && is_plain_text(&error), "{error}");
    }
    // TLS 1.1, a random value of 32 bytes, no session, one suite, no compression.
    let mut hello = vec![22, 3, 1, 0, 45, 1, 0, 0, 41, 3, 2];
    hello.extend([9; 32]);
    hello.extend([0, 0, 2, 0xc0, 0x13, 1, 0]);
    let (bytes, error) = answer(&settings, &hello);
    assert_eq!(bytes, [21, 3, 3, 0, 2, 2, 70]);
    assert!(!is_plain_text(&error) && error.to_string().contains("enable TLSv1.3"), "{error}");
    // The list of suites is longer than the message.
    hello[45] = 200;
    let (bytes, error) = answer(&settings, &hello);
    assert_eq!(bytes, [21, 3, 3, 0, 2, 2, 50]);
    assert!(error.to_string().contains("damaged TLS"), "{error}");
    // A message of 60,000 bytes in records of one byte each.
    let mut long = vec![22, 3, 1, 0, 4, 1, 0, 0xea, 0x60];
    (0..60_000).for_each(|_| long.extend([22, 3, 1, 0, 1, 0]));
    assert!(answer(&settings, &long).1.to_string().contains("longer than 64 KB"));
}

/// Goal: the cryptography of a handshake can run on another thread, and what a client sends right
/// after it is not forgotten.
#[test]
fn a_handshake_runs_on_another_thread() {
    let ca = Issuing::new("Test CA");
    let server = server_settings(&ca, ClientCertificatePolicy::None, "TLSv1.3");
    let client = TlsClient::new(&settings(None, &[&ca.certificate])).unwrap();
    let mut talk = Talk::new(&client, &TlsServer::new(&server).unwrap(), Cut::Whole, 1);
    for is_last in [false, true] {
        talk.client.flush(&mut talk.up).unwrap();
        if is_last {
            assert_eq!(talk.client.write(&mut talk.up, b"at once").unwrap(), 7);
        }
        let early = talk.server.write(&mut talk.down, b"early").unwrap_err();
        assert_eq!(early.kind(), ErrorKind::WouldBlock);
        assert!(talk.server.fetch(&mut talk.up).unwrap() > 0 && talk.server.is_drained());
        let mut server = talk.server;
        let handshake = std::thread::spawn(move || (server.process_handshake().unwrap(), server));
        let is_open;
        (is_open, talk.server) = handshake.join().unwrap();
        assert_eq!((is_open, talk.server.has_more()), (is_last, is_last));
        talk.server.flush(&mut talk.down).unwrap();
        let nothing = talk.client.read(&mut talk.down, &mut [0; 9]).unwrap_err();
        assert_eq!(nothing.kind(), ErrorKind::WouldBlock);
    }
    let mut buffer = [0; 7];
    assert_eq!((talk.server.read(&mut talk.up, &mut buffer).unwrap(), &buffer), (7, b"at once"));
    assert!(!talk.server.is_drained(), "this read did not look at the socket");
}

/// Goal: data before the end arrives, an answer can be written while requests wait unread, and a
/// socket that ends without close_notify is an end too.
#[test]
fn a_connection_ends_in_order() {
    let ca = Issuing::new("Test CA");
    for protocol in ["TLSv1.3", "TLSv1.2"] {
        let server = server_settings(&ca, ClientCertificatePolicy::None, protocol);
        let (mut talk, ..) = meet(&settings(None, &[&ca.certificate]), &server);
        for _ in 0..3 {
            assert_eq!(talk.client.write(&mut talk.up, &[7; 1000]).unwrap(), 1000);
        }
        // Records of 1000 bytes are read in small pieces: the other records wait meanwhile.
        let mut buffer = [0; 300];
        let mut count = 0;
        while count < 3000 {
            count += talk.server.read(&mut talk.up, &mut buffer).unwrap();
            assert_eq!(talk.server.has_more(), count < 3000);
            assert_eq!(talk.server.write(&mut talk.down, b"answer").unwrap(), 6);
        }
        talk.server.end();
        talk.server.flush(&mut talk.down).unwrap();
        let late = talk.server.write(&mut talk.down, b"late").unwrap_err();
        assert_eq!(late.kind(), ErrorKind::BrokenPipe);
        assert_eq!(talk.client.read(&mut talk.down, &mut buffer).unwrap(), 72);
        assert!(talk.client.has_more());
        assert_eq!(talk.client.read(&mut talk.down, &mut buffer).unwrap(), 0);

        talk.client.write(&mut talk.up, b"too late").unwrap();
        let nothing = talk.server.read(&mut talk.up, &mut buffer).unwrap_err();
        assert_eq!(nothing.kind(), ErrorKind::WouldBlock);
        talk.up.has_ended = true;
        assert_eq!(talk.server.read(&mut talk.up, &mut buffer).unwrap(), 0);
    }
}

/// Goal: when a byte changes on its way, no end panics or reads anything but what was sent.
#[test]
fn a_damaged_byte_is_an_error_at_most() {
    let ca = Issuing::new("Test CA");
    let mut failed = 0;
    let client = TlsClient::new(&settings(None, &[&ca.certificate])).unwrap();
    let servers = ["TLSv1.3", "TLSv1.2"].map(|name| {
        TlsServer::new(&server_settings(&ca, ClientCertificatePolicy::Want, name)).unwrap()
    });
    for seed in 0..3000 {
        let mut talk = Talk::new(&client, &servers[seed % 2], Cut::Whole, 1);
        for step in 0..8 {
            let (end, from, to) = match step % 2 {
                0 => (&mut talk.client, &mut talk.down, &mut talk.up),
                _ => (&mut talk.server, &mut talk.up, &mut talk.down),
            };
            if step == 1 + seed / 2 % 4 && !from.bytes.is_empty() {
                let at = seed * 7 % from.bytes.len();
                from.bytes[at] ^= 1 << (seed / 8 % 8);
            }
            let mut read = Ok(Vec::new());
            take(end, from, &mut read);
            failed += usize::from(read.is_err());
            assert!(read.is_err() || matches!(read.as_deref(), Ok(b"" | b"data")), "seed {seed}");
            let _ = end.write(to, b"data").map(|_| end.end());
            flush(end, to);
        }
    }
    assert!(failed > 1500, "{failed} of 3000 damaged connections failed");
}
