//! Reads one family of TLS settings, and loads its key store, trust store and revocation lists.
//!
//! A family is a group of settings with a common prefix, such as `ssl.` for clients or
//! `ssl.quorum.` for connections between members.

use std::fs::File;
use std::io;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use zk_config::packaged_unit::{CREDENTIALS_ROOT, has_credentials};
use zk_config::password::PasswordFile;
use zk_config::tls_stores::{
    CLIENT_KEY_STORE, KEY_STORE, SERVER_TRUST_STORE, StoreFile, StorePassword, TRUST_STORE,
    TlsDirection, credential_store, store, with_credentials,
};
pub(super) use zk_config::tls_stores::{admin_uses_tls, is_off};
use zk_secure::certificate::{self, CertificateInfo};
use zk_secure::store::{self, LoadedStore, StoreError};
use zk_secure::tls::{
    CipherSuites, ClientCertificatePolicy, HostnameVerification, TlsConfig, TlsConfigError,
    TlsVersions,
};

use crate::settings::source::SettingsSource;
use crate::settings::values::{ErrorScope, SettingError, SettingValues};
use crate::settings::{files, paths};

/// A directory that exists only on hosts that were booted with systemd.
const SYSTEMD: &str = "/run/systemd/system";

/// The TLS settings that share one key prefix.
#[derive(Clone, Debug)]
pub struct TlsStores {
    /// The key prefix, such as `ssl.` or `ssl.quorum.`.
    pub family: &'static str,
    /// The key store, which contains this server's certificate and private key.
    pub key: Option<StoreFile>,
    /// The trust store, which contains the trusted CA certificates.
    pub trust: Option<StoreFile>,
    /// The store that replaces `key` for outgoing connections.
    client_key: Option<StoreFile>,
    /// The store that replaces `trust` for incoming connections.
    server_trust: Option<StoreFile>,
    /// Whether the server also opens connections with these stores, as it does to other members.
    pub connects: bool,
    /// The file that contains the certificate revocation lists.
    pub revoked: Option<PathBuf>,
    pub protocols: TlsVersions,
    pub ciphers: CipherSuites,
    /// Whether the connecting side must present a certificate.
    pub clients: ClientCertificatePolicy,
    /// Whether a client's certificate must name the host that the client connects from.
    pub checks_hosts: bool,
    /// The stamps of the files when these settings were read. They predate every load, so a change
    /// during or after a load is always detected.
    pub initial_stamps: Vec<FileStamp>,
}

/// An error from loading a key store, trust store or revocation list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsStoreError {
    /// The setting that names the file.
    pub key: String,
    /// The message for the operator, including the file, the cause and a suggested fix.
    pub text: String,
    /// Whether the error may go away without a configuration change.
    pub is_transient: bool,
    pub scope: ErrorScope,
}

/// The keys and certificates loaded from the stores for one direction.
#[derive(Debug)]
pub struct LoadedTlsStores {
    /// The configuration from which a TLS server or client is built.
    pub tls: TlsConfig,
    /// This server's certificate.
    pub certificate: Option<CertificateInfo>,
    /// The warnings from loading the stores, as pairs of a setting name and a message.
    pub warnings: Vec<(String, String)>,
}

/// A file's path and the metadata used to detect changes: device, inode, size and ctime.
pub type FileStamp = (PathBuf, Option<(u64, u64, u64, i64, i64)>);

