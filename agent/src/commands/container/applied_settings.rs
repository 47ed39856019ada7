//! Reads the settings that the server will use, for comparison with the environment variables.

use std::path::{Path, PathBuf};

use zk_config::client::ClientEndpoints;
use zk_config::membership::{DynamicFileLookup, stored_id};
use zk_config::packaged_unit::CREDENTIALS_VARIABLE;
use zk_config::source::SettingsSource;
use zk_config::{ServerConfig, names};
use zk_wire::properties::is_secret;

use super::EnvVariables;
use crate::settings::keys::{self, SettingRiskArea};
use crate::settings::load::load_contents;
use crate::settings::own_id::own_addresses;
use crate::settings::values::{ErrorScope, SettingError};

/// The access checks that apply by default, each with its default and the values that turn it off.
const RELAXING_SETTINGS: [(&str, &str, &[&str]); 3] = [
    ("skipACL", "no", &["yes"]),
    ("ssl.clientAuth", "need", &["none", "want"]),
    ("ssl.quorum.clientAuth", "need", &["none", "want"]),
];

/// A configuration file, and the Java options that the server itself reads.
pub struct ConfigWithJavaOptions {
    config: ServerConfig,
}

impl ConfigWithJavaOptions {
    /// Parses a configuration file. Returns `None` if the server would reject it at startup.
    pub fn of(text: &[u8], variables: &EnvVariables) -> Option<ConfigWithJavaOptions> {
        let config = ServerConfig::parse(&java_options(variables), text).ok()?;
        Some(ConfigWithJavaOptions { config })
    }

    /// Reads a configuration file. Returns `None` if it is unreadable or invalid.
    pub fn read(file: &Path, variables: &EnvVariables) -> Option<ConfigWithJavaOptions> {
        let source = SettingsSource { file: Some(file.to_owned()), ..java_options(variables) };
        Some(ConfigWithJavaOptions { config: ServerConfig::read(&source).ok()? })
    }

    /// Returns the data directory and the log directory, if they are valid.
    pub fn directories(&self) -> Option<[PathBuf; 2]> {
        self.config.directories().ok().map(Into::into)
    }

    /// Returns this server's client ports, if they are valid.
    pub fn client_endpoints(&self) -> Option<ClientEndpoints> {
        let members = self.config.members(DynamicFileLookup::Server).ok()?;
        let id = stored_id(&self.config.data_dir().ok()??);
        self.config.client_endpoints(&members, id).ok()
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.config.values().configured(key).filter(|value| !value.is_empty())
    }

    pub fn requires_login(&self) -> bool {
        self.config.requires_login()
    }

    /// Returns whether any of `keys` has a value other than `false`.
    pub fn enables_any(&self, keys: &[&str]) -> bool {
        keys.iter()
            .any(|key| self.value(key).is_some_and(|value| !value.eq_ignore_ascii_case("false")))
    }

    /// Returns whether `key=value` enables a security feature whose key is missing here.
    pub fn lacks(&self, key: &str, value: &str) -> bool {
        self.is_protection(key, value) && self.value(key).is_none()
    }

    /// Returns the lines of `previous` whose members, users or security features are missing or turned
    /// off here. The values of secrets are left out.
    pub fn dropped_lines(&self, previous: &ConfigWithJavaOptions) -> Vec<String> {
        let members = self.peer_addresses();
        let mut lines = if previous.is_ensemble() { previous.peer_addresses() } else { Vec::new() };
        lines.retain(|line| !members.contains(line));

        for (key, strict, relaxed) in RELAXING_SETTINGS {
            let is_relaxed = |config: &ConfigWithJavaOptions| {
                config
                    .value(key)
                    .is_some_and(|value| relaxed.contains(&value.to_lowercase().as_str()))
            };
            let is_in_use = !keys::tunes_disabled_feature(key, |key| previous.value(key));
            if is_in_use && is_relaxed(self) && !is_relaxed(previous) {
                lines.push(format!("{key}={strict}"));
            }
        }
        for key in keys::all().map(|key| key.name) {
            if let Some(value) = previous.value(key)
                && previous.is_protection(key, value)
                && !self.value(key).is_some_and(|value| keys::is_essential(key, value))
            {
                lines.push(format!("{key}={}", if is_secret(key) { "..." } else { value }));
            }
        }
        let user_files = [names::JAAS_FILE, names::SASL_USERS];
        if user_files.iter().all(|key| self.value(key).is_none()) {
            let line = |key| Some(format!("{key}={}", previous.value(key)?));
            lines.extend(user_files.into_iter().filter_map(line));
        }
        lines
    }

