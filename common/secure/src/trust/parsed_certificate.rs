//! Parses the certificate fields and extensions that chain validation depends on.

use super::TlsPeerRole;
use super::names::{GeneralName, NameConstraints, NormalizedName};
use super::signature::SignedData;
use crate::certificate::der::{self, DerReader};
use crate::certificate::{self, CertificateInfo, MalformedField, RawExtension};

// Flags in the first byte of the key usage and Netscape certificate type extensions.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;
const SSL_CLIENT: u8 = 0x80;
const SSL_SERVER: u8 = 0x40;

// The object identifiers of extensions.
const SUBJECT_KEY_ID: &[u8] = &[85, 29, 14];
const KEY_USAGE: &[u8] = &[85, 29, 15];
const SUBJECT_ALT_NAME: &[u8] = &[85, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[85, 29, 19];
const NAME_CONSTRAINTS: &[u8] = &[85, 29, 30];
const CERTIFICATE_POLICIES: &[u8] = &[85, 29, 32];
const POLICY_MAPPINGS: &[u8] = &[85, 29, 33];
pub const AUTHORITY_KEY_ID: &[u8] = &[85, 29, 35];
const POLICY_CONSTRAINTS: &[u8] = &[85, 29, 36];
const EXTENDED_KEY_USAGE: &[u8] = &[85, 29, 37];
const INHIBIT_ANY_POLICY: &[u8] = &[85, 29, 54];
const NETSCAPE_TYPE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1];

// The object identifiers of extended key usages and policies.
const ANY_PURPOSE: &[u8] = &[85, 29, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
pub const ANY_POLICY: &[u8] = &[85, 29, 32, 0];

/// The authority key identifier, which distinguishes issuer certificates that share a subject.
#[derive(Debug, Default)]
pub struct AuthorityId {
    pub key: Option<Vec<u8>>,
    serial: Option<Vec<u8>>,
}

impl AuthorityId {
    pub fn read(mut value: DerReader<'_>) -> Result<AuthorityId, MalformedField> {
        const FIELD: &str = "authority key identifier";
        let mut parts = value.nested(der::SEQUENCE, FIELD)?;
        let key = parts.optional(0x80, FIELD)?.map(<[u8]>::to_vec);
        parts.optional(der::context(1), FIELD)?;
        Ok(AuthorityId { key, serial: parts.optional(0x82, FIELD)?.map(<[u8]>::to_vec) })
    }
}

/// A certificate that has been parsed for chain validation.
#[derive(Debug)]
pub struct ParsedCertificate {
    pub info: CertificateInfo,
    pub signed: SignedData,
    pub serial: Vec<u8>,
    pub subject: NormalizedName,
    pub issuer: NormalizedName,
    pub extensions: CertificateExtensions,
}

/// The decoded values of a certificate's extensions.
#[derive(Debug, Default)]
pub struct CertificateExtensions {
    key_id: Option<Vec<u8>>,
    pub authority: AuthorityId,
    usage: Option<u8>,
    purposes: Option<Vec<Vec<u8>>>,
    netscape_type: Option<u8>,
    /// The maximum number of intermediate CAs below this CA.
    pub path_length: Option<u64>,
    pub alt_names: Vec<GeneralName>,
    pub constraints: Option<NameConstraints>,
    pub policies: Vec<Vec<u8>>,
    pub maps_policies: bool,
    pub requires_policy: bool,
    /// The object identifier of an unsupported critical extension, if there is one.
    pub unsupported_critical: Option<String>,
}

impl ParsedCertificate {
    pub fn read(bytes: &[u8]) -> Result<ParsedCertificate, MalformedField> {
        let info = certificate::read(bytes)?;
        let fields = certificate::fields(bytes)?;
        let signed = SignedData::read(bytes, "certificate")?;
        let subject = NormalizedName::read(&info.subject_der)?;
        let issuer = NormalizedName::read(&info.issuer_der)?;
        let raw_extensions = match fields.extensions {
            Some(list) => certificate::extensions(list)?,
            None => Vec::new(),
        };

        if signed.algorithm != fields.algorithm {
            return Err(MalformedField { field: "signature algorithm" });
        }
        let mut oids: Vec<&[u8]> = raw_extensions.iter().map(|extension| extension.oid).collect();
        oids.sort_unstable();
        if oids.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(MalformedField { field: "list of extensions" });
        }
        if info.version < 3 && !raw_extensions.is_empty() {
            return Err(MalformedField { field: "version" });
        }
        if issuer.is_empty() {
            return Err(MalformedField { field: "issuer" });
        }
        let has_critical_names = raw_extensions
            .iter()
            .any(|extension| extension.oid == SUBJECT_ALT_NAME && extension.is_critical);
        if subject.is_empty() && !has_critical_names {
            return Err(MalformedField { field: "subject" });
        }

        let mut extensions = CertificateExtensions::default();
        for extension in &raw_extensions {
            extensions.record(extension)?;
        }
        Ok(ParsedCertificate {
            info,
            signed,
            serial: fields.serial.to_vec(),
            subject,
            issuer,
            extensions,
        })
    }

    pub fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Returns whether this certificate may sign others. Certificates before version 3 cannot
    /// declare that, so they qualify only if they are trusted roots.
    pub fn is_authority(&self, is_trusted: bool) -> bool {
        match self.info.version {
            3 => self.info.is_ca && allows(self.extensions.usage, KEY_CERT_SIGN),
            _ => is_trusted && self.is_self_issued(),
        }
    }

    /// Returns whether this certificate matches an authority key identifier.
    pub fn matches_authority_id(&self, AuthorityId { key, serial }: &AuthorityId) -> bool {
        if let (Some(expected), Some(actual)) = (key, &self.extensions.key_id)
            && expected != actual
        {
            return false;
        }
        self.info.version < 3 || serial.as_ref().is_none_or(|serial| *serial == self.serial)
    }

    /// Returns whether the usage extensions allow this certificate to be used in the given role.
    pub fn allows_role(&self, role: TlsPeerRole) -> bool {
        let (purpose, netscape) = match role {
            TlsPeerRole::Client => (CLIENT_AUTH, SSL_CLIENT),
            TlsPeerRole::Server => (SERVER_AUTH, SSL_SERVER),
        };
        let has_purpose = |purposes: &Vec<Vec<u8>>| {
            purposes.iter().any(|oid| oid == purpose || oid == ANY_PURPOSE)
        };
        allows(self.extensions.usage, DIGITAL_SIGNATURE)
            && allows(self.extensions.netscape_type, netscape)
            && self.extensions.purposes.as_ref().is_none_or(has_purpose)
    }
}

