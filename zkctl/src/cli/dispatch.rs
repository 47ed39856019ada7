//! Dispatches a command to its module.

use std::io::IsTerminal;

use serde_json::json;

use crate::base::failure::{Failure, Result};
use crate::base::interrupt::{self, Second};
use crate::cli::args::Command;
use crate::cli::manual;
use crate::commands::health::{self, checks};
use crate::commands::{
    acl, backup, bench, cluster, config, context, cp, create, debug, demo, diff, digest, du, edit,
    elect, ephemerals, export, find, get, history, import, lock, log_level, ls, members, migrate,
    multi, mv, quota, reconfig, restore, rm, safe_to_stop, sessions, set, stat, tls, top, tree, ui,
    undelete, user, wait, watch, word,
};
use crate::output::printer::Printer;
use crate::session::context::Context;

/// Runs a command. Commands that exist only in the shell are a usage error here.
pub fn run(ctx: &mut Context<'_>, command: &Command) -> Result<()> {
    interrupt::cut_waits(may_cancel_waits(command));
    dispatch(ctx, command).inspect_err(|_| on_failure(command, &mut ctx.printer))
}

/// Marks the output of a failed command as incomplete, if `import` may be reading it.
pub fn on_failure(command: &Command, printer: &mut Printer<'_>) {
    match command {
        Command::Export(args) if args.file_name().is_none() => export::mark_incomplete(printer),
        Command::History(args) if args.export => export::mark_incomplete(printer),
        _ => {}
    }
}

fn dispatch(ctx: &mut Context<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Ls(args) => ls::ls(ctx, args),
        Command::Tree(args) => tree::tree(ctx, args),
        Command::Find(args) => find::find(ctx, args),
        Command::Get(args) => get::get(ctx, args),
        Command::Set(args) => set::set(ctx, args),
        Command::Create(args) => create::create(ctx, args),
        Command::Edit(args) => edit::edit(ctx, args),
        Command::Rm(args) => rm::rm(ctx, args),
        Command::Stat(args) => stat::stat(ctx, args),
        Command::Acl(args) => acl::run(ctx, args),
        Command::Quota(args) => quota::run(ctx, args),
        Command::Watch(args) => watch::watch(ctx, args),
        Command::Wait(args) if args.quorum || args.synced => checks::wait(ctx, args.synced),
        Command::Wait(args) => wait::wait(ctx, args),
        Command::Multi(args) => multi::multi(ctx, args),
        Command::Export(args) => export::export(ctx, args),
        Command::Import(args) => import::import(ctx, args),
        Command::History(args) => history::history(ctx, args),
        Command::Undelete(args) => undelete::undelete(ctx, args),
        Command::Cp(args) => cp::cp(ctx, args),
        Command::Mv(args) => mv::mv(ctx, args),
        Command::Diff(args) => diff::diff(ctx, args),
        Command::Du(args) => du::du(ctx, args),
        Command::Sessions(args) => sessions::sessions(ctx, args),
        Command::Ephemerals(args) => ephemerals::ephemerals(ctx, args),
        Command::Lock(args) => lock::lock(ctx, args),
        Command::Elect(args) => elect::elect(ctx, args),
        Command::Health(args) if ctx.admin.is_some() => checks::health(ctx, args),
        Command::Health(args) => health::health(ctx, args),
        Command::Cluster(command) => cluster::run(ctx, command),
        Command::Demo(command) => demo::run(ctx, command),
        Command::Migrate(command) => migrate::run(ctx, command),
        Command::Tls(command) => tls::run(ctx, command),
        Command::SafeToStop(args) => safe_to_stop::safe_to_stop(ctx, args),
        Command::User(command) => user::run(ctx, command),
        Command::Digest(args) => digest::digest(ctx, args),
        Command::Members => members::members(ctx),
        Command::Reconfig(args) => reconfig::reconfig(ctx, args),
        Command::Config(args) => config::config(ctx, args),
        Command::Top(args) => top::top(ctx, args),
        Command::Ui(args) => ui::ui(ctx, args),
        Command::LogLevel(args) => log_level::log_level(ctx, args),
        Command::Debug(command) => debug::debug(ctx, command),
        Command::Backup(args) => backup::backup(ctx, args),
        Command::Restore(args) => restore::restore(ctx, args),
        Command::Bench(args) => bench::bench(ctx, args),
        Command::Word(args) => word::word(ctx, args),
        Command::Srvr => word::word(ctx, &word::Word { word: "srvr".to_owned() }),
        Command::Completions(args) => manual::completions(ctx, args),
        Command::Context(command) => context::run(ctx, command),
        Command::Man => manual::man(ctx),
        // `main` starts the shell directly, so this command was entered inside the shell.
        Command::Shell => Err(Failure::usage("shell: already in the shell")),
        // The remaining commands exist for compatibility with zkCli.
        Command::Sync(args) => {
            let path = ctx.path(&args.path)?;
            ctx.conn()?.sync(&path)
        }
        Command::Whoami => acl::who_am_i(ctx),
        Command::Version => ctx.printer.list(vec![json!(env!("CARGO_PKG_VERSION"))]),
        Command::Delete(args) => rm::delete(ctx, args),
        Command::Deleteall(args) => delete_all(ctx, &args.path),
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
        Command::AddWatch(args) => watch::add_watch(ctx, args),
        Command::Removewatches(args) => watch::remove_watches(ctx, args),
        Command::Close => ctx.close(),
        Command::Quit => Ok(()),
        Command::Connect(_)
        | Command::Cd(_)
        | Command::Pwd
        | Command::Source(_)
        | Command::Redo(_)
        | Command::Printwatches(_) => {
            Err(Failure::usage("this command works only in the shell; run zkctl shell"))
        }
    }
}

