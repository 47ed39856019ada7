//! Holds the keys of one direction of a connection, and extracts them from rustls.
//!
//! rustls exports the current key and sequence number, but a TLS 1.3 key update also needs the
//! traffic secret. rustls reveals only the first secret, through its key log, so the current one is
//! found by repeating the updates (RFC 8446, section 7.2). No type here prints its secrets.

use std::fmt;
use std::sync::OnceLock;

use ring::{aead, hkdf};
use rustls::{CipherSuite, ConnectionTrafficSecrets, KeyLog, SupportedCipherSuite};

/// The maximum number of key updates after which a connection can still be exported. With AES-GCM,
/// they last for 17 billion replies.
const KEY_UPDATES_MAX: usize = 1024;

const CLIENT_SECRET: &str = "CLIENT_TRAFFIC_SECRET_0";
const SERVER_SECRET: &str = "SERVER_TRAFFIC_SECRET_0";

/// The keys of one direction of a connection, in a form that another process can use.
#[derive(PartialEq, Eq)]
pub struct SavedKeys {
    /// The current traffic secret in TLS 1.3, or the key followed by the IV in TLS 1.2.
    pub secret: Vec<u8>,
    /// The sequence number of the next record.
    pub sequence: u64,
}

impl fmt::Debug for SavedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SavedKeys").field("sequence", &self.sequence).finish_non_exhaustive()
    }
}

/// The algorithms of a cipher suite that protect its records.
#[derive(Clone, Copy)]
pub(super) struct RecordCipher {
    pub suite: SupportedCipherSuite,
    aead: &'static aead::Algorithm,
    /// The key derivation function, or `None` in TLS 1.2, which has no key updates.
    hkdf: Option<hkdf::Algorithm>,
}

impl RecordCipher {
    /// Returns `None` for a suite that only rustls implements.
    pub fn of(suite: SupportedCipherSuite) -> Option<RecordCipher> {
        use CipherSuite::*;
        let (aead, hkdf) = match suite.suite() {
            TLS13_AES_128_GCM_SHA256 => (&aead::AES_128_GCM, Some(hkdf::HKDF_SHA256)),
            TLS13_AES_256_GCM_SHA384 => (&aead::AES_256_GCM, Some(hkdf::HKDF_SHA384)),
            TLS13_CHACHA20_POLY1305_SHA256 => (&aead::CHACHA20_POLY1305, Some(hkdf::HKDF_SHA256)),
            TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 | TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 => {
                (&aead::AES_128_GCM, None)
            }
            TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 | TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 => {
                (&aead::AES_256_GCM, None)
            }
            TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
            | TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256 => (&aead::CHACHA20_POLY1305, None),
            _ => return None,
        };
        Some(RecordCipher { suite, aead, hkdf })
    }

    pub fn is_tls13(&self) -> bool {
        self.hkdf.is_some()
    }

    /// Returns how many bytes of the nonce each record carries (RFC 5288, section 3).
    pub fn explicit_nonce_bytes(&self) -> usize {
        if self.is_tls13() || self.aead == &aead::CHACHA20_POLY1305 { 0 } else { 8 }
    }

    /// Returns the number of records that one key may encrypt.
    pub fn records_max(&self) -> u64 {
        match self.suite {
            SupportedCipherSuite::Tls12(suite) => suite.common.confidentiality_limit,
            SupportedCipherSuite::Tls13(suite) => suite.common.confidentiality_limit,
        }
    }

    /// Returns the key followed by the IV.
    fn key_and_iv(&self, secret: &[u8]) -> Vec<u8> {
        let Some(hkdf) = self.hkdf else { return secret.to_vec() };
        let key = expand_label(hkdf, secret, b"key", self.aead.key_len());
        [key, expand_label(hkdf, secret, b"iv", aead::NONCE_LEN)].concat()
    }

    /// Returns the traffic secret after a key update, or `None` in TLS 1.2.
    fn next_secret(&self, secret: &[u8]) -> Option<Vec<u8>> {
        Some(expand_label(self.hkdf?, secret, b"traffic upd", secret.len()))
    }

