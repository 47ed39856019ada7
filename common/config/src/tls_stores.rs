//! Reads the locations and passwords of the configured key stores and trust stores.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::names::QUORUM_MEMBERS;
use crate::paths;
use crate::values::{SettingError, SettingValues};
use crate::warning_kind::WarningKind::Unused;

/// The names of the stores. A store's settings have the form `FAMILY` `NAME` `.location`.
pub const KEY_STORE: &str = "keyStore";
pub const TRUST_STORE: &str = "trustStore";
pub const CLIENT_KEY_STORE: &str = "client.keyStore";
pub const SERVER_TRUST_STORE: &str = "server.trustStore";

/// Whether a connection is accepted or opened, which determines the stores that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsDirection {
    Incoming,
    Outgoing,
}

impl TlsDirection {
    /// Returns the names of the key store and the trust store for this direction. `has_location`
    /// returns whether the store with a given name is configured.
    ///
    /// As in ZooKeeper 3.10, a separate store replaces the common one completely, including its
    /// password.
    pub fn store_names(self, has_location: impl Fn(&str) -> bool) -> [&'static str; 2] {
        match self {
            Self::Incoming if has_location(SERVER_TRUST_STORE) => [KEY_STORE, SERVER_TRUST_STORE],
            Self::Outgoing if has_location(CLIENT_KEY_STORE) => [CLIENT_KEY_STORE, TRUST_STORE],
            _ => [KEY_STORE, TRUST_STORE],
        }
    }
}

/// The location and password of a key store or trust store.
#[derive(Clone, PartialEq, Eq)]
pub struct StoreFile {
    pub path: PathBuf,
    pub password: StorePassword,
}

#[derive(Clone, PartialEq, Eq)]
pub enum StorePassword {
    Text(String),
    /// A file that contains the password, as read by
    /// [`crate::password::PasswordFile::store_password`].
    File(PathBuf),
}

impl fmt::Debug for StoreFile {
    /// Prints only the path, to keep the password out of logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}

/// Reads the settings of one store. `family` is a key prefix such as `ssl.`, and `name` is a store
/// name such as [`KEY_STORE`].
pub fn store(values: &SettingValues, family: &str, name: &str) -> Option<StoreFile> {
    // The metrics port has no separate stores.
    if !family.starts_with("ssl.") && [CLIENT_KEY_STORE, SERVER_TRUST_STORE].contains(&name) {
        return None;
    }
    let key = |suffix: &str| format!("{family}{name}.{suffix}");
    let path = paths::file(values, &key("location"))?;
    let password = match paths::file(values, &key("passwordPath")) {
        Some(file) => StorePassword::File(file),
        None => StorePassword::Text(values.text_or_default(&key("password")).to_owned()),
    };
    Some(StoreFile { path, password })
}

/// Completes the client store `name` with the credentials in `directory`. A credential is used only
/// for a location or password that is not configured.
pub fn with_credentials(
    configured: Option<StoreFile>,
    name: &str,
    directory: Option<&Path>,
) -> Option<StoreFile> {
    if ![KEY_STORE, TRUST_STORE].contains(&name) {
        return configured;
    }
    let Some(directory) = directory else { return configured };
    let credential = credential_store(directory, name);
    let mut store = configured.or(credential.path.exists().then_some(credential))?;
    let password_file = directory.join("tls-keystore-password");
    if name == KEY_STORE
        && matches!(&store.password, StorePassword::Text(text) if text.is_empty())
        && password_file.exists()
    {
        store.password = StorePassword::File(password_file);
    }
    Some(store)
}

/// Returns the credential `tls-keystore` or `tls-truststore`, whether or not it exists.
pub fn credential_store(directory: &Path, name: &str) -> StoreFile {
    let path = directory.join(format!("tls-{}", name.to_ascii_lowercase()));
    StoreFile { path, password: StorePassword::Text(String::new()) }
}

/// Returns whether the admin port accepts HTTPS, and therefore needs a key store.
pub fn admin_uses_tls(values: &SettingValues) -> bool {
    values.flag("admin.forceHttps") || values.flag("admin.portUnification")
}

/// Returns whether `key` is explicitly set to `false`.
pub fn is_off(values: &SettingValues, key: &str) -> bool {
    values.text(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("false"))
}

/// Whether a member's certificate must name the host in its server line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberNameCheck {
    Required,
    Warned,
    Ignored,
}

/// Reads `ssl.quorum.members`, whose default depends on `ssl.quorum.hostnameVerification`.
///
/// # Errors
/// Fails if the value is not `true`, `warn` or `false`.
pub fn member_name_check(values: &SettingValues) -> Result<MemberNameCheck, SettingError> {
    const VERIFICATION_KEY: &str = "ssl.quorum.hostnameVerification";
    const UNCHECKED_WARNING: &str =
        "every certificate from a trusted CA is accepted as a member, even a client certificate";
    let given = values.text(QUORUM_MEMBERS).map(|text| text.trim().to_ascii_lowercase());
    match given.as_deref() {
        None | Some("") if is_off(values, VERIFICATION_KEY) => {
            values.warn(
                VERIFICATION_KEY,
                format!("{UNCHECKED_WARNING}; remove this setting, or set ssl.quorum.members=true"),
            );
            Ok(MemberNameCheck::Ignored)
        }
        None | Some("" | "true") => {
            let key = "ssl.quorum.clientHostnameVerification";
            if is_off(values, key) {
                let text = Unused.with(
                    "has no effect: certificates are checked against the server.N lines; set \
                     ssl.quorum.members=warn if the certificates do not name those hosts",
                );
                values.warn(key, text);
            }
            Ok(MemberNameCheck::Required)
        }
        Some("warn") => Ok(MemberNameCheck::Warned),
        Some("false") => {
            values.warn(QUORUM_MEMBERS, UNCHECKED_WARNING);
            Ok(MemberNameCheck::Ignored)
        }
        Some(_) => {
            let remedy = "use `true`, `warn` or `false`";
            Err(values.refuse(QUORUM_MEMBERS, "invalid value", remedy))
        }
    }
}
