//! A certificate with the extensions that decide what it may be used for.

use super::Role;
use super::names::{Constraints, General, Name};
use super::signature::Signed;
use crate::certificate::der::{self, Reader};
use crate::certificate::{self, Extension, Info, Malformed};

/// Bits of the first byte of the key usage, and of Netscape's type.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;
const SSL_CLIENT: u8 = 0x80;
const SSL_SERVER: u8 = 0x40;
const NETSCAPE_TYPE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1];
const ANY_PURPOSE: &[u8] = &[85, 29, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
pub const ANY_POLICY: &[u8] = &[85, 29, 32, 0];

/// How a certificate or a list names the certificate of its issuer, beside the subject.
#[derive(Debug, Default)]
pub struct AuthorityId {
    pub key: Option<Vec<u8>>,
    serial: Option<Vec<u8>>,
}

impl AuthorityId {
    pub fn read(mut value: Reader<'_>) -> Result<AuthorityId, Malformed> {
        const FIELD: &str = "authority key identifier";
        let mut parts = value.inside(der::SEQUENCE, FIELD)?;
        let key = parts.optional(0x80, FIELD)?.map(<[u8]>::to_vec);
        parts.optional(der::context(1), FIELD)?;
        Ok(AuthorityId { key, serial: parts.optional(0x82, FIELD)?.map(<[u8]>::to_vec) })
    }
}

/// A certificate.
#[derive(Debug)]
pub struct Parsed {
    pub info: Info,
    pub signed: Signed,
    pub serial: Vec<u8>,
    pub subject: Name,
    pub issuer: Name,
    pub more: Extensions,
}

/// What its extensions state.
#[derive(Debug, Default)]
pub struct Extensions {
    key_id: Option<Vec<u8>>,
    pub authority: AuthorityId,
    usage: Option<u8>,
    purposes: Option<Vec<Vec<u8>>>,
    netscape_type: Option<u8>,
    /// How many CAs may follow this one.
    pub path_length: Option<u64>,
    pub alternatives: Vec<General>,
    pub constraints: Option<Constraints>,
    pub policies: Vec<Vec<u8>>,
    pub maps_policies: bool,
    pub requires_policy: bool,
    /// The object identifier of one that must not be passed over, and is not understood.
    pub unknown: Option<String>,
}

impl Parsed {
    pub fn read(bytes: &[u8]) -> Result<Parsed, Malformed> {
        let (info, fields) = (certificate::read(bytes)?, certificate::fields(bytes)?);
        let signed = Signed::read(bytes, "certificate")?;
        let (subject, issuer) = (Name::read(&info.subject_der)?, Name::read(&info.issuer_der)?);
        let all = fields.extensions.map_or(Ok(Vec::new()), certificate::extensions)?;
        let mut kinds: Vec<&[u8]> = all.iter().map(|it| it.oid).collect();
        kinds.sort_unstable();
        let has_critical_names = all.iter().any(|it| it.oid == [85, 29, 17] && it.is_critical);
        let damaged = match () {
            () if signed.algorithm != fields.algorithm => Some("signature algorithm"),
            () if kinds.windows(2).any(|pair| pair[0] == pair[1]) => Some("list of extensions"),
            () if info.version < 3 && !all.is_empty() => Some("version"),
            () if issuer.is_empty() => Some("issuer"),
            () if subject.is_empty() && !has_critical_names => Some("subject"),
            () => None,
        };
        damaged.map_or(Ok(()), |field| Err(Malformed { field }))?;
        let mut more = Extensions::default();
        all.iter().try_for_each(|extension| more.take(extension))?;
        Ok(Parsed { info, signed, serial: fields.serial.to_vec(), subject, issuer, more })
    }

    pub fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Whether it may sign certificates. Version 1 cannot state that, and counts for a root in the trust
    /// store.
    pub fn is_authority(&self, is_trusted: bool) -> bool {
        match self.info.version {
            3 => self.info.is_authority && has(self.more.usage, KEY_CERT_SIGN),
            _ => is_trusted && self.is_self_issued(),
        }
    }

    /// Whether it is the certificate that another one names as its issuer's.
    pub fn is_named_by(&self, AuthorityId { key, serial }: &AuthorityId) -> bool {
        key.as_ref().zip(self.more.key_id.as_ref()).is_none_or(|(named, own)| named == own)
            && (self.info.version < 3 || serial.as_ref().is_none_or(|it| *it == self.serial))
    }

    pub fn may_be(&self, role: Role) -> bool {
        let (purpose, netscape) = match role {
            Role::Client => (CLIENT_AUTH, SSL_CLIENT),
            Role::Server => (SERVER_AUTH, SSL_SERVER),
        };
        let fits = |all: &Vec<Vec<u8>>| all.iter().any(|it| it == purpose || it == ANY_PURPOSE);
        has(self.more.usage, DIGITAL_SIGNATURE)
            && has(self.more.netscape_type, netscape)
            && self.more.purposes.as_ref().is_none_or(fits)
    }
}

/// Without the extension everything is allowed.
fn has(bits: Option<u8>, wanted: u8) -> bool {
    bits.is_none_or(|bits| bits & wanted != 0)
}

impl Extensions {
    fn take(&mut self, extension: &Extension<'_>) -> Result<(), Malformed> {
        const FIELD: &str = "extension";
        let (mut value, mut is_understood) = (Reader::new(extension.value), true);
        let list = || Reader::new(extension.value).inside(der::SEQUENCE, FIELD)?.all(FIELD);
        let mut first_bits = || Ok(value.body(der::BITS, FIELD)?.get(1).copied().or(Some(0)));
        match extension.oid {
            [85, 29, 14] => {
                (self.key_id, is_understood) =
                    (Some(value.body(der::OCTETS, FIELD)?.into()), false);
            }
            [85, 29, 15] => self.usage = first_bits()?,
            [85, 29, 17] => self.alternatives = list()?.into_iter().map(General::of).collect(),
            [85, 29, 19] => {
                let length = list()?.into_iter().find(|it| it.tag == der::INTEGER);
                self.path_length =
                    length.map(|it| Reader::new(it.whole).number(FIELD)).transpose()?;
            }
            [85, 29, 30] => self.constraints = Some(Constraints::read(value)?),
            [85, 29, 32] => match read_policies(value) {
                Ok(policies) => (self.policies, is_understood) = policies,
                Err(damage) if extension.is_critical => return Err(damage),
                // As in Java, the certificate then has no policies, which grants it nothing.
                Err(_) => {}
            },
            [85, 29, 33] => {
                self.maps_policies = true;
                if extension.value.windows(ANY_POLICY.len()).any(|it| it == ANY_POLICY) {
                    return Err(Malformed { field: "mapping of policies" });
                }
            }
            [85, 29, 35] => (self.authority, is_understood) = (AuthorityId::read(value)?, false),
            [85, 29, 36] => self.requires_policy = list()?.iter().any(|it| it.tag == 0x80),
            [85, 29, 37] => self.purposes = Some(list()?.iter().map(|it| it.body.into()).collect()),
            // inhibitAnyPolicy: where a policy is required, anyPolicy never counts here.
            [85, 29, 54] => {}
            NETSCAPE_TYPE => (self.netscape_type, is_understood) = (first_bits()?, false),
            _ => is_understood = false,
        }
        if extension.is_critical && !is_understood {
            self.unknown = Some(der::dotted(extension.oid)?);
        }
        Ok(())
    }
}

/// Returns the identifiers of the certificate policies, and whether all of them are understood.
fn read_policies(mut value: Reader<'_>) -> Result<(Vec<Vec<u8>>, bool), Malformed> {
    const FIELD: &str = "list of policies";
    let mut policies = Vec::new();
    let mut is_understood = true;
    for policy in value.inside(der::SEQUENCE, FIELD)?.all(FIELD)? {
        let mut parts = Reader::new(policy.body);
        let oid = parts.body(der::OID, FIELD)?;
        policies.push(oid.into());
        // Qualifiers are notices, which nobody reads here.
        is_understood &= parts.is_empty() || oid == ANY_POLICY;
    }
    Ok((policies, is_understood))
}
