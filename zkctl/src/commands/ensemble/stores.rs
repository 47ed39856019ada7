//! Reads and updates the key stores, trust stores and revocation lists on a member's host.
//!
//! Updates keep the certificates and revocation lists of other CAs. Private keys are never fetched.

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zk_secure::certificate::{self, CertificateInfo};
use zk_secure::store;
use zk_wire::properties::PropertiesDocument;

use super::checks::confirm_edits;
use super::job::EnsembleJob;
use super::members::{ManagedMember, command_line};
use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::base::host::invalid_file;
use crate::commands::tls::authority::CertificateSubject;
use crate::commands::tls::crl::CrlFile;
use crate::commands::tls::validate_name;
use crate::ensemble::remote::RemoteHost;
use crate::ensemble::remote_config::RemoteConfig;

/// The endings of the keys that name TLS files. Each port has its own prefix.
pub const KEY_STORE: &str = "keyStore.location";
pub const TRUST_STORE: &str = "trustStore.location";
pub const CRL_FILE: &str = "crlFile";

/// The number of bytes that fill a line of a PEM file (RFC 7468).
const PEM_LINE_BYTES: usize = 48;

/// The certificate in one of a member's key stores.
pub struct InstalledCertificate {
    pub path: String,
    pub info: CertificateInfo,
}

impl InstalledCertificate {
    /// Returns the subject with which the certificate can be issued again.
    pub fn subject(&self) -> Result<CertificateSubject> {
        let name = validate_name(self.info.subject.trim_start_matches("CN="))?;
        Ok(CertificateSubject { name, hosts: certificate::host_names(&self.info), is_server: true })
    }
}

/// Returns the files that are named by keys with the given ending.
pub fn paths(conf: &RemoteConfig, ending: &str) -> BTreeSet<String> {
    let entries = conf.document.entries().filter(|(key, _)| key.ends_with(ending));
    entries.filter_map(|(key, _)| conf.document.path(key)).collect()
}

/// Fails if one file is both a key store and a trust store. Replacing either store would erase the
/// other, and copying the trust store would copy the private key.
pub fn check_separate(member: &ManagedMember) -> Result<()> {
    let key_stores = paths(&member.conf, KEY_STORE);
    let trust_stores = paths(&member.conf, TRUST_STORE);
    let Some(path) = key_stores.intersection(&trust_stores).next() else { return Ok(()) };
    refuse(format!(
        "{}: {path} is both a key store and a trust store; split it into two files",
        member.name()
    ))
}

/// Returns a member's certificates from the given CAs. Fails if it has none.
pub fn certificates(
    member: &ManagedMember,
    issuers: &[&CertificateInfo],
) -> Result<Vec<InstalledCertificate>> {
    let mut installed = Vec::new();
    for path in paths(&member.conf, KEY_STORE) {
        if let Some(info) = read_certificates(member.remote(), &path)?.into_iter().next()
            && issuers.iter().any(|issuer| issuer.subject_der == info.issuer_der)
        {
            installed.push(InstalledCertificate { path, info });
        }
    }
    if installed.is_empty() && member.configured.is_empty() {
        return refuse(format!(
            "{0} is no longer configured as a member; if it was reinstalled, run zkctl ensemble \
             add-member {0}",
            member.name()
        ));
    }
    if installed.is_empty() {
        return refuse(format!(
            "the configuration of {} names no PEM certificate from this CA; select the ensemble's \
             CA with --dir, or copy the directory again if the CA was rotated",
            member.name()
        ));
    }
    Ok(installed)
}

/// Returns the subjects of the CAs that a member trusts for clients, as far as a job can read them.
pub fn client_ca_subjects(member: &ManagedMember) -> Vec<String> {
    let document = &member.conf.document;
    let keys = document.entries().map(|(key, _)| key);
    let client_keys = keys.filter(|key| key.ends_with(TRUST_STORE) && !key.contains("quorum."));
    let trusted = client_keys
        .filter_map(|key| document.path(key))
        .flat_map(|path| read_certificates(member.remote(), &path).unwrap_or_default());
    trusted.map(|ca| ca.subject).collect()
}

