//! Defines the arguments of `zkctl cluster`, and builds memberships from them.

use std::path::PathBuf;

use zk_wire::ensemble::{Ensemble, MemberSpec};

use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::{host, zoo_cfg};
use crate::ensemble::client_addresses::join_host_port;

/// The default start command. It avoids `systemctl restart`, which keeps the old ports open.
pub const START_COMMAND: &str = "systemctl stop zk-agent && systemctl start zk-agent";
pub const STOP_COMMAND: &str = "systemctl stop zk-agent";
pub const RELOAD_COMMAND: &str = "systemctl reload zk-agent";
pub const DEFAULT_DATA_DIR: &str = "/var/lib/zk-agent";

const CLIENT_PORT: u16 = 2181;
const PORTS: &str = "2888:3888";

/// The subcommands that set up and change an ensemble.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum ClusterCommand {
    /// Create a new ensemble; run the same command on each host
    Init(ClusterInitArgs),
    /// Add this host's server to the ensemble given by -s
    Join(JoinArgs),
    /// Allow a new host to join an ensemble that checks certificates or Kerberos names; run this on
    /// an existing member
    Admit(AdmitArgs),
    /// Remove a member from the ensemble
    Remove(RemoveMemberArgs),
    /// Write the active membership to this host's configuration file
    SaveList(SaveListArgs),
    /// Replace this member's data with the leader's copy, or take the place of the failed member
    /// DEAD_ID
    Replace(ReplaceMemberArgs),
    /// Rebuild the ensemble from a backup, or from this host's data after a permanent loss of
    /// quorum
    Recover(RecoverArgs),
    /// Transfer leadership to another member
    MoveLeader(MoveLeaderArgs),
    /// Show or change what session passwords are derived from. After a change, each client
    /// reconnects once
    Passwords(PasswordsArgs),
    /// Move this host's data aside, and start over as an empty standalone server
    Reset(ClusterResetArgs),
    /// Show the members, and whether each one can be stopped safely
    Status,
}

/// The addresses on which the client port listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ListenScope {
    /// All addresses of the host.
    All,
    /// Only the address that the other members use to reach this host.
    Host,
}

/// The options that locate and control the server on this host.
#[derive(Clone, Debug, clap::Args)]
pub struct LocalServerArgs {
    /// The server's configuration file
    #[arg(long, value_name = "FILE", default_value = zoo_cfg::SERVICE_CONFIG)]
    pub conf: PathBuf,
    /// The data directory to use if the configuration file does not set one
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA_DIR)]
    pub data_dir: PathBuf,
    /// The command that starts the server with the new configuration
    #[arg(long, value_name = "COMMAND", default_value = START_COMMAND)]
    pub start: String,
    /// The command that stops the server before its data is moved aside (default: systemctl stop
    /// zk-agent, unless --start is given)
    #[arg(long, value_name = "COMMAND")]
    pub stop: Option<String>,
    /// Run the checks and print the configuration, without changing anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// The ports of a new member.
#[derive(Clone, Debug, clap::Args)]
pub struct PortArgs {
    /// The client port
    #[arg(long, value_name = "PORT", default_value_t = CLIENT_PORT)]
    pub client_port: u16,
    /// The addresses on which the client port listens
    #[arg(long, value_enum, default_value = "all", value_name = "WHERE")]
    pub listen: ListenScope,
    /// The quorum port and the election port
    #[arg(long, value_name = "PORT:PORT", default_value = PORTS)]
    pub ports: String,
}

/// The arguments of `cluster init`.
#[derive(Clone, Debug, clap::Args)]
pub struct ClusterInitArgs {
    /// All hosts of the ensemble. List them in the same order on every host; the first gets ID 1
    #[arg(required = true)]
    pub hosts: Vec<String>,
    /// This host's server ID. Needed if its name and addresses do not match exactly one of the
    /// hosts
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    /// Also let authorized clients change the membership. The server then rewrites its
    /// configuration, so the zk-agent user becomes the owner of /etc/zk-agent
    #[arg(long)]
    pub reconfig: bool,
    /// Move this host's existing data aside, and use the data of the other members
    #[arg(long)]
    pub set_aside: bool,
    /// Keep this host's data even if a running host does not report whether it was recovered
    #[arg(long, conflicts_with = "set_aside")]
    pub keep_data: bool,
    #[command(flatten)]
    pub ports: PortArgs,
    #[command(flatten)]
    pub local: LocalServerArgs,
}

/// The arguments of `cluster join`.
#[derive(Clone, Debug, clap::Args)]
pub struct JoinArgs {
    /// The new member's ID (default: this host's previous ID, or the highest ID plus one)
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    /// The name that other members use to reach this host (default: its host name)
    #[arg(long, value_name = "HOST")]
    pub host: Option<String>,
    /// Join as an observer, which does not vote
    #[arg(long)]
    pub observer: bool,
    /// Move this host's existing data aside, and use the ensemble's data
    #[arg(long)]
    pub set_aside: bool,
    /// The command to use instead of ssh if cluster admit has to run on an existing member
    #[arg(long, value_name = "COMMAND")]
    pub ssh: Option<String>,
    /// Use sudo to run cluster admit on the existing member
    #[arg(long)]
    pub sudo: bool,
    #[command(flatten)]
    pub ports: PortArgs,
    #[command(flatten)]
    pub local: LocalServerArgs,
}

/// The arguments of `cluster admit`.
#[derive(Clone, Debug, clap::Args)]
pub struct AdmitArgs {
    /// The name that the members use to reach the new host
    pub host: String,
    /// The new member's ID (default: the highest ID plus one)
    #[arg(long, value_name = "ID")]
    pub id: Option<i64>,
    #[command(flatten)]
    pub ports: PortArgs,
}