impl TlsStores {
    /// Reads the settings with the prefix `family`, without opening the stores.
    ///
    /// # Errors
    /// Fails if a value is invalid or asks for an unsupported feature.
    pub fn read(values: &SettingValues, family: &'static str) -> Result<TlsStores, SettingError> {
        let key = |name: &str| format!("{family}{name}");
        reject_unsupported(values, family)?;
        let mut protocols = TlsVersions::default();
        let has_list = values.text(&key("enabledProtocols")).is_some();
        let name = if has_list { "enabledProtocols" } else { "protocol" };
        if let Some(text) = values.text(&key(name)) {
            let both = !has_list && means_both_versions(family, text);
            let parsed = TlsVersions::parse(if both { "TLSv1.3,TLSv1.2" } else { text });
            protocols = report_parsed(values, &key(name), parsed)?;
        }

        let mut ciphers = CipherSuites::default();
        if let Some(text) = values.text(&key("ciphersuites")) {
            ciphers = report_parsed(values, &key("ciphersuites"), CipherSuites::parse(text))?;
        }

        let clients = match &*values.text_or_default(&key("clientAuth")).to_ascii_lowercase() {
            "need" | "" => ClientCertificatePolicy::Need,
            "want" => ClientCertificatePolicy::Want,
            "none" => ClientCertificatePolicy::None,
            _ => {
                let remedy = "use `need`, `want` or `none`";
                return Err(values.refuse(&key("clientAuth"), "invalid value", remedy));
            }
        };

        let mut stores = TlsStores {
            family,
            key: store(values, family, KEY_STORE),
            trust: store(values, family, TRUST_STORE),
            client_key: store(values, family, CLIENT_KEY_STORE),
            server_trust: store(values, family, SERVER_TRUST_STORE),
            connects: family == "ssl.quorum.",
            revoked: revoked(values, family)?,
            protocols,
            ciphers,
            clients,
            // As in ZooKeeper, `hostnameVerification=false` also disables the check for clients.
            checks_hosts: values.flag(&key("clientHostnameVerification"))
                & !is_off(values, &key("hostnameVerification")),
            initial_stamps: Vec::new(),
        };
        stores.initial_stamps = stores.stamps();
        Ok(stores)
    }

    /// Removes the separate stores for each direction, because ZooKeeper's admin port uses only the
    /// common quorum stores.
    pub fn for_admin_port(self) -> TlsStores {
        let stores = TlsStores { client_key: None, server_trust: None, connects: false, ..self };
        TlsStores { initial_stamps: stores.stamps(), ..stores }
    }

    /// Falls back to the service manager's credentials `tls-keystore`, `tls-keystore-password` and
    /// `tls-truststore` for any store or password that is not configured.
    pub fn apply_credentials(&mut self, directory: Option<&Path>) {
        self.key = with_credentials(self.key.take(), KEY_STORE, directory);
        self.trust = with_credentials(self.trust.take(), TRUST_STORE, directory);
        self.initial_stamps = self.stamps();
    }

    /// Lets a configuration check assume that a stopped unit will receive its missing stores as
    /// credentials. The check then warns that it cannot read them, instead of failing.
    pub fn assume_credentials(&mut self, source: &SettingsSource) {
        if let Some(directory) = &source.credentials
            && source.check_scope.is_some_and(|scope| scope < ErrorScope::Process)
            && directory.starts_with(CREDENTIALS_ROOT)
            && !has_credentials(directory)
        {
            self.key.get_or_insert_with(|| credential_store(directory, KEY_STORE));
            self.trust.get_or_insert_with(|| credential_store(directory, TRUST_STORE));
        }
    }

    /// Records the effective values, including store paths that came from credentials.
    pub fn record_effective(&self, values: &SettingValues) {
        for name in [KEY_STORE, TRUST_STORE, CLIENT_KEY_STORE, SERVER_TRUST_STORE] {
            if let Some(file) = self.file(name) {
                values.set_effective(&self.location_key(name), file.path.display());
            }
        }
        let client_auth = format!("{:?}", self.clients).to_ascii_lowercase();
        values.set_effective(&format!("{}clientAuth", self.family), client_auth);
    }

    /// Returns whether incoming and outgoing connections use different stores.
    pub fn has_separate_stores(&self) -> bool {
        self.names(TlsDirection::Incoming) != self.names(TlsDirection::Outgoing)
    }

    /// Returns whether incoming certificates must be verified, but no trust store is configured.
    pub fn lacks_trust_store(&self) -> bool {
        let [_, trust_store] = self.names(TlsDirection::Incoming);
        self.file(trust_store).is_none() && self.clients != ClientCertificatePolicy::None
    }

    /// Returns the setting that names the key store for `direction`.
    pub fn key_store_setting(&self, direction: TlsDirection) -> String {
        let [key_store, _] = self.names(direction);
        self.location_key(key_store)
    }

    /// Returns the path of the key store for `direction`, for use in log messages.
    pub fn key_store_path(&self, direction: TlsDirection) -> String {
        let [key_store, _] = self.names(direction);
        self.file(key_store).map_or(String::new(), |file| file.path.display().to_string())
    }

