//! Warns before a rollback if ZooKeeper's FIPS mode would reject SASL passwords.
//!
//! The check only warns, because the version of a stopped ZooKeeper and some of its Java options
//! are unknown.

use zk_config::keys;
use zk_config::names::SASL_USERS;
use zk_secure::sasl::jaas::SaslMechanism;

use super::discovered_settings::{DiscoveredSettings, JAAS_FILE, is_on};
use super::file_access::read_jaas;
use super::newest_data::ServerProgram;

const WARNING: &str = "ZooKeeper 3.9.6 and later reject SASL passwords (DIGEST-MD5) in FIPS mode, \
    which is on by default; add fips-mode=false to ZooKeeper's zoo.cfg";

/// Returns a warning if either server uses SASL passwords, unless ZooKeeper's settings or its start
/// command turn FIPS mode off.
pub fn warning(
    agent: &DiscoveredSettings,
    zookeeper: &DiscoveredSettings,
    start_command: &str,
) -> Option<&'static str> {
    let is_off = match zookeeper.effective_settings(ServerProgram::ZooKeeper).get("fips-mode") {
        Some(value) => value.eq_ignore_ascii_case("false"),
        None => start_command.contains("-Dzookeeper.fips-mode=false"),
    };
    let has_passwords = uses_passwords(agent, ServerProgram::ZkAgent)
        || uses_passwords(zookeeper, ServerProgram::ZooKeeper);
    (has_passwords && !is_off).then_some(WARNING)
}

/// Returns whether clients or other servers log in with DIGEST-MD5.
fn uses_passwords(discovered: &DiscoveredSettings, program: ServerProgram) -> bool {
    let settings = discovered.effective_settings(program);
    if settings.contains_key(SASL_USERS) {
        return true;
    }
    let Some(jaas) = settings.get(JAAS_FILE).and_then(|location| read_jaas(location, discovered))
    else {
        return false;
    };
    let names_digest_section = |key: &str| {
        let default = keys::find(key).and_then(|row| row.default_value());
        let name = settings.get(key).map(String::as_str).or(default);
        name.and_then(|name| jaas.section(name)?.mechanism()) == Some(SaslMechanism::DigestMd5)
    };
    let has_quorum_sasl = is_on(&settings, "quorum.auth.enableSasl");
    names_digest_section("sasl.serverconfig")
        || (has_quorum_sasl && names_digest_section("quorum.auth.server.saslLoginContext"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::discovered_settings::tests::discovered;

    #[test]
    fn only_password_logins_cause_the_warning() {
        let jaas = tempfile::NamedTempFile::new().unwrap();
        let option = format!("-D{JAAS_FILE}={}", jaas.path().display());
        let plain = discovered("", "");
        assert_eq!(warning(&plain, &plain, ""), None);
        for (section, module, config, warns) in [
            ("Server", "Digest", "", true),
            ("Server", "Krb5", "", false),
            ("Other", "Digest", "", false),
            ("Other", "Digest", "sasl.serverconfig=Other", true),
            ("QuorumServer", "Digest", "", false),
            ("QuorumServer", "Digest", "quorum.auth.enableSasl=true", true),
        ] {
            let text = format!("{section} {{ org.example.{module}LoginModule required; }};");
            std::fs::write(jaas.path(), &text).unwrap();
            let secured = discovered(config, &option);
            assert_eq!(warning(&secured, &plain, "").is_some(), warns, "{text} {config}");
            assert_eq!(warning(&plain, &secured, "").is_some(), warns, "{text} {config}");
        }
    }

    #[test]
    fn only_zookeepers_own_fips_setting_silences_the_warning() {
        let agent = discovered("sasl.users=/users\nfips-mode=false", "");
        let option = "-Dzookeeper.fips-mode=false";
        assert_eq!(warning(&agent, &discovered("", ""), ""), Some(WARNING));
        assert_eq!(warning(&agent, &discovered("fips-mode=true", ""), option), Some(WARNING));
        assert_eq!(warning(&agent, &discovered("fips-mode=false", ""), ""), None);
        assert_eq!(warning(&agent, &discovered("", option), ""), None);
        assert_eq!(warning(&agent, &discovered("", ""), option), None);
    }
}
