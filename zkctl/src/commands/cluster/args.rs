//! The arguments of `cluster`, and the lines of members that they describe.

use std::path::PathBuf;

use zk_wire::ensemble::{Ensemble, Server};

use crate::base::failure::{Failure, Result};
use crate::base::{host, zoo_cfg};
use crate::ensemble::client_addresses::joined;

/// Stop and start, because systemd keeps the old ports open over a restart.
pub const START: &str = "systemctl stop zk-agent && systemctl start zk-agent";
pub const STOP: &str = "systemctl stop zk-agent";
pub const RELOAD: &str = "systemctl reload zk-agent";
pub const DATA: &str = "/var/lib/zk-agent";

const CLIENT_PORT: u16 = 2181;
const PORTS: &str = "2888:3888";

/// Sets up and changes an ensemble.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum ClusterCommand {
    /// Make this host's server a member of a new ensemble; run the same command on each host
    Init(Init),
    /// Add this host's server to the ensemble of -s
    Join(Join),
    /// On a member: let a new host connect, where members check certificates or Kerberos names
    Admit(Admit),
    /// Remove a member from the ensemble
    Remove(Remove),
    /// Write the list of members that is in force into this host's settings
    SaveList(SaveList),
    /// Replace this member's data by the leader's; with an id, take the place of that dead member
    Replace(Replace),
    /// Go on from this host's data after a quorum is lost for good, or from a backup
    Recover(Recover),
    /// Make a member the leader
    MoveLeader(MoveLeader),
    /// Start over: set this host's data aside, and run an empty standalone server
    Reset(Reset),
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
    #[arg(long, value_name = "FILE", default_value = zoo_cfg::PACKAGED)]
    pub conf: PathBuf,
    /// The data directory, if the settings name none
    #[arg(long, value_name = "DIR", default_value = DATA)]
    pub data_dir: PathBuf,
    /// The command that starts the server with the new settings
    #[arg(long, value_name = "COMMAND", default_value = START)]
    pub start: String,
    /// The command that stops the server before its data is set aside (default, unless --start is
    /// given: systemctl stop zk-agent)
    #[arg(long, value_name = "COMMAND")]
    pub stop: Option<String>,
    /// Only check, and print the settings
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// The ports of a new member.
#[derive(Clone, Debug, clap::Args)]
pub struct Ports {
    /// The port for clients
    #[arg(long, value_name = "PORT", default_value_t = CLIENT_PORT)]
    pub client_port: u16,
    /// Where the port for clients listens
    #[arg(long, value_enum, default_value = "all", value_name = "WHERE")]
    pub listen: Listen,
    /// The ports for other servers: quorum and election
    #[arg(long, value_name = "PORT:PORT", default_value = PORTS)]
    pub ports: String,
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
    /// Let permitted clients change the members too. The server then rewrites its configuration,
    /// so /etc/zk-agent will belong to the user zk-agent
    #[arg(long)]
    pub reconfig: bool,
    /// Set this host's znodes aside, and take those of the others
    #[arg(long)]
    pub set_aside: bool,
    #[command(flatten)]
    pub ports: Ports,
    #[command(flatten)]
    pub local: LocalServer,
}

/// A new member.
#[derive(Clone, Debug, clap::Args)]
pub struct Join {
    /// The new member's id (default: the one that this host had, or the highest plus one)
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    /// The name at which other members reach this host (default: its host name)
    #[arg(long, value_name = "HOST")]
    pub host: Option<String>,
    /// Join as an observer, without a vote
    #[arg(long)]
    pub observer: bool,
    /// Set this host's znodes aside, and take those of the ensemble
    #[arg(long)]
    pub set_aside: bool,
    /// The command instead of ssh that runs cluster admit on a member, where that is needed
    #[arg(long, value_name = "COMMAND")]
    pub ssh: Option<String>,
    /// Run cluster admit there with sudo
    #[arg(long)]
    pub sudo: bool,
    #[command(flatten)]
    pub ports: Ports,
    #[command(flatten)]
    pub local: LocalServer,
}

/// A host that is about to join.
#[derive(Clone, Debug, clap::Args)]
pub struct Admit {
    /// The name at which the members reach it
    pub host: String,
    /// Its id (default: the highest plus one)
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    #[command(flatten)]
    pub ports: Ports,
}

