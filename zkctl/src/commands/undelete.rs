//! undelete: creates the znodes of a past subtree that are missing now, through an ordinary session.
//!
//! It never deletes. It is not atomic, but keeps no state: the same command finds what is left to do.

use serde_json::{Map, Value, json};
use zk_wire::Acl;
use zk_wire::path::is_inside;
use zkclient::multi::Write;

use super::history::local_time::moment_option;
use super::history::source::{Source, chroot, unknown_output, without_chroot};
use crate::base::failure::{Failure, Result, exit};
use crate::base::host;
use crate::base::reasons::parent;
use crate::output::acl_text::is_shown_as;
use crate::output::printer::{cell, printable, remark};
use crate::output::progress::Progress;
use crate::output::style::grouped;
use crate::session::conn::Conn;
use crate::session::context::Context;
use crate::tree::counters::{Counters, counter_of};
use crate::tree::interim_acl::{AWAITS_CHILDREN, AWAITS_DATA, is_interim};
use crate::tree::subtree::{Node, from_json};
use crate::tree::writer::{Counts, Existing, Writer};

/// Znodes that are compared at once.
const BATCH: usize = 200;
/// Paths that a warning names.
const NAMED_MAX: usize = 5;

/// Brings deleted znodes back.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "\
A MOMENT is a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z).
The history is read from the server's files, so run this command with sudo on a member.
Ephemeral znodes are not restored.")]
pub struct Undelete {
    /// The root of the subtree
    pub path: String,
    /// Restore the state just before this moment (default: the start of the most recent series of
    /// deletions by one session)
    #[arg(long, value_name = "MOMENT")]
    pub before: Option<String>,
    /// Also restore the earlier data and ACLs of znodes that still exist
    #[arg(long)]
    pub overwrite: bool,
    /// Print what would be restored, without changing anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    #[command(flatten)]
    pub source: Source,
}

/// What a past znode needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Create,
    Overwrite,
    /// An interrupted undelete has created it, and has not set its final ACL.
    FinalAcl,
    /// It exists with other data or another ACL, and stays so.
    Differs,
    /// It exists, and this session may not compare it.
    Unknown,
    /// It is an ephemeral now, or would be below one.
    Ephemeral,
    Nothing,
}

impl Need {
    fn is_write(self) -> bool {
        matches!(self, Need::Create | Need::Overwrite | Need::FinalAcl)
    }
}

/// A subtree as it was, after the znodes above it.
struct Past {
    /// What `zk-agent history` has found out about the moment.
    head: Value,
    znodes: Vec<(String, Node, Need)>,
    /// Znodes that were created again, and would repeat sequence numbers.
    low_counters: Vec<String>,
}

pub fn undelete(ctx: &mut Context<'_>, args: &Undelete) -> Result<()> {
    let root = ctx.path(&args.path)?;
    let mut past = Past::read(ctx, &root, args)?;
    let conn = ctx.conn()?;
    let mut conn = &*conn;
    // The znodes of an interrupted run may admit only the login that it used.
    if past.znodes.iter().any(|(_, node, _)| node.acl != Acl::open()) {
        conn = conn.logged_in()?.unwrap_or(conn);
    }
    conn.sync("/")?;
    past.compare(ctx, conn, &root, args.overwrite)?;
    let warnings = past.warnings();
    warnings.iter().for_each(|warning| remark(warning));
    let (all, summary, before) = (past.znodes.len(), past.summary(), cell(&past.head["before"]));
    let (counters, lack) = (past.counters(), past.lack(&root, args.overwrite));
    past.znodes.retain(|(.., need)| need.is_write());
    if past.znodes.is_empty() && past.low_counters.is_empty() {
        lack?;
        return Err(Failure::new(
            exit::NO_NODE,
            format!(
                "undelete {root}: nothing to restore, all persistent znodes from before {before} exist; for \
             another moment see zkctl history -R, and give --before"
            ),
        ));
    }
    if args.dry_run || args.yes {
        remark(&summary);
    } else if !host::confirmed(&format!("{summary}. Go on?"))? {
        let what = format!("{summary}: not confirmed; --yes restores them, -n lists them");
        return Err(Failure::new(exit::UNCONFIRMED, what));
    }
    if args.dry_run {
        return ctx
            .printer
            .list(past.znodes.iter().map(|(path, ..)| json!(path)).collect())
            .and(lack);
    }
    let skipped = (all - past.znodes.len()) as u64;
    let counts = past.write(ctx, conn, counters, args.overwrite).map_err(|failure| {
        failure.within(format_args!(
            "undelete {root} is not complete, and some ACLs may not be final; repeat it with --before {before}"
        ))
    })?;
    let fields = [("written", json!(counts.written)), ("skipped", json!(counts.skipped + skipped))];
    let fields =
        fields.into_iter().chain(ctx.printer.json().then(|| ("warnings", json!(warnings))));
    ctx.printer.record(Map::from_iter(fields.map(|(name, value)| (name.to_owned(), value))))?;
    if counts.skipped > 0 {
        let (count, remedy) =
            (counts.skipped, format!("--before {before} --overwrite sets the old data"));
        let what =
            format!("undelete {root}: created by another client meanwhile: {count}; {remedy}");
        return Err(Failure::new(exit::EXISTS, what));
    }
    lack
}

