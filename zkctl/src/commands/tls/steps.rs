//! Computes the `zoo.cfg` edits that move a server from plaintext to TLS. Performs no I/O.
//!
//! Quorum TLS passes through the four states described in
//! `docs/reference/manual-security-setup.md`. The first edit also adds the TLS client port. A
//! marker comment identifies a file that has not yet taken effect, so no other state is needed.
//! Unrelated lines are left unchanged.

use std::path::Path;

use zk_config::names::DYNAMIC_CONFIG_FILE;
use zk_config::{ServerConfig, membership};
use zk_wire::properties::PropertiesDocument;

/// The comment that marks an edited file until the restarted server is serving.
const RESTART_MARKER: &str = "# zkctl tls enable: the server has to be restarted for this file";

const SSL_QUORUM: &str = "sslQuorum";
const PORT_UNIFICATION: &str = "portUnification";
const SECURE_PORT: &str = "secureClientPort";

/// The extent to which a server uses TLS with the other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuorumTlsStep {
    /// The server uses only plaintext.
    Plain = 1,
    /// The server connects in plaintext, but also accepts TLS.
    AcceptsTls = 2,
    /// The server connects with TLS, but also accepts plaintext.
    ConnectsWithTls = 3,
    /// The server uses only TLS.
    TlsOnly = 4,
}

impl QuorumTlsStep {
    /// The steps that take an ensemble from plaintext to TLS, in order.
    pub const STEPS: [QuorumTlsStep; 3] =
        [QuorumTlsStep::AcceptsTls, QuorumTlsStep::ConnectsWithTls, QuorumTlsStep::TlsOnly];
}

/// The TLS settings for a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredTlsSettings {
    /// The TLS client port.
    pub port: u16,
    /// The path of the certificate and key on the server's host.
    pub key_store: String,
    /// The path of the CA certificate on the server's host.
    pub ca: String,
}

/// The TLS state of a `zoo.cfg`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfigState {
    pub step: QuorumTlsStep,
    /// Whether any client port accepts TLS.
    pub has_client_tls: bool,
    /// The port that accepts only TLS.
    pub port: Option<String>,
    /// The path of the key store for client connections.
    pub client_key_store: Option<String>,
    /// Whether the server must restart for this file to take effect.
    pub needs_restart: bool,
    /// The path of the key store for connections between servers.
    pub quorum_key_store: Option<String>,
    /// The server's data directory.
    pub data_dir: Option<String>,
}

impl TlsConfigState {
    pub fn from_config(config: &PropertiesDocument) -> TlsConfigState {
        let step = match (config.is_on(SSL_QUORUM), config.is_on(PORT_UNIFICATION)) {
            (false, false) => QuorumTlsStep::Plain,
            (false, true) => QuorumTlsStep::AcceptsTls,
            (true, true) => QuorumTlsStep::ConnectsWithTls,
            (true, false) => QuorumTlsStep::TlsOnly,
        };
        let port = config.value(SECURE_PORT).filter(|port| *port != "0").map(str::to_owned);
        TlsConfigState {
            step,
            has_client_tls: port.is_some() || config.is_on("client.portUnification"),
            port,
            client_key_store: config.path("ssl.keyStore.location"),
            needs_restart: config.has_comment(RESTART_MARKER),
            quorum_key_store: config.path("ssl.quorum.keyStore.location"),
            data_dir: config.path("dataDir"),
        }
    }
}

/// Returns `false` if the file shows that server `id` accepts only TLS clients.
pub fn may_have_plaintext_port(document: &PropertiesDocument, id: i64) -> bool {
    let config = ServerConfig::of_document(Path::new("zoo.cfg"), document);
    let is_tls_only = membership::static_membership(config.values())
        .and_then(|lines| config.client_endpoints(&lines, Some(id)))
        .is_ok_and(|endpoints| endpoints.tls_only().is_some());
    !is_tls_only || document.value(DYNAMIC_CONFIG_FILE).is_some()
}

/// Sets the key store and trust store for a key prefix, unless either is already configured.
fn configure_stores(config: &mut PropertiesDocument, family: &str, target: &DesiredTlsSettings) {
    let names = ["keyStore", "trustStore"].map(|store| format!("{family}{store}.location"));
    if names.iter().all(|name| config.value(name).is_none()) {
        config.set(&names[0], &target.key_store);
        config.set(&names[1], &target.ca);
    }
}

