//! Copies subtrees, possibly across ensembles, for `cp`, `mv` and `import`.

use serde_json::json;
use zk_wire::path::is_inside;

use crate::base::failure::{Result, misuse};
use crate::output::printer::object;
use crate::output::progress::start_progress;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::context::CommandContext;
use crate::tree::exposure;
use crate::tree::keeper_source::KeeperSourceArgs;
use crate::tree::sequence_counters::SequenceCounters;
use crate::tree::subtree::{absolute_path, check_acl, list, read, relative};
use crate::tree::writer::{OnExistingZnode, SubtreeWriter, WriteSummary};

/// Options that control how a copy treats existing znodes, ACLs and versions.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct CopyOptions {
    /// Overwrite existing znodes
    #[arg(long, conflicts_with = "skip")]
    pub overwrite: bool,
    /// Leave existing znodes unchanged
    #[arg(long)]
    pub skip: bool,
    /// Do not copy ACLs, which leaves the new znodes open to everyone
    #[arg(long)]
    pub no_acl: bool,
    /// Preserve the data versions of the source, instead of starting new znodes at version 0
    #[arg(long)]
    pub exact: bool,
    /// List the znodes that would be created or changed, without changing anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// The arguments of `cp` and `mv`.
#[derive(Clone, Debug, clap::Args)]
pub struct CopyArgs {
    /// The root of the source subtree
    pub from: String,
    /// The destination path
    pub to: String,
    /// Write the copy to these servers
    #[arg(long, value_name = "SERVERS")]
    pub to_servers: Option<String>,
    /// Accepted out of habit, because the whole subtree is always copied
    #[arg(short = 'R', short_alias = 'r', long, hide = true)]
    pub recursive: bool,
    #[command(flatten)]
    pub how: CopyOptions,
    #[command(flatten)]
    pub keeper: KeeperSourceArgs,
}

impl CopyOptions {
    pub fn on_existing(self) -> OnExistingZnode {
        if self.overwrite {
            OnExistingZnode::Overwrite
        } else if self.skip {
            OnExistingZnode::Skip
        } else {
            OnExistingZnode::Refuse
        }
    }

    /// Creates a writer that applies these options and writes to `conn`.
    pub fn writer(self, conn: &ClientSession, counters: SequenceCounters) -> SubtreeWriter<'_> {
        SubtreeWriter::new(conn, self.on_existing(), !self.no_acl, self.exact, counters)
            .dry_run(self.dry_run)
    }
}

/// Prints how many znodes a copy has written and skipped, or what a dry run would do.
pub fn print_summary(ctx: &mut CommandContext, summary: WriteSummary) -> Result<()> {
    if let Some(plan) = summary.plan {
        let rows = plan.into_iter().map(|(action, path)| vec![json!(action), json!(path)]);
        return ctx.printer.rows(&["action", "path"], rows.collect());
    }
    let fields = [("written", json!(summary.written)), ("skipped", json!(summary.skipped))];
    ctx.printer.record(object(fields))
}

/// Opens a session to `servers`, or returns the command's own session if `servers` is `None`.
pub fn open_destination(
    ctx: &mut CommandContext,
    servers: Option<&String>,
) -> Result<std::rc::Rc<ClientSession>> {
    match servers {
        None => ctx.conn(),
        Some(servers) => {
            let target = ConnectOptions { servers: servers.clone(), ..ctx.target.clone() };
            Ok(std::rc::Rc::new(ClientSession::open_named(&target, "--to-servers")?))
        }
    }
}

/// Closes the destination session if it is separate from the command's own session.
pub fn close_destination(servers: Option<&String>, conn: std::rc::Rc<ClientSession>) -> Result<()> {
    match (servers, std::rc::Rc::try_unwrap(conn)) {
        (Some(_), Ok(conn)) => conn.close(),
        _ => Ok(()),
    }
}

/// Scans the source to count the children that each copied znode will have. Also returns the path
/// of the first ephemeral znode, because ephemeral znodes are not copied.
pub fn scan_source(
    ctx: &CommandContext,
    from: &ClientSession,
    args: &CopyArgs,
) -> Result<(SequenceCounters, Option<String>)> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;

    let mut counters = SequenceCounters::default();
    let mut ephemeral = None;
    from.stat(&source)?;
    for znode in list(from, &source) {
        ctx.check_interrupt()?;
        let znode = znode?;
        if znode.stat.ephemeral_owner == 0 {
            counters.register(&absolute_path(&target, relative(&source, &znode.path)));
        } else {
            ephemeral.get_or_insert_with(|| znode.path.clone());
        }
    }
    Ok((counters, ephemeral))
}

/// Copies the subtree, creating the destination's parents if necessary.
pub fn copy_subtree(
    ctx: &CommandContext,
    from: &ClientSession,
    to: &ClientSession,
    args: &CopyArgs,
    counters: SequenceCounters,
) -> Result<WriteSummary> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;
    if args.to_servers.is_none() && is_inside(&source, &target) {
        let message =
            format!("{target} is inside {source}: a subtree cannot be copied into itself");
        return misuse(message);
    }

    args.keeper.check(from)?;
    if !args.how.no_acl {
        exposure::check_copy((from, &source), (to, &target), args.how.on_existing())?;
    }
    if !args.how.dry_run {
        crate::tree::znode::create_parents(to, &target)?;
    }
    let progress = start_progress(ctx.shows_progress(), "copying", 0);
    let mut writer = args.how.writer(to, counters);
    let copied = read(from, &source, !args.how.no_acl, false).try_for_each(|node| {
        ctx.check_interrupt()?;
        let node = node?;
        check_acl(&absolute_path(&source, &node.relative), &node.acl)?;
        progress.inc(1);
        writer.put(absolute_path(&target, &node.relative), node)
    });
    writer.finish(copied)
}
