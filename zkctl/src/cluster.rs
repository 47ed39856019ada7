//! The servers: their addresses, config, reconfig, and any four-letter word.

use std::time::Duration;

use serde_json::json;
use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;

use crate::client_addresses::plain;
use crate::conn::{Conn, Target, addresses};
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::fourletter::{Answer, WORDS, ask, fields, remedy};
use crate::lines::{each_line, file_name};
use crate::no_session::quorum_is_lost;
use crate::node::{print_stat, read_file};
use crate::survey::{Seen, Survey};
use crate::zoo_cfg::parse_members;

/// The znode with the ensemble's configuration.
pub const CONFIG: &str = "/zookeeper/config";

/// Changes the members of the ensemble.
#[derive(Clone, Debug, clap::Args)]
pub struct Reconfig {
    /// Servers to add or change: N=host:port:port:role;port,...
    #[arg(long, value_name = "SERVERS")]
    pub add: Option<String>,
    /// Ids of servers to remove
    #[arg(long, value_name = "IDS")]
    pub remove: Option<String>,
    /// The whole new membership: server.N=..., separated by commas
    #[arg(long, value_name = "SERVERS", conflicts_with_all = ["add", "remove", "file"])]
    pub members: Option<String>,
    /// Read the whole new membership from a file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["add", "remove"])]
    pub file: Option<String>,
    /// Only if the configuration has this version (hex)
    #[arg(short = 'v', long, value_name = "VERSION")]
    pub version: Option<String>,
    /// Print the stat too
    #[arg(short = 's', long)]
    pub stat: bool,
}

/// Prints the configuration as the servers keep it.
#[derive(Clone, Debug, clap::Args)]
pub struct Config {
    /// Print only the version and the client addresses
    #[arg(short = 'c', long)]
    pub clients: bool,
    /// Print the stat too
    #[arg(short = 's', long)]
    pub stat: bool,
}

/// Sends a four-letter word and prints the answer.
#[derive(Clone, Debug, clap::Args)]
pub struct Word {
    /// srvr, mntr, conf, cons, ruok...
    pub word: String,
}

/// The servers to ask: those of `-s`, or with `all` the members in the configuration.
pub fn servers(ctx: &mut Context<'_>, all: bool) -> Result<Vec<String>> {
    let (found, lost) = located(ctx, all)?;
    for Seen { id, status, .. } in lost {
        crate::output::remark(&format!("server {id} is {}", status.fault().unwrap_or_default()));
    }
    Ok(found)
}

/// Like [`servers`], and the members whose address leads to another server.
pub fn located(ctx: &mut Context<'_>, all: bool) -> Result<(Vec<String>, Vec<Seen>)> {
    let named = addresses(&ctx.target.servers)?;
    if !all {
        return Ok((named, Vec::new()));
    }
    if quorum_is_lost(&named, limit(ctx)) {
        eprintln!("zkctl: the members are unknown without a quorum; asking only the servers of -s");
        return Ok((named, Vec::new()));
    }
    let mut members = Survey::new(ctx)?.members(&configuration(ctx)?.unwrap_or_default());
    let found: Vec<String> = members.iter().filter_map(|member| member.address.clone()).collect();
    members.retain(|member| member.address.is_none());
    Ok((if found.is_empty() { named } else { found }, members))
}

/// Reads the configuration from the servers of `-s`; `None` on a standalone server.
pub fn configuration(ctx: &mut Context<'_>) -> Result<Option<Ensemble>> {
    let read = match ctx.target.servers.split_once('/') {
        // The configuration is outside every chroot.
        Some((servers, _)) => {
            let conn = Conn::open(&Target { servers: servers.to_owned(), ..ctx.target.clone() })?;
            conn.get(CONFIG, false).and_then(|read| conn.close().map(|()| read))
        }
        None => ctx.conn()?.get(CONFIG, false),
    };
    parse_config(&read?.0.unwrap_or_default())
}

/// The configuration of an ensemble; `None` on a standalone server.
pub fn parse_config(data: &[u8]) -> Result<Option<Ensemble>> {
    parse_members(&String::from_utf8_lossy(data)).map_err(|error| {
        Failure::new(exit::FAILED, format!("{CONFIG}: {error}; read it with zkctl get {CONFIG}"))
    })
}

/// The addresses for clients without TLS, where one is named.
fn clients(config: &Option<Ensemble>) -> Vec<String> {
    let Some(config) = config else { return Vec::new() };
    config.servers.values().filter_map(plain).collect()
}