/// The arguments of `cluster remove`.
#[derive(Clone, Debug, clap::Args)]
pub struct RemoveMemberArgs {
    /// The ID of the member to remove
    pub id: i64,
    /// Skip zkctl's check that the remaining members form a quorum
    #[arg(long)]
    pub force: bool,
}

/// The arguments of `cluster save-list`.
#[derive(Clone, Debug, clap::Args)]
pub struct SaveListArgs {
    /// The server's configuration file
    #[arg(long, value_name = "FILE", default_value = zoo_cfg::SERVICE_CONFIG)]
    pub conf: PathBuf,
    /// The command that makes the server reload its configuration
    #[arg(long, value_name = "COMMAND", default_value = RELOAD_COMMAND)]
    pub reload: String,
}

/// The arguments of `cluster replace`.
#[derive(Clone, Debug, clap::Args)]
pub struct ReplaceMemberArgs {
    /// The ID of the failed member to replace, in the ensemble given by -s
    #[arg(value_name = "DEAD_ID")]
    pub dead: Option<i64>,
    #[command(flatten)]
    pub join: JoinArgs,
}

/// The arguments of `cluster recover`.
#[derive(Clone, Debug, clap::Args)]
pub struct RecoverArgs {
    /// The new members, as for cluster init. If you omit them, this host runs standalone
    pub hosts: Vec<String>,
    /// Recover from this backup file or directory, or - for standard input. If the directory
    /// contains several backups, the newest is used
    #[arg(long, value_name = "BACKUP")]
    pub from: Option<PathBuf>,
    /// The new epoch (default: the highest known epoch plus 1000)
    #[arg(long, value_name = "N")]
    pub epoch: Option<i64>,
    /// This host's server ID. Needed if its name and addresses do not match exactly one of the
    /// hosts
    #[arg(long, value_name = "ID", requires = "hosts")]
    pub id: Option<i64>,
    /// Confirm that you accept the loss of any newer writes, and that all unreachable members are
    /// shut down
    #[arg(short = 'y', long)]
    pub yes: bool,
    #[command(flatten)]
    pub ports: PortArgs,
    #[command(flatten)]
    pub local: LocalServerArgs,
}

/// The arguments of `cluster move-leader`.
#[derive(Clone, Debug, clap::Args)]
pub struct MoveLeaderArgs {
    /// The ID of the new leader
    pub id: i64,
}

/// The arguments of `cluster passwords`.
#[derive(Clone, Debug, clap::Args)]
pub struct PasswordsArgs {
    /// What to derive the passwords from (default: only show the current source)
    #[arg(value_name = "SOURCE")]
    pub choice: Option<PasswordChoice>,
}

/// What session passwords are derived from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum PasswordChoice {
    /// A new random key.
    NewKey,
    /// ZooKeeper's formula, which is not secret. It stays for an hour, so that you can roll back.
    Formula,
}

/// The arguments of `cluster reset`.
#[derive(Clone, Debug, clap::Args)]
pub struct ClusterResetArgs {
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    #[command(flatten)]
    pub local: LocalServerArgs,
}

impl PortArgs {
    /// Builds the membership entry for a voter on `host`. The entry includes a plaintext client
    /// port only if `is_plain` is set.
    pub fn server(&self, host: &str, is_plain: bool) -> Result<MemberSpec> {
        let host = host.trim_matches(['[', ']']);
        let port = self.client_port.to_string();
        let client = match self.listen {
            _ if !is_plain => String::new(),
            ListenScope::All => port,
            ListenScope::Host => join_host_port(host, &port),
        };
        let line = format!("{};{client}", join_host_port(host, &self.ports));
        MemberSpec::parse(&line, &zoo_cfg::RULES).map_err(|fault| {
            let problem = fault.at(&format!("{line:?}"));
            CommandFailure::usage(format!("{problem}; specify hosts without ports"))
        })
    }

    /// Builds a membership from `hosts`, and returns it with this host's server ID.
    pub fn membership(
        &self,
        hosts: &[String],
        id: Option<i64>,
        is_plain: bool,
    ) -> Result<(Ensemble, i64)> {
        let mut membership = Ensemble::default();
        for (id, host) in (1..).zip(hosts) {
            let server = self.server(host, is_plain)?;
            if membership.servers.values().any(|known| *known == server) {
                return misuse(format!("{host} is listed twice"));
            }
            membership.servers.insert(id, server);
        }

        let is_own = |(host_id, host): &(i64, &String)| {
            id.map_or(host::is_local_host(host), |id| id == *host_id)
        };
        let matches = match (1..).zip(hosts).filter(is_own).collect::<Vec<_>>()[..] {
            [(id, _)] => return Ok((membership, id)),
            [] => "none",
            _ => "more than one",
        };
        let remedy = format!("specify --id with a value from 1 to {}", hosts.len());
        misuse(format!("{matches} of the listed hosts matches this host; {remedy}"))
    }

    /// Returns the non-default options, for use in a command that runs on another host.
    pub fn non_default_options(&self) -> Vec<String> {
        let mut options = Vec::new();
        if self.client_port != CLIENT_PORT {
            options.push(format!("--client-port={}", self.client_port));
        }
        if self.listen == ListenScope::Host {
            options.push("--listen=host".to_owned());
        }
        if self.ports != PORTS {
            options.push(format!("--ports={}", self.ports));
        }
        options
    }
}
