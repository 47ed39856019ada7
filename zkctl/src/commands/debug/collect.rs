//! Collects the contents of a debug bundle from the servers' admin ports and client ports.
//!
//! It never requests znode data or ACLs, and it avoids the commands in which ZooKeeper reveals
//! passwords (`system_properties` and `initial_configuration`). If a request fails, the failure is
//! recorded and collection continues.

use serde_json::Value;
use zk_status::{ServerMode, ServerStatus};
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::{PropertiesDocument, is_secret};

use crate::base::failure::{Result, exit, fail, fail_with};
use crate::base::parallel::in_parallel;
use crate::base::zoo_cfg;
use crate::commands::health::checks;
use crate::ensemble::admin::client::AdminClient;
use crate::ensemble::client_addresses::ClientAddressResolver;
use crate::ensemble::servers::configuration_at;
use crate::output::printer::{printable, printable_multiline};
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use crate::session::four_letter::{Endpoint, FourLetterResponse, ask, forbidden_message};

/// The maximum number of members to query in addition to the servers given by `-s`. The bundle's
/// index records how many were skipped.
const MEMBERS_MAX: usize = 64;

const SETTINGS: &str = "settings.cfg";

/// The file name and URL path of each item to collect from zk-agent's admin port.
const AGENT_FILES: [(&str, &str); 7] = [
    (SETTINGS, "/api/settings"),
    ("log.txt", "/api/log"),
    ("metrics.txt", "/metrics"),
    ("status.json", "/api/status"),
    ("members.json", "/api/members"),
    ("slow.json", "/api/slow"),
    ("top.json", "/api/top"),
];

/// The file name and URL path of each item to collect from ZooKeeper's AdminServer.
const ZOOKEEPER_FILES: [(&str, &str); 3] = [
    ("configuration.json", "/commands/configuration"),
    ("monitor.json", "/commands/monitor"),
    ("server_stats.json", "/commands/server_stats"),
];

/// The origin of a set of diagnostics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiagnosticsSource {
    AdminPort,
    #[default]
    ClientPort,
    /// Errors from looking up the membership, which do not belong to a single port.
    Membership,
}

impl DiagnosticsSource {
    /// Returns the word used in the bundle's directory names.
    pub fn name(self) -> &'static str {
        match self {
            Self::AdminPort => "admin",
            Self::ClientPort => "server",
            Self::Membership => "ensemble",
        }
    }
}

/// A server's role, as far as its responses reveal it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportedMode {
    /// The role reported by `srvr`.
    Role(ServerMode),
    /// The role reported by the admin port, which is only displayed.
    AdminText(String),
    /// The server is running but not serving requests.
    NoQuorum,
    /// The server refused a four-letter word without having reported its role.
    Unknown,
}

impl ReportedMode {
    /// Returns the text shown in the bundle's index.
    pub fn name(&self) -> &str {
        match self {
            Self::Role(mode) => mode.name(),
            Self::AdminText(text) => text,
            Self::NoQuorum => "no quorum",
            Self::Unknown => "unknown",
        }
    }
}

