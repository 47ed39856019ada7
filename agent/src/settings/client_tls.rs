//! Reads the TLS settings for client connections.

use std::net::SocketAddr;

use zk_config::tls_stores::TlsDirection;
use zk_secure::identity::ClientIdSource;
use zk_secure::tls::TlsServer;

use crate::settings::certificate_identity;
use crate::settings::source::SettingsSource;
use crate::settings::tls_stores::{LoadedTlsStores, TlsStoreError, TlsStores};
use crate::settings::values::{SettingError, SettingValues};

/// The TLS settings for client connections.
#[derive(Clone, Debug)]
pub struct ClientTlsSettings {
    /// The address of the TLS-only port, if there is one in addition to the main client port.
    pub address: Option<SocketAddr>,
    pub stores: TlsStores,
    /// The TLS server and its certificate's expiry time in seconds since the Unix epoch. This is
    /// `None` if a configuration check could not open the stores.
    pub opened: Option<(TlsServer, Option<i64>)>,
    /// The part of a certificate that identifies the client.
    pub ids: ClientIdSource,
    /// The maximum number of concurrent handshakes, if there is a limit.
    pub handshakes_max: Option<usize>,
    /// Whether to close new connections before the handshake while the server is not serving
    /// clients.
    pub drops_early: bool,
}

/// Reads the client TLS settings. Call this only if a client port accepts TLS.
///
/// # Errors
/// Fails if a value is invalid, or if a required store is not configured.
pub fn read(
    values: &SettingValues,
    address: Option<SocketAddr>,
    source: &SettingsSource,
) -> Result<ClientTlsSettings, SettingError> {
    const PROVIDER: &str = "ssl.authProvider";
    let provider = values.text_or_default(PROVIDER);
    if !["x509", ""].contains(&provider) {
        let remedy = "remove this setting to use the x509 scheme";
        return Err(values.refuse(PROVIDER, "unsupported scheme for client certificates", remedy));
    }

    let mut stores = TlsStores::read(values, "ssl.")?;
    stores.apply_credentials(source.credentials.as_deref());
    stores.assume_credentials(source);
    stores.record_effective(values);
    if stores.key.is_none() {
        let remedy = "set it to the file that contains the server's certificate and key";
        return Err(values.refuse("ssl.keyStore.location", "not set, but TLS requires it", remedy));
    }
    if stores.lacks_trust_store() {
        let remedy =
            "set it to the file that contains the CA certificates, or set ssl.clientAuth=none";
        let reason = "not set, but it is required to verify client certificates";
        return Err(values.refuse("ssl.trustStore.location", reason, remedy));
    }

    let handshakes = values.int("netty.server.outstandingHandshake.limit")?;
    let mut settings = ClientTlsSettings {
        address,
        stores,
        opened: None,
        ids: certificate_identity::read(values)?,
        handshakes_max: usize::try_from(handshakes).ok().filter(|limit| *limit > 0),
        drops_early: values.flag("netty.server.earlyDropSecureConnectionHandshakes"),
    };
    match open(&settings.stores) {
        Ok((server, opened)) => {
            for (key, text) in opened.warnings {
                values.warn_at(values.origin(&key), &key, text);
            }
            settings.opened = Some((server, opened.certificate.map(|own| own.not_after)));
        }
        // This may be a configuration check for another host, where the files do exist.
        Err(error) => defer(values, error),
    }
    Ok(settings)
}

/// Opens the stores and builds a TLS server from them.
///
/// # Errors
/// Fails if a store cannot be read, or if its contents are unusable.
pub fn open(stores: &TlsStores) -> Result<(TlsServer, LoadedTlsStores), TlsStoreError> {
    let opened = stores.open(TlsDirection::Incoming)?;
    let server = TlsServer::new(&opened.tls)
        .map_err(|refusal| stores.config_error(TlsDirection::Incoming, &refusal))?;
    Ok((server, opened))
}

/// Records a failure to open the stores as a deferred configuration error.
pub fn defer(values: &SettingValues, error: TlsStoreError) {
    let refusal = values.refuse(&error.key, &error.text, "");
    values.defer(error.scope, refusal.transient(error.is_transient));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::values::ErrorScope;

    #[test]
    fn only_a_check_assumes_the_credentials_of_a_stopped_unit() {
        let values = SettingValues::default();
        let source = |check_scope| SettingsSource {
            credentials: Some("/run/credentials/zk-agent@stopped.service".into()),
            check_scope,
            ..SettingsSource::default()
        };
        assert!(read(&values, None, &source(None)).is_err());
        assert!(read(&values, None, &source(Some(ErrorScope::Process))).is_err());
        assert!(read(&values, None, &source(Some(ErrorScope::Host))).is_ok());
        assert!(values.take_deferred().iter().all(|(_, scope)| *scope == ErrorScope::Process));
    }
}
