//! `zk-agent container`: the settings of a server in a container, from the variables that people know
//! from the official ZooKeeper image, those of Bitnami's for TLS and SASL, and those of Confluent's.
//!
//! Reads the environment, the files that it names, and the host's name and addresses. Writes only
//! `conf/zoo.cfg`, password files beside it, and `myid`, all in the data directory. A `zoo.cfg` in
//! the configuration directory overrides all variables but the id. An error about a value names its variable.
//!
//! The file is rewritten at each start, so that a changed variable takes effect on an existing
//! volume. Only a membership that reconfigs have made is kept.

mod variables;
mod passwords;
mod servers;
mod secure;
mod list;
mod voters;
mod confluent;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::settings::files::without_mark;
use crate::settings::given::{Origin, Refusal};
use crate::settings::load::load_bytes;
use crate::settings::{Source, offline, paths};
pub use list::{follow_list, restarts};
pub use passwords::{execute_again, hide_passwords};
use secure::Secure;
pub use voters::await_list;

/// The environment variables.
pub type Variables = BTreeMap<String, String>;

/// Variables that become one line each: name, key, and the official image's default (`None` where
/// ours is better).
const PLAIN: &[(&str, &str, Option<&str>)] = &[
    ("ZOO_TICK_TIME", "tickTime", Some("2000")),
    ("ZOO_INIT_LIMIT", "initLimit", Some("5")),
    ("ZOO_SYNC_LIMIT", "syncLimit", Some("2")),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", Some("60")),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled", Some("true")),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount", None),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval", None),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer", None),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist", None),
    ("ZOO_PORT", "clientPort", None),
];

/// Variables that are read elsewhere, or that only a Java server has a use for.
const OTHERS: &[&str] = &[
    "ZOO_MY_ID",
    "ZOO_SERVER_ID",
    "ZOO_SERVERS",
    "ZOO_CFG_EXTRA",
    "ZOO_CONF_DIR",
    "ZOO_DATA_DIR",
    "ZOO_DATA_LOG_DIR",
    "ZOO_LOG_DIR",
    "ZOO_LOG4J_PROP",
];

/// The default directories.
const CONF_DIR: &str = "/conf";
const DATA_DIR: &str = "/data";
const LOG_DIR: &str = "/datalog";

/// The first line of the settings.
const HEADING: &str = "# Made at each start from the variables ZOO_*.";

/// The default client port.
const CLIENT_PORT: u16 = 2181;

/// Longest `myid` or settings file of a former start that is read, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// What the server is started with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepared {
    /// The file of the settings.
    pub config: PathBuf,
    /// Warnings for the operator.
    pub remarks: Vec<String>,
}

/// The name and the addresses of this host.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// Its name.
    pub name: String,
    /// Its addresses, without that of the loopback.
    pub addresses: Vec<std::net::IpAddr>,
}

impl Host {
    /// Asks the kernel.
    pub fn here() -> Host {
        let name = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
        let found = nix::ifaddrs::getifaddrs().into_iter().flatten();
        let addresses = found.filter_map(|interface| {
            let address = interface.address?;
            let v4 = address.as_sockaddr_in().map(|a| std::net::IpAddr::V4(a.ip()));
            v4.or_else(|| address.as_sockaddr_in6().map(|a| std::net::IpAddr::V6(a.ip())))
        });
        let addresses = addresses.filter(|ip| !ip.is_loopback()).collect();
        Host { name, addresses }
    }

    /// The number after the last dash of the name, as in the pods of a StatefulSet.
    fn ordinal(&self) -> Option<i64> {
        let label = self.name.split('.').next().unwrap_or_default();
        let (_, digits) = label.rsplit_once('-')?;
        let plain = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        if plain { digits.parse().ok() } else { None }
    }

    /// Whether a host in a server's line is this one: by its address, its name, or the first part
    /// of that.
    fn is(&self, host: &str) -> bool {
        match host.trim_matches(['[', ']']).parse::<std::net::IpAddr>() {
            Ok(ip) => self.addresses.contains(&ip),
            Err(_) => {
                let first = |name: &str| name.split('.').next().unwrap_or_default().to_lowercase();
                !self.name.is_empty() && first(host) == first(&self.name)
            }
        }
    }
}

