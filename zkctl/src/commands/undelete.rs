//! The `undelete` command, which recreates deleted znodes from the history using an ordinary
//! session.
//!
//! It never deletes anything. It is not atomic, but it keeps no state either, so running the same
//! command again completes an interrupted run.

use serde_json::{Value, json};
use zk_wire::Acl;
use zk_wire::path::is_inside;
use zkclient::multi::Write;

use super::history::local_time::moment_option;
use super::history::source::{HistorySource, chroot, unexpected_output_error, without_chroot};
use crate::base::error_messages::parent;
use crate::base::failure::{Result, exit, fail_with};
use crate::base::host;
use crate::output::acl_text::is_shown_as;
use crate::output::printer::{cell, object, print_notice, printable};
use crate::output::progress::start_progress;
use crate::output::style::format_thousands;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::exposure::{PlannedZnode, Remedies, check_planned};
use crate::tree::interim_acl::{AWAITS_CHILDREN, AWAITS_DATA, is_interim};
use crate::tree::pipeline::pipelined;
use crate::tree::sequence_counters::{SequenceCounters, counter_of};
use crate::tree::subtree::{ZnodeRecord, from_json};
use crate::tree::writer::{OnExistingZnode, SubtreeWriter, WriteSummary};

/// The maximum number of paths to list in a warning.
const EXAMPLE_PATHS_MAX: usize = 5;
const REMEDIES: Remedies = Remedies {
    for_open_copy: "first give its parent a private ACL with zkctl acl set",
    for_opened_znode: "restore a path below it, or leave out --overwrite",
};

/// Restores deleted znodes.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "\
A MOMENT is a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z).
The history is read from a server's files. On a member, run this command with sudo. On any other
host, it reaches a member through SSH, like zkctl ensemble.
Ephemeral znodes are not restored. The exit code is 3 if there is nothing to restore, and 4 if
another client's znode is in the way. To use the files of a stopped server or a copy, pass
--data-dir.")]
pub struct UndeleteArgs {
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
    pub source: HistorySource,
}

/// The result of comparing a past znode with the current tree.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RestoreStatus {
    /// The znode no longer exists and will be created.
    Missing,
    /// The znode has different data or a different ACL, and will be overwritten.
    Overwrite,
    /// An interrupted run created the znode but did not set its final ACL.
    Unfinished,
    /// The znode has different data or a different ACL, and will be left unchanged.
    Differs,
    /// The znode exists, but this session is not allowed to read it.
    Unreadable,
    /// The path, or one of its ancestors, now belongs to an ephemeral znode.
    Ephemeral,
    /// The znode does not need to be restored.
    Intact,
}

impl RestoreStatus {
    fn needs_write(self) -> bool {
        matches!(self, Self::Missing | Self::Overwrite | Self::Unfinished)
    }
}

/// An earlier state of a subtree, including the ancestors of its root.
struct PastSubtree {
    /// The first line from `zk-agent history`, which describes the point in time and the deletions.
    header: Value,
    znodes: Vec<(String, ZnodeRecord, RestoreStatus)>,
    /// The recreated znodes whose sequence counters are so low that they would reuse numbers.
    low_counters: Vec<String>,
}

