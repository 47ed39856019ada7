//! Parses the server list in `ZOO_SERVERS`, in any format that the ZooKeeper images accept.
//!
//! ```text
//! server.1=zk1:2888:3888;2181 server.2=zk2:2888:3888;2181     the official image
//! zk1:2888:3888::1,zk2:2888:3888::2                           ID after two colons
//! zk1:2888:3888,zk2:2888:3888                                 IDs by position, starting at 1
//! zk1 zk2                                                     IDs by position, default ports
//! ```
//!
//! Entries are separated by whitespace, commas or semicolons. Any other format is rejected.

use crate::settings::hosts::invalid_character;
use crate::settings::unknown_keys::is_member_address;

/// The default quorum and election ports.
const DEFAULT_PORTS: &str = "2888:3888";

/// A server's explicit ID, if any, and the text that follows `server.N=`.
type ServerEntry = (Option<i64>, String);

/// The suggested fix for an invalid entry.
pub const FORMAT_HINT: &str = "write each server as server.N=host:2888:3888;2181";

/// An entry of the server list that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{entry}: {reason}")]
pub struct InvalidServerEntry {
    entry: String,
    reason: &'static str,
}

/// Converts a server list to `server.N=...` lines.
///
/// # Errors
/// Fails if an entry is malformed, or if only some entries have an ID.
pub fn lines(list: &str) -> Result<Vec<String>, InvalidServerEntry> {
    let mut entries: Vec<ServerEntry> = Vec::new();
    for text in split(list) {
        let Some(entry) = parse_entry(&text) else {
            return Err(InvalidServerEntry {
                entry: text,
                reason: "this entry is not a server address",
            });
        };
        entries.push(entry);
    }

    let numbered = entries.iter().filter(|(id, _)| id.is_some()).count();
    if let Some((_, invalid)) = entries.iter().find(|(id, _)| id.is_none())
        && numbered > 0
    {
        let reason = "this entry has no ID, but other entries do";
        return Err(InvalidServerEntry { entry: invalid.clone(), reason });
    }

    let lines = (1..).zip(entries).map(|(position, (id, address))| {
        let id = id.unwrap_or(position);
        format!("server.{id}={address}")
    });
    Ok(lines.collect())
}

/// Splits a list into entries. A semicolon either separates entries or precedes a client port.
fn split(list: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for word in list.split(|c: char| c.is_whitespace() || c == ',').filter(|word| !word.is_empty())
    {
        for (index, part) in word.split(';').enumerate() {
            let continues_entry = index > 0 && (part.is_empty() || is_client_port(part));
            if continues_entry && let Some(entry) = entries.last_mut() {
                entry.push(';');
                entry.push_str(part);
            } else {
                entries.push(part.to_owned());
            }
        }
    }
    let trimmed = entries.iter().map(|entry| entry.trim_end_matches(';').to_owned());
    trimmed.filter(|entry| !entry.is_empty()).collect()
}

/// Returns whether `part` has the form `2181` or `host:2181`.
fn is_client_port(part: &str) -> bool {
    let (host, port) = part.rsplit_once(':').unwrap_or(("", part));
    let bracketed = host.starts_with('[') && host.ends_with(']');
    port.parse::<u16>().is_ok() && (bracketed || !host.contains([':', '=']))
}

fn parse_entry(text: &str) -> Option<ServerEntry> {
    if let Some(rest) = text.strip_prefix("server.") {
        let (id, address) = rest.split_once('=')?;
        // The address is validated when the settings are loaded.
        return Some((Some(id.trim().parse().ok()?), address.to_owned()));
    }
    if let Some((address, id)) = text.rsplit_once("::")
        && let Ok(id) = id.parse()
        && is_member_address(address)
    {
        return Some((Some(id), address.to_owned()));
    }
    if is_member_address(text) && !text.contains('=') {
        return Some((None, text.to_owned()));
    }
    let is_host_name = !text.contains([':', '=']) && invalid_character(text).is_none();
    is_host_name.then(|| (None, format!("{text}:{DEFAULT_PORTS}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_list_formats_of_all_images_are_equivalent() {
        let expected =
            ["server.1=zk1:2888:3888", "server.2=zk2:2888:3888", "server.3=zk3:2888:3888"];
        for list in [
            "server.1=zk1:2888:3888 server.2=zk2:2888:3888 server.3=zk3:2888:3888",
            "server.1=zk1:2888:3888,server.2=zk2:2888:3888, server.3=zk3:2888:3888,",
            "server.1=zk1:2888:3888;server.2=zk2:2888:3888;server.3=zk3:2888:3888;",
            "zk1:2888:3888::1 zk2:2888:3888::2 zk3:2888:3888::3",
            "zk1:2888:3888::1,zk2:2888:3888::2;zk3:2888:3888::3",
            "zk1:2888:3888,zk2:2888:3888,zk3:2888:3888",
            "zk1:2888:3888;zk2:2888:3888;zk3:2888:3888",
            "zk1 zk2\nzk3",
            "zk1,zk2,zk3",
            "zk1;zk2;zk3",
        ] {
            assert_eq!(lines(list).unwrap(), expected, "{list}");
        }
    }

    #[test]
    fn client_ports_stay_with_their_server_entry() {
        for list in [
            "server.7=zk1:2888:3888:observer;2181 server.2=[::1]:1:2;[::1]:2181",
            "server.7=zk1:2888:3888:observer;2181;server.2=[::1]:1:2;[::1]:2181",
        ] {
            let expected =
                ["server.7=zk1:2888:3888:observer;2181", "server.2=[::1]:1:2;[::1]:2181"];
            assert_eq!(lines(list).unwrap(), expected, "{list}");
        }
        assert_eq!(lines("server.1=a:1:2;;2281").unwrap(), ["server.1=a:1:2;;2281"]);
        assert_eq!(
            lines("zk1:1:2;a:9,zk2:1:2").unwrap(),
            ["server.1=zk1:1:2;a:9", "server.2=zk2:1:2"]
        );
    }

    #[test]
    fn an_invalid_server_entry_is_refused() {
        for (list, invalid) in [
            ("zk1:2181,zk2:2181", "zk1:2181"),
            ("server.1=zk1:2888:3888 zk2:2888:3888", "zk2:2888:3888"),
            ("zk1:2888:3888::one", "zk1:2888:3888::one"),
            ("sever.1=zk1:2888:3888", "sever.1=zk1:2888:3888"),
            ("server.one=zk1:2888:3888", "server.one=zk1:2888:3888"),
            ("${SERVERS}", "${SERVERS}"),
            ("\"zk1 zk2\"", "\"zk1"),
        ] {
            assert_eq!(lines(list).unwrap_err().entry, invalid, "{list}");
        }
    }
}