/// Returns whether a usage flag is set. A missing extension allows every usage.
fn allows(bits: Option<u8>, wanted: u8) -> bool {
    bits.is_none_or(|bits| bits & wanted != 0)
}

impl CertificateExtensions {
    fn record(&mut self, extension: &RawExtension<'_>) -> Result<(), MalformedField> {
        const FIELD: &str = "extension";
        let mut value = DerReader::new(extension.value);
        let mut is_understood = true;
        let list = || {
            DerReader::new(extension.value).nested(der::SEQUENCE, FIELD)?.remaining_elements(FIELD)
        };
        let mut first_bits = || Ok(value.body(der::BIT_STRING, FIELD)?.get(1).copied().or(Some(0)));

        match extension.oid {
            SUBJECT_KEY_ID => {
                self.key_id = Some(value.body(der::OCTET_STRING, FIELD)?.into());
                is_understood = false;
            }
            KEY_USAGE => self.usage = first_bits()?,
            SUBJECT_ALT_NAME => {
                self.alt_names = list()?.into_iter().map(GeneralName::from_element).collect()
            }
            BASIC_CONSTRAINTS => {
                let length = list()?.into_iter().find(|element| element.tag == der::INTEGER);
                self.path_length = length
                    .map(|element| DerReader::new(element.encoded).integer(FIELD))
                    .transpose()?;
            }
            NAME_CONSTRAINTS => self.constraints = Some(NameConstraints::read(value)?),
            CERTIFICATE_POLICIES => match read_policies(value) {
                Ok(policies) => (self.policies, is_understood) = policies,
                Err(error) if extension.is_critical => return Err(error),
                // As in Java, the certificate then has no policies, which grants it nothing.
                Err(_) => {}
            },
            POLICY_MAPPINGS => {
                self.maps_policies = true;
                if extension.value.windows(ANY_POLICY.len()).any(|window| window == ANY_POLICY) {
                    return Err(MalformedField { field: "policy mappings extension" });
                }
            }
            AUTHORITY_KEY_ID => {
                self.authority = AuthorityId::read(value)?;
                is_understood = false;
            }
            POLICY_CONSTRAINTS => {
                self.requires_policy = list()?.iter().any(|element| element.tag == 0x80);
            }
            EXTENDED_KEY_USAGE => {
                self.purposes = Some(list()?.iter().map(|oid| oid.body.into()).collect());
            }
            // This needs no handling, because we never let anyPolicy satisfy a required policy.
            INHIBIT_ANY_POLICY => {}
            NETSCAPE_TYPE => {
                self.netscape_type = first_bits()?;
                is_understood = false;
            }
            _ => is_understood = false,
        }

        if extension.is_critical && !is_understood {
            self.unsupported_critical = Some(der::format_oid(extension.oid)?);
        }
        Ok(())
    }
}

/// Returns the identifiers of the certificate policies, and whether all of them are understood.
fn read_policies(mut value: DerReader<'_>) -> Result<(Vec<Vec<u8>>, bool), MalformedField> {
    const FIELD: &str = "list of policies";
    let mut policies = Vec::new();
    let mut is_understood = true;
    for policy in value.nested(der::SEQUENCE, FIELD)?.remaining_elements(FIELD)? {
        let mut parts = DerReader::new(policy.body);
        let oid = parts.body(der::OID, FIELD)?;
        policies.push(oid.into());
        // Policy qualifiers are notices for humans, which we do not process.
        is_understood &= parts.is_empty() || oid == ANY_POLICY;
    }
    Ok((policies, is_understood))
}
