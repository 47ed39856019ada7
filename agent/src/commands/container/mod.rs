//! Implements `zk-agent container`, which configures a server from the environment variables of the
//! official, Bitnami and Confluent ZooKeeper images.
//!
//! It reads the environment, the files named there, and the host's name and addresses. It writes
//! only configuration and password files, `myid` and `run/`, all inside the data directory.
//! A mounted `zoo.cfg` overrides every variable except the server ID. An error about a value always
//! names the variable that supplied it.
//!
//! The file is regenerated on every startup, so that changed variables apply to an existing volume.
//! Only a membership that resulted from a reconfig is preserved.

mod variables;
mod preserved_variables;
mod mounted_file;
mod applied_settings;
mod servers;
mod secure;
mod membership_file;
mod image_variables;
mod ownership;
mod volumes;
mod unused_data;
mod directories;
mod unknown_variables;
mod ignored_variables;
mod java_env;
mod single_server;
mod selected_file;
mod health;
mod startup;
mod reexec;
mod await_membership;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use zk_config::membership::stored_id;
use zk_config::stored_data::AGENT_SUBDIRECTORY;
use zk_core::members::LENIENT_RULES;
use zk_wire::ensemble::MemberSpec;
use zk_wire::properties::PropertiesDocument;

use crate::disk::files::{self, create_dirs, io_error};
use crate::settings::keys;
use crate::settings::values::{SettingError, SettingOrigin};
use applied_settings::ConfigWithJavaOptions;
pub use await_membership::await_membership;
pub use health::execute_health_check;
use image_variables::EnvironmentSettings;
pub use membership_file::{is_restart_requested, watch_membership_file};
pub use reexec::{adjust_environment, execute_again};
pub use startup::prepare;

/// Environment variable values, keyed by name.
pub type EnvVariables = BTreeMap<String, String>;

/// The default directory of a mounted configuration file.
const CONF_DIR: &str = "/conf";

/// The configuration directory of Bitnami's image.
const BITNAMI_CONF_DIR: &str = "/opt/bitnami/zookeeper/conf";

/// The generated configuration file, relative to the data directory.
const GENERATED_FILE: &str = "conf/zoo.cfg";

/// The variable for the server ID in Confluent's image.
const CONFLUENT_ID: &str = "ZOOKEEPER_SERVER_ID";

/// The first line of the generated file, which distinguishes it from a mounted file.
const HEADING: &str = "# Made at each start from the variables ZOO_*.";

/// The default client port.
const CLIENT_PORT: u16 = 2181;

/// The configuration that has been prepared for starting the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedConfig {
    /// The path of the configuration file.
    pub config: PathBuf,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
    /// The directory for the server's sockets, if it must be added to the environment.
    runtime_directory: Option<PathBuf>,
    /// The new value of `SERVER_JVMFLAGS`, if a script such as `java.env` adds options.
    pub server_flags: Option<String>,
}

impl PreparedConfig {
    fn new(config: PathBuf, warnings: Vec<String>) -> PreparedConfig {
        PreparedConfig { config, warnings, runtime_directory: None, server_flags: None }
    }

    fn with_warning(mut self, warning: String) -> PreparedConfig {
        self.warnings.push(warning);
        self
    }
}

/// The host name and addresses that identify this server in the membership, and its volumes.
#[derive(Clone, Debug, Default)]
pub struct ContainerHost {
    pub name: String,
    /// The host's addresses, excluding loopback addresses.
    pub addresses: Vec<std::net::IpAddr>,
    /// The mount points of the volumes, including single files.
    pub volumes: Vec<PathBuf>,
}

impl ContainerHost {
    /// Returns the name, addresses and volumes of the local host.
    pub fn current() -> ContainerHost {
        let name = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
        let addresses =
            zk_config::own_id::own_addresses().into_iter().filter(|ip| !ip.is_loopback()).collect();
        let volumes = unused_data::volumes(&volumes::read_mountinfo().unwrap_or_default());
        ContainerHost { name, addresses, volumes }
    }

