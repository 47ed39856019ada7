//! The servers, credentials and timeouts with which a command connects.

use std::time::Duration;

use zk_wire::Acl;
use zkclient::{Sasl, Tls};

use crate::base::failure::{CommandFailure, Result};
use crate::session::four_letter::Endpoint;
use crate::session::secure::ConnectionSecurity;

/// The settings for opening a session.
#[derive(Clone, Debug)]
pub struct ConnectOptions {
    /// The connection string, such as `host:port,host:port/chroot`.
    pub servers: String,
    /// The session timeout to request from the server.
    pub session_timeout_ms: i32,
    /// The timeout for connecting and for each request.
    pub call_timeout_ms: u64,
    /// The identities to add to the session, as pairs of scheme and credentials.
    pub auth: Vec<(String, Vec<u8>)>,
    pub security: ConnectionSecurity,
    pub sasl: Option<Sasl>,
    /// The ACL of the znodes that locks and elections create.
    pub default_acl: Vec<Acl>,
}

impl ConnectOptions {
    pub fn tls(&self) -> Option<&Tls> {
        self.security.tls()
    }

    /// Replaces the TLS settings. Fails if their files cannot be loaded.
    pub fn with_tls(self, tls: Tls) -> Result<ConnectOptions> {
        let security = ConnectionSecurity::load(Some(tls), self.sasl.as_ref())
            .map_err(|error| CommandFailure::failed(error.into_error().to_string()))?;
        Ok(ConnectOptions { security, ..self })
    }

    /// Returns the settings for a session on the plaintext port at `address`.
    pub fn for_plain_port(&self, address: &str) -> ConnectOptions {
        ConnectOptions {
            servers: address.to_owned(),
            security: ConnectionSecurity::default(),
            ..self.clone()
        }
    }

    /// Returns the endpoint for sending four-letter words to `address` with these settings.
    pub fn endpoint(&self, address: &str) -> Endpoint {
        Endpoint {
            address: address.to_owned(),
            security: self.security.loaded().clone(),
            timeout: Duration::from_millis(self.call_timeout_ms),
        }
    }

    pub fn endpoints(&self, addresses: &[String]) -> Vec<Endpoint> {
        addresses.iter().map(|address| self.endpoint(address)).collect()
    }
}
