//! Computes the `zoo.cfg` edits of `tls enable`. Unrelated lines are left unchanged.

use std::path::Path;

use zk_config::names::{DYNAMIC_CONFIG_FILE, SECURE_CLIENT_PORT};
use zk_config::{ServerConfig, membership};
use zk_wire::properties::PropertiesDocument;

use crate::commands::ensemble::tls_rounds;
use crate::commands::tls::config_state::{QuorumTlsStep, has_client_tls};

/// The TLS settings for a server.
pub struct DesiredTlsSettings {
    /// The TLS client port.
    pub port: u16,
    /// The path of the certificate and key on the server's host.
    pub key_store: String,
    /// The path of the CA certificate on the server's host.
    pub ca: String,
}

impl DesiredTlsSettings {
    /// Returns a copy of `settings` with a TLS client port and the settings for `step`.
    pub fn applied_to(
        &self,
        settings: &PropertiesDocument,
        step: QuorumTlsStep,
    ) -> PropertiesDocument {
        let mut next = settings.clone();
        if !has_client_tls(settings) {
            next.set(SECURE_CLIENT_PORT, &self.port.to_string());
            self.configure_stores(&mut next, "ssl.");
        }
        if step > QuorumTlsStep::of(settings) {
            self.configure_stores(&mut next, "ssl.quorum.");
        }
        tls_rounds::advance(&mut next, step);
        next
    }

    /// Sets the key store and trust store for a key prefix, unless either is already configured.
    fn configure_stores(&self, settings: &mut PropertiesDocument, prefix: &str) {
        let names = ["keyStore", "trustStore"].map(|store| format!("{prefix}{store}.location"));
        if names.iter().all(|name| settings.value(name).is_none()) {
            settings.set(&names[0], &self.key_store);
            settings.set(&names[1], &self.ca);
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

    fn changes_to(config: &str, step: QuorumTlsStep) -> Vec<String> {
        let target = DesiredTlsSettings { port: 2281, key_store: "/a".into(), ca: "/ca".into() };
        let before = PropertiesDocument::parse(config.as_bytes()).unwrap();
        let after = target.applied_to(&before, step);
        assert_eq!(target.applied_to(&after, step), after, "once is enough");
        changes(&before, &after)
    }

    #[test]
    fn only_a_member_gets_quorum_stores() {
        let client =
            ["+secureClientPort=2281", "+ssl.keyStore.location=/a", "+ssl.trustStore.location=/ca"];
        assert_eq!(changes_to("dataDir=/d\n", QuorumTlsStep::Plain), client);
        let quorum = [
            "+ssl.quorum.keyStore.location=/a",
            "+ssl.quorum.trustStore.location=/ca",
            "+portUnification=true",
        ];
        assert_eq!(
            changes_to("dataDir=/d\n", QuorumTlsStep::AcceptsTls),
            [client, quorum].concat()
        );
    }

    #[test]
    fn existing_tls_settings_are_preserved() {
        let own = "client.portUnification=true\nssl.keyStore.location=/mine\nsslQuorum=true\n\
                   ssl.quorum.keyStore.location=/too\n";
        assert_eq!(changes_to(own, QuorumTlsStep::TlsOnly), [""; 0]);
        let half = "portUnification=TRUE\nssl.quorum.keyStore.location=/too\nsecureClientPort=5\n";
        assert_eq!(
            changes_to(half, QuorumTlsStep::ConnectsWithTls),
            ["-portUnification=TRUE", "+portUnification=true", "+sslQuorum=true"]
        );
    }
}
