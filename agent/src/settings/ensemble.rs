//! Whether this server belongs to an ensemble, and if so, the members and its own id.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::{fs, io};

use zk_core::{EmptyDisk, EnsembleConfig, Members};

use crate::settings::files::{self, read_entries, without_mark};
use crate::settings::servers::{HostPort, ServerLine, ServerList};
use crate::settings::values::{Origin, Refusal, Scope, Values};
use crate::settings::{EnsembleSettings, PeerSettings, hosts, keys, own_id, paths};

const INT_MAX: i64 = i32::MAX as i64;
/// How long to wait for a better vote once a quorum agrees, in ms.
const SETTLE_MS: i64 = 25;
/// This server's id when the settings are only checked, on a host that is not in the list.
pub const UNKNOWN_ID: i64 = -1;
/// The address that Debian and cloud images write into /etc/hosts for the host's own name.
const OWN_NAME: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));
/// Bytes of `myid` that are read at most.
const MYID_BYTES_MAX: usize = 64;

/// The ensemble settings other than the server list.
struct Keys {
    init_ticks: i64,
    sync_ticks: i64,
    connect_timeout_ms: i64,
    bind_attempts: i64,
    listen_on_all: bool,
    tcp_keepalive: bool,
    standalone: bool,
    empty_disk: EmptyDisk,
}

fn keys(values: &Values) -> Result<Keys, Refusal> {
    if values.int("electionAlg")? != 3 {
        let remedy = "leave it out".into();
        return Err(values.refuse("electionAlg", "there is only one, number 3", remedy));
    }
    let peer_type = values.word("peerType").to_ascii_lowercase();
    if peer_type != "participant" && peer_type != "observer" {
        let remedy = "give participant or observer".into();
        return Err(values.refuse("peerType", "no such role", remedy));
    }
    // For a Java socket, 0 means no limit.
    let connect_timeout_ms = match values.int("cnxTimeout")? {
        0 => INT_MAX,
        given => given,
    };
    if connect_timeout_ms < 100 {
        values.warn(
            "cnxTimeout",
            format!("is in ms: connections time out after {connect_timeout_ms} ms"),
        );
    }
    Ok(Keys {
        init_ticks: values.int_or("initLimit", 0)?,
        sync_ticks: values.int_or("syncLimit", 0)?,
        connect_timeout_ms,
        bind_attempts: values.int_from("electionPortBindRetry", 0)?,
        listen_on_all: values.flag("quorumListenOnAllIPs"),
        tcp_keepalive: values.flag("tcpKeepAlive"),
        standalone: values.flag("standaloneEnabled"),
        empty_disk: match values.flag("db.autocreate") {
            true => EmptyDisk::Asks,
            false => EmptyDisk::Abstains,
        },
    })
}

/// Reads the server list from the config file or from the dynamic file that it names.
pub fn server_list(values: &Values, file: Option<&Path>) -> Result<ServerList, Refusal> {
    let mut list = ServerList::default();
    let prefixes = keys::LIST_PREFIXES.iter();
    let static_keys: Vec<_> = prefixes.flat_map(|prefix| values.with_prefix(prefix)).collect();
    for &(key, value) in &static_keys {
        list.add(key, value, values.origin(key))?;
    }
    if let Some(path) = values.text("dynamicConfigFile") {
        if let Some((key, _)) = static_keys.first() {
            let remedy = "keep the list in one file".into();
            return Err(values.refuse(key, "dynamicConfigFile is given too", remedy));
        }
        // The list is printed instead, and each reconfig names another file.
        values.settle_as_unset("dynamicConfigFile");
        let path = file_beside(file, path);
        dynamic_list(values, &path, &mut list)?;
        list.ensemble.version = version_of(&path);
    }
    Ok(list)
}

