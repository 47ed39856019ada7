//! Defines the secured setup, which `ensemble create` and `ensemble secure` both produce.

use std::path::Path;

use zk_config::applications::PROTECTED_ZNODES;
use zk_config::names::{ADMIN_SWITCH, CLIENT_PORT, CLIENT_PORT_ADDRESS, ENFORCE_AUTH};
use zkclient::Tls;

use super::args::IssuerArgs;
use super::certificates::X509_SUPERUSER;
use super::credentials::{ADMINISTRATOR, client_subject, host_subject, stored_password};
use super::job::EnsembleJob;
use super::new_host::ADMIN_ADDRESS;
use super::stores::{CRL_FILE, KEY_STORE, TRUST_STORE};
use super::{expiry, users};
use crate::base::failure::{Result, misuse};
use crate::base::host;
use crate::commands::context::{self, ContextOptions};
use crate::commands::tls::authority::{
    self, CertificateAuthority, CertificateSubject, DEFAULT_DAYS,
};
use crate::commands::tls::crl::CrlFile;
use crate::commands::user::is_superuser_key;
use crate::ensemble::remote::{RemoteHost, SshArgs, is_this_host};
use crate::ensemble::remote_config::RemoteConfig;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::four_letter;
use crate::tree::znode::protect;

/// The endings of the keys whose files a host gets from the CA's directory.
pub const TLS_FILES: [&str; 3] = [TRUST_STORE, KEY_STORE, CRL_FILE];
/// The settings that admit plaintext connections from clients or members.
pub const PLAINTEXT_KEYS: [&str; 3] = [CLIENT_PORT, CLIENT_PORT_ADDRESS, "portUnification"];
pub const CLIENT_AUTH: &str = "ssl.clientAuth";
pub const AUTH_SCHEMES: (&str, &str) = ("enforce.auth.schemes", "sasl,x509");
/// The settings that take access away from anonymous clients.
pub const ACCESS_SETTINGS: [(&str, &str); 7] = [
    // A client needs a certificate or a SASL login. The digest scheme would accept any password.
    (ENFORCE_AUTH, "true"),
    AUTH_SCHEMES,
    ("enforceQuota", "true"),
    // The administrator diagnoses all members through their admin ports.
    (ADMIN_SWITCH, "true"),
    (ADMIN_ADDRESS, "0.0.0.0"),
    ("admin.forceHttps", "true"),
    ("admin.needClientAuth", "true"),
];

/// Returns the settings that let clients and members use TLS. `path` locates each of [`TLS_FILES`].
pub fn tls_settings(path: impl Fn(&str) -> String) -> Vec<(String, String)> {
    let mut settings = Vec::new();
    for prefix in ["ssl.", "ssl.quorum."] {
        settings.extend(TLS_FILES.map(|ending| (format!("{prefix}{ending}"), path(ending))));
    }
    settings.push((CLIENT_AUTH.to_owned(), "want".to_owned()));
    settings.push((X509_SUPERUSER.to_owned(), format!("CN={ADMINISTRATOR}")));
    settings
}

fn tls_file_name(conf: &RemoteConfig, ending: &str) -> String {
    match ending {
        TRUST_STORE => "ca.pem".to_owned(),
        KEY_STORE => format!("{}.pem", conf.remote.name),
        _ => "revoked.crl".to_owned(),
    }
}

/// Returns the usual path of one of the [`TLS_FILES`] on a host.
pub fn tls_path(conf: &RemoteConfig, ending: &str) -> String {
    conf.sibling_path(&tls_file_name(conf, ending))
}

/// Copies one of the [`TLS_FILES`] from the CA's directory to a host.
pub fn install_tls_file(conf: &RemoteConfig, dir: &Path, ending: &str) -> Result<()> {
    let text = host::read(&dir.join(tls_file_name(conf, ending)))?;
    conf.remote.install(&tls_path(conf, ending), text.as_bytes())
}

/// Returns whether a host has the CA in `dir` at the usual path. Fails if another CA is there.
pub fn has_ca(conf: &RemoteConfig, dir: &Path) -> Result<bool> {
    let local_ca = dir.join("ca.pem");
    let ca = if local_ca.exists() { host::read(&local_ca)? } else { String::new() };
    conf.has_ca(&tls_path(conf, TRUST_STORE), ca.as_bytes())
}

/// Returns the subjects of the administrator's and the hosts' certificates.
pub fn subjects(dir: &Path, hosts: &[&str]) -> Result<Vec<CertificateSubject>> {
    let mut subjects = vec![client_subject(dir, ADMINISTRATOR)?];
    for name in hosts {
        if subjects.iter().any(|subject| subject.name.eq_ignore_ascii_case(name)) {
            return misuse(format!("{name} is listed twice, or is the administrator's name"));
        }
        subjects.push(host_subject(dir, name)?);
    }
    Ok(subjects)
}

