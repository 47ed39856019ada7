//! Implements `zkctl migrate`, which replaces ZooKeeper on this host with zk-agent, or reverts
//! that.
//!
//! `from-zookeeper` and `back-to-zookeeper` copy the configuration and data, whereas `in-place`
//! keeps `zoo.cfg` and the data directory. All of them change nothing until their checks have
//! passed, delete nothing, and run the steps of [`switch`].
//!
//! Validating the configuration and reading data files are left to zk-agent's subcommands. A
//! migration fails if the new server's access rules differ from those of the old server.

mod newest_data;
mod process;
mod systemd_units;
mod start_scripts;
mod discovered_settings;
mod access_check;
mod behavior_changes;
mod request_limit;
mod plan;
mod file_access;
mod fips;
mod rollback_warnings;
mod installation;
mod args;
mod directories;
mod copy_check;
mod undo;
mod guard;
mod records;
mod running_units;
mod service;
mod steps;
mod switch;
mod confirmation;
mod session_passwords;
mod active_membership;
mod lost_protections;
mod zookeeper_logins;
mod zookeeper_config;
mod own_files;
mod from_zookeeper;
mod rollback;
mod in_place;
mod add_guard;

use crate::base::failure::Result;
use crate::session::context::CommandContext;
use args::{BackToZookeeperArgs, FromZookeeperArgs, GuardArgs};

/// The subcommands that migrate a server from ZooKeeper to zk-agent and back.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum MigrateCommand {
    /// Copy ZooKeeper's configuration and data, and start zk-agent in its place
    FromZookeeper(FromZookeeperArgs),
    /// Give ZooKeeper the current data, membership and protections, and start it again
    BackToZookeeper(BackToZookeeperArgs),
    /// Switch one member between ZooKeeper and zk-agent, keeping its zoo.cfg and data directory
    InPlace(in_place::InPlaceArgs),
    /// Keep the replaced server from starting on a host that was switched without a guard
    Guard(GuardArgs),
}

pub fn run(ctx: &mut CommandContext, command: &MigrateCommand) -> Result<()> {
    match command {
        MigrateCommand::FromZookeeper(args) => from_zookeeper::run(ctx, args),
        MigrateCommand::BackToZookeeper(args) => rollback::run(ctx, args),
        MigrateCommand::Guard(args) => add_guard::run(ctx, args),
        MigrateCommand::InPlace(args) => in_place::run(ctx, args),
    }
}