fn dynamic_list(values: &Values, path: &Path, list: &mut ServerList) -> Result<(), Refusal> {
    let mut before: BTreeMap<String, (String, usize)> = BTreeMap::new();
    for entry in read_entries(path, "dynamicConfigFile")? {
        let origin = Origin::File(path.to_owned(), entry.line);
        let refuse = |reason: &str, remedy: &str| Refusal {
            origin: origin.clone(),
            given: format!("{}={}", entry.key, entry.value),
            reason: reason.to_owned(),
            remedy: remedy.to_owned(),
            may_pass: false,
        };
        let known = keys::is_server_list_key(&entry.key);
        if entry.key == "version" {
            let remedy = "leave it out; the version is the end of the file's name";
            return Err(refuse("a dynamic file has no version", remedy));
        }
        if !known {
            let remedy = "only server, group and weight are allowed here";
            return Err(refuse("unexpected key in a dynamic file", remedy));
        }
        match before.insert(entry.key.clone(), (entry.value.clone(), entry.line)) {
            None => list.add(&entry.key, &entry.value, origin.clone())?,
            Some((value, line)) if value == entry.value => {
                values.warn_at(origin, &entry.key, format!("is given on line {line} too"));
            }
            Some((value, line)) => {
                let reason = format!("it is given twice, on line {line} as {value}");
                return Err(refuse(&reason, "give each server, group and weight its own number"));
            }
        }
    }
    Ok(())
}

/// The version at the end of a dynamic file's name, in hexadecimal; 0 if there is none.
fn version_of(path: &Path) -> i64 {
    let name = path.to_string_lossy();
    let digits = name.rsplit_once('.').map_or("", |(_, digits)| digits);
    i64::from_str_radix(digits, 16).map_or(0, |version| version.max(0))
}

/// The configuration that was proposed before this start, if it was saved. It counts only together
/// with a dynamic file: a list in the config file itself is a fresh start.
fn proposed(values: &Values, file: Option<&Path>) -> Result<Option<Members>, Refusal> {
    let Some(file) = file.filter(|_| values.has("dynamicConfigFile")) else { return Ok(None) };
    let path = pending_file(file);
    if !values.flag("reconfigEnabled") {
        return Ok(None);
    }
    let read = fs::read(&path);
    if read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        return Ok(None);
    }
    let may_pass = read.as_ref().is_err_and(files::may_pass);
    let text = read.map_err(|e| e.to_string()).and_then(|bytes| {
        let text = without_mark(&bytes).map_err(str::to_owned)?;
        String::from_utf8(text.to_owned()).map_err(|e| e.to_string())
    });
    let members = text.and_then(|text| Members::parse(&text).map_err(|e| e.to_string()));
    members.map(Some).map_err(|reason| Refusal {
        may_pass,
        origin: Origin::WholeFile(path),
        given: "the proposed configuration".to_owned(),
        reason,
        remedy: "correct it as the other servers have it; or remove it, if no other server has one"
            .to_owned(),
    })
}

/// The file that stores a proposed configuration, next to the config file.
pub fn pending_file(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".dynamic.next");
    PathBuf::from(name)
}

/// Resolves a path against the working directory, or else against the config file's directory.
fn file_beside(file: Option<&Path>, path: &str) -> PathBuf {
    let parent = file.and_then(Path::parent).unwrap_or(Path::new(""));
    let utf8 = paths::as_utf8(path);
    let readings = [Some(path), utf8.as_deref()].into_iter().flatten();
    let places = readings.flat_map(|path| [PathBuf::from(path), parent.join(path)]);
    places.into_iter().find(|path| path.exists()).unwrap_or_else(|| parent.join(path))
}

#[derive(Clone, Copy, Debug)]
pub struct Locations<'a> {
    /// The config file, if there is one.
    pub file: Option<&'a Path>,
    pub data_dir: &'a Path,
}

