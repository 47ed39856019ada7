//! The command-line options for TLS and SASL.
//!
//! Sessions pass these settings to the client library. Four-letter words use the same TLS settings.

use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use clap::builder::FalseyValueParser;
use zk_config::password::{PasswordFile, PasswordFilePart};
use zk_secure::{certificate, store};
use zkclient::security::{ClientSecurity, SecurityError, Source};
use zkclient::{Sasl, Tls};

use crate::base::failure::{CommandFailure, Result, misuse};

/// Common locations of the system's CA bundle.
const SYSTEM_CAS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// TLS settings together with the credentials that were loaded from them. The default is plaintext.
///
/// The fields are private, so that sessions and other connections always use the same settings.
#[derive(Clone, Debug, Default)]
pub struct ConnectionSecurity {
    tls: Option<Tls>,
    loaded: ClientSecurity,
}

impl ConnectionSecurity {
    /// Reads the files that the settings name.
    pub fn load(
        tls: Option<Tls>,
        sasl: Option<&Sasl>,
    ) -> std::result::Result<ConnectionSecurity, SecurityError> {
        let loaded = ClientSecurity::load(tls.as_ref(), sasl)?;
        Ok(ConnectionSecurity { tls, loaded })
    }

    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// Returns the credentials for connections that bypass the client library's sessions.
    pub fn loaded(&self) -> &ClientSecurity {
        &self.loaded
    }

    /// Describes the client certificate's expiry, if it has expired. A server does not reveal why
    /// it rejects a certificate.
    pub fn explain_expired_certificate(&self) -> Option<String> {
        let tls = self.tls()?;
        let Some(Source::File(path)) = &tls.certificate else { return None };
        let bytes = std::fs::read(path).ok()?;
        let chain = store::load_identity(&bytes, &tls.password)
            .map(|identity| identity.value.chain)
            .or_else(|_| store::load_trusted(&bytes, &tls.password).map(|loaded| loaded.value));
        let own = certificate::read(chain.ok()?.first()?).ok()?;
        let now_s = UNIX_EPOCH.elapsed().ok()?.as_secs() as i64;
        (own.not_after < now_s).then(|| {
            format!(
                "your certificate {} expired on {}; get a new one from your CA, or with zkctl \
                 ensemble renew if zkctl has issued it",
                path.display(),
                certificate::format_date(own.not_after)
            )
        })
    }
}

/// Options for TLS and SASL.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Security")]
pub struct SecurityOptions {
    /// Use TLS, and trust the system's CAs unless --ca is given
    #[arg(long, env = "ZKCTL_TLS", value_parser = FalseyValueParser::new())]
    pub tls: bool,
    /// Use TLS, and trust the CAs in this file (PEM, PKCS#12 or JKS)
    #[arg(long, value_name = "FILE", env = "ZKCTL_CA")]
    pub ca: Option<PathBuf>,
    /// Read the password of the --ca file from this file
    #[arg(long, value_name = "FILE", env = "ZKCTL_CA_PASSWORD_FILE")]
    pub ca_password_file: Option<PathBuf>,
    /// The client certificate, for servers that require one
    #[arg(long, value_name = "FILE", env = "ZKCTL_CERT")]
    pub cert: Option<PathBuf>,
    /// The private key of --cert, if it is in a separate file
    #[arg(long, value_name = "FILE", env = "ZKCTL_KEY")]
    pub key: Option<PathBuf>,
    /// Read the password of the private key from this file
    #[arg(long, value_name = "FILE", env = "ZKCTL_KEY_PASSWORD_FILE")]
    pub key_password_file: Option<PathBuf>,
    /// Accept any host name in a server's certificate, not only the one in --servers
    #[arg(long, env = "ZKCTL_ANY_NAME", value_parser = FalseyValueParser::new())]
    pub any_name: bool,
    /// Authenticate as this user with SASL (DIGEST-MD5), using --password-file. The form
    /// NAME:PASSWORD is instead shorthand for --auth digest:NAME:PASSWORD
    #[arg(long, value_name = "NAME", env = "ZKCTL_USER", hide_env_values = true)]
    pub user: Option<String>,
    /// Read the user's password from this file
    #[arg(long, value_name = "FILE", env = "ZKCTL_PASSWORD_FILE")]
    pub password_file: Option<PathBuf>,
    /// Authenticate with Kerberos (SASL)
    #[arg(long, env = "ZKCTL_KERBEROS", conflicts_with = "user",
        value_parser = FalseyValueParser::new())]
    pub kerberos: bool,
    /// The Kerberos keytab (default: the tickets from kinit)
    #[arg(long, value_name = "FILE", env = "ZKCTL_KEYTAB")]
    pub keytab: Option<PathBuf>,
    /// The client principal (default: the first principal in the keytab or ticket cache)
    #[arg(long, value_name = "NAME", env = "ZKCTL_PRINCIPAL")]
    pub principal: Option<String>,
    /// The Kerberos service name of the servers
    #[arg(long, value_name = "NAME", env = "ZKCTL_SERVICE", default_value = "zookeeper")]
    pub service: String,
    /// The settings from zkCli.sh's Java properties. Command-line options take precedence.
    #[arg(skip)]
    pub java_settings: (Option<Tls>, Option<Sasl>),
}