/// Runs zkCli's `deleteall`, which never asks for confirmation.
fn delete_all(ctx: &mut Context<'_>, path: &str) -> Result<()> {
    let args = rm::Rm {
        paths: vec![path.to_owned()],
        recursive: true,
        version: -1,
        yes: true,
        limit: 0,
        dry_run: false,
    };
    rm::rm(ctx, &args)
}

/// Returns whether an interrupt may cancel the command's waits.
///
/// That is unsafe for commands that clean up after an interrupt, or that take action when a server
/// does not respond. They check the interrupt flag between steps instead.
fn may_cancel_waits(command: &Command) -> bool {
    match command {
        Command::Cluster(command) => matches!(command, cluster::ClusterCommand::Status),
        Command::Tls(command) => !matches!(command, tls::TlsCommand::Enable(_)),
        Command::Bench(_) | Command::Demo(_) | Command::Migrate(_) | Command::SafeToStop(_) => {
            false
        }
        _ => true,
    }
}

/// Returns how a command treats a second interrupt. `None` means that the command installs no
/// signal handlers, so the first interrupt terminates it.
pub fn listens(command: &Command) -> Option<Second> {
    match command {
        Command::Shell if std::io::stdin().is_terminal() => Some(Second::IsIgnored),
        Command::Edit(_) | Command::Ui(_) => Some(Second::IsIgnored),
        command => is_long_running(command).then_some(Second::Exits),
    }
}

/// Returns whether a command may run for a long time and must exit cleanly on an interrupt.
fn is_long_running(command: &Command) -> bool {
    matches!(
        command,
        Command::Rm(_)
            | Command::Get(get::Get { watch: true, .. })
            | Command::Find(_)
            | Command::Tree(_)
            | Command::Du(_)
            | Command::Ephemerals(_)
            | Command::Watch(_)
            | Command::Wait(_)
            | Command::Export(_)
            | Command::History(history::History { export: true, .. })
            | Command::Import(_)
            | Command::Undelete(_)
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
            | Command::User(_)
            | Command::Digest(_)
            | Command::Tls(tls::TlsCommand::Enable(_))
            | Command::Deleteall(_)
    )
}

/// Returns the command to run if none was specified. This is the shell, which requires a terminal.
pub fn default_command() -> Result<Command> {
    if std::io::stdin().is_terminal() {
        Ok(Command::Shell)
    } else {
        Err(Failure::usage("no command; see zkctl --help, or run zkctl shell"))
    }
}
