//! cluster: makes this host's server a member of an ensemble, and removes members.
//!
//! Writes the settings and `myid` of the local server, and changes a running ensemble by reconfig.
//! Other hosts are not touched: run the same command on each.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use zk_wire::properties;
use zk_wire::request::ReconfigRequest;

use crate::cluster::configuration;
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::fourletter::{Answer, ask, fields};
use crate::host::{self, agent, must, of_file, wait_for};
use crate::output::remark;
use crate::quorum::is_quorum;
use crate::status::{standalone, status};
use crate::survey::{Survey, serving};

/// Keys of the settings that a new membership replaces.
const REPLACED: &[&str] = &["clientPort", "clientPortAddress", "dynamicConfigFile"];

/// Stop and start, because systemd keeps the old ports open over a restart.
const START: &str = "systemctl stop zk-agent && systemctl start zk-agent";

/// The configuration directory and the user of the packages.
const PACKAGED: &str = "/etc/zk-agent";
const USER: &str = "zk-agent";

/// Time limit for one answer.
const ANSWER: Duration = Duration::from_secs(3);

/// Sets up and changes an ensemble.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum ClusterCommand {
    /// Make this host's server a member of a new ensemble; run the same command on each host
    Init(Init),
    /// Add this host's server to the ensemble of -s
    Join(Join),
    /// Remove a member from the ensemble of -s
    Remove(Remove),
    /// Show the members, and whether each may be stopped
    Status,
}

/// The addresses of the port for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Listen {
    /// Every address of the host.
    All,
    /// Only the address by which the other members reach it.
    Host,
}

