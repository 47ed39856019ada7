//! Decrypts keys and key stores that use PKCS#5, PKCS#12 or OpenSSL's legacy PEM encryption.
//!
//! Keys are derived from the password by repeated hashing, and the file dictates the number of
//! rounds. To bound the CPU time, all entries of a store share one budget of rounds.

use std::num::NonZeroU32;

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};
use md5::{Digest, Md5};
use ring::{digest, hmac, pbkdf2};

use super::{KeyError, StoreError, ber};
use crate::certificate::MalformedField;
use crate::certificate::der::{self, DerReader};

const FIELD: &str = "encryption header";

/// The OID prefix of the PKCS#5 schemes (1.2.840.113549.1.5).
const PBES1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5];
const PBES2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 13];
const PBKDF2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 12];
const PBMAC1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 14];
/// The OID of scrypt (1.3.6.1.4.1.11591.4.11).
const SCRYPT: &[u8] = &[0x2b, 6, 1, 4, 1, 0xda, 0x47, 4, 11];
/// The OID prefix of the PKCS#12 ciphers (1.2.840.113549.1.12.1).
const PKCS12: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 1];
/// The OID prefix of the HMAC algorithms (1.2.840.113549.2).
const HMAC: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 2];
const DES_EDE3_CBC: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 3, 7];
/// The OID prefix of the AES ciphers (2.16.840.1.101.3.4.1).
const AES: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1];
const SHA1: &[u8] = &[0x2b, 0x0e, 3, 2, 0x1a];
/// The OID prefix of the SHA-2 hashes (2.16.840.1.101.3.4.2).
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];

/// The remaining number of password hashing rounds that may be spent on one store.
#[derive(Debug)]
pub struct HashingBudget {
    rounds_left: u64,
}

impl HashingBudget {
    pub fn new(rounds_max: u64) -> HashingBudget {
        HashingBudget { rounds_left: rounds_max }
    }

    fn spend(&mut self, rounds: u64) -> Result<NonZeroU32, StoreError> {
        self.rounds_left =
            self.rounds_left.checked_sub(rounds).ok_or(KeyError::TooManyRounds(rounds))?;
        let rounds = u32::try_from(rounds).ok().and_then(NonZeroU32::new);
        rounds.ok_or_else(|| MalformedField { field: "number of rounds" }.into())
    }
}

fn unsupported(oid: &[u8]) -> StoreError {
    let name = match oid {
        SCRYPT => "scrypt".to_owned(),
        oid => der::format_oid(oid).unwrap_or_else(|_| "with a malformed identifier".to_owned()),
    };
    KeyError::Encryption(name).into()
}