    fn names(&self, direction: TlsDirection) -> [&'static str; 2] {
        direction.store_names(|name| self.file(name).is_some())
    }

    fn file(&self, name: &str) -> Option<&StoreFile> {
        match name {
            KEY_STORE => self.key.as_ref(),
            TRUST_STORE => self.trust.as_ref(),
            CLIENT_KEY_STORE => self.client_key.as_ref(),
            SERVER_TRUST_STORE => self.server_trust.as_ref(),
            _ => unreachable!("{name} is not the name of a store"),
        }
    }

    fn location_key(&self, name: &str) -> String {
        format!("{}{name}.location", self.family)
    }

    /// Reads and decrypts the stores for `direction`, which can take up to a second. The
    /// revocation lists apply to both directions.
    ///
    /// # Errors
    /// Fails if a store cannot be read, or if its contents are unusable.
    pub fn open(&self, direction: TlsDirection) -> Result<LoadedTlsStores, TlsStoreError> {
        let mut tls = TlsConfig {
            protocols: self.protocols,
            ciphers: self.ciphers.clone(),
            client_certificates: self.clients,
            clients_are_hosts: self.checks_hosts || self.family == "ssl.quorum.",
            hostname_verification: HostnameVerification::Unchecked,
            ..TlsConfig::default()
        };
        let mut warnings = Vec::new();
        let mut own = None;
        let [key_store, trust_store] = self.names(direction);
        if let Some(file) = self.file(key_store) {
            let identity = self.load_store(key_store, file, &mut warnings, store::load_identity)?;
            own = identity.chain.first().and_then(|leaf| certificate::read(leaf).ok());
            tls.chain = identity.chain;
            tls.key = Some(identity.key);
        }
        if let Some(file) = self.file(trust_store) {
            tls.trusted = self.load_store(trust_store, file, &mut warnings, store::load_trusted)?;
        }
        if let Some(path) = &self.revoked {
            let bytes = read(path, store::CRL_BYTES_MAX as u64);
            let bytes = bytes.map_err(|error| self.read_error("crlFile", path, &error))?;
            tls.revoked = store::load_crls(&bytes)
                .map_err(|error| self.store_error("crlFile", path, error.to_string()))?;
        }
        Ok(LoadedTlsStores { tls, certificate: own, warnings })
    }

    fn load_store<T>(
        &self,
        name: &str,
        file: &StoreFile,
        warnings: &mut Vec<(String, String)>,
        open: impl Fn(&[u8], &str) -> Result<LoadedStore<T>, StoreError>,
    ) -> Result<T, TlsStoreError> {
        let key = |suffix: &str| format!("{}{name}.{suffix}", self.family);
        let location = format!("{name}.location");
        let read_error = |path: &Path, error: io::Error| self.read_error(&location, path, &error);

        let bytes = read(&file.path, store::BYTES_MAX as u64);
        let password = match &file.password {
            StorePassword::Text(text) => text.clone(),
            StorePassword::File(path) => {
                let contents = PasswordFile::read(path).map_err(|error| read_error(path, error))?;
                if std::fs::metadata(path).is_ok_and(|meta| meta.mode() & 0o004 != 0) {
                    let text = "every user can read this password; run chmod o-r on the file";
                    warnings.push((key("passwordPath"), format!("{}: {text}", path.display())));
                }
                let opens = |password: &str| {
                    bytes.as_ref().is_ok_and(|bytes| open(bytes, password).is_ok())
                };
                contents.store_password(opens).map_err(|error| read_error(path, error))?
            }
        };
        let bytes = bytes.map_err(|error| read_error(&file.path, error))?;

        let store_error = |error: StoreError| {
            // The password may be a credential that only the server's systemd unit can read.
            let is_locked = matches!(
                error,
                StoreError::WrongPassword | StoreError::Key(store::KeyError::NoPassword)
            ) && password.is_empty();
            if !is_locked {
                return self.store_error(&location, &file.path, error.to_string());
            }
            let text = format!("the store needs a password; set {}{name}.password", self.family);
            let scope =
                if Path::new(SYSTEMD).exists() { ErrorScope::Process } else { ErrorScope::Host };
            TlsStoreError { scope, ..self.store_error(&location, &file.path, text) }
        };
        let loaded = open(&bytes, &password).map_err(store_error)?;
        for text in loaded.warnings {
            warnings.push((key("location"), format!("{}: {text}", file.path.display())));
        }
        Ok(loaded.value)
    }

