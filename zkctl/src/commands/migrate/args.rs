//! The arguments of the `migrate` commands, apart from `in-place`.

use std::path::{Path, PathBuf};

use crate::commands::cluster::DEFAULT_DATA_DIR;

/// The options shared by a migration and its rollback.
#[derive(Clone, Debug, clap::Args)]
pub struct CommonMigrateArgs {
    /// zk-agent's configuration file
    #[arg(long, value_name = "FILE", default_value = crate::base::zoo_cfg::SERVICE_CONFIG)]
    pub to: PathBuf,
    /// zk-agent's data directory (default: on ZooKeeper's data disk if it has one, or
    /// /var/lib/zk-agent)
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The command that stops the running server and waits for it to exit (default: stop its
    /// systemd unit)
    #[arg(long, value_name = "COMMAND")]
    pub stop: Option<String>,
    /// The command that starts the server you are switching to (default: start its systemd unit)
    #[arg(long, value_name = "COMMAND")]
    pub start: Option<String>,
    /// Show what would be done, without changing anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Continue even if the ensemble would lose its quorum during the switch, if sessions would
    /// expire, if this member's membership may be outdated, or if the ZooKeeper version or a
    /// certificate is not supported
    #[arg(long)]
    pub force: bool,
}

impl CommonMigrateArgs {
    pub fn data_dir_or_default(&self) -> &Path {
        self.data_dir.as_deref().unwrap_or(Path::new(DEFAULT_DATA_DIR))
    }
}

/// The arguments of `migrate from-zookeeper`.
#[derive(Clone, Debug, clap::Args)]
pub struct FromZookeeperArgs {
    /// ZooKeeper's zoo.cfg, or the directory that contains it
    #[arg(long, value_name = "PATH", default_value = "/etc/zookeeper/conf")]
    pub conf: PathBuf,
    /// zk-agent's transaction log directory (default: on ZooKeeper's log disk if it has one, or
    /// the data directory)
    #[arg(long, value_name = "DIR")]
    pub data_log_dir: Option<PathBuf>,
    /// Confirm that you have added to zoo.cfg any Java options that zkctl cannot read or convert
    #[arg(long)]
    pub options_taken: bool,
    #[command(flatten)]
    pub common: CommonMigrateArgs,
}

/// The arguments of `migrate back-to-zookeeper`.
#[derive(Clone, Debug, clap::Args)]
pub struct BackToZookeeperArgs {
    #[command(flatten)]
    pub common: CommonMigrateArgs,
    /// Confirm that ZooKeeper runs with -Dzookeeper.extendedTypesEnabled=true, which it needs to
    /// keep TTL znodes
    #[arg(long)]
    pub extended_types: bool,
    /// ZooKeeper's zoo.cfg, or the directory that contains it (default: the one that this host was
    /// migrated from)
    #[arg(long, value_name = "PATH")]
    pub conf: Option<PathBuf>,
    /// Confirm that ZooKeeper will get the Java options that zkctl names but cannot set
    #[arg(long)]
    pub options_taken: bool,
    /// Accept the loss of the protections that ZooKeeper cannot enforce
    #[arg(long)]
    pub drop_protections: bool,
}

/// The arguments of `migrate guard`.
#[derive(Clone, Debug, clap::Args)]
pub struct GuardArgs {
    /// zk-agent's configuration file
    #[arg(long, value_name = "FILE", default_value = crate::base::zoo_cfg::SERVICE_CONFIG)]
    pub to: PathBuf,
    /// The zoo.cfg of a ZooKeeper that was installed later, or the directory that contains it
    #[arg(long, value_name = "PATH")]
    pub conf: Option<PathBuf>,
    /// Keep ZooKeeper as the current server even if no rollback has given it zk-agent's data
    #[arg(long)]
    pub force: bool,
}