/// Returns the certificates in each of a host's trust stores. A store that a job cannot read
/// appears to be empty.
pub fn trust_stores(conf: &RemoteConfig) -> Vec<Vec<CertificateInfo>> {
    let paths = paths(conf, TRUST_STORE);
    paths.iter().map(|path| read_certificates(&conf.remote, path).unwrap_or_default()).collect()
}

/// Returns the script that [`read_certificates`] runs.
pub fn certificates_script(path: &str) -> String {
    command_line(&["sed", "-n", "--", "/BEGIN CERTIFICATE/,/END CERTIFICATE/p", path])
}

/// Returns the certificates in a PEM store on a host, without fetching a private key.
pub fn read_certificates(remote: &RemoteHost, path: &str) -> Result<Vec<CertificateInfo>> {
    let certificates = decode_certificates(&remote.run(&certificates_script(path), b"")?);
    Ok(certificates.iter().map_while(|encoded| certificate::read(encoded).ok()).collect())
}

/// Returns the DER certificates in a store, or none if it is not a readable store.
pub fn decode_certificates(bytes: &[u8]) -> Vec<Vec<u8>> {
    let trusted = store::load_trusted(bytes, "").into_iter().flat_map(|loaded| loaded.value);
    trusted.map(|encoded| encoded.to_vec()).collect()
}

/// Encodes DER objects as a PEM file.
pub fn encode_pem(label: &str, objects: &[Vec<u8>]) -> String {
    let encode = |object: &Vec<u8>| {
        let lines: Vec<_> =
            object.chunks(PEM_LINE_BYTES).map(|line| STANDARD.encode(line)).collect();
        format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
    };
    objects.iter().map(encode).collect()
}

/// Adds the revocations in a member's file to `list`, and returns the file's lists from other CAs.
pub fn merge_revocations(
    remote: &RemoteHost,
    path: &str,
    list: &mut CrlFile,
) -> Result<Vec<Vec<u8>>> {
    let bytes = remote.read_file(path)?;
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let installed = store::load_crls(&bytes)
        .map_err(|error| invalid_file(Path::new(path), error).with_context(&remote.name))?;
    let mut foreign = Vec::new();
    for encoded in installed {
        if !list.merge(&encoded) {
            foreign.push(encoded.to_vec());
        }
    }
    Ok(foreign)
}

/// Adds the revocations in all of a member's files to `list`.
pub fn with_revocations_of(conf: &RemoteConfig, mut list: CrlFile) -> Result<CrlFile> {
    for path in paths(conf, CRL_FILE) {
        merge_revocations(&conf.remote, &path, &mut list)?;
    }
    Ok(list)
}

/// Returns a host's settings with a revocation list for every port that has a trust store.
pub fn with_crl_files(conf: &RemoteConfig) -> PropertiesDocument {
    let mut next = conf.document.clone();
    for prefix in conf.document.entries().filter_map(|(key, _)| key.strip_suffix(TRUST_STORE)) {
        // A `server.trustStore` shares the CRL setting of its port.
        let key = format!("{}{CRL_FILE}", prefix.trim_end_matches("server."));
        if next.value(&key).is_none() {
            next.set(&key, &conf.sibling_path("revoked.crl"));
        }
    }
    next
}

/// Asks before [`install_revocations`] adds settings that the Ansible role would overwrite.
pub fn confirm_crl_settings(job: &EnsembleJob<'_>, members: &[ManagedMember]) -> Result<()> {
    confirm_edits(job, members.iter().map(|member| (&member.conf, with_crl_files(&member.conf))))
}

/// Installs `file`, the signed form of `list`, for every port that has a trust store.
pub fn install_revocations(member: &ManagedMember, list: &mut CrlFile, file: &Path) -> Result<()> {
    let mut conf = member.conf.read_again()?;
    let next = RemoteConfig { document: with_crl_files(&conf), ..conf.clone() };
    for path in paths(&next, CRL_FILE) {
        let foreign = merge_revocations(member.remote(), &path, list)?;
        let text = host::read(file)? + &encode_pem("X509 CRL", &foreign);
        member.remote().install(&path, text.as_bytes())?;
    }
    if next.document != conf.document {
        conf.write(&next.document)?;
    }
    member.reload()
}
