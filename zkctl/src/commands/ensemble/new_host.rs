//! Prepares a host that is about to become a member.
//!
//! A host counts as new only if its data can be read and contains no znodes. Even then, its files
//! are set aside instead of being deleted.

use std::collections::BTreeSet;
use std::path::Path;

use zk_config::hosts::is_wildcard;
use zk_config::keys::is_membership_key;
use zk_config::names::{
    ADMIN_SWITCH, CLIENT_PORT, CLIENT_PORT_ADDRESS, DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE,
    SECURE_CLIENT_PORT, SECURE_CLIENT_PORT_ADDRESS,
};
use zk_wire::properties::PropertiesDocument;

use super::members::{command_line, query};
use super::{checks, zookeeper_host};
use crate::base::failure::{Result, refuse};
use crate::base::quoting::sh_quoted;
use crate::base::service_directories::{self, DROP_IN_DIR, DROP_IN_NAME};
use crate::commands::cluster::{DEFAULT_DATA_DIR, StoredDataSummary};
use crate::ensemble::remote::RemoteHost;
use crate::ensemble::remote_config::RemoteConfig;

/// The services that need access to the data and log directories.
const DATA_SERVICES: [&str; 3] = ["zk-agent", "zk-agent-backup", "zk-agent-verify"];
const UNITS: &str = "zk-agent zk-agent-backup.timer zk-agent-verify.timer";
/// Summarizes a server's data. The path of its configuration file must follow.
pub const SUMMARY_COMMAND: &str = "zk-agent recover --dry-run --json --config";

/// The setting that makes the quorum and election ports listen on all addresses.
pub const LISTEN_ON_ALL: &str = "quorumListenOnAllIPs";
pub const ADMIN_ADDRESS: &str = "admin.serverAddress";
const ADMIN_PORT: &str = "admin.serverPort";
const DEFAULT_ADMIN_PORT: u16 = 8080;

/// Returns whether a configuration belongs to a member of some ensemble.
pub fn has_membership(settings: &PropertiesDocument) -> bool {
    settings.entries().any(|(key, _)| is_membership_key(key) || key == DYNAMIC_CONFIG_FILE)
}

/// Returns the data and log directories that the packaged unit does not provide.
pub fn custom_directories(settings: &PropertiesDocument) -> BTreeSet<String> {
    let directories = [DATA_DIR, DATA_LOG_DIR].into_iter().filter_map(|key| settings.path(key));
    directories.filter(|directory| directory != DEFAULT_DATA_DIR).collect()
}

/// Returns the script that creates a directory, or takes it over, for the server's user.
pub fn create_directory_script(directory: &str) -> String {
    format!("install -d -o zk-agent -g zk-agent -m 750 {}", sh_quoted(directory))
}

/// Returns a script that sets the data of a stopped server aside.
pub fn set_aside_script(conf: &RemoteConfig) -> String {
    command_line(&["zk-agent", "set-aside", "--config", &conf.path])
}

/// Fails if ZooKeeper is the host's server, because only a migration carries its data over.
pub fn check_not_zookeeper(conf: &RemoteConfig) -> Result<()> {
    let is_member = has_membership(&conf.document);
    let mut script = zookeeper_host::script(Some(&conf.document));
    if is_member {
        script = format!("systemctl is-active --quiet zk-agent && exit; {script}");
    }
    let facts = zookeeper_host::facts(&conf.remote.output(&script)?);
    let name = &conf.remote.name;
    let remedy = "to switch it to zk-agent with its data, run zkctl migrate from-zookeeper there";
    if facts.is_running {
        return refuse(format!(
            "{name} runs ZooKeeper; {remedy}. If you no longer need that server, stop and disable it"
        ));
    }
    if facts.is_rolled_back && is_member {
        return refuse(format!("{name} has been rolled back to ZooKeeper; {remedy}"));
    }
    Ok(())
}

