//! The TLS settings: certificates, protocols, cipher suites, and the checks of the other side.

use rustls::crypto::ring::cipher_suite as suites;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::{CipherSuite, SupportedCipherSuite};

/// Everything that a [`Server`](super::Server) or a [`Client`](super::Client) is built from.
#[derive(Debug, Default)]
pub struct Settings {
    /// Our own certificate, then those of its issuers. A client may have none.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the first certificate.
    pub key: Option<PrivateKeyDer<'static>>,
    /// The certificates that the other side's chain may end in, and single certificates that are
    /// trusted.
    pub trusted: Vec<CertificateDer<'static>>,
    /// Lists of revoked certificates. One that has expired is still used.
    pub revoked: Vec<CertificateRevocationListDer<'static>>,
    /// The enabled versions of TLS.
    pub protocols: Protocols,
    /// The cipher suites that are offered and accepted.
    pub ciphers: Ciphers,
    /// Whether a server asks its clients for certificates.
    pub clients: ClientCertificates,
    /// Whether a server takes host names from its clients' certificates, as it does for members.
    pub clients_are_hosts: bool,
    /// Whether a client compares the server's certificate with the name that it dialled.
    pub names: Names,
}

/// Whether a server asks its clients for certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientCertificates {
    /// It does not ask.
    None,
    /// It asks, but also accepts clients without one. A certificate that is presented must be
    /// valid.
    Want,
    /// Clients without a valid certificate are refused.
    #[default]
    Need,
}

/// Whether a client compares the server's certificate with the name that it dialled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Names {
    /// An alternative name of the certificate must fit.
    #[default]
    Checked,
    /// Any certificate of a trusted issuer is accepted.
    Unchecked,
}

/// The enabled versions of TLS. By default 1.2 and 1.3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocols {
    pub(super) tls12: bool,
    pub(super) tls13: bool,
}

impl Default for Protocols {
    fn default() -> Protocols {
        Protocols { tls12: true, tls13: true }
    }
}

impl Protocols {
    /// Parses a comma-separated list, such as `TLSv1.3,TLSv1.2`, and returns warnings with it.
    ///
    /// Older protocols are left out with a warning. It is an error if none is left.
    pub fn parse(text: &str) -> Result<(Protocols, Vec<String>), String> {
        let mut protocols = Protocols { tls12: false, tls13: false };
        let mut warnings = Vec::new();
        for name in names(text) {
            match name {
                "TLSv1.2" => protocols.tls12 = true,
                "TLSv1.3" => protocols.tls13 = true,
                name => warnings.push(format!(
                    "protocol {name:?} is not supported and left out; use TLSv1.3 and TLSv1.2"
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

/// The cipher suites that are offered and accepted. By default all that are supported.
#[derive(Clone, Debug, PartialEq)]
pub struct Ciphers {
    pub(super) suites: Vec<SupportedCipherSuite>,
    /// The list named suites of TLS 1.2, and none of them is supported.
    pub(super) lost_tls12: bool,
}

impl Default for Ciphers {
    fn default() -> Ciphers {
        let suites = SUITES.iter().map(|(_, suite)| *suite).collect();
        Ciphers { suites, lost_tls12: false }
    }
}

impl Ciphers {
    /// Parses a comma-separated list of Java's names, and returns warnings with it.
    ///
    /// Suites that are not supported (CBC, static RSA, DHE) are left out with a warning. A list
    /// without a suite of TLS 1.3 keeps the default ones of that protocol, because such lists are
    /// older than it.
    pub fn parse(text: &str) -> Result<(Ciphers, Vec<String>), String> {
        let mut ciphers = Ciphers { suites: Vec::new(), lost_tls12: false };
        let mut warnings = Vec::new();
        for name in names(text) {
            match SUITES.iter().find(|(known, _)| *known == name) {
                Some((_, suite)) if ciphers.suites.contains(suite) => {}
                Some((_, suite)) => ciphers.suites.push(*suite),
                // A signalling value that Java writes into its lists; it is no suite.
                None if name == "TLS_EMPTY_RENEGOTIATION_INFO_SCSV" => {}
                None => {
                    ciphers.lost_tls12 = true;
                    warnings.push(format!(
                        "cipher suite {name:?} is not supported and left out; use one with \
                         ECDHE and GCM, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
                    ));
                }
            }
        }
        if ciphers.suites.is_empty() {
            return Err(format!(
                "no supported cipher suite in {text:?}; remove the setting, or name one such as \
                 TLS_AES_256_GCM_SHA384"
            ));
        }

        ciphers.lost_tls12 &= !ciphers.has_tls12();
        if !ciphers.has_tls13() {
            let defaults = SUITES.iter().map(|(_, suite)| *suite).filter(|suite| is_tls13(*suite));
            ciphers.suites.splice(0..0, defaults);
            warnings.push(
                "the list of cipher suites names none of TLSv1.3, which keeps its default ones; to \
                 switch it off set the protocols to TLSv1.2"
                    .to_owned(),
            );
        } else if !ciphers.has_tls12() && !ciphers.lost_tls12 {
            warnings.push(
                "the list of cipher suites names none of TLSv1.2, so TLSv1.3 alone is used"
                    .to_owned(),
            );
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

/// The name that Java and IANA have for a suite.
pub(super) fn suite_name(suite: CipherSuite) -> &'static str {
    SUITES.iter().find(|(_, known)| known.suite() == suite).map_or("", |(name, _)| name)
}

fn is_tls13(suite: SupportedCipherSuite) -> bool {
    suite.tls13().is_some()
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// All supported suites, the preferred ones first.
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
        let (both, warnings) = Protocols::parse(" TLSv1.3 ,TLSv1.2,,TLSv1.1").unwrap();
        assert_eq!(both, Protocols::default());
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].contains("\"TLSv1.1\" is not supported"));
        assert!(!Protocols::parse("TLSv1.3").unwrap().0.tls12);
        assert!(Protocols::parse("SSLv3").unwrap_err().contains("no supported protocol"));
        assert!(Protocols::parse("").is_err());
    }

    /// Goal: a list that is older than TLS 1.3 does not switch it off, and a list that loses all
    /// its suites of TLS 1.2 is noted.
    #[test]
    fn lists_of_cipher_suites_keep_what_they_can() {
        let parse = |text: &str| Ciphers::parse(text).unwrap();
        let gcm = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
        let (ciphers, warnings) = parse(gcm);
        assert_eq!((ciphers.suites.len(), warnings.len()), (4, 1));
        assert!(warnings[0].contains("names none of TLSv1.3"));

        let (ciphers, warnings) =
            parse(&format!("TLS_AES_256_GCM_SHA384, {gcm}, TLS_RSA_WITH_AES_128_CBC_SHA"));
        assert_eq!((ciphers.suites.len(), warnings.len()), (2, 1));
        assert!(!ciphers.lost_tls12);

        let (ciphers, warnings) = parse("TLS_AES_256_GCM_SHA384");
        assert!(!ciphers.lost_tls12 && warnings[0].contains("TLSv1.3 alone"));
        assert!(parse("TLS_AES_256_GCM_SHA384,TLS_RSA_WITH_AES_128_CBC_SHA").0.lost_tls12);
        assert!(Ciphers::parse("TLS_RSA_WITH_AES_128_CBC_SHA").is_err());
    }

    #[test]
    fn suites_have_the_names_of_iana() {
        for (name, suite) in SUITES {
            let debug = format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
            assert_eq!((*name, suite_name(suite.suite())), (debug.as_str(), *name));
        }
    }
}
