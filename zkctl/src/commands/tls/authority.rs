//! Manages a certificate authority (CA) that is stored in a directory.
//!
//! The directory contains `ca.pem`, `ca.key`, and one file with the certificate and key of each
//! host or client.

use std::fs::{self, File, Metadata};
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use nix::fcntl::{Flock, FlockArg};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType,
};
use zk_config::own_id::own_addresses;
use zk_secure::certificate::{self, CertificateInfo};
use zk_secure::store;

use super::serials;
use crate::base::durable_file::{FileAccess, IfExists, create_dirs, write_file};
use crate::base::failure::{CommandFailure, Result, exit, fail_with};
use crate::base::host::invalid_file;
use crate::base::host::is_local_host;
use crate::base::quoting::sh_path;
use crate::output::printer::print_notice;

pub const DAY: Duration = Duration::from_secs(86_400);
const CA_DAYS: u32 = 3650;
/// Starts the common name of every CA that zkctl creates.
const CA_NAME_PREFIX: &str = "zk-agent CA";
/// The default lifetime of a certificate.
pub const DEFAULT_DAYS: u32 = 365;
/// The file mode of issued certificates. Unlike the CA's key, they are group-readable.
const ISSUED_MODE: u32 = 0o640;
pub const KEY_MODE: u32 = 0o600;
pub const PUBLIC_MODE: u32 = 0o644;

/// The subject of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSubject {
    /// The common name, which is also used as the file name.
    pub name: String,
    /// The host names and IP addresses to include as subject alternative names.
    pub hosts: Vec<String>,
    /// Whether the certificate is valid for server authentication as well as client authentication.
    pub is_server: bool,
}

impl CertificateSubject {
    /// Returns the subject of a client's certificate.
    pub fn client(name: String) -> CertificateSubject {
        CertificateSubject { name, hosts: Vec::new(), is_server: false }
    }
    /// Returns whether this is the certificate of a host with this name or address.
    pub fn covers(&self, host: &str) -> bool {
        self.hosts.iter().any(|name| name.eq_ignore_ascii_case(host))
    }

    /// Returns the addresses among a host's `own` that clients may use, if the host's name has
    /// resolved only to loopback. Debian maps a host's own name to 127.0.1.1, and some clients
    /// check the address that they connect to.
    fn missing_addresses(&self, own: &[IpAddr]) -> Vec<IpAddr> {
        let known: Vec<IpAddr> = self.hosts.iter().filter_map(|host| host.parse().ok()).collect();
        let is_name = self.name.parse::<IpAddr>().is_err();
        if !is_name || known.is_empty() || !known.iter().all(IpAddr::is_loopback) {
            return Vec::new();
        }
        let is_link_local = |address: &IpAddr| match address {
            IpAddr::V4(address) => address.is_link_local(),
            IpAddr::V6(address) => address.is_unicast_link_local(),
        };
        let routable =
            own.iter().filter(|address| !address.is_loopback() && !is_link_local(address));
        routable.copied().collect()
    }
}

/// An open CA that can issue certificates.
pub struct CertificateAuthority {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    info: CertificateInfo,
    /// Keeps concurrent commands from overwriting each other's serial numbers and revocations.
    _lock: Option<Flock<File>>,
}

impl CertificateAuthority {
    /// Creates a CA in `dir`. Fails if the directory already contains one.
    pub fn create(dir: &Path) -> Result<CertificateAuthority> {
        if dir.join("ca.pem").exists() || dir.join("ca.key").exists() {
            return fail_with(
                exit::EXISTS,
                format!(
                    "{} already contains a CA; use zkctl tls host to add hosts, or zkctl tls renew \
                     to renew certificates. To create a new CA, choose another --dir",
                    dir.display()
                ),
            );
        }

        create_dirs(dir, 0o750).map_err(|error| invalid_file(dir, error))?;
        let key = new_key()?;
        // The suffix distinguishes CAs that were created on the same day.
        let suffix = key.public_key_raw().iter().rev().take(4).map(|byte| format!("{byte:02x}"));
        let date = certificate::format_date(now_s());
        let name = format!("{CA_NAME_PREFIX} {date} {}", suffix.collect::<String>());
        let params = ca_params(&name);
        let signed = params.self_signed(&key).map_err(|error| invalid_file(dir, error))?;
        write(&dir.join("ca.key"), &key.serialize_pem(), KEY_MODE, false)?;
        write(&dir.join("ca.pem"), &signed.pem(), PUBLIC_MODE, false)?;
        CertificateAuthority::open(dir)
    }

