//! Implements the client and server sides of DIGEST-MD5 (RFC 2831). As in ZooKeeper, the only
//! supported quality of protection is `auth`.
//!
//! ```text
//! client  (empty)
//! server  realm="…",nonce="…",charset=utf-8,algorithm=md5-sess
//! client  username="…",realm="…",nonce="…",nc=00000001,cnonce="…",digest-uri="…",response=…,…
//! server  rspauth=…
//! ```
//!
//! The password is never sent, but an eavesdropper can use the MD5 hashes to guess it offline. The
//! server accepts and rejects the same tokens as Java's implementation. The caller supplies the
//! random `nonce` and `cnonce`. To avoid timing leaks, comparisons run in constant time, and the
//! server computes the same hashes for known and unknown users.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use base16ct::lower::encode_string as hex;
use base64::Engine;
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

use super::fields::{FieldError, TokenFields};
use super::{ClientStep, SaslServerStep, jaas, sanitize};

/// The user whose password `SASLAuthenticationProvider.superPassword` sets.
const SUPER: &str = "super";
/// The nonce count, which is fixed because a client authenticates only once per connection.
const NONCE_COUNT: &str = "00000001";

/// The service that a client authenticates to. It is part of the hash, so both sides must agree on
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestService<'a> {
    /// The protocol name, which is the first part of `digest-uri`.
    pub name: &'a str,
    /// The host part of `digest-uri`. ZooKeeper uses a constant, which also serves as the realm.
    pub host: &'a str,
}

/// The service for client connections.
pub const CLIENTS: DigestService<'static> =
    DigestService { name: "zookeeper", host: "zk-sasl-md5" };
/// The service for connections between servers.
pub const QUORUM: DigestService<'static> =
    DigestService { name: "zookeeper-quorum", host: "zk-quorum-sasl-md5" };

impl DigestService<'_> {
    fn uri(&self) -> String {
        format!("{}/{}", self.name, self.host)
    }
}

/// The users that may authenticate, with their passwords.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct DigestUsers {
    passwords: BTreeMap<String, String>,
}

/// Prints only the user names, so that passwords never reach a log.
impl fmt::Debug for DigestUsers {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.debug_set().entries(self.passwords.keys()).finish()
    }
}

impl DigestUsers {
    /// Collects the `user_NAME=password` options from all modules of a JAAS section.
    pub fn from_section(section: &jaas::JaasSection) -> DigestUsers {
        let options = section.modules.iter().flat_map(|module| &module.options);
        let users = options.filter_map(|(key, password)| {
            Some((key.strip_prefix("user_")?.to_string(), password.clone()))
        });
        DigestUsers { passwords: users.collect() }
    }

    /// Iterates over pairs of user name and password.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.passwords.iter().map(|(name, password)| (name.as_str(), password.as_str()))
    }

    /// Returns a user's password. Use [`Self::check_password`] to compare it with a client's.
    pub fn password(&self, user: &str) -> Option<&str> {
        self.passwords.get(user).map(String::as_str)
    }

    /// Returns whether this is the user's password, or `None` if there is no such user.
    ///
    /// Hashes are compared, so the time does not reveal how much of the password was correct.
    pub fn check_password(&self, user: &str, password: &str) -> Option<bool> {
        let expected = self.passwords.get(user);
        let hash = |text: &str| sha2::Sha256::digest(text.as_bytes());
        let is_equal = hash(expected.map_or("", String::as_str))[..].ct_eq(&hash(password));
        expected.map(|_| is_equal.into())
    }

    /// Sets the password of the user `super`, replacing any existing one.
    pub fn set_super_password(&mut self, password: &str) {
        self.passwords.insert(SUPER.to_string(), password.to_string());
    }

    /// Adds the users from a `sasl.users` file, which has one `name:password` entry per line.
    ///
    /// Empty lines and lines that start with `#` are skipped. A password may contain colons and
    /// spaces. If a name appears twice, the last entry wins. On failure, no users are added, and
    /// the error gives the line number without revealing the line's content.
    pub fn add_lines(&mut self, text: &str) -> Result<(), String> {
        let mut added = BTreeMap::new();
        for (index, line) in user_lines(text).enumerate() {
            if line.trim().is_empty() || line.starts_with('#') {
                continue;
            }
            if line.contains(char::REPLACEMENT_CHARACTER) {
                return Err(format!(
                    "line {} is not valid UTF-8; save the file as UTF-8",
                    index + 1
                ));
            }
            let line_error =
                |problem| format!("line {}: {problem}; use the format name:password", index + 1);
            let (name, password) = line.split_once(':').ok_or_else(|| line_error("no colon"))?;
            if name.is_empty() || name.trim() != name {
                return Err(line_error("the name is empty or has surrounding spaces"));
            }
            if password.is_empty() {
                return Err(line_error("no password"));
            }
            added.insert(name.to_string(), password.to_string());
        }
        self.passwords.append(&mut added);
        Ok(())
    }

    /// Returns whether there are no users, in which case every client would be rejected.
    pub fn is_empty(&self) -> bool {
        self.passwords.is_empty()
    }
}

