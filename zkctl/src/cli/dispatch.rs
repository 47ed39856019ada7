//! Dispatches a command to its module.

use std::io::IsTerminal;

use serde_json::json;

use crate::base::failure::{Result, misuse};
use crate::base::interrupt::{self, OnSecondInterrupt};
use crate::cli::args::CliCommand;
use crate::cli::manual;
use crate::commands::health::{self, checks};
use crate::commands::{
    acl, backup, bench, cluster, config, context, cp, create, debug, demo, diff, digest, du, edit,
    elect, ensemble, ephemerals, export, find, get, history, import, lock, log_level, ls, members,
    migrate, multi, mv, quota, reconfig, restore, rm, safe_to_stop, sessions, set, stat, tls, top,
    tree, ui, undelete, user, wait, watch, word,
};
use crate::output::printer::OutputPrinter;
use crate::session::context::CommandContext;

/// Runs a command. Commands that exist only in the shell are a usage error here.
pub fn run(ctx: &mut CommandContext, command: &CliCommand) -> Result<()> {
    interrupt::set_waits_cancelable(may_cancel_waits(command));
    dispatch(ctx, command).inspect_err(|_| on_failure(command, &mut ctx.printer))
}

/// Marks the output of a failed command as incomplete, if `import` may be reading it.
pub fn on_failure(command: &CliCommand, printer: &mut OutputPrinter) {
    match command {
        CliCommand::Export(args) if args.file_name().is_none() => export::mark_incomplete(printer),
        CliCommand::History(args) if args.export => export::mark_incomplete(printer),
        _ => {}
    }
}

fn dispatch(ctx: &mut CommandContext, command: &CliCommand) -> Result<()> {
    match command {
        CliCommand::Ls(args) => ls::ls(ctx, args),
        CliCommand::Tree(args) => tree::tree(ctx, args),
        CliCommand::Find(args) => find::find(ctx, args),
        CliCommand::Get(args) => get::get(ctx, args),
        CliCommand::Set(args) => set::set(ctx, args),
        CliCommand::Create(args) => create::create(ctx, args),
        CliCommand::Mkdir(args) => create::mkdir(ctx, args),
        CliCommand::Edit(args) => edit::edit(ctx, args),
        CliCommand::Rm(args) => rm::rm(ctx, args),
        CliCommand::Stat(args) => stat::stat(ctx, args),
        CliCommand::Acl(args) => acl::run(ctx, args),
        CliCommand::Quota(args) => quota::run(ctx, args),
        CliCommand::Watch(args) => watch::watch(ctx, args),
        CliCommand::Wait(args) if args.quorum || args.synced => checks::wait(ctx, args.synced),
        CliCommand::Wait(args) => wait::wait(ctx, args),
        CliCommand::Multi(args) => multi::multi(ctx, args),
        CliCommand::Export(args) => export::export(ctx, args),
        CliCommand::Import(args) => import::import(ctx, args),
        CliCommand::History(args) => history::history(ctx, args),
        CliCommand::Undelete(args) => undelete::undelete(ctx, args),
        CliCommand::Cp(args) => cp::cp(ctx, args),
        CliCommand::Mv(args) => mv::mv(ctx, args),
        CliCommand::Diff(args) => diff::diff(ctx, args),
        CliCommand::Du(args) => du::du(ctx, args),
        CliCommand::Sessions(args) => sessions::sessions(ctx, args),
        CliCommand::Ephemerals(args) => ephemerals::ephemerals(ctx, args),
        CliCommand::Lock(args) => lock::lock(ctx, args),
        CliCommand::Elect(args) => elect::elect(ctx, args),
        CliCommand::Health(args) if ctx.admin.is_some() => checks::health(ctx, args),
        CliCommand::Health(args) if checks::targets_secured_member(ctx) => {
            checks::health_of_secured_member(ctx, args)
        }
        CliCommand::Health(args) if checks::needs_sudo(ctx) => {
            checks::health_without_sudo(ctx, args)
        }
        CliCommand::Health(args) => health::health(ctx, args),
        CliCommand::Cluster(command) => cluster::run(ctx, command),
        CliCommand::Ensemble(command) => ensemble::run(ctx, command),
        CliCommand::Demo(command) => demo::run(ctx, command),
        CliCommand::Migrate(command) => migrate::run(ctx, command),
        CliCommand::Tls(tls::TlsCommand::Enable(args)) => ensemble::enable_tls::run(ctx, args),
        CliCommand::Tls(command) => tls::run(ctx, command),
        CliCommand::SafeToStop(args) => safe_to_stop::safe_to_stop(ctx, args),
        CliCommand::User(command) => user::run(ctx, command),
        CliCommand::Digest(args) => digest::digest(ctx, args),
        CliCommand::Members => members::members(ctx),
        CliCommand::Reconfig(args) => reconfig::reconfig(ctx, args),
        CliCommand::Config(args) => config::config(ctx, args),
        CliCommand::Top(args) => top::top(ctx, args),
        CliCommand::Ui(args) => ui::ui(ctx, args),
        CliCommand::LogLevel(args) => log_level::log_level(ctx, args),
        CliCommand::Debug(command) => debug::debug(ctx, command),
        CliCommand::Backup(args) => backup::backup(ctx, args),
        CliCommand::Restore(args) => restore::restore(ctx, args),
        CliCommand::Bench(args) => bench::bench(ctx, args),
        CliCommand::Word(args) => word::word(ctx, args),
        CliCommand::Srvr => word::word(ctx, &word::FourLetterArgs { word: "srvr".to_owned() }),
        CliCommand::Completions(args) => manual::completions(ctx, args),
        CliCommand::Context(command) => context::run(ctx, command),
        CliCommand::Man => manual::man(ctx),
        // `main` starts the shell directly, so this command was entered inside the shell.
        CliCommand::Shell => misuse("shell: already in the shell"),
        // The remaining commands exist for compatibility with zkCli.
        CliCommand::Sync(args) => {
            let path = ctx.path(&args.path)?;
            ctx.conn()?.sync(&path)
        }
        CliCommand::Whoami => acl::who_am_i(ctx),
        CliCommand::Version => ctx.printer.list(vec![json!(env!("CARGO_PKG_VERSION"))]),
        CliCommand::Delete(args) => rm::delete(ctx, args),
        CliCommand::Deleteall(args) => delete_all(ctx, &args.path),
        CliCommand::GetAcl(args) => acl::get(ctx, args),
        CliCommand::SetAcl(args) => acl::set(ctx, args),
        CliCommand::Setquota(args) => quota::set(ctx, args),
        CliCommand::Listquota(args) => quota::list(ctx, args),
        CliCommand::Delquota(args) => quota::del(ctx, args),
        CliCommand::GetEphemerals(args) => {
            let path = ctx.path(&args.path)?;
            let list = ctx.conn()?.ephemerals(&path)?;
            ctx.printer.list(list.into_iter().map(|path| json!(path)).collect())
        }
        CliCommand::GetAllChildrenNumber(args) => {
            let path = ctx.path(&args.path)?;
            let count = ctx.conn()?.all_children_number(&path)?;
            ctx.printer.list(vec![json!(count)])
        }
        CliCommand::Addauth(args) => acl::add_auth(ctx, args),
        CliCommand::AddWatch(args) => watch::add_watch(ctx, args),
        CliCommand::Removewatches(args) => watch::remove_watches(ctx, args),
        CliCommand::Close => ctx.close(),
        CliCommand::Quit => Ok(()),
        CliCommand::Connect(_)
        | CliCommand::Cd(_)
        | CliCommand::Pwd
        | CliCommand::Source(_)
        | CliCommand::Redo(_)
        | CliCommand::Printwatches(_) => {
            misuse("this command works only in the shell; run zkctl shell")
        }
    }
}

