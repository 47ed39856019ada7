//! Defines the TLS settings, which cover certificates, protocols, cipher suites and peer
//! verification.

use rustls::crypto::ring::cipher_suite as suites;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::{CipherSuite, SupportedCipherSuite};

/// The configuration of a TLS server or client endpoint.
#[derive(Debug, Default)]
pub struct TlsConfig {
    /// Our own certificate, followed by its issuers. The chain may be empty for a client.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the first certificate.
    pub key: Option<PrivateKeyDer<'static>>,
    /// The trust anchors, which may be CAs or individually trusted peer certificates.
    pub trusted: Vec<CertificateDer<'static>>,
    /// The certificate revocation lists. Expired lists still apply.
    pub revoked: Vec<CertificateRevocationListDer<'static>>,
    pub protocols: TlsVersions,
    /// The cipher suites that are offered and accepted.
    pub ciphers: CipherSuites,
    /// Whether a server asks its clients for certificates.
    pub client_certificates: ClientCertificatePolicy,
    /// Whether a server treats its clients' certificates as host identities, as it does for
    /// ensemble members.
    pub clients_are_hosts: bool,
    /// Whether a client verifies the server's host name.
    pub hostname_verification: HostnameVerification,
}

/// A server's policy for requesting client certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientCertificatePolicy {
    /// The server does not request a certificate.
    None,
    /// The server requests a certificate but does not require one. If the client presents one, it
    /// must be valid.
    Want,
    /// Clients without a valid certificate are refused.
    #[default]
    Need,
}

/// A client's policy for checking that the server's certificate matches the name it connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HostnameVerification {
    /// The certificate must match the server's host name or address.
    #[default]
    Checked,
    /// Any certificate from a trusted issuer is accepted.
    Unchecked,
}

/// The enabled TLS versions. Both 1.2 and 1.3 are enabled by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TlsVersions {
    pub(super) tls12: bool,
    pub(super) tls13: bool,
}

impl Default for TlsVersions {
    fn default() -> TlsVersions {
        TlsVersions { tls12: true, tls13: true }
    }
}

impl TlsVersions {
    /// Parses a comma-separated list such as `TLSv1.3,TLSv1.2`, and also returns any warnings.
    ///
    /// Unsupported protocols are ignored with a warning. Fails if no supported protocol remains.
    pub fn parse(text: &str) -> Result<(TlsVersions, Vec<String>), String> {
        let mut protocols = TlsVersions { tls12: false, tls13: false };
        let mut warnings = Vec::new();
        for name in names(text) {
            match name {
                "TLSv1.2" => protocols.tls12 = true,
                "TLSv1.3" => protocols.tls13 = true,
                name => warnings.push(format!(
                    "protocol {name:?} is not supported and was skipped; use TLSv1.3 and TLSv1.2"
                )),
            }
        }
        if protocols.tls12 || protocols.tls13 {
            Ok((protocols, warnings))
        } else {
            Err(format!("no supported protocol in {text:?}; use TLSv1.3 or TLSv1.2 or both"))
        }
    }
}

/// The cipher suites that are offered and accepted. All supported suites are enabled by default.
#[derive(Clone, Debug, PartialEq)]
pub struct CipherSuites {
    pub(super) suites: Vec<SupportedCipherSuite>,
    /// Whether TLS 1.2 suites were configured, but all of them are unsupported.
    pub(super) lost_tls12: bool,
}

impl Default for CipherSuites {
    fn default() -> CipherSuites {
        let suites = SUITES.iter().map(|(_, suite)| *suite).collect();
        CipherSuites { suites, lost_tls12: false }
    }
}

