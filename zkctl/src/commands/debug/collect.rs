//! Collects the files of a bundle from admin ports and client ports.
//!
//! It asks for no znode's data or ACL, and for nothing in which Apache's server shows passwords
//! (`system_properties`, `initial_configuration`). What fails is recorded, and the rest goes on.

use std::time::Duration;

use serde_json::Value;
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::{Document, is_secret};
use zk_wire::status::{ServerMode, ServerStatus};

use crate::base::failure::{Failure, Result, exit};
use crate::base::zoo_cfg;
use crate::commands::health::checks;
use crate::ensemble::admin::client::Client;
use crate::ensemble::client_addresses::ClientAddresses;
use crate::ensemble::servers::{CONFIG, limit, parse_config};
use crate::ensemble::survey::in_parallel;
use crate::output::printer::{harmless, printable};
use crate::session::conn::{Conn, Target, addresses};
use crate::session::context::Context;
use crate::session::four_letter::{Answer, ask, remedy};

/// Most members that are asked beside the servers of `-s`. The index names the number of the others.
const MEMBERS_MAX: usize = 64;

const SETTINGS: &str = "settings.cfg";

/// The files from zk-agent's admin port, and their paths there.
const AGENT_FILES: [(&str, &str); 7] = [
    (SETTINGS, "/api/settings"),
    ("log.txt", "/api/log"),
    ("metrics.txt", "/metrics"),
    ("status.json", "/api/status"),
    ("members.json", "/api/members"),
    ("slow.json", "/api/slow"),
    ("top.json", "/api/top"),
];

/// The same for Apache's AdminServer.
const ZOOKEEPER_FILES: [(&str, &str); 3] = [
    ("configuration.json", "/commands/configuration"),
    ("monitor.json", "/commands/monitor"),
    ("server_stats.json", "/commands/server_stats"),
];