/// Runs zkCli's `deleteall`, which never asks for confirmation.
fn delete_all(ctx: &mut CommandContext, path: &str) -> Result<()> {
    let args = rm::RmArgs {
        paths: vec![path.to_owned()],
        recursive: true,
        version: None,
        force: false,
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
fn may_cancel_waits(command: &CliCommand) -> bool {
    match command {
        CliCommand::Cluster(command) => matches!(command, cluster::ClusterCommand::Status),
        CliCommand::Tls(command) => !matches!(command, tls::TlsCommand::Enable(_)),
        CliCommand::Bench(_)
        | CliCommand::Demo(_)
        | CliCommand::Migrate(_)
        | CliCommand::SafeToStop(_) => false,
        _ => true,
    }
}

/// Returns how a command treats a second interrupt. `None` means that the command installs no
/// signal handlers, so the first interrupt terminates it.
pub fn interrupt_policy(command: &CliCommand) -> Option<OnSecondInterrupt> {
    match command {
        CliCommand::Shell if std::io::stdin().is_terminal() => Some(OnSecondInterrupt::Ignore),
        CliCommand::Edit(_) | CliCommand::Ui(_) => Some(OnSecondInterrupt::Ignore),
        command => is_long_running(command).then_some(OnSecondInterrupt::Exit),
    }
}

/// Returns whether a command may run for a long time and must exit cleanly on an interrupt.
fn is_long_running(command: &CliCommand) -> bool {
    matches!(
        command,
        CliCommand::Rm(_)
            | CliCommand::Get(get::GetArgs { watch: true, .. })
            | CliCommand::Find(_)
            | CliCommand::Tree(_)
            | CliCommand::Du(_)
            | CliCommand::Ephemerals(_)
            | CliCommand::Watch(_)
            | CliCommand::Wait(_)
            | CliCommand::Export(_)
            | CliCommand::History(history::HistoryArgs { export: true, .. })
            | CliCommand::Import(_)
            | CliCommand::Undelete(_)
            | CliCommand::Cp(_)
            | CliCommand::Mv(_)
            | CliCommand::Diff(_)
            | CliCommand::Lock(_)
            | CliCommand::Elect(_)
            | CliCommand::Top(_)
            | CliCommand::SafeToStop(_)
            | CliCommand::Demo(_)
            | CliCommand::Bench(_)
            | CliCommand::Backup(_)
            | CliCommand::Shell
            | CliCommand::Ensemble(_)
            | CliCommand::User(_)
            | CliCommand::Digest(_)
            | CliCommand::Tls(tls::TlsCommand::Enable(_))
            | CliCommand::Deleteall(_)
    )
}

/// Returns the command to run if none was specified. This is the shell, which requires a terminal.
pub fn default_command() -> Result<CliCommand> {
    if std::io::stdin().is_terminal() {
        Ok(CliCommand::Shell)
    } else {
        misuse("no command was given; see zkctl --help, or run zkctl shell")
    }
}
