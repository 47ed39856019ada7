//! The key stores and trust stores that a server's settings name.

use std::path::Path;

use zk_wire::properties::Document;
use zkclient::Tls;

use crate::base::failure::{Failure, Result, exit};

/// The password in a file.
pub fn password(path: &Path) -> Result<String> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| Failure::new(exit::FAILED, format!("{}: {error}", path.display())))?;
    Ok(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
}

/// The file and the password of the store `name`, such as `keyStore`, in a family such as `ssl.`.
pub fn named<'a>(
    settings: &'a Document,
    family: &str,
    name: &str,
) -> Result<Option<(&'a Path, String)>> {
    let value = |suffix| settings.value(&format!("{family}{name}.{suffix}"));
    let password = match value("passwordPath") {
        Some(path) => password(Path::new(path))?,
        None => value("password").unwrap_or_default().to_owned(),
    };
    Ok(value("location").map(|path| (Path::new(path), password)))
}

/// The server's own stores, for asking the client ports of other members; `None` if the settings
/// do not name them.
pub fn as_client(settings: &Document) -> Result<Option<Tls>> {
    let stores = named(settings, "ssl.", "trustStore")?.zip(named(settings, "ssl.", "keyStore")?);
    Ok(stores.map(|((ca, ca_password), (own, password))| {
        let certificate = Some(own.to_owned().into());
        Tls { ca_password, certificate, password, ..Tls::new(ca.to_owned()) }
    }))
}
