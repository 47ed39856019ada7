//! Locates the key stores and trust stores in a server's configuration, and reads their passwords.

use std::path::{Path, PathBuf};

use zk_config::ServerConfig;
use zk_config::packaged_unit::find_credentials;
use zk_config::password::{PasswordFile, PasswordFilePart};
use zk_config::tls_stores::{
    self, CLIENT_KEY_STORE, KEY_STORE, SERVER_TRUST_STORE, StoreFile, StorePassword, TlsDirection,
};
use zk_secure::store;
use zkclient::Tls;

use crate::base::failure::Result;
use crate::base::host::invalid_file;
use crate::output::printer::print_notice;

/// Reads a store password from a file.
pub fn password(path: &Path) -> Result<String> {
    let file = PasswordFile::read(path).map_err(|error| invalid_file(path, error))?;
    if let Some(warning) = file.warning(PasswordFilePart::AllLines) {
        print_notice(&format!("{}: {warning}", path.display()));
    }
    file.text(PasswordFilePart::AllLines).map_err(|error| invalid_file(path, error))
}

/// Returns the names of the key store and the trust store that `family` uses for `direction`.
pub fn names(config: &ServerConfig, family: &str, direction: TlsDirection) -> [&'static str; 2] {
    direction.store_names(|name| tls_stores::store(config.values(), family, name).is_some())
}

/// Returns the path and password of a configured store. `family` is a key prefix such as `ssl.`,
/// and `name` is a store name such as [`KEY_STORE`].
pub fn configured(
    config: &ServerConfig,
    family: &str,
    name: &str,
) -> Result<Option<(PathBuf, String)>> {
    let mut file = tls_stores::store(config.values(), family, name);
    if family == "ssl." {
        let credentials = find_credentials(config.source().file.as_deref());
        file = tls_stores::with_credentials(file, name, credentials.as_deref());
    }
    let Some(StoreFile { path, password }) = file else {
        return Ok(None);
    };
    let opens = |password: &str| {
        std::fs::read(&path).is_ok_and(|bytes| match name {
            KEY_STORE | CLIENT_KEY_STORE => store::load_identity(&bytes, password).is_ok(),
            _ => store::load_trusted(&bytes, password).is_ok(),
        })
    };
    let password = match password {
        StorePassword::Text(text) => text,
        StorePassword::File(file) => PasswordFile::read(&file)
            .and_then(|contents| contents.store_password(opens))
            .map_err(|error| invalid_file(&file, error))?,
    };
    Ok(Some((path, password)))
}

/// Builds client TLS settings from the server's own stores, for connecting to other members.
pub fn client_tls(config: &ServerConfig) -> Result<Option<Tls>> {
    let [key_store, trust_store] = names(config, "ssl.", TlsDirection::Outgoing);
    // A server needs no `trustStore` if it has a `server.trustStore`, whose CAs may then have issued
    // the servers' certificates too.
    let trusted = match configured(config, "ssl.", trust_store)? {
        None => configured(config, "ssl.", SERVER_TRUST_STORE)?,
        trusted => trusted,
    };
    let stores = trusted.zip(configured(config, "ssl.", key_store)?);
    Ok(stores.map(|((ca, ca_password), (own, password))| Tls {
        ca_password,
        certificate: Some(own.into()),
        password,
        ..Tls::new(ca)
    }))
}
