//! Keeps each distinct certificate chain of the connected clients once, and knows which of them
//! expire soon.
//!
//! A chain is forgotten when its last connection closes, so a client that reconnects with a renewed
//! certificate ends the warning about its old one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use zk_secure::certificate::{self, CertificateInfo, MalformedField, format_date, printable};
use zk_secure::tls::CertificateChain;
use zk_status::warning::{Warning, codes};

const DAY_S: i64 = 86_400;
/// A certificate expires soon in the last sixth of its lifetime, but at most for this long.
const WARNING_S_MAX: i64 = 30 * DAY_S;
/// Certificates that last about a week or less are renewed by a program, and connections routinely
/// outlive them. Their expiry is never reported.
const SHORT_LIFETIME_S_MAX: i64 = 8 * DAY_S;
/// The maximum number of certificates that the warnings name. The summary counts all of them.
const NAMED_MAX: usize = 10;

/// A certificate chain with which one or more clients are connected.
#[derive(Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    pub chain: CertificateChain,
    /// The `x509` identity that the certificate gave its clients, if it contains one.
    pub id: Option<String>,
    pub subject: String,
    pub issuer: String,
    /// The serial number in lowercase hexadecimal, without leading zeros.
    pub serial: String,
    /// The end of the leaf's validity period, as a Unix timestamp.
    pub expires_s: i64,
    /// The first expiry of the leaf or its issuer, or `None` if neither is long-lived.
    reported_expiry: Option<CertificateExpiry>,
}

/// The end of a long-lived certificate in a client's chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CertificateExpiry {
    at_s: i64,
    /// The time after which the certificate needs an operator's attention.
    warning_from_s: i64,
    is_issuer: bool,
}

impl CertificateExpiry {
    /// Returns the end of a validity period, or `None` if the period is short.
    fn new(not_before_s: i64, not_after_s: i64, is_issuer: bool) -> Option<CertificateExpiry> {
        let lifetime_s = not_after_s - not_before_s;
        (lifetime_s > SHORT_LIFETIME_S_MAX).then(|| CertificateExpiry {
            at_s: not_after_s,
            warning_from_s: not_after_s - WARNING_S_MAX.min(lifetime_s / 6),
            is_issuer,
        })
    }

    fn describe(self, now_s: i64) -> String {
        let subject = if self.is_issuer { "is from an intermediate CA that " } else { "" };
        let verb = if self.at_s < now_s { "expired" } else { "expires" };
        format!("{subject}{verb} on {}", format_date(self.at_s))
    }
}

/// Returns the intermediate CA that has issued `leaf`, if the client has sent it and depends on it.
///
/// The client has been admitted, so it does not depend on a certificate that has already expired.
/// CAs further up are skipped, because chains often end in a cross-certificate that nobody needs.
fn sent_issuer(leaf: &CertificateInfo, chain: &CertificateChain) -> Option<CertificateInfo> {
    let now_s = UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_secs() as i64);
    let sent = chain.iter().skip(1).filter_map(|der| certificate::read(der).ok());
    sent.filter(|ca| ca.subject_der == leaf.issuer_der && ca.subject_der != ca.issuer_der)
        .filter(|ca| ca.not_after >= now_s)
        .max_by_key(|ca| ca.not_after)
}

impl ClientCertificate {
    /// Reads the chain of a client that has been admitted.
    ///
    /// # Errors
    /// Fails if the chain is empty or its leaf is malformed.
    pub fn read(
        chain: CertificateChain,
        id: Option<String>,
    ) -> Result<ClientCertificate, MalformedField> {
        let leaf = certificate::read(chain.first().ok_or(MalformedField { field: "chain" })?)?;
        let own_expiry = CertificateExpiry::new(leaf.not_before, leaf.not_after, false);
        let issuer_expiry = sent_issuer(&leaf, &chain)
            .and_then(|issuer| CertificateExpiry::new(issuer.not_before, issuer.not_after, true));
        let expiries = own_expiry.into_iter().chain(issuer_expiry);
        Ok(ClientCertificate {
            chain,
            id,
            subject: leaf.subject,
            issuer: leaf.issuer,
            serial: format!("{:0>1}", leaf.serial.trim_start_matches('0')),
            expires_s: leaf.not_after,
            reported_expiry: expiries.min_by_key(|expiry| expiry.at_s),
        })
    }
}

