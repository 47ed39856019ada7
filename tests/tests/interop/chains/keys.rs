//! The keys that sign generated certificates and revocation lists.

use std::io::Write;
use std::process::Command;

use rcgen::{KeyPair, PublicKeyData, SigningKey};
use tempfile::NamedTempFile;
use zk_secure::certificate::der::{self, SEQUENCE, write};
use zk_tests::tools::tool;

/// A key for each certificate of a case.
pub struct Keys(pub Vec<TestKey>);

impl Keys {
    pub fn new() -> Keys {
        let generate = |kind| KeyPair::generate_for(kind).unwrap();
        let rsa = String::from_utf8(openssl("genpkey -algorithm RSA", &[])).unwrap();
        let rsa_with_sha256 =
            [oid(&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 11]), vec![der::NULL, 0]].concat();
        let mut all = vec![
            TestKey::new(KeyPair::from_pem(&rsa).unwrap(), rsa_with_sha256),
            TestKey::new(generate(&rcgen::PKCS_ECDSA_P384_SHA384), ecdsa(3)),
            TestKey::new(generate(&rcgen::PKCS_ED25519), oid(&[0x2b, 0x65, 0x70])),
            TestKey::with_sha512("P-384"),
            TestKey::with_sha512("P-521"),
        ];
        all.resize_with(10, || TestKey::new(generate(&rcgen::PKCS_ECDSA_P256_SHA256), ecdsa(2)));
        Keys(all)
    }

    /// Returns a certificate or a list. `content` is given the algorithm.
    pub fn sign(&self, key: usize, content: impl Fn(Vec<u8>) -> Vec<u8>) -> Vec<u8> {
        let key = &self.0[key % self.0.len()];
        let algorithm = write(SEQUENCE, &[&key.algorithm]);
        let content = content(algorithm.clone());
        let signature = match &key.pair {
            Some(pair) => pair.sign(&content).unwrap(),
            None => openssl("dgst -sha512 -keyform DER -sign", &[&key.private, &content]),
        };
        write(SEQUENCE, &[&content, &algorithm, &write(der::BIT_STRING, &[&[0], &signature])])
    }
}

pub struct TestKey {
    /// In PKCS#8 format.
    pub private: Vec<u8>,
    /// A SubjectPublicKeyInfo.
    pub public: Vec<u8>,
    algorithm: Vec<u8>,
    /// `None` for ECDSA with SHA-512, which rcgen lacks and openssl provides.
    pair: Option<KeyPair>,
}

impl TestKey {
    fn new(pair: KeyPair, algorithm: Vec<u8>) -> TestKey {
        let public = pair.subject_public_key_info();
        TestKey { private: pair.serialize_der(), public, algorithm, pair: Some(pair) }
    }

    fn with_sha512(curve: &str) -> TestKey {
        let pem =
            openssl(&format!("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:{curve}"), &[]);
        TestKey {
            private: openssl("pkcs8 -topk8 -nocrypt -outform DER -in", &[&pem]),
            public: openssl("pkey -pubout -outform DER -in", &[&pem]),
            algorithm: ecdsa(4),
            pair: None,
        }
    }
}

fn oid(body: &[u8]) -> Vec<u8> {
    write(der::OID, &[body])
}

fn ecdsa(hash: u8) -> Vec<u8> {
    oid(&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, hash])
}

/// Runs openssl with a file for each input as its last arguments, and returns its output.
fn openssl(arguments: &str, inputs: &[&[u8]]) -> Vec<u8> {
    let files = Vec::from_iter(inputs.iter().map(|input| {
        let mut file = NamedTempFile::new().unwrap();
        file.write_all(input).unwrap();
        file
    }));
    let mut command = Command::new(tool("openssl"));
    command.args(arguments.split(' ')).args(files.iter().map(NamedTempFile::path));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{arguments}: {output:?}");
    output.stdout
}