    /// Opens the CA in `dir`, or creates one if the directory has none.
    pub fn open_or_create(dir: &Path) -> Result<CertificateAuthority> {
        if dir.join("ca.pem").exists() { Self::open(dir) } else { Self::create(dir) }
    }

    /// Opens and locks the CA in `dir`.
    pub fn open(dir: &Path) -> Result<CertificateAuthority> {
        let path = dir.join("ca.pem");
        let key = dir.join("ca.key");
        let info = read(&path)?;
        let text = fs::read_to_string(&key).map_err(|error| invalid_file(&key, error))?;
        let key_pair = KeyPair::from_pem(&text).map_err(|error| invalid_file(&key, error))?;
        if key_pair.subject_public_key_info() != info.key {
            let reason = "this key does not belong to the first certificate in ca.pem; restore \
                          both files from the same copy of the directory";
            return Err(invalid_file(&key, reason));
        }

        let name = info.subject.strip_prefix("CN=").unwrap_or_default().to_owned();
        let issuer = Issuer::new(ca_params(&name), key_pair);
        let authority =
            CertificateAuthority { dir: dir.to_owned(), issuer, info, _lock: lock(dir) };
        // Issue a trial certificate, because another tool may have encoded the CA's name
        // differently.
        let trial = authority.certificate(&CertificateSubject::client(name), 1)?;
        let trial = certificate::read(trial.0.der()).map_err(|error| invalid_file(&path, error))?;
        if !authority.has_issued(&trial) {
            let reason = "this CA was not created by zkctl tls init; use the tool that created it";
            return Err(invalid_file(&path, reason));
        }
        Ok(authority)
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the CA's own certificate.
    pub fn info(&self) -> &CertificateInfo {
        &self.info
    }

    pub fn issuer(&self) -> &Issuer<'static, KeyPair> {
        &self.issuer
    }

    /// Returns whether a certificate names this CA as its issuer.
    pub fn has_issued(&self, certificate: &CertificateInfo) -> bool {
        certificate.issuer_der == self.info.subject_der
    }

    /// Returns how many days a certificate lasts by default, if it replaces one that was valid for
    /// `previous_s` seconds. It does not outlast the CA.
    pub fn renewal_days(&self, previous_s: i64) -> u32 {
        let days = |seconds: i64| u32::try_from(seconds / DAY.as_secs() as i64).unwrap_or(0);
        // The previous certificate was backdated by a day.
        let wanted = days(previous_s).saturating_sub(1).max(DEFAULT_DAYS);
        wanted.min(days(self.info.not_after - now_s())).max(1)
    }

    /// Returns the path of the file with a host's or client's certificate and key.
    pub fn file_of(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.pem"))
    }

    /// Returns the path of the CA's certificate.
    pub fn path(&self) -> PathBuf {
        self.dir.join("ca.pem")
    }

    fn certificate(
        &self,
        subject: &CertificateSubject,
        days: u32,
    ) -> Result<(rcgen::Certificate, KeyPair)> {
        let mut params = params(&subject.name, days);
        for host in &subject.hosts {
            let invalid_name = |error| invalid_file(Path::new(host), error);
            params.subject_alt_names.push(match host.parse::<IpAddr>() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(host.as_str().try_into().map_err(invalid_name)?),
            });
        }
        if subject.name != "localhost" && is_local_host(&subject.name) {
            let missing = subject.missing_addresses(&own_addresses());
            params.subject_alt_names.extend(missing.into_iter().map(SanType::IpAddress));
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if subject.is_server {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }

        let key = new_key()?;
        let signed =
            params.signed_by(&key, &self.issuer).map_err(|error| invalid_file(&self.dir, error))?;
        Ok((signed, key))
    }

