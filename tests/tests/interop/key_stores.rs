//! Stores that openssl and keytool write here and now, in every encryption that they offer.

use std::process::Command;

use zk_secure::certificate::subject;
use zk_secure::store::{self, KeyError, StoreError};
use zk_secure::trust::{TlsPeerRole, TrustStore};
use zk_tests::scratch::ScratchDir;
use zk_tests::tools::tool;

const PASSWORD: &str = "secret";

/// A directory that is removed when the test ends.
struct Folder(ScratchDir);

impl Folder {
    fn new(name: &str) -> Folder {
        Folder(ScratchDir::new(name))
    }

    /// Runs a tool in the directory. Its arguments are separated by spaces.
    fn run(&self, command: &str) {
        let mut words = command.split_whitespace();
        let tool = tool(words.next().unwrap());
        let output = Command::new(tool).args(words).current_dir(self.0.path()).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{command}: {errors}{}",
            String::from_utf8_lossy(&output.stdout)
        );
    }

    fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.0.path().join(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).unwrap();
    }

    /// An authority in `ca.pem`, and a key and certificate for `CN=zk1` in `key.pem` and
    /// `leaf.pem`.
    fn issue(&self, key: &str) {
        self.write("ca.cnf", "[req]\ndistinguished_name=n\n[n]\n[v3]\nbasicConstraints=CA:TRUE\n");
        self.write("leaf.cnf", "subjectAltName=DNS:zk1\n");
        self.run("openssl ecparam -name prime256v1 -genkey -noout -out ca.key");
        self.run(
            "openssl req -x509 -new -key ca.key -subj /CN=CA -config ca.cnf -extensions v3 \
             -out ca.pem",
        );
        self.run(&format!("openssl genpkey {key} -out key.pem"));
        self.run("openssl req -new -key key.pem -subj /CN=zk1 -config ca.cnf -out leaf.csr");
        self.run(
            "openssl x509 -req -in leaf.csr -CA ca.pem -CAkey ca.key -set_serial 7 \
             -extfile leaf.cnf -out leaf.pem",
        );
    }

    /// The subjects of the chain in a key store.
    fn chain(&self, name: &str) -> Result<Vec<String>, StoreError> {
        let identity = store::load_identity(&self.read(name), PASSWORD)?.value;
        Ok(identity.chain.iter().map(|certificate| subject(certificate).unwrap()).collect())
    }

    /// The subjects in a trust store.
    fn trusted(&self, name: &str) -> Vec<String> {
        let trusted = store::load_trusted(&self.read(name), PASSWORD).unwrap().value;
        trusted.iter().map(|certificate| subject(certificate).unwrap()).collect()
    }
}

#[test]
fn encrypted_keys_of_openssl_are_read() {
    let folder = Folder::new("encrypted-keys");
    folder.issue("-algorithm EC -pkeyopt ec_paramgen_curve:P-384");
    let check = |options: &str| {
        let command = if options.starts_with("-trad") { "pkey" } else { "pkcs8 -topk8" };
        folder.run(&format!(
            "openssl {command} -provider legacy -provider default -in key.pem -passout pass:secret \
             -out enc.pem {options}"
        ));
        let file = [folder.read("leaf.pem"), folder.read("enc.pem")].concat();
        let wrong = store::load_identity(&file, "Secret").unwrap_err();
        std::fs::write(folder.0.path().join("store.pem"), file).unwrap();
        (folder.chain("store.pem"), wrong)
    };
    for cipher in ["aes-128-cbc", "aes-192-cbc", "aes-256-cbc", "des3"] {
        for hash in ["SHA1", "SHA256", "SHA384", "SHA512"] {
            let (chain, wrong) = check(&format!("-v2 {cipher} -v2prf hmacWith{hash}"));
            assert_eq!(chain.unwrap(), ["CN=zk1"], "{cipher} {hash}");
            assert_eq!(wrong, StoreError::WrongPassword, "{cipher} {hash}");
        }
    }
    let schemes = ["SHA1-3DES", "MD5-DES", "SHA1-DES", "MD5-RC2-64", "SHA1-RC2-64"];
    let ciphers = ["des", "des3", "aes128", "aes192", "aes256"];
    let schemes = schemes.map(|scheme| format!("-v1 PBE-{scheme}"));
    for options in schemes.iter().chain(&ciphers.map(|cipher| format!("-traditional -{cipher}"))) {
        let expected = (Ok(vec!["CN=zk1".to_owned()]), StoreError::WrongPassword);
        assert_eq!(check(options), expected, "{options}");
    }
    let scrypt = check("-scrypt").0.unwrap_err();
    assert_eq!(scrypt, KeyError::Encryption("scrypt".to_owned()).into());
}