/// The lines of the settings, each with the variable it comes from.
struct Lines(Vec<(String, &'static str)>);

impl Lines {
    fn add(&mut self, line: String, from: &'static str) {
        self.0.push((line, from));
    }

    fn text(&self) -> String {
        let lines = self.0.iter().map(|(line, _)| format!("{line}\n"));
        format!("{HEADING}\n{}", lines.collect::<String>())
    }

    /// The variable that a line of the text comes from; the first line is 1, and a comment.
    fn variable(&self, line: usize) -> Option<&'static str> {
        self.0.get(line.checked_sub(2)?).map(|(_, from)| *from)
    }
}

/// A member as its line names it: id, host, and whether the line has a port for clients.
struct Member<'a> {
    id: i64,
    host: &'a str,
    has_client: bool,
}

fn member(line: &str) -> Option<Member<'_>> {
    let (id, rest) = line.strip_prefix("server.")?.split_once('=')?;
    let (addresses, client) =
        rest.split_once(';').map_or((rest, ""), |(front, back)| (front, back));
    let host = match addresses.strip_prefix('[') {
        Some(rest) => rest.split(']').next()?,
        None => addresses.split(':').next()?,
    };
    Some(Member { id: id.trim().parse().ok()?, host, has_client: !client.is_empty() })
}

fn refused(variable: &str, value: &str, reason: &str, remedy: &str) -> String {
    let given = if value.is_empty() { String::new() } else { format!("={value}") };
    format!("${variable}{given}: {reason}; {remedy}")
}

fn failed(path: &Path, variable: &str, error: &std::io::Error) -> String {
    let remedy = "mount a volume there that the container's user may write";
    refused(variable, "", &format!("{}: {error}", path.display()), remedy)
}

/// A small file, if it is there.
fn read(path: &Path) -> Option<String> {
    let length = fs::metadata(path).ok()?.len();
    let bytes = if length > FILE_BYTES_MAX { return None } else { fs::read(path).ok()? };
    String::from_utf8(without_mark(&bytes).ok()?.to_owned()).ok()
}

/// A directory that a variable names.
fn directory(variable: &str, given: Option<&str>, default: &str) -> Result<PathBuf, String> {
    let path = given.unwrap_or(default);
    match paths::slip(path).filter(|_| !Path::new(path).exists()) {
        Some((why, remedy)) => Err(refused(variable, path, why, remedy)),
        None => Ok(PathBuf::from(path)),
    }
}

/// A variable that stops the start: its name, the reason and the remedy.
type Refused<'a> = (&'a str, String, &'static str);

/// Unknown `ZOO_*` variables: a warning for each, and the first one that must stop the start.
fn unknown(variables: &Variables) -> (Vec<String>, Option<Refused<'_>>) {
    let (mut remarks, mut refusal) = (Vec::new(), None);
    for (name, value) in variables.iter().filter(|(name, _)| name.starts_with("ZOO_")) {
        let is_plain = PLAIN.iter().any(|(plain, ..)| plain == name);
        if !is_plain && !OTHERS.contains(&name.as_str()) && !secure::knows(name) {
            remarks.push(format!("${name} has no effect: there is no such variable"));
            refusal = refusal.or(variables::must_refuse(name, value.trim()));
        }
    }
    (remarks, refusal)
}

