//! Compares names as Java does, and holds them against a CA's name constraints (RFC 5280, 4.2.1.10).

use std::net::IpAddr;

use crate::certificate::der::{self, Reader};
use crate::certificate::{Malformed, has_keyword};

const EMAIL: u8 = 0x81;
const DNS: u8 = 0x82;
const DIRECTORY: u8 = 0xa4;
const URI: u8 = 0x86;
const ADDRESS: u8 = 0x87;
const COMMON_NAME: &[u8] = &[85, 4, 3];
const EMAIL_ADDRESS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];
/// UTF8String and PrintableString.
const FOLDED: [u8; 2] = [0x0c, 0x13];

/// The object identifier of an attribute, and its value.
type Attribute = (Vec<u8>, Vec<u8>);

/// A distinguished name, in a form in which equal ones are the same.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name(Vec<Vec<Attribute>>);

/// The attributes of one part of a name, as they are encoded.
type Part<'a> = Vec<(&'a [u8], der::Element<'a>)>;

fn parts(name: &[u8]) -> Result<Vec<Part<'_>>, Malformed> {
    const FIELD: &str = "name";
    let sets = Reader::new(name).inside(der::SEQUENCE, FIELD)?.all(FIELD)?;
    let attribute = |pair| {
        let mut pair = Reader::new(pair);
        Ok((pair.body(der::OID, FIELD)?, pair.any(FIELD)?))
    };
    let part = |set| Reader::new(set).all(FIELD)?.iter().map(|it| attribute(it.body)).collect();
    sets.iter().map(|set| part(set.body)).collect()
}

impl Name {
    /// Case, repeated blanks and the type of the string do not count in the usual attributes.
    pub fn read(name: &[u8]) -> Result<Name, Malformed> {
        let fold = |(oid, value): (&[u8], der::Element<'_>)| match std::str::from_utf8(value.body) {
            Ok(text) if has_keyword(oid) && FOLDED.contains(&value.tag) => {
                let words: Vec<&str> = text.split(' ').filter(|word| !word.is_empty()).collect();
                (oid.to_vec(), der::write(FOLDED[0], &[words.join(" ").to_lowercase().as_bytes()]))
            }
            _ => (oid.to_vec(), value.whole.to_vec()),
        };
        let sorted = |part: Vec<_>| {
            let mut part: Vec<Attribute> = part.into_iter().map(fold).collect();
            part.sort();
            part
        };
        Ok(Name(parts(name)?.into_iter().map(sorted).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// How name constraints treat a common name without a dot, such as `kafka`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SingleLabel {
    HostName,
    Unconstrained,
}

/// A GeneralName: its tag and its body.
#[derive(Clone, Debug)]
pub struct General(u8, Vec<u8>);

impl General {
    pub fn of(element: der::Element<'_>) -> General {
        General(element.tag, element.body.to_vec())
    }

    /// All names of a certificate that constraints apply to. The subject's common name and e-mail address
    /// count where alternative names are missing.
    pub fn all(
        subject: &[u8],
        alternatives: &[General],
        single_label: SingleLabel,
    ) -> Result<Vec<General>, Malformed> {
        let (mut all, parts) = (alternatives.to_vec(), parts(subject)?);
        let values = |wanted| parts.iter().flatten().filter(move |(oid, _)| *oid == wanted);
        if alternatives.is_empty() {
            all.extend(values(EMAIL_ADDRESS).map(|(_, value)| General(EMAIL, value.body.to_vec())));
        }
        let common = values(COMMON_NAME).next_back();
        let host = common.and_then(|(_, value)| {
            General::of_host(std::str::from_utf8(value.body).ok()?, single_label)
        });
        all.extend(host.filter(|host| alternatives.iter().all(|name| name.0 != host.0)));
        all.extend((!parts.is_empty()).then(|| General(DIRECTORY, subject.to_vec())));
        Ok(all)
    }

    fn of_host(text: &str, single_label: SingleLabel) -> Option<General> {
        let is_label = |label: &str| {
            label.starts_with(|first: char| first.is_ascii_alphanumeric())
                && label.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')
        };
        match text.parse() {
            Ok(IpAddr::V4(address)) => Some(General(ADDRESS, address.octets().into())),
            Ok(IpAddr::V6(address)) => Some(General(ADDRESS, address.octets().into())),
            Err(_) if single_label == SingleLabel::Unconstrained && !text.contains('.') => None,
            Err(_) => text.split('.').all(is_label).then(|| General(DNS, text.into())),
        }
    }

    /// Whether it lies in a subtree of its own kind; `None` if that cannot be decided.
    fn is_within(&self, General(_, base): &General) -> Option<bool> {
        let General(kind, name) = self;
        if *kind == DIRECTORY {
            return Some(Name::read(name).ok()?.0.starts_with(&Name::read(base).ok()?.0));
        }
        if *kind == ADDRESS {
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = name.iter().zip(network).zip(mask);
            let is_equal = bytes.all(|((name, network), mask)| name & mask == *network);
            return Some(base.len() == 2 * name.len() && is_equal);
        }
        let text = |bytes| Some(std::str::from_utf8(bytes).ok()?.to_ascii_lowercase());
        let (name, base) = (text(name)?, text(base)?);
        let is_host = |host: &str| host == base || (base.starts_with('.') && host.ends_with(&base));
        match *kind {
            DNS => {
                let below = name.strip_suffix(&base);
                Some(is_host(&name) || below.is_some_and(|it| base.is_empty() || it.ends_with('.')))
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

/// The names that a CA may and may not issue.
#[derive(Debug, Default)]
pub struct Constraints {
    permitted: Vec<General>,
    excluded: Vec<General>,
}

impl Constraints {
    pub fn read(mut value: Reader<'_>) -> Result<Constraints, Malformed> {
        const FIELD: &str = "list of name constraints";
        let mut both = value.inside(der::SEQUENCE, FIELD)?;
        let mut subtrees = |number| -> Result<Vec<General>, Malformed> {
            let list = both.optional(der::context(number), FIELD)?.unwrap_or(&[]);
            // A subtree may also have a least and a largest depth, which RFC 5280 forbids.
            let base = |subtree: &der::Element<'_>| match Reader::new(subtree.body).all(FIELD)?[..]
            {
                [base] => Ok(General::of(base)),
                _ => Err(Malformed { field: FIELD }),
            };
            Reader::new(list).all(FIELD)?.iter().map(base).collect()
        };
        Ok(Constraints { permitted: subtrees(0)?, excluded: subtrees(1)? })
    }

    /// What cannot be decided is not allowed.
    pub fn allow(&self, name: &General) -> bool {
        let of_kind = |base: &&General| base.0 == name.0;
        let mut permitted = self.permitted.iter().filter(of_kind).peekable();
        (permitted.peek().is_none() || permitted.any(|base| name.is_within(base) == Some(true)))
            && self.excluded.iter().filter(of_kind).all(|base| name.is_within(base) == Some(false))
    }
}
