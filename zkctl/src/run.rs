//! Dispatches a command to its module.

use std::io::IsTerminal;

use serde_json::json;

use crate::args::Command;
use crate::context::Context;
use crate::failure::{Failure, Result};
use crate::interrupt::{self, Second};
use crate::{
    acl, admin, batch, bench, cluster, contexts, copy, demo, edit, follow, health, list, manual,
    migrate, node, quota, recipes, safe, setup, tls, top, ui,
};

/// Runs a command. Commands that exist only in the shell are a usage error here.
pub fn run(ctx: &mut Context<'_>, command: &Command) -> Result<()> {
    interrupt::cut_waits(may_abandon_waits(command));
    match command {
        Command::Ls(args) => list::ls(ctx, args),
        Command::Tree(args) => list::tree(ctx, args),
        Command::Find(args) => list::find(ctx, args),
        Command::Get(args) => crate::get::get(ctx, args),
        Command::Set(args) => node::set(ctx, args),
        Command::Create(args) => node::create(ctx, args),
        Command::Edit(args) => edit::edit(ctx, args),
        Command::Rm(args) => node::rm(ctx, args),
        Command::Stat(args) => node::stat(ctx, args),
        Command::Acl(args) => acl::run(ctx, args),
        Command::Quota(args) => quota::run(ctx, args),
        Command::Watch(args) => follow::watch(ctx, args),
        Command::Wait(args) if args.quorum || args.synced => admin::wait(ctx, args.synced),
        Command::Wait(args) => follow::wait(ctx, args),
        Command::Multi(args) => batch::multi(ctx, args),
        Command::Export(args) => copy::export(ctx, args),
        Command::Import(args) => crate::import::import(ctx, args),
        Command::Cp(args) => copy::cp(ctx, args),
        Command::Mv(args) => copy::mv(ctx, args),
        Command::Diff(args) => copy::diff(ctx, args),
        Command::Du(args) => list::du(ctx, args),
        Command::Sessions(args) => crate::sessions::sessions(ctx, args),
        Command::Ephemerals(args) => list::ephemerals(ctx, args),
        Command::Lock(args) => recipes::lock(ctx, args),
        Command::Elect(args) => recipes::elect(ctx, args),
        Command::Health(args) if ctx.admin.is_some() => admin::health(ctx, args),
        Command::Health(args) => health::health(ctx, args),
        Command::Cluster(command) => setup::run(ctx, command),
        Command::Demo(command) => demo::run(ctx, command),
        Command::Migrate(command) => migrate::run(ctx, command),
        Command::Tls(command) => tls::run(ctx, command),
        Command::SafeToStop(args) => safe::safe_to_stop(ctx, args),
        Command::Members => crate::status::members(ctx),
        Command::Reconfig(args) => cluster::reconfig(ctx, args),
        Command::Config(args) => cluster::config(ctx, args),
        Command::Top(args) => top::top(ctx, args),
        Command::Ui(args) => ui::ui(ctx, args),
        Command::LogLevel(args) => admin::log_level(ctx, args),
        Command::Debug(command) => admin::debug(ctx, command),
        Command::Backup(args) => admin::backup(ctx, args),
        Command::Restore(args) => admin::restore(ctx, args),
        Command::Bench(args) => bench::bench(ctx, args),
        Command::Word(args) => cluster::word(ctx, args),
        Command::Srvr => cluster::word(ctx, &cluster::Word { word: "srvr".to_owned() }),
        Command::Completions(args) => manual::completions(ctx, args),
        Command::Context(command) => contexts::run(ctx, command),
        Command::Man => manual::man(ctx),
        // `main` starts the shell, so this was typed inside it.
        Command::Shell => Err(Failure::usage("shell: already in the shell")),
        other => run_zkcli(ctx, other),
    }
}

/// The commands that exist for compatibility with zkCli.
fn run_zkcli(ctx: &mut Context<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Sync(args) => {
            let path = ctx.path(&args.path)?;
            ctx.conn()?.sync(&path)
        }
        Command::Whoami => acl::who_am_i(ctx),
        Command::Version => ctx.printer.list(vec![json!(env!("CARGO_PKG_VERSION"))]),
        Command::Delete(args) => node::delete(ctx, args),
        Command::Deleteall(args) => {
            let all = node::Rm {
                paths: vec![args.path.clone()],
                recursive: true,
                version: -1,
                yes: true,
                limit: 0,
                dry_run: false,
            };
            node::rm(ctx, &all)
        }
        Command::GetAcl(args) => acl::get(ctx, args),
        Command::SetAcl(args) => acl::set(ctx, args),
        Command::Setquota(args) => quota::set(ctx, args),
        Command::Listquota(args) => quota::list(ctx, args),
        Command::Delquota(args) => quota::del(ctx, args),
        Command::GetEphemerals(args) => {
            let path = ctx.path(&args.path)?;
            let list = ctx.conn()?.ephemerals(&path)?;
            ctx.printer.list(list.into_iter().map(|path| json!(path)).collect())
        }
        Command::GetAllChildrenNumber(args) => {
            let path = ctx.path(&args.path)?;
            let count = ctx.conn()?.all_children_number(&path)?;
            ctx.printer.list(vec![json!(count)])
        }
        Command::Addauth(args) => acl::add_auth(ctx, args),
        Command::AddWatch(args) => follow::add_watch(ctx, args),
        Command::Removewatches(args) => follow::remove_watches(ctx, args),
        Command::Close => ctx.close(),
        Command::Quit => Ok(()),
        _ => Err(Failure::usage("this command works only in the shell; run zkctl shell")),
    }
}

/// False for commands that clean up after an interrupt, or that act on a server's silence. These
/// check the flag between their steps.
fn may_abandon_waits(command: &Command) -> bool {
    match command {
        Command::Cluster(command) => matches!(command, setup::ClusterCommand::Status),
        Command::Tls(command) => !matches!(command, tls::TlsCommand::Enable(_)),
        Command::Bench(_) | Command::Demo(_) | Command::Migrate(_) | Command::SafeToStop(_) => {
            false
        }
        _ => true,
    }
}

/// Whether a command handles interrupts. The signal kills all other commands at once.
pub fn listens(command: &Command) -> Option<Second> {
    match command {
        Command::Shell if std::io::stdin().is_terminal() => Some(Second::IsIgnored),
        Command::Edit(_) | Command::Ui(_) => Some(Second::IsIgnored),
        command => is_long(command).then_some(Second::Exits),
    }
}

/// Whether a command may run long and must exit cleanly on an interrupt.
fn is_long(command: &Command) -> bool {
    matches!(
        command,
        Command::Rm(_)
            | Command::Get(crate::get::Get { watch: true, .. })
            | Command::Find(_)
            | Command::Tree(_)
            | Command::Du(_)
            | Command::Ephemerals(_)
            | Command::Watch(_)
            | Command::Wait(_)
            | Command::Export(_)
            | Command::Import(_)
            | Command::Cp(_)
            | Command::Mv(_)
            | Command::Diff(_)
            | Command::Lock(_)
            | Command::Elect(_)
            | Command::Top(_)
            | Command::SafeToStop(_)
            | Command::Demo(_)
            | Command::Bench(_)
            | Command::Backup(_)
            | Command::Shell
            | Command::Tls(tls::TlsCommand::Enable(_))
            | Command::Deleteall(_)
    )
}

/// The command to run if none is given: the shell, on a terminal.
pub fn default_command() -> Result<Command> {
    match std::io::stdin().is_terminal() {
        true => Ok(Command::Shell),
        false => Err(Failure::usage("no command; see zkctl --help, or run zkctl shell")),
    }
}