    /// Issues a certificate and writes it with its key. An existing file is overwritten only if
    /// `replace` is set.
    pub fn issue(&self, subject: &CertificateSubject, days: u32, replace: bool) -> Result<PathBuf> {
        let path = self.file_of(&subject.name);
        if path.exists() {
            if !replace {
                return Err(already_issued(&path, subject));
            }
            // An earlier release may have issued this certificate without recording it.
            self.record(subject, &read(&path)?)?;
        }

        let (signed, key) = self.certificate(subject, days)?;
        let info = certificate::read(signed.der()).map_err(|error| invalid_file(&path, error))?;
        // Record the certificate first, so that an interruption cannot leave it untracked.
        self.record(subject, &info)?;
        let text = signed.pem() + &key.serialize_pem();
        if replace {
            update(&path, &text, ISSUED_MODE)?;
        } else {
            write(&path, &text, ISSUED_MODE, false)?;
        }
        Ok(path)
    }

    fn record(&self, subject: &CertificateSubject, certificate: &CertificateInfo) -> Result<()> {
        serials::record(&self.dir, &subject.name, certificate)
            .map_err(|error| invalid_file(&serials::path(&self.dir), error))
    }
}

/// Returns whether a CA's subject shows that zkctl has created it.
pub fn is_zkctl_ca(subject: &str) -> bool {
    subject.strip_prefix("CN=").is_some_and(|name| name.starts_with(CA_NAME_PREFIX))
}

/// Waits for an exclusive lock on a directory. If locking fails, warns and returns `None`.
fn lock(dir: &Path) -> Option<Flock<File>> {
    let locked = File::open(dir).and_then(|file| {
        Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno.into())
    });
    if let Err(error) = &locked {
        let dir = dir.display();
        print_notice(&format!("cannot lock {dir} ({error}); run one tls command at a time"));
    }
    locked.ok()
}

fn already_issued(path: &Path, subject: &CertificateSubject) -> CommandFailure {
    let remedy = if subject.is_server {
        "add --replace to reissue the certificate for new addresses, or use zkctl tls renew to \
         keep its current addresses"
    } else {
        "use zkctl tls renew to replace it"
    };
    CommandFailure::new(exit::EXISTS, format!("{} already exists; {remedy}", path.display()))
}

/// Lists the certificates in `dir` that its CA has issued, with their expiry times.
pub fn issued(dir: &Path) -> Result<Vec<(CertificateSubject, i64)>> {
    let ca = read(&dir.join("ca.pem"))?;
    let mut issued = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| invalid_file(dir, error))? {
        let path = entry.map_err(|error| invalid_file(dir, error))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let Some(name) = name.strip_suffix(".pem").filter(|name| *name != "ca") else {
            continue;
        };
        let info = read(&path)?;
        if info.issuer_der != ca.subject_der {
            continue;
        }
        let name = name.to_owned();
        let hosts = alternative_names(&info);
        issued.push((
            CertificateSubject { name, is_server: !hosts.is_empty(), hosts },
            info.not_after,
        ));
    }
    issued.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    Ok(issued)
}

/// Returns whether a certificate from zkctl is for a host. A client's has no names or addresses.
pub fn is_for_host(certificate: &CertificateInfo) -> bool {
    !certificate.dns_names.is_empty() || !certificate.addresses.is_empty()
}

/// Returns the host names and IP addresses among a certificate's subject alternative names.
pub fn alternative_names(certificate: &CertificateInfo) -> Vec<String> {
    let addresses = certificate.addresses.iter().map(ToString::to_string);
    certificate.dns_names.iter().cloned().chain(addresses).collect()
}

/// Reads the first certificate in a file.
pub fn read(path: &Path) -> Result<CertificateInfo> {
    let bytes = fs::read(path).map_err(|error| invalid_file(path, error))?;
    let loaded = store::load_trusted(&bytes, "").map_err(|error| invalid_file(path, error))?;
    let Some(first) = loaded.value.first() else {
        return Err(invalid_file(path, "the file contains no certificate"));
    };
    certificate::read(first).map_err(|error| invalid_file(path, error))
}

