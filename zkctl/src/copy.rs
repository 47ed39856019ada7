//! Commands on whole subtrees: export, cp, mv and diff.
//!
//! None of these is atomic: others may write meanwhile. mv deletes the source only after the whole
//! copy was read back equal, and only the versions that it has compared.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write as _};

use serde_json::{Value, json};
use zk_wire::Code;
use zkclient::calls::Mode;

use crate::acl_text;
use crate::conn::{Conn, Target};
use crate::context::{Context, join};
use crate::counters::Counters;
use crate::encoding::short;
use crate::failure::{Failure, Result, exit};
use crate::output::remark;
use crate::progress::Progress;
use crate::reasons::SERVERS_OWN;
use crate::subtree::{Node, at, check_acl, list, read, relative, to_json};
use crate::tree_writer::{Counts, Existing, Writer};
use crate::walk;

/// Writes a subtree as JSON lines, one a znode, parents first.
#[derive(Clone, Debug, clap::Args)]
pub struct Export {
    /// The root of the subtree
    pub path: String,
    /// Write to this file, which must not exist (default or -: standard output)
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: Option<String>,
    /// Leave out ACLs
    #[arg(long)]
    pub no_acl: bool,
    /// Include ephemerals
    #[arg(long)]
    pub ephemerals: bool,
}

/// How a copy treats existing znodes and ACLs.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct CopyOptions {
    /// Overwrite existing znodes
    #[arg(long, conflicts_with = "skip")]
    pub overwrite: bool,
    /// Leave existing znodes unchanged
    #[arg(long)]
    pub skip: bool,
    /// Do not copy ACLs: new znodes are open to everyone
    #[arg(long)]
    pub no_acl: bool,
    /// Give new znodes the data versions of the source, not 0
    #[arg(long)]
    pub exact: bool,
}

/// Copies a subtree.
#[derive(Clone, Debug, clap::Args)]
pub struct Copy {
    /// The root of the subtree
    pub from: String,
    /// The path of the copy
    pub to: String,
    /// Write the copy to these servers
    #[arg(long, value_name = "SERVERS")]
    pub to_servers: Option<String>,
    #[command(flatten)]
    pub how: CopyOptions,
}

/// Compares two subtrees.
#[derive(Clone, Debug, clap::Args)]
pub struct Diff {
    /// The first subtree
    pub left: String,
    /// The second subtree
    pub right: String,
    /// Read the second subtree from these servers
    #[arg(long, value_name = "SERVERS")]
    pub to_servers: Option<String>,
    /// Compare ACLs too
    #[arg(long)]
    pub acl: bool,
    /// Include ephemerals
    #[arg(long)]
    pub ephemerals: bool,
}

impl CopyOptions {
    /// A writer to `conn` with these options.
    pub fn writer(self, conn: &Conn, counters: Counters) -> Writer<'_> {
        let existing = match (self.overwrite, self.skip) {
            (true, _) => Existing::Overwrite,
            (_, true) => Existing::Skip,
            _ => Existing::Refuse,
        };
        Writer::new(conn, existing, !self.no_acl, self.exact, counters)
    }
}

/// export
pub fn export(ctx: &mut Context<'_>, args: &Export) -> Result<()> {
    let root = ctx.path(&args.path)?;
    let conn = ctx.conn()?;
    let Some(name) = args.file.as_deref().filter(|name| *name != "-") else {
        return export_lines(&conn, &root, args, |line| {
            ctx.go_on()?;
            ctx.printer.bytes(line.as_bytes())
        });
    };
    let failed = |error: std::io::Error| {
        Failure::new(exit::FAILED, format!("export to {name}: {error}; give another file"))
    };
    let mut file = BufWriter::new(File::create_new(name).map_err(failed)?);
    let progress = Progress::start(ctx.shows_progress(), "exporting", 0);
    let done = export_lines(&conn, &root, args, |line| {
        ctx.go_on()?;
        progress.add(1);
        file.write_all(line.as_bytes()).map_err(failed)
    });
    let done =
        done.and_then(|()| file.flush().and_then(|()| file.get_ref().sync_all()).map_err(failed));
    if done.is_err() {
        // A part of a tree must not be taken for a backup. The first error is the one to report.
        let _ = std::fs::remove_file(name);
    }
    done
}

/// Passes each line of an export to `write`, and prints what the export lacks.
fn export_lines(
    conn: &Conn,
    root: &str,
    args: &Export,
    mut write: impl FnMut(&str) -> Result<()>,
) -> Result<()> {
    let mut hidden = None;
    read(conn, root, !args.no_acl, args.ephemerals, |node| {
        if hidden.is_none() && acl_text::has_hidden(&node.acl) {
            hidden = check_acl(&at(root, &node.relative), &node.acl).err();
        }
        write(&format!("{}\n", to_json(root, &node, !args.no_acl)))
    })?;
    if let Some(hidden) = hidden {
        remark(&format!("export: import will refuse this: {hidden}"));
    }
    let quotas = format!("{SERVERS_OWN}/quota");
    let has_quotas = || conn.stat(&quotas).is_ok_and(|stat| stat.num_children > 0);
    if root == "/" && conn.chroot().is_empty() && has_quotas() {
        remark("export: quotas are left out; zkctl quota list shows them");
    }
    Ok(())
}

