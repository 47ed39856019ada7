//! Parses X.509 certificates to extract their subject, names, validity period and public key.
//!
//! Trust decisions are made in the `trust` module. Certificates come from files and remote peers,
//! so they are untrusted input. A malformed certificate produces an error that names the invalid
//! field.

pub mod der;
pub mod oid;
mod name;
mod unsupported;
mod crl;

use std::net::IpAddr;

use base16ct::lower::encode_string as hex;

use crate::calendar::{days_since_1970, year_month_day};
pub(crate) use crl::CRL_FIELD;
pub use crl::{CrlEntry, CrlFields};
use der::DerReader;
pub(crate) use name::has_keyword;
pub use name::print as name;
pub use unsupported::UnsupportedAlgorithm;

/// The length at which text from a certificate is truncated for logging.
const PRINTABLE_CHARS_MAX: usize = 200;

/// An encoding error in a field of a certificate or key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the {field} is damaged; reissue the certificate or export it again")]
pub struct MalformedField {
    pub field: &'static str,
}

/// The decoded contents of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The subject, formatted as an `x509` ACL ID. Empty if the certificate has no subject.
    pub subject: String,
    /// The issuer, in the same format as the subject.
    pub issuer: String,
    /// The serial number in lowercase hexadecimal.
    pub serial: String,
    /// The start of the validity period (inclusive), in seconds since the Unix epoch.
    pub not_before: i64,
    /// The end of the validity period (inclusive), in seconds since the Unix epoch.
    pub not_after: i64,
    /// The DNS names among the subject alternative names, exactly as they were encoded.
    pub dns_names: Vec<String>,
    /// The IP addresses among the subject alternative names.
    pub addresses: Vec<IpAddr>,
    /// The email addresses among the subject alternative names.
    pub emails: Vec<String>,
    /// The URIs among the subject alternative names.
    pub uris: Vec<String>,
    /// The X.509 version, from 1 to 3.
    pub version: u8,
    /// The DER-encoded SubjectPublicKeyInfo.
    pub key: Vec<u8>,
    /// Whether the basic constraints mark this as a CA certificate.
    pub is_ca: bool,
    pub subject_der: Vec<u8>,
    pub issuer_der: Vec<u8>,
    /// The unsupported algorithm, if any, that prevents a server or client from using this
    /// certificate.
    pub problem: Option<UnsupportedAlgorithm>,
}

/// Returns a certificate's subject as an `x509` ACL ID, formatted exactly as in Java.
pub fn subject(der: &[u8]) -> Result<String, MalformedField> {
    name(fields(der)?.subject.encoded)
}

/// Parses a DER-encoded certificate.
pub fn read(der: &[u8]) -> Result<CertificateInfo, MalformedField> {
    let fields = fields(der)?;
    let mut dates = DerReader::new(fields.validity.body);
    let mut info = CertificateInfo {
        subject: name(fields.subject.encoded)?,
        issuer: name(fields.issuer.encoded)?,
        serial: hex(fields.serial),
        not_before: parse_time(dates.next_element("notBefore date")?, "notBefore date")?,
        not_after: parse_time(dates.next_element("notAfter date")?, "notAfter date")?,
        dns_names: Vec::new(),
        addresses: Vec::new(),
        emails: Vec::new(),
        uris: Vec::new(),
        version: fields.version,
        key: fields.key.encoded.to_vec(),
        is_ca: false,
        subject_der: fields.subject.encoded.to_vec(),
        issuer_der: fields.issuer.encoded.to_vec(),
        problem: unsupported::find(fields.key.body, fields.algorithm)?,
    };
    if let Some(extensions) = fields.extensions {
        read_extensions(extensions, &mut info)?;
    }
    Ok(info)
}

/// The undecoded fields of a certificate, in the order in which they are encoded.
pub(crate) struct CertificateFields<'a> {
    version: u8,
    pub serial: &'a [u8],
    /// The body of the signature's AlgorithmIdentifier.
    pub algorithm: &'a [u8],
    issuer: der::DerElement<'a>,
    validity: der::DerElement<'a>,
    subject: der::DerElement<'a>,
    key: der::DerElement<'a>,
    pub extensions: Option<&'a [u8]>,
}