/// Decrypts `data` using the given AlgorithmIdentifier.
///
/// Keys and store contents are always encoded as a SEQUENCE, so any other result means that the
/// password is wrong.
pub fn decrypt(
    mut algorithm: DerReader<'_>,
    data: &[u8],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<Vec<u8>, StoreError> {
    let oid = algorithm.body(der::OID, FIELD)?;
    if oid == PBES2 {
        return require_sequence(pbes2(
            algorithm.nested(der::SEQUENCE, FIELD)?,
            data,
            password,
            budget,
        )?);
    }
    if let Some([scheme @ (3 | 6 | 10 | 11)]) = oid.strip_prefix(PBES1) {
        let parameters = algorithm.nested(der::SEQUENCE, FIELD)?;
        return require_sequence(pbes1(*scheme, parameters, data, password, budget)?);
    }

    let Some([cipher]) = oid.strip_prefix(PKCS12) else { return Err(unsupported(oid)) };
    let (key_bytes, iv_bytes) = match cipher {
        3 => (24, 8),
        4 | 5 => (16, 8),
        6 => (5, 8),
        _ => return Err(unsupported(oid)),
    };
    let mut parameters = algorithm.nested(der::SEQUENCE, FIELD)?;
    let salt = parameters.body(der::OCTET_STRING, FIELD)?;
    let rounds = parameters.integer(FIELD)?;

    for password in password_forms(password) {
        let rounds = budget.spend(rounds)?;
        let hash = &digest::SHA1_FOR_LEGACY_USE_ONLY;
        let key = pkcs12_key(hash, DerivedKeyPurpose::Key, &password, salt, rounds, key_bytes);
        let iv = pkcs12_key(hash, DerivedKeyPurpose::Iv, &password, salt, rounds, iv_bytes);
        let plaintext = match cipher {
            3 | 4 => block_cipher(CipherFamily::Des, &key, &iv, data),
            _ => decrypt_cbc(rc2::Rc2::new_with_eff_key_len(&key, key.len() * 8), &iv, data),
        };
        if let Ok(plaintext) = require_sequence(plaintext) {
            return Ok(plaintext);
        }
    }
    Err(StoreError::WrongPassword)
}

/// Returns the plaintext if it is an ASN.1 sequence. Anything else indicates a wrong password.
fn require_sequence(plaintext: Option<Vec<u8>>) -> Result<Vec<u8>, StoreError> {
    let is_sequence = |plaintext: &Vec<u8>| {
        plaintext.first() == Some(&der::SEQUENCE) && ber::to_der(plaintext).is_ok()
    };
    plaintext.filter(is_sequence).ok_or(StoreError::WrongPassword)
}

/// Decrypts with PBES1 (RFC 8018, section 6.1). `scheme` is the last arc of the OID.
///
/// Schemes 3 and 6 hash with MD5, while 10 and 11 use SHA-1. Schemes 3 and 10 encrypt with DES,
/// while 6 and 11 use RC2.
fn pbes1(
    scheme: u8,
    mut parameters: DerReader<'_>,
    data: &[u8],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<Option<Vec<u8>>, StoreError> {
    let mut derived = [password.as_bytes(), parameters.body(der::OCTET_STRING, FIELD)?].concat();
    for _ in 0..budget.spend(parameters.integer(FIELD)?)?.get() {
        derived = match scheme {
            3 | 6 => Md5::digest(&derived).to_vec(),
            _ => sha1::Sha1::digest(&derived).to_vec(),
        };
    }
    let key = &derived[..8];
    let iv = &derived[8..16];
    Ok(match scheme {
        3 | 10 => block_cipher(CipherFamily::Des, key, iv, data),
        _ => decrypt_cbc(rc2::Rc2::new_with_eff_key_len(key, 64), iv, data),
    })
}

/// Decrypts a legacy PEM key. `info` is its `DEK-Info` header, which contains the cipher name, a
/// comma and the hexadecimal IV.
///
/// Each block of the encryption key is the MD5 hash of the previous block, the password and the
/// first eight bytes of the IV.
pub fn decrypt_pem(info: &str, data: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let (name, iv) = info.split_once(',').ok_or(MalformedField { field: FIELD })?;
    let (family, key_bytes) = match &*name.to_ascii_uppercase() {
        "DES-CBC" => (CipherFamily::Des, 8),
        "DES-EDE3-CBC" => (CipherFamily::Des, 24),
        "AES-128-CBC" => (CipherFamily::Aes, 16),
        "AES-192-CBC" => (CipherFamily::Aes, 24),
        "AES-256-CBC" => (CipherFamily::Aes, 32),
        _ => return Err(KeyError::Encryption(name.to_owned()).into()),
    };

    let iv = base16ct::mixed::decode_vec(iv).ok();
    let iv = iv.filter(|iv| iv.len() >= 8).ok_or(MalformedField { field: FIELD })?;

    let next_block =
        |previous: &[u8]| Md5::digest([previous, password.as_bytes(), &iv[..8]].concat());
    let first = next_block(&[]);
    let key = [first, next_block(&first)].concat();
    require_sequence(block_cipher(family, &key[..key_bytes], &iv, data))
}

/// A group of related ciphers that are distinguished by their key length.
#[derive(Clone, Copy)]
enum CipherFamily {
    Des,
    Aes,
}

/// Decrypts `data` in CBC mode. The key length selects the cipher within the family.
fn block_cipher(family: CipherFamily, key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match (family, key.len()) {
        (CipherFamily::Des, 8) => decrypt_cbc(des::Des::new(key.into()), iv, data),
        (CipherFamily::Des, 16) => decrypt_cbc(des::TdesEde2::new(key.into()), iv, data),
        (CipherFamily::Des, _) => decrypt_cbc(des::TdesEde3::new(key.into()), iv, data),
        (CipherFamily::Aes, 16) => decrypt_cbc(aes::Aes128::new(key.into()), iv, data),
        (CipherFamily::Aes, 24) => decrypt_cbc(aes::Aes192::new(key.into()), iv, data),
        (CipherFamily::Aes, _) => decrypt_cbc(aes::Aes256::new(key.into()), iv, data),
    }
}

fn pbes2(
    mut parameters: DerReader<'_>,
    data: &[u8],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<Option<Vec<u8>>, StoreError> {
    let key_derivation = parameters.nested(der::SEQUENCE, FIELD)?;
    let mut cipher = parameters.nested(der::SEQUENCE, FIELD)?;
    let oid = cipher.body(der::OID, FIELD)?;
    let key_bytes = match (oid, oid.strip_prefix(AES)) {
        (_, Some([2])) => 16,
        (_, Some([22])) | (DES_EDE3_CBC, _) => 24,
        (_, Some([42])) => 32,
        _ => return Err(unsupported(oid)),
    };

    let iv = cipher.body(der::OCTET_STRING, FIELD)?;
    let (key, _) = pbkdf2_key(key_derivation, Some(key_bytes), password, budget)?;
    let family = if oid == DES_EDE3_CBC { CipherFamily::Des } else { CipherFamily::Aes };
    Ok(block_cipher(family, &key, iv, data))
}

/// Derives a key with PBKDF2, and returns it together with the hash algorithm. If `key_bytes` is
/// `None`, the key length is read from the parameters.
fn pbkdf2_key(
    mut algorithm: DerReader<'_>,
    key_bytes: Option<usize>,
    password: &str,
    budget: &mut HashingBudget,
) -> Result<(Vec<u8>, pbkdf2::Algorithm), StoreError> {
    let oid = algorithm.body(der::OID, FIELD)?;
    if oid != PBKDF2 {
        return Err(unsupported(oid));
    }

    let mut parameters = algorithm.nested(der::SEQUENCE, FIELD)?;
    let salt = parameters.body(der::OCTET_STRING, FIELD)?;
    let rounds = budget.spend(parameters.integer(FIELD)?)?;
    let mut declared_length = None;
    if parameters.next_tag() == Some(der::INTEGER) {
        declared_length = usize::try_from(parameters.integer(FIELD)?).ok();
    }
    let hash = match parameters.optional(der::SEQUENCE, FIELD)? {
        None => pbkdf2::PBKDF2_HMAC_SHA1,
        Some(hash) => {
            let oid = DerReader::new(hash).body(der::OID, FIELD)?;
            match oid.strip_prefix(HMAC) {
                Some([7]) => pbkdf2::PBKDF2_HMAC_SHA1,
                Some([9]) => pbkdf2::PBKDF2_HMAC_SHA256,
                Some([10]) => pbkdf2::PBKDF2_HMAC_SHA384,
                Some([11]) => pbkdf2::PBKDF2_HMAC_SHA512,
                _ => return Err(unsupported(oid)),
            }
        }
    };

    // None of the supported algorithms needs a key longer than 64 bytes.
    let length = key_bytes.or(declared_length).filter(|length| (1..=64).contains(length));
    let mut key = vec![0; length.ok_or(MalformedField { field: FIELD })?];
    pbkdf2::derive(hash, rounds, salt, password.as_bytes(), &mut key);
    Ok((key, hash))
}

/// Decrypts in CBC mode and removes the padding. Returns `None` if the length or padding is
/// invalid.
fn decrypt_cbc(
    cipher: impl BlockCipher + BlockDecryptMut,
    iv: &[u8],
    data: &[u8],
) -> Option<Vec<u8>> {
    let decryptor = cbc::Decryptor::inner_iv_slice_init(cipher, iv).ok()?;
    Some(decryptor.decrypt_padded_mut::<Pkcs7>(&mut data.to_vec()).ok()?.to_vec())
}

/// Returns the possible PKCS#12 encodings of a password.
///
/// The standard encoding is null-terminated UTF-16, but some programs omit the terminator if the
/// password is empty.
fn password_forms(password: &str) -> Vec<Vec<u8>> {
    let form: Vec<u8> =
        password.encode_utf16().chain([0]).flat_map(|unit| unit.to_be_bytes()).collect();
    if password.is_empty() { vec![form, Vec::new()] } else { vec![form] }
}

/// The purpose of a derived key. The discriminant is an input to the hash.
#[derive(Clone, Copy)]
enum DerivedKeyPurpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

/// Derives a key as specified in RFC 7292, appendix B.2.
fn pkcs12_key(
    hash: &'static digest::Algorithm,
    purpose: DerivedKeyPurpose,
    password: &[u8],
    salt: &[u8],
    rounds: NonZeroU32,
    key_bytes: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let fill_blocks = |text: &[u8]| -> Vec<u8> {
        text.iter().copied().cycle().take(text.len().next_multiple_of(block)).collect()
    };
    let mut input = [fill_blocks(salt), fill_blocks(password)].concat();
    let mut key = Vec::new();
    loop {
        let mut context = digest::Context::new(hash);
        context.update(&vec![purpose as u8; block]);
        context.update(&input);
        let mut output = context.finish();
        for _ in 1..rounds.get() {
            output = digest::digest(hash, output.as_ref());
        }
        key.extend_from_slice(output.as_ref());
        if key.len() >= key_bytes {
            key.truncate(key_bytes);
            return key;
        }

        // Treat each input block as a big-endian integer and add B + 1 to it, where B is the hash
        // output repeated to fill a block.
        for part in input.chunks_exact_mut(block) {
            let mut carry = 1;
            for (index, byte) in part.iter_mut().enumerate().rev() {
                carry += u16::from(*byte) + u16::from(output.as_ref()[index % hash.output_len()]);
                *byte = carry as u8;
                carry >>= 8;
            }
        }
    }
}

/// Verifies the content of a PKCS#12 store against its MacData.
pub fn check_mac(
    mut mac: DerReader<'_>,
    content: &[u8],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<(), StoreError> {
    let mut digest_info = mac.nested(der::SEQUENCE, FIELD)?;
    let mut algorithm = digest_info.nested(der::SEQUENCE, FIELD)?;
    let expected = digest_info.body(der::OCTET_STRING, FIELD)?;
    let salt = mac.body(der::OCTET_STRING, FIELD)?;
    let rounds = if mac.is_empty() { 1 } else { mac.integer(FIELD)? };
    let oid = algorithm.body(der::OID, FIELD)?;
    let is_valid =
        |hash, key: &[u8]| hmac::verify(&hmac::Key::new(hash, key), content, expected).is_ok();

    if oid == PBMAC1 {
        let mut parameters = algorithm.nested(der::SEQUENCE, FIELD)?;
        let key_derivation = parameters.nested(der::SEQUENCE, FIELD)?;
        let oid = parameters.nested(der::SEQUENCE, FIELD)?.body(der::OID, FIELD)?;
        let hash = match oid.strip_prefix(HMAC) {
            Some([9]) => hmac::HMAC_SHA256,
            Some([10]) => hmac::HMAC_SHA384,
            Some([11]) => hmac::HMAC_SHA512,
            _ => return Err(unsupported(oid)),
        };
        let (key, _) = pbkdf2_key(key_derivation, None, password, budget)?;
        return if is_valid(hash, &key) { Ok(()) } else { Err(StoreError::WrongPassword) };
    }

    let hash = match (oid, oid.strip_prefix(SHA2)) {
        (SHA1, _) => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        (_, Some([1])) => hmac::HMAC_SHA256,
        (_, Some([2])) => hmac::HMAC_SHA384,
        (_, Some([3])) => hmac::HMAC_SHA512,
        _ => return Err(unsupported(oid)),
    };
    let digest = hash.digest_algorithm();
    for password in password_forms(password) {
        let rounds = budget.spend(rounds)?;
        let key = pkcs12_key(
            digest,
            DerivedKeyPurpose::Mac,
            &password,
            salt,
            rounds,
            digest.output_len(),
        );
        if is_valid(hash, &key) {
            return Ok(());
        }
    }
    Err(StoreError::WrongPassword)
}
