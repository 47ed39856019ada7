//! Reads and validates the configured membership, and determines this server's ID.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::files::{self, read_entries};
use crate::names::{DYNAMIC_CONFIG_FILE, STANDALONE_ENABLED};
use crate::servers::{ConfiguredEndpoint, ConfiguredMembership};
use crate::text;
use crate::values::{ErrorScope, SettingError, SettingOrigin, SettingValues};
use crate::{keys, own_id, paths};

/// The number of bytes at the start of `myid` that are parsed. The rest of the file is ignored.
const MYID_BYTES_MAX: usize = 64;

/// The strategy for locating the file named by `dynamicConfigFile`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DynamicFileLookup {
    /// Searches the working directory, and then the directory of the configuration file.
    Server,
    /// Tries the locations of `Server` and then those of `Migration`, because a tool does not know
    /// the server's working directory.
    Tool,
    /// Searches the directory of the configuration file and then its parent, which is usually
    /// ZooKeeper's working directory. Finally, looks for the bare file name next to the
    /// configuration file.
    Migration,
}

impl DynamicFileLookup {
    /// Returns the file that `value` names in the configuration file `config`, if it exists.
    pub fn find(self, value: &str, config: Option<&Path>) -> Option<PathBuf> {
        let directory = directory_of(config);
        let utf8 = paths::as_utf8(value);
        let decoded_paths = [Some(value), utf8.as_deref()].into_iter().flatten().map(Path::new);
        let mut candidates = Vec::new();
        if self != DynamicFileLookup::Migration {
            candidates
                .extend(decoded_paths.clone().flat_map(|path| [path.into(), directory.join(path)]));
        }
        if self != DynamicFileLookup::Server
            && let Ok(directory) = std::path::absolute(directory.join("."))
        {
            for path in decoded_paths {
                candidates.extend(directory.ancestors().take(2).map(|base| base.join(path)));
                candidates.extend(path.file_name().map(|name| directory.join(name)));
            }
        }
        candidates.into_iter().find(|path| path.exists())
    }
}

fn directory_of(config: Option<&Path>) -> &Path {
    config.and_then(Path::parent).unwrap_or(Path::new(""))
}

/// Reads the membership from the configuration file, or from the dynamic file if one is set.
pub(crate) fn configured_membership(
    values: &SettingValues,
    file: Option<&Path>,
    search: DynamicFileLookup,
) -> Result<ConfiguredMembership, SettingError> {
    let is_server = search == DynamicFileLookup::Server;
    // Tools are more lenient, because they may be about to fix a file that the server rejects.
    let Some(value) =
        values.text(DYNAMIC_CONFIG_FILE).filter(|value| is_server || !value.is_empty())
    else {
        return static_membership(values);
    };
    if is_server && let Some((key, _)) = static_entries(values).next() {
        let remedy = "keep the membership in only one of the two files";
        return Err(values.refuse(key, "dynamicConfigFile is also set", remedy));
    }

    // The file name changes with every reconfig, so the output shows the membership instead.
    values.unset_effective(DYNAMIC_CONFIG_FILE);
    let path = search.find(value, file).unwrap_or_else(|| directory_of(file).join(value));
    let mut list = ConfiguredMembership::default();
    dynamic_list(values, &path, &mut list)?;
    list.ensemble.version = version_of(&path);
    list.dynamic_file = Some(path);
    if let Some(SettingError { origin, setting, reason, remedy, .. }) = list.empty_file_error() {
        values.warn_at(
            origin,
            &setting,
            format!("{reason}, so the server is standalone; {remedy}"),
        );
    }
    Ok(list)
}

fn static_entries(values: &SettingValues) -> impl Iterator<Item = (&str, &str)> {
    keys::MEMBERSHIP_PREFIXES.iter().flat_map(|prefix| values.with_prefix(prefix))
}

/// Reads the membership from `values` alone, ignoring any dynamic configuration file.
pub fn static_membership(values: &SettingValues) -> Result<ConfiguredMembership, SettingError> {
    let mut list = ConfiguredMembership::default();
    for (key, value) in static_entries(values) {
        list.add(key, value, values.origin(key))?;
    }
    Ok(list)
}