/// Time limit for one answer.
pub fn limit(ctx: &Context<'_>) -> Duration {
    Duration::from_millis(ctx.target.call_timeout_ms)
}

/// reconfig
pub fn reconfig(ctx: &mut Context<'_>, args: &Reconfig) -> Result<()> {
    let config_id = match &args.version {
        None => -1,
        Some(text) => i64::from_str_radix(text.trim_start_matches("0x"), 16).map_err(|_| {
            Failure::usage(format!("reconfig -v {text}: not a hex version; see zkctl config"))
        })?,
    };
    let members = match (&args.members, &args.file) {
        (Some(text), _) => Some(text.clone()),
        (None, Some(file)) => {
            let mut lines = Vec::new();
            let taken = each_line(&read_file(file)?[..], |line| {
                lines.push(line.to_owned());
                Ok(())
            });
            taken.map_err(|failure| failure.within(file_name(file)))?;
            Some(lines.join(","))
        }
        (None, None) => None,
    };
    if args.add.is_none() && args.remove.is_none() && members.is_none() {
        let what = "reconfig: no change; give one of --add, --remove, --members, --file";
        return Err(Failure::usage(what));
    }
    let request = ReconfigRequest {
        joining: args.add.as_deref().map(Into::into),
        leaving: args.remove.as_deref().map(Into::into),
        members: members.as_deref().map(Into::into),
        config_id,
    };
    let (data, stat) = ctx.conn()?.reconfig(&request)?;
    let text = String::from_utf8_lossy(&data).into_owned();
    match ctx.printer.json() {
        true => ctx.printer.value(&json!({ "config": text }))?,
        false => ctx.printer.line(&text)?,
    }
    if args.stat { print_stat(ctx, &stat) } else { Ok(()) }
}

/// config
pub fn config(ctx: &mut Context<'_>, args: &Config) -> Result<()> {
    let conn = ctx.conn()?;
    let (data, stat) = conn.get(CONFIG, false)?;
    let data = data.unwrap_or_default();
    let text = match args.clients {
        false => String::from_utf8_lossy(&data).into_owned(),
        true => {
            let config = parse_config(&data)?;
            let version = config.as_ref().map(|config| format!("{:x}", config.version));
            format!("{} {}", version.unwrap_or_default(), clients(&config).join(","))
        }
    };
    match ctx.printer.json() {
        true => ctx.printer.value(&json!({ "config": text }))?,
        false => ctx.printer.line(&text)?,
    }
    if args.stat { print_stat(ctx, &stat) } else { Ok(()) }
}

/// word, srvr
pub fn word(ctx: &mut Context<'_>, args: &Word) -> Result<()> {
    if !WORDS.iter().any(|word| args.word.starts_with(word)) {
        let what = format!("word: unknown word {:?}; there are {}", args.word, WORDS.join(", "));
        return Err(Failure::usage(what));
    }
    let mut failed = None;
    let servers = servers(ctx, false)?;
    for server in &servers {
        match ask(server, &args.word, limit(ctx)) {
            Answer::Text(text) if ctx.printer.json() => {
                let fields = fields(&text);
                match fields.is_empty() {
                    true => ctx.printer.value(&json!({ "server": server, "text": text }))?,
                    false => ctx.printer.value(&json!({ "server": server, "fields": fields }))?,
                }
            }
            Answer::Text(text) => {
                if servers.len() > 1 {
                    ctx.printer.line(&format!("# {server}"))?;
                }
                ctx.printer.text(&text)?;
                if !text.ends_with('\n') {
                    ctx.printer.text("\n")?;
                }
            }
            Answer::Forbidden => {
                let what = format!("word {server}: {}", remedy(&args.word));
                failed = Some(Failure::new(exit::FAILED, what));
            }
            Answer::NotServing => {
                let what = format!("word {server}: running, but has no quorum");
                failed = Some(Failure::new(exit::FAILED, what));
            }
            Answer::Unreached(why) => {
                let what = format!("word {server}: not reached: {why}; choose another with -s");
                failed = Some(Failure::new(exit::NOT_REACHED, what));
            }
        }
    }
    failed.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_for_clients() {
        let text = "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2:observer;c:99\n\
            server.3=d:1:2:participant\nversion=1f";
        let config = parse_config(text.as_bytes()).unwrap();
        assert_eq!(clients(&config), ["a:2181", "c:99"]);
        assert_eq!(config.unwrap().version, 0x1f);
        assert_eq!(parse_config(b"").unwrap(), None);
        assert!(parse_config(b"server.x=y").is_err());
    }
}
