//! mv: copies a subtree, and deletes its source.

use std::collections::BTreeMap;

use zk_wire::Code;
use zk_wire::path::is_inside;

use crate::base::failure::{Failure, Result, exit};
use crate::output::progress::Progress;
use crate::session::conn::Conn;
use crate::session::context::{Context, join};
use crate::tree::copy::{
    Copy, Kind, close_other, differences, other, print_counts, side, survey, transfer,
};
use crate::tree::subtree::{at, relative};
use crate::tree::walk;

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