    /// Returns the StatefulSet ordinal, which is the number after the last dash in a pod's name.
    fn ordinal(&self) -> Option<i64> {
        let label = self.name.split('.').next().unwrap_or_default();
        let (_, digits) = label.rsplit_once('-')?;
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        if is_number { digits.parse().ok() } else { None }
    }

    /// Returns whether `host` refers to this host, by address or by the first label of its name.
    fn matches(&self, host: &str) -> bool {
        match host.parse::<std::net::IpAddr>() {
            Ok(ip) => self.addresses.contains(&ip),
            Err(_) => {
                let first_label =
                    |name: &str| name.split('.').next().unwrap_or_default().to_lowercase();
                !self.name.is_empty() && first_label(host) == first_label(&self.name)
            }
        }
    }
}

/// A key, its value, and the variable that it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
struct EnvVarSetting {
    key: String,
    value: String,
    variable: String,
}

impl EnvVarSetting {
    fn new(key: &str, value: &str, variable: &str) -> EnvVarSetting {
        EnvVarSetting {
            key: key.to_owned(),
            value: value.to_owned(),
            variable: variable.to_owned(),
        }
    }
}

/// The lines of the generated file, each paired with the variable that it came from.
struct ConfigLines(Vec<(String, String)>);

impl ConfigLines {
    /// Adds a line verbatim.
    fn add(&mut self, line: &str, variable: &str) {
        self.0.push((line.to_owned(), variable.to_owned()));
    }

    fn set(&mut self, key: &str, value: &str, variable: &str) {
        let mut line = PropertiesDocument::default();
        line.set(key, value);
        self.add(String::from_utf8_lossy(&line.bytes()).trim_end(), variable);
    }

    fn text(&self) -> String {
        let lines = self.0.iter().map(|(line, _)| format!("{line}\n"));
        format!("{HEADING}\n{}", lines.collect::<String>())
    }

    /// Returns the variable that produced a line. Lines are numbered from 1, which is the heading.
    fn variable(&self, line: usize) -> Option<String> {
        self.0.get(line.checked_sub(2)?).map(|(_, variable)| variable.clone())
    }
}

/// The ID, host and client port from a `server.N` line.
struct ListedMember {
    id: i64,
    /// Empty if the line is invalid. The error is reported later, when the settings are loaded.
    host: String,
    client_port: Option<u16>,
}

fn parse_member(line: &str) -> Option<ListedMember> {
    let (id, rest) = line.strip_prefix("server.")?.split_once('=')?;
    let server = MemberSpec::parse(rest, &LENIENT_RULES).ok();
    Some(ListedMember {
        id: id.trim().parse().ok()?,
        host: server.as_ref().map_or(String::new(), |server| server.addresses[0].host.clone()),
        client_port: server.and_then(|server| Some(server.client?.port)),
    })
}

/// Formats an error about `variable`, which is a name or has the form `NAME=value`.
fn variable_error(variable: &str, reason: &str, remedy: &str) -> String {
    format!("${variable}: {reason}; {remedy}")
}

/// Returns the error for a variable that contradicts another.
fn conflict_error(variable: &str, reason: &str) -> String {
    variable_error(variable, reason, "remove one of the two variables")
}

fn path_error(path: &Path, variable: &str, error: &std::io::Error) -> String {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    let for_owner = if is_denied { ownership::remedy(path) } else { None };
    let remedy = for_owner
        .as_deref()
        .unwrap_or("mount a volume there that the container's user can write to");
    variable_error(variable, &format!("{}: {error}", path.display()), remedy)
}