pub fn undelete(ctx: &mut CommandContext, args: &UndeleteArgs) -> Result<()> {
    let root = ctx.path(&args.path)?;
    let mut past = PastSubtree::read(ctx, &root, args)?;
    let conn = ctx.conn()?;
    let mut conn = &*conn;
    // Znodes left by an interrupted run may be accessible only to the identity that created them.
    if past.znodes.iter().any(|(_, node, _)| node.acl != Acl::open()) {
        conn = conn.logged_in()?.unwrap_or(conn);
    }
    conn.sync("/")?;

    past.compare(ctx, conn, &root, args.overwrite)?;
    check_planned(conn, past.planned(), &REMEDIES)?;
    let mut warnings = past.warnings();
    for warning in &warnings {
        print_notice(warning);
    }
    // `zk-agent history` has already printed its own warnings.
    warnings.extend(past.header["warnings"].as_array().into_iter().flatten().map(cell));
    let total = past.znodes.len();
    let summary = past.summary();
    let before = cell(&past.header["before"]);
    let counters = past.counters();
    let restorable = past.check_restorable(&root, args.overwrite);
    past.znodes.retain(|(.., status)| status.needs_write());

    if past.znodes.is_empty() && past.low_counters.is_empty() {
        restorable?;
        return fail_with(
            exit::NO_NODE,
            format!(
                "undelete {root}: nothing to restore, because all persistent znodes from before \
                 {before} still exist; find another point in time with zkctl history -R, and pass \
                 it to --before"
            ),
        );
    }

    if args.dry_run || args.yes {
        print_notice(&summary);
    } else if !host::ask_confirmation(&format!("{summary}. Continue?"))? {
        let message = format!(
            "{summary}: not confirmed; use --yes to restore the znodes, or -n to list them"
        );
        return fail_with(exit::UNCONFIRMED, message);
    }
    if args.dry_run {
        let paths = past.znodes.iter().map(|(path, ..)| json!(path));
        return ctx.printer.list(paths.collect()).and(restorable);
    }

    let skipped = (total - past.znodes.len()) as u64;
    let counts = past.write(ctx, conn, counters, args.overwrite).map_err(|failure| {
        failure.with_context(format_args!(
            "undelete {root} is not complete, and some ACLs may not be final; run it again with \
             --before {before}"
        ))
    })?;

    let mut fields =
        object([("written", json!(counts.written)), ("skipped", json!(counts.skipped + skipped))]);
    if ctx.printer.is_json() {
        fields.insert("warnings".to_owned(), json!(warnings));
    }
    ctx.printer.record(fields)?;
    if counts.skipped > 0 {
        let count = counts.skipped;
        let remedy = format!("use --before {before} --overwrite to restore the old data");
        let message = format!(
            "undelete {root}: another client created {count} of the znodes in the meantime; \
             {remedy}"
        );
        return fail_with(exit::EXISTS, message);
    }
    restorable
}

/// Commits a no-op transaction in a new session, and returns the session's ID.
///
/// Finding this transaction in a server's files proves that they are up to date and belong to this
/// ensemble.
fn commit_marker_txn(ctx: &CommandContext) -> Result<i64> {
    let conn = ClientSession::open(&ctx.target)?;
    // Opening a local session does not log a transaction, but a check does, even if it fails.
    conn.multi(&[Write::Check("/", -1)])?;
    let session = conn.id();
    conn.close()?;
    Ok(session)
}

impl PastSubtree {
    fn read(ctx: &CommandContext, root: &str, args: &UndeleteArgs) -> Result<PastSubtree> {
        let mut options = vec!["--for-undelete".to_owned()];
        if let Some(text) = &args.before {
            options.push(moment_option("before", text)?);
        }
        if args.source.data_dir.is_none() {
            options.push(format!("--session={:#x}", commit_marker_txn(ctx)?));
        }

        let (stdout, result) = args.source.read(ctx, root, &options)?;
        result?;
        let mut lines = str::from_utf8(&stdout).map_err(|_| unexpected_output_error())?.lines();
        let header = lines.next().and_then(|line| serde_json::from_str::<Value>(line).ok());
        let header = header.ok_or_else(unexpected_output_error)?;
        let chroot = chroot(ctx);

        let mut znodes = Vec::new();
        for line in lines {
            let (path, node) = from_json(line)?;
            if let Some(path) = without_chroot(&chroot, &path) {
                znodes.push((path.to_owned(), node, RestoreStatus::Intact));
            }
        }
        Ok(PastSubtree { header, znodes, low_counters: Vec::new() })
    }