    fn store_error(&self, name: &str, path: &Path, text: String) -> TlsStoreError {
        let key = format!("{}{name}", self.family);
        let text = format!("{}: {text}", path.display());
        TlsStoreError { key, text, is_transient: false, scope: ErrorScope::Anywhere }
    }

    fn read_error(&self, name: &str, path: &Path, error: &io::Error) -> TlsStoreError {
        TlsStoreError {
            is_transient: files::is_transient(error),
            scope: files::error_scope(path, error),
            ..self.store_error(name, path, files::describe_read_error(error))
        }
    }

    /// Attributes a TLS configuration error to the setting that names the responsible file.
    pub fn config_error(&self, direction: TlsDirection, refusal: &TlsConfigError) -> TlsStoreError {
        use TlsConfigError::{NothingTrusted, Revoked, Trusted};
        let [key_store, trust_store] = self.names(direction);
        let key = match refusal {
            Revoked { .. } => format!("{}crlFile", self.family),
            NothingTrusted | Trusted { .. } => self.location_key(trust_store),
            _ => self.location_key(key_store),
        };
        let text = refusal.to_string();
        TlsStoreError { key, text, is_transient: false, scope: ErrorScope::Anywhere }
    }

    /// Returns stamps that differ when a file has changed. Follows symbolic links, which Kubernetes
    /// replaces instead of the files.
    pub fn stamps(&self) -> Vec<FileStamp> {
        let mut paths: Vec<&Path> = self.revoked.iter().map(PathBuf::as_path).collect();
        let mut names = Vec::from(self.names(TlsDirection::Incoming));
        if self.connects && self.has_separate_stores() {
            names.extend(self.names(TlsDirection::Outgoing));
        }
        for file in names.into_iter().filter_map(|name| self.file(name)) {
            paths.push(&file.path);
            if let StorePassword::File(path) = &file.password {
                paths.push(path);
            }
        }
        paths.into_iter().map(stamp).collect()
    }
}

/// Returns the current stamp of a file. The ctime changes on every write, `chmod` or `chown`.
pub fn stamp(path: &Path) -> FileStamp {
    let meta = std::fs::metadata(path).ok();
    (
        path.to_owned(),
        meta.map(|meta| (meta.dev(), meta.ino(), meta.len(), meta.ctime(), meta.ctime_nsec())),
    )
}

/// Returns whether a file has changed so recently that a periodic check should leave it for the next
/// one. The clients of any user or CA that is still missing from it would be disconnected.
pub fn may_be_half_written(path: &Path) -> bool {
    const SETTLE_TIME: std::time::Duration = std::time::Duration::from_secs(1);
    let modified = path.metadata().and_then(|metadata| metadata.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < SETTLE_TIME))
}

