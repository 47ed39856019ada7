//! The content of a certificate: its subject in the form of ZooKeeper's ids, its names, its dates
//! and its key.
//!
//! Nothing here decides whether a certificate is trusted: `trust` does. Certificates come from files
//! and from other machines, so each one is input, and a damaged one is an error that names the
//! field.

pub mod der;
pub mod oid;
mod name;
mod problem;

use std::fmt;
use std::net::IpAddr;

use crate::calendar::{days_since_1970, year_month_day};
use der::Reader;
pub(crate) use name::has_keyword;
pub use name::print as name;
pub use problem::Problem;

/// Most characters of a certificate's text in one log line.
const PRINTABLE_CHARS_MAX: usize = 200;

/// A field of a certificate or key with an invalid encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed {
    pub field: &'static str,
}

impl fmt::Display for Malformed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the {} is damaged; create or export the certificate again", self.field)
    }
}

impl std::error::Error for Malformed {}

/// The content of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Info {
    /// The x509 id; empty when the certificate has no subject.
    pub subject: String,
    /// The issuer, in the form of the subject.
    pub issuer: String,
    /// The serial number in hex, in lower case.
    pub serial: String,
    /// The first second in which the certificate is valid, since 1970.
    pub not_before: i64,
    /// The last second in which the certificate is valid, since 1970.
    pub not_after: i64,
    /// Alternative names of type DNS, as written in the certificate.
    pub dns_names: Vec<String>,
    /// Alternative names of type IP address.
    pub addresses: Vec<IpAddr>,
    /// Alternative names of type e-mail.
    pub emails: Vec<String>,
    /// Alternative names of type URI.
    pub uris: Vec<String>,
    /// 1 or 3.
    pub version: u8,
    /// SubjectPublicKeyInfo in DER.
    pub key: Vec<u8>,
    /// True when the certificate may sign others.
    pub is_authority: bool,
    /// The subject in DER.
    pub subject_der: Vec<u8>,
    /// The issuer in DER.
    pub issuer_der: Vec<u8>,
    /// Why this certificate cannot be used for a server or client; `None` if it can.
    pub problem: Option<Problem>,
}

/// The x509 id of a certificate, exactly as Java prints it.
pub fn subject(der: &[u8]) -> Result<String, Malformed> {
    name(fields(der)?.subject.whole)
}

/// Reads a certificate.
pub fn read(der: &[u8]) -> Result<Info, Malformed> {
    let fields = fields(der)?;
    let mut dates = Reader::new(fields.validity.body);
    let mut info = Info {
        subject: name(fields.subject.whole)?,
        issuer: name(fields.issuer.whole)?,
        serial: hex(fields.serial),
        not_before: date(dates.any("date notBefore")?, "date notBefore")?,
        not_after: date(dates.any("date notAfter")?, "date notAfter")?,
        dns_names: Vec::new(),
        addresses: Vec::new(),
        emails: Vec::new(),
        uris: Vec::new(),
        version: fields.version,
        key: fields.key.whole.to_vec(),
        is_authority: false,
        subject_der: fields.subject.whole.to_vec(),
        issuer_der: fields.issuer.whole.to_vec(),
        problem: problem::find(fields.key.body, fields.algorithm)?,
    };
    if let Some(extensions) = fields.extensions {
        read_extensions(extensions, &mut info)?;
    }
    Ok(info)
}

/// When a list of revoked certificates is out of date, in seconds since 1970.
pub fn next_update(list: &[u8]) -> Result<i64, Malformed> {
    const FIELD: &str = "list of revoked certificates";
    let mut reader =
        Reader::new(list).inside(der::SEQUENCE, FIELD)?.inside(der::SEQUENCE, FIELD)?;
    reader.optional(der::INTEGER, "version")?;
    for field in ["signature algorithm", "issuer", "date thisUpdate"] {
        reader.any(field)?;
    }
    date(reader.any("date nextUpdate")?, "date nextUpdate")
}