/// Builds the ensemble from the list; `None` for a standalone server. For `own_addresses` see
/// [`crate::settings::Source`].
pub fn ensemble(
    values: &Values,
    place: Locations<'_>,
    list: &mut ServerList,
    own_addresses: Option<fn() -> Vec<IpAddr>>,
) -> Result<Option<EnsembleSettings>, Refusal> {
    let keys = keys(values)?;
    let oracle = values.text("oraclePath").is_some();
    if !is_ensemble(values, list, &keys)? {
        check_lone_line(values, list, place.data_dir)?;
        return Ok(None);
    }
    if oracle {
        let reason = "an oracle lets two servers go on without a quorum, and loses writes";
        return Err(values.refuse("oraclePath", reason, "run three servers, or one".into()));
    }
    for (key, ticks) in [("initLimit", keys.init_ticks), ("syncLimit", keys.sync_ticks)] {
        if ticks == 0 {
            let example = if key == "initLimit" { 10 } else { 5 };
            let remedy = format!("add {key}={example}, in ticks");
            return Err(values.refuse(key, "an ensemble needs it", remedy));
        }
    }
    check_places(list)?;
    list.complete()?;
    let me = my_id(values, list, place.data_dir, own_addresses)?;
    warn(values, list, me);
    // On a host that is not in the list, any line serves to check the remaining settings.
    let first = list.servers.first_key_value().expect("an ensemble has servers").0;
    let line = &list.servers[&me.unwrap_or(*first)];
    // A reconfig may give this server's line the name by which the others know it.
    let listen_on_all = keys.listen_on_all || line.member.has_wildcard();
    if me.is_some() && own_addresses.is_some() && !listen_on_all {
        warn_of_loopback(values, list, line);
    }
    Ok(Some(EnsembleSettings {
        core: EnsembleConfig {
            me: me.unwrap_or(UNKNOWN_ID),
            members: Members::of(&list.ensemble),
            proposed: proposed(values, place.file)?,
            init_ticks: keys.init_ticks as u32,
            sync_ticks: keys.sync_ticks as u32,
            settle_ms: SETTLE_MS,
            // Filled in later from the data directory.
            list: None,
            provenance: Default::default(),
            cluster: Default::default(),
            fresh_cluster: 0,
            empty_disk: keys.empty_disk,
        },
        peers: PeerSettings {
            election: line.member.election.clone(),
            quorum: line.member.quorum.clone(),
            listen_on_all,
            bind_attempts: (keys.bind_attempts > 0).then_some(keys.bind_attempts as u32),
            connect_timeout_ms: keys.connect_timeout_ms,
            tcp_keepalive: keys.tcp_keepalive,
            tls: None,
            sasl: None,
        },
        line: line.clone(),
    }))
}

/// A single server line is no ensemble, but the other lines may be missing by mistake.
fn check_lone_line(values: &Values, list: &ServerList, data_dir: &Path) -> Result<(), Refusal> {
    let Some((id, line)) = list.servers.first_key_value() else { return Ok(()) };
    let path = data_dir.join("myid");
    let given = fs::read(&path).ok().and_then(|text| first_line(&text).ok()?.parse::<i64>().ok());
    if let Some(given) = given.filter(|given| given != id) {
        return Err(Refusal {
            origin: Origin::WholeFile(path),
            given: format!("myid={given}"),
            reason: format!("the server list has only {id}"),
            remedy: "add the lines of the other servers, or correct the number".to_owned(),
            may_pass: false,
        });
    }
    if !values.has("standaloneEnabled") {
        let text = "is the only server of the list, so it runs standalone; add the lines \
                    of the others, or standaloneEnabled=true if there are none";
        values.warn_at(line.origin.clone(), &format!("server.{id}"), text);
    }
    Ok(())
}

/// A single voter is standalone unless `standaloneEnabled=false`.
fn is_ensemble(values: &Values, list: &ServerList, keys: &Keys) -> Result<bool, Refusal> {
    let (voters, observers) = list.counts();
    let last = list.servers.values().next_back();
    if voters == 0 && observers > 0 {
        let remedy = "add a server line without :observer";
        return Err(last.expect("there is one").refuse("observers need voters", remedy));
    }
    if voters == 0 && !keys.standalone {
        let remedy = "add server lines, or leave it out".into();
        return Err(values.refuse("standaloneEnabled", "there are no server lines", remedy));
    }
    if voters == 1 && observers > 0 && keys.standalone {
        let observer = list.servers.values().find(|line| line.member.observer);
        let reason = "a single voter is standalone and cannot have observers";
        let remedy = "add voters, or standaloneEnabled=false";
        return Err(observer.expect("there is one").refuse(reason, remedy));
    }
    Ok(voters > 1 || (voters == 1 && !keys.standalone))
}

