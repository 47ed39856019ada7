//! Defines the TLS and SASL settings, and creates the security state for each connection.
//!
//! Files are first read when a client is opened, so that problems are reported immediately.
//! Passwords and keys are never printed. The cryptography is implemented in `zk_secure`.

mod reload;

use std::fmt;
use std::io::Read;
use std::path::PathBuf;
use std::sync::Arc;

pub use zk_secure::sasl::ClientStep;
use zk_secure::sasl::{digest, gssapi};
use zk_secure::store::{self, KeyError, LoadedStore, StoreError};
pub use zk_secure::tls::TlsStream;
use zk_secure::tls::{self, HostnameVerification, TlsConfig};

use crate::error::{Error, Result};
use crate::runtime::clock;
use reload::ReloadableTls;

/// A source of certificates or keys in PEM, PKCS#12 or JKS format. The format is detected from the
/// contents.
#[derive(Clone)]
pub enum Source {
    /// The path of a file. If the file changes, the client reads it again before it reconnects.
    File(PathBuf),
    /// The contents of a file, already in memory.
    Bytes(Vec<u8>),
}

impl Source {
    /// Interprets `text` as inline PEM data if it contains a PEM header, and otherwise as a file
    /// path.
    pub fn of(text: &str) -> Source {
        if text.contains("-----BEGIN ") {
            Source::Bytes(text.as_bytes().to_vec())
        } else {
            Source::File(text.into())
        }
    }
}

impl<P: Into<PathBuf>> From<P> for Source {
    fn from(path: P) -> Source {
        Source::File(path.into())
    }
}

impl fmt::Debug for Source {
    /// Omits the contents, which may include a private key.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::File(path) => path.fmt(out),
            Source::Bytes(bytes) => write!(out, "{} bytes", bytes.len()),
        }
    }
}

/// The TLS settings of a client.
#[derive(Clone)]
pub struct Tls {
    /// The trusted CA certificates, or the certificates of the servers themselves. The system's
    /// root certificates are not used.
    pub ca: Source,
    /// The password for `ca`, if its format requires one.
    pub ca_password: String,
    /// The client's certificate chain, for servers that request a client certificate.
    pub certificate: Option<Source>,
    /// The private key in PEM, if it is not in `certificate`.
    pub key: Option<Source>,
    /// The password of the private key or of the store that holds it.
    pub password: String,
    /// Whether the server's certificate must match its host name or address in the connection
    /// string. Without this check, anyone with a certificate from the same CA can impersonate a
    /// server.
    pub checks_names: bool,
}

impl Tls {
    /// Returns settings that trust `ca` and present no client certificate.
    pub fn new(ca: impl Into<Source>) -> Tls {
        Tls {
            ca: ca.into(),
            ca_password: String::new(),
            certificate: None,
            key: None,
            password: String::new(),
            checks_names: true,
        }
    }

    fn open(&self) -> std::result::Result<tls::TlsClient, SecurityError> {
        let trusted =
            load("tls.ca", &[&self.ca], |bytes| store::load_trusted(bytes, &self.ca_password))?;
        let mut settings = TlsConfig { trusted, ..TlsConfig::default() };
        if !self.checks_names {
            settings.hostname_verification = HostnameVerification::Unchecked;
        }

        if self.key.is_some() && self.certificate.is_none() {
            let reason = "a private key requires a certificate; specify the certificate as well";
            return Err(Error::argument("tls.key", reason).into());
        }
        if let Some(certificate) = &self.certificate {
            let sources: Vec<&Source> = self.key.iter().chain([certificate]).collect();
            let read = |bytes: &[u8]| store::load_identity(bytes, &self.password);
            let identity = load("tls.certificate", &sources, read)?;
            settings.chain = identity.chain;
            settings.key = Some(identity.key);
        }
        tls::TlsClient::new(&settings).map_err(|error| Error::argument("tls", error).into())
    }
}

impl fmt::Debug for Tls {
    /// Omits the passwords.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Tls")
            .field("ca", &self.ca)
            .field("certificate", &self.certificate)
            .field("key", &self.key)
            .field("checks_names", &self.checks_names)
            .finish_non_exhaustive()
    }
}

