//! Reads JKS, the default key store format up to Java 8.
//!
//! ```text
//! FEEDFEED, version, number of entries               4 bytes each, all numbers big-endian
//! per entry:
//!   tag (4): 1 private key, 2 trusted certificate
//!   alias (2 + n), time (8)
//!   tag 1: encrypted key (4 + n), length of the chain (4), the chain, leaf first
//!   per certificate: type text (2 + n, version 2 only), DER (4 + n)
//! SHA-1 of the password, a fixed text and all of the above   (20)
//! ```

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA1_OUTPUT_LEN};

use super::{KeyError, StoreError};
use crate::certificate::MalformedField;
use crate::certificate::der::{self, DerReader};

/// The size of the checksum at the end of a store.
pub const CHECKSUM_BYTES: usize = SHA1_OUTPUT_LEN;
/// The fixed string that Java includes in the checksum after the password.
const CHECKSUM_SALT: &[u8] = b"Mighty Aphrodite";
/// The OID of Java's proprietary key encryption scheme (1.3.6.1.4.1.42.2.17.1.1).
const KEY_PROTECTOR: &[u8] = &[0x2b, 6, 1, 4, 1, 0x2a, 2, 17, 1, 1];

/// An encrypted private key and its certificate chain.
pub struct JksKey<'a> {
    pub alias: String,
    protected: &'a [u8],
    pub chain: Vec<&'a [u8]>,
}

/// The entries of a JKS store.
pub struct JksStore<'a> {
    pub keys: Vec<JksKey<'a>>,
    pub trusted: Vec<&'a [u8]>,
}

/// Verifies and parses a store. The caller has already checked the JKS magic number.
pub fn read<'a>(bytes: &'a [u8], password: &str) -> Result<JksStore<'a>, StoreError> {
    let damaged = MalformedField { field: "end of the key store" };
    let content_length = bytes.len().checked_sub(CHECKSUM_BYTES).ok_or(damaged)?;
    let (content, stored_checksum) = bytes.split_at(content_length);
    if store_checksum(content, password) != stored_checksum {
        return Err(StoreError::WrongPassword);
    }

    let mut reader = JksReader { rest: content };
    reader.take(4, "beginning of the key store")?;
    let version = reader.number("version of the key store")?;
    if !(1..=2).contains(&version) {
        return Err(MalformedField { field: "version of the key store" }.into());
    }

    let mut store = JksStore { keys: Vec::new(), trusted: Vec::new() };
    for _ in 0..reader.number("number of entries")? {
        let tag = reader.number("entry type")?;
        let alias = String::from_utf8_lossy(reader.short_bytes("alias of an entry")?).into_owned();
        reader.take(8, "entry timestamp")?;
        match tag {
            1 => {
                let protected = reader.long_bytes("private key")?;
                let mut chain = Vec::new();
                for _ in 0..reader.number("length of a chain")? {
                    chain.push(reader.certificate(version)?);
                }
                store.keys.push(JksKey { alias, protected, chain });
            }
            2 => store.trusted.push(reader.certificate(version)?),
            _ => return Err(MalformedField { field: "entry type" }.into()),
        }
    }
    Ok(store)
}

/// Computes the checksum that follows the given content in a store.
pub fn store_checksum(content: &[u8], password: &str) -> Vec<u8> {
    sha1_of(&[&utf16(password), CHECKSUM_SALT, content])
}

impl JksKey<'_> {
    /// Decrypts the key to PKCS#8. As in ZooKeeper, the key must use the store's password.
    pub fn decrypt(&self, password: &str) -> Result<Vec<u8>, StoreError> {
        let mut reader = DerReader::new(self.protected).nested(der::SEQUENCE, "private key")?;
        let oid = reader.nested(der::SEQUENCE, "private key")?.body(der::OID, "private key")?;
        if oid != KEY_PROTECTOR {
            return Err(KeyError::Encryption(der::format_oid(oid)?).into());
        }

        let data = reader.body(der::OCTET_STRING, "private key")?;
        let damaged = MalformedField { field: "private key" };
        let (salt, data) = data.split_at_checked(SHA1_OUTPUT_LEN).ok_or(damaged)?;
        let length = data.len().checked_sub(SHA1_OUTPUT_LEN).ok_or(damaged)?;
        let (data, checksum) = data.split_at(length);
        let password = utf16(password);

        // Each block of the keystream is the hash of the password and the previous block.
        let mut mask = salt.to_vec();
        let mut plaintext = Vec::with_capacity(data.len());
        for part in data.chunks(SHA1_OUTPUT_LEN) {
            mask = sha1_of(&[&password, &mask]);
            plaintext.extend(part.iter().zip(&mask).map(|(byte, mask)| byte ^ mask));
        }
        if sha1_of(&[&password, &plaintext]) != checksum {
            return Err(KeyError::DifferentPassword.into());
        }
        Ok(plaintext)
    }
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1_of(parts: &[&[u8]]) -> Vec<u8> {
    let mut context = Context::new(&SHA1);
    for part in parts {
        context.update(part);
    }
    context.finish().as_ref().to_vec()
}

struct JksReader<'a> {
    rest: &'a [u8],
}

impl<'a> JksReader<'a> {
    fn take(&mut self, length: usize, field: &'static str) -> Result<&'a [u8], MalformedField> {
        self.rest.split_off(..length).ok_or(MalformedField { field })
    }

    fn number(&mut self, field: &'static str) -> Result<usize, MalformedField> {
        Ok(self.take(4, field)?.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit)))
    }

    /// Reads a byte string with a two-byte length prefix.
    fn short_bytes(&mut self, field: &'static str) -> Result<&'a [u8], MalformedField> {
        let length = self.take(2, field)?;
        self.take(usize::from(length[0]) << 8 | usize::from(length[1]), field)
    }

    /// Reads a byte string with a four-byte length prefix.
    fn long_bytes(&mut self, field: &'static str) -> Result<&'a [u8], MalformedField> {
        let length = self.number(field)?;
        self.take(length, field)
    }

    fn certificate(&mut self, version: usize) -> Result<&'a [u8], MalformedField> {
        if version == 2 {
            self.short_bytes("type of a certificate")?;
        }
        self.long_bytes("certificate")
    }
}