fn dynamic_list(
    values: &SettingValues,
    path: &Path,
    list: &mut ConfiguredMembership,
) -> Result<(), SettingError> {
    let mut earlier_entries: BTreeMap<String, (String, usize)> = BTreeMap::new();
    for entry in read_entries(path, DYNAMIC_CONFIG_FILE)? {
        let origin = SettingOrigin::File(path.to_owned(), entry.line);
        let refuse = |reason: &str, remedy: &str| {
            origin.refuse(&format!("{}={}", entry.key, entry.value), reason, remedy)
        };
        let known = keys::is_membership_key(&entry.key);
        if entry.key == "version" {
            let remedy =
                "remove the line, because the version is taken from the file name's suffix";
            return Err(refuse("a dynamic file must not contain a version", remedy));
        }
        if !known {
            let remedy = "only `server.N`, `group.N` and `weight.N` keys are allowed here";
            return Err(refuse("unexpected key in a dynamic file", remedy));
        }

        match earlier_entries.insert(entry.key.clone(), (entry.value.clone(), entry.line)) {
            None => list.add(&entry.key, &entry.value, origin.clone())?,
            Some((value, line)) if value == entry.value => {
                values.warn_at(origin, &entry.key, format!("is also set on line {line}"));
            }
            Some((value, line)) => {
                let reason = format!("this key is already set to {value} on line {line}");
                return Err(refuse(&reason, "give each server, group and weight its own number"));
            }
        }
    }
    Ok(())
}

/// Parses the hexadecimal version suffix of a dynamic file's name. Returns 0 without a suffix.
fn version_of(path: &Path) -> i64 {
    let name = path.to_string_lossy();
    let digits = name.rsplit_once('.').map_or("", |(_, digits)| digits);
    i64::from_str_radix(digits, 16).map_or(0, |version| version.max(0))
}

/// Checks the `server.N` line of a standalone server, if it has one, because the other members may
/// have been left out by mistake.
pub fn check_standalone_line(
    values: &SettingValues,
    list: &ConfiguredMembership,
    data_dir: &Path,
) -> Result<(), SettingError> {
    let Some((id, line)) = list.servers.first_key_value() else { return Ok(()) };
    let path = data_dir.join("myid");
    if let Some(myid) = stored_id(data_dir)
        && myid != *id
    {
        return Err(SettingOrigin::WholeFile(path).refuse(
            &format!("myid={myid}"),
            &format!("the membership contains only server {id}"),
            "add server.N lines for the other members, or correct the ID",
        ));
    }
    if !values.has(STANDALONE_ENABLED) {
        let text = "is the only server listed, so it runs standalone; add the other members, or \
                    set standaloneEnabled=true if there are none";
        values.warn_at(line.origin.clone(), &format!("server.{id}"), text);
    }
    Ok(())
}

/// Returns whether the membership forms an ensemble. A single voter runs standalone unless
/// `standaloneEnabled` is false.
pub fn is_ensemble(
    values: &SettingValues,
    list: &ConfiguredMembership,
) -> Result<bool, SettingError> {
    let standalone_enabled = values.flag(STANDALONE_ENABLED);
    let (voters, observers) = list.counts();
    let last = list.servers.values().next_back();
    if voters == 0 && observers > 0 {
        let remedy = "add a server line without :observer";
        return Err(last
            .expect("the membership has an observer")
            .refuse("the membership has observers but no voters", remedy));
    }
    if voters == 0 && !standalone_enabled {
        let remedy = "add server.N lines, or remove this setting";
        let refusal = values.refuse(STANDALONE_ENABLED, "there are no server lines", remedy);
        return Err(list.empty_file_error().unwrap_or(refusal));
    }
    if voters == 1 && observers > 0 && standalone_enabled {
        let observer = list.servers.values().find(|line| line.member.observer);
        let reason = "a single voter is standalone and cannot have observers";
        let remedy = "add voters, or set standaloneEnabled=false";
        return Err(observer.expect("the membership has an observer").refuse(reason, remedy));
    }
    Ok(voters > 1 || (voters == 1 && !standalone_enabled))
}

