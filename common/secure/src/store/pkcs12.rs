//! Reads PKCS#12, the key store format of OpenSSL and the default since Java 9.
//!
//! ```text
//! PFX      version 3, content, optional password-based MAC over the content
//! content  a list of parts, each either unencrypted or encrypted
//! part     a list of bags
//! bag      type, value, attributes (name, key ID, Java's trust attribute)
//! ```

use super::cipher::{self, HashingBudget};
use super::{KeyError, StoreError, ber};
use crate::certificate::MalformedField;
use crate::certificate::der::{self, DerReader};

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
pub struct BagAttributes {
    pub name: String,
    /// The ID that links a key to its certificate.
    pub key_id: Option<Vec<u8>>,
    pub is_trusted: bool,
}

/// A private key entry, which may still be encrypted.
pub struct Pkcs12Key {
    der: Vec<u8>,
    is_encrypted: bool,
    pub attributes: BagAttributes,
}

/// The entries of a PKCS#12 store.
#[derive(Default)]
pub struct Pkcs12Store {
    /// Whether the password is known to be correct, because it verified the MAC or decrypted a
    /// part.
    is_password_verified: bool,
    pub keys: Vec<Pkcs12Key>,
    pub certificates: Vec<(Vec<u8>, BagAttributes)>,
}

/// Parses a store. Its keys remain encrypted until they are passed to `Pkcs12Store::private_key`.
pub fn read(
    bytes: &[u8],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<Pkcs12Store, StoreError> {
    let bytes = ber::to_der(bytes)?;
    let mut reader = DerReader::new(&bytes).nested(der::SEQUENCE, "key store")?;
    reader.integer("version of the key store")?;
    let mut content = reader.nested(der::SEQUENCE, "content of the key store")?;
    let kind = content.body(der::OID, "content of the key store")?;
    if kind.strip_prefix(PKCS7) != Some(&[1]) {
        return Err(KeyError::Encryption(der::format_oid(kind)?).into());
    }
    let content = octets(&mut content, "content of the key store")?;

    let mut store = Pkcs12Store::default();
    if let Some(mac) = reader.optional(der::SEQUENCE, "MAC of the key store")? {
        cipher::check_mac(DerReader::new(mac), content, password, budget)?;
        store.is_password_verified = true;
    }

    let content = ber::to_der(content)?;
    let mut parts = DerReader::new(&content).nested(der::SEQUENCE, "content of the key store")?;
    while !parts.is_empty() {
        let mut part = parts.nested(der::SEQUENCE, "part of the key store")?;
        let kind = part.body(der::OID, "part of the key store")?;
        match kind.strip_prefix(PKCS7) {
            Some([1]) => {
                store.read_bags(&ber::to_der(octets(&mut part, "part of the key store")?)?, 0)?;
            }
            Some([6]) => {
                let plaintext = decrypt_part(&mut part, password, budget)?;
                store.is_password_verified = true;
                store.read_bags(&ber::to_der(&plaintext)?, 0)?;
            }
            _ => return Err(KeyError::Encryption(der::format_oid(kind)?).into()),
        }
    }
    Ok(store)
}

/// Reads an OCTET STRING that is wrapped in a `[0]` tag.
fn octets<'a>(reader: &mut DerReader<'a>, field: &'static str) -> Result<&'a [u8], MalformedField> {
    reader.nested(der::context(0), field)?.body(der::OCTET_STRING, field)
}

fn decrypt_part(
    part: &mut DerReader<'_>,
    password: &str,
    budget: &mut HashingBudget,
) -> Result<Vec<u8>, StoreError> {
    const FIELD: &str = "encrypted part of the key store";
    let mut data = part.nested(der::context(0), FIELD)?.nested(der::SEQUENCE, FIELD)?;
    data.integer(FIELD)?;
    let mut content = data.nested(der::SEQUENCE, FIELD)?;
    content.body(der::OID, FIELD)?;
    let algorithm = content.nested(der::SEQUENCE, FIELD)?;
    match content.optional(der::context(0), FIELD)? {
        Some(pieces) => {
            cipher::decrypt(algorithm, &ber::join_octet_strings(pieces)?, password, budget)
        }
        None => cipher::decrypt(algorithm, content.body(0x80, FIELD)?, password, budget),
    }
}

impl Pkcs12Store {
    /// Returns one of this store's keys as PKCS#8, decrypting it if necessary.
    pub fn private_key(
        &self,
        key: &Pkcs12Key,
        password: &str,
        budget: &mut HashingBudget,
    ) -> Result<Vec<u8>, StoreError> {
        if !key.is_encrypted {
            return Ok(key.der.clone());
        }
        match decrypt_key(&key.der, password, budget) {
            Err(StoreError::WrongPassword) if self.is_password_verified => {
                Err(KeyError::DifferentPassword.into())
            }
            other => other,
        }
    }

    fn read_bags(&mut self, bytes: &[u8], depth: usize) -> Result<(), StoreError> {
        const FIELD: &str = "entry of the key store";
        if depth == DEPTH_MAX {
            return Err(MalformedField { field: FIELD }.into());
        }

        let mut bags = DerReader::new(bytes).nested(der::SEQUENCE, FIELD)?;
        while !bags.is_empty() {
            let mut bag = bags.nested(der::SEQUENCE, FIELD)?;
            let kind = bag.body(der::OID, FIELD)?;
            let value = bag.body(der::context(0), FIELD)?;
            let attributes = attributes(bag.optional(der::SET, FIELD)?.unwrap_or_default())?;
            match kind.strip_prefix(BAG) {
                Some([kind @ (1 | 2)]) => self.keys.push(Pkcs12Key {
                    der: value.to_vec(),
                    is_encrypted: *kind == 2,
                    attributes,
                }),
                Some([3]) => {
                    let mut certificate = DerReader::new(value).nested(der::SEQUENCE, FIELD)?;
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
pub fn decrypt_key(
    der: &[u8],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<Vec<u8>, StoreError> {
    let mut reader = DerReader::new(der).nested(der::SEQUENCE, "private key")?;
    let algorithm = reader.nested(der::SEQUENCE, "private key")?;
    cipher::decrypt(algorithm, reader.body(der::OCTET_STRING, "private key")?, password, budget)
}

fn attributes(bytes: &[u8]) -> Result<BagAttributes, MalformedField> {
    const FIELD: &str = "attribute of an entry";
    let mut attributes = BagAttributes::default();
    let mut list = DerReader::new(bytes);
    while !list.is_empty() {
        let mut attribute = list.nested(der::SEQUENCE, FIELD)?;
        let kind = attribute.body(der::OID, FIELD)?;
        let mut values = attribute.nested(der::SET, FIELD)?;
        match kind {
            FRIENDLY_NAME => {
                let text = values.next_element(FIELD)?.body;
                attributes.name = String::from_utf16be_lossy(text);
            }
            LOCAL_KEY_ID => attributes.key_id = Some(values.next_element(FIELD)?.body.to_vec()),
            TRUSTED => attributes.is_trusted = true,
            _ => {}
        }
    }
    Ok(attributes)
}