/// Fails if replacing the host's configuration with `next` could lose data.
pub fn check(conf: &RemoteConfig, next: &PropertiesDocument) -> Result<()> {
    let name = &conf.remote.name;
    let remedy = "to set its data aside, run zkctl cluster reset there";
    if has_membership(&conf.document) {
        return refuse(format!("{name} is already configured for an ensemble; {remedy}"));
    }
    let current = custom_directories(&conf.document);
    // The service creates its default directory when it first starts.
    let may_have_data = !current.is_empty() || conf.remote.has_file(DEFAULT_DATA_DIR)?;
    if may_have_data && count_znodes(conf)? > 0 {
        return refuse(format!(
            "{name} has znodes, which you can save with zkctl export; {remedy}"
        ));
    }

    let directories = custom_directories(next);
    for directory in &directories {
        if !service_directories::fits_in_unit(directory) {
            return refuse(format!(
                "{directory:?} must be an absolute path of letters, digits and the characters ._-+@"
            ));
        }
        check_sandbox(&conf.remote, directory)?;
        if !conf.remote.has_file(directory)? {
            return refuse(format!(
                "{name}: {directory} does not exist; mount its disk or create it"
            ));
        }
        let listing = conf.remote.output(&command_line(&["ls", "-A", directory]))?;
        // One directory may contain the other, which this loop checks separately.
        let is_empty = listing.lines().all(|entry| {
            let path = Path::new(directory).join(entry);
            entry == "lost+found" || directories.iter().any(|other| Path::new(other) == path)
        });
        if !is_empty && !current.contains(directory) {
            return refuse(format!(
                "{name}: {directory} is not empty; move its contents elsewhere"
            ));
        }
    }
    Ok(())
}

/// Fails if another program has a port that a member with the settings `next` needs. A member can
/// run without its admin port, so that conflict is only a warning.
pub fn check_ports(
    conf: &RemoteConfig,
    next: &PropertiesDocument,
    peer_ports: impl IntoIterator<Item = u16>,
) -> Result<()> {
    let mut listening = checks::listening_ports(&conf.remote)?;
    // The host's server releases its own ports when it restarts.
    for (_, port, _) in configured_ports(&conf.document) {
        listening.remove(&port);
    }
    let mut needed = configured_ports(next);
    for port in peer_ports {
        needed.push(("the other members", port, next.is_on(LISTEN_ON_ALL)));
    }
    for (purpose, port, needs_all_addresses) in needed {
        if !listening.get(&port).is_some_and(|has_all| *has_all || needs_all_addresses) {
            continue;
        }
        let conflict = format!("another program listens on port {port}");
        if purpose != ADMIN_PORT {
            return refuse(format!(
                "{}: {conflict}, which the server needs for {purpose}; stop that program",
                conf.remote.name
            ));
        }
        let remedy = format!("stop that program, or set {ADMIN_PORT} in {}", conf.path);
        let warning = format!("{conflict}, so the server will have no admin port; {remedy}");
        checks::warn(&conf.remote.name, &warning);
    }
    Ok(())
}

/// Returns the key and number of each configured port, and whether it listens on all addresses.
fn configured_ports(settings: &PropertiesDocument) -> Vec<(&'static str, u16, bool)> {
    let number = |key| settings.value(key)?.parse().ok();
    let admin_port = number(ADMIN_PORT).unwrap_or(DEFAULT_ADMIN_PORT);
    let has_admin_port = match settings.value(ADMIN_SWITCH) {
        Some(_) => settings.is_on(ADMIN_SWITCH),
        None => settings.entries().any(|(key, _)| key.starts_with("admin.")),
    };
    let ports = [
        (CLIENT_PORT, number(CLIENT_PORT), CLIENT_PORT_ADDRESS),
        (SECURE_CLIENT_PORT, number(SECURE_CLIENT_PORT), SECURE_CLIENT_PORT_ADDRESS),
        (ADMIN_PORT, has_admin_port.then_some(admin_port), ADMIN_ADDRESS),
    ];
    let ports = ports.into_iter().filter_map(|(key, port, address_key)| {
        Some((key, port?, settings.value(address_key).is_none_or(is_wildcard)))
    });
    ports.collect()
}

