//! Reads and validates the settings that apply to a member of an ensemble.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use zk_config::membership::{check_standalone_line, check_unique_addresses, is_ensemble, my_id};
use zk_core::{EmptyDiskPolicy, EnsembleConfig, EnsembleMembership};

use crate::settings::files;
use crate::settings::servers::{ConfiguredMembership, ServerLine};
use crate::settings::source::SettingsSource;
use crate::settings::values::{SettingError, SettingOrigin, SettingValues};
use crate::settings::{EnsembleSettings, PeerSettings, hosts};

const INT_MAX: i64 = i32::MAX as i64;
/// How long an election waits for a better vote once a quorum agrees.
const SETTLE_MS: i64 = 25;
/// The placeholder ID used when a configuration check cannot determine which member this host is.
pub const UNKNOWN_ID: i64 = -1;
/// The address that Debian and cloud images write into /etc/hosts for the host's own name.
const HOSTNAME_LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));

/// The ensemble settings other than the membership.
struct EnsembleOptions {
    init_ticks: i64,
    sync_ticks: i64,
    connect_timeout_ms: i64,
    bind_attempts: i64,
    listen_on_all: bool,
    tcp_keepalive: bool,
    empty_disk: EmptyDiskPolicy,
}

fn read_options(values: &SettingValues) -> Result<EnsembleOptions, SettingError> {
    if values.int("electionAlg")? != 3 {
        let remedy = "remove it";
        return Err(values.refuse("electionAlg", "only algorithm 3 is supported", remedy));
    }
    let peer_type = values.text_or_default("peerType").to_ascii_lowercase();
    if peer_type != "participant" && peer_type != "observer" {
        let remedy = "use `participant` or `observer`";
        return Err(values.refuse("peerType", "no such role", remedy));
    }

    // Java sockets treat a timeout of 0 as unlimited.
    let connect_timeout_ms = match values.int("cnxTimeout")? {
        0 => INT_MAX,
        given => given,
    };
    if connect_timeout_ms < 100 {
        values.warn(
            "cnxTimeout",
            format!(
                "is in milliseconds, so connection attempts time out after only \
                 {connect_timeout_ms} ms"
            ),
        );
    }

    Ok(EnsembleOptions {
        init_ticks: values.int_or("initLimit", 0)?,
        sync_ticks: values.int_or("syncLimit", 0)?,
        connect_timeout_ms,
        bind_attempts: values.int_from("electionPortBindRetry", 0)?,
        listen_on_all: values.flag("quorumListenOnAllIPs"),
        tcp_keepalive: values.flag("tcpKeepAlive"),
        empty_disk: if values.flag("db.autocreate") {
            EmptyDiskPolicy::WaitsForAllVotes
        } else {
            EmptyDiskPolicy::Abstains
        },
    })
}

