//! The arguments of `migrate from-zookeeper` and `migrate back-to-zookeeper`.

use std::path::PathBuf;

/// Where our side is, and how both are started and stopped.
#[derive(Clone, Debug, clap::Args)]
pub struct Common {
    /// The settings of zk-agent
    #[arg(long, value_name = "FILE", default_value = "/etc/zk-agent/zoo.cfg")]
    pub to: PathBuf,
    /// Its data
    #[arg(long, value_name = "DIR", default_value = "/var/lib/zk-agent")]
    pub data_dir: PathBuf,
    /// The command that stops the server that runs now, and returns when it has ended
    #[arg(long, value_name = "COMMAND")]
    pub stop: Option<String>,
    /// The command that starts the other one
    #[arg(long, value_name = "COMMAND")]
    pub start: Option<String>,
    /// Only show what would be done
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Ask nothing
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Even if the ensemble loses its quorum meanwhile
    #[arg(long)]
    pub force: bool,
}

/// From Apache's server to ours.
#[derive(Clone, Debug, clap::Args)]
pub struct From {
    /// The settings of Apache's server: its zoo.cfg, or the folder with it and `environment`
    #[arg(long, value_name = "PATH", default_value = "/etc/zookeeper/conf")]
    pub conf: PathBuf,
    #[command(flatten)]
    pub ours: Common,
}

/// From ours to Apache's.
#[derive(Clone, Debug, clap::Args)]
pub struct Back {
    #[command(flatten)]
    pub ours: Common,
    /// Apache's server runs with -Dzookeeper.extendedTypesEnabled=true and keeps znodes with a TTL
    #[arg(long)]
    pub extended_types: bool,
}