/// Prints how many znodes a copy has written and skipped.
pub fn print_counts(ctx: &mut Context<'_>, counts: Counts) -> Result<()> {
    let fields = [("written", counts.written), ("skipped", counts.skipped)];
    ctx.printer.record(fields.into_iter().map(|(name, n)| (name.to_owned(), json!(n))).collect())
}

/// The session on the other servers, or this one.
fn other(ctx: &mut Context<'_>, servers: Option<&String>) -> Result<std::rc::Rc<Conn>> {
    match servers {
        None => ctx.conn(),
        Some(servers) => {
            let target = Target { servers: servers.clone(), ..ctx.target.clone() };
            Ok(std::rc::Rc::new(Conn::open_named(&target, "--to-servers")?))
        }
    }
}

/// Closes the second session, if there is one.
fn close_other(servers: Option<&String>, conn: std::rc::Rc<Conn>) -> Result<()> {
    match (servers, std::rc::Rc::try_unwrap(conn)) {
        (Some(_), Ok(conn)) => conn.close(),
        _ => Ok(()),
    }
}

/// Counts the children that each copy will get. Also returns the first ephemeral, which is not copied.
fn survey(ctx: &Context<'_>, from: &Conn, args: &Copy) -> Result<(Counters, Option<String>)> {
    let (source, target) = (ctx.path(&args.from)?, ctx.path(&args.to)?);
    let (mut counters, mut ephemeral) = (Counters::default(), None);
    from.stat(&source)?;
    list(from, &source, |path, mode| {
        match mode {
            Mode::Ephemeral => drop(ephemeral.get_or_insert_with(|| path.to_owned())),
            _ => counters.expect(&at(&target, relative(&source, path))),
        }
        ctx.go_on()
    })?;
    Ok((counters, ephemeral))
}

fn is_inside(outer: &str, inner: &str) -> bool {
    outer == "/" || inner == outer || inner.starts_with(&format!("{outer}/"))
}

/// Whether a copy would write into its own source. The sessions may have other addresses and chroots.
fn overlaps((from, source): (&Conn, &str), (to, target): (&Conn, &str)) -> Result<bool> {
    let full = |conn: &Conn, path: &str| join("/", &format!("{}/{path}", conn.chroot()));
    let (outer, inner, chroot) = (full(from, source), full(to, target), full(to, "/"));
    // A copy above its source reaches the source by the same relative path.
    let reaches = is_inside(&outer, &inner)
        || is_inside(&inner, &outer)
            && from.exists(&at(source, relative(&inner, &outer)), false)?.is_some();
    if !reaches {
        return Ok(false);
    }
    // Both sessions see this znode. No other ensemble has made it with the same zxid at the same time.
    let shared = if chroot.len() > outer.len() { &chroot } else { &outer };
    let birth = |conn: &Conn| -> Result<_> {
        conn.sync("/")?;
        let stat = conn.exists(&at("/", relative(conn.chroot(), shared)), false)?;
        Ok(stat.map(|stat| (stat.czxid, stat.ctime_ms)))
    };
    Ok(birth(from)?.is_some_and(|own| birth(to).map_or(true, |other| other == Some(own))))
}

