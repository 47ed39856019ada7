//! The arguments of `migrate from-zookeeper` and `migrate back-to-zookeeper`.

use std::path::PathBuf;

/// The options of both directions.
#[derive(Clone, Debug, clap::Args)]
pub struct Common {
    /// The settings of zk-agent
    #[arg(long, value_name = "FILE", default_value = "/etc/zk-agent/zoo.cfg")]
    pub to: PathBuf,
    /// The data directory of zk-agent
    #[arg(long, value_name = "DIR", default_value = "/var/lib/zk-agent")]
    pub data_dir: PathBuf,
    /// The command that stops the running server and waits for its exit
    #[arg(long, value_name = "COMMAND")]
    pub stop: Option<String>,
    /// The command that starts the other server
    #[arg(long, value_name = "COMMAND")]
    pub start: Option<String>,
    /// Only show what would be done
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Continue even if the ensemble loses its quorum meanwhile, or its release or a certificate is refused
    #[arg(long)]
    pub force: bool,
}

/// From Apache's server to ours.
#[derive(Clone, Debug, clap::Args)]
pub struct From {
    /// The zoo.cfg of Apache's server, or the directory that contains it
    #[arg(long, value_name = "PATH", default_value = "/etc/zookeeper/conf")]
    pub conf: PathBuf,
    /// Java options that zkctl cannot read or convert have been written into zoo.cfg
    #[arg(long)]
    pub options_taken: bool,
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
    /// Do not compare the settings of the two servers; Apache's have been taken care of
    #[arg(long)]
    pub options_taken: bool,
}