impl CipherSuites {
    /// Parses a comma-separated list of Java cipher suite names, and also returns any warnings.
    ///
    /// Unsupported suites (CBC, static RSA and DHE) are ignored with a warning. A list without any
    /// TLS 1.3 suite probably predates that version, so the default TLS 1.3 suites are added.
    pub fn parse(text: &str) -> Result<(CipherSuites, Vec<String>), String> {
        let mut ciphers = CipherSuites { suites: Vec::new(), lost_tls12: false };
        let mut warnings = Vec::new();
        for name in names(text) {
            match SUITES.iter().find(|(known, _)| *known == name) {
                Some((_, suite)) if ciphers.suites.contains(suite) => {}
                Some((_, suite)) => ciphers.suites.push(*suite),
                // Java includes this signaling value in its lists, but it is not a real cipher
                // suite.
                None if name == "TLS_EMPTY_RENEGOTIATION_INFO_SCSV" => {}
                None => {
                    ciphers.lost_tls12 = true;
                    warnings.push(format!(
                        "cipher suite {name:?} is not supported and was skipped; use one with \
                         ECDHE and GCM, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
                    ));
                }
            }
        }
        if ciphers.suites.is_empty() {
            return Err(format!(
                "no supported cipher suite in {text:?}; remove the setting, or add a suite such \
                 as TLS_AES_256_GCM_SHA384"
            ));
        }

        ciphers.lost_tls12 &= !ciphers.has_tls12();
        if !ciphers.has_tls13() {
            let defaults = SUITES.iter().map(|(_, suite)| *suite).filter(|suite| is_tls13(*suite));
            ciphers.suites.splice(0..0, defaults);
            warnings.push(
                "no TLSv1.3 cipher suite is listed, so the default ones are used; to disable \
                 TLSv1.3, set the protocols to TLSv1.2"
                    .to_owned(),
            );
        } else if !ciphers.has_tls12() && !ciphers.lost_tls12 {
            warnings.push("no TLSv1.2 cipher suite is listed, so only TLSv1.3 is used".to_owned());
        }
        Ok((ciphers, warnings))
    }

    pub(super) fn has_tls12(&self) -> bool {
        self.suites.iter().any(|suite| !is_tls13(*suite))
    }

    fn has_tls13(&self) -> bool {
        self.suites.iter().any(|suite| is_tls13(*suite))
    }
}

/// Returns the IANA name of a cipher suite, which Java also uses.
pub(super) fn suite_name(suite: CipherSuite) -> &'static str {
    SUITES.iter().find(|(_, known)| known.suite() == suite).map_or("", |(name, _)| name)
}

fn is_tls13(suite: SupportedCipherSuite) -> bool {
    suite.tls13().is_some()
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// All supported cipher suites, in order of preference.
const SUITES: &[(&str, SupportedCipherSuite)] = &[
    ("TLS_AES_128_GCM_SHA256", suites::TLS13_AES_128_GCM_SHA256),
    ("TLS_AES_256_GCM_SHA384", suites::TLS13_AES_256_GCM_SHA384),
    ("TLS_CHACHA20_POLY1305_SHA256", suites::TLS13_CHACHA20_POLY1305_SHA256),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", suites::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", suites::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
        suites::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", suites::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", suites::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384),
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
        suites::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_protocols_are_left_out_with_a_warning() {
        let (both, warnings) = TlsVersions::parse(" TLSv1.3 ,TLSv1.2,,TLSv1.1").unwrap();
        assert_eq!(both, TlsVersions::default());
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].contains("\"TLSv1.1\" is not supported"));
        assert!(!TlsVersions::parse("TLSv1.3").unwrap().0.tls12);
        assert!(TlsVersions::parse("SSLv3").unwrap_err().contains("no supported protocol"));
        assert!(TlsVersions::parse("").is_err());
    }

    /// Goal: a list that predates TLS 1.3 does not disable that version, and a list whose TLS 1.2
    /// suites are all unsupported is detected.
    #[test]
    fn lists_of_cipher_suites_keep_what_they_can() {
        let parse = |text: &str| CipherSuites::parse(text).unwrap();
        let gcm = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
        let (ciphers, warnings) = parse(gcm);
        assert_eq!((ciphers.suites.len(), warnings.len()), (4, 1));
        assert!(warnings[0].contains("no TLSv1.3 cipher suite is listed"));

        let (ciphers, warnings) =
            parse(&format!("TLS_AES_256_GCM_SHA384, {gcm}, TLS_RSA_WITH_AES_128_CBC_SHA"));
        assert_eq!((ciphers.suites.len(), warnings.len()), (2, 1));
        assert!(!ciphers.lost_tls12);

        let (ciphers, warnings) = parse("TLS_AES_256_GCM_SHA384");
        assert!(!ciphers.lost_tls12 && warnings[0].contains("only TLSv1.3 is used"));
        assert!(parse("TLS_AES_256_GCM_SHA384,TLS_RSA_WITH_AES_128_CBC_SHA").0.lost_tls12);
        assert!(CipherSuites::parse("TLS_RSA_WITH_AES_128_CBC_SHA").is_err());
    }

    #[test]
    fn suites_have_the_names_of_iana() {
        for (name, suite) in SUITES {
            let debug = format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
            assert_eq!((*name, suite_name(suite.suite())), (debug.as_str(), *name));
        }
    }
}