/// Copies the subtree.
fn transfer(
    ctx: &Context<'_>,
    from: &Conn,
    to: &Conn,
    args: &Copy,
    counters: Counters,
) -> Result<Counts> {
    let (source, target) = (ctx.path(&args.from)?, ctx.path(&args.to)?);
    if args.to_servers.is_none() && is_inside(&source, &target) {
        let what = format!("{target} is inside {source}: the copy would copy itself");
        return Err(Failure::usage(what));
    }
    crate::node::create_parents(to, &target)?;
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

/// cp
pub fn cp(ctx: &mut Context<'_>, args: &Copy) -> Result<()> {
    let from = ctx.conn()?;
    let to = other(ctx, args.to_servers.as_ref())?;
    let counts = transfer(ctx, &from, &to, args, survey(ctx, &from, args)?.0)?;
    close_other(args.to_servers.as_ref(), to)?;
    print_counts(ctx, counts)
}

/// mv
pub fn mv(ctx: &mut Context<'_>, args: &Copy) -> Result<()> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;
    if args.how.skip {
        return Err(Failure::usage("mv --skip would lose what it skips; use --overwrite or cp"));
    }
    if source == "/" {
        return Err(Failure::usage("mv /: the root cannot be moved; use cp"));
    }
    let from = ctx.conn()?;
    let (counters, ephemeral) = survey(ctx, &from, args)?;
    if let Some(path) = ephemeral {
        let what = format!("mv {source}: {path} is ephemeral and belongs to a session; use cp");
        return Err(Failure::new(exit::FAILED, what));
    }
    let to = other(ctx, args.to_servers.as_ref())?;
    if overlaps((&from, &source), (&to, &target))? {
        return Err(Failure::usage(format!(
            "mv {source}: the copy at {target} would overwrite it; move it to another path. Between \
             two ensembles with one history, use cp and rm -R"
        )));
    }
    let counts = transfer(ctx, &from, &to, args, counters)?;
    let kept = |why: String| Failure::new(exit::FAILED, format!("mv {source}: {why}"));
    if counts.has_low_counter {
        return Err(kept(
            "nothing was deleted, because sequential creates would fail in the copy".into(),
        ));
    }
    let nodes = side(ctx, &from, &source, false, false)?;
    let versions: BTreeMap<_, _> =
        nodes.values().map(|it| (at(&source, &it.relative), it.version)).collect();
    let mut lost = differences(ctx, nodes, (&to, &target), false, false)?;
    // Znodes that the target had before do no harm; those that have left the source would come back.
    lost.retain(|difference| {
        difference.kind != Kind::Added || counts.written > versions.len() as u64
    });
    if let Some(first) = lost.first() {
        return Err(kept(format!(
            "{} changed while it was copied; nothing was deleted. Stop its writers, remove the copy, \
             and mv again",
            at(&source, &first.relative)
        )));
    }
    let paths: Vec<String> = versions.keys().cloned().collect();
    let progress = Progress::start(ctx.shows_progress(), "deleting", paths.len() as u64);
    let deleted =
        walk::delete_versions(&from, &paths, &|path| versions[path], &progress, &|| ctx.go_on());
    drop(progress);
    deleted.map_err(|failure| match failure.code {
        Some(Code::BAD_VERSION | Code::NOT_EMPTY) => kept(
            "it changed while it was deleted, and what is left is newer than the copy; repeat the \
             command with --overwrite"
                .into(),
        ),
        _ => failure,
    })?;
    close_other(args.to_servers.as_ref(), to)?;
    print_counts(ctx, counts)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Added,
    Removed,
    Data,
    Acl,
    Mode,
}

#[derive(Clone, Debug)]
struct Difference {
    kind: Kind,
    relative: String,
    left: Value,
    right: Value,
}

/// Reads one subtree, with all its data, into memory.
fn side(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    acl: bool,
    ephemerals: bool,
) -> Result<BTreeMap<String, Node>> {
    let mut nodes = BTreeMap::new();
    read(conn, root, acl, ephemerals, |node| {
        ctx.go_on()?;
        nodes.insert(node.relative.clone(), node);
        Ok(())
    })?;
    Ok(nodes)
}

fn differences(
    ctx: &Context<'_>,
    mut old: BTreeMap<String, Node>,
    right: (&Conn, &str),
    acl: bool,
    ephemerals: bool,
) -> Result<Vec<Difference>> {
    let mut found = Vec::new();
    let shown = |node: &Node| match &node.data {
        Some(data) => json!(short(data, 80)),
        None => Value::Null,
    };
    let mut push = |kind, relative: &str, left, right| {
        found.push(Difference { kind, relative: relative.to_owned(), left, right });
    };
    read(right.0, right.1, acl, ephemerals, |node| {
        ctx.go_on()?;
        let relative = node.relative.as_str();
        let Some(before) = old.remove(relative) else {
            push(Kind::Added, relative, Value::Null, shown(&node));
            return Ok(());
        };
        if before.data != node.data {
            push(Kind::Data, relative, shown(&before), shown(&node));
        }
        if before.mode != node.mode {
            let name = |node: &Node| json!(format!("{:?}", node.mode));
            push(Kind::Mode, relative, name(&before), name(&node));
        }
        if acl && before.acl != node.acl {
            push(Kind::Acl, relative, acl_text::to_json(&before.acl), acl_text::to_json(&node.acl));
        }
        Ok(())
    })?;
    for node in old.values() {
        push(Kind::Removed, &node.relative, shown(node), Value::Null);
    }
    found.sort_by(|a, b| a.relative.cmp(&b.relative));
    Ok(found)
}

/// diff
pub fn diff(ctx: &mut Context<'_>, args: &Diff) -> Result<()> {
    let (left, right) = (ctx.path(&args.left)?, ctx.path(&args.right)?);
    let one = ctx.conn()?;
    let two = other(ctx, args.to_servers.as_ref())?;
    let old = side(ctx, &one, &left, args.acl, args.ephemerals)?;
    let found = differences(ctx, old, (&two, &right), args.acl, args.ephemerals)?;
    close_other(args.to_servers.as_ref(), two)?;
    if found.is_empty() {
        return ctx.printer.list(Vec::new()).map(|_| ());
    }
    let count = found.len();
    let rows = found.into_iter().map(|difference| {
        let sign = match difference.kind {
            Kind::Added => "added",
            Kind::Removed => "removed",
            Kind::Data => "data",
            Kind::Acl => "acl",
            Kind::Mode => "mode",
        };
        let path = if difference.relative.is_empty() { "." } else { &difference.relative };
        vec![json!(sign), json!(path), difference.left, difference.right]
    });
    ctx.printer.rows(&["what", "path", "left", "right"], rows.collect())?;
    Err(Failure::new(exit::NO, format!("diff {left} {right}: {count} differences")))
}