/// Counts the znodes that clients have created on a host. Fails if its data cannot be read.
fn count_znodes(conf: &RemoteConfig) -> Result<i64> {
    let script = format!("{SUMMARY_COMMAND} {}", sh_quoted(&conf.path));
    match query(&conf.remote, &script, |json| StoredDataSummary::from_json(&json)) {
        Ok(stored) => Ok(stored.znodes),
        Err(_) if is_unused_with_new_log_dir(conf) => Ok(0),
        Err(failure) => Err(failure),
    }
}

/// Returns whether `dataLogDir` was set after the first start of a server that has no znodes.
///
/// An empty log directory proves nothing, because its disk may be unmounted. The complete log must
/// be readable in `dataDir`.
fn is_unused_with_new_log_dir(conf: &RemoteConfig) -> bool {
    let Some(log_dir) = conf.document.path(DATA_LOG_DIR) else { return false };
    let mut settings = conf.document.clone();
    settings.remove(|key| key == DATA_LOG_DIR);
    let script = format!(
        "files=$(cd -- {} && find . ! -type d -size +0) && [ -z \"$files\" ] && \
         {SUMMARY_COMMAND} \"$n\"",
        sh_quoted(&log_dir)
    );
    let Ok(output) = conf.run_trial(&settings, &script) else { return false };
    let json = serde_json::from_slice(&output).unwrap_or_default();
    StoredDataSummary::from_json(&json).is_some_and(|stored| stored.is_unused())
}

/// Fails if a service's sandbox hides `directory`, taking the host's drop-ins into account.
fn check_sandbox(remote: &RemoteHost, directory: &str) -> Result<()> {
    let Some(setting) = service_directories::hiding_setting(Path::new(directory)) else {
        return Ok(());
    };
    let mut services = Vec::new();
    for service in DATA_SERVICES {
        if remote.run(&format!("systemctl show --value -p {setting} {service}"), b"")? == b"yes\n" {
            services.push(service);
        }
    }
    if services.is_empty() {
        return Ok(());
    }
    refuse(format!(
        "{}: systemd's sandbox hides {directory}; choose another path, or set {setting}=no in a \
         drop-in for {}",
        remote.name,
        services.join(", ")
    ))
}

/// Stops the unused server, and gives it the configuration `next` and access to its directories.
pub fn configure(conf: &mut RemoteConfig, next: &PropertiesDocument) -> Result<()> {
    let directories = Vec::from_iter(custom_directories(next));
    let mut script = vec!["umask 022".to_owned(), "systemctl stop zk-agent".to_owned()];
    for directory in directories.iter().map(String::as_str).chain([DEFAULT_DATA_DIR]) {
        script.push(create_directory_script(directory));
    }
    script.push(set_aside_script(conf));
    let mut drop_in = String::new();
    if !directories.is_empty() {
        drop_in = service_directories::drop_in(&directories);
        script.push(format!(
            "d={DROP_IN_DIR} && mkdir -p $d && cat > $d/{DROP_IN_NAME} && systemctl daemon-reload"
        ));
    }
    conf.remote.run(&script.join(" && "), drop_in.as_bytes())?;
    conf.write(next)
}

/// Stops the server and its timers, also after the next boot.
pub fn disable_units(remote: &RemoteHost) -> Result<()> {
    // The optional socket unit would start the server for the next client.
    remote.execute(&format!(
        "systemctl disable --now zk-agent.socket 2> /dev/null; systemctl disable --now {UNITS}"
    ))
}

/// Starts the server at boot, and schedules daily backups and weekly checks of its files.
pub fn enable_units(remote: &RemoteHost) -> Result<()> {
    remote.execute(&format!("systemctl enable --now {UNITS}"))
}