/// Checks that no address is used twice, whether by two servers or by two ports of one server.
pub fn check_unique_addresses(list: &ConfiguredMembership) -> Result<(), SettingError> {
    let mut owners: BTreeMap<ConfiguredEndpoint, i64> = BTreeMap::new();
    for (id, line) in &list.servers {
        let mut endpoints: BTreeSet<ConfiguredEndpoint> = line.peer_endpoints().collect();
        endpoints.extend(line.client.clone().filter(|(host, _)| !host.is_empty()));
        for endpoint in endpoints {
            if let Some(other) = owners.insert(endpoint.clone(), *id) {
                let reason =
                    format!("{}:{} is also used by server {other}", endpoint.0, endpoint.1);
                return Err(line.refuse(&reason, "give each server its own ports"));
            }
        }
        if let Some((_, client)) = line.client
            && line.peer_endpoints().any(|(_, port)| port == client)
        {
            let reason = "the client port is also used as the quorum or election port";
            return Err(line.refuse(reason, "choose a different client port"));
        }
    }
    Ok(())
}

/// Returns the number in `myid`, or `None` if the file is missing, unreadable or invalid.
pub fn stored_id(data_dir: &Path) -> Option<i64> {
    first_line(&fs::read(data_dir.join("myid")).ok()?).parse().ok()
}

/// Returns the first non-blank line of a `myid` file.
pub fn first_line(bytes: &[u8]) -> String {
    let (text, _) = text::decode_unchecked(&bytes[..bytes.len().min(MYID_BYTES_MAX)]);
    text.trim_start().lines().next().unwrap_or("").trim().to_owned()
}

/// Reads this server's ID from `myid` and checks that the ID is in the membership.
///
/// If the file is missing, the server is identified by this host's addresses. If the file is
/// unreadable or the addresses are inconclusive, the error is deferred and the result is `None`.
pub fn my_id(
    values: &SettingValues,
    list: &ConfiguredMembership,
    data_dir: &Path,
    own_addresses: Option<fn() -> Vec<IpAddr>>,
) -> Result<Option<i64>, SettingError> {
    let path = data_dir.join("myid");
    let refuse = |given: &str, reason: String, remedy: &str| {
        SettingOrigin::WholeFile(path.clone()).refuse(given, &reason, remedy)
    };
    const REMEDY: &str = "write this server's ID (the N in its server.N line) to this file";

    let id: i64 = match (fs::read(&path), own_addresses) {
        (Err(error), Some(local_addresses)) if error.kind() == io::ErrorKind::NotFound => {
            match own_id::find(list, &local_addresses()) {
                Ok((id, ip)) => {
                    let text =
                        format!("is missing: this is server {id}, based on the local address {ip}");
                    values.warn_at(SettingOrigin::WholeFile(path.clone()), "myid", text);
                    id
                }
                Err(own_id::IdInferenceError { reason: why, is_transient }) => {
                    values.defer(
                        ErrorScope::Host,
                        refuse("myid", why, REMEDY).transient(is_transient),
                    );
                    return Ok(None);
                }
            }
        }
        (Err(error), _) => {
            let refusal =
                refuse("myid", error.to_string(), REMEDY).transient(files::is_transient(&error));
            values.defer(files::error_scope(&path, &error), refusal);
            return Ok(None);
        }
        (Ok(text), _) => {
            let line = first_line(&text);
            line.parse().map_err(|_| {
                refuse(&format!("myid={line:?}"), "not a whole number".to_owned(), REMEDY)
            })?
        }
    };

    let given = format!("myid={id}");
    if !list.servers.contains_key(&id) {
        let ids: Vec<String> = list.servers.keys().map(ToString::to_string).collect();
        let reason = format!("the membership contains only the IDs {}", ids.join(", "));
        return Err(refuse(&given, reason, "correct the ID, or add a server.N line for it"));
    }
    if id & 0xff == 0xff {
        let reason =
            "session IDs from a server with this ID would be mistaken for TTL markers".to_owned();
        return Err(refuse(&given, reason, "use an ID from 1 to 254"));
    }
    Ok(Some(id))
}
