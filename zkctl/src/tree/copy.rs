//! Copies and compares subtrees, possibly across ensembles, for `cp`, `mv`, `import` and `diff`.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use zk_wire::path::is_inside;
use zkclient::calls::Mode;

use crate::base::failure::{Failure, Result};
use crate::output::acl_text;
use crate::output::encoding::short;
use crate::output::progress::Progress;
use crate::session::client_session::{Conn, Target};
use crate::session::context::Context;
use crate::tree::counters::Counters;
use crate::tree::subtree::{Node, at, check_acl, list, read, relative};
use crate::tree::writer::{Counts, Existing, Writer};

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
pub struct Copy {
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
    pub fn writer(self, conn: &Conn, counters: Counters) -> Writer<'_> {
        let existing = if self.overwrite {
            Existing::Overwrite
        } else if self.skip {
            Existing::Skip
        } else {
            Existing::Refuse
        };
        Writer::new(conn, existing, !self.no_acl, self.exact, counters)
    }
}

/// Prints how many znodes a copy has written and skipped.
pub fn print_counts(ctx: &mut Context<'_>, counts: Counts) -> Result<()> {
    let fields = [("written", counts.written), ("skipped", counts.skipped)];
    ctx.printer
        .record(fields.into_iter().map(|(name, count)| (name.to_owned(), json!(count))).collect())
}

/// Opens a session to `servers`, or returns the command's own session if `servers` is `None`.
pub fn other(ctx: &mut Context<'_>, servers: Option<&String>) -> Result<std::rc::Rc<Conn>> {
    match servers {
        None => ctx.conn(),
        Some(servers) => {
            let target = Target { servers: servers.clone(), ..ctx.target.clone() };
            Ok(std::rc::Rc::new(Conn::open_named(&target, "--to-servers")?))
        }
    }
}

/// Closes the destination session if it is separate from the command's own session.
pub fn close_other(servers: Option<&String>, conn: std::rc::Rc<Conn>) -> Result<()> {
    match (servers, std::rc::Rc::try_unwrap(conn)) {
        (Some(_), Ok(conn)) => conn.close(),
        _ => Ok(()),
    }
}

/// Scans the source to count the children that each copied znode will have. Also returns the path
/// of the first ephemeral znode, because ephemeral znodes are not copied.
pub fn survey(ctx: &Context<'_>, from: &Conn, args: &Copy) -> Result<(Counters, Option<String>)> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;

    let mut counters = Counters::default();
    let mut ephemeral = None;
    from.stat(&source)?;
    list(from, &source, |path, mode| {
        if mode == Mode::Ephemeral {
            ephemeral.get_or_insert_with(|| path.to_owned());
        } else {
            counters.expect(&at(&target, relative(&source, path)));
        }
        ctx.go_on()
    })?;
    Ok((counters, ephemeral))
}

/// Copies the subtree, creating the destination's parents if necessary.
pub fn transfer(
    ctx: &Context<'_>,
    from: &Conn,
    to: &Conn,
    args: &Copy,
    counters: Counters,
) -> Result<Counts> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;
    if args.to_servers.is_none() && is_inside(&source, &target) {
        let message =
            format!("{target} is inside {source}: a subtree cannot be copied into itself");
        return Err(Failure::usage(message));
    }

    crate::tree::znode::create_parents(to, &target)?;
    let progress = Progress::start(ctx.shows_progress(), "copying", 0);
    let mut writer = args.how.writer(to, counters);
    let copied = read(from, &source, !args.how.no_acl, false, |node| {
        ctx.go_on()?;
        check_acl(&at(&source, &node.relative), &node.acl)?;
        progress.add(1);
        writer.put(at(&target, &node.relative), node)
    });
    writer.finish(copied)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Added,
    Removed,
    Data,
    Acl,
    Mode,
}

#[derive(Clone, Debug)]
pub struct Difference {
    pub kind: Kind,
    pub relative: String,
    pub left: Value,
    pub right: Value,
}

/// Reads a whole subtree into memory, keyed by relative path.
pub fn side(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    with_acl: bool,
    with_ephemerals: bool,
) -> Result<BTreeMap<String, Node>> {
    let mut nodes = BTreeMap::new();
    read(conn, root, with_acl, with_ephemerals, |node| {
        ctx.go_on()?;
        nodes.insert(node.relative.clone(), node);
        Ok(())
    })?;
    Ok(nodes)
}

/// Compares the subtree in `old` with the live subtree at `root`, and returns the differences
/// sorted by path.
pub fn differences(
    ctx: &Context<'_>,
    mut old: BTreeMap<String, Node>,
    (conn, root): (&Conn, &str),
    with_acl: bool,
    with_ephemerals: bool,
) -> Result<Vec<Difference>> {
    let mut differences = Vec::new();
    let preview = |node: &Node| match &node.data {
        Some(data) => json!(short(data, 80)),
        None => Value::Null,
    };
    let mut push = |kind, relative: &str, left, right| {
        differences.push(Difference { kind, relative: relative.to_owned(), left, right });
    };

    read(conn, root, with_acl, with_ephemerals, |node| {
        ctx.go_on()?;
        let relative = node.relative.as_str();
        let Some(before) = old.remove(relative) else {
            push(Kind::Added, relative, Value::Null, preview(&node));
            return Ok(());
        };
        if before.data != node.data {
            push(Kind::Data, relative, preview(&before), preview(&node));
        }
        if before.mode != node.mode {
            let name = |node: &Node| json!(format!("{:?}", node.mode));
            push(Kind::Mode, relative, name(&before), name(&node));
        }
        if with_acl && before.acl != node.acl {
            push(Kind::Acl, relative, acl_text::to_json(&before.acl), acl_text::to_json(&node.acl));
        }
        Ok(())
    })?;

    for node in old.values() {
        push(Kind::Removed, &node.relative, preview(node), Value::Null);
    }
    differences.sort_by(|a, b| a.relative.cmp(&b.relative));
    Ok(differences)
}