/// The parts of a certificate, in their order.
pub(crate) struct Fields<'a> {
    version: u8,
    pub serial: &'a [u8],
    /// The body of the signature's AlgorithmIdentifier.
    pub algorithm: &'a [u8],
    issuer: der::Element<'a>,
    validity: der::Element<'a>,
    subject: der::Element<'a>,
    key: der::Element<'a>,
    pub extensions: Option<&'a [u8]>,
}

pub(crate) fn fields(der: &[u8]) -> Result<Fields<'_>, Malformed> {
    let mut certificate = Reader::new(der).inside(der::SEQUENCE, "certificate")?;
    let mut reader = certificate.inside(der::SEQUENCE, "certificate's content")?;
    let version = match reader.optional(der::context(0), "version")? {
        None => 1,
        Some(version) => match Reader::new(version).number("version")? {
            version @ 0..=2 => version as u8 + 1,
            _ => return Err(Malformed { field: "version" }),
        },
    };

    let serial = reader.body(der::INTEGER, "serial number")?;
    let algorithm = reader.body(der::SEQUENCE, "signature algorithm")?;
    let issuer = reader.element(der::SEQUENCE, "issuer")?;
    let validity = reader.element(der::SEQUENCE, "validity")?;
    let subject = reader.element(der::SEQUENCE, "subject")?;
    let key = reader.element(der::SEQUENCE, "public key")?;

    // Two obsolete unique identifiers may precede the extensions.
    reader.optional(0x81, "issuer's unique identifier")?;
    reader.optional(0x82, "subject's unique identifier")?;
    let extensions = reader.optional(der::context(3), "extensions")?;
    if !reader.is_empty() {
        return Err(Malformed { field: "certificate's content" });
    }
    Ok(Fields { version, serial, algorithm, issuer, validity, subject, key, extensions })
}

/// An extension of a certificate or of a list of revoked ones.
pub(crate) struct Extension<'a> {
    pub oid: &'a [u8],
    pub is_critical: bool,
    pub value: &'a [u8],
}

/// The extensions in a sequence.
pub(crate) fn extensions(list: &[u8]) -> Result<Vec<Extension<'_>>, Malformed> {
    const FIELD: &str = "extension";
    let read = |body| {
        let mut parts = Reader::new(body);
        let oid = parts.body(der::OID, FIELD)?;
        let is_critical = parts.optional(der::BOOLEAN, FIELD)?.is_some_and(|flag| flag != [0]);
        Ok(Extension { oid, is_critical, value: parts.body(der::OCTETS, FIELD)? })
    };
    let elements = Reader::new(list).inside(der::SEQUENCE, "extensions")?.all(FIELD)?;
    elements.iter().map(|element| read(element.body)).collect()
}

fn read_extensions(list: &[u8], info: &mut Info) -> Result<(), Malformed> {
    const SUBJECT_ALTERNATIVE_NAME: &[u8] = &[85, 29, 17];
    const BASIC_CONSTRAINTS: &[u8] = &[85, 29, 19];

    for Extension { oid, value, .. } in extensions(list)? {
        let mut value = Reader::new(value);
        match oid {
            SUBJECT_ALTERNATIVE_NAME => {
                let mut names = value.inside(der::SEQUENCE, "alternative names")?;
                while !names.is_empty() {
                    read_alternative_name(names.any("alternative name")?, info);
                }
            }
            BASIC_CONSTRAINTS => {
                let mut constraints = value.inside(der::SEQUENCE, "basic constraints")?;
                let authority = constraints.optional(der::BOOLEAN, "basic constraints")?;
                info.is_authority = authority.is_some_and(|value| value != [0]);
            }
            _ => {}
        }
    }
    Ok(())
}

/// A name with an invalid encoding for its type is left out.
fn read_alternative_name(name: der::Element<'_>, info: &mut Info) {
    let texts = match name.tag {
        0x81 => &mut info.emails,
        0x82 => &mut info.dns_names,
        0x86 => &mut info.uris,
        0x87 => {
            let v4 = <[u8; 4]>::try_from(name.body).map(IpAddr::from);
            let v6 = <[u8; 16]>::try_from(name.body).map(IpAddr::from);
            info.addresses.extend(v4.or(v6));
            return;
        }
        _ => return,
    };
    if name.body.is_ascii() {
        texts.push(String::from_utf8_lossy(name.body).into_owned());
    }
}