/// Writes the settings file and `myid`. The error is a line for the operator.
pub fn prepare(variables: &Variables, host: &Host) -> Result<Prepared, String> {
    let folder = variables.get("ZOO_CONF_DIR").map(|it| it.trim()).filter(|it| !it.is_empty());
    let mounted = Path::new(folder.unwrap_or(CONF_DIR)).join("zoo.cfg");
    if mounted.is_file() {
        write_id_beside(&mounted, variables)?;
        return Ok(Prepared { config: mounted, remarks: unknown(variables).0 });
    }
    let (variables, of_confluent) =
        &confluent::translate(variables, Path::new(confluent::DATA_DIR))?;
    let get = |name: &str| variables.get(name).map(|v| v.trim()).filter(|v| !v.is_empty());
    let (mut remarks, refusal) = unknown(variables);
    remarks.extend_from_slice(of_confluent);
    if let Some((variable, reason, remedy)) = refusal {
        return Err(refused(variable, "", &reason, remedy));
    }
    let data = directory("ZOO_DATA_DIR", get("ZOO_DATA_DIR"), DATA_DIR)?;
    let log = directory("ZOO_DATA_LOG_DIR", get("ZOO_DATA_LOG_DIR"), LOG_DIR)?;
    let extra = get("ZOO_CFG_EXTRA").unwrap_or("").split_whitespace();
    let extra: Vec<&str> = extra.filter(|entry| entry.starts_with("server.")).collect();
    let list = match get("ZOO_SERVERS") {
        Some(list) => list.to_owned(),
        None if extra.is_empty() => "server.1=localhost:2888:3888;2181".to_owned(),
        None => extra.join(" "),
    };
    let given_id = variables::id(get("ZOO_MY_ID"), get("ZOO_SERVER_ID"))?;
    let (conf, config) = (data.join("conf"), data.join("conf/zoo.cfg"));
    let servers = match list::file(&list) {
        Some(file) => list::at_start(file, &config, given_id, host)?,
        None => server_lines(&list)?,
    };
    let secure = secure::from(variables, &conf)?;
    remarks.extend_from_slice(&secure.remarks);
    fs::create_dir_all(&conf).map_err(|error| failed(&conf, "ZOO_DATA_DIR", &error))?;
    fs::create_dir_all(&log).map_err(|error| failed(&log, "ZOO_DATA_LOG_DIR", &error))?;

    let id = identity(given_id, &servers, &data, host)?;
    let before = read(&config);
    let lines = lines(variables, &servers, [&data, &log], id, before.as_deref(), &secure);
    let text = lines.text();
    // Loading the settings needs these files. They are removed again if the settings are refused.
    secure.write(&conf)?;
    let path = data.join("myid");
    let fresh = !path.exists();
    if fresh {
        fs::write(&path, format!("{id}\n")).map_err(|e| failed(&path, "ZOO_DATA_DIR", &e))?;
    }
    // The server itself waits for a name that does not resolve yet.
    if let Err(refusal) = load_bytes(&config, text.as_bytes())
        && !refusal.may_pass
    {
        secure::forget(&conf)?;
        if fresh {
            fs::remove_file(&path).map_err(|e| failed(&path, "ZOO_DATA_DIR", &e))?;
        }
        return Err(by_variable(refusal, &lines));
    }
    if before.as_deref() != Some(&text) {
        write_settings(&config, &text)?;
    }
    Ok(Prepared { config, remarks })
}

/// Gives a new data directory of a mounted file its `myid`, as the official image does.
fn write_id_beside(config: &Path, variables: &Variables) -> Result<(), String> {
    let source = Source { file: Some(config.to_owned()), ..Source::default() };
    // The start reports what is wrong with the file.
    let Ok(data) = offline::load(&source, false).map(|it| it.data_dir) else { return Ok(()) };
    let path = data.join("myid");
    if path.exists() || data.join("zk-agent").exists() {
        return Ok(());
    }
    let get = |name: &str| variables.get(name).map(|v| v.trim()).filter(|v| !v.is_empty());
    let other = get("ZOO_SERVER_ID").or(get("ZOOKEEPER_SERVER_ID"));
    let Some(id) = variables::id(get("ZOO_MY_ID"), other)? else { return Ok(()) };
    let written = fs::create_dir_all(&data).and_then(|()| fs::write(&path, format!("{id}\n")));
    written.map_err(|error| failed(&path, "ZOO_MY_ID", &error))
}

fn server_lines(list: &str) -> Result<Vec<String>, String> {
    servers::lines(list).map_err(|(entry, reason, remedy)| {
        refused("ZOO_SERVERS", "", &format!("{entry}: {reason}"), remedy)
    })
}

/// Durably, because the next start may need the list in them.
fn write_settings(config: &Path, text: &str) -> Result<(), String> {
    let fresh = config.with_extension("cfg.new");
    let written = fs::write(&fresh, text).and_then(|()| fs::File::open(&fresh)?.sync_all());
    let renamed = written.and_then(|()| fs::rename(&fresh, config));
    renamed.map_err(|error| failed(config, "ZOO_DATA_DIR", &error))
}

/// Replaces the line number in a refusal by the variable.
fn by_variable(refusal: Refusal, lines: &Lines) -> String {
    let origin = match &refusal.origin {
        Origin::File(_, line) => lines.variable(*line).map(Origin::Environment),
        _ => None,
    };
    let origin = origin.unwrap_or(refusal.origin.clone());
    Refusal { origin, ..refusal }.to_string()
}

