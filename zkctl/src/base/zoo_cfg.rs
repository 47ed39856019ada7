//! Reads a server's `zoo.cfg`, and the list of members in it, as the server does.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use zk_config::client::ClientEndpoints;
pub use zk_config::membership::stored_id as my_id;
use zk_config::membership::{self, DynamicSearch};
pub use zk_config::names::DYNAMIC_CONFIG_FILE as DYNAMIC;
pub use zk_config::servers::RULES;
use zk_config::servers::ServerList;
use zk_config::values::Refusal;
use zk_config::{ServerConfig, own_id};
use zk_wire::ensemble::{ConfigError, Ensemble};
use zk_wire::properties::Document;

use crate::base::failure::{Failure, Result, exit};
use crate::base::host;

/// The settings of this host's server, as the packages have them.
pub const PACKAGED: &str = "/etc/zk-agent/zoo.cfg";

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure::new(exit::FAILED, refusal.to_string())
    }
}

fn invalid_file(path: &Path, reason: impl Display) -> Failure {
    Failure::new(exit::FAILED, format!("{}: {reason}", path.display()))
}

/// Reads a file of settings.
pub fn read(path: &Path) -> Result<Document> {
    let bytes = std::fs::read(path).map_err(|error| host::of_file(path, &error))?;
    Document::parse(&bytes).map_err(|reason| invalid_file(path, reason))
}

/// Parses the `server.N` lines; `None` if there are none.
pub fn parse_members(text: &str) -> std::result::Result<Option<Ensemble>, ConfigError> {
    if !text.contains("server.") {
        return Ok(None);
    }
    Ensemble::parse(text, &RULES).map(Some)
}

/// Reads a configuration file in order to interpret it as the server does.
pub fn load(path: &Path) -> Result<ServerConfig> {
    Ok(ServerConfig::of_document(path, &read(path)?))
}

/// Interprets the effective settings that a running server reports, in which keys name its ports.
pub fn reported(settings: &str) -> Option<(ServerConfig, ClientEndpoints)> {
    let document = Document::parse(settings.as_bytes()).ok()?;
    let config = ServerConfig::of_document(Path::new("zoo.cfg"), &document);
    let endpoints = config.client_endpoints(&ServerList::default(), None).ok()?;
    Some((config, endpoints))
}

/// The members that stand in the settings themselves.
pub fn listed(settings: &Document) -> Result<Option<Ensemble>> {
    let config = ServerConfig::of_document(Path::new("zoo.cfg"), settings);
    completed(membership::static_list(config.values())?)
}

/// The members that a `zoo.cfg` or its dynamic file names.
pub fn members(conf: &Path) -> Result<Option<Ensemble>> {
    completed(server_lines(&load(conf)?)?)
}

/// Returns the dynamic file of a configuration, if it names one that exists.
pub fn dynamic_file(config: &ServerConfig) -> Option<PathBuf> {
    DynamicSearch::Tool.find(config.values().text(DYNAMIC)?, config.source().file.as_deref())
}

/// Reads the server lines. A missing permission has an exit code of its own.
pub fn server_lines(config: &ServerConfig) -> Result<ServerList> {
    config.members(DynamicSearch::Tool).or_else(|refusal| {
        dynamic_file(config).as_deref().map(read).transpose()?;
        Err(refusal.into())
    })
}

/// Validates the lines as a whole. Only a running server knows the membership's current version.
pub fn completed(mut lines: ServerList) -> Result<Option<Ensemble>> {
    if lines.servers.is_empty() {
        return Ok(None);
    }
    lines.complete()?;
    Ok(Some(Ensemble { version: 0, ..lines.ensemble }))
}

/// Returns the ID that this host's server would use. If the server could not tell, as before its
/// name resolves, the only line with this host's name decides.
pub fn member_id(data_dir: Option<&Path>, lines: &ServerList) -> Option<i64> {
    let by_address = || own_id::find(lines, &own_id::own_addresses()).ok().map(|(id, _)| id);
    let by_name = || {
        let mut local_members =
            lines.servers.iter().filter(|(_, line)| line.peer_hosts().any(host::is_here));
        let (id, _) = local_members.next()?;
        local_members.next().is_none().then_some(*id)
    };
    data_dir.and_then(my_id).or_else(by_address).or_else(by_name)
}

/// Returns the client ports of this host's server, and its host name in the membership.
pub fn own_endpoints(config: &ServerConfig) -> Result<(ClientEndpoints, Option<String>)> {
    // A file that was copied from a member can name a dynamic file that exists only there.
    let lines = server_lines(config).unwrap_or_default();
    let id = member_id(config.data_dir()?.as_deref(), &lines);
    let host = id.and_then(|id| lines.servers.get(&id)?.peer_hosts().next());
    Ok((config.client_endpoints(&lines, id)?, host.map(str::to_owned)))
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
        let (config, _) = reported("server.1=203.0.113.1:1:2\nserver.2=localhost:1:2").unwrap();
        assert_eq!(member_id(None, &server_lines(&config).unwrap()), Some(2));
    }
}