/// No address may be used twice, by two servers or by two ports of one server.
fn check_places(list: &ServerList) -> Result<(), Refusal> {
    let mut taken: BTreeMap<&HostPort, i64> = BTreeMap::new();
    for (id, line) in &list.servers {
        let mut own: BTreeSet<&HostPort> =
            line.member.quorum.iter().chain(&line.member.election).collect();
        let everywhere = |host: &str| host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        let client = line.client.as_ref();
        own.extend(client.filter(|(host, _)| !host.is_empty() && !everywhere(host)));
        for place in own {
            if let Some(other) = taken.insert(place, *id) {
                let reason = format!("{}:{} is also used by server {other}", place.0, place.1);
                return Err(line.refuse(&reason, "give each server ports of its own"));
            }
        }
        let ports = line.member.quorum.iter().chain(&line.member.election).map(|(_, port)| *port);
        if let Some((_, client)) = line.client
            && ports.clone().any(|port| port == client)
        {
            let reason = "the client port is one of the ports for servers";
            return Err(line.refuse(reason, "give it another number"));
        }
    }
    Ok(())
}

/// The first line of a `myid`.
fn first_line(text: &[u8]) -> Result<String, &'static str> {
    let text = without_mark(&text[..text.len().min(MYID_BYTES_MAX)])?;
    Ok(String::from_utf8_lossy(text).lines().next().unwrap_or("").trim().to_owned())
}

/// Reads `myid` in the data directory and checks that the list has this id. Without the file, the
/// id is that of the only server with an address of this host. Returns `None` if the check is
/// deferred because only the target host can make it.
fn my_id(
    values: &Values,
    list: &ServerList,
    data_dir: &Path,
    own_addresses: Option<fn() -> Vec<IpAddr>>,
) -> Result<Option<i64>, Refusal> {
    let path = data_dir.join("myid");
    let refuse = |given: &str, reason: String, remedy: &str| Refusal {
        origin: Origin::WholeFile(path.clone()),
        given: given.to_owned(),
        reason,
        remedy: remedy.to_owned(),
        may_pass: false,
    };
    const REMEDY: &str = "write this server's number from the server list into this file";
    let id: i64 = match (fs::read(&path), own_addresses) {
        (Err(error), Some(own)) if error.kind() == io::ErrorKind::NotFound => {
            match own_id::find(list, &own()) {
                Ok((id, ip)) => {
                    let text = format!("is missing: this is server {id}, by its address {ip}");
                    values.warn_at(Origin::WholeFile(path.clone()), "myid", text);
                    id
                }
                Err(own_id::NotFound { why, may_pass }) => {
                    values.defer(Scope::Host, Refusal { may_pass, ..refuse("myid", why, REMEDY) });
                    return Ok(None);
                }
            }
        }
        (Err(error), _) => {
            let may_pass = files::may_pass(&error);
            let refusal = Refusal { may_pass, ..refuse("myid", error.to_string(), REMEDY) };
            values.defer(files::scope(&path, &error), refusal);
            return Ok(None);
        }
        (Ok(text), _) => {
            let first = first_line(&text);
            let first = first.map_err(|e| refuse("myid", e.to_owned(), files::SAVE_AS_UTF8))?;
            let number = || "not a whole number".to_owned();
            first.parse().map_err(|_| refuse(&format!("myid={first:?}"), number(), REMEDY))?
        }
    };
    let given = format!("myid={id}");
    if !list.servers.contains_key(&id) {
        let ids: Vec<String> = list.servers.keys().map(ToString::to_string).collect();
        let reason = format!("the server list has only {}", ids.join(", "));
        return Err(refuse(&given, reason, "correct it, or add a server line"));
    }
    if id & 0xff == 0xff {
        let reason = "its session ids would be mistaken for TTL markers".to_owned();
        return Err(refuse(&given, reason, "give it a number from 1 to 254"));
    }
    Ok(Some(id))
}

