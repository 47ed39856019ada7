use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::*;
use crate::certificate::subject;

const PASSWORD: &str = "secret";
const SAMPLES: [&str; 3] = [samples::JKS, samples::PKCS12, samples::PKCS12_OLD];

fn bytes(sample: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(sample).unwrap()
}

fn subjects(certificates: &[CertificateDer<'_>]) -> Vec<String> {
    certificates.iter().map(|certificate| subject(certificate).unwrap()).collect()
}

fn parameters(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters
}

/// A root CA, an intermediate CA, and a leaf certificate with its key, all PEM-encoded.
struct PemChain {
    root: String,
    middle: String,
    leaf: String,
    key: String,
}

fn pems() -> PemChain {
    let authority = |name| {
        let mut parameters = parameters(name);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters
    };
    let root = CertifiedIssuer::self_signed(authority("root"), KeyPair::generate().unwrap());
    let root = root.unwrap();
    let key = KeyPair::generate().unwrap();
    let middle = CertifiedIssuer::signed_by(authority("middle"), key, &root).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = parameters("leaf").signed_by(&key, &middle).unwrap();
    PemChain { root: root.pem(), middle: middle.pem(), leaf: leaf.pem(), key: key.serialize_pem() }
}

#[test]
fn stores_of_java_are_read() {
    for sample in SAMPLES {
        let store = bytes(sample);
        let identity = load_identity(&store, PASSWORD).unwrap();
        assert_eq!(subjects(&identity.value.chain)[0], "CN=zk1");
        assert!(identity.warnings.is_empty());
        let trusted = load_trusted(&store, PASSWORD).unwrap();
        assert_eq!(subjects(&trusted.value), ["CN=CA"]);
        for wrong in ["", "Secret", "secret "] {
            assert_eq!(super::load_identity(&store, wrong).unwrap_err(), StoreError::WrongPassword);
            assert_eq!(super::load_trusted(&store, wrong).unwrap_err(), StoreError::WrongPassword);
        }
    }
}

#[test]
fn a_store_with_indefinite_lengths_is_read() {
    /// Re-encodes elements with indefinite lengths, and splits each octet string into two chunks.
    fn write_ber(mut rest: der::DerReader<'_>, out: &mut Vec<u8>) {
        while !rest.is_empty() {
            let element = rest.next_element("element").unwrap();
            let (first, second) = element.body.split_at(element.body.len() / 2);
            match element.tag {
                der::OCTET_STRING => {
                    let pieces =
                        [first, second].map(|piece| der::write(der::OCTET_STRING, &[piece]));
                    out.extend([der::OCTET_STRING | 0x20, 0x80]);
                    out.extend(pieces.concat());
                }
                tag if tag & 0x20 != 0 => {
                    out.extend([tag, 0x80]);
                    write_ber(der::DerReader::new(element.body), out);
                }
                _ => {
                    out.extend(element.encoded);
                    continue;
                }
            }
            out.extend([0, 0]);
        }
    }
    for sample in [samples::PKCS12, samples::PKCS12_OLD] {
        let mut store = Vec::new();
        write_ber(der::DerReader::new(&bytes(sample)), &mut store);
        assert_eq!(subjects(&load_trusted(&store, PASSWORD).unwrap().value), ["CN=CA"]);
        assert!(load_identity(&store, PASSWORD).is_ok());
    }
}

#[test]
fn pem_blocks_are_read_regardless_of_surrounding_text() {
    let PemChain { root, middle, leaf, key } = pems();
    let plain = format!("{leaf}{root}{middle}{key}");
    let windows = format!("\u{feff}{}", plain.replace('\n', "  \r\n"));
    let text =
        format!("0 s:CN=leaf\n{key}\nBag Attributes: <none>\n{leaf}-----BEGIN \n{middle}{root}");
    let glued = format!("{}{}{middle}{root}", leaf.trim_end(), key.trim_end());
    for file in [&plain, &windows, &text, &glued] {
        let identity = load_identity(file.as_bytes(), "").unwrap();
        // Each certificate is followed by its issuer's, whatever the order in the file.
        assert_eq!(subjects(&identity.value.chain), ["CN=leaf", "CN=middle", "CN=root"]);
        assert!(identity.warnings.is_empty());
        assert_eq!(load_trusted(file.as_bytes(), "").unwrap().value.len(), 3);
    }
    assert_eq!(load_identity(plain.as_bytes(), "x").unwrap().warnings.len(), 1);
}

#[test]
fn a_key_that_does_not_belong_to_its_certificate_is_refused() {
    let one = pems();
    let other = pems();
    let rsa = "-----BEGIN RSA PRIVATE KEY-----\nMAA=\n-----END RSA PRIVATE KEY-----\n";
    for file in [one.leaf.clone() + &other.key, one.middle + &one.leaf + &one.key] {
        let error = load_identity(file.as_bytes(), "").unwrap_err();
        assert!(matches!(error, StoreError::Key(KeyError::CertificateMismatch { .. })), "{error}");
    }
    assert!(load_identity((one.leaf + rsa).as_bytes(), "").is_err());
}

#[test]
fn errors_explain_why_a_store_is_unusable() {
    let PemChain { root, leaf, key, .. } = pems();
    let headers = "KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: IDEA-CBC,0011223344556677\n\n";
    let old_key = key.replacen("KEY-----\n", headers, 1);
    let truncated = &leaf[..leaf.len() / 2];
    let line = key.lines().count() + 1;
    let damaged = format!("the CERTIFICATE block that starts on line {line} is damaged");
    let bcfks = der::write(der::SEQUENCE, &[&der::write(der::SEQUENCE, &[&[5, 0]]), &[5, 0]]);
    let certificate = pem_certificates(&pem::blocks(root.as_bytes())).unwrap().remove(0);
    for (file, error) in [
        (&b""[..], "not in JKS, PKCS12 or PEM format"),
        (b"\xce\xce\xce\xce\0\0\0\x02", "keytool -importkeystore"),
        (&bcfks, "-srcstoretype BCFKS"),
        (&certificate, "openssl x509 -inform der"),
        (leaf.as_bytes(), "no private key found"),
        (key.as_bytes(), "no certificate for the private key"),
        (format!("{leaf}{old_key}").as_bytes(), "set the password"),
        (format!("{key}{truncated}").as_bytes(), &damaged),
        (&vec![b' '; BYTES_MAX + 1], "exceeds the limit"),
    ] {
        let message = load_identity(file, "").unwrap_err().to_string();
        assert!(message.contains(error), "{message}");
        assert!(!message.contains('\n') && !message.ends_with('.'), "{message}");
    }
    let unknown = load_identity((leaf + &old_key).as_bytes(), "secret").unwrap_err();
    assert_eq!(unknown, KeyError::Encryption("IDEA-CBC".to_owned()).into());
    assert_eq!(load_trusted(key.as_bytes(), "").unwrap_err(), StoreError::NothingTrusted);
    assert_eq!(load_crls(key.as_bytes()).unwrap_err(), StoreError::NoRevocationList);
}

#[test]
fn repeated_certificates_in_a_store_are_deduplicated() {
    let PemChain { root, leaf, middle, key } = pems();
    let repeated = BYTES_MAX / (root.len() + middle.len()) - 2;
    let file = key + &leaf + &(middle + &root).repeat(repeated);
    assert_eq!(load_trusted(file.as_bytes(), "").unwrap().value.len(), 3);
    assert_eq!(load_identity(file.as_bytes(), "").unwrap().value.chain.len(), 3);
}

#[test]
fn rounds_of_hashing_are_bounded() {
    let store = bytes(samples::PKCS12);
    // The MAC, the certificates and the key take 50 rounds each.
    assert!(identity_within(&store, PASSWORD, 150).is_ok());
    let error = identity_within(&store, PASSWORD, 149).unwrap_err();
    assert_eq!(error, KeyError::TooManyRounds(50).into());
    // The last integer in the file is the MAC's round count.
    let mut reader = der::DerReader::new(&store).nested(der::SEQUENCE, "store").unwrap();
    let [version, content, mac] = [(); 3].map(|()| reader.next_element("part").unwrap());
    let mac = mac.body.strip_suffix(&[der::INTEGER, 1, 50]).unwrap();
    let mac = der::write(der::SEQUENCE, &[mac, &[der::INTEGER, 4, 0x7f, 0xff, 0xff, 0xff]]);
    let costly = der::write(der::SEQUENCE, &[version.encoded, content.encoded, &mac]);
    assert_eq!(
        load_identity(&costly, PASSWORD).unwrap_err(),
        KeyError::TooManyRounds(0x7fff_ffff).into()
    );
}

/// Goal: a corrupt store never causes a panic. Method: randomly change, remove and repeat bytes in
/// valid stores, using a fixed seed.
#[test]
fn damaged_stores_are_errors() {
    let PemChain { root, leaf, key, .. } = pems();
    let mut stores: Vec<Vec<u8>> = SAMPLES.iter().map(|sample| bytes(sample)).collect();
    stores.push(format!("{root}{leaf}{key}").into_bytes());
    let mut state: u64 = 0x5eed;
    let mut random_below = |below: usize| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % below
    };
    for store in &stores {
        for _ in 0..2000 {
            let mut damaged = store.clone();
            for _ in 0..=random_below(3) {
                let start = random_below(damaged.len());
                let end = start + random_below((damaged.len() - start).min(40));
                match random_below(6) {
                    0 => damaged.truncate(start + 1),
                    1 => {
                        damaged.drain(start..end);
                    }
                    2 => damaged.extend_from_within(start..end),
                    3 => damaged[start] = [0, 0x7f, 0x80, 0xff][random_below(4)],
                    _ => damaged[start] ^= 1 << random_below(8),
                }
            }
            read_any(&damaged, PASSWORD);
        }
    }
}