/// Seconds since 1970 of a UTCTime (two digits of the year) or GeneralizedTime (four).
pub fn date(element: der::Element<'_>, field: &'static str) -> Result<i64, Malformed> {
    let malformed = Malformed { field };
    let (year_digits, body) = match element.tag {
        0x17 => (2, element.body),
        0x18 => (4, element.body),
        _ => return Err(malformed),
    };
    let digits = body.strip_suffix(b"Z").ok_or(malformed)?;
    if digits.len() != year_digits + 10 || !digits.iter().all(u8::is_ascii_digit) {
        return Err(malformed);
    }

    let number =
        |digits: &[u8]| digits.iter().fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'));
    let (year, rest) = digits.split_at(year_digits);
    let year = match (year_digits, number(year)) {
        (2, year @ 0..=49) => year + 2000,
        (2, year) => year + 1900,
        (_, year) => year,
    };
    let [month, day, hour, minute, second] =
        [0, 2, 4, 6, 8].map(|offset| number(&rest[offset..offset + 2]));
    if !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return Err(malformed);
    }
    if hour > 23 || minute > 59 || second > 59 {
        return Err(malformed);
    }
    Ok(days_since_1970(year, month, day) * 86_400 + hour * 3600 + minute * 60 + second)
}

/// The day of a time in seconds since 1970, in UTC: `2026-11-02`.
pub fn day(unix_s: i64) -> String {
    let (year, month, day) = year_month_day(unix_s.div_euclid(86_400));
    // Only dates that a certificate can hold are printed as such.
    if !(0..=9999).contains(&year) {
        return format!("{unix_s} s");
    }
    format!("{year:04}-{month:02}-{day:02}")
}

/// True when a DNS name or IP address of the certificate is `host`, a name or an address as text.
/// The common name does not count. A first label `*` matches one whole label.
pub fn named(info: &Info, host: &str) -> bool {
    if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return info.addresses.contains(&address);
    }

    let host = host.strip_suffix('.').unwrap_or(host);
    let host_parts = host.split_once('.');
    info.dns_names.iter().any(|name| match (name.strip_prefix("*."), host_parts) {
        (Some(domain), Some((label, rest))) => {
            !label.is_empty() && domain.eq_ignore_ascii_case(rest)
        }
        (Some(_), None) => false,
        (None, _) => !name.is_empty() && name.eq_ignore_ascii_case(host),
    })
}

/// The hosts that a certificate names, as text. Without alternative names the common name counts:
/// many stores for Java have none.
pub fn hosts_named(info: &Info) -> Vec<String> {
    let addresses = info.addresses.iter().map(ToString::to_string);
    let names: Vec<String> = info.dns_names.iter().cloned().chain(addresses).collect();
    if !names.is_empty() {
        return names;
    }

    // A separator or `=` within a value is escaped by a backslash, so no value can look like a
    // part.
    let mut parts = info.subject.split([',', '+']);
    match parts.find_map(|part| part.strip_prefix("CN=")) {
        Some(common_name) => vec![common_name.to_owned()],
        None => Vec::new(),
    }
}

/// Text of a certificate for a log line: control characters are escaped, and long text is cut.
pub fn printable(text: &str) -> String {
    let mut out = String::new();
    for (count, c) in text.chars().enumerate() {
        if count == PRINTABLE_CHARS_MAX {
            out.push('…');
            break;
        }
        // Direction marks and line separators would change how the rest of a line is shown.
        match c {
            _ if c.is_control() => out.extend(c.escape_default()),
            '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' => {
                out.extend(c.escape_default())
            }
            _ => out.push(c),
        }
    }
    out
}

/// Bytes in lower-case hex.
fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests;
