//! Reads `zoo.cfg` and the membership in it, following the same rules as the server.

use std::path::{Path, PathBuf};

use zk_config::client::ClientEndpoints;
use zk_config::hosts::is_wildcard;
pub use zk_config::membership::stored_id;
use zk_config::membership::{self, DynamicFileLookup};
pub use zk_config::names::DYNAMIC_CONFIG_FILE;
use zk_config::names::{CLIENT_PORT, CLIENT_PORT_ADDRESS};
pub use zk_config::packaged_unit::SERVICE_CONFIG;
use zk_config::servers::ConfiguredMembership;
pub use zk_config::servers::RULES;
use zk_config::values::SettingError;
use zk_config::{ServerConfig, own_id};
use zk_wire::ensemble::{Ensemble, HostPort, MembershipError};
use zk_wire::properties::PropertiesDocument;

use crate::base::failure::{CommandFailure, Result};
use crate::base::host;
use crate::base::host::invalid_file;

impl From<SettingError> for CommandFailure {
    fn from(refusal: SettingError) -> CommandFailure {
        CommandFailure::failed(refusal.to_string())
    }
}

/// Reads a configuration file without interpreting its settings.
pub fn read(path: &Path) -> Result<PropertiesDocument> {
    let bytes = std::fs::read(path).map_err(|error| host::file_failure(path, &error))?;
    PropertiesDocument::parse(&bytes).map_err(|reason| invalid_file(path, reason))
}

/// Parses the `server.N` lines in `text`. Returns `None` if there are none.
pub fn parse_members(text: &str) -> std::result::Result<Option<Ensemble>, MembershipError> {
    if !text.contains("server.") {
        return Ok(None);
    }
    Ensemble::parse(text, &RULES).map(Some)
}

/// Reads a configuration file and interprets it as the server would.
pub fn load(path: &Path) -> Result<ServerConfig> {
    Ok(ServerConfig::of_document(path, &read(path)?))
}

/// Parses the effective settings reported by a running server. These always list the client ports
/// as separate keys, so the membership is not needed.
pub fn parse_reported(settings: &str) -> Option<(ServerConfig, ClientEndpoints)> {
    let document = PropertiesDocument::parse(settings.as_bytes()).ok()?;
    let config = ServerConfig::of_document(Path::new("zoo.cfg"), &document);
    let endpoints = config.client_endpoints(&ConfiguredMembership::default(), None).ok()?;
    Some((config, endpoints))
}

/// Returns the members listed directly in `settings`, ignoring any dynamic configuration file.
pub fn static_members(settings: &PropertiesDocument) -> Result<Option<Ensemble>> {
    let config = ServerConfig::of_document(Path::new("zoo.cfg"), settings);
    validate_members(membership::static_membership(config.values())?)
}

/// Returns the members listed in a `zoo.cfg` or in its dynamic configuration file.
pub fn members(conf: &Path) -> Result<Option<Ensemble>> {
    validate_members(server_lines(&load(conf)?)?)
}

/// Returns the path of the dynamic configuration file, if one is configured and exists.
pub fn dynamic_file(config: &ServerConfig) -> Option<PathBuf> {
    DynamicFileLookup::Tool
        .find(config.values().text(DYNAMIC_CONFIG_FILE)?, config.source().file.as_deref())
}

/// Reads the `server.N` lines. An unreadable dynamic configuration file is reported as a file
/// error, so that a permission problem gets its own exit code.
pub fn server_lines(config: &ServerConfig) -> Result<ConfiguredMembership> {
    config.members(DynamicFileLookup::Tool).or_else(|refusal| {
        dynamic_file(config).as_deref().map(read).transpose()?;
        Err(refusal.into())
    })
}

/// Validates the `server.N` lines as a complete membership. The version is set to 0, because only a
/// running server knows the current version.
pub fn validate_members(mut lines: ConfiguredMembership) -> Result<Option<Ensemble>> {
    if lines.servers.is_empty() {
        return Ok(None);
    }
    lines.complete()?;
    Ok(Some(Ensemble { version: 0, ..lines.ensemble }))
}

/// Returns the ID that the local server would use.
///
/// If the server could not determine its ID, for example because its name does not resolve yet,
/// this falls back to the only member whose host name matches the local host.
pub fn member_id(data_dir: Option<&Path>, lines: &ConfiguredMembership) -> Option<i64> {
    let by_address = || own_id::find(lines, &own_id::own_addresses()).ok().map(|(id, _)| id);
    let by_name = || {
        let mut local_members =
            lines.servers.iter().filter(|(_, line)| line.peer_hosts().any(host::is_local_host));
        let (id, _) = local_members.next()?;
        local_members.next().is_none().then_some(*id)
    };
    data_dir.and_then(stored_id).or_else(by_address).or_else(by_name)
}

/// Returns the local server's client endpoints, and its host name in the membership.
pub fn own_endpoints(config: &ServerConfig) -> Result<(ClientEndpoints, Option<String>)> {
    // A file copied from another member may refer to a dynamic configuration file that exists only
    // on that member.
    let lines = server_lines(config).unwrap_or_default();
    let id = member_id(config.data_dir()?.as_deref(), &lines);
    let host = id.and_then(|id| lines.servers.get(&id)?.peer_hosts().next());
    Ok((config.client_endpoints(&lines, id)?, host.map(str::to_owned)))
}

/// Stores a plaintext port under its own keys, for a member whose `server.N` line lacks it.
pub fn set_client_port(settings: &mut PropertiesDocument, endpoint: &HostPort) {
    settings.set(CLIENT_PORT, &endpoint.port.to_string());
    // Unlike in a member's line, 0.0.0.0 would exclude IPv6 here.
    if !is_wildcard(&endpoint.host) {
        settings.set(CLIENT_PORT_ADDRESS, &endpoint.host);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_or_their_dynamic_file_name_the_members() {
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("zoo.cfg");
        let ids = |text: &str| {
            std::fs::write(&conf, text).unwrap();
            members(&conf).unwrap().map(|list| list.servers.into_keys().collect::<Vec<_>>())
        };
        assert_eq!(ids("\u{feff}server.1=a:1:2;2181\r\nserver.2 : b:1:2 \r\n"), Some(vec![1, 2]));
        assert_eq!(ids("clientPort=5\n#server.1=a:1:2\n"), None);
        std::fs::write(dir.path().join("list"), "server.7=c:1:2;3\nserver.8=d:1:2").unwrap();
        assert_eq!(ids("dynamicConfigFile=list\n"), Some(vec![7, 8]));
    }

    #[test]
    fn without_myid_the_member_is_found_by_address_as_the_server_does() {
        let (config, _) =
            parse_reported("server.1=203.0.113.1:1:2\nserver.2=localhost:1:2").unwrap();
        assert_eq!(member_id(None, &server_lines(&config).unwrap()), Some(2));
    }
}