/// Generates the configuration file from the variables, without the `rejected` settings.
fn generate(
    given: &EnvVariables,
    host: &ContainerHost,
    rejected: &[EnvVarSetting],
) -> Result<PreparedConfig, String> {
    let mut requested = EnvironmentSettings::from_variables(given, rejected)?;
    let variables = &requested.variables.clone();
    let get = |name| variables::get(variables, name);
    let [data, log] = directories::choose(&mut requested)?;
    if let Some(reason) = unusable_confluent_id(given, &requested, &data) {
        let mut reduced = given.clone();
        reduced.remove(CONFLUENT_ID);
        let warning = format!("${CONFLUENT_ID} has no effect: {reason}");
        return generate(&reduced, host, rejected).map(|prepared| prepared.with_warning(warning));
    }

    let extra = requested.extra_members();
    let list = match get("ZOO_SERVERS") {
        Some(list) => list.to_owned(),
        None if extra.is_empty() && !has_plain_port(&requested) => "localhost".to_owned(),
        None if extra.is_empty() => "server.1=localhost:2888:3888;2181".to_owned(),
        None => extra.join(" "),
    };
    let given_id = variables::id(get("ZOO_MY_ID"), get("ZOO_SERVER_ID"))?;
    let conf = data.join("conf");
    let config = data.join(GENERATED_FILE);
    let servers = match membership_file::file(&list) {
        Some(file) => membership_file::initial_servers(file, &config, given_id, host)?,
        None => server_lines(&list)?,
    };

    let mut secure = secure::from_variables(variables, &conf)?;
    for setting in &secure.settings {
        requested.override_with(setting)?;
    }
    secure.hide_passwords(&mut requested.settings, &conf);
    fs::create_dir_all(&conf).map_err(|error| path_error(&conf, "ZOO_DATA_DIR", &error))?;
    fs::create_dir_all(&log).map_err(|error| path_error(&log, "ZOO_DATA_LOG_DIR", &error))?;

    let id = determine_id(given_id, &servers, &data, host)?;
    let previous = zk_config::text::read(&config).ok();
    let mut lines = config_lines(&requested, &servers, [&data, &log], id, previous.as_deref());
    let mut text = lines.text();
    ignored_variables::check_generated(&text, &mut requested)?;
    if id == 1 && !requested.has_members() {
        let warning = single_server::check_default_id(variables, &data, given_id.is_some())?;
        requested.warnings.extend(warning);
    }

    // Loading the settings needs these files. They are removed again if the settings are refused.
    secure.write(&conf)?;
    let path = data.join("myid");
    let is_new_id = !path.exists();
    if is_new_id {
        write_text(&path, &format!("{id}\n"))
            .map_err(|error| path_error(&path, "ZOO_DATA_DIR", &error))?;
    }

    let mut validation = applied_settings::validate(&config, text.as_bytes(), given);
    // The default server list contains only server 1.
    if let Err(refusal) = &mut validation
        && refusal.key() == "myid"
        && !requested.has_members()
        && let Some(applied) = ConfigWithJavaOptions::of(text.as_bytes(), given)
    {
        if let Some(indication) =
            single_server::ensemble_indication(&requested, &applied, &host.volumes)
        {
            refusal.reason += &format!(", and {indication} indicates an ensemble");
            refusal.remedy = "list all members in $ZOO_SERVERS, or correct the ID".to_owned();
        } else {
            lines = config_lines(&requested, &[], [&data, &log], id, None);
            text = lines.text();
            validation = applied_settings::validate(&config, text.as_bytes(), given);
            requested.warnings.push(format!(
                "server {id} runs standalone, because there is no server list; if it belongs to an \
                 ensemble, list the members in $ZOO_SERVERS"
            ));
        }
    }
    if let Err(refusal) = validation {
        secure::remove_password_files(&conf)?;
        if is_new_id {
            fs::remove_file(&path).map_err(|error| path_error(&path, "ZOO_DATA_DIR", &error))?;
        }
        let refusal = attribute_to_variable(refusal, &lines);
        if let SettingOrigin::Environment(variable) = &refusal.origin
            && let Some(setting) = requested.dispensable(variable, refusal.key())
        {
            return match generate(given, host, &[rejected, &[setting]].concat()) {
                Ok(prepared) => Ok(prepared.with_warning(format!("ignoring {refusal}"))),
                Err(next) => Err(format!("{refusal}; ignoring that setting also fails: {next}")),
            };
        }
        return Err(refusal.to_string());
    }

    if previous.as_deref() != Some(&text) {
        write_settings(&config, &text)?;
    }
    Ok(PreparedConfig::new(config, [requested.warnings, secure.warnings].concat()))
}