fn params(name: &str, days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // Backdate the certificate, in case another host's clock is behind.
    let now = SystemTime::now();
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * days).into();
    params.use_authority_key_identifier_extension = true;
    params
}

fn ca_params(name: &str) -> CertificateParams {
    let mut params = params(name, CA_DAYS);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Generates a P-256 key, which is the key type that costs servers the least CPU time.
fn new_key() -> Result<KeyPair> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .map_err(|error| CommandFailure::failed(format!("tls: cannot generate a key: {error}")))
}

/// Writes a file atomically. Fails if it exists, unless `replace` is set.
pub fn write(path: &Path, text: &str, mode: u32, replace: bool) -> Result<()> {
    let if_exists = if replace { IfExists::Replace } else { IfExists::Fail };
    write_file(path, text.as_bytes(), FileAccess::Mode(mode), if_exists)
        .map_err(|error| invalid_file(path, error))
}

/// Replaces a file atomically, keeping its owner and mode. A new file gets `mode`.
pub fn update(path: &Path, text: &str, mode: u32) -> Result<()> {
    keep_access(path, |previous| {
        let access = previous.map_or(FileAccess::Mode(mode), FileAccess::Like);
        write_file(path, text.as_bytes(), access, IfExists::Replace)
            .map_err(|error| invalid_file(path, error))
    })
}

/// Calls `write` with the metadata of the file that it replaces, because a server may depend on
/// that file's owner. Only root can give a file away, so a failed write is repeated without it.
pub fn keep_access(path: &Path, write: impl Fn(Option<&Metadata>) -> Result<()>) -> Result<()> {
    let Ok(previous) = path.metadata() else { return write(None) };
    if write(Some(&previous)).is_ok() {
        return Ok(());
    }
    write(None)?;
    // The owner does not matter if everyone can read the file.
    if path.metadata().is_ok_and(|current| current.mode() & 0o004 == 0) {
        print_notice(&format!(
            "warning: {} has a new owner; if a server reads this file, run: sudo chown {}:{} {}",
            path.display(),
            previous.uid(),
            previous.gid(),
            sh_path(path)
        ));
    }
    Ok(())
}

/// Returns the current Unix time in seconds.
pub fn now_s() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    since.as_secs() as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_keeps_a_longer_lifetime_but_does_not_outlast_the_ca() {
        let dir = tempfile::tempdir().unwrap();
        let mut authority = CertificateAuthority::create(dir.path()).unwrap();
        let day_s = DAY.as_secs() as i64;
        assert_eq!(authority.renewal_days(31 * day_s), 365);
        assert_eq!(authority.renewal_days(731 * day_s), 730);
        authority.info.not_after = now_s() + 100 * day_s + 3600;
        assert_eq!(authority.renewal_days(731 * day_s), 100);
    }

    #[test]
    fn a_renewed_file_keeps_its_access() {
        let dir = tempfile::tempdir().unwrap();
        let authority = CertificateAuthority::create(dir.path()).unwrap();
        let subject = CertificateSubject { name: "a".into(), hosts: Vec::new(), is_server: false };
        let file = authority.issue(&subject, 1, false).unwrap();
        fs::set_permissions(&file, std::os::unix::fs::PermissionsExt::from_mode(0o400)).unwrap();
        authority.issue(&subject, 1, true).unwrap();
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o400);
    }

    #[test]
    fn a_host_whose_name_is_on_loopback_gets_its_other_addresses() {
        let own = ["127.0.0.1", "192.0.2.1", "fd77::1", "fe80::1"].map(|own| own.parse().unwrap());
        let missing = |hosts: &[&str]| {
            let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
            CertificateSubject { name: hosts[0].clone(), hosts, is_server: true }
                .missing_addresses(&own)
        };
        assert_eq!(missing(&["zk1", "127.0.1.1"]), own[1..3]);
        for hosts in [&["zk1", "127.0.1.1", "192.0.2.9"][..], &["127.0.0.1"], &["zk1"]] {
            assert!(missing(hosts).is_empty(), "{hosts:?}");
        }
    }
}
