//! Reads a server's `zoo.cfg`, and the list of members in it, as the server does.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use zk_config::keys::is_server_list_key;
use zk_wire::ensemble::{ConfigError, Ensemble, Rules};
use zk_wire::properties::{Document, without_mark};

use crate::base::failure::{Failure, Result, exit};
use crate::base::host;

/// The settings of this host's server, as the packages have them.
pub const PACKAGED: &str = "/etc/zk-agent/zoo.cfg";

/// The key that names a file with the list.
pub const DYNAMIC: &str = "dynamicConfigFile";

/// Accepts the lists of all servers.
pub const RULES: Rules = Rules { standalone: false, several_addresses: true, secure_clients: true };

fn wrong(path: &Path, why: impl Display) -> Failure {
    Failure::new(exit::FAILED, format!("{}: {why}", path.display()))
}

/// Reads a file of settings.
pub fn read(path: &Path) -> Result<Document> {
    let bytes = std::fs::read(path).map_err(|error| host::of_file(path, &error))?;
    Document::parse(&bytes).map_err(|why| wrong(path, why))
}

/// Parses the `server.N` lines; `None` if there are none.
pub fn parse_members(text: &str) -> std::result::Result<Option<Ensemble>, ConfigError> {
    text.contains("server.").then(|| Ensemble::parse(text, &RULES)).transpose()
}

/// The members that stand in the settings themselves.
pub fn listed(settings: &Document) -> std::result::Result<Option<Ensemble>, ConfigError> {
    let entries = settings.entries().filter(|(key, _)| is_server_list_key(key));
    parse_members(&entries.map(|(key, value)| format!("{key}={value}\n")).collect::<String>())
}

/// The members that a `zoo.cfg` or its dynamic file names.
pub fn members(conf: &Path) -> Result<Option<Ensemble>> {
    let mut settings = read(conf)?;
    if let Some(path) = settings.path(DYNAMIC).map(PathBuf::from) {
        settings = read(&host::dynamic_file(&path, host::parent(conf))?.unwrap_or(path))?;
    }
    listed(&settings).map_err(|why| wrong(conf, why))
}

/// The number in `myid` of a data directory.
pub fn my_id(data: &Path) -> Option<i64> {
    let bytes = std::fs::read(data.join("myid")).ok()?;
    String::from_utf8_lossy(without_mark(&bytes).ok()?).lines().next()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_or_their_dynamic_file_name_the_members() {
        let folder = tempfile::tempdir().unwrap();
        let conf = folder.path().join("zoo.cfg");
        let ids = |text: &str| {
            std::fs::write(&conf, text).unwrap();
            members(&conf).unwrap().map(|list| list.servers.into_keys().collect::<Vec<_>>())
        };
        assert_eq!(ids("\u{feff}server.1=a:1:2;2181\r\nserver.2 : b:1:2 \r\n"), Some(vec![1, 2]));
        assert_eq!(ids("clientPort=5\n#server.1=a:1:2\n"), None);
        std::fs::write(folder.path().join("list"), "server.7=c:1:2;3\nserver.8=d:1:2").unwrap();
        assert_eq!(ids("dynamicConfigFile=list\n"), Some(vec![7, 8]));
    }
}