/// Lets a new session commit a txn that changes nothing, and returns its id. Only the current files of
/// this ensemble have that txn.
fn leave_txn(ctx: &Context<'_>) -> Result<i64> {
    let conn = Conn::open(&ctx.target)?;
    // A local session has no txn of its own. A check is logged even if it fails.
    conn.multi(&[Write::Check("/", -1)])?;
    let session = conn.id();
    conn.close().map(|()| session)
}

impl Past {
    fn read(ctx: &Context<'_>, root: &str, args: &Undelete) -> Result<Past> {
        let mut options = vec!["--for-undelete".to_owned()];
        options
            .extend(args.before.as_deref().map(|text| moment_option("before", text)).transpose()?);
        if args.source.data_dir.is_none() {
            options.push(format!("--session={:#x}", leave_txn(ctx)?));
        }
        let (out, result) = args.source.read(ctx, root, &options)?;
        result?;
        let mut lines = str::from_utf8(&out).map_err(|_| unknown_output())?.lines();
        let head = lines.next().and_then(|line| serde_json::from_str::<Value>(line).ok());
        let (head, chroot) = (head.ok_or_else(unknown_output)?, chroot(ctx));
        let mut znodes = Vec::new();
        for line in lines {
            let (path, node) = from_json(line)?;
            znodes.extend(
                without_chroot(&chroot, &path).map(|it| (it.to_owned(), node, Need::Nothing)),
            );
        }
        Ok(Past { head, znodes, low_counters: Vec::new() })
    }

    /// Finds out what the znodes need. Those above `root` are only created.
    fn compare(
        &mut self,
        ctx: &Context<'_>,
        conn: &Conn,
        root: &str,
        overwrites: bool,
    ) -> Result<()> {
        let ask =
            |(path, ..): &(String, _, _)| Ok((conn.start_get_acl(path)?, conn.start_get(path)?));
        let is_numbered = root.ends_with(|last: char| last.is_ascii_digit());
        // The descendants of a znode follow it directly.
        let mut ephemeral: Option<String> = None;
        for batch in self.znodes.chunks_mut(BATCH) {
            ctx.go_on()?;
            let asked = batch.iter().map(ask).collect::<Result<Vec<_>>>()?;
            for ((path, node, need), (acl, data)) in batch.iter_mut().zip(asked) {
                let acl = acl.wait();
                match &acl {
                    Ok((_, stat)) if stat.ephemeral_owner != 0 => ephemeral = Some(path.clone()),
                    Ok((_, stat)) if counter_of(stat) < node.counter && is_inside(root, path) => {
                        self.low_counters.push(path.clone());
                    }
                    _ => {}
                }
                *need = match (acl, data.wait()) {
                    _ if ephemeral.as_ref().is_some_and(|it| is_inside(it, path)) => {
                        Need::Ephemeral
                    }
                    (Err(failure), _) | (_, Err(failure)) if failure.is_no_node() => Need::Create,
                    (Err(failure), _) | (_, Err(failure)) if failure.exit != exit::NO_AUTH => {
                        return Err(failure);
                    }
                    (Ok((acl, stat)), _)
                        if stat.aversion == 0
                            && [AWAITS_CHILDREN, AWAITS_DATA]
                                .iter()
                                .any(|own| is_interim(&acl, &node.acl, *own)) =>
                    {
                        Need::FinalAcl
                    }
                    (Err(_), _) if is_numbered && path == parent(root) => Need::Unknown,
                    _ if !is_inside(root, path) => Need::Nothing,
                    (Ok((acl, _)), Ok((data, _)))
                        if is_shown_as(&node.acl, &acl) && data == node.data =>
                    {
                        Need::Nothing
                    }
                    (Err(_), _) | (_, Err(_)) => Need::Unknown,
                    _ if overwrites => Need::Overwrite,
                    _ => Need::Differs,
                };
            }
        }
        Ok(())
    }