/// What one port has given. No text in it has control characters but line ends and tabs.
#[derive(Clone, Debug, Default)]
pub struct Source {
    /// `admin` or `server`.
    pub kind: &'static str,
    /// The port's address.
    pub address: String,
    /// The server's version.
    pub version: Option<String>,
    /// The server's role.
    pub mode: Option<String>,
    /// Name and content.
    pub files: Vec<(&'static str, String)>,
    /// What could not be collected, and why.
    pub missing: Vec<(&'static str, String)>,
}

impl Source {
    fn new(kind: &'static str, address: &str) -> Source {
        Source { kind, address: printable(address), ..Source::default() }
    }

    fn add(&mut self, name: &'static str, text: &str) {
        self.files.push((name, text.lines().map(|line| harmless(line) + "\n").collect()));
    }

    fn add_missing(&mut self, item: &'static str, reason: &str) {
        self.missing.push((item, printable(reason)));
    }

    fn describe(&mut self, version: Option<&str>, mode: Option<&str>) {
        self.version = version.map(printable);
        self.mode = mode.map(printable);
    }

    fn file(&self, name: &str) -> Option<&str> {
        self.files.iter().find(|(known, _)| *known == name).map(|(_, text)| text.as_str())
    }
}

/// Asks the admin ports, the servers of `-s`, and the other members of their ensemble.
pub fn collect(ctx: &Context<'_>, clients: &[Client]) -> Result<Vec<Source>> {
    let named = addresses(&ctx.target.servers)?;
    let limit = limit(ctx);
    let mut sources = in_parallel(clients, collect_admin_port);
    sources.extend(in_parallel(&named, |server| collect_client_port(server, limit)));

    let mut ensemble = Source::new("ensemble", &named.join(","));
    match members(ctx, &named, &sources) {
        Ok(None) => return Ok(sources),
        Ok(Some(members)) => {
            let client_addresses = ClientAddresses::new(&named);
            let mut others: Vec<String> =
                members.servers.values().map(|member| client_addresses.of(member)).collect();
            others.sort();
            others.dedup();
            others.retain(|server| !named.contains(server));
            if others.len() > MEMBERS_MAX {
                let reason =
                    format!("{} were not asked; name them in -s", others.len() - MEMBERS_MAX);
                ensemble.add_missing("members", &reason);
                others.truncate(MEMBERS_MAX);
            }
            sources.extend(in_parallel(&others, |server| collect_client_port(server, limit)));
        }
        Err(failure) => ensemble.add_missing("members", &failure.what),
    }
    if !ensemble.missing.is_empty() {
        sources.push(ensemble);
    }
    Ok(sources)
}

/// The members by a session, or else by the collected settings; `None` for a standalone server.
fn members(ctx: &Context<'_>, named: &[String], sources: &[Source]) -> Result<Option<Ensemble>> {
    let mut servers = sources.iter().filter(|source| source.kind == "server");
    if servers.clone().all(|source| source.mode.as_deref() == Some("standalone")) {
        return Ok(None);
    }

    let unknown =
        || Failure::new(exit::NO_QUORUM, "unknown while no server of -s serves; name all in -s");
    let serves = |source: &Source| source.mode.as_ref().is_some_and(|mode| mode != NO_QUORUM);
    let from_session =
        if servers.any(serves) { read_membership(ctx, named) } else { Err(unknown()) };
    from_session.or_else(|failure| {
        let settings = sources.iter().filter_map(|source| source.file(SETTINGS));
        // A dynamic file is on the server's host, so only the lines in the text itself count.
        let mut documents = settings.filter_map(|text| Document::parse(text.as_bytes()).ok());
        documents.find_map(|settings| zoo_cfg::listed(&settings).ok()?).map(Some).ok_or(failure)
    })
}

fn read_membership(ctx: &Context<'_>, named: &[String]) -> Result<Option<Ensemble>> {
    // The addresses come without a chroot, which would hide the configuration.
    let conn = Conn::open(&Target { servers: named.join(","), ..ctx.target.clone() })?;
    let (data, _) = conn.get(CONFIG, false)?;
    conn.close()?;
    parse_config(&data.unwrap_or_default())
}

/// The mode of a server that does not serve.
const NO_QUORUM: &str = "no quorum";

fn collect_client_port(server: &str, limit: Duration) -> Source {
    let mut source = Source::new("server", server);
    for (name, word) in [("srvr.txt", "srvr"), ("mntr.txt", "mntr"), ("conf.txt", "conf")] {
        match ask(server, word, limit) {
            Answer::Text(text) if word == "srvr" => {
                let status = ServerStatus::parse(&text);
                source.describe(status.version.as_deref(), status.mode.map(ServerMode::name));
                source.add(name, &text);
            }
            Answer::Text(text) => source.add(name, &without_secrets(&text)),
            Answer::Forbidden => {
                source.mode.get_or_insert_with(|| "unknown".to_owned());
                source.add_missing(name, &remedy(word));
            }
            Answer::NotServing => {
                source.mode = Some(NO_QUORUM.to_owned());
                source.add_missing(name, "the server runs but has no quorum");
            }
            Answer::Unreached(reason) => {
                let item = if word == "srvr" { "everything" } else { "the rest" };
                source.add_missing(item, &format!("not reached: {reason}"));
                break;
            }
        }
    }
    source
}

fn collect_admin_port(client: &Client) -> Source {
    let mut source = Source::new("admin", &client.address.to_string());
    let client = client.clone().without_address_in_errors();
    let files: &[_] = match client.probe(checks::READY) {
        Ok(response) if checks::parse(&response).is_some() => {
            source.add("health.txt", &response.body);
            &AGENT_FILES
        }
        Ok(response) if response.status == 404 => {
            source.add_missing(
                "health, log and slow requests",
                "only zk-agent's admin port has them",
            );
            &ZOOKEEPER_FILES
        }
        Ok(response) => {
            source.add_missing("everything", &client.refused(checks::READY, &response).what);
            return source;
        }
        Err(failure) => {
            source.add_missing("everything", &failure.what);
            return source;
        }
    };

    for (name, path) in files {
        match fetch(&client, path) {
            Ok(text) => source.add(name, &text),
            Err(failure) => source.add_missing(name, &failure.what),
        }
    }

    let status = source.file("status.json").and_then(|text| serde_json::from_str(text).ok());
    let status: Value = status.unwrap_or_default();
    source.describe(status["version"].as_str(), status["mode"].as_str());
    source
}

/// The text of the file for a path.
fn fetch(client: &Client, path: &str) -> Result<String> {
    if path == "/metrics" {
        return client.text("GET", path);
    }
    let answer = client.json("GET", path)?;
    let text = match (path, answer["error"].as_str()) {
        // Apache's server reports errors with the status 200.
        (_, Some(error)) => return Err(Failure::new(exit::FAILED, error)),
        ("/api/settings", _) => answer["settings"].as_str().map(without_secrets),
        ("/api/log", _) => answer["lines"].as_array().map(|lines| {
            let lines = lines.iter().filter_map(Value::as_str);
            lines.map(|line| printable(line.trim_end()) + "\n").collect()
        }),
        _ => Some(format!("{answer:#}")),
    };
    text.ok_or_else(|| client.unexpected(path))
}

/// Servers hide their secrets themselves. This guards against one that does not.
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
        let mut source = Source::new("admin", "a:1");
        source.add(SETTINGS, &without_secrets("a=1\t\x1b[2J\r\nssl.keyStore.password=x=y"));
        assert_eq!(source.file(SETTINGS), Some("a=1\t\\u001b[2J\nssl.keyStore.password=***\n"));
    }
}