/// Splits a users file into lines, which can end in LF, CRLF or CR.
///
/// A CR is treated as part of a password if splitting there would produce an invalid line.
pub fn user_lines(text: &str) -> impl Iterator<Item = &str> {
    let is_line =
        |part: &str| part.trim().is_empty() || part.starts_with('#') || part.contains(':');
    text.lines().flat_map(move |line| {
        let separator = if line.split('\r').all(is_line) { '\r' } else { '\n' };
        line.trim_end_matches('\r').split(separator)
    })
}

/// The reason for rejecting a challenge or a response.
#[derive(Debug, thiserror::Error)]
enum DigestError {
    #[error(transparent)]
    Field(#[from] FieldError),
    #[error("the response's charset is not utf-8")]
    UnsupportedCharset,
    /// The described field is not valid UTF-8.
    #[error("the {0} is not valid UTF-8")]
    InvalidUtf8(&'static str),
    #[error("no such user: {}", sanitize(.0))]
    UnknownUser(String),
    #[error("wrong password: {}", sanitize(.0))]
    WrongPassword(String),
    /// This user sent an authorization ID other than its own name.
    #[error("{} tried to act as another user", sanitize(.0))]
    Impersonation(String),
    #[error("the server sent no challenge, so it does not offer DIGEST-MD5")]
    NoChallenge,
    #[error("the server requires signed or encrypted packets (qop), which are not supported")]
    SecurityLayerRequired,
}

enum DigestServerState {
    Start,
    AwaitingResponse,
    Finished,
}

/// The server side of a single DIGEST-MD5 exchange.
pub struct DigestServer {
    service: DigestService<'static>,
    /// The base64-encoded nonce, as it appears in the challenge.
    nonce: String,
    state: DigestServerState,
}

impl DigestServer {
    /// Starts an exchange with a client. The nonce must be random.
    pub fn new(nonce: [u8; 30]) -> DigestServer {
        DigestServer::for_service(CLIENTS, nonce)
    }

    /// Starts an exchange with another server, using the quorum realm.
    ///
    /// The peer's authorization ID must equal its user name, whereas a client's is ignored.
    pub fn quorum(nonce: [u8; 30]) -> DigestServer {
        DigestServer::for_service(QUORUM, nonce)
    }

    fn for_service(service: DigestService<'static>, nonce: [u8; 30]) -> DigestServer {
        let nonce = base64::engine::general_purpose::STANDARD.encode(nonce);
        DigestServer { service, nonce, state: DigestServerState::Start }
    }

    /// Processes the client's next token.
    pub fn step(&mut self, users: &DigestUsers, token: &[u8]) -> SaslServerStep {
        match std::mem::replace(&mut self.state, DigestServerState::Finished) {
            DigestServerState::Start => {
                self.state = DigestServerState::AwaitingResponse;
                let realm = self.service.host;
                let nonce = &self.nonce;
                let text =
                    format!("realm=\"{realm}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess");
                SaslServerStep::Continue(text.into_bytes())
            }
            DigestServerState::AwaitingResponse => match self.verify(users, token) {
                Ok((answer, id)) => SaslServerStep::Done { token: Some(answer.into_bytes()), id },
                Err(error) => SaslServerStep::Refused(error.to_string()),
            },
            DigestServerState::Finished => SaslServerStep::Refused(
                "the client sent another token after authentication had ended; it must connect \
                 again"
                    .to_string(),
            ),
        }
    }

    /// Verifies the client's response, and returns the `rspauth` token and the user name.
    fn verify(&self, users: &DigestUsers, token: &[u8]) -> Result<(String, String), DigestError> {
        let fields = TokenFields::parse(token)?;
        let uri = self.service.uri();
        let utf8 = match fields.get("charset") {
            None => false,
            Some(name) if name.eq_ignore_ascii_case(b"utf-8") => true,
            Some(_) => return Err(DigestError::UnsupportedCharset),
        };
        let user = decode(fields.require("username")?, utf8)
            .ok_or(DigestError::InvalidUtf8("response's username"))?;
        fields.check_value("realm", self.service.host)?;
        fields.check_value("nonce", &self.nonce)?;
        fields.check_value("nc", NONCE_COUNT)?;
        fields.check_value("digest-uri", &uri)?;
        if fields.get("qop").is_some() {
            fields.check_value("qop", "auth")?;
        }
        let authzid = fields.get("authzid");
        let cnonce = fields.require("cnonce")?;
        let response = fields.require("response")?;

        // Hash a dummy password for an unknown user, so that the rejection takes just as long. The
        // dummy password is never accepted.
        let stored_password = users.passwords.get(&*user);
        let password = stored_password.map_or("no such user", String::as_str);
        // Java hashes names and passwords as ISO 8859-1 where possible, as the RFC requires, but
        // other clients always use UTF-8. Try both encodings, which are identical for ASCII.
        let mut answer = None;
        for encode in [java_bytes, utf8_bytes] {
            let secret = secret(&encode(&user), &encode(self.service.host), &encode(password));
            let a1 = a1(&secret, self.nonce.as_bytes(), cnonce, authzid);
            let is_correct = constant_time_eq(
                response_hash(&a1, &self.nonce, cnonce, "AUTHENTICATE:", &uri),
                response,
            );
            if is_correct && stored_password.is_some() {
                answer = Some(response_hash(&a1, &self.nonce, cnonce, ":", &uri));
            }
        }

        let user = user.into_owned();
        let Some(answer) = answer else {
            return Err(match stored_password {
                Some(_) => DigestError::WrongPassword(user),
                None => DigestError::UnknownUser(user),
            });
        };
        if self.service == QUORUM && authzid.is_some_and(|id| id != user.as_bytes()) {
            return Err(DigestError::Impersonation(user));
        }
        Ok((format!("rspauth={answer}"), user))
    }
}

enum DigestClientState {
    Start,
    AwaitingChallenge,
    /// The response has been sent, and the server must reply with this `rspauth` value.
    AwaitingProof(String),
    Finished,
}

/// The client side of a single DIGEST-MD5 exchange. It sends the same tokens as Java's client.
pub struct DigestClient {
    host: String,
    uri: String,
    user: String,
    password: String,
    cnonce: String,
    state: DigestClientState,
}

impl DigestClient {
    /// Starts an exchange for `service`, which is [`CLIENTS`] or [`QUORUM`]. The `cnonce` must be
    /// random.
    pub fn new(
        user: &str,
        password: &str,
        cnonce: [u8; 30],
        service: DigestService,
    ) -> DigestClient {
        DigestClient {
            host: service.host.to_string(),
            uri: service.uri(),
            user: user.to_string(),
            password: password.to_string(),
            cnonce: base64::engine::general_purpose::STANDARD.encode(cnonce),
            state: DigestClientState::Start,
        }
    }

    /// Processes the server's next token. Pass an empty token on the first call.
    pub fn step(&mut self, token: &[u8]) -> ClientStep {
        match std::mem::replace(&mut self.state, DigestClientState::Finished) {
            DigestClientState::Start => {
                self.state = DigestClientState::AwaitingChallenge;
                ClientStep::Continue(Vec::new())
            }
            DigestClientState::AwaitingChallenge => match self.respond(token) {
                Ok((response, expected)) => {
                    self.state = DigestClientState::AwaitingProof(expected);
                    ClientStep::Continue(response)
                }
                Err(error) => ClientStep::Refused(error.to_string()),
            },
            DigestClientState::AwaitingProof(expected) => {
                let answer = TokenFields::parse(token);
                let answer = answer.as_ref().ok().and_then(|fields| fields.get("rspauth"));
                match answer {
                    Some(answer) if constant_time_eq(expected, answer) => ClientStep::Done,
                    Some(_) => ClientStep::Refused(
                        "the server does not know the password: its rspauth is wrong".to_string(),
                    ),
                    None => ClientStep::Refused(format!(
                        "the server refused user {}; check the user name and password",
                        sanitize(&self.user)
                    )),
                }
            }
            DigestClientState::Finished => ClientStep::Refused(
                "the server sent another token after authentication had ended".to_string(),
            ),
        }
    }

    /// Returns the response to the server's challenge, and the `rspauth` value to expect in reply.
    fn respond(&self, token: &[u8]) -> Result<(Vec<u8>, String), DigestError> {
        if token.is_empty() {
            return Err(DigestError::NoChallenge);
        }
        let fields = TokenFields::parse(token)?;
        fields.check_value("algorithm", "md5-sess")?;
        let nonce = fields.require("nonce")?;
        let nonce =
            std::str::from_utf8(nonce).map_err(|_| DigestError::InvalidUtf8("server's nonce"))?;
        let offers_auth = |qop: &[u8]| {
            qop.split(|byte| *byte == b',').any(|option| option.trim_ascii() == b"auth")
        };
        if fields.get("qop").is_some_and(|qop| !offers_auth(qop)) {
            return Err(DigestError::SecurityLayerRequired);
        }

        let utf8 = fields.get("charset").is_some();
        let realm = fields.get("realm").unwrap_or(self.host.as_bytes());
        let realm = decode(realm, utf8).ok_or(DigestError::InvalidUtf8("server's realm"))?;
        let uri = &self.uri;

        let secret =
            secret(&java_bytes(&self.user), &java_bytes(&realm), &java_bytes(&self.password));
        let cnonce = &self.cnonce;
        let user = escape_quotes(&self.user);
        let a1 = a1(&secret, nonce.as_bytes(), cnonce.as_bytes(), Some(self.user.as_bytes()));
        let response = response_hash(&a1, nonce, cnonce.as_bytes(), "AUTHENTICATE:", uri);
        let expected = response_hash(&a1, nonce, cnonce.as_bytes(), ":", uri);

        let charset = if utf8 { "charset=utf-8," } else { "" };
        let text = format!(
            "{charset}username=\"{user}\",realm=\"{}\",nonce=\"{}\",nc={NONCE_COUNT},\
             cnonce=\"{cnonce}\",digest-uri=\"{uri}\",maxbuf=65536,response={response},qop=auth,\
             authzid=\"{user}\"",
            escape_quotes(&realm),
            escape_quotes(nonce),
        );
        Ok((text.into_bytes(), expected))
    }
}

/// Hashes the user name, realm and password. No other step uses the password directly.
fn secret(user: &[u8], realm: &[u8], password: &[u8]) -> [u8; 16] {
    hash(&[user, b":", realm, b":", password])
}

/// Computes the hash of the value that RFC 2831 calls `A1`.
fn a1(secret: &[u8; 16], nonce: &[u8], cnonce: &[u8], authzid: Option<&[u8]>) -> String {
    let colon: &[u8] = if authzid.is_some() { b":" } else { b"" };
    hex(&hash(&[secret, b":", nonce, b":", cnonce, colon, authzid.unwrap_or_default()]))
}

/// Computes the client's `response` (method `AUTHENTICATE:`) or the server's `rspauth` (method
/// `:`).
fn response_hash(a1: &str, nonce: &str, cnonce: &[u8], method: &str, uri: &str) -> String {
    let a2 = hex(&hash(&[method.as_bytes(), uri.as_bytes()]));
    let a1 = a1.as_bytes();
    let nonce = nonce.as_bytes();
    let count = NONCE_COUNT.as_bytes();
    hex(&hash(&[a1, b":", nonce, b":", count, b":", cnonce, b":auth:", a2.as_bytes()]))
}

fn hash(parts: &[&[u8]]) -> [u8; 16] {
    let mut md5 = Md5::new();
    for part in parts {
        md5.update(part);
    }
    md5.finalize().into()
}

/// Compares in constant time, so that timing does not reveal how many bytes were correct.
fn constant_time_eq(expected: String, actual: &[u8]) -> bool {
    expected.as_bytes().ct_eq(actual).into()
}

/// Encodes text for hashing as Java does, using ISO 8859-1 if possible and UTF-8 otherwise.
fn java_bytes(text: &str) -> Cow<'_, [u8]> {
    if text.is_ascii() {
        return utf8_bytes(text);
    }
    let latin: Option<Vec<u8>> = text.chars().map(|char| u8::try_from(char).ok()).collect();
    latin.map_or_else(|| utf8_bytes(text), Cow::Owned)
}

fn utf8_bytes(text: &str) -> Cow<'_, [u8]> {
    Cow::Borrowed(text.as_bytes())
}

/// Decodes a field as UTF-8 if the peer declared that charset, and as ISO 8859-1 otherwise. Returns
/// `None` for invalid UTF-8.
fn decode(bytes: &[u8], utf8: bool) -> Option<Cow<'_, str>> {
    if utf8 || bytes.is_ascii() {
        return std::str::from_utf8(bytes).ok().map(Cow::Borrowed);
    }
    Some(bytes.iter().map(|byte| char::from(*byte)).collect())
}

fn escape_quotes(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}

#[cfg(test)]
mod tests;