/// This server's id, from the first of: `myid` on the volume, `ZOO_MY_ID`, the only server line,
/// the line with this host, the StatefulSet ordinal plus 1.
fn identity(
    given: Option<i64>,
    servers: &[String],
    data: &Path,
    host: &Host,
) -> Result<i64, String> {
    let path = data.join("myid");
    if path.exists() {
        let text = read(&path).unwrap_or_default();
        let kept = text.trim().parse::<i64>().map_err(|_| {
            let remedy = "write this server's number into it, or remove it";
            refused("ZOO_DATA_DIR", "", &format!("{}: no whole number", path.display()), remedy)
        })?;
        return match given {
            Some(id) if id != kept => {
                let reason =
                    format!("{} says {kept}: these are another member's data", path.display());
                let remedy = "mount this member's volume, or give its number";
                Err(refused("ZOO_MY_ID", &id.to_string(), &reason, remedy))
            }
            _ => Ok(kept),
        };
    }
    if let Some(id) = given {
        return Ok(id);
    }
    let members: Vec<Member<'_>> = servers.iter().filter_map(|line| member(line)).collect();
    if let [only] = &members[..] {
        return Ok(only.id);
    }
    let mut mine = members.iter().filter(|member| host.is(member.host));
    if let (Some(member), None) = (mine.next(), mine.next()) {
        return Ok(member.id);
    }
    let by_ordinal = host.ordinal().map(|ordinal| ordinal + 1);
    match by_ordinal.filter(|id| members.iter().any(|member| member.id == *id)) {
        Some(id) => Ok(id),
        None => {
            let reason = format!("not given, and no server in $ZOO_SERVERS is {}", host.name);
            Err(refused("ZOO_MY_ID", "", &reason, "give the N of this server's server.N"))
        }
    }
}

fn lines(
    variables: &Variables,
    servers: &[String],
    [data, log]: [&Path; 2],
    id: i64,
    before: Option<&str>,
    secure: &Secure,
) -> Lines {
    let get = |name: &str| variables.get(name).map(|v| v.trim()).filter(|v| !v.is_empty());
    let mut lines = Lines(Vec::new());
    let escaped = |text: &str| text.replace('\\', "\\\\").replace('\n', "\\n");
    for (key, path, name) in
        [("dataDir", data, "ZOO_DATA_DIR"), ("dataLogDir", log, "ZOO_DATA_LOG_DIR")]
    {
        lines.add(format!("{key}={}", escaped(&path.display().to_string())), name);
    }
    let extra: Vec<&str> = get("ZOO_CFG_EXTRA").unwrap_or("").split_whitespace().collect();
    let has_extra = |key: &str| extra.iter().any(|entry| entry.split('=').next() == Some(key));
    let stays_member =
        get("ZOO_SERVERS").and_then(list::file).is_some() && before.is_some_and(list::is_member);
    for (name, key, default) in PLAIN {
        let default =
            if stays_member && *key == "standaloneEnabled" { Some("false") } else { *default };
        // A key in `ZOO_CFG_EXTRA` replaces the default; with both lines there would be a warning.
        if let Some(value) = get(name).or(default.filter(|_| !has_extra(key))) {
            lines.add(format!("{key}={value}"), name);
        }
    }
    for (key, value, name) in secure.settings.iter().filter(|(key, ..)| !has_extra(key)) {
        lines.add(format!("{key}={}", escaped(value)), name);
    }
    let reconfigured = kept_members(before).filter(|_| extra.contains(&"reconfigEnabled=true"));
    match &reconfigured {
        Some(kept) => kept.iter().for_each(|line| lines.add(line.clone(), "ZOO_DATA_DIR")),
        None => {
            let me = servers.iter().filter_map(|line| member(line)).find(|member| member.id == id);
            let named = me.is_some_and(|member| member.has_client);
            if !named && get("ZOO_PORT").is_none() && !has_extra("clientPort") {
                lines.add(format!("clientPort={CLIENT_PORT}"), "ZOO_PORT");
            }
            let once = servers.iter().filter(|line| !extra.contains(&line.as_str()));
            once.for_each(|line| lines.add(line.clone(), "ZOO_SERVERS"));
        }
    }
    extra.iter().for_each(|entry| lines.add((*entry).to_owned(), "ZOO_CFG_EXTRA"));
    lines
}

/// The lines of the previous settings file that hold the membership made by reconfigs.
fn kept_members(before: Option<&str>) -> Option<Vec<String>> {
    let lines: Vec<&str> = before?.lines().collect();
    let file = lines.iter().find_map(|line| line.strip_prefix("dynamicConfigFile="))?;
    let kept =
        |line: &&&str| line.starts_with("dynamicConfigFile=") || line.starts_with("clientPort=");
    let kept = lines.iter().filter(kept).map(|line| (*line).to_owned()).collect();
    Path::new(file).is_file().then_some(kept)
}

#[cfg(test)]
mod tests;