/// Reads a key store or trust store, which may be split across several PEM files, and logs any
/// warnings.
fn load<T>(
    name: &'static str,
    sources: &[&Source],
    read: impl FnOnce(&[u8]) -> std::result::Result<LoadedStore<T>, StoreError>,
) -> std::result::Result<T, SecurityError> {
    let mut bytes = Vec::new();
    for source in sources {
        match source {
            Source::Bytes(content) => bytes.extend_from_slice(content),
            Source::File(path) => {
                // Read one byte past the size limit, so that the parser rejects oversized files.
                let limit = store::BYTES_MAX as u64 + 1;
                let file = std::fs::File::open(path);
                let read = file.and_then(|file| file.take(limit).read_to_end(&mut bytes));
                read.map_err(|error| {
                    Error::argument(name, format!("{} cannot be read: {error}", path.display()))
                })?;
            }
        }
        bytes.push(b'\n');
    }
    // Remove the final newline that was added above, because binary formats allow no trailing
    // bytes.
    bytes.pop();

    let location =
        sources.iter().map(|source| format!("{source:?}")).collect::<Vec<_>>().join(" and ");
    let loaded = read(&bytes).map_err(|cause| {
        let error = Error::argument(name, format!("{location}: {cause}"));
        match cause {
            StoreError::WrongPassword
            | StoreError::Key(KeyError::NoPassword | KeyError::DifferentPassword) => {
                SecurityError::StoreLocked(error)
            }
            _ => SecurityError::Other(error),
        }
    })?;
    for warning in &loaded.warnings {
        log::warn!("{name}: {location}: {warning}");
    }
    Ok(loaded.value)
}

/// The SASL mechanism and credentials. The client authenticates on each connection before it sends
/// any request.
#[derive(Clone)]
pub enum Sasl {
    /// DIGEST-MD5, with a user name and password from the server's JAAS file.
    ///
    /// The password is not sent, but an eavesdropper can guess it offline, so use TLS as well.
    Digest {
        /// The user's name.
        user: String,
        /// The user's password.
        password: String,
    },
    /// Kerberos, using the system's GSSAPI library and `krb5.conf`.
    Kerberos {
        /// The service name, usually `zookeeper`, to which the host from the connection string is
        /// appended. If the name contains a `/`, it is used as the complete principal for every
        /// server.
        service: String,
        /// The client's keytab file. If this is `None`, the tickets obtained by `kinit` are used.
        keytab: Option<PathBuf>,
        /// The client's principal. The default is the first principal in the keytab or ticket
        /// cache.
        principal: Option<String>,
    },
}

impl fmt::Debug for Sasl {
    /// Omits the password.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Sasl::Digest { user, .. } => write!(out, "Digest({user:?})"),
            Sasl::Kerberos { service, keytab, principal } => {
                write!(out, "Kerberos({service:?}, {keytab:?}, {principal:?})")
            }
        }
    }
}

#[derive(Clone)]
enum LoadedSaslMechanism {
    Digest {
        user: String,
        password: String,
    },
    Kerberos {
        library: gssapi::KerberosLibrary,
        service: String,
        keytab: Option<String>,
        principal: Option<String>,
    },
}

/// An error from [`ClientSecurity::load`].
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    /// The password of a key store or trust store is missing or wrong.
    #[error(transparent)]
    StoreLocked(Error),
    /// A setting or a file is unusable for another reason.
    #[error(transparent)]
    Other(#[from] Error),
}

impl SecurityError {
    /// Returns the error as the rest of the library reports it.
    pub fn into_error(self) -> Error {
        match self {
            SecurityError::StoreLocked(error) | SecurityError::Other(error) => error,
        }
    }
}

/// The loaded TLS and SASL configuration of a handle. By default, both are disabled.
#[derive(Clone, Default)]
pub struct ClientSecurity {
    tls: Option<Arc<ReloadableTls>>,
    sasl: Option<LoadedSaslMechanism>,
}

impl fmt::Debug for ClientSecurity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "ClientSecurity(tls: {}, sasl: {})", self.has_tls(), self.has_sasl())
    }
}

impl ClientSecurity {
    /// Reads the files and checks everything that can be checked without a server.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if a setting is invalid, or if a file or the Kerberos
    /// library cannot be loaded.
    pub fn open(tls: Option<&Tls>, sasl: Option<&Sasl>) -> Result<ClientSecurity> {
        ClientSecurity::load(tls, sasl).map_err(SecurityError::into_error)
    }

    /// Loads the configuration like [`ClientSecurity::open`], but with a more specific error.
    ///
    /// # Errors
    ///
    /// Fails with [`SecurityError::StoreLocked`] if a password is missing or wrong, and with
    /// [`SecurityError::Other`] for any other problem.
    pub fn load(
        tls: Option<&Tls>,
        sasl: Option<&Sasl>,
    ) -> std::result::Result<ClientSecurity, SecurityError> {
        let tls = tls.map(ReloadableTls::open).transpose()?.map(Arc::new);
        let sasl = sasl.map(LoadedSaslMechanism::open).transpose()?;
        Ok(ClientSecurity { tls, sasl })
    }