#[test]
fn pkcs12_stores_of_openssl_are_read() {
    let folder = Folder::new("pkcs12");
    folder.issue("-algorithm RSA -pkeyopt rsa_keygen_bits:2048");
    for options in [
        "",
        "-legacy",
        "-nomac",
        "-nomac -keypbe NONE -certpbe NONE",
        "-legacy -keypbe PBE-SHA1-RC2-128 -certpbe PBE-SHA1-2DES",
        "-keypbe aes-128-cbc -certpbe aes-192-cbc -macalg sha512",
        "-macalg sha384 -iter 1",
    ] {
        folder.run(&format!(
            "openssl pkcs12 -export -in leaf.pem -inkey key.pem -certfile ca.pem -passout \
             pass:secret -out store.p12 {options}"
        ));
        assert_eq!(folder.chain("store.p12").unwrap(), ["CN=zk1", "CN=CA"], "{options}");
        assert_eq!(folder.trusted("store.p12"), ["CN=CA"], "{options}");
        let warnings = store::load_trusted(&folder.read("store.p12"), PASSWORD).unwrap().warnings;
        assert_eq!(warnings, [store::NO_TRUST_ATTRIBUTE_WARNING], "{options}");
    }
}

#[test]
fn keys_that_cannot_be_used_are_named() {
    for (key, named) in [
        ("-algorithm RSA -pkeyopt rsa_keygen_bits:1024", "an RSA key of only 1024 bits"),
        ("-algorithm EC -pkeyopt ec_paramgen_curve:secp256k1", "a curve other than"),
        ("-algorithm RSA-PSS -pkeyopt rsa_keygen_bits:2048", "RSASSA-PSS"),
    ] {
        let folder = Folder::new("unusable");
        folder.issue(key);
        folder.run(
            "openssl pkcs12 -export -in leaf.pem -inkey key.pem -passout pass:secret -out a.p12",
        );
        let error = folder.chain("a.p12").unwrap_err().to_string();
        assert!(error.contains(named) && error.contains("create a new key"), "{error}");
    }
    let folder = Folder::new("unusable");
    folder.issue("-algorithm EC -pkeyopt ec_paramgen_curve:P-256");
    let identity = |options: &str| {
        folder.run(&format!(
            "openssl x509 -req -in leaf.csr -CA ca.pem -CAkey ca.key -set_serial 8 \
             -out other.pem {options}"
        ));
        store::load_identity(&[folder.read("other.pem"), folder.read("key.pem")].concat(), "")
            .map(drop)
    };
    assert!(identity("").is_ok(), "version 1 is no reason");
    let error = identity("-sha1 -extfile leaf.cnf").unwrap_err().to_string();
    assert!(error.contains("SHA-1") && error.contains("CN=zk1"), "{error}");
}