    /// Compares each past znode with the current tree and sets its status. Ancestors of `root` are
    /// created if they are missing, but are never overwritten.
    fn compare(
        &mut self,
        ctx: &CommandContext,
        conn: &ClientSession,
        root: &str,
        overwrites: bool,
    ) -> Result<()> {
        let started = pipelined(
            self.znodes.iter_mut().map(Ok),
            |(_, node, _)| node.data.as_ref().map_or(0, Vec::len),
            |(path, ..)| Ok((conn.start_get_acl(path)?, conn.start_get(path)?)),
        );
        let is_numbered = root.ends_with(|last: char| last.is_ascii_digit());
        // Descendants directly follow their ancestor, so only the latest ephemeral znode matters.
        let mut ephemeral: Option<String> = None;
        for started in started {
            ctx.check_interrupt()?;
            let ((path, node, status), (acl, data)) = started?;
            let acl = acl.wait();
            match &acl {
                Ok((_, stat)) if stat.ephemeral_owner != 0 => ephemeral = Some(path.clone()),
                Ok((_, stat)) if counter_of(stat) < node.counter && is_inside(root, path) => {
                    self.low_counters.push(path.clone());
                }
                _ => {}
            }
            *status = match (acl, data.wait()) {
                _ if ephemeral.as_ref().is_some_and(|ancestor| is_inside(ancestor, path)) => {
                    RestoreStatus::Ephemeral
                }
                (Err(failure), _) | (_, Err(failure)) if failure.is_no_node() => {
                    RestoreStatus::Missing
                }
                (Err(failure), _) | (_, Err(failure)) if failure.exit_code != exit::NO_AUTH => {
                    return Err(failure);
                }
                (Ok((acl, stat)), _)
                    if stat.aversion == 0
                        && [AWAITS_CHILDREN, AWAITS_DATA]
                            .iter()
                            .any(|perms| is_interim(&acl, &node.acl, *perms)) =>
                {
                    RestoreStatus::Unfinished
                }
                (Err(_), _) if is_numbered && path == parent(root) => RestoreStatus::Unreadable,
                _ if !is_inside(root, path) => RestoreStatus::Intact,
                (Ok((acl, _)), Ok((data, _)))
                    if is_shown_as(&node.acl, &acl) && data == node.data =>
                {
                    RestoreStatus::Intact
                }
                (Err(_), _) | (_, Err(_)) => RestoreStatus::Unreadable,
                _ if overwrites => RestoreStatus::Overwrite,
                _ => RestoreStatus::Differs,
            };
        }
        Ok(())
    }

    fn planned(&self) -> Vec<PlannedZnode> {
        let znodes = self.znodes.iter().filter(|(.., status)| *status != RestoreStatus::Ephemeral);
        let planned = znodes.map(|(path, node, status)| {
            let existing = match status {
                RestoreStatus::Missing => OnExistingZnode::Refuse,
                RestoreStatus::Overwrite | RestoreStatus::Unfinished => OnExistingZnode::Overwrite,
                _ => OnExistingZnode::Skip,
            };
            PlannedZnode::new(path.clone(), node, existing)
        });
        planned.collect()
    }

    /// Returns an error if some of the requested znodes cannot be restored.
    fn check_restorable(&self, root: &str, overwrites: bool) -> Result<()> {
        if overwrites && let Some(count) = self.format_count(RestoreStatus::Unreadable) {
            let problem = format!("cannot overwrite {count} without read permission");
            let message = format!("undelete {root}: {problem}; log in with --auth or --user");
            return fail_with(exit::NO_AUTH, message);
        }
        let Some(count) = self.format_count(RestoreStatus::Ephemeral) else { return Ok(()) };
        let problem = format!("an ephemeral znode prevents restoring {count}");
        let remedy = "try again when the ephemeral znode is gone";
        fail_with(exit::EXISTS, format!("undelete {root}: {problem}; {remedy}"))
    }

    /// Formats the number of znodes with this status, such as "3 znodes". Returns `None` for zero.
    fn format_count(&self, wanted: RestoreStatus) -> Option<String> {
        match self.znodes.iter().filter(|(.., status)| *status == wanted).count() {
            0 => None,
            1 => Some("1 znode".to_owned()),
            count => Some(format!("{} znodes", format_thousands(count as u64))),
        }
    }

    /// Formats the number of znodes with this status, followed by the first few paths.
    fn format_with_examples(&self, wanted: RestoreStatus) -> Option<String> {
        let count = self.format_count(wanted)?;
        let matching = self.znodes.iter().filter(|(.., status)| *status == wanted);
        let mut paths = matching.map(|(path, ..)| printable(path));
        let examples: Vec<_> = paths.by_ref().take(EXAMPLE_PATHS_MAX).collect();
        let ellipsis = if paths.next().is_some() { ", ..." } else { "" };
        Some(format!("{count} ({}{ellipsis})", examples.join(", ")))
    }

