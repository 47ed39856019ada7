//! Generates certificate files for tests, because checked-in certificates would eventually expire.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, RevokedCertParams, SanType, SerialNumber,
};
use zk_secure::{certificate, store};

const DAY: Duration = Duration::from_secs(86_400);

/// The requested contents of a certificate.
#[derive(Clone, Debug, Default)]
pub struct CertificateSpec {
    /// The common name. The organization is always `Example`.
    pub name: String,
    /// The subject alternative names, which can be host names, IP addresses or URIs.
    pub hosts: Vec<String>,
    /// Whether the certificate is valid for server and for client authentication, respectively. If
    /// both are false, its usage is unrestricted.
    pub usage: (bool, bool),
    /// Whether to issue a certificate that has already expired.
    pub expired: bool,
    /// The remaining validity in days, to which half a day is added. The default is 100 days.
    pub days: Option<u32>,
    /// How many days ago the validity began. The default is 2 days.
    pub age_days: Option<u32>,
}

/// A certificate authority that writes the certificates it issues to a directory.
pub struct TestAuthority {
    dir: PathBuf,
    name: String,
    issuer: Issuer<'static, KeyPair>,
}

impl TestAuthority {
    /// Creates a CA and writes its certificate to `NAME.pem` in `dir`.
    pub fn new(dir: &Path, name: &str) -> TestAuthority {
        TestAuthority::create(dir, name, params(name), None)
    }

    /// Creates an intermediate CA with the name and the validity period in `spec`.
    pub fn intermediate(&self, spec: &CertificateSpec) -> TestAuthority {
        TestAuthority::create(&self.dir, &spec.name, dated_params(spec), Some(&self.issuer))
    }

    fn create(
        dir: &Path,
        name: &str,
        mut params: CertificateParams,
        parent: Option<&Issuer<'_, KeyPair>>,
    ) -> TestAuthority {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = key();
        let certificate = match parent {
            Some(parent) => params.signed_by(&key, parent),
            None => params.self_signed(&key),
        };
        let certificate = certificate.expect("cannot sign the CA certificate");
        let authority = TestAuthority {
            dir: dir.to_owned(),
            name: name.to_owned(),
            issuer: Issuer::new(params, key),
        };
        std::fs::write(authority.path(), certificate.pem())
            .expect("cannot write to the test directory");
        authority
    }

    /// Returns the path of the CA certificate.
    pub fn path(&self) -> PathBuf {
        self.dir.join(format!("{}.pem", self.name))
    }

    /// Issues a server certificate for `localhost` and the loopback addresses.
    pub fn issue_server(&self, name: &str) -> PathBuf {
        let hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).to_vec();
        self.issue(CertificateSpec { name: name.to_owned(), hosts, ..CertificateSpec::default() })
    }

    /// Issues a client certificate with the subject `CN=NAME,O=Example`.
    pub fn issue_client(&self, name: &str) -> PathBuf {
        self.issue(CertificateSpec {
            name: name.to_owned(),
            usage: (false, true),
            ..CertificateSpec::default()
        })
    }

    /// Issues a certificate, writes it and its private key to `NAME.pem`, and returns the path.
    pub fn issue(&self, spec: CertificateSpec) -> PathBuf {
        let mut params = dated_params(&spec);
        let subject_alt_name = |host: &String| match host.parse::<IpAddr>() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) if host.contains("://") => {
                SanType::URI(host.as_str().try_into().expect("the URI must be ASCII"))
            }
            Err(_) => {
                SanType::DnsName(host.as_str().try_into().expect("the host name must be ASCII"))
            }
        };
        params.subject_alt_names = spec.hosts.iter().map(subject_alt_name).collect();
        if spec.usage.0 {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        if spec.usage.1 {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        }

        let key = key();
        let certificate =
            params.signed_by(&key, &self.issuer).expect("cannot sign the certificate");
        let path = self.dir.join(format!("{}.pem", spec.name));
        let text = certificate.pem() + &key.serialize_pem();
        std::fs::write(&path, text).expect("cannot write to the test directory");
        path
    }

    /// Writes a CRL that revokes `certificate` to `revoked.pem`, and returns the path.
    pub fn revoke(&self, certificate: &Path) -> PathBuf {
        let bytes = std::fs::read(certificate).expect("cannot read the certificate file");
        let identity = store::load_identity(&bytes, "").expect("invalid key store").value;
        let serial = certificate::read(&identity.chain[0]).expect("invalid certificate").serial;
        let digits = (0..serial.len()).step_by(2).map(|offset| &serial[offset..offset + 2]);
        let serial: Vec<u8> = digits
            .map(|pair| u8::from_str_radix(pair, 16).expect("the serial number is not hexadecimal"))
            .collect();

        let crl = CertificateRevocationListParams {
            this_update: (SystemTime::now() - DAY).into(),
            next_update: (SystemTime::now() + DAY).into(),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: vec![RevokedCertParams {
                serial_number: SerialNumber::from(serial),
                revocation_time: (SystemTime::now() - DAY).into(),
                reason_code: None,
                invalidity_date: None,
            }],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let crl = crl.signed_by(&self.issuer).expect("cannot sign the CRL");

        let path = self.dir.join("revoked.pem");
        std::fs::write(&path, crl.pem().expect("cannot encode the CRL"))
            .expect("cannot write to the test directory");
        path
    }
}

fn dated_params(spec: &CertificateSpec) -> CertificateParams {
    let mut params = params(&spec.name);
    if let Some(days) = spec.days {
        params.not_after = (SystemTime::now() + days * DAY + DAY / 2).into();
    }
    if let Some(days) = spec.age_days {
        params.not_before = (SystemTime::now() - days * DAY).into();
    }
    if spec.expired {
        params.not_after = (SystemTime::now() - DAY).into();
    }
    params
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Example");
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = (SystemTime::now() - 2 * DAY).into();
    params.not_after = (SystemTime::now() + 100 * DAY).into();
    params
}

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .expect("the system's random number generator failed")
}
