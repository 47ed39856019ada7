//! Compares names as Java does, and checks them against name constraints (RFC 5280, 4.2.1.10).

use std::net::IpAddr;

use crate::certificate::der::{self, DerReader};
use crate::certificate::{MalformedField, has_keyword};

const EMAIL: u8 = 0x81;
const DNS: u8 = 0x82;
const DIRECTORY: u8 = 0xa4;
const URI: u8 = 0x86;
const ADDRESS: u8 = 0x87;
const COMMON_NAME: &[u8] = &[85, 4, 3];
const EMAIL_ADDRESS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];
/// The tags of UTF8String and PrintableString, whose values are compared case-insensitively.
const CASE_FOLDED_TAGS: [u8; 2] = [0x0c, 0x13];

/// The object identifier of an attribute, and its value.
type NameAttribute = (Vec<u8>, Vec<u8>);

/// A distinguished name that is normalized so that equivalent names compare equal.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NormalizedName(Vec<Vec<NameAttribute>>);

/// The undecoded attributes of one component of a distinguished name.
type NameComponent<'a> = Vec<(&'a [u8], der::DerElement<'a>)>;

fn parts(name: &[u8]) -> Result<Vec<NameComponent<'_>>, MalformedField> {
    const FIELD: &str = "name";
    let sets = DerReader::new(name).nested(der::SEQUENCE, FIELD)?.remaining_elements(FIELD)?;
    let attribute = |pair| {
        let mut pair = DerReader::new(pair);
        Ok((pair.body(der::OID, FIELD)?, pair.next_element(FIELD)?))
    };
    let part = |set| {
        DerReader::new(set)
            .remaining_elements(FIELD)?
            .iter()
            .map(|pair| attribute(pair.body))
            .collect()
    };
    sets.iter().map(|set| part(set.body)).collect()
}