pub(crate) fn fields(der: &[u8]) -> Result<CertificateFields<'_>, MalformedField> {
    let mut certificate = DerReader::new(der).nested(der::SEQUENCE, "certificate")?;
    let mut reader = certificate.nested(der::SEQUENCE, "certificate's content")?;
    let version = match reader.optional(der::context(0), "version")? {
        None => 1,
        Some(version) => match DerReader::new(version).integer("version")? {
            version @ 0..=2 => version as u8 + 1,
            _ => return Err(MalformedField { field: "version" }),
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
        return Err(MalformedField { field: "certificate's content" });
    }
    Ok(CertificateFields { version, serial, algorithm, issuer, validity, subject, key, extensions })
}

/// An undecoded extension of a certificate or revocation list.
pub(crate) struct RawExtension<'a> {
    pub oid: &'a [u8],
    pub is_critical: bool,
    pub value: &'a [u8],
}

/// Splits a DER sequence into its extensions.
pub(crate) fn extensions(list: &[u8]) -> Result<Vec<RawExtension<'_>>, MalformedField> {
    const FIELD: &str = "extension";
    let read = |body| {
        let mut parts = DerReader::new(body);
        let oid = parts.body(der::OID, FIELD)?;
        let is_critical = parts.optional(der::BOOLEAN, FIELD)?.is_some_and(|flag| flag != [0]);
        Ok(RawExtension { oid, is_critical, value: parts.body(der::OCTET_STRING, FIELD)? })
    };
    let elements =
        DerReader::new(list).nested(der::SEQUENCE, "extensions")?.remaining_elements(FIELD)?;
    elements.iter().map(|element| read(element.body)).collect()
}

fn read_extensions(list: &[u8], info: &mut CertificateInfo) -> Result<(), MalformedField> {
    const SUBJECT_ALTERNATIVE_NAME: &[u8] = &[85, 29, 17];
    const BASIC_CONSTRAINTS: &[u8] = &[85, 29, 19];

    for RawExtension { oid, value, .. } in extensions(list)? {
        let mut value = DerReader::new(value);
        match oid {
            SUBJECT_ALTERNATIVE_NAME => {
                let mut names = value.nested(der::SEQUENCE, "alternative names")?;
                while !names.is_empty() {
                    read_alternative_name(names.next_element("alternative name")?, info);
                }
            }
            BASIC_CONSTRAINTS => {
                let mut constraints = value.nested(der::SEQUENCE, "basic constraints")?;
                let authority = constraints.optional(der::BOOLEAN, "basic constraints")?;
                info.is_ca = authority.is_some_and(|value| value != [0]);
            }
            _ => {}
        }
    }
    Ok(())
}

/// Adds a subject alternative name to `info`, unless its encoding is invalid for its type.
fn read_alternative_name(name: der::DerElement<'_>, info: &mut CertificateInfo) {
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

/// Converts a UTCTime (two-digit year) or GeneralizedTime (four-digit year) to seconds since the
/// Unix epoch.
pub fn parse_time(
    element: der::DerElement<'_>,
    field: &'static str,
) -> Result<i64, MalformedField> {
    let malformed = MalformedField { field };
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

/// Formats a Unix timestamp as a UTC date, such as `2026-11-02`.
pub fn format_date(unix_s: i64) -> String {
    let (year, month, day) = year_month_day(unix_s.div_euclid(86_400));
    // Certificates cannot represent other years, so fall back to the raw timestamp.
    if !(0..=9999).contains(&year) {
        return format!("{unix_s} s");
    }
    format!("{year:04}-{month:02}-{day:02}")
}

/// Returns whether a subject alternative name matches `host`, which is a host name or IP address.
///
/// The common name is ignored. A leading `*` wildcard matches exactly one label.
pub fn matches_host(info: &CertificateInfo, host: &str) -> bool {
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

/// Returns the host names and IP addresses that a certificate was issued for.
///
/// Falls back to the common name if there are no such alternative names, as is often the case in
/// Java key stores.
pub fn host_names(info: &CertificateInfo) -> Vec<String> {
    let addresses = info.addresses.iter().map(ToString::to_string);
    let names: Vec<String> = info.dns_names.iter().cloned().chain(addresses).collect();
    if !names.is_empty() {
        return names;
    }

    // Any `=` inside a value is escaped, so a value cannot be mistaken for a `CN=` attribute.
    let mut parts = info.subject.split([',', '+']);
    match parts.find_map(|part| part.strip_prefix("CN=")) {
        Some(common_name) => vec![common_name.to_owned()],
        None => Vec::new(),
    }
}

/// Makes text from a certificate safe to log by escaping control characters and truncating it.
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

#[cfg(test)]
mod tests;