fn crl_block(base64_bytes: usize) -> Vec<u8> {
    let body = "A".repeat(base64_bytes);
    format!("-----BEGIN X509 CRL-----\n{body}\n-----END X509 CRL-----\n").into_bytes()
}

#[test]
fn revocation_lists_have_their_own_size_limit() {
    assert_eq!(load_crls(&crl_block(BYTES_MAX)).unwrap().len(), 1);
    let error = load_crls(&vec![0; CRL_BYTES_MAX + 1]).unwrap_err();
    assert_eq!(error, StoreError::RevocationListTooLarge);
}

#[test]
fn a_der_list_next_to_a_pem_list_is_refused_but_text_is_not() {
    let pem = crl_block(4);
    let binary = der::write(der::SEQUENCE, &[&der::write(der::OID, &[&[85, 4, 3]])]);
    for parts in [[&pem[..], &binary], [&binary, &pem]] {
        assert_eq!(load_crls(&parts.concat()).unwrap_err(), StoreError::MixedRevocationLists);
    }
    let commented = ["\u{feff}Issuer: Zürich 01\r\n".as_bytes(), &pem, b"\0\x1a"].concat();
    assert_eq!(load_crls(&commented).unwrap().len(), 1);
}

#[test]
fn of_several_issuers_with_one_name_the_current_signer_is_sent() {
    let mut authority = parameters("middle");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let root = CertifiedIssuer::self_signed(parameters("root"), KeyPair::generate().unwrap());
    let root = root.unwrap();
    let other_key = authority.signed_by(&KeyPair::generate().unwrap(), &root).unwrap().pem();
    let middle_key = KeyPair::generate().unwrap();
    let mut expired = authority.clone();
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let expired = expired.signed_by(&middle_key, &root).unwrap().pem();
    let middle = CertifiedIssuer::signed_by(authority, middle_key, &root).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = parameters("leaf").signed_by(&key, &middle).unwrap();

    let mut issuers = [other_key, expired, middle.pem()];
    for _ in 0..issuers.len() {
        let file = format!("{}{}{}", leaf.pem(), issuers.concat(), key.serialize_pem());
        let chain = load_identity(file.as_bytes(), "").unwrap().value.chain;
        assert_eq!(chain, [leaf.der().clone(), middle.der().clone()]);
        issuers.rotate_left(1);
    }
}

#[test]
fn utf_16_is_named_and_never_hides_a_revocation_list() {
    let list = crl_block(4);
    let utf16: Vec<u8> = list.iter().flat_map(|byte| [*byte, 0]).collect();
    assert!(load_crls(&list).is_ok());
    assert_eq!(load_crls(&[list, utf16.clone()].concat()).unwrap_err(), StoreError::Utf16);
    assert_eq!(load_trusted(&utf16, "").unwrap_err(), StoreError::Utf16);
}