/// A member to remove.
#[derive(Clone, Debug, clap::Args)]
pub struct Remove {
    /// The member's id
    pub id: i64,
    /// Skip zkctl's check that the remaining members are a quorum
    #[arg(long)]
    pub force: bool,
}

/// Settings whose list may be old.
#[derive(Clone, Debug, clap::Args)]
pub struct SaveList {
    /// The server's settings
    #[arg(long, value_name = "FILE", default_value = zoo_cfg::PACKAGED)]
    pub conf: PathBuf,
    /// The command that has the server read them
    #[arg(long, value_name = "COMMAND", default_value = RELOAD)]
    pub reload: String,
}

/// A member to replace.
#[derive(Clone, Debug, clap::Args)]
pub struct Replace {
    /// The id of a dead member of the ensemble of -s
    #[arg(value_name = "DEAD_ID")]
    pub dead: Option<i64>,
    #[command(flatten)]
    pub join: Join,
}

/// A new history.
#[derive(Clone, Debug, clap::Args)]
pub struct Recover {
    /// The new members, as for cluster init; without any, this host runs standalone
    pub hosts: Vec<String>,
    /// A backup: its file or folder, the folder of all backups for the newest, or - for standard input
    #[arg(long, value_name = "BACKUP")]
    pub from: Option<PathBuf>,
    /// The new epoch (default: 1000 above the highest that is known)
    #[arg(long, value_name = "N")]
    pub epoch: Option<i64>,
    /// This host's id, if its name and addresses match none or several of the hosts
    #[arg(long, value_name = "ID", requires = "hosts")]
    pub id: Option<i64>,
    /// Confirm that later writes are lost, and that the members which do not answer are off
    #[arg(short = 'y', long)]
    pub yes: bool,
    #[command(flatten)]
    pub ports: Ports,
    #[command(flatten)]
    pub local: LocalServer,
}

/// The next leader.
#[derive(Clone, Debug, clap::Args)]
pub struct MoveLeader {
    /// The member's id
    pub id: i64,
}

/// A server that starts over.
#[derive(Clone, Debug, clap::Args)]
pub struct Reset {
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    #[command(flatten)]
    pub local: LocalServer,
}

impl Ports {
    /// A voter on this host, with or without a client port for plain text.
    pub fn server(&self, host: &str, is_plain: bool) -> Result<Server> {
        let (host, port) = (host.trim_matches(['[', ']']), self.client_port.to_string());
        let client = match self.listen {
            _ if !is_plain => String::new(),
            Listen::All => port,
            Listen::Host => joined(host, &port),
        };
        let line = format!("{};{client}", joined(host, &self.ports));
        Server::parse(&line, &zoo_cfg::RULES).map_err(|fault| {
            Failure::usage(format!("{}; give hosts without ports", fault.at(&format!("{line:?}"))))
        })
    }

    /// The list of these hosts, and this host's id in it.
    pub fn list(
        &self,
        hosts: &[String],
        id: Option<i64>,
        is_plain: bool,
    ) -> Result<(Ensemble, i64)> {
        let mut list = Ensemble::default();
        for (id, host) in (1..).zip(hosts) {
            let server = self.server(host, is_plain)?;
            if list.servers.values().any(|known| *known == server) {
                return Err(Failure::usage(format!("{host} is named twice")));
            }
            list.servers.insert(id, server);
        }
        let is_own = |(at, host): &(i64, &String)| id.map_or(host::is_here(host), |id| id == *at);
        let how = match (1..).zip(hosts).filter(is_own).collect::<Vec<_>>()[..] {
            [(id, _)] => return Ok((list, id)),
            [] => "none",
            _ => "more than one",
        };
        let remedy = format!("give --id from 1 to {}", hosts.len());
        Err(Failure::usage(format!("{how} of the hosts is this one; {remedy}")))
    }

    /// The options that differ from the defaults, for a command on another host.
    pub fn words(&self) -> Vec<String> {
        let words = [
            (self.client_port != CLIENT_PORT)
                .then(|| format!("--client-port={}", self.client_port)),
            (self.listen == Listen::Host).then(|| "--listen=host".to_owned()),
            (self.ports != PORTS).then(|| format!("--ports={}", self.ports)),
        ];
        words.into_iter().flatten().collect()
    }
}