/// Asks before reusing the CA and the administrator's password of another ensemble.
pub fn confirm_shared_ca(job: &EnsembleJob<'_>, dir: &Path, hosts: &[&str]) -> Result<()> {
    if !dir.join("ca.pem").exists() {
        return Ok(());
    }
    for (subject, _) in authority::issued(dir)? {
        if subject.is_server && !hosts.contains(&subject.name.as_str()) {
            return job.confirm(&format!(
                "{} is also used by {}, so both ensembles would accept the same credentials \
                 unless you choose another --dir",
                dir.display(),
                subject.name
            ));
        }
    }
    Ok(())
}

/// Describes the users and settings through which a host gives access to others.
pub fn existing_grants(conf: &RemoteConfig) -> Result<Vec<String>> {
    let mut grants = Vec::new();
    for name in users::list(&conf.remote)?.keys().filter(|name| *name != ADMINISTRATOR) {
        grants.push(format!("the user {name:?}"));
    }
    for (key, value) in conf.document.entries() {
        let is_other_administrator = is_superuser_key(key) && value != ADMINISTRATOR;
        let grants_access = ["superDigest", "superPassword", "skipACL", "auth.login.config"]
            .iter()
            .any(|ending| key.ends_with(ending));
        if is_other_administrator || grants_access {
            grants.push(format!("the setting {key}"));
        }
    }
    Ok(grants)
}

/// Creates the CA, its revocation list and the certificates. Files that are still valid are kept.
pub fn create_credentials(
    job: &mut EnsembleJob<'_>,
    issuer: &IssuerArgs,
    subjects: &[CertificateSubject],
) -> Result<()> {
    job.step(issuer.dir.display(), "create the CA and the credentials", |_| {
        let authority = CertificateAuthority::open_or_create(&issuer.dir)?;
        for subject in subjects {
            authority.issue_unless_valid(subject, issuer.days.unwrap_or(DEFAULT_DAYS))?;
        }
        CrlFile::open(&authority)?.save(&authority).map(drop)
    })
}

/// Gives a host the administrator's user, with the password from the CA's directory.
pub fn add_administrator(remote: &RemoteHost, dir: &Path) -> Result<()> {
    let password = stored_password(&dir.join(format!("{ADMINISTRATOR}.pw")))?;
    users::add_on_host(remote, ADMINISTRATOR, &password, true)
}

/// Returns the options for connecting to `address` with the administrator's certificate.
pub fn as_administrator(
    job: &EnsembleJob<'_>,
    dir: &Path,
    address: &str,
) -> Result<ConnectOptions> {
    let certificate = Some(dir.join(format!("{ADMINISTRATOR}.pem")).into());
    let target = ConnectOptions { servers: address.to_owned(), ..job.ctx.target.clone() };
    target.with_tls(Tls { certificate, ..Tls::new(dir.join("ca.pem")) })
}

/// Protects each open znode in [`PROTECTED_ZNODES`], through the server at `address`.
pub fn protect_root(job: &EnsembleJob<'_>, dir: &Path, address: &str) -> Result<()> {
    let session = ClientSession::open(&as_administrator(job, dir, address)?)?;
    protect(&session, &PROTECTED_ZNODES)?;
    session.close()
}

/// Returns the options of the administrator's context for the TLS addresses `servers`.
pub fn context_options(dir: &Path, servers: &[String]) -> Result<ContextOptions> {
    // On a member, commands use the admin socket only if the context names just the local server.
    let local = servers.iter().find(|address| is_this_host(four_letter::host(address)));
    let dir = std::path::absolute(dir)?;
    Ok(vec![
        ("servers".to_owned(), local.cloned().unwrap_or_else(|| servers.join(","))),
        ("ca".to_owned(), dir.join("ca.pem").display().to_string()),
        ("cert".to_owned(), dir.join(format!("{ADMINISTRATOR}.pem")).display().to_string()),
    ])
}

/// Saves the administrator's context, and returns the beginning of a command that uses it.
pub fn save_context(
    job: &mut EnsembleJob<'_>,
    name: &str,
    dir: &Path,
    options: ContextOptions,
) -> Result<String> {
    let mut is_default = false;
    job.step("contexts", &format!("save the context {name:?}"), |job| {
        let SshArgs { ssh, sudo, .. } = &job.args.remote;
        let for_jobs = context::job_options(ssh.as_deref(), *sudo, dir.to_str());
        is_default = context::save(name, [options, for_jobs].concat())?;
        Ok(())
    })?;
    Ok(if is_default { "zkctl".to_owned() } else { format!("zkctl --context {name}") })
}

/// Returns the line that says when to renew the certificates with the command `zkctl`.
pub fn renewal_reminder(dir: &Path, zkctl: &str) -> String {
    expiry::reminder(&dir.join(format!("{ADMINISTRATOR}.pem")), &format!("{zkctl} ensemble renew"))
}
