//! The `mv` command, which copies a subtree and then deletes the original.

use zk_wire::Code;
use zk_wire::path::is_inside;

use crate::base::failure::{CommandFailure, Result, fail, misuse};
use crate::output::progress::start_progress;
use crate::session::client_session::ClientSession;
use crate::session::context::{CommandContext, join};
use crate::tree::compare::{ZnodePair, pairs};
use crate::tree::copy::{
    CopyArgs, close_destination, copy_subtree, open_destination, print_summary, scan_source,
};
use crate::tree::subtree::{absolute_path, read, relative};
use crate::tree::{deletion, walk};

/// Returns whether the copy would write into its own source. The two sessions may be connected to
/// the same ensemble even if their addresses and chroots differ.
fn overlaps(
    (from, source): (&ClientSession, &str),
    (to, target): (&ClientSession, &str),
) -> Result<bool> {
    let full_path =
        |conn: &ClientSession, path: &str| join("/", &format!("{}/{path}", conn.chroot()));
    let full_source = full_path(from, source);
    let full_target = full_path(to, target);
    let chroot = full_path(to, "/");
    // A copy to an ancestor overlaps only if one of the copied paths lands on the source. For
    // example, moving `/a/b` to `/a` would copy `/a/b/b` to `/a/b`.
    let paths_overlap = is_inside(&full_source, &full_target)
        || is_inside(&full_target, &full_source)
            && from
                .exists(&absolute_path(source, relative(&full_target, &full_source)), false)?
                .is_some();
    if !paths_overlap {
        return Ok(false);
    }

    // Compare a znode that both sessions can see. If it has the same creation zxid and time in
    // both, the sessions are connected to the same ensemble.
    let shared = if chroot.len() > full_source.len() { &chroot } else { &full_source };
    let creation = |conn: &ClientSession| -> Result<_> {
        conn.sync("/")?;
        let stat = conn.exists(&absolute_path("/", relative(conn.chroot(), shared)), false)?;
        Ok(stat.map(|stat| (stat.czxid, stat.ctime_ms)))
    };
    let Some(source_creation) = creation(from)? else { return Ok(false) };
    match creation(to) {
        Ok(target_creation) => Ok(target_creation == Some(source_creation)),
        // Assume an overlap if it cannot be ruled out.
        Err(_) => Ok(true),
    }
}

pub fn mv(ctx: &mut CommandContext, args: &CopyArgs) -> Result<()> {
    let source = ctx.path(&args.from)?;
    let target = ctx.path(&args.to)?;
    if args.how.skip {
        return misuse("mv --skip would lose the skipped znodes; use --overwrite or cp");
    }
    if source == "/" {
        return misuse("mv /: the root cannot be moved; use cp");
    }

    let from = ctx.conn()?;
    let (counters, ephemeral) = scan_source(ctx, &from, args)?;
    if let Some(path) = ephemeral {
        return fail(format!("mv {source}: {path} is ephemeral and belongs to a session; use cp"));
    }
    let to = open_destination(ctx, args.to_servers.as_ref())?;
    if overlaps((&from, &source), (&to, &target))? {
        return misuse(format!(
            "mv {source}: the copy at {target} would overwrite the source; choose another path. If \
             the target ensemble is a clone of the source, use cp and rm -R"
        ));
    }

    let mut summary = copy_subtree(ctx, &from, &to, args, counters)?;
    if let Some(plan) = &mut summary.plan {
        plan.extend(walk::paths(&from, &source)?.into_iter().rev().map(|path| ("delete", path)));
        close_destination(args.to_servers.as_ref(), to)?;
        return print_summary(ctx, summary);
    }
    let move_error = |reason: &str| CommandFailure::failed(format!("mv {source}: {reason}"));
    if summary.has_low_counter {
        return Err(move_error(
            "nothing was deleted, because sequential creates would fail in the copy",
        ));
    }

    let mut versions = Vec::new();
    let mut changed = None;
    let mut extra = None;
    for pair in pairs(read(&from, &source, false, false), read(&to, &target, false, false)) {
        ctx.check_interrupt()?;
        let pair = pair?;
        let path = absolute_path(&source, pair.relative());
        match pair {
            ZnodePair::Both(original, copy) if original.data == copy.data => {
                versions.push((path, original.version));
            }
            ZnodePair::Right(_) => extra = extra.or(Some(path)),
            _ => changed = changed.or(Some(path)),
        }
    }
    // Extra znodes in the target are harmless if they were there before the copy. If they were
    // copied and then deleted from the source, the move would bring them back.
    if summary.written > versions.len() as u64 {
        changed = changed.or(extra);
    }
    if let Some(path) = changed {
        return Err(move_error(&format!(
            "{path} changed while it was being copied, so nothing was deleted; stop the clients \
             that write to it, remove the copy, and try again"
        )));
    }

    let progress = start_progress(ctx.shows_progress(), "deleting", versions.len() as u64);
    let znodes = versions.iter().rev().map(|(path, version)| (path.as_str(), *version));
    let deleted = deletion::delete(&from, znodes, &progress, &|| ctx.check_interrupt());
    drop(progress);
    deleted.map_err(|failure| match failure.code {
        Some(Code::BAD_VERSION | Code::NOT_EMPTY) => move_error(
            "the source changed while it was being deleted, and the remaining znodes are newer \
             than the copy; repeat the command with --overwrite",
        ),
        _ => failure,
    })?;

    close_destination(args.to_servers.as_ref(), to)?;
    print_summary(ctx, summary)
}