    /// Returns warnings about anything that will not be restored.
    fn warnings(&self) -> Vec<String> {
        let deletions = &self.header["deletions"];
        let mut warnings = Vec::new();
        if deletions["may_be_older"] == true {
            warnings.push(String::from(
                "the deletions may have begun before this server's history; another member may \
                 have a longer history",
            ));
        }
        if let Some(time) = deletions["earlier_time"].as_str()
            && let Some(zxid) = deletions["earlier_zxid"].as_str()
        {
            warnings.push(format!(
                "there were earlier deletions, from {time}; to undo those too, run this command a \
                 second time with --before {zxid}"
            ));
        }
        if let Some(count @ 1..) = deletions["writes_between"].as_u64() {
            warnings.push(format!(
                "writes made between the deletions ({count} in total) will not be restored; see \
                 zkctl history -R"
            ));
        }
        if let Some(count) = self.format_with_examples(RestoreStatus::Differs) {
            warnings.push(format!(
                "the data or ACL has changed for {count}; use --overwrite to restore the old values"
            ));
        }
        if let Some(count) = self.format_with_examples(RestoreStatus::Unreadable) {
            warnings.push(format!(
                "some znodes cannot be read, so their data may differ and their sequence counters \
                 may be too low: {count}; try again with --auth or --user"
            ));
        }
        warnings
    }

    fn summary(&self) -> String {
        let verbs = [
            (RestoreStatus::Missing, "create"),
            (RestoreStatus::Overwrite, "overwrite"),
            (RestoreStatus::Unfinished, "finish"),
        ];
        let mut parts = Vec::new();
        for (status, verb) in verbs {
            if let Some(count) = self.format_count(status) {
                parts.push(format!("{count} to {verb}"));
            }
        }
        let skipped =
            self.znodes.iter().filter(|(.., status)| !status.needs_write()).count() as u64;
        if skipped > 0 {
            parts.push(format!("{} to skip", format_thousands(skipped)));
        }
        if !self.low_counters.is_empty() {
            parts.push("sequence counters to raise".to_owned());
        }

        let [first, last, by] =
            ["first", "last", "by"].map(|name| cell(&self.header["deletions"][name]));
        let moment = match self.header["deletions"] {
            Value::Null => format!("as before {}", cell(&self.header["before"])),
            _ if first == last => format!("deleted at {first} by {by}"),
            _ => format!("deleted from {first} to {last} by {by}"),
        };
        parts.push(moment);
        printable(&parts.join(", "))
    }

    fn counters(&self) -> SequenceCounters {
        let mut counters = SequenceCounters::default();
        for (path, _, status) in &self.znodes {
            if *status == RestoreStatus::Missing {
                counters.register(path);
            }
        }
        for path in &self.low_counters {
            counters.require(path);
        }
        // An application may have recreated a parent, which resets its sequence counter.
        for (path, node, _) in &self.znodes {
            counters.record_source_counter(path, node.counter);
        }
        counters
    }

    fn write(
        self,
        ctx: &CommandContext,
        conn: &ClientSession,
        counters: SequenceCounters,
        overwrites: bool,
    ) -> Result<WriteSummary> {
        let existing = if overwrites { OnExistingZnode::Overwrite } else { OnExistingZnode::Skip };
        let mut writer = SubtreeWriter::new(conn, existing, true, true, counters);
        let progress = start_progress(ctx.shows_progress(), "restoring", self.znodes.len() as u64);

        // If a write fails, the parents keep their interim ACLs, so that this user can resume
        // later.
        for (path, node, status) in self.znodes {
            ctx.check_interrupt()?;
            progress.inc(1);
            match status {
                RestoreStatus::Unfinished => writer.put_unfinished(path, node)?,
                _ => writer.put(path, node)?,
            }
        }
        writer.flush()?;
        writer.finish(Ok(()))
    }
}