    /// Converts keys that rustls has exported. In TLS 1.3, `first_secret` is the traffic secret
    /// that the handshake produced. Returns `None` if it does not lead to the exported keys.
    pub fn save_exported(
        &self,
        (sequence, exported): (u64, ConnectionTrafficSecrets),
        first_secret: Option<&Vec<u8>>,
    ) -> Option<SavedKeys> {
        let key_and_iv = match &exported {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv }
            | ConnectionTrafficSecrets::Aes256Gcm { key, iv }
            | ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => {
                [key.as_ref(), iv.as_ref()].concat()
            }
            _ => return None,
        };
        if !self.is_tls13() {
            return Some(SavedKeys { secret: key_and_iv, sequence });
        }

        let secret = std::iter::successors(first_secret.cloned(), |last| self.next_secret(last))
            .take(KEY_UPDATES_MAX + 1)
            .find(|secret| self.key_and_iv(secret) == key_and_iv)?;
        Some(SavedKeys { secret, sequence })
    }
}

/// The keys of one direction of an adopted connection.
pub(super) struct TrafficKeys {
    saved: SavedKeys,
    pub key: aead::LessSafeKey,
    iv: [u8; aead::NONCE_LEN],
}

impl TrafficKeys {
    /// Returns `None` if the secret has the wrong length for the cipher.
    pub fn new(cipher: &RecordCipher, saved: SavedKeys) -> Option<TrafficKeys> {
        if cipher.hkdf.is_some_and(|hkdf| hkdf::KeyType::len(&hkdf) != saved.secret.len()) {
            return None;
        }
        let key_and_iv = cipher.key_and_iv(&saved.secret);
        let (key, iv) = key_and_iv.split_last_chunk()?;
        let key = aead::LessSafeKey::new(aead::UnboundKey::new(cipher.aead, key).ok()?);
        Some(TrafficKeys { saved, key, iv: *iv })
    }

    /// Returns the keys that follow a key update, or `None` in TLS 1.2.
    pub fn updated(&self, cipher: &RecordCipher) -> Option<TrafficKeys> {
        let secret = cipher.next_secret(&self.saved.secret)?;
        TrafficKeys::new(cipher, SavedKeys { secret, sequence: 0 })
    }

    /// Returns the sequence number of the next record.
    pub fn sequence(&self) -> u64 {
        self.saved.sequence
    }

    /// Uses up a sequence number, and returns it with its nonce. Returns `None` if none is left.
    ///
    /// This is the only source of nonces for encryption, so none can be used twice.
    pub fn take_nonce(&mut self) -> Option<(u64, [u8; aead::NONCE_LEN])> {
        let sequence = self.saved.sequence;
        self.saved.sequence = sequence.checked_add(1)?;
        let mut nonce = self.iv;
        for (byte, count) in nonce[4..].iter_mut().zip(sequence.to_be_bytes()) {
            *byte ^= count;
        }
        Some((sequence, nonce))
    }

    pub fn save(self) -> SavedKeys {
        self.saved
    }
}

/// Receives the first TLS 1.3 traffic secrets of one connection from rustls.
#[derive(Default)]
pub(super) struct FirstSecrets {
    pub client: OnceLock<Vec<u8>>,
    pub server: OnceLock<Vec<u8>>,
}

impl KeyLog for FirstSecrets {
    fn log(&self, label: &str, _client_random: &[u8], secret: &[u8]) {
        let slot = match label {
            CLIENT_SECRET => &self.client,
            SERVER_SECRET => &self.server,
            _ => return,
        };
        slot.get_or_init(|| secret.to_vec());
    }
}

impl fmt::Debug for FirstSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FirstSecrets").finish_non_exhaustive()
    }
}

struct OutputLength(usize);

impl hkdf::KeyType for OutputLength {
    fn len(&self) -> usize {
        self.0
    }
}

/// Calls ring's HKDF with the label format of RFC 8446, section 7.1, and an empty context.
fn expand_label(hkdf: hkdf::Algorithm, secret: &[u8], label: &[u8], length: usize) -> Vec<u8> {
    const PREFIX: &[u8] = b"tls13 ";
    let output_length = (length as u16).to_be_bytes();
    let label_length = [(PREFIX.len() + label.len()) as u8];
    let info = [&output_length[..], &label_length, PREFIX, label, &[0]];

    let mut output = vec![0; length];
    hkdf::Prk::new_less_safe(hkdf, secret)
        .expand(&info, OutputLength(length))
        .and_then(|material| material.fill(&mut output))
        .expect("keys and secrets are much shorter than the limit of HKDF");
    output
}
