//! Fuzz targets for input that is parsed before authentication, including key stores, certificates,
//! TLS handshakes, SASL tokens and user files.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::LazyLock;

use zk_secure::sasl::digest::{CLIENTS, DigestClient, DigestServer, DigestUsers, QUORUM};
use zk_secure::sasl::principal::{AuthToLocalRules, PrincipalMapper};
use zk_secure::sasl::{ClientStep, SaslServerStep, jaas};
use zk_secure::tls::{self, ClientCertificatePolicy, HostnameVerification, TlsConfig};
use zk_secure::trust::{RevocationList, TlsPeerRole, TrustStore};
use zk_secure::{certificate, store};

/// The credentials that these targets use. The password must never appear in a message.
const USER: &str = "ann";
const PASSWORD: &str = "pw-of-ann";

pub(super) const KEY_STORE: &[u8] = include_bytes!("../../fuzz/corpus/key_store/openssl.pem");

const JAAS: &str = "Server {\n  // users\n  \
    org.apache.zookeeper.server.auth.DigestLoginModule required\n  \
    user_ann=\"pw-of-ann\" user_bob='x y';\n};\nClient {\n  \
    com.sun.security.auth.module.Krb5LoginModule \
    required useKeyTab=true keyTab=/etc/${name}.keytab principal=\"zk/h@R\";\n};\n";

const NAMES: &str =
    "RULE:[2:$1-$2@$0](.*-h@R)s/-h@R/x/g\nRULE:[1:$1@$0](a+b*@.*)s/@.*//L\nDEFAULT\nzk/h@R";

/// Checks that reading a key store of any type never panics. The samples use the password `secret`.
pub fn key_store(bytes: &[u8]) {
    store::read_any(bytes, "secret");
}

/// Checks that both ways of reading a certificate's subject agree, and that an empty trust store
/// rejects every certificate.
pub fn certificate(bytes: &[u8]) {
    if let Ok(info) = certificate::read(bytes) {
        assert_eq!(certificate::subject(bytes), Ok(info.subject));
        assert!(!certificate::format_date(info.not_after).is_empty());
    }
    let mut trust = TrustStore::default();
    if let Ok(list) = RevocationList::read(bytes) {
        trust.add_crl(list);
    }
    assert!(
        trust.check(bytes, &[bytes.into()], TlsPeerRole::Client, 0).is_err(),
        "an empty trust store accepted a certificate"
    );
}

/// A fake socket that returns at most `chunk_size` bytes per read and discards all writes.
pub(super) struct ChunkedSocket<'a> {
    pub bytes: &'a [u8],
    pub chunk_size: usize,
}

impl Read for ChunkedSocket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.chunk_size.min(buffer.len()).min(self.bytes.len());
        if count == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        let (chunk, rest) = self.bytes.split_at(count);
        buffer[..count].copy_from_slice(chunk);
        self.bytes = rest;
        Ok(count)
    }
}

impl Write for ChunkedSocket<'_> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        Ok(buffer.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) static ENDPOINTS: LazyLock<(tls::TlsServer, tls::TlsClient)> = LazyLock::new(|| {
    let identity = store::load_identity(KEY_STORE, "").expect("invalid key store").value;
    let settings = TlsConfig {
        trusted: identity.chain.clone(),
        chain: identity.chain,
        key: Some(identity.key),
        client_certificates: ClientCertificatePolicy::Want,
        hostname_verification: HostnameVerification::Unchecked,
        ..TlsConfig::default()
    };
    (
        tls::TlsServer::new(&settings).expect("invalid TLS settings"),
        tls::TlsClient::new(&settings).expect("invalid TLS settings"),
    )
});

/// Feeds the input to a TLS server and a TLS client. The handshake must never succeed, and the
/// result must not depend on how the input is split.
pub fn tls_stream(bytes: &[u8]) {
    let outcome = |mut stream: tls::TlsStream, chunk_size: usize| {
        let result = stream.drive_handshake(&mut ChunkedSocket { bytes, chunk_size });
        result.map_err(|error| error.to_string())
    };
    let (server, client) = &*ENDPOINTS;
    let server_result = outcome(server.open(), usize::MAX);
    assert_ne!(server_result, Ok(true), "a replayed handshake must not succeed");
    assert_eq!(outcome(server.open(), 7), server_result);

    let open = || client.open("localhost").expect("invalid server name");
    let client_result = outcome(open(), usize::MAX);
    assert_ne!(client_result, Ok(true), "a replayed handshake must not succeed");
    assert_eq!(outcome(open(), 7), client_result);
}

