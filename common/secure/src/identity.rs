//! The id that a client gets from its certificate: the subject, or one of the alternative names,
//! such as a SPIFFE id.
//!
//! The rule comes from the settings, the certificate from a client whose issuer is trusted. A
//! certificate that does not fit the rule gives no id; there is no fallback.

use crate::certificate::{self, printable};
use crate::pattern::{Pattern, is_one_line};

/// Longer alternative names are not used as ids: the work of a pattern grows with the text.
const NAME_BYTES_MAX: usize = 1024;

/// The kinds of alternative names, by their number in a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Email = 1,
    Dns = 2,
    Uri = 6,
    Address = 7,
}

impl Kind {
    /// The kind with this number.
    pub fn of(number: i64) -> Option<Kind> {
        [Kind::Email, Kind::Dns, Kind::Uri, Kind::Address]
            .into_iter()
            .find(|kind| *kind as i64 == number)
    }
}

/// Takes the id from an alternative name.
#[derive(Clone, Debug)]
pub struct Alternative {
    kind: Kind,
    /// Exactly one name of the kind has to contain a match of this.
    selector: Pattern,
    /// The id is a group of this pattern's first match in that name.
    extract: Pattern,
    group: usize,
}

impl Alternative {
    /// A rule. `group` 0 is the whole match.
    ///
    /// # Errors
    /// When `extract` has no such group, or does not keep its text.
    pub fn new(
        kind: Kind,
        selector: Pattern,
        extract: Pattern,
        group: usize,
    ) -> Result<Alternative, String> {
        let groups = extract.groups();
        if group > groups {
            return Err(format!("the pattern has {groups} groups"));
        }
        extract.check_group(group)?;
        Ok(Alternative { kind, selector, extract, group })
    }

    fn of(&self, leaf: &[u8]) -> Result<String, String> {
        let info = certificate::read(leaf).map_err(|error| error.to_string())?;
        let names = match self.kind {
            Kind::Email => info.emails,
            Kind::Dns => info.dns_names,
            Kind::Uri => info.uris,
            Kind::Address => info.addresses.iter().map(|address| address.to_string()).collect(),
        };

        let usable = names.iter().filter(|name| name.len() <= NAME_BYTES_MAX && is_one_line(name));
        let mut matching = usable.filter(|name| self.selector.find(name, 0).is_some());
        let subject = printable(&info.subject);
        let (Some(name), None) = (matching.next(), matching.next()) else {
            let kind = self.kind;
            return Err(format!(
                "the certificate of {subject} does not have exactly one alternative name of type {} \
                 ({kind:?}) that fits",
                kind as i64
            ));
        };

        let captures = self.extract.find(name, 0);
        match captures.and_then(|captures| captures.get(self.group)).filter(|id| !id.is_empty()) {
            Some(id) => Ok(id.as_str().to_owned()),
            None => {
                Err(format!("no id can be taken from the names of the certificate of {subject}"))
            }
        }
    }
}

/// Which part of a client's certificate is its x509 id.
#[derive(Clone, Debug, Default)]
pub enum ClientId {
    #[default]
    Subject,
    /// An alternative name.
    Alternative(Box<Alternative>),
}

impl ClientId {
    /// The id of a client that has presented this certificate, in DER.
    ///
    /// # Errors
    /// If the certificate gives no id: the reason, for the log.
    pub fn of(&self, leaf: &[u8]) -> Result<String, String> {
        match self {
            ClientId::Subject => certificate::subject(leaf).map_err(|error| error.to_string()),
            ClientId::Alternative(rule) => rule.of(leaf),
        }
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, SanType};

    use super::*;

    fn certificate(uris: &[&str]) -> Vec<u8> {
        let mut params = CertificateParams::new(vec!["web.example".to_owned()]).unwrap();
        let uri = |text: &&str| SanType::URI((*text).try_into().unwrap());
        params.subject_alt_names.extend(uris.iter().map(uri));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    fn rule(kind: i64, selector: &str, extract: &str, group: usize) -> ClientId {
        let [selector, extract] = [selector, extract].map(|text| Pattern::parse(text).unwrap());
        let rule = Alternative::new(Kind::of(kind).unwrap(), selector, extract, group);
        ClientId::Alternative(Box::new(rule.unwrap()))
    }

    #[test]
    fn a_name_that_fits_is_the_id_and_nothing_else_is() {
        let web = "spiffe://example.org/ns/prod/web";
        let leaf = certificate(&["https://example.org", web]);
        assert_eq!(rule(6, "^spiffe:", ".*", 0).of(&leaf).unwrap(), web);
        assert_eq!(rule(6, "^spiffe:", "/ns/(.*)/(.*)", 2).of(&leaf).unwrap(), "web");
        assert_eq!(rule(2, ".*", ".*", 0).of(&leaf).unwrap(), "web.example");
        // Two names fit; no name fits; the certificate has no name of the kind; the id would be empty.
        for id in [
            rule(6, ".*", ".*", 0),
            rule(6, "^urn:", ".*", 0),
            rule(1, ".*", ".*", 0),
            rule(6, "^spiffe:", "x*", 0),
        ] {
            let reason = id.of(&leaf).unwrap_err();
            assert!(reason.contains("certificate of CN="), "{reason}");
        }
        let long = certificate(&[&format!("spiffe://{}", "a".repeat(NAME_BYTES_MAX))]);
        assert!(rule(6, "^spiffe:", ".*", 0).of(&long).is_err());
        assert!(rule(6, "^spiffe:", ".*", 0).of(&certificate(&["spiffe://a\rb"])).is_err());
        assert!(rule(6, "", ".*", 0).of(b"no certificate").is_err());
    }

    #[test]
    fn a_group_has_to_be_there() {
        let [any, one_group] = [".*", "a(b)"].map(|text| Pattern::parse(text).unwrap());
        assert!(Alternative::new(Kind::Uri, any, one_group, 2).is_err());
    }
}