/// The information collected from one port. All control characters in it are escaped, except for
/// newlines and tabs.
#[derive(Clone, Debug, Default)]
pub struct PortDiagnostics {
    pub kind: DiagnosticsSource,
    pub address: String,
    pub version: Option<String>,
    /// The server's role, such as `leader`.
    pub mode: Option<ReportedMode>,
    /// The name and contents of each collected file.
    pub files: Vec<(&'static str, String)>,
    /// The items that could not be collected, each with the reason.
    pub missing: Vec<(&'static str, String)>,
}

impl PortDiagnostics {
    fn new(kind: DiagnosticsSource, address: &str) -> PortDiagnostics {
        PortDiagnostics { kind, address: printable(address), ..PortDiagnostics::default() }
    }

    fn add(&mut self, name: &'static str, text: &str) {
        self.files
            .push((name, text.lines().map(|line| printable_multiline(line) + "\n").collect()));
    }

    fn add_missing(&mut self, item: &'static str, reason: &str) {
        self.missing.push((item, printable(reason)));
    }

    fn describe(&mut self, version: Option<&str>, mode: Option<ReportedMode>) {
        self.version = version.map(printable);
        self.mode = mode;
    }

    fn file(&self, name: &str) -> Option<&str> {
        self.files.iter().find(|(known, _)| *known == name).map(|(_, text)| text.as_str())
    }
}

/// Queries the admin ports, the servers given by `-s`, and the other members of their ensemble.
pub fn collect(ctx: &CommandContext, clients: &[AdminClient]) -> Result<Vec<PortDiagnostics>> {
    let named = addresses(&ctx.target.servers)?;
    let mut sources = in_parallel(clients, collect_admin_port);
    sources.extend(in_parallel(&ctx.target.endpoints(&named), collect_client_port));

    let mut ensemble = PortDiagnostics::new(DiagnosticsSource::Membership, &named.join(","));
    match members(ctx, &named, &sources) {
        Ok(None) => {}
        Ok(Some(members)) => {
            let client_addresses = ClientAddressResolver::new(&named, ctx.target.tls().is_some());
            let mut others: Vec<String> =
                members.servers.values().map(|member| client_addresses.resolve(member)).collect();
            others.sort();
            others.dedup();
            others.retain(|server| !named.contains(server));
            if others.len() > MEMBERS_MAX {
                let count = others.len() - MEMBERS_MAX;
                let reason = format!("{count} members were skipped; list them with -s");
                ensemble.add_missing("members", &reason);
                others.truncate(MEMBERS_MAX);
            }
            sources.extend(in_parallel(&ctx.target.endpoints(&others), collect_client_port));
        }
        Err(failure) => ensemble.add_missing("members", &failure.message),
    }
    add_admin_ports(ctx, &mut sources);
    if !ensemble.missing.is_empty() {
        sources.push(ensemble);
    }
    Ok(sources)
}

/// Adds the admin port of each responding server, unless it has already been collected. A
/// four-letter word is no longer missing if that port has provided the same information.
fn add_admin_ports(ctx: &CommandContext, sources: &mut Vec<PortDiagnostics>) {
    for index in 0..sources.len() {
        let PortDiagnostics { kind: DiagnosticsSource::ClientPort, address, mode: Some(_), .. } =
            &sources[index]
        else {
            continue;
        };
        let client = AdminClient::local_at(ctx, address)
            .or_else(|| AdminClient::discover(&ctx.target, address));
        let Some(client) = client else { continue };

        let admin_address = client.address.to_string();
        let collected = sources.iter().position(|source| source.address == admin_address);
        let admin_index = collected.unwrap_or_else(|| {
            sources.push(collect_admin_port(&client));
            sources.len() - 1
        });
        for (word_file, replacement) in [("conf.txt", SETTINGS), ("mntr.txt", "metrics.txt")] {
            if sources[admin_index].file(replacement).is_some() {
                sources[index].missing.retain(|(item, _)| *item != word_file);
            }
        }
    }
}

/// Reads the membership through a session, falling back to the collected settings. Returns `None`
/// for a standalone server.
fn members(
    ctx: &CommandContext,
    named: &[String],
    sources: &[PortDiagnostics],
) -> Result<Option<Ensemble>> {
    let mut servers = sources.iter().filter(|source| source.kind == DiagnosticsSource::ClientPort);
    if servers.clone().all(|source| source.mode == Some(ReportedMode::Role(ServerMode::Standalone)))
    {
        return Ok(None);
    }

    let unknown = "the membership is unknown because none of the given servers is serving; list \
                   all members with -s";
    let serves = |source: &PortDiagnostics| {
        source.mode.as_ref().is_some_and(|mode| *mode != ReportedMode::NoQuorum)
    };
    let from_session = if servers.any(serves) {
        configuration_at(&ctx.target, &named.join(","))
    } else {
        fail_with(exit::NO_QUORUM, unknown)
    };
    from_session.or_else(|failure| {
        let settings = sources.iter().filter_map(|source| source.file(SETTINGS));
        // A dynamic configuration file would be on the server's host, so use only the `server.N`
        // lines in the collected settings.
        let mut documents =
            settings.filter_map(|text| PropertiesDocument::parse(text.as_bytes()).ok());
        let membership = documents.find_map(|settings| zoo_cfg::static_members(&settings).ok()?);
        membership.map(Some).ok_or(failure)
    })
}

fn collect_client_port(server: &Endpoint) -> PortDiagnostics {
    let mut source = PortDiagnostics::new(DiagnosticsSource::ClientPort, &server.address);
    for (name, word) in [("srvr.txt", "srvr"), ("mntr.txt", "mntr"), ("conf.txt", "conf")] {
        match ask(server, word) {
            FourLetterResponse::Text(text) if word == "srvr" => {
                let status = ServerStatus::parse(&text);
                source.describe(status.version.as_deref(), status.mode.map(ReportedMode::Role));
                source.add(name, &text);
            }
            FourLetterResponse::Text(text) => source.add(name, &without_secrets(&text)),
            FourLetterResponse::Forbidden => {
                source.mode.get_or_insert(ReportedMode::Unknown);
                source.add_missing(name, &forbidden_message(word));
            }
            FourLetterResponse::NotServing => {
                source.mode = Some(ReportedMode::NoQuorum);
                source.add_missing(name, "the server is running but has no quorum");
            }
            FourLetterResponse::Unreachable(reason) => {
                let item = if word == "srvr" { "everything" } else { "the rest" };
                source.add_missing(item, &format!("not reached: {reason}"));
                break;
            }
        }
    }
    source
}

fn collect_admin_port(client: &AdminClient) -> PortDiagnostics {
    let mut source =
        PortDiagnostics::new(DiagnosticsSource::AdminPort, &client.address.to_string());
    let client = client.clone().without_address_in_errors();
    let files: &[_] = match client.probe(checks::READINESS_PATH) {
        Ok(response) if checks::parse(&response).is_some() => {
            let lines = response.body.split_inclusive('\n');
            let public = lines.filter(|line| !line.starts_with(checks::PRIVATE_WARNING));
            source.add("health.txt", &String::from_iter(public));
            &AGENT_FILES
        }
        Ok(response) if response.status == 404 => {
            let reason = "only zk-agent's admin port provides them";
            source.add_missing("health, log and slow requests", reason);
            &ZOOKEEPER_FILES
        }
        Ok(response) => {
            let failure = client.status_failure(checks::READINESS_PATH, &response);
            source.add_missing("everything", &failure.message);
            return source;
        }
        Err(failure) => {
            source.add_missing("everything", &failure.message);
            return source;
        }
    };

    for (name, path) in files {
        match fetch(&client, path) {
            Ok(text) => source.add(name, &text),
            Err(failure) => source.add_missing(name, &failure.message),
        }
    }

    let status = source.file("status.json").and_then(|text| serde_json::from_str(text).ok());
    let status: Value = status.unwrap_or_default();
    let mode = status["mode"].as_str().map(|text| ReportedMode::AdminText(printable(text)));
    source.describe(status["version"].as_str(), mode);
    source
}

/// Requests `path` from the admin port and returns the text to store in the bundle.
fn fetch(client: &AdminClient, path: &str) -> Result<String> {
    if path == "/metrics" {
        return client.text("GET", path);
    }
    let mut answer = client.json("GET", path)?;
    // A bundle is shared with other people, and only administrators may see logins.
    let clients = answer.get_mut("clients").and_then(Value::as_array_mut).into_iter().flatten();
    for login in clients.filter_map(|client| client.get_mut("login")) {
        *login = Value::Null;
    }
    for name in ["private_warnings", "private_record"] {
        if let Some(warnings) = answer.get_mut(name) {
            *warnings = Value::Null;
        }
    }
    let text = match (path, answer["error"].as_str()) {
        // ZooKeeper reports errors with HTTP status 200.
        (_, Some(error)) => return fail(error),
        ("/api/settings", _) => answer["settings"].as_str().map(without_secrets),
        ("/api/log", _) => answer["lines"].as_array().map(|lines| {
            let lines = lines.iter().filter_map(Value::as_str);
            lines.map(|line| printable(line.trim_end()) + "\n").collect()
        }),
        _ => Some(format!("{answer:#}")),
    };
    text.ok_or_else(|| client.unexpected_response(path))
}

/// Redacts secret values. Servers already do this, so it is only a safeguard.
fn without_secrets(settings: &str) -> String {
    let line = |line: &str| match line.split_once('=') {
        Some((key, _)) if is_secret(key) => format!("{key}=***\n"),
        _ => format!("{line}\n"),
    };
    settings.lines().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_have_no_secrets_and_no_control_characters() {
        let mut source = PortDiagnostics::new(DiagnosticsSource::AdminPort, "a:1");
        source.add(SETTINGS, &without_secrets("a=1\t\x1b[2J\r\nssl.keyStore.password=x=y"));
        assert_eq!(source.file(SETTINGS), Some("a=1\t\\u001b[2J\nssl.keyStore.password=***\n"));
    }
}