/// Returns a copy of `config` with the settings for `step` and a TLS client port.
///
/// The restart marker is added if anything changed. `step` is `None` for a standalone server.
pub fn advance_config(
    config: &PropertiesDocument,
    step: Option<QuorumTlsStep>,
    target: &DesiredTlsSettings,
) -> PropertiesDocument {
    let before = TlsConfigState::from_config(config);
    let step = step.unwrap_or(QuorumTlsStep::Plain);
    let mut next = config.clone();
    if !before.has_client_tls {
        next.set(SECURE_PORT, &target.port.to_string());
        configure_stores(&mut next, "ssl.", target);
    }
    if step > before.step {
        configure_stores(&mut next, "ssl.quorum.", target);
        for (key, is_on) in [
            (SSL_QUORUM, step >= QuorumTlsStep::ConnectsWithTls),
            (PORT_UNIFICATION, step < QuorumTlsStep::TlsOnly),
        ] {
            if is_on {
                next.set(key, "true");
            } else {
                next.remove(|existing| existing == key);
            }
        }
    }
    if next != *config && !before.needs_restart {
        next.add_comment(RESTART_MARKER);
    }
    next
}

/// Returns `config` without the restart marker.
pub fn without_restart_marker(config: &PropertiesDocument) -> PropertiesDocument {
    let mut config = config.clone();
    config.remove_comment(RESTART_MARKER);
    config
}

/// Formats the removed and added entries for display.
pub fn changes(before: &PropertiesDocument, after: &PropertiesDocument) -> Vec<String> {
    let only_in =
        |one: &PropertiesDocument, other: &PropertiesDocument, sign: char| -> Vec<String> {
            let unique =
                one.entries().filter(|entry| !other.entries().any(|known| known == *entry));
            unique.map(|(key, value)| format!("{sign}{key}={value}")).collect()
        };
    [only_in(before, after, '-'), only_in(after, before, '+')].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "# ours\ndataDir=/d\n\nsslQuorum = false\nserver.1=a:1:2;2181";

    fn file(config: &str) -> PropertiesDocument {
        PropertiesDocument::parse(config.as_bytes()).unwrap()
    }

    fn target() -> DesiredTlsSettings {
        DesiredTlsSettings {
            port: 2281,
            key_store: "/e/a.pem".to_owned(),
            ca: "/e/ca.pem".to_owned(),
        }
    }

    /// Goal: each step is applied exactly once, and unrelated lines are preserved.
    #[test]
    fn each_step_is_applied_once_and_preserves_unrelated_lines() {
        let mut config = file(PLAIN);
        for step in QuorumTlsStep::STEPS {
            let next = advance_config(&config, Some(step), &target());
            let state = TlsConfigState::from_config(&next);
            assert_eq!(
                (state.step, state.has_client_tls, state.needs_restart),
                (step, true, true),
                "{next:?}"
            );
            assert_eq!(advance_config(&next, Some(step), &target()), next, "once is enough");
            config = without_restart_marker(&next);
            assert!(!TlsConfigState::from_config(&config).needs_restart);
        }
        assert_eq!(
            config.bytes(),
            b"# ours\ndataDir=/d\n\nserver.1=a:1:2;2181\nsecureClientPort=2281\n\
             ssl.keyStore.location=/e/a.pem\nssl.trustStore.location=/e/ca.pem\n\
             ssl.quorum.keyStore.location=/e/a.pem\nssl.quorum.trustStore.location=/e/ca.pem\n\
             sslQuorum=true\n"
        );
    }

    #[test]
    fn existing_tls_settings_are_preserved() {
        let own = "client.portUnification=true\nssl.keyStore.location=/mine\nsslQuorum=true\n\
                   ssl.quorum.keyStore.location=/too\n";
        assert_eq!(advance_config(&file(own), Some(QuorumTlsStep::TlsOnly), &target()), file(own));
        let half = "portUnification=TRUE\nssl.quorum.keyStore.location=/too\nsecureClientPort=5\n";
        let next = advance_config(&file(half), Some(QuorumTlsStep::ConnectsWithTls), &target());
        assert_eq!(
            changes(&file(half), &next),
            ["-portUnification=TRUE", "+portUnification=true", "+sslQuorum=true"]
        );
    }

    #[test]
    fn a_standalone_server_gets_only_client_tls() {
        let next = advance_config(&file("dataDir=/d\n"), None, &target());
        let state = TlsConfigState::from_config(&next);
        assert!(
            state.has_client_tls
                && state.step == QuorumTlsStep::Plain
                && state.quorum_key_store.is_none(),
            "{next:?}"
        );
    }

    #[test]
    fn a_value_over_several_lines_is_replaced() {
        let next = advance_config(
            &file("\u{feff}sslQuorum=\\\nfalse\n"),
            Some(QuorumTlsStep::TlsOnly),
            &target(),
        );
        assert!(next.bytes().starts_with(b"sslQuorum=true\nsecure"), "{next:?}");
    }
}