/// Returns whether to open a plaintext client port. Confluent's image opens only the ports that are
/// explicitly configured.
fn has_plain_port(requested: &EnvironmentSettings) -> bool {
    let is_named = |key| requested.value_of(key).is_some();
    !requested.is_confluent || is_named("clientPort") || !is_named("secureClientPort")
}

/// Returns the reason for ignoring Confluent's server ID, or `None` if the ID applies.
///
/// With Confluent's member list, a mismatch is an error, because the volume does not belong to the
/// member that the list describes.
fn unusable_confluent_id(
    given: &EnvVariables,
    requested: &EnvironmentSettings,
    data: &Path,
) -> Option<String> {
    let id = requested.variables.get(CONFLUENT_ID)?.trim().parse::<i64>();
    let members = requested.variables.get("ZOO_SERVERS");
    let is_ensemble =
        members.is_some_and(|list| servers::lines(list).map_or(true, |lines| lines.len() > 1));
    if is_ensemble && !given.contains_key("ZOO_SERVERS") {
        return None;
    }
    let Ok(id) = id else { return Some("the value is not a number".to_owned()) };
    let stored = stored_id(data)?;
    (id != stored).then(|| format!("the volume belongs to server {stored}"))
}

/// Creates `myid` in a new data directory when `zoo.cfg` is mounted, as the official image does.
fn write_first_id(data: &Path, variables: &EnvVariables) -> Result<(), String> {
    let path = data.join("myid");
    if path.exists() || data.join(AGENT_SUBDIRECTORY).exists() {
        return Ok(());
    }
    let get = |name| variables::get(variables, name);
    let other = get("ZOO_SERVER_ID").or(get(CONFLUENT_ID));
    let Some(id) = variables::id(get("ZOO_MY_ID"), other)? else { return Ok(()) };
    let written = create_dirs(data).and_then(|()| write_text(&path, &format!("{id}\n")));
    written.map_err(|error| path_error(&path, "ZOO_MY_ID", &error))
}

fn server_lines(list: &str) -> Result<Vec<String>, String> {
    servers::lines(list)
        .map_err(|error| variable_error("ZOO_SERVERS", &error.to_string(), servers::FORMAT_HINT))
}

/// Writes the configuration file durably, because the next startup may need its membership.
fn write_settings(config: &Path, text: &str) -> Result<(), String> {
    write_text(config, text).map_err(|error| path_error(config, "ZOO_DATA_DIR", &error))
}

fn write_text(path: &Path, text: &str) -> io::Result<()> {
    match files::write(path, |file| file.write_all(text.as_bytes())) {
        // A container must be able to restart on a full volume, so that the server can free space.
        Err(error) if error.is_full() && fs::read(path).is_ok_and(|old| old == text.as_bytes()) => {
            Ok(())
        }
        written => written.map_err(io_error),
    }
}

/// Makes an error point to the responsible variable instead of a line in the generated file.
fn attribute_to_variable(refusal: SettingError, lines: &ConfigLines) -> SettingError {
    match refusal.origin {
        SettingOrigin::File(_, line) if let Some(variable) = lines.variable(line) => {
            SettingError { origin: SettingOrigin::Environment(variable), ..refusal }
        }
        _ => refusal,
    }
}

