//! Reads the TLS settings for client connections.

use std::net::SocketAddr;

use zk_secure::identity::ClientId;
use zk_secure::tls::{ClientCertificates, Server};

use crate::settings::certificate_identity;
use crate::settings::source::Source;
use crate::settings::stores::{Fault, Opened, Stores};
use crate::settings::values::{Refusal, Scope, Values};

/// The TLS settings for client connections.
#[derive(Clone, Debug)]
pub struct SecureSettings {
    /// The address of the TLS-only port, if there is one in addition to the main client port.
    pub address: Option<SocketAddr>,
    pub stores: Stores,
    /// The TLS server and its certificate's expiry time in seconds since the Unix epoch. This is
    /// `None` if a configuration check could not open the stores.
    pub opened: Option<(Server, Option<i64>)>,
    /// The part of a certificate that identifies the client.
    pub ids: ClientId,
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
    values: &Values,
    address: Option<SocketAddr>,
    source: &Source,
) -> Result<SecureSettings, Refusal> {
    const PROVIDER: &str = "ssl.authProvider";
    let provider = values.word(PROVIDER);
    if !["x509", ""].contains(&provider) {
        let remedy = "remove this setting to use the x509 scheme".to_owned();
        return Err(values.refuse(PROVIDER, "unsupported scheme for client certificates", remedy));
    }

    let mut stores = Stores::read(values, "ssl.")?;
    stores.take_credentials(source.credentials.as_deref());
    stores.settle(values);
    if stores.key.is_none() {
        let remedy = "set it to the file that contains the server's certificate and key".to_owned();
        return Err(values.refuse("ssl.keyStore.location", "not set, but TLS requires it", remedy));
    }
    if stores.trust.is_none() && stores.clients != ClientCertificates::None {
        let remedy =
            "set it to the file that contains the CA certificates, or set ssl.clientAuth=none";
        let reason = "not set, but it is required to verify client certificates";
        return Err(values.refuse("ssl.trustStore.location", reason, remedy.to_owned()));
    }

    let handshakes = values.int("netty.server.outstandingHandshake.limit")?;
    let mut settings = SecureSettings {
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
            settings.opened = Some((server, opened.own.map(|own| own.not_after)));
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
pub fn open(stores: &Stores) -> Result<(Server, Opened), Fault> {
    let opened = stores.open()?;
    let server = Server::new(&opened.tls).map_err(|refusal| Fault {
        key: stores.key_of(&refusal),
        text: refusal.to_string(),
        may_pass: false,
        scope: Scope::Anywhere,
    })?;
    Ok((server, opened))
}

/// Records a failure to open the stores as a deferred configuration error.
pub fn defer(values: &Values, error: Fault) {
    let refusal = values.refuse(&error.key, &error.text, String::new());
    values.defer(error.scope, Refusal { may_pass: error.may_pass, ..refusal });
}
