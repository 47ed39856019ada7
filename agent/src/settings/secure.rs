//! TLS for clients: which port, and what it needs.

use std::net::SocketAddr;

use zk_secure::identity::ClientId;
use zk_secure::tls::{ClientCertificates, Server};

use crate::settings::ids;
use crate::settings::source::Source;
use crate::settings::stores::{Fault, Opened, Stores};
use crate::settings::values::{Refusal, Scope, Values};

/// The settings of TLS for clients.
#[derive(Clone, Debug)]
pub struct SecureSettings {
    /// An additional port for TLS only.
    pub address: Option<SocketAddr>,
    /// Certificates, and how they are used.
    pub stores: Stores,
    /// The TLS server built from the stores, and the expiry of our certificate in seconds since
    /// 1970; `None` if the settings are only checked.
    pub opened: Option<(Server, Option<i64>)>,
    /// Which part of a certificate is the client's id.
    pub ids: ClientId,
    /// Most concurrent handshakes.
    pub handshakes_max: Option<usize>,
    /// Whether handshakes are refused while clients are not served.
    pub drops_early: bool,
}

/// Reads the settings, when a port for TLS is wanted.
///
/// # Errors
/// If a value is invalid, or a store cannot be used.
pub fn read(
    values: &Values,
    address: Option<SocketAddr>,
    source: &Source,
) -> Result<SecureSettings, Refusal> {
    const PROVIDER: &str = "ssl.authProvider";
    let provider = values.word(PROVIDER);
    if !["x509", ""].contains(&provider) {
        let remedy = "leave it out: certificates are checked by the scheme x509".to_owned();
        return Err(values.refuse(PROVIDER, "no such scheme for certificates", remedy));
    }

    let mut stores = Stores::read(values, "ssl.")?;
    stores.take_credentials(source.credentials.as_deref());
    stores.settle(values);
    if stores.key.is_none() {
        let remedy = "name the file with the server's certificate and key".to_owned();
        return Err(values.refuse("ssl.keyStore.location", "not given, and TLS needs it", remedy));
    }
    if stores.trust.is_none() && stores.clients != ClientCertificates::None {
        let remedy = "name the file with the certificates of the CA; or set ssl.clientAuth=none";
        let reason = "not given, and clients have to show certificates";
        return Err(values.refuse("ssl.trustStore.location", reason, remedy.to_owned()));
    }

    let handshakes = values.int("netty.server.outstandingHandshake.limit")?;
    let mut settings = SecureSettings {
        address,
        stores,
        opened: None,
        ids: ids::read(values)?,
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
        // The files may exist only on the target host.
        Err(error) => defer(values, error),
    }
    Ok(settings)
}

/// Opens the stores of a server.
///
/// # Errors
/// When they cannot be used.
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

/// Defers an error of the stores as a refusal.
pub fn defer(values: &Values, error: Fault) {
    let refusal = values.refuse(&error.key, &error.text, String::new());
    values.defer(error.scope, Refusal { may_pass: error.may_pass, ..refusal });
}
