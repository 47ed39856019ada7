//! Reads PKCS#12, the key store format of OpenSSL and the default since Java 9.
//!
//! ```text
//! PFX      version 3, content, optional password-based MAC over the content
//! content  a list of parts, each either unencrypted or encrypted
//! part     a list of bags
//! bag      type, value, attributes (name, key ID, Java's trust attribute)
//! ```

use super::cipher::{self, Budget};
use super::{KeyError, StoreError, ber};
use crate::certificate::Malformed;
use crate::certificate::der::{self, Reader};

/// The maximum nesting depth of bags. The format allows nesting, but no known program uses it.
const DEPTH_MAX: usize = 4;

/// The OID prefix of the PKCS#7 content types (1.2.840.113549.1.7). The next arc is 1 for
/// unencrypted data and 6 for encrypted data.
const PKCS7: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7];
/// The OID prefix of the bag types (1.2.840.113549.1.12.10.1).
const BAG: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1];
const X509: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 22, 1];
const FRIENDLY_NAME: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 20];
const LOCAL_KEY_ID: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 21];
/// The attribute that Java uses to mark a trusted certificate (2.16.840.1.113894.746875.1.1).
const TRUSTED: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf9, 0x66, 0xad, 0xca, 0x7b, 1, 1];

#[derive(Clone, Debug, Default)]
pub struct Attributes {
    pub name: String,
    /// The ID that links a key to its certificate.
    pub key_id: Option<Vec<u8>>,
    pub is_trusted: bool,
}

/// A private key entry, which may still be encrypted.
pub struct Key {
    der: Vec<u8>,
    is_encrypted: bool,
    pub attributes: Attributes,
}

/// The entries of a PKCS#12 store.
#[derive(Default)]
pub struct Pkcs12 {
    /// Whether the password is known to be correct, because it verified the MAC or decrypted a
    /// part.
    is_password_verified: bool,
    pub keys: Vec<Key>,
    pub certificates: Vec<(Vec<u8>, Attributes)>,
}

/// Parses a store. Its keys remain encrypted until they are passed to `Pkcs12Store::private_key`.
pub fn read(bytes: &[u8], password: &str, budget: &mut Budget) -> Result<Pkcs12, StoreError> {
    let bytes = ber::definite(bytes)?;
    let mut reader = Reader::new(&bytes).inside(der::SEQUENCE, "key store")?;
    reader.number("version of the key store")?;
    let mut content = reader.inside(der::SEQUENCE, "content of the key store")?;
    let kind = content.body(der::OID, "content of the key store")?;
    if kind.strip_prefix(PKCS7) != Some(&[1]) {
        return Err(KeyError::Encryption(der::dotted(kind)?).into());
    }
    let content = octets(&mut content, "content of the key store")?;

    let mut store = Pkcs12::default();
    if let Some(mac) = reader.optional(der::SEQUENCE, "MAC of the key store")? {
        cipher::check_mac(Reader::new(mac), content, password, budget)?;
        store.is_password_verified = true;
    }

    let content = ber::definite(content)?;
    let mut parts = Reader::new(&content).inside(der::SEQUENCE, "content of the key store")?;
    while !parts.is_empty() {
        let mut part = parts.inside(der::SEQUENCE, "part of the key store")?;
        let kind = part.body(der::OID, "part of the key store")?;
        match kind.strip_prefix(PKCS7) {
            Some([1]) => {
                store.read_bags(&ber::definite(octets(&mut part, "part of the key store")?)?, 0)?;
            }
            Some([6]) => {
                let plaintext = decrypt_part(&mut part, password, budget)?;
                store.is_password_verified = true;
                store.read_bags(&ber::definite(&plaintext)?, 0)?;
            }
            _ => return Err(KeyError::Encryption(der::dotted(kind)?).into()),
        }
    }
    Ok(store)
}

/// Reads an OCTET STRING that is wrapped in a `[0]` tag.
fn octets<'a>(reader: &mut Reader<'a>, field: &'static str) -> Result<&'a [u8], Malformed> {
    reader.inside(der::context(0), field)?.body(der::OCTETS, field)
}

