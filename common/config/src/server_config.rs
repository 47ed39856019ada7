//! Merges a server's configuration file with its options, and derives its directories, membership
//! and ports.
//!
//! Each method validates only the keys that it needs. A tool can therefore find the data directory
//! in a file that the server would refuse for another reason.

use std::path::{Path, PathBuf};

use zk_wire::properties::{PropertiesDocument, PropertyEntry, parse_bytes};

use crate::client::{self, ClientEndpoints};
use crate::membership::{self, DynamicFileLookup};
use crate::servers::ConfiguredMembership;
use crate::source::SettingsSource;
use crate::stored_data::DirectoryRole;
use crate::values::{SettingError, SettingOrigin, SettingValues};
use crate::{files, names, paths, shared_options};

/// The name that error messages use for the configuration file.
const FILE_LABEL: &str = "config file";

/// The configuration of one server.
pub struct ServerConfig {
    source: SettingsSource,
    values: SettingValues,
}

impl ServerConfig {
    /// Reads the configuration file named by `source`, if any, and applies the options.
    ///
    /// # Errors
    /// Fails if the file cannot be read or has a syntax error.
    pub fn read(source: &SettingsSource) -> Result<ServerConfig, SettingError> {
        let entries = match &source.file {
            Some(file) => files::read_entries(file, FILE_LABEL)?,
            None => Vec::new(),
        };
        Ok(ServerConfig::merge(source.clone(), entries))
    }

    /// Parses `bytes` in place of the configuration file's contents.
    ///
    /// # Errors
    /// Fails if the contents have a syntax error.
    pub fn parse(source: &SettingsSource, bytes: &[u8]) -> Result<ServerConfig, SettingError> {
        let file = source.file.clone().unwrap_or_default();
        Ok(ServerConfig::merge(source.clone(), files::parse(&file, FILE_LABEL, bytes)?))
    }

    /// Uses a document as the contents of `file`, without any options.
    pub fn of_document(file: &Path, document: &PropertiesDocument) -> ServerConfig {
        let entries = parse_bytes(&document.bytes()).expect("a document has valid syntax");
        ServerConfig::merge(
            SettingsSource { file: Some(file.to_owned()), ..SettingsSource::default() },
            entries,
        )
    }

    fn merge(source: SettingsSource, entries: Vec<PropertyEntry>) -> ServerConfig {
        let mut values = SettingValues::new(source.file.clone());
        for PropertyEntry { key, value, line } in entries {
            let file = source.file.clone().unwrap_or_default();
            values.set(&key, &value, SettingOrigin::File(file, line));
        }
        for option in source.options.properties.iter().rev() {
            values.set_default(option.key(), option.value.trim(), SettingOrigin::CommandLine);
        }
        ServerConfig { source, values }
    }

    pub fn source(&self) -> &SettingsSource {
        &self.source
    }

    pub fn values(&self) -> &SettingValues {
        &self.values
    }

    /// Returns the data directory, or `None` if none is configured.
    ///
    /// # Errors
    /// See [`paths::directory`].
    pub fn data_dir(&self) -> Result<Option<PathBuf>, SettingError> {
        let default = if self.source.file.is_none() { self.source.state_dir.clone() } else { None };
        self.directory(DirectoryRole::Data, default)
    }

    fn directory(
        &self,
        role: DirectoryRole,
        default: Option<PathBuf>,
    ) -> Result<Option<PathBuf>, SettingError> {
        let Some(named) = paths::directory(&self.values, role.key())? else { return Ok(default) };
        let hidden =
            shared_options::hidden_directory(&self.values, &self.source, role, &named, default);
        Ok(Some(hidden.unwrap_or(named)))
    }

    /// Returns the data directory and the directory of the transaction log.
    ///
    /// # Errors
    /// Fails if no data directory is configured, or if a path is invalid.
    pub fn directories(&self) -> Result<(PathBuf, PathBuf), SettingError> {
        let values = &self.values;
        let Some(data) = self.data_dir()? else {
            let remedy = "set it to the directory for snapshots and transaction logs";
            return Err(values.refuse(names::DATA_DIR, "not set", remedy));
        };
        let log =
            self.directory(DirectoryRole::Log, Some(data.clone()))?.unwrap_or_else(|| data.clone());
        values.set_effective(names::DATA_DIR, data.display());
        values.set_effective(names::DATA_LOG_DIR, log.display());
        Ok((data, log))
    }

    /// Returns the server lines of the configuration file or of its dynamic file.
    ///
    /// # Errors
    /// Fails if a line is invalid, or if the dynamic file cannot be read.
    pub fn members(&self, search: DynamicFileLookup) -> Result<ConfiguredMembership, SettingError> {
        membership::configured_membership(&self.values, self.source.file.as_deref(), search)
    }

    /// Returns the client ports of the member `id`, or of a standalone server. A host that is not
    /// listed yet gets the plaintext port number of the listed members.
    ///
    /// # Errors
    /// Fails if a port number is invalid.
    pub fn client_endpoints(
        &self,
        members: &ConfiguredMembership,
        id: Option<i64>,
    ) -> Result<ClientEndpoints, SettingError> {
        let endpoints = |members: &ConfiguredMembership, own| {
            client::endpoints(&self.values, &self.source, members, own)
        };
        if membership::is_ensemble(&self.values, members) == Ok(false) {
            return endpoints(members, None);
        }
        if let Some(own) = id.and_then(|id| members.servers.get(&id)) {
            return endpoints(members, Some(own));
        }
        let mut without_hosts = members.clone();
        for (host, _) in without_hosts.servers.values_mut().flat_map(|line| &mut line.client) {
            host.clear();
        }
        endpoints(&without_hosts, None)
    }

    /// Returns whether every client must authenticate.
    pub fn requires_login(&self) -> bool {
        names::LOGIN_REQUIREMENTS.iter().any(|key| self.values.flag(key))
    }
}