impl SecurityOptions {
    /// Loads the TLS and SASL settings.
    pub fn open(&self) -> Result<(ConnectionSecurity, Option<Sasl>)> {
        let (java_tls, java_sasl) = self.java_settings.clone();
        let tls = self.tls()?.or(java_tls);
        let sasl = self.sasl()?.or(java_sasl);

        let security = ConnectionSecurity::load(tls, sasl.as_ref()).map_err(|error| match error {
            SecurityError::StoreLocked(error) if self.ca.is_some() => {
                CommandFailure::usage(format!(
                    "{error}; supply the password with --key-password-file or --ca-password-file"
                ))
            }
            other => CommandFailure::usage(other.into_error().to_string()),
        })?;
        Ok((security, sasl))
    }

    /// Returns the value of `--user` if it has the form `NAME:PASSWORD`, which selects the `digest`
    /// scheme.
    pub fn login(&self) -> Option<&str> {
        self.user.as_deref().filter(|user| self.password_file.is_none() && user.contains(':'))
    }

    fn tls(&self) -> Result<Option<Tls>> {
        let ca = match &self.ca {
            Some(ca) => ca.clone(),
            None if self.tls => system_cas().ok_or_else(|| {
                CommandFailure::usage("--tls: this system has no CA bundle; specify one with --ca")
            })?,
            None if self.cert.is_some() => {
                return misuse("--cert needs TLS; add --ca or --tls");
            }
            None => return Ok(None),
        };
        Ok(Some(Tls {
            ca_password: password(self.ca_password_file.as_deref())?,
            certificate: self.cert.clone().map(Into::into),
            key: self.key.clone().map(Into::into),
            password: password(self.key_password_file.as_deref())?,
            checks_names: !self.any_name,
            ..Tls::new(ca)
        }))
    }

    fn sasl(&self) -> Result<Option<Sasl>> {
        if self.kerberos {
            return Ok(Some(Sasl::Kerberos {
                service: self.service.clone(),
                keytab: self.keytab.clone(),
                principal: self.principal.clone(),
            }));
        }
        if self.keytab.is_some() && self.user.is_none() {
            eprintln!("zkctl: --keytab has no effect without --kerberos");
        }

        let Some(user) = &self.user else { return Ok(None) };
        if self.login().is_some() {
            return Ok(None);
        }
        if self.password_file.is_none() {
            return misuse(
                "--user needs a password: add --password-file FILE for SASL, or use NAME:PASSWORD \
                 for digest ACLs",
            );
        }
        let password = password(self.password_file.as_deref())?;
        Ok(Some(Sasl::Digest { user: user.clone(), password }))
    }
}

/// Returns the path of the system's CA bundle, if there is one.
pub fn system_cas() -> Option<PathBuf> {
    SYSTEM_CAS.iter().map(PathBuf::from).find(|path| path.is_file())
}

/// Reads a password from the first line of a file. Returns an empty string if `path` is `None`.
pub fn password(path: Option<&Path>) -> Result<String> {
    let Some(path) = path else { return Ok(String::new()) };
    let invalid =
        |reason: &str| CommandFailure::usage(format!("password file {}: {reason}", path.display()));
    match PasswordFile::read(path).and_then(|file| file.text(PasswordFilePart::FirstLine)) {
        Ok(line) if line.is_empty() => Err(invalid("the first line must be the password")),
        line => line.map_err(|error| invalid(&error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_locked_store_needs_a_password() {
        let store = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/corpus/key_store/java.p12");
        let needs_password = |tls: &Tls| {
            matches!(ClientSecurity::load(Some(tls), None), Err(SecurityError::StoreLocked(_)))
        };
        assert!(needs_password(&Tls { ca_password: "wrong".to_owned(), ..Tls::new(store) }));
        assert!(!needs_password(&Tls::new("/missing/password/ca.pem")));
    }
}