fn decrypt_part(
    part: &mut Reader<'_>,
    password: &str,
    budget: &mut Budget,
) -> Result<Vec<u8>, StoreError> {
    const FIELD: &str = "encrypted part of the key store";
    let mut data = part.inside(der::context(0), FIELD)?.inside(der::SEQUENCE, FIELD)?;
    data.number(FIELD)?;
    let mut content = data.inside(der::SEQUENCE, FIELD)?;
    content.body(der::OID, FIELD)?;
    let algorithm = content.inside(der::SEQUENCE, FIELD)?;
    match content.optional(der::context(0), FIELD)? {
        Some(pieces) => cipher::decrypt(algorithm, &ber::joined(pieces)?, password, budget),
        None => cipher::decrypt(algorithm, content.body(0x80, FIELD)?, password, budget),
    }
}

impl Pkcs12 {
    /// Returns one of this store's keys as PKCS#8, decrypting it if necessary.
    pub fn open(
        &self,
        key: &Key,
        password: &str,
        budget: &mut Budget,
    ) -> Result<Vec<u8>, StoreError> {
        if !key.is_encrypted {
            return Ok(key.der.clone());
        }
        match decrypt_key(&key.der, password, budget) {
            Err(StoreError::WrongPassword) if self.is_password_verified => {
                Err(KeyError::PasswordOfItsOwn.into())
            }
            other => other,
        }
    }

    fn read_bags(&mut self, bytes: &[u8], depth: usize) -> Result<(), StoreError> {
        const FIELD: &str = "entry of the key store";
        if depth == DEPTH_MAX {
            return Err(Malformed { field: FIELD }.into());
        }

        let mut bags = Reader::new(bytes).inside(der::SEQUENCE, FIELD)?;
        while !bags.is_empty() {
            let mut bag = bags.inside(der::SEQUENCE, FIELD)?;
            let kind = bag.body(der::OID, FIELD)?;
            let value = bag.body(der::context(0), FIELD)?;
            let attributes = attributes(bag.optional(der::SET, FIELD)?.unwrap_or_default())?;
            match kind.strip_prefix(BAG) {
                Some([kind @ (1 | 2)]) => self.keys.push(Key {
                    der: value.to_vec(),
                    is_encrypted: *kind == 2,
                    attributes,
                }),
                Some([3]) => {
                    let mut certificate = Reader::new(value).inside(der::SEQUENCE, FIELD)?;
                    if certificate.body(der::OID, FIELD)? == X509 {
                        let der = octets(&mut certificate, "certificate")?;
                        self.certificates.push((der.to_vec(), attributes));
                    }
                }
                Some([6]) => self.read_bags(value, depth + 1)?,
                // TLS needs neither secret keys nor revocation lists from a store.
                _ => {}
            }
        }
        Ok(())
    }
}

/// Decrypts an EncryptedPrivateKeyInfo. This structure also occurs in PEM files.
pub fn decrypt_key(der: &[u8], password: &str, budget: &mut Budget) -> Result<Vec<u8>, StoreError> {
    let mut reader = Reader::new(der).inside(der::SEQUENCE, "private key")?;
    let algorithm = reader.inside(der::SEQUENCE, "private key")?;
    cipher::decrypt(algorithm, reader.body(der::OCTETS, "private key")?, password, budget)
}

fn attributes(bytes: &[u8]) -> Result<Attributes, Malformed> {
    const FIELD: &str = "attribute of an entry";
    let mut attributes = Attributes::default();
    let mut list = Reader::new(bytes);
    while !list.is_empty() {
        let mut attribute = list.inside(der::SEQUENCE, FIELD)?;
        let kind = attribute.body(der::OID, FIELD)?;
        let mut values = attribute.inside(der::SET, FIELD)?;
        match kind {
            FRIENDLY_NAME => {
                let text = values.any(FIELD)?.body;
                let units: Vec<u16> = text
                    .chunks_exact(2)
                    .map(|unit| u16::from_be_bytes([unit[0], unit[1]]))
                    .collect();
                attributes.name = String::from_utf16_lossy(&units);
            }
            LOCAL_KEY_ID => attributes.key_id = Some(values.any(FIELD)?.body.to_vec()),
            TRUSTED => attributes.is_trusted = true,
            _ => {}
        }
    }
    Ok(attributes)
}