fn read(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Attributes a parser's error or warnings to the setting `key`.
fn report_parsed<T>(
    values: &SettingValues,
    key: &str,
    parsed: Result<(T, Vec<String>), String>,
) -> Result<T, SettingError> {
    let (value, warnings) = parsed.map_err(|reason| values.refuse(key, &reason, ""))?;
    for text in warnings {
        values.warn(key, text);
    }
    Ok(value)
}

/// Returns whether a `protocol` value enables both TLS 1.2 and TLS 1.3.
///
/// Java's generic names `TLS` and `SSL` always do. As in ZooKeeper, `TLSv1.3` also enables both
/// versions, except on the client port.
fn means_both_versions(family: &str, protocol: &str) -> bool {
    let protocol = protocol.trim();
    let is_generic = ["TLS", "SSL"].iter().any(|name| protocol.eq_ignore_ascii_case(name));
    is_generic || (family != "ssl." && protocol == "TLSv1.3")
}

/// Returns the path of the CRL file. Only local files are supported, because a network lookup for
/// each client would make the server depend on other services.
fn revoked(values: &SettingValues, family: &str) -> Result<Option<PathBuf>, SettingError> {
    let key = format!("{family}crl");
    let file = format!("{family}crlFile");
    let given = paths::file(values, &file);
    if values.flag(&key) && given.is_none() {
        let reason = "this server does not download certificate revocation lists";
        return Err(values.refuse(
            &key,
            reason,
            &format!("provide the lists in a local file with {file}=/path"),
        ));
    }
    Ok(given)
}

/// Rejects unsupported settings that affect access control, since ignoring them would be unsafe.
fn reject_unsupported(values: &SettingValues, family: &str) -> Result<(), SettingError> {
    let key = |name: &str| format!("{family}{name}");
    let ocsp = key("ocsp");
    if values.flag(&ocsp) {
        let remedy =
            format!("use a certificate revocation list instead, with {family}crlFile=/path");
        return Err(values.refuse(&ocsp, "this server does not support OCSP", &remedy));
    }
    let supplier = key("context.supplier.class");
    if values.text(&supplier).is_some_and(|text| !text.is_empty()) {
        let remedy =
            format!("configure TLS with {family}keyStore.location and the related settings");
        return Err(values.refuse(&supplier, "zk-agent cannot load a Java class", &remedy));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::values::SettingOrigin;

    #[test]
    fn members_and_verified_clients_are_treated_as_hosts() {
        let are_hosts = |values: &SettingValues, family| {
            TlsStores::read(values, family)
                .unwrap()
                .open(TlsDirection::Incoming)
                .unwrap()
                .tls
                .clients_are_hosts
        };
        let mut values = SettingValues::default();
        values.set("ssl.quorum.clientHostnameVerification", "false", SettingOrigin::CommandLine);
        assert!(are_hosts(&values, "ssl.quorum."));
        assert!(!are_hosts(&values, "ssl."));
        values.set("ssl.clientHostnameVerification", "true", SettingOrigin::CommandLine);
        assert!(are_hosts(&values, "ssl."));
    }

    #[test]
    fn only_the_stores_in_use_are_watched() {
        let mut values = SettingValues::default();
        for family in ["ssl.", "ssl.quorum."] {
            for name in [KEY_STORE, TRUST_STORE, CLIENT_KEY_STORE, SERVER_TRUST_STORE] {
                values.set(&format!("{family}{name}.location"), name, SettingOrigin::CommandLine);
            }
        }
        let read = |family| TlsStores::read(&values, family).unwrap();
        let watched = |stores: TlsStores| -> Vec<_> {
            assert_eq!(stores.stamps(), stores.initial_stamps);
            stores.stamps().iter().map(|(path, _)| path.file_name().unwrap().to_owned()).collect()
        };
        assert_eq!(watched(read("ssl.")), [KEY_STORE, SERVER_TRUST_STORE]);
        assert_eq!(
            watched(read("ssl.quorum.")),
            [KEY_STORE, SERVER_TRUST_STORE, CLIENT_KEY_STORE, TRUST_STORE]
        );
        assert_eq!(watched(read("ssl.quorum.").for_admin_port()), [KEY_STORE, TRUST_STORE]);
    }

    #[test]
    fn credentials_stand_in_for_what_is_not_named() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        for name in ["tls-keystore", "tls-keystore-password", "tls-truststore"] {
            std::fs::write(dir.join(name), "x").unwrap();
        }
        let read = |given: &[(&str, &str)]| {
            let mut values = SettingValues::default();
            for (key, value) in given {
                values.set(key, value, SettingOrigin::CommandLine);
            }
            let mut stores = TlsStores::read(&values, "ssl.").unwrap();
            stores.apply_credentials(Some(dir));
            let key = stores.key.unwrap();
            let is_credential =
                matches!(key.password, StorePassword::File(path) if path.starts_with(dir));
            (key.path, is_credential, stores.trust.unwrap().path)
        };
        let key = dir.join("tls-keystore");
        let trust = dir.join("tls-truststore");
        assert_eq!(read(&[]), (key, true, trust.clone()));
        let named = [("ssl.keyStore.location", "/k"), ("ssl.keyStore.password", "hidden")];
        assert_eq!(read(&named[..1]), (PathBuf::from("/k"), true, trust.clone()));
        assert_eq!(read(&named), (PathBuf::from("/k"), false, trust));
    }
}
