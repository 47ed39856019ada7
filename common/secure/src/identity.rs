//! Derives a client's ID from its certificate, using either the subject or an alternative name such
//! as a SPIFFE ID.
//!
//! The operator configures the rule, and the certificate has already been verified. A certificate
//! that does not match the rule yields no ID. There is no fallback to the subject.

use crate::certificate::{self, printable};
use crate::pattern::{JavaRegex, is_one_line};

/// The maximum length of an alternative name that is used as an ID. This bounds the matching time.
const NAME_BYTES_MAX: usize = 1024;

/// The type of a subject alternative name. The discriminant is its X.509 tag number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AltNameType {
    Email = 1,
    Dns = 2,
    Uri = 6,
    Address = 7,
}

impl AltNameType {
    /// Returns the type with the given tag number, if it is supported.
    pub fn from_tag(number: i64) -> Option<AltNameType> {
        [AltNameType::Email, AltNameType::Dns, AltNameType::Uri, AltNameType::Address]
            .into_iter()
            .find(|kind| *kind as i64 == number)
    }
}

/// A rule that extracts the client's ID from a subject alternative name.
#[derive(Clone, Debug)]
pub struct AltNameRule {
    kind: AltNameType,
    /// The pattern that selects the name. It must match exactly one name of the given type.
    selector: JavaRegex,
    /// The pattern that extracts the ID from the selected name, as a group of its first match.
    extract: JavaRegex,
    group: usize,
}

impl AltNameRule {
    /// Creates a rule. A `group` of 0 selects the entire match.
    ///
    /// # Errors
    ///
    /// Fails if `extract` has no such group, or if the group is nested in a repeated group.
    pub fn new(
        kind: AltNameType,
        selector: JavaRegex,
        extract: JavaRegex,
        group: usize,
    ) -> Result<AltNameRule, String> {
        let groups = extract.groups();
        if group > groups {
            return Err(format!(
                "the pattern has {groups} groups, so this group number is out of range"
            ));
        }
        extract.check_group(group)?;
        Ok(AltNameRule { kind, selector, extract, group })
    }

    fn extract_id(&self, leaf: &[u8]) -> Result<String, String> {
        let info = certificate::read(leaf).map_err(|error| error.to_string())?;
        let names = match self.kind {
            AltNameType::Email => info.emails,
            AltNameType::Dns => info.dns_names,
            AltNameType::Uri => info.uris,
            AltNameType::Address => {
                info.addresses.iter().map(|address| address.to_string()).collect()
            }
        };

        let usable = names.iter().filter(|name| name.len() <= NAME_BYTES_MAX && is_one_line(name));
        let mut matching = usable.filter(|name| self.selector.find(name, 0).is_some());
        let subject = printable(&info.subject);
        let (Some(name), None) = (matching.next(), matching.next()) else {
            let kind = self.kind;
            return Err(format!(
                "the certificate of {subject} must have exactly one alternative name of \
                 type {} ({kind:?}) that matches the pattern",
                kind as i64
            ));
        };

        let captures = self.extract.find(name, 0);
        match captures.and_then(|captures| captures.get(self.group)).filter(|id| !id.is_empty()) {
            Some(id) => Ok(id.as_str().to_owned()),
            None => Err(format!(
                "cannot extract an ID from the alternative name in the certificate of \
                     {subject}"
            )),
        }
    }
}

/// The part of a client's certificate that provides its `x509` ID.
#[derive(Clone, Debug, Default)]
pub enum ClientIdSource {
    #[default]
    Subject,
    AltName(Box<AltNameRule>),
}

impl ClientIdSource {
    /// Returns the ID of the client that presented this DER-encoded certificate.
    ///
    /// # Errors
    ///
    /// Returns a message for the log if the certificate yields no ID.
    pub fn extract_id(&self, leaf: &[u8]) -> Result<String, String> {
        match self {
            ClientIdSource::Subject => {
                certificate::subject(leaf).map_err(|error| error.to_string())
            }
            ClientIdSource::AltName(rule) => rule.extract_id(leaf),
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

    fn rule(kind: i64, selector: &str, extract: &str, group: usize) -> ClientIdSource {
        let [selector, extract] = [selector, extract].map(|text| JavaRegex::parse(text).unwrap());
        let rule = AltNameRule::new(AltNameType::from_tag(kind).unwrap(), selector, extract, group);
        ClientIdSource::AltName(Box::new(rule.unwrap()))
    }

    #[test]
    fn a_name_that_fits_is_the_id_and_nothing_else_is() {
        let web = "spiffe://example.org/ns/prod/web";
        let leaf = certificate(&["https://example.org", web]);
        assert_eq!(rule(6, "^spiffe:", ".*", 0).extract_id(&leaf).unwrap(), web);
        assert_eq!(rule(6, "^spiffe:", "/ns/(.*)/(.*)", 2).extract_id(&leaf).unwrap(), "web");
        assert_eq!(rule(2, ".*", ".*", 0).extract_id(&leaf).unwrap(), "web.example");
        // The rules fail because two names match, no name matches, no name has the required type,
        // and the ID would be empty, respectively.
        for id in [
            rule(6, ".*", ".*", 0),
            rule(6, "^urn:", ".*", 0),
            rule(1, ".*", ".*", 0),
            rule(6, "^spiffe:", "x*", 0),
        ] {
            let reason = id.extract_id(&leaf).unwrap_err();
            assert!(reason.contains("certificate of CN="), "{reason}");
        }
        let long = certificate(&[&format!("spiffe://{}", "a".repeat(NAME_BYTES_MAX))]);
        assert!(rule(6, "^spiffe:", ".*", 0).extract_id(&long).is_err());
        assert!(rule(6, "^spiffe:", ".*", 0).extract_id(&certificate(&["spiffe://a\rb"])).is_err());
        assert!(rule(6, "", ".*", 0).extract_id(b"no certificate").is_err());
    }

    #[test]
    fn a_group_has_to_be_there() {
        let [any, one_group] = [".*", "a(b)"].map(|text| JavaRegex::parse(text).unwrap());
        assert!(AltNameRule::new(AltNameType::Uri, any, one_group, 2).is_err());
    }
}