/// Determines this server's ID. The sources, in order of precedence, are `myid` on the volume,
/// `ZOO_MY_ID`, the only `server.N` line, the line for this host, and the StatefulSet ordinal plus
/// 1.
fn determine_id(
    given: Option<i64>,
    servers: &[String],
    data: &Path,
    host: &ContainerHost,
) -> Result<i64, String> {
    let path = data.join("myid");
    if path.exists() {
        let stored = stored_id(data).ok_or_else(|| {
            let remedy = "write this server's ID to the file, or remove the file";
            variable_error(
                "ZOO_DATA_DIR",
                &format!("{}: not a whole number", path.display()),
                remedy,
            )
        })?;
        return match given {
            Some(id) if id != stored => {
                let reason = format!(
                    "{} contains {stored}, so the data belongs to another member",
                    path.display()
                );
                let remedy = "mount this member's volume, or correct the ID";
                Err(variable_error(&format!("ZOO_MY_ID={id}"), &reason, remedy))
            }
            _ => Ok(stored),
        };
    }
    if let Some(id) = given {
        return Ok(id);
    }

    let members: Vec<ListedMember> = servers.iter().filter_map(|line| parse_member(line)).collect();
    if let [only] = &members[..] {
        return Ok(only.id);
    }
    let mut matching = members.iter().filter(|member| host.matches(&member.host));
    if let (Some(member), None) = (matching.next(), matching.next()) {
        return Ok(member.id);
    }

    let by_ordinal = host.ordinal().map(|ordinal| ordinal + 1);
    by_ordinal.filter(|id| members.iter().any(|member| member.id == *id)).ok_or_else(|| {
        let reason = format!("not set, and no server in $ZOO_SERVERS matches host {}", host.name);
        variable_error("ZOO_MY_ID", &reason, variables::ID_REMEDY)
    })
}

fn config_lines(
    requested: &EnvironmentSettings,
    servers: &[String],
    [data, log]: [&Path; 2],
    id: i64,
    previous: Option<&str>,
) -> ConfigLines {
    let get = |name: &str| requested.variables.get(name).map(|value| value.trim());
    let mut lines = ConfigLines(Vec::new());
    lines.set("dataDir", &data.to_string_lossy(), "ZOO_DATA_DIR");
    lines.set("dataLogDir", &log.to_string_lossy(), "ZOO_DATA_LOG_DIR");

    // Keys in `ZOO_CFG_EXTRA` take precedence. Omit other lines for them to avoid a warning.
    let value_of = |key: &str| requested.extra_value(key).or(requested.value_of(key));
    let stays_member = get("ZOO_SERVERS").and_then(membership_file::file).is_some()
        && previous.is_some_and(membership_file::is_member);
    for (key, value) in requested.defaults().filter(|(key, _)| value_of(key).is_none()) {
        let value = if stays_member && key == "standaloneEnabled" { "false" } else { value };
        lines.set(key, value, "ZOO_SERVERS");
    }

    let is_dynamic =
        value_of("reconfigEnabled").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let reconfigured = if is_dynamic { kept_members(previous) } else { None };
    for EnvVarSetting { key, value, variable } in &requested.settings {
        if requested.extra_value(key).is_none()
            && !(reconfigured.is_some() && keys::is_membership_key(key))
        {
            lines.set(key, value, variable);
        }
    }

    match &reconfigured {
        Some(kept) => {
            for (key, value) in kept {
                if value_of(key).is_none() {
                    lines.set(key, value, "ZOO_DATA_DIR");
                }
            }
        }
        None => {
            let me =
                servers.iter().filter_map(|line| parse_member(line)).find(|member| member.id == id);
            let has_client_port = me.is_some_and(|member| member.client_port.is_some());
            if !has_client_port && value_of("clientPort").is_none() && has_plain_port(requested) {
                lines.set("clientPort", &CLIENT_PORT.to_string(), "ZOO_PORT");
            }
            for line in servers {
                if requested.extra.iter().all(|entry| entry.line != *line) {
                    lines.add(line, "ZOO_SERVERS");
                }
            }
        }
    }
    for entry in &requested.extra {
        lines.add(&entry.line, "ZOO_CFG_EXTRA");
    }
    lines
}

/// Returns the settings from the previous file that preserve a reconfigured membership.
fn kept_members(previous: Option<&str>) -> Option<Vec<(&'static str, String)>> {
    let previous = PropertiesDocument::parse(previous?.as_bytes()).ok()?;
    let dynamic_file = previous.path("dynamicConfigFile")?;
    if !Path::new(&dynamic_file).is_file() {
        return None;
    }

    let mut kept = vec![("dynamicConfigFile", dynamic_file)];
    if let Some(port) = previous.path("clientPort") {
        kept.push(("clientPort", port));
    }
    Some(kept)
}

#[cfg(test)]
mod tests;