/// Loads the membership that was proposed before the server last stopped, if one was saved.
///
/// A saved proposal applies only with a dynamic configuration file. Listing the members in the main
/// configuration file discards it.
fn proposed(
    values: &SettingValues,
    file: Option<&Path>,
) -> Result<Option<EnsembleMembership>, SettingError> {
    let Some(file) = file else { return Ok(None) };
    if !values.has("dynamicConfigFile") || !values.flag("reconfigEnabled") {
        return Ok(None);
    }

    let path = pending_file(file);
    let remedy = "copy the file from another member, or remove it if no other member has one";
    let origin = SettingOrigin::WholeFile(path.clone());
    let refuse = |reason: String| origin.refuse("the proposed configuration", &reason, remedy);
    match zk_config::text::read(&path) {
        Ok(text) => {
            EnsembleMembership::parse(&text).map(Some).map_err(|error| refuse(error.to_string()))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(refuse(error.to_string()).transient(files::is_transient(&error))),
    }
}

/// Returns the path where a proposed membership is saved, next to the configuration file.
pub fn pending_file(file: &Path) -> PathBuf {
    file.with_added_extension("dynamic.next")
}

/// Builds the ensemble settings, or returns `None` for a standalone server.
///
/// `own_addresses` lists this host's addresses. It is `None` if host names must not be resolved.
pub fn ensemble(
    values: &SettingValues,
    source: &SettingsSource,
    data_dir: &Path,
    list: &mut ConfiguredMembership,
) -> Result<Option<EnsembleSettings>, SettingError> {
    let options = read_options(values)?;
    let has_oracle = values.text("oraclePath").is_some();
    if !is_ensemble(values, list)? {
        check_standalone_line(values, list, data_dir)?;
        return Ok(None);
    }

    if has_oracle {
        let reason =
            "a quorum oracle is not supported, because continuing without a quorum can lose writes";
        return Err(values.refuse(
            "oraclePath",
            reason,
            "run three servers or a standalone server",
        ));
    }
    for (key, ticks) in [("initLimit", options.init_ticks), ("syncLimit", options.sync_ticks)] {
        if ticks == 0 {
            let example = if key == "initLimit" { 10 } else { 5 };
            let remedy = format!("add {key}={example} (the unit is ticks)");
            return Err(values.refuse(key, "an ensemble requires a positive value", &remedy));
        }
    }

    check_unique_addresses(list)?;
    list.complete()?;
    let me = my_id(values, list, data_dir, source.own_addresses)?;
    add_warnings(values, list, me);

    // If this server's ID is unknown, any member will do for checking the remaining settings.
    let first = list.servers.first_key_value().expect("an ensemble has servers").0;
    let id = me.unwrap_or(*first);
    let line = &list.servers[&id];
    let members = EnsembleMembership::from_ensemble(&list.ensemble);
    let member = members.servers[&id].clone();
    // Keep listening on all addresses even if a reconfig later replaces the wildcard with this
    // server's public name.
    let listen_on_all = options.listen_on_all || member.has_wildcard();
    if me.is_some() && source.own_addresses.is_some() && !listen_on_all {
        warn_of_loopback(values, list, line);
    }

    Ok(Some(EnsembleSettings {
        core: EnsembleConfig {
            me: me.unwrap_or(UNKNOWN_ID),
            members,
            proposed: proposed(values, source.file.as_deref())?,
            init_ticks: options.init_ticks as u32,
            sync_ticks: options.sync_ticks as u32,
            settle_ms: SETTLE_MS,
            is_list_shared: false,
            // These fields are filled in later from the data directory.
            stored_membership: None,
            provenance: Default::default(),
            ensemble_id: Default::default(),
            startup_nonce: 0,
            empty_disk: options.empty_disk,
        },
        peers: PeerSettings {
            election: member.election,
            quorum: member.quorum,
            listen_on_all,
            bind_attempts: (options.bind_attempts > 0).then_some(options.bind_attempts as u32),
            connect_timeout_ms: options.connect_timeout_ms,
            tcp_keepalive: options.tcp_keepalive,
            tls: None,
            sasl: None,
        },
        line: line.clone(),
    }))
}

/// Warns if this server's host name resolves to a loopback address. The other members could not
/// reach it there, and would appear to be down.
fn warn_of_loopback(values: &SettingValues, list: &ConfiguredMembership, line: &ServerLine) {
    let own: Vec<&str> = line.peer_hosts().collect();
    let addresses: Vec<IpAddr> = own.iter().flat_map(|host| hosts::addresses(host)).collect();
    let Some(ip) = addresses.first() else { return };
    if !addresses.iter().all(IpAddr::is_loopback) {
        return;
    }

    let is_remote = |host: &str| {
        let addresses = hosts::addresses(host);
        // A name that does not resolve is assumed to belong to another host.
        !addresses.iter().any(IpAddr::is_loopback)
            || (*ip == HOSTNAME_LOOPBACK && !addresses.contains(ip))
    };
    let mut others = list.servers.values().filter(|other| *other != line);
    if others.any(|other| other.peer_hosts().any(is_remote)) {
        let key = line.text.split('=').next().unwrap_or("server");
        let text = format!(
            "{} is {ip} on this host (see /etc/hosts), which is a loopback address, so the other \
             members cannot reach this server and appear to be down; correct /etc/hosts, or set \
             quorumListenOnAllIPs=true",
            own.first().unwrap_or(&"")
        );
        values.warn_at(line.origin.clone(), key, text);
    }
}

fn add_warnings(values: &SettingValues, list: &ConfiguredMembership, me: Option<i64>) {
    const REQUEST: &str = "jute.maxbuffer";
    if matches!(values.origin(REQUEST), SettingOrigin::File(..))
        && let (Ok(bytes), Ok(confirmed)) =
            (values.int(REQUEST), values.int("agent.zookeeperMaxBuffer"))
        && bytes > confirmed
    {
        let text = format!(
            "members that run ZooKeeper may have a lower limit, so a zk-agent leader rejects \
             writes above {confirmed} bytes while there are any; if all of them run with the Java \
             option -Djute.maxbuffer={bytes}, add agent.zookeeperMaxBuffer={bytes} to zoo.cfg"
        );
        values.warn(REQUEST, text);
    }

    let (voters, _) = list.counts();
    if let Some(last) = list.servers.values().next_back()
        && voters % 2 == 0
        && !list.ensemble.hierarchical
    {
        let fewer = voters - 1;
        let text = format!(
            "{voters} voters tolerate no more failures than {fewer} would; add a voter, or make \
             one of them an observer"
        );
        let key = last.text.split('=').next().unwrap_or("server");
        values.warn_at(last.origin.clone(), key, text);
    }

    let wants_observer =
        values.text("peerType").is_some_and(|role| role.eq_ignore_ascii_case("observer"));
    let is_observer = me.map(|me| list.servers[&me].member.observer);
    if values.has("peerType")
        && is_observer.is_some_and(|is_observer| wants_observer != is_observer)
    {
        values
            .warn_unused("peerType", "has no effect: the server.N line specifies a different role");
    }

    let upgrading = "localSessionsUpgradingEnabled";
    if values.flag(upgrading) && !values.flag("localSessionsEnabled") {
        values.warn_unused(upgrading, "has no effect without localSessionsEnabled");
    }
}

/// Checks that `clientPort` differs from the quorum and election ports, and that it matches any
/// client address in this server's `server.N` line.
pub fn check_client_address(
    values: &SettingValues,
    ensemble: &EnsembleSettings,
    client_address: SocketAddr,
) -> Result<(), SettingError> {
    if !values.has("clientPort") {
        return Ok(());
    }
    let port = client_address.port();
    let peers = &ensemble.peers;
    if peers.election.iter().chain(&peers.quorum).any(|(_, other)| *other == port) {
        let reason = "this port is also used as the quorum or election port";
        return Err(values.refuse("clientPort", reason, "choose a different client port"));
    }

    let Some((host, listed_port)) = &ensemble.line.client else { return Ok(()) };
    let address = values.text("clientPortAddress");
    let same_host = address.is_none_or(|text| text == host)
        || client_address.ip().is_unspecified()
        || host.parse() == Ok(client_address.ip());
    if port == *listed_port && same_host {
        return Ok(());
    }
    let host = if host.is_empty() { "0.0.0.0" } else { host };
    let reason = format!("this server's server.N line specifies {host}:{listed_port}");
    Err(values.refuse(
        "clientPort",
        &reason,
        "set the client address in only one of the two places",
    ))
}