    /// The failure to end with, if znodes that are wanted cannot be written.
    fn lack(&self, root: &str, overwrites: bool) -> Result<()> {
        let (code, what) = match (self.counted(Need::Unknown), self.counted(Need::Ephemeral)) {
            (Some(count), _) if overwrites => {
                let remedy = "log in with --auth or --user";
                (exit::NO_AUTH, format!("not readable, so not overwritten: {count}; {remedy}"))
            }
            (_, Some(count)) => {
                let remedy = "repeat this when it is gone";
                (exit::EXISTS, format!("an ephemeral is in the way of {count}; {remedy}"))
            }
            _ => return Ok(()),
        };
        Err(Failure::new(code, format!("undelete {root}: {what}")))
    }

    /// How many znodes have this need, in words; `None` for none.
    fn counted(&self, wanted: Need) -> Option<String> {
        match self.znodes.iter().filter(|(.., need)| *need == wanted).count() {
            0 => None,
            1 => Some("1 znode".to_owned()),
            count => Some(format!("{} znodes", grouped(count as u64))),
        }
    }

    /// The same with their first paths.
    fn named(&self, wanted: Need) -> Option<String> {
        let mut paths = self.znodes.iter().filter(|it| it.2 == wanted).map(|it| printable(&it.0));
        let first = Vec::from_iter(paths.by_ref().take(NAMED_MAX)).join(", ");
        Some(format!("{} ({first}{})", self.counted(wanted)?, paths.next().map_or("", |_| ", ...")))
    }

    /// Names what the result will lack.
    fn warnings(&self) -> Vec<String> {
        let deletions = &self.head["deletions"];
        let [time, zxid] = ["earlier_time", "earlier_zxid"].map(|name| deletions[name].as_str());
        let older = "the deletions may have begun before this server's history; another member may have more";
        let all = [
            (deletions["may_be_older"] == true).then(|| older.to_owned()),
            time.zip(zxid).map(|(time, zxid)| {
                format!("there were earlier deletions, from {time}; to undo those too, run this a second time, with --before {zxid}")
            }),
            deletions["writes_between"].as_u64().filter(|count| *count > 0).map(|count| {
                format!("writes between the deletions are not restored: {count}; see zkctl history -R")
            }),
            self.named(Need::Differs).map(|count| {
                format!("existing with other data or another ACL: {count}; --overwrite sets the old ones")
            }),
            self.named(Need::Unknown).map(|count| {
                format!("not readable, so their data may differ and their sequence counters be too low: {count}; repeat this with --auth or --user")
            }),
        ];
        all.into_iter().flatten().collect()
    }

    fn summary(&self) -> String {
        let verbs =
            [(Need::Create, "create"), (Need::Overwrite, "overwrite"), (Need::FinalAcl, "finish")];
        let parts = verbs
            .iter()
            .filter_map(|(need, verb)| Some(format!("{} to {verb}", self.counted(*need)?)));
        let [first, last, by] =
            ["first", "last", "by"].map(|name| cell(&self.head["deletions"][name]));
        let moment = match self.head["deletions"] {
            Value::Null => format!("as before {}", cell(&self.head["before"])),
            _ if first == last => format!("deleted at {first} by {by}"),
            _ => format!("deleted from {first} to {last} by {by}"),
        };
        let counters = (!self.low_counters.is_empty()).then(|| "sequence counters to raise".into());
        let skipped = self.znodes.iter().filter(|(.., need)| !need.is_write()).count() as u64;
        let skipped = (skipped > 0).then(|| format!("{} to skip", grouped(skipped)));
        let parts = parts.chain(skipped);
        printable(&parts.chain(counters).chain([moment]).collect::<Vec<_>>().join(", "))
    }

    fn counters(&self) -> Counters {
        let mut counters = Counters::default();
        self.znodes.iter().filter(|it| it.2 == Need::Create).for_each(|it| counters.expect(&it.0));
        self.low_counters.iter().for_each(|path| counters.require(path));
        // An application may have created a parent again, with a counter below its old children.
        self.znodes.iter().for_each(|(path, node, _)| counters.keep(path, node.counter));
        counters
    }

    fn write(
        self,
        ctx: &Context<'_>,
        conn: &Conn,
        counters: Counters,
        overwrites: bool,
    ) -> Result<Counts> {
        let existing = if overwrites { Existing::Overwrite } else { Existing::Skip };
        let mut writer = Writer::new(conn, existing, true, true, counters);
        let progress = Progress::start(ctx.shows_progress(), "restoring", self.znodes.len() as u64);
        // After a failure, parents keep their first ACL, so that this user can go on below them.
        for (path, node, need) in self.znodes {
            ctx.go_on()?;
            progress.add(1);
            match need {
                Need::FinalAcl => writer.put_unfinished(path, node)?,
                _ => writer.put(path, node)?,
            }
        }
        writer.flush()?;
        writer.finish(Ok(()))
    }
}
