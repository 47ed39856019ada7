//! Combines a server's `zoo.cfg` and Java options in the way that ZooKeeper or zk-agent would.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zk_config::ServerConfig;
use zk_config::client::{ClientEndpoints, DEFAULT_PORT};
use zk_config::hosts::is_wildcard;
pub use zk_config::names::JAAS_FILE;
use zk_config::shell::UNKNOWN;
use zk_config::zookeeper::{self, is_path};
pub use zk_config::zookeeper::{is_ignored_in_file, key_of_option, names_a_file};
use zk_secure::sasl::jaas;
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::PropertiesDocument;

use super::newest_data::ServerProgram;
use super::start_scripts::StartScripts;
use crate::base::zoo_cfg;
use crate::ensemble::client_addresses::join_host_port;

/// The effective value of each key that is set. Paths are absolute, with symbolic links resolved.
pub type ResolvedSettings = BTreeMap<String, String>;

/// Returns whether a setting has the given value, ignoring case.
pub fn has_value(settings: &ResolvedSettings, key: &str, wanted: &str) -> bool {
    settings.get(key).is_some_and(|value| value.eq_ignore_ascii_case(wanted))
}

/// Returns whether a setting is `true`.
pub fn is_on(settings: &ResolvedSettings, key: &str) -> bool {
    has_value(settings, key, "true")
}

/// Extracts the path from a setting's value. For the JAAS file, Java also accepts a URL and an
/// extra leading `=`.
pub fn path_of(key: &str, value: &str) -> PathBuf {
    PathBuf::from(if key == JAAS_FILE { jaas::config_path(value) } else { value })
}

/// The configuration file and options that were discovered for a server.
#[derive(Clone, Debug, Default)]
pub struct DiscoveredSettings {
    pub file: PropertiesDocument,
    /// The `-Dname=value` options. Only the last value of a repeated name is kept.
    pub properties: Vec<(String, String)>,
    /// Other JVM options.
    pub options: Vec<String>,
    /// The scripts that set the options.
    pub scripts: StartScripts,
    /// The dynamic configuration file, if there is one.
    pub dynamic: Option<PropertiesDocument>,
    /// The server's working directory, if it is known.
    pub working_dir: Option<PathBuf>,
    /// Whether the options were read from the running process, and are therefore complete.
    pub is_running: bool,
    /// The numbers of ZooKeeper's version, such as `[3, 10, 0]`. It is empty if that is unknown.
    pub release: Vec<u32>,
}

impl DiscoveredSettings {
    /// Collects the settings of a file alone.
    pub fn from_file(file: PropertiesDocument) -> DiscoveredSettings {
        DiscoveredSettings { file, ..DiscoveredSettings::default() }
    }

    /// Collects the settings of a running process.
    pub fn from_process(
        file: PropertiesDocument,
        options: &[String],
        working_dir: &Path,
    ) -> DiscoveredSettings {
        let discovered = DiscoveredSettings::from_file(file).with_options(options.to_vec());
        DiscoveredSettings {
            working_dir: Some(working_dir.to_owned()),
            is_running: true,
            ..discovered
        }
    }

    /// Collects the settings that a stopped server would start with.
    pub fn from_scripts(file: PropertiesDocument, scripts: StartScripts) -> DiscoveredSettings {
        let options = scripts.options();
        DiscoveredSettings { file, scripts, ..DiscoveredSettings::default() }.with_options(options)
    }

    fn with_options(mut self, options: Vec<String>) -> DiscoveredSettings {
        for word in options {
            match word.strip_prefix("-D").and_then(|text| text.split_once('=')) {
                Some((name, value)) if !name.contains(UNKNOWN) => {
                    self.properties.retain(|(existing, _)| existing != name);
                    self.properties.push((name.to_owned(), value.to_owned()));
                }
                _ => self.options.push(word),
            }
        }
        self
    }

    /// Returns the keys of `zoo.cfg` in order. A repeated key appears once, with its last value.
    pub fn keys(&self) -> Vec<(&str, String)> {
        let mut keys: Vec<&str> = Vec::new();
        for (key, _) in self.file.entries() {
            keys.retain(|existing| *existing != key);
            keys.push(key);
        }
        keys.into_iter().map(|key| (key, self.file.path(key).unwrap_or_default())).collect()
    }

    /// Returns the value of the option `-Dname`.
    pub fn property(&self, name: &str) -> Option<&str> {
        let (_, value) = self.properties.iter().find(|(existing, _)| existing == name)?;
        Some(value)
    }

    /// Resolves a relative path against the server's working directory. Other values are returned
    /// unchanged.
    pub fn resolve_path(&self, key: &str, value: &str) -> String {
        if !is_path(key) || value.is_empty() {
            return value.to_owned();
        }
        let path = path_of(key, value);
        match &self.working_dir {
            Some(working_dir) if path.is_relative() => working_dir.join(path).display().to_string(),
            _ => value.to_owned(),
        }
    }

