//! Each `ssl.*` key accepts the same values as its `ssl.quorum.*` and `metricsProvider.ssl.*` twins.

use std::path::Path;
use std::process::Command;

use zk_agent::settings::load::load_bytes;
use zk_config::keys::{self, ServerComponent, SupportLevel};
use zk_tests::credentials::TestCredentials;
use zk_tests::program::zkctl_binary;

const FAMILIES: [&str; 3] = ["ssl.", "ssl.quorum.", "metricsProvider.ssl."];

/// A key store and trust store in one file. Its password is `secret`.
const STORE: &[u8] = include_bytes!("../../../fuzz/corpus/key_store/java.p12");

/// Password files that open [`STORE`].
const PASSWORD_FILES: [(&str, &str); 5] = [
    ("bare", "secret"),
    ("windows", "\u{feff}secret\r\n"),
    ("empty-line", "secret\n\n"),
    ("spaces", "secret\n  \n"),
    ("größe", "secret\n"),
];

/// Returns the accepted and the refused values of a key. `@` stands for the test's directory.
fn examples(suffix: &str) -> (&'static [&'static str], &'static [&'static str]) {
    match suffix.rsplit('.').next().unwrap() {
        "location" => (&["@/store", "@/störe"], &["@/missing", ""]),
        "password" => (&["secret"], &["wrong"]),
        "passwordPath" => (
            &["@/bare", "@/windows", "@/empty-line", "@/spaces", "@/größe", ""],
            &["@/myid", "@/missing"],
        ),
        "type" => (&["PKCS12", "jks", ""], &[]),
        "clientAuth" => (&["need", "WANT", "none", ""], &["maybe"]),
        "protocol" => (&["TLS", "tls", "SSL", "TLSv1.2", "TLSv1.3"], &["SSLv3"]),
        "enabledProtocols" => (&["TLSv1.3", "TLSv1.2, TLSv1.1"], &["TLSv1.1"]),
        "ciphersuites" => (&["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,unknown"], &["unknown"]),
        "clientHostnameVerification" | "hostnameVerification" => (&["true", "FALSE", ""], &[]),
        "crlFile" => (&["@/crl", "@/crl-ü", ""], &["@/missing"]),
        "crl" | "ocsp" => (&["false"], &["true"]),
        "class" => (&[""], &["a.B"]),
        _ => panic!("add examples for the key {suffix}"),
    }
}

/// Writes the files that the examples name.
fn example_files() -> TestCredentials {
    let files = TestCredentials::new();
    for (name, text) in PASSWORD_FILES.into_iter().chain([("myid", "1")]) {
        files.write(name, text);
    }
    let crl = std::fs::read(files.authority.revoke(&files.client)).unwrap();
    for (name, bytes) in [("store", STORE), ("störe", STORE), ("crl", &crl), ("crl-ü", &crl)] {
        std::fs::write(files.home().join(name), bytes).unwrap();
    }
    files
}

/// Returns a configuration that uses all families and ends with `line`.
fn configuration(files: &TestCredentials, line: &str) -> String {
    let mut text = "dataDir=@\nsecureClientPort=3\ninitLimit=5\nsyncLimit=2\nsslQuorum=true\n\
        standaloneEnabled=false\nserver.1=127.0.0.1:1:2\nssl.quorum.members=false\n\
        metricsProvider.className=PrometheusMetricsProvider\nmetricsProvider.httpsPort=4\n"
        .to_owned();
    for family in FAMILIES {
        for store in ["keyStore", "trustStore"] {
            text += &format!("{family}{store}.location=@/store\n{family}{store}.password=secret\n");
        }
    }
    (text + line).replace('@', files.home().to_str().unwrap())
}

#[test]
fn every_key_accepts_the_same_values_in_each_family() {
    let files = example_files();
    let mut mismatches = Vec::new();
    for key in keys::all().filter(|key| key.component == ServerComponent::ClientStores) {
        let suffix = key.name.strip_prefix("ssl.").unwrap();
        // The server does not open `ssl.client.keyStore`, and the metrics port has neither store.
        let families = match suffix.split('.').next() {
            Some("client") => &FAMILIES[1..2],
            Some("server") => &FAMILIES[..2],
            _ => &FAMILIES[..],
        };
        let store = suffix.rsplit_once('.').map_or("", |(store, _)| store);
        let (accepted, refused) = match key.support {
            SupportLevel::Supported => examples(suffix),
            _ => (&["true", "5000"][..], &[][..]),
        };
        for value in accepted.iter().chain(refused) {
            for family in families {
                let mut line = format!("{family}{suffix}={value}");
                let mut is_accepted = accepted.contains(value);
                if families.len() < FAMILIES.len() {
                    let store = format!("{family}{store}");
                    line = format!("{store}.location=@/store\n{store}.password=secret\n{line}");
                    // Without a location, the common store applies.
                    is_accepted |= value.is_empty();
                }
                let loaded =
                    load_bytes(Path::new("zoo.cfg"), configuration(&files, &line).as_bytes());
                if loaded.is_ok() != is_accepted {
                    mismatches.push(format!("{line}: {:?}", loaded.err()));
                }
            }
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[test]
fn tls_check_reads_password_files_as_the_server_does() {
    let files = example_files();
    let (accepted, refused) = examples("passwordPath");
    for key in ["ssl.keyStore.passwordPath", "ssl.quorum.trustStore.passwordPath"] {
        for value in accepted.iter().chain(refused) {
            let file = files.write("zoo.cfg", &configuration(&files, &format!("{key}={value}")));
            let ran =
                Command::new(zkctl_binary()).args(["tls", "check"]).arg(file).output().unwrap();
            assert_eq!(ran.status.success(), accepted.contains(value), "{key}={value}: {ran:?}");
        }
    }
}