/// The server on this host.
#[derive(Clone, Debug, clap::Args)]
pub struct LocalServer {
    /// The server's settings
    #[arg(long, value_name = "FILE", default_value = "/etc/zk-agent/zoo.cfg")]
    pub conf: PathBuf,
    /// The data directory, if the settings name none
    #[arg(long, value_name = "DIR", default_value = "/var/lib/zk-agent")]
    pub data_dir: PathBuf,
    /// The port for clients
    #[arg(long, value_name = "PORT", default_value_t = 2181)]
    pub client_port: u16,
    /// Where the port for clients listens
    #[arg(long, value_enum, default_value = "all", value_name = "WHERE")]
    pub listen: Listen,
    /// The ports for other servers: quorum and election
    #[arg(long, value_name = "PORT:PORT", default_value = "2888:3888")]
    pub ports: String,
    /// The command that starts the server with the new settings
    #[arg(long, value_name = "COMMAND", default_value = START)]
    pub start: String,
    /// Only print the settings
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// A new ensemble.
#[derive(Clone, Debug, clap::Args)]
pub struct Init {
    /// All hosts, in the same order everywhere; the first has id 1
    #[arg(required = true)]
    pub hosts: Vec<String>,
    /// This host's id, if its name and addresses match none or several of the hosts
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    /// Allow adding and removing members later. The server then rewrites its configuration, so
    /// /etc/zk-agent will belong to the user zk-agent
    #[arg(long)]
    pub reconfig: bool,
    #[command(flatten)]
    pub local: LocalServer,
}

/// A new member.
#[derive(Clone, Debug, clap::Args)]
pub struct Join {
    /// The new member's id (default: the highest id plus one)
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    /// The name at which other members reach this host (default: its host name)
    #[arg(long, value_name = "HOST")]
    pub host: Option<String>,
    /// Join as an observer, without a vote
    #[arg(long)]
    pub observer: bool,
    #[command(flatten)]
    pub local: LocalServer,
}

/// A member to remove.
#[derive(Clone, Debug, clap::Args)]
pub struct Remove {
    /// The member's id
    pub id: i64,
    /// Remove it even if the remaining members have no quorum
    #[arg(long)]
    pub force: bool,
}

/// Replaces the members in the settings and keeps all other lines.
fn settings(before: &str, members: &[String], extra: &[&str], data: &Path) -> String {
    let member =
        |key: &str| ["server.", "group.", "weight."].iter().any(|start| key.starts_with(start));
    let key_of = |line: &str| line.split(['=', ':', ' ']).next().unwrap_or("").trim().to_owned();
    let kept = before.lines().filter(|line| {
        let key = key_of(line.trim_start());
        !member(&key) && !REPLACED.contains(&key.as_str())
    });
    let mut lines: Vec<String> = kept.map(str::to_owned).collect();
    let has = |lines: &[String], key: &str| lines.iter().any(|line| key_of(line) == key);
    let data = format!("dataDir={}", data.display());
    for line in [data.as_str(), "tickTime=2000", "initLimit=10", "syncLimit=5"].iter().chain(extra)
    {
        if !has(&lines, &key_of(line)) {
            lines.push((*line).to_owned());
        }
    }
    lines.extend(members.iter().cloned());
    lines.join("\n") + "\n"
}

/// The value of a key in settings.
fn value(text: &str, key: &str) -> Option<String> {
    let entries = properties::parse(text).ok()?;
    let value = entries.into_iter().rev().find(|entry| entry.key == key)?.value;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

impl LocalServer {
    fn before(&self) -> Result<String> {
        if self.conf.exists() { host::read(&self.conf) } else { Ok(String::new()) }
    }

    fn data(&self, before: &str) -> PathBuf {
        value(before, "dataDir").map_or_else(|| self.data_dir.clone(), PathBuf::from)
    }

    fn line(&self, id: i64, host: &str, role: &str) -> String {
        let host = match host.contains(':') && !host.starts_with('[') {
            true => format!("[{host}]"),
            false => host.to_owned(),
        };
        let address = if self.listen == Listen::Host { format!("{host}:") } else { String::new() };
        format!("server.{id}={host}:{}:{role};{address}{}", self.ports, self.client_port)
    }

    /// The address at which this host reaches its own server, whose name in the list is `host`.
    fn own_address(&self, host: &str) -> String {
        match self.listen {
            Listen::All => format!("127.0.0.1:{}", self.client_port),
            Listen::Host if host.contains(':') && !host.starts_with('[') => {
                format!("[{host}]:{}", self.client_port)
            }
            Listen::Host => format!("{host}:{}", self.client_port),
        }
    }

    /// Whether the server runs as a member of an ensemble, with or without a quorum.
    fn is_member(&self, host: &str) -> bool {
        match ask(&self.own_address(host), "srvr", ANSWER) {
            Answer::Text(text) => fields(&text).get("Mode").is_some_and(|m| m != "standalone"),
            Answer::NotServing => true,
            Answer::Forbidden | Answer::Unreached(_) => false,
        }
    }

    /// Warns that the port for clients is now reached from the network.
    fn warn_of_port(&self) {
        let (networks, less) = match self.listen {
            Listen::All => ("every network of this host", "--listen host, "),
            Listen::Host => ("the members' network", ""),
        };
        remark(&format!(
            "port {} is open to {networks}, and anyone who reaches it can change znodes \
             that have no ACL; restrict it with {less}a firewall or zkctl tls enable",
            self.client_port
        ));
    }

    /// Writes the settings and the id, runs `check-config`, and starts the server. Restores the
    /// files if the check fails.
    fn apply(
        &self,
        ctx: &mut Context<'_>,
        before: &str,
        text: &str,
        (id, reconfig): (i64, bool),
    ) -> Result<()> {
        if self.dry_run {
            return ctx.printer.text(text);
        }
        let data = self.data(before);
        let file = data.join("myid");
        let known = std::fs::read_to_string(&file).ok();
        if let Some(other) = known.as_deref().map(str::trim).filter(|t| *t != id.to_string()) {
            let what = format!(
                "{}: the data belongs to another member, {other} and not {id}; \
             give --id {other}, or remove it",
                file.display()
            );
            return Err(Failure::new(exit::FAILED, what));
        }
        if let Some(folder) = self.conf.parent() {
            host::folder(folder)?;
        }
        host::folder(&data)?;
        host::write(&file, &format!("{id}\n"))?;
        host::write(&self.conf, text)?;
        let judged = host::run(Command::new(agent()?).arg("check-config").arg(&self.conf))?;
        if judged.code != 0 {
            if known.is_none() {
                std::fs::remove_file(&file).map_err(|error| of_file(&file, &error))?;
            }
            match before.is_empty() {
                true => std::fs::remove_file(&self.conf).map_err(|e| of_file(&self.conf, &e))?,
                false => host::write(&self.conf, before)?,
            }
            let what = format!("the server refuses the settings: {}", judged.error);
            return Err(Failure::new(exit::FAILED, what));
        }
        if !before.is_empty() && before != text {
            let mut name = self.conf.as_os_str().to_owned();
            name.push(".before-cluster");
            host::write(Path::new(&name), before)?;
        }
        if reconfig && self.conf.parent() == Some(Path::new(PACKAGED)) {
            host::give_to(USER, &[Path::new(PACKAGED), &self.conf])?;
        }
        must(Command::new("/bin/sh").args(["-c", &self.start])).map(|_| ())
    }
}

fn init(ctx: &mut Context<'_>, args: &Init) -> Result<()> {
    let id = match args.id {
        Some(id) => id,
        None => {
            let mut here = (1..).zip(&args.hosts).filter(|(_, host)| host::is_here(host));
            match (here.next(), here.next()) {
                (Some((id, _)), None) => id,
                (found, _) => {
                    let how = if found.is_none() { "none" } else { "more than one" };
                    let what = format!("cluster init: {how} of the hosts is this one; give --id");
                    return Err(Failure::usage(what));
                }
            }
        }
    };
    let local = &args.local;
    let before = local.before()?;
    let members: Vec<String> =
        (1..).zip(&args.hosts).map(|(id, host)| local.line(id, host, "participant")).collect();
    let other = before
        .lines()
        .find(|line| line.starts_with("server.") && !members.iter().any(|member| member == line));
    if other.is_some() || value(&before, "dynamicConfigFile").is_some() {
        let what = format!(
            "cluster init: {} has members already; change them with cluster join and remove",
            local.conf.display()
        );
        return Err(Failure::new(exit::EXISTS, what));
    }
    let extra: &[&str] = if args.reconfig { &["reconfigEnabled=true"] } else { &[] };
    let text = settings(&before, &members, extra, &local.data(&before));
    let own = (1..).zip(&args.hosts).find(|(number, _)| *number == id).map(|(_, host)| host);
    let known = std::fs::read_to_string(local.data(&before).join("myid")).unwrap_or_default();
    let is_set_up = text == before && known.trim() == id.to_string() && !local.dry_run;
    // A restart could cost the quorum.
    if is_set_up && own.is_some_and(|host| local.is_member(host)) {
        remark(&format!("server {id} runs with these settings already; nothing was changed"));
        return Ok(());
    }
    local.apply(ctx, &before, &text, (id, args.reconfig))?;
    if !local.dry_run && !ctx.printer.json() {
        local.warn_of_port();
        remark(&format!("server {id} is started; start the others, then run: zkctl wait --quorum"));
    }
    Ok(())
}

fn join(ctx: &mut Context<'_>, args: &Join) -> Result<()> {
    let ensemble = configuration(ctx)?.ok_or_else(|| standalone(ctx))?;
    let id = args.id.unwrap_or_else(|| ensemble.servers.keys().max().map_or(1, |id| id + 1));
    if ensemble.servers.contains_key(&id) {
        let what = format!("cluster join --id {id}: server {id} exists; choose another id");
        return Err(Failure::new(exit::EXISTS, what));
    }
    let name = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    let role = if args.observer { "observer" } else { "participant" };
    let name = args.host.as_deref().unwrap_or(&name);
    let own = args.local.line(id, name, role);
    let mut members: Vec<String> =
        ensemble.servers.iter().map(|(id, server)| format!("server.{id}={server}")).collect();
    members.push(own.clone());
    let before = args.local.before()?;
    let data = args.local.data(&before);
    let text = settings(&before, &members, &["reconfigEnabled=true"], &data);
    args.local.apply(ctx, &before, &text, (id, true))?;
    if args.local.dry_run {
        return Ok(());
    }
    args.local.warn_of_port();
    // The new server serves as soon as the others have its line.
    let joining = own.strip_prefix("server.").unwrap_or(&own);
    let request = ReconfigRequest {
        joining: Some(joining.into()),
        leaving: None,
        members: None,
        config_id: -1,
    };
    ctx.conn()?.reconfig(&request)?;
    let limit = ctx.limit.unwrap_or(Duration::from_secs(60));
    let address = args.local.own_address(name);
    let survey = Survey::new(ctx)?;
    let serves = || survey.ask(&address).status.mode().is_some();
    match wait_for(limit, serves) {
        true => Ok(()),
        false => {
            let what = format!("cluster join: server {id} is a member and does not serve yet");
            Err(Failure::new(exit::TIMEOUT, what))
        }
    }
}

fn remove(ctx: &mut Context<'_>, args: &Remove) -> Result<()> {
    let mut left = configuration(ctx)?.ok_or_else(|| standalone(ctx))?;
    if left.servers.remove(&args.id).is_none() {
        let ids: Vec<String> = left.servers.keys().map(ToString::to_string).collect();
        let what =
            format!("cluster remove {}: no such member; there are {}", args.id, ids.join(", "));
        return Err(Failure::usage(what));
    }
    left.groups.remove(&args.id);
    left.weights.remove(&args.id);
    let serving = serving(&Survey::new(ctx)?.members(&left));
    if !args.force && !is_quorum(&left, &serving) {
        let what = format!(
            "cluster remove {}: no quorum would remain: of {} others only {serving:?} serve",
            args.id,
            left.servers.len()
        );
        return Err(Failure::new(exit::NO, what));
    }
    let id = args.id.to_string();
    let request = ReconfigRequest {
        joining: None,
        leaving: Some(id.as_str().into()),
        members: None,
        config_id: -1,
    };
    let (data, _) = ctx.conn()?.reconfig(&request)?;
    ctx.printer.line(&String::from_utf8_lossy(&data))
}

/// cluster
pub fn run(ctx: &mut Context<'_>, command: &ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Init(args) => init(ctx, args),
        ClusterCommand::Join(args) => join(ctx, args),
        ClusterCommand::Remove(args) => remove(ctx, args),
        ClusterCommand::Status => status(ctx),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_keep_what_is_not_about_members() {
        let before = "# ours\ndataDir=/d\nclientPort=2181\nclientPortAddress=127.0.0.1\n\
            syncLimit = 7\nserver.1=old:1:2\n4lw.commands.whitelist=*\n";
        let members = ["server.1=a:2888:3888:participant;2181".to_owned()];
        let text = settings(before, &members, &["reconfigEnabled=true"], Path::new("/other"));
        assert_eq!(
            text,
            "# ours\ndataDir=/d\nsyncLimit = 7\n4lw.commands.whitelist=*\ntickTime=2000\n\
             initLimit=10\nreconfigEnabled=true\nserver.1=a:2888:3888:participant;2181\n"
        );
        assert_eq!(settings(&text, &members, &["reconfigEnabled=true"], Path::new("/x")), text);
        assert_eq!(value(&text, "dataDir").as_deref(), Some("/d"));
    }
}