    /// Returns the directory that `dataDir` or `dataLogDir` refers to. ZooKeeper decodes the path
    /// as ISO-8859-1, so that spelling is tried before UTF-8.
    pub fn directory(&self, key: &str) -> Option<PathBuf> {
        let latin = PathBuf::from(self.resolve_path(key, self.file.value(key)?));
        let utf8 = PathBuf::from(self.resolve_path(key, &self.file.path(key)?));
        Some(if latin.join("version-2").is_dir() { latin } else { utf8 })
    }

    /// Returns the settings that take effect in `program`. If it reads a key from both sources,
    /// `zoo.cfg` overrides the Java option.
    pub fn effective_settings(&self, program: ServerProgram) -> ResolvedSettings {
        let is_agent = program == ServerProgram::ZkAgent;
        let options = self.properties.iter().filter_map(|(name, value)| {
            let key = if is_agent {
                name.strip_prefix("zookeeper.").unwrap_or(name)
            } else {
                key_of_option(name)?
            };
            Some((key, value.clone()))
        });
        let keys = self.keys().into_iter().filter(|(key, _)| is_agent || !is_ignored_in_file(key));
        let normalize = |(key, value): (&str, String)| {
            let value = self.resolve_path(key, value.trim());
            let canonical =
                if is_path(key) { path_of(key, &value).canonicalize().ok() } else { None };
            (key.to_owned(), canonical.map_or(value, |path| path.display().to_string()))
        };
        let mut settings: ResolvedSettings = options.chain(keys).map(normalize).collect();
        settings.retain(|_, value| !value.is_empty());
        settings
    }

    /// Returns the membership, or `None` if it is missing or invalid. An invalid membership is
    /// reported by `check-config`.
    pub fn members(&self) -> Option<Ensemble> {
        zoo_cfg::static_members(self.dynamic.as_ref().unwrap_or(&self.file)).ok().flatten()
    }

    /// Returns the client ports of the server `id`.
    pub fn endpoints(&self, id: Option<i64>) -> ClientEndpoints {
        let config = ServerConfig::of_document(Path::new("zoo.cfg"), &self.file);
        zookeeper::client_endpoints(&config, &self.members().unwrap_or_default(), id)
    }

    /// Returns the address that local clients connect to, and whether it requires TLS.
    pub fn address(&self, id: Option<i64>) -> (String, bool) {
        let endpoints = self.endpoints(id);
        let first = endpoints.iter().next();
        let (host, port) =
            first.map_or(("::", DEFAULT_PORT), |endpoint| (&endpoint.host, endpoint.port));
        let host = if is_wildcard(host) { "127.0.0.1" } else { host };
        (join_host_port(host, port), endpoints.tls_only().is_some())
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Builds the settings of a process whose working directory is `/srv`.
    pub fn discovered(file: &str, options: &str) -> DiscoveredSettings {
        let options: Vec<String> = options.split_whitespace().map(str::to_owned).collect();
        DiscoveredSettings::from_process(
            PropertiesDocument::parse(file.as_bytes()).unwrap(),
            &options,
            Path::new("/srv"),
        )
    }

    #[test]
    fn each_program_reads_a_key_from_its_own_places() {
        let discovered = discovered(
            "jute.maxbuffer=1\nskipACL=no\nsasl.users=/u\nssl.keyStore.location=no-k\n",
            "-Djute.maxbuffer=2 -Dzookeeper.skipACL=yes -Dzookeeper.portUnification=true \
             -Djava.security.auth.login.config==file:no-j",
        );
        let text = |program| {
            let lines = discovered
                .effective_settings(program)
                .into_iter()
                .map(|(key, value)| format!("{key}={value}"));
            lines.collect::<Vec<_>>().join(" ")
        };
        let jaas = format!("{JAAS_FILE}=/srv/no-j");
        let store = "ssl.keyStore.location=/srv/no-k";
        assert_eq!(
            text(ServerProgram::ZooKeeper),
            format!("{jaas} jute.maxbuffer=2 skipACL=no {store}")
        );
        let ours = "jute.maxbuffer=1 portUnification=true sasl.users=/u skipACL=no";
        assert_eq!(text(ServerProgram::ZkAgent), format!("{jaas} {ours} {store}"));
    }

    #[test]
    fn the_address_is_in_the_own_line_or_in_keys() {
        let address = |file, id| discovered(file, "").address(id);
        let two = "\u{feff}server.1=a:1:2;[::1]:7\nserver.2 : b:1:2;0.0.0.0:2182\nclientPort=5\n";
        assert_eq!(address(two, Some(2)), ("127.0.0.1:2182".to_owned(), false));
        assert_eq!(address(two, Some(1)).0, "[0:0:0:0:0:0:0:1]:7");
        let secure = "secureClientPort=2281\nsecureClientPortAddress=127.0.0.2\n";
        assert_eq!(address(secure, None), ("127.0.0.2:2281".to_owned(), true));
        let mut discovered = discovered("", "");
        discovered.dynamic =
            PropertiesDocument::parse(b"server.3 = c:1:2:participant;\\\n 2183").ok();
        assert_eq!(discovered.address(Some(3)).0, "127.0.0.1:2183");
    }
}