    fn is_protection(&self, key: &str, value: &str) -> bool {
        let Some(row) = keys::find(key) else { return false };
        row.decides == Some(SettingRiskArea::Access)
            && keys::is_essential(key, value)
            && !keys::tunes_disabled_feature(key, |key| self.value(key))
    }

    /// Returns the key of the members or of a security feature that only `other` has.
    pub fn missing_essential_key(&self, other: &ConfigWithJavaOptions) -> Option<&'static str> {
        if other.is_ensemble() && !self.is_ensemble() {
            return Some("server.N");
        }
        keys::all()
            .map(|key| key.name)
            .find(|key| other.value(key).is_some_and(|value| self.lacks(key, value)))
    }

    /// Returns each member's line without its default role and client address. The list is empty
    /// if the membership is invalid.
    fn peer_addresses(&self) -> Vec<String> {
        let Ok(members) = self.config.members(DynamicFileLookup::Server) else { return Vec::new() };
        let lines = members.servers.values().filter_map(|line| line.text.split(';').next());
        lines.map(|line| line.trim_end_matches(":participant").to_owned()).collect()
    }

    /// Returns whether the admin port opens only because another `admin.*` key is set.
    pub fn implies_admin_port(&self) -> bool {
        self.value("admin.enableServer").is_none()
            && keys::all()
                .any(|key| key.name.starts_with("admin.") && self.value(key.name).is_some())
    }

    /// Returns whether the settings list several servers, or refer to a dynamic file.
    pub fn is_ensemble(&self) -> bool {
        let values = self.config.values();
        values.has(names::DYNAMIC_CONFIG_FILE) || values.with_prefix("server.").len() > 1
    }

    pub fn has_members(&self) -> bool {
        let values = self.config.values();
        values.has(names::DYNAMIC_CONFIG_FILE) || !values.with_prefix("server.").is_empty()
    }
}

/// Validates `text` as the contents of `file`, together with the Java options.
///
/// # Errors
/// Fails if the server would refuse to start. It waits for a name that does not resolve yet.
pub fn validate(file: &Path, text: &[u8], variables: &EnvVariables) -> Result<(), SettingError> {
    let mut source = SettingsSource {
        file: Some(file.to_owned()),
        credentials: variables.get(CREDENTIALS_VARIABLE).map(PathBuf::from),
        // This keeps a transient error from hiding a permanent one.
        check_scope: Some(ErrorScope::Process),
        ..java_options(variables)
    };
    // Resolving the members' names can be slow, so it is done only to identify this server.
    let data = ServerConfig::parse(&source, text)?.data_dir().ok().flatten();
    if data.is_some_and(|data| stored_id(&data).is_none()) {
        source.own_addresses = Some(own_addresses);
    }
    match load_contents(&source, text) {
        Err(refusal) if !refusal.is_transient => Err(refusal),
        _ => Ok(()),
    }
}

/// Returns the Java options that the server reads from `variables`.
pub fn java_options(variables: &EnvVariables) -> SettingsSource {
    SettingsSource::of_java_options(|name| variables.get(name).cloned().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: a space separates the lines of a file.
    #[test]
    fn a_new_file_drops_exactly_the_members_users_and_protections_that_it_lacks() {
        const TWO: &str = "server.1=a:1:2 server.2=b:1:2";
        let config = |lines: &str| {
            let text = format!("dataDir=/d {lines}").replace(' ', "\n");
            ConfigWithJavaOptions::of(text.as_bytes(), &EnvVariables::new()).unwrap()
        };
        for (previous, new, dropped) in [
            ("tickTime=1 maxClientCnxns=1", "", ""),
            (TWO, "server.1=a:1:2:participant;2181 server.2=b:1:2 server.3=c:1:2", ""),
            (TWO, "server.1=a:1:2 server.2=c:1:2", "server.2=b:1:2"),
            ("server.1=a:1:2", "", ""),
            ("", "skipACL=yes", "skipACL=no"),
            ("skipACL=yes", "skipACL=yes", ""),
            ("skipACL=yes", "", ""),
            ("", "ssl.quorum.clientAuth=none", ""),
            ("sslQuorum=true", "sslQuorum=true", ""),
            ("sslQuorum=true", "sslQuorum=false", "sslQuorum=true"),
            (
                "sslQuorum=true",
                "sslQuorum=true ssl.quorum.clientAuth=WANT",
                "ssl.quorum.clientAuth=need",
            ),
            ("sasl.users=/u", "", "sasl.users=/u"),
            ("sasl.users=/u", "java.security.auth.login.config=/j", ""),
        ] {
            let lines = config(new).dropped_lines(&config(previous));
            assert_eq!(lines.join(" "), dropped, "from {previous:?} to {new:?}");
        }
    }
}