fn users() -> DigestUsers {
    let mut users = DigestUsers::default();
    users.add_lines(&format!("{USER}:{PASSWORD}\n")).expect("invalid user entry");
    users
}

/// Asserts that an error message is safe to log: it has no control characters and does not leak the
/// password.
fn check_reason(reason: &str, input: &[u8]) {
    assert!(!reason.chars().any(char::is_control), "{reason:?}");
    let input_has_password = String::from_utf8_lossy(input).contains(PASSWORD);
    assert!(input_has_password || !reason.contains(PASSWORD), "{reason}");
}

/// Feeds a DIGEST-MD5 token to both the server and the client. Neither may authenticate the wrong
/// peer or leak the password.
pub fn sasl_digest(token: &[u8]) {
    for mut server in [DigestServer::new([7; 30]), DigestServer::quorum([7; 30])] {
        assert!(matches!(server.step(&users(), &[]), SaslServerStep::Continue(_)));
        match server.step(&users(), token) {
            SaslServerStep::Done { id, .. } => assert_eq!(id, USER),
            SaslServerStep::Refused(reason) => check_reason(&reason, token),
            SaslServerStep::Continue(_) => panic!("the server asked for a second response"),
        }
        assert!(matches!(server.step(&users(), token), SaslServerStep::Refused(_)));
    }

    for service in [CLIENTS, QUORUM] {
        let mut client = DigestClient::new(USER, PASSWORD, [9; 30], service);
        assert_eq!(client.step(&[]), ClientStep::Continue(Vec::new()));
        match client.step(token) {
            ClientStep::Continue(response) => {
                check_reason(
                    &String::from_utf8_lossy(&response).replace(char::is_control, ""),
                    token,
                );
            }
            ClientStep::Refused(reason) => check_reason(&reason, token),
            ClientStep::Done => panic!("the client accepted an unauthenticated server"),
        }
        if let ClientStep::Refused(reason) = client.step(token) {
            check_reason(&reason, token);
        }
    }
}

/// Parses the input as a JAAS file and as a user file. Errors must fit on one line, and JAAS errors
/// must have a valid position.
pub fn jaas(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let property = |name: &str| (name == "name").then(|| "zk".to_owned());
    match jaas::parse(&text, &property) {
        Ok(file) => {
            for section in &file.sections {
                let _ = DigestUsers::from_section(section);
            }
        }
        Err(error) => {
            let lines = text.split('\n').count();
            assert!((1..=lines).contains(&error.line) && error.column > 0, "{error}");
            assert!(!error.to_string().contains('\n'), "the error message must be a single line");
        }
    }
    if let Err(reason) = DigestUsers::default().add_lines(&text) {
        assert!(!reason.contains('\n'), "the error message must be a single line");
    }
}

/// Parses Kerberos name mapping rules and applies them to the principal on the last line.
pub fn kerberos_names(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (rules, principal) = text.rsplit_once('\n').unwrap_or(("DEFAULT", &text));
    if let Ok(rules) = AuthToLocalRules::parse(rules, Some("R")) {
        for (remove_host, remove_realm) in [(false, false), (true, true)] {
            PrincipalMapper { rules: rules.clone(), remove_host, remove_realm }.id(principal);
        }
    }
}

/// Returns the tokens of a successful DIGEST-MD5 exchange.
fn tokens() -> Vec<Vec<u8>> {
    let mut server = DigestServer::new([7; 30]);
    let users = users();
    let mut client = DigestClient::new(USER, PASSWORD, [9; 30], CLIENTS);
    let mut tokens = Vec::new();
    let mut token = Vec::new();
    while let ClientStep::Continue(response) = client.step(&token) {
        token = match server.step(&users, &response) {
            SaslServerStep::Continue(challenge)
            | SaslServerStep::Done { token: Some(challenge), .. } => challenge,
            other => panic!("{other:?}"),
        };
        tokens.extend([response, token.clone()]);
    }
    tokens
}

/// Generates the seed inputs for a target in this module. Sample key stores, certificates and
/// handshakes come from third-party tools, so they exist only as corpus files.
pub fn corpus(target: &str) -> Vec<Vec<u8>> {
    match target {
        "sasl_digest" => tokens(),
        "jaas" => vec![JAAS.into(), format!("# users\n{USER}:{PASSWORD}\n").into()],
        "kerberos_names" => vec![NAMES.into(), "DEFAULT\nann@R".into()],
        "tls_stream" => vec![b"\x16\x03\x01".to_vec(), b"GET / HTTP/1.1\r\n\r\n".to_vec()],
        _ => Vec::new(),
    }
}