impl NormalizedName {
    /// Parses and normalizes a name. For well-known attributes, this removes differences in case,
    /// spacing and string type.
    pub fn read(name: &[u8]) -> Result<NormalizedName, MalformedField> {
        let fold =
            |(oid, value): (&[u8], der::DerElement<'_>)| match std::str::from_utf8(value.body) {
                Ok(text) if has_keyword(oid) && CASE_FOLDED_TAGS.contains(&value.tag) => {
                    let words: Vec<&str> =
                        text.split(' ').filter(|word| !word.is_empty()).collect();
                    let folded = words.join(" ").to_lowercase();
                    (oid.to_vec(), der::write(CASE_FOLDED_TAGS[0], &[folded.as_bytes()]))
                }
                _ => (oid.to_vec(), value.encoded.to_vec()),
            };
        let sorted = |part: Vec<_>| {
            let mut part: Vec<NameAttribute> = part.into_iter().map(fold).collect();
            part.sort();
            part
        };
        Ok(NormalizedName(parts(name)?.into_iter().map(sorted).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// How name constraints treat a common name without a dot, such as `kafka`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DotlessCommonNamePolicy {
    HostName,
    Unconstrained,
}

/// An X.509 GeneralName, such as a DNS name or an IP address.
#[derive(Clone, Debug)]
pub struct GeneralName {
    tag: u8,
    body: Vec<u8>,
}

impl GeneralName {
    fn new(tag: u8, body: &[u8]) -> GeneralName {
        GeneralName { tag, body: body.to_vec() }
    }

    pub fn from_element(element: der::DerElement<'_>) -> GeneralName {
        GeneralName::new(element.tag, element.body)
    }

    /// Returns all names in a certificate that are subject to name constraints. The subject's
    /// common name and email address are included if the corresponding alternative names are
    /// missing.
    pub fn constrained_names(
        subject: &[u8],
        alternatives: &[GeneralName],
        single_label: DotlessCommonNamePolicy,
    ) -> Result<Vec<GeneralName>, MalformedField> {
        let mut names = alternatives.to_vec();
        let parts = parts(subject)?;
        let values = |wanted| parts.iter().flatten().filter(move |(oid, _)| *oid == wanted);
        if alternatives.is_empty() {
            names.extend(
                values(EMAIL_ADDRESS).map(|(_, value)| GeneralName::new(EMAIL, value.body)),
            );
        }

        let common_name = values(COMMON_NAME).next_back();
        let host = common_name.and_then(|(_, value)| {
            GeneralName::from_host(std::str::from_utf8(value.body).ok()?, single_label)
        });
        if let Some(host) = host
            && alternatives.iter().all(|name| name.tag != host.tag)
        {
            names.push(host);
        }
        if !parts.is_empty() {
            names.push(GeneralName::new(DIRECTORY, subject));
        }
        Ok(names)
    }

    fn from_host(text: &str, single_label: DotlessCommonNamePolicy) -> Option<GeneralName> {
        let is_label = |label: &str| {
            label.starts_with(|first: char| first.is_ascii_alphanumeric())
                && label.chars().all(|char| char.is_ascii_alphanumeric() || char == '-')
        };
        match text.parse() {
            Ok(IpAddr::V4(address)) => Some(GeneralName::new(ADDRESS, &address.octets())),
            Ok(IpAddr::V6(address)) => Some(GeneralName::new(ADDRESS, &address.octets())),
            Err(_)
                if single_label == DotlessCommonNamePolicy::Unconstrained
                    && !text.contains('.') =>
            {
                None
            }
            Err(_) if text.split('.').all(is_label) => Some(GeneralName::new(DNS, text.as_bytes())),
            Err(_) => None,
        }
    }

    /// Returns whether this name is within a subtree of the same type, or `None` if that cannot be
    /// determined.
    fn is_within(&self, subtree: &GeneralName) -> Option<bool> {
        let GeneralName { tag, body: name } = self;
        let base = &subtree.body;
        if *tag == DIRECTORY {
            return Some(
                NormalizedName::read(name).ok()?.0.starts_with(&NormalizedName::read(base).ok()?.0),
            );
        }
        if *tag == ADDRESS {
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = name.iter().zip(network).zip(mask);
            let is_equal = bytes.all(|((name, network), mask)| name & mask == *network);
            return Some(base.len() == 2 * name.len() && is_equal);
        }

        let text = |bytes| Some(std::str::from_utf8(bytes).ok()?.to_ascii_lowercase());
        let name = text(name)?;
        let base = text(base)?;
        let is_host = |host: &str| host == base || (base.starts_with('.') && host.ends_with(&base));
        match *tag {
            DNS => {
                let prefix = name.strip_suffix(&base);
                let is_subdomain =
                    prefix.is_some_and(|prefix| base.is_empty() || prefix.ends_with('.'));
                Some(is_host(&name) || is_subdomain)
            }
            EMAIL => Some(name == base || is_host(name.rsplit_once('@')?.1)),
            URI => {
                let authority = name.split_once("://")?.1.split(['/', '?', '#']).next()?;
                Some(is_host(authority.rsplit('@').next()?.split(':').next()?))
            }
            _ => None,
        }
    }
}

/// The names for which a CA may or may not issue certificates.
#[derive(Debug, Default)]
pub struct NameConstraints {
    permitted: Vec<GeneralName>,
    excluded: Vec<GeneralName>,
}

impl NameConstraints {
    pub fn read(mut value: DerReader<'_>) -> Result<NameConstraints, MalformedField> {
        const FIELD: &str = "list of name constraints";
        let mut fields = value.nested(der::SEQUENCE, FIELD)?;
        let mut subtrees = |number| -> Result<Vec<GeneralName>, MalformedField> {
            let list = fields.optional(der::context(number), FIELD)?.unwrap_or(&[]);
            // Reject subtrees with a minimum or maximum depth, which RFC 5280 forbids.
            let base = |subtree: &der::DerElement<'_>| match DerReader::new(subtree.body)
                .remaining_elements(FIELD)?[..]
            {
                [base] => Ok(GeneralName::from_element(base)),
                _ => Err(MalformedField { field: FIELD }),
            };
            DerReader::new(list).remaining_elements(FIELD)?.iter().map(base).collect()
        };
        Ok(NameConstraints { permitted: subtrees(0)?, excluded: subtrees(1)? })
    }

    /// Returns whether the constraints permit a name. A name that cannot be evaluated is rejected.
    pub fn allow(&self, name: &GeneralName) -> bool {
        let has_same_type = |base: &&GeneralName| base.tag == name.tag;
        let mut permitted = self.permitted.iter().filter(has_same_type).peekable();
        let mut excluded = self.excluded.iter().filter(has_same_type);
        let is_permitted =
            permitted.peek().is_none() || permitted.any(|base| name.is_within(base) == Some(true));
        is_permitted && excluded.all(|base| name.is_within(base) == Some(false))
    }
}
