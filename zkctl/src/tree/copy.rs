//! Copies and compares subtrees, possibly across ensembles, for `cp`, `mv`, `import` and `diff`.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use zk_wire::path::is_inside;
use zkclient::calls::Mode;

use crate::base::failure::{CommandFailure, Result};
use crate::output::acl_text;
use crate::output::encoding::data_preview;
use crate::output::progress::ProgressIndicator;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::context::CommandContext;
use crate::tree::sequence_counters::SequenceCounters;
use crate::tree::subtree::{ZnodeRecord, absolute_path, check_acl, list, read, relative};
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
    #[command(flatten)]
    pub how: CopyOptions,
}

impl CopyOptions {
    /// Creates a writer that applies these options and writes to `conn`.
    pub fn writer(self, conn: &ClientSession, counters: SequenceCounters) -> SubtreeWriter<'_> {
        let existing = if self.overwrite {
            OnExistingZnode::Overwrite
        } else if self.skip {
            OnExistingZnode::Skip
        } else {
            OnExistingZnode::Refuse
        };
        SubtreeWriter::new(conn, existing, !self.no_acl, self.exact, counters)
    }
}

/// Prints how many znodes a copy has written and skipped.
pub fn print_summary(ctx: &mut CommandContext<'_>, summary: WriteSummary) -> Result<()> {
    let fields = [("written", summary.written), ("skipped", summary.skipped)];
    ctx.printer
        .record(fields.into_iter().map(|(name, count)| (name.to_owned(), json!(count))).collect())
}

/// Opens a session to `servers`, or returns the command's own session if `servers` is `None`.
pub fn open_destination(
    ctx: &mut CommandContext<'_>,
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
    ctx: &CommandContext<'_>,
    from: &ClientSession,
    args: &CopyArgs,
) -> Result<(SequenceCounters, Option<String>)> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;

    let mut counters = SequenceCounters::default();
    let mut ephemeral = None;
    from.stat(&source)?;
    list(from, &source, |path, mode| {
        if mode == Mode::Ephemeral {
            ephemeral.get_or_insert_with(|| path.to_owned());
        } else {
            counters.register(&absolute_path(&target, relative(&source, path)));
        }
        ctx.check_interrupt()
    })?;
    Ok((counters, ephemeral))
}

/// Copies the subtree, creating the destination's parents if necessary.
pub fn copy_subtree(
    ctx: &CommandContext<'_>,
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
        return Err(CommandFailure::usage(message));
    }

    crate::tree::znode::create_parents(to, &target)?;
    let progress = ProgressIndicator::start(ctx.shows_progress(), "copying", 0);
    let mut writer = args.how.writer(to, counters);
    let copied = read(from, &source, !args.how.no_acl, false, |node| {
        ctx.check_interrupt()?;
        check_acl(&absolute_path(&source, &node.relative), &node.acl)?;
        progress.add(1);
        writer.put(absolute_path(&target, &node.relative), node)
    });
    writer.finish(copied)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DifferenceKind {
    Added,
    Removed,
    Data,
    Acl,
    Mode,
}

#[derive(Clone, Debug)]
pub struct ZnodeDifference {
    pub kind: DifferenceKind,
    pub relative: String,
    pub left: Value,
    pub right: Value,
}

/// Reads a whole subtree into memory, keyed by relative path.
pub fn load_subtree(
    ctx: &CommandContext<'_>,
    conn: &ClientSession,
    root: &str,
    with_acl: bool,
    with_ephemerals: bool,
) -> Result<BTreeMap<String, ZnodeRecord>> {
    let mut nodes = BTreeMap::new();
    read(conn, root, with_acl, with_ephemerals, |node| {
        ctx.check_interrupt()?;
        nodes.insert(node.relative.clone(), node);
        Ok(())
    })?;
    Ok(nodes)
}

/// Compares the subtree in `old` with the live subtree at `root`, and returns the differences
/// sorted by path.
pub fn differences(
    ctx: &CommandContext<'_>,
    mut old: BTreeMap<String, ZnodeRecord>,
    (conn, root): (&ClientSession, &str),
    with_acl: bool,
    with_ephemerals: bool,
) -> Result<Vec<ZnodeDifference>> {
    let mut differences = Vec::new();
    let preview = |node: &ZnodeRecord| match &node.data {
        Some(data) => json!(data_preview(data, 80)),
        None => Value::Null,
    };
    let mut push = |kind, relative: &str, left, right| {
        differences.push(ZnodeDifference { kind, relative: relative.to_owned(), left, right });
    };

    read(conn, root, with_acl, with_ephemerals, |node| {
        ctx.check_interrupt()?;
        let relative = node.relative.as_str();
        let Some(before) = old.remove(relative) else {
            push(DifferenceKind::Added, relative, Value::Null, preview(&node));
            return Ok(());
        };
        if before.data != node.data {
            push(DifferenceKind::Data, relative, preview(&before), preview(&node));
        }
        if before.mode != node.mode {
            let name = |node: &ZnodeRecord| json!(format!("{:?}", node.mode));
            push(DifferenceKind::Mode, relative, name(&before), name(&node));
        }
        if with_acl && before.acl != node.acl {
            push(
                DifferenceKind::Acl,
                relative,
                acl_text::to_json(&before.acl),
                acl_text::to_json(&node.acl),
            );
        }
        Ok(())
    })?;

    for node in old.values() {
        push(DifferenceKind::Removed, &node.relative, preview(node), Value::Null);
    }
    differences.sort_by(|a, b| a.relative.cmp(&b.relative));
    Ok(differences)
}
