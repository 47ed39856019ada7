//! Tracks the settings under which client connections were admitted and authenticated.
//!
//! A restart preserves connections only if these settings are unchanged, so that no identity
//! outlives the rule that granted it. A changed SASL user affects only the connections that may
//! have logged in as that user.
//!
//! Values are stored as hashes. Settings that are not configured are left out, so that a release
//! with additional settings still produces the same fingerprint.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use zk_core::hash::hash;
use zk_secure::tls::ClientCertificatePolicy;

use super::keys::{ServerComponent, SettingKey};
use super::sasl::{SaslSettings, SaslVerifier};
use super::{PortTlsMode, ServerSettings};

/// Names the entry for the source of SASL logins, which a reload can replace.
const SASL_MECHANISM: &str = "the SASL mechanism, or the Kerberos principal, keytab or realm";

/// A fingerprint of the settings that control client access.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdmissionFingerprint {
    /// The hash of each setting's value, or 0 if a reload has changed the value.
    pub settings: BTreeMap<String, u64>,
    /// A hash of the name and password of each SASL user. Every open login is among them.
    pub users: BTreeSet<u64>,
}

/// The passwords with which a connection has logged in through SASL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaslLogins {
    /// The [`user_hash`] of each login. A connection can log in again after every restart.
    Known(BTreeSet<u64>),
    /// The connection comes from a release that recorded no logins, so it may be any user.
    Unknown,
}

impl Default for SaslLogins {
    fn default() -> SaslLogins {
        SaslLogins::Known(BTreeSet::new())
    }
}

/// A configuration change that invalidates existing connections.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} has changed")]
pub struct AdmissionChange(pub String);

fn affects_admission(key: &SettingKey) -> bool {
    let applies_to_clients = matches!(
        key.component,
        ServerComponent::Server | ServerComponent::Logins | ServerComponent::Sasl
    );
    applies_to_clients && key.binds_connections
}

fn affects_tls_admission(key: &SettingKey) -> bool {
    key.component == ServerComponent::ClientTls && key.binds_connections
}

/// Returns a hash of the name and password of each SASL user.
pub fn user_hashes(sasl: Option<&SaslSettings>) -> BTreeSet<u64> {
    let Some(SaslVerifier::DigestMd5(users)) = sasl.map(|sasl| &sasl.verifier) else {
        return BTreeSet::new();
    };
    users.iter().map(|(name, password)| user_hash(name, password)).collect()
}

/// Returns a hash that changes with the user's password.
pub fn user_hash(name: &str, password: &str) -> u64 {
    hash(hash(0, name.as_bytes()), password.as_bytes())
}

impl AdmissionFingerprint {
    pub fn of(settings: &ServerSettings) -> AdmissionFingerprint {
        let mut hashes: BTreeMap<_, _> = settings.effective.hashes(affects_admission).collect();
        // Use the resolved client address, since several different settings can define it.
        let port =
            format!("{} {}", settings.client_address, settings.client_kind == PortTlsMode::Secure);
        hashes.insert("the client port".to_owned(), hash(0, port.as_bytes()));
        if let Some(sasl) = &settings.sasl {
            hashes.insert(SASL_MECHANISM.to_owned(), sasl.kerberos_hash.unwrap_or(1));
        }
        AdmissionFingerprint { settings: hashes, users: user_hashes(settings.sasl.as_ref()) }
    }

    /// Returns the fingerprint of the settings on which only TLS connections depend. `ports` are
    /// the addresses that accept TLS.
    ///
    /// The stores and most of their options are left out, because each connection is verified
    /// against them.
    pub fn of_tls(settings: &ServerSettings, ports: &[SocketAddr]) -> AdmissionFingerprint {
        let mut hashes: BTreeMap<_, _> = settings.effective.hashes(affects_tls_admission).collect();
        let ports = Vec::from_iter(ports.iter().map(ToString::to_string)).join(" ");
        hashes.insert("the TLS client port".to_owned(), hash(0, ports.as_bytes()));
        let mut fingerprint = AdmissionFingerprint { settings: hashes, users: BTreeSet::new() };
        fingerprint.record_client_auth(settings);
        fingerprint
    }

    /// Records if clients are not asked for certificates, at startup or after a reload. Such a
    /// client may have a certificate that would identify it on a new connection.
    pub fn record_client_auth(&mut self, settings: &ServerSettings) {
        let policy = settings.secure.as_ref().map(|secure| secure.stores.clients);
        if policy == Some(ClientCertificatePolicy::None) {
            self.settings.insert("ssl.clientAuth".to_owned(), 1);
        }
    }

    fn differing<'a>(
        &'a self,
        other: &'a AdmissionFingerprint,
    ) -> impl Iterator<Item = &'a String> {
        let names = self.settings.keys().chain(other.settings.keys());
        names.filter(|name| self.settings.get(*name) != other.settings.get(*name))
    }

    /// Marks the settings that a reload has changed, since open connections may now have been
    /// admitted under either the old or the new value.
    pub fn on_reloaded(&mut self, new: &AdmissionFingerprint) {
        let reloads = |name: &&String| {
            *name == SASL_MECHANISM || super::keys::find(name).is_some_and(|key| key.reloads)
        };
        let changed: Vec<String> = self.differing(new).filter(reloads).cloned().collect();
        self.settings.extend(changed.into_iter().map(|name| (name, 0)));
    }

    /// Checks that the `new` settings allow any connections to be kept. The caller must also check
    /// each connection's certificate and logins.
    ///
    /// # Errors
    /// Returns the first incompatible change.
    pub fn check(&self, new: &AdmissionFingerprint) -> Result<(), AdmissionChange> {
        match self.differing(new).next() {
            Some(name) => Err(AdmissionChange(name.clone())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_mechanism(hash: u64) -> AdmissionFingerprint {
        let settings = BTreeMap::from([(SASL_MECHANISM.to_owned(), hash)]);
        AdmissionFingerprint { settings, ..AdmissionFingerprint::default() }
    }

    /// Goal: logins under a keytab that was loaded only temporarily do not survive a restart.
    #[test]
    fn a_reloaded_sasl_mechanism_stays_changed_after_it_is_put_back() {
        let original = with_mechanism(7);
        let mut running = original.clone();
        running.on_reloaded(&original);
        assert_eq!(running.check(&original), Ok(()));

        running.on_reloaded(&with_mechanism(8));
        running.on_reloaded(&original);
        let change = AdmissionChange(SASL_MECHANISM.to_owned());
        assert_eq!(running.check(&original), Err(change));
    }
}