/// The distinct certificates of the connected clients.
#[derive(Debug, Default)]
pub struct ClientCertificates {
    /// Each certificate, and the number of its connections.
    by_chain: HashMap<CertificateChain, (Arc<ClientCertificate>, usize)>,
}

impl ClientCertificates {
    /// Counts a connection with this certificate, and returns the copy that all of them share.
    pub fn add(&mut self, certificate: Arc<ClientCertificate>) -> Arc<ClientCertificate> {
        let entry = self.by_chain.entry(certificate.chain.clone());
        let (shared, connections) = entry.or_insert((certificate, 0));
        *connections += 1;
        Arc::clone(shared)
    }

    /// Records that a connection with this certificate has closed.
    pub fn remove(&mut self, certificate: &ClientCertificate) {
        let entry = self.by_chain.get_mut(&certificate.chain);
        let (_, connections) = entry.expect("each connection's certificate was added");
        *connections -= 1;
        if *connections == 0 {
            self.by_chain.remove(&certificate.chain);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<ClientCertificate>> {
        self.by_chain.values().map(|(certificate, _)| certificate)
    }

    /// Returns the total size of the chains.
    pub fn bytes(&self) -> usize {
        self.by_chain.keys().flat_map(|chain| chain.iter()).map(|der| der.len()).sum()
    }

    /// Returns the earliest expiry time among the certificates that are not short-lived.
    pub fn earliest_expiry_s(&self) -> Option<i64> {
        self.iter().filter_map(|certificate| Some(certificate.reported_expiry?.at_s)).min()
    }

    /// Returns the certificates that expire soon or have expired, in no particular order.
    fn expiring(
        &self,
        now_s: i64,
    ) -> impl Iterator<Item = (&ClientCertificate, CertificateExpiry)> {
        self.iter()
            .filter_map(|certificate| Some((&**certificate, certificate.reported_expiry?)))
            .filter(move |(_, expiry)| now_s > expiry.warning_from_s)
    }

    /// Returns the number of certificates that expire soon or have expired.
    pub fn expiring_count(&self, now_s: i64) -> usize {
        self.expiring(now_s).count()
    }

    /// Returns a warning about the expiring certificates that anyone may see.
    pub fn warning(&self, now_s: i64) -> Option<Warning> {
        let (_, first) = self.expiring(now_s).min_by_key(|(_, expiry)| expiry.at_s)?;
        let expiry = first.describe(now_s);
        let problem = match self.expiring_count(now_s) {
            1 => format!("a connected client's certificate {expiry}"),
            count => format!(
                "{count} certificates of connected clients need renewal, and the first {expiry}"
            ),
        };
        let remedy = "give the application a new certificate, and make it reconnect (only \
                      administrators see the names)";
        Some(Warning::new(codes::CLIENT_CERTIFICATES, problem, remedy))
    }

    /// Returns warnings that name the expiring certificates. Only administrators may see them.
    pub fn named_warnings(&self, now_s: i64) -> Vec<Warning> {
        let mut expiring = Vec::from_iter(self.expiring(now_s));
        expiring.sort_by_key(|&(certificate, expiry)| (expiry.at_s, &certificate.serial));
        let describe = |(certificate, expiry): &(&ClientCertificate, CertificateExpiry)| {
            let cause = format!(
                "the client certificate of \"{}\" (serial {}) {}",
                printable(&certificate.subject),
                printable(&certificate.serial),
                expiry.describe(now_s)
            );
            let code = Some(codes::CLIENT_CERTIFICATE.to_owned());
            Warning { code, cause, holder: Some(certificate.subject.clone()), ..Warning::default() }
        };
        expiring.iter().take(NAMED_MAX).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_S: i64 = 1000 * DAY_S;

    fn certificate(number: u8, lifetime_days: i64, days_left: i64) -> Arc<ClientCertificate> {
        let expires_s = NOW_S + days_left * DAY_S;
        let issued_s = expires_s - lifetime_days * DAY_S;
        Arc::new(ClientCertificate {
            chain: Arc::new([vec![number].into()]),
            id: None,
            subject: format!("CN=app{number}"),
            issuer: "CN=ca".to_owned(),
            serial: number.to_string(),
            expires_s,
            reported_expiry: CertificateExpiry::new(issued_s, expires_s, false),
        })
    }

    #[test]
    fn the_warning_period_depends_on_the_lifetime() {
        for (lifetime_days, days_left, is_reported) in [
            (365, 30, false),
            (365, 29, true),
            (365, -1, true),
            (90, 15, false),
            (90, 14, true),
            (7, 0, false),
            (1, -400, false),
        ] {
            let mut certificates = ClientCertificates::default();
            certificates.add(certificate(1, lifetime_days, days_left));
            let expires_soon = certificates.expiring_count(NOW_S) == 1;
            assert_eq!(expires_soon, is_reported, "{days_left} of {lifetime_days} days");
        }
    }

    #[test]
    fn a_chain_is_shared_until_its_last_connection_closes() {
        let mut certificates = ClientCertificates::default();
        let first = certificates.add(certificate(1, 365, 2));
        let second = certificates.add(certificate(1, 365, 2));
        certificates.add(certificate(2, 1, -1));
        assert!(Arc::ptr_eq(&first, &second));

        certificates.remove(&first);
        assert_eq!(certificates.earliest_expiry_s(), Some(NOW_S + 2 * DAY_S));
        assert!(!certificates.warning(NOW_S).unwrap().to_record().contains("app1"));
        assert_eq!(
            Vec::from_iter(certificates.named_warnings(NOW_S).iter().map(Warning::to_string)),
            ["the client certificate of \"CN=app1\" (serial 1) expires on 1972-09-29"]
        );

        certificates.remove(&second);
        assert_eq!((certificates.warning(NOW_S), certificates.earliest_expiry_s()), (None, None));
    }

    #[test]
    fn a_certificate_is_short_lived_up_to_eight_days() {
        let is_reported = |seconds| CertificateExpiry::new(0, seconds, false).is_some();
        assert_eq!([8 * DAY_S, 8 * DAY_S + 1].map(is_reported), [false, true]);
    }

    #[test]
    fn warnings_count_all_expiring_certificates_and_name_the_most_urgent() {
        let mut certificates = ClientCertificates::default();
        certificates.add(certificate(99, 365, 100));
        certificates.add(certificate(12, 365, 0));
        let cause = certificates.warning(NOW_S).unwrap().cause;
        assert_eq!(cause, "a connected client's certificate expires on 1972-09-27");

        for number in 1..=11 {
            certificates.add(certificate(number, 365, i64::from(number) - 12));
        }
        let cause = certificates.warning(NOW_S).unwrap().cause;
        assert!(cause.starts_with("12 certificates"), "{cause}");
        assert!(cause.ends_with("the first expired on 1972-09-16"), "{cause}");
        assert_eq!(certificates.earliest_expiry_s(), Some(NOW_S - 11 * DAY_S));
        let holders = certificates.named_warnings(NOW_S).into_iter().map(|warning| warning.holder);
        let expected = (1..=NAMED_MAX).map(|number| Some(format!("CN=app{number}")));
        assert_eq!(Vec::from_iter(holders), Vec::from_iter(expected));
    }
}