#[test]
fn ecdsa_is_checked_with_every_curve_and_hash() {
    let folder = Folder::new("ecdsa");
    let read = |name| store::load_trusted(&folder.read(name), "").unwrap().value.remove(0);
    for curve in ["P-256", "P-384", "P-521"] {
        folder.issue(&format!("-algorithm EC -pkeyopt ec_paramgen_curve:{curve}"));
        folder.run("openssl req -x509 -key key.pem -subj /CN=Root -out root.pem");
        let mut trust = TrustStore::default();
        trust.add(&read("root.pem")).unwrap();
        for hash in ["sha256", "sha384", "sha512"] {
            folder.run(&format!(
                "openssl x509 -req -in leaf.csr -{hash} -CA root.pem -CAkey key.pem -out signed.pem"
            ));
            let now_s = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
            let check = |leaf: &[u8]| trust.check(leaf, &[], TlsPeerRole::Client, now_s).map(drop);
            let leaf = read("signed.pem");
            assert_eq!(check(&leaf), Ok(()), "{curve} {hash}");
            for at in (0..leaf.len()).step_by(9) {
                let mut changed = leaf.to_vec();
                changed[at] ^= 1 << (at % 8);
                assert!(check(&changed).is_err(), "{curve} {hash}, byte {at}");
            }
        }
    }
}

#[test]
fn p521_keys_are_read_and_compared_with_their_certificate() {
    let folder = Folder::new("p521");
    folder.issue("-algorithm EC -pkeyopt ec_paramgen_curve:P-521");
    folder.run("openssl ec -in key.pem -no_public -out sec1.pem");
    folder.run("openssl ecparam -name secp521r1 -genkey -noout -out other.pem");
    folder.run("openssl ec -in other.pem -no_public -out bare.pem");
    let open =
        |key| store::load_identity(&[folder.read("leaf.pem"), folder.read(key)].concat(), "");
    for key in ["key.pem", "sec1.pem"] {
        open(key).unwrap();
    }
    for key in ["other.pem", "bare.pem"] {
        assert_eq!(
            open(key).unwrap_err(),
            KeyError::CertificateMismatch { subject: "CN=zk1".into() }.into()
        );
    }
    for store in ["JKS", "PKCS12"] {
        folder.run(&format!(
            "keytool -J-XX:TieredStopAtLevel=1 -storepass secret -keypass secret -genkeypair \
             -keyalg EC -groupname secp521r1 -dname CN=zk1 -storetype {store} -keystore {store}"
        ));
        assert_eq!(folder.chain(store).unwrap(), ["CN=zk1"], "{store}");
    }
}

#[test]
fn of_several_keys_a_valid_and_usable_one_is_taken() {
    let folder = Folder::new("several");
    for store in ["JKS", "PKCS12"] {
        for (name, options) in [
            ("a", "-startdate -400d"),
            ("b", "-keyalg RSA -keysize 1024"),
            ("c", ""),
            ("d", "-startdate +9d"),
        ] {
            folder.run(&format!(
                "keytool -J-XX:TieredStopAtLevel=1 -storepass secret -keypass secret -genkeypair \
                 -keyalg EC -alias {name} -dname CN={name} -storetype {store} -keystore {store} {options}"
            ));
        }
        assert_eq!(folder.chain(store).unwrap(), ["CN=c"], "{store}");
    }
}

#[test]
fn stores_of_keytool_are_read() {
    let folder = Folder::new("keytool");
    folder.issue("-algorithm EC -pkeyopt ec_paramgen_curve:P-256");
    // The process is short, so the better of Java's compilers does not pay.
    let keytool = "keytool -J-XX:TieredStopAtLevel=1 -storepass secret";
    let generate = format!("{keytool} -genkeypair -keyalg EC -alias zk1 -dname CN=zk1");
    folder.run(&format!("{generate} -keystore new.p12"));
    folder
        .run(&format!("{keytool} -importcert -noprompt -alias ca -file ca.pem -keystore new.p12"));
    assert_eq!(folder.chain("new.p12").unwrap(), ["CN=zk1"]);
    assert_eq!(folder.trusted("new.p12"), ["CN=CA"]);

    folder.run(&format!("{generate} -keypass another -storetype JKS -keystore own.jks"));
    assert_eq!(folder.chain("own.jks").unwrap_err(), KeyError::DifferentPassword.into());
}