    /// Returns whether connections use TLS.
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Returns whether TLS uses files that can be reloaded.
    pub(crate) fn has_tls_files(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.has_files())
    }

    /// Reloads changed TLS files for all clones, which may block. Returns a warning to log if the
    /// files are unusable for a new reason.
    pub(crate) fn reload_tls_files(&self) -> Option<String> {
        let reason = self.tls.as_ref()?.reload()?;
        Some(format!("cannot reload the TLS files, keeping the previous ones: {reason}"))
    }

    /// Returns whether connections authenticate with SASL.
    pub fn has_sasl(&self) -> bool {
        self.sasl.is_some()
    }

    /// Creates the TLS state for a new connection, or returns `None` if TLS is disabled. `host` is
    /// the name or address from the connection string.
    ///
    /// # Errors
    ///
    /// Fails if a TLS connection cannot be set up for `host`.
    pub fn seal(&self, host: &str) -> std::io::Result<Option<TlsStream>> {
        let stream = self.tls.as_ref().map(|tls| tls.client().open(host)).transpose();
        stream.map_err(std::io::Error::other)
    }

    /// Starts a SASL exchange for a new connection, or returns `None` if SASL is disabled.
    pub fn exchange(&self, host: &str) -> Option<SaslExchange> {
        self.sasl.as_ref().map(|sasl| sasl.exchange(host))
    }

    /// Returns the message to report when a server rejects the client's SASL credentials.
    pub fn refusal(&self) -> String {
        match &self.sasl {
            Some(LoadedSaslMechanism::Digest { user, .. }) => {
                format!("the server rejected user {user:?}; check the name and the password")
            }
            _ => "the server rejected the Kerberos ticket; see its log for the reason".to_owned(),
        }
    }
}

impl LoadedSaslMechanism {
    fn open(sasl: &Sasl) -> Result<LoadedSaslMechanism> {
        match sasl {
            Sasl::Digest { user, .. } if user.is_empty() => {
                Err(Error::argument("sasl.user", "must not be empty; specify a user name"))
            }
            Sasl::Digest { user, password } => {
                Ok(LoadedSaslMechanism::Digest { user: user.clone(), password: password.clone() })
            }
            Sasl::Kerberos { service, .. } if service.is_empty() => Err(Error::argument(
                "sasl.service",
                "must not be empty; the usual service name is `zookeeper`",
            )),
            Sasl::Kerberos { service, keytab, principal } => {
                let keytab = keytab.as_ref().map(|path| path.to_str().map(str::to_owned));
                if keytab == Some(None) {
                    return Err(Error::argument(
                        "sasl.keytab",
                        "the path is not valid UTF-8; rename the file",
                    ));
                }
                Ok(LoadedSaslMechanism::Kerberos {
                    library: gssapi::KerberosLibrary::load()
                        .map_err(|reason| Error::argument("sasl", reason))?,
                    service: service.clone(),
                    keytab: keytab.flatten(),
                    principal: principal.clone(),
                })
            }
        }
    }

    fn exchange(&self, host: &str) -> SaslExchange {
        match self {
            LoadedSaslMechanism::Digest { user, password } => {
                let mut random = [0; 32];
                for chunk in random.chunks_mut(8) {
                    chunk.copy_from_slice(&clock::seed().to_ne_bytes());
                }
                let cnonce = std::array::from_fn(|index| random[index]);
                let client = digest::DigestClient::new(user, password, cnonce, digest::CLIENTS);
                SaslExchange::Digest(Box::new(client))
            }
            LoadedSaslMechanism::Kerberos { library, service, keytab, principal } => {
                let service = if service.contains('/') {
                    service.clone()
                } else {
                    format!("{service}/{host}")
                };
                let keytab = keytab.as_deref();
                let principal = principal.as_deref();
                let initiator = gssapi::GssapiInitiator::new(*library, &service, keytab, principal);
                SaslExchange::Kerberos(Box::new(initiator.open()))
            }
        }
    }
}

/// The state of the SASL exchange on one connection.
pub enum SaslExchange {
    /// A DIGEST-MD5 exchange, whose steps only compute a few hashes.
    Digest(Box<digest::DigestClient>),
    /// A Kerberos exchange. Its steps may read files and contact a KDC, so they should run on a
    /// separate thread.
    Kerberos(Box<gssapi::GssapiClient>),
}

impl SaslExchange {
    /// Returns whether a step may block.
    pub fn is_slow(&self) -> bool {
        matches!(self, SaslExchange::Kerberos(_))
    }

    /// Processes the server's next token. Pass an empty token in the first call.
    pub fn step(&mut self, token: &[u8]) -> ClientStep {
        match self {
            SaslExchange::Digest(client) => client.step(token),
            SaslExchange::Kerberos(client) => client.step(token),
        }
    }
}

impl fmt::Debug for SaslExchange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if self.is_slow() { "Kerberos" } else { "Digest" })
    }
}