/// If a server's own name resolves to a loopback address, it listens where the other servers cannot
/// reach it, and they appear to be down.
fn warn_of_loopback(values: &Values, list: &ServerList, line: &ServerLine) {
    let own: Vec<&str> = line.member.election.iter().map(|(host, _)| host.as_str()).collect();
    let found: Vec<IpAddr> = own.iter().flat_map(|host| hosts::addresses(host)).collect();
    let Some(ip) = found.first().filter(|_| found.iter().all(IpAddr::is_loopback)) else { return };
    let elsewhere = |host: &str| {
        let found = hosts::addresses(host);
        // A name that does not resolve here is not this host's.
        !found.iter().any(IpAddr::is_loopback) || (*ip == OWN_NAME && !found.contains(ip))
    };
    let mut others = list.servers.values().filter(|other| *other != line);
    if others.any(|other| other.member.election.iter().any(|(host, _)| elsewhere(host))) {
        let key = line.given.split('=').next().unwrap_or("server");
        let text = format!(
            "{} is {ip} on this host (see /etc/hosts), a loopback address: other hosts can't reach this \
             server there, so they appear to be down; correct /etc/hosts, or set \
             quorumListenOnAllIPs=true",
            own.first().unwrap_or(&"")
        );
        values.warn_at(line.origin.clone(), key, text);
    }
}

/// Largest request in bytes that Apache's servers accept unless a Java property raises it.
const APACHES_REQUEST_BYTES: i64 = 0xf_ffff;

fn warn(values: &Values, list: &ServerList, me: Option<i64>) {
    const REQUEST: &str = "jute.maxbuffer";
    if matches!(values.origin(REQUEST), Origin::File(..))
        && values.number(REQUEST).is_some_and(|bytes| bytes > APACHES_REQUEST_BYTES)
    {
        let text = "members that run Apache's server don't read it here: they accept 1 MiB at \
                    most, and a larger write stops them; start them with -Djute.maxbuffer=.. first";
        values.warn(REQUEST, text);
    }

    let (voters, _) = list.counts();
    if let Some(last) = list.servers.values().next_back()
        && voters % 2 == 0
        && !list.ensemble.hierarchical
    {
        let fewer = voters - 1;
        let text = format!(
            "{voters} voters survive no more failures than {fewer}; add one or make one an observer"
        );
        let key = last.given.split('=').next().unwrap_or("server");
        values.warn_at(last.origin.clone(), key, text);
    }
    let wanted = values.text("peerType").is_some_and(|role| role.eq_ignore_ascii_case("observer"));
    let observes = me.map(|me| list.servers[&me].member.observer);
    if values.has("peerType") && observes.is_some_and(|observes| wanted != observes) {
        values.warn("peerType", "has no effect: the server list gives another role");
    }
    let upgrading = "localSessionsUpgradingEnabled";
    if values.flag(upgrading) && !values.flag("localSessionsEnabled") {
        values.warn(upgrading, "has no effect without localSessionsEnabled");
    }
}

/// The client port must differ from the ports for servers, and must match the client address in
/// this server's line, if the line has one.
pub fn check_client_address(
    values: &Values,
    ensemble: &EnsembleSettings,
    found: SocketAddr,
) -> Result<(), Refusal> {
    if !values.has("clientPort") {
        return Ok(());
    }
    let (port, peers) = (found.port(), &ensemble.peers);
    if peers.election.iter().chain(&peers.quorum).any(|(_, other)| *other == port) {
        let reason = "it is one of this server's ports for servers";
        return Err(values.refuse("clientPort", reason, "give it another number".into()));
    }
    let Some((host, listed)) = &ensemble.line.client else { return Ok(()) };
    let address = values.text("clientPortAddress");
    let same_host = address.is_none_or(|text| text == host)
        || found.ip().is_unspecified()
        || host.parse() == Ok(found.ip());
    if port == *listed && same_host {
        return Ok(());
    }
    let host = if host.is_empty() { "0.0.0.0" } else { host };
    let reason = format!("this server's line in the list says {host}:{listed}");
    Err(values.refuse("clientPort", &reason, "leave it out here, or in the line".into()))
}
