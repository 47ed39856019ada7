//! Traverses and deletes subtrees.
//!
//! Other clients may change a subtree during a traversal, so znodes that disappear are skipped. A
//! traversal keeps only the unvisited paths in memory, whereas a deletion keeps all paths.

use indicatif::ProgressBar;
use zkclient::multi::{Outcome, Write};

use zk_wire::{Code, Stat};

use crate::base::failure::{CommandFailure, Result, exit};
use crate::session::client_session::{ClientSession, PendingReply};
use crate::session::context::child;

/// The number of deletes per multi. Even with 4 KB paths, the request stays below 1 MB.
const DELETE_BATCH_SIZE: usize = 200;

/// The number of znodes whose child lists are requested in advance.
const PREFETCH_COUNT: usize = 64;

struct UnvisitedZnode {
    path: String,
    depth: usize,
    reply: Option<PendingReply<(Vec<String>, Stat)>>,
}

pub struct VisitedZnode {
    pub path: String,
    /// The depth below the root of the traversal, which has depth 0.
    pub depth: usize,
    pub stat: Stat,
    /// The sorted names of the znode's children.
    pub children: Vec<String>,
}

/// Visits `root` and its descendants down to `depth_max`, depth first and in name order. Fails if
/// the root is missing or a znode is unreadable.
pub fn visit(
    conn: &ClientSession,
    root: &str,
    depth_max: usize,
    mut visitor: impl FnMut(&VisitedZnode) -> Result<()>,
) -> Result<()> {
    walk(conn, root, depth_max, |step| match step {
        WalkStep::Readable(visit) => visitor(visit),
        WalkStep::Denied { failure, .. } => Err((*failure).clone()),
    })
}

/// A znode encountered during a traversal.
pub enum WalkStep<'a> {
    /// A znode that the session may read.
    Readable(&'a VisitedZnode),
    /// A znode that the session may not read, so only its path is known.
    Denied {
        path: &'a str,
        /// The depth below the root of the traversal.
        depth: usize,
        /// The permission error that the server returned.
        failure: &'a CommandFailure,
    },
}

impl WalkStep<'_> {
    /// Returns the znode's path and depth.
    pub fn path_and_depth(&self) -> (&str, usize) {
        match self {
            WalkStep::Readable(visit) => (&visit.path, visit.depth),
            WalkStep::Denied { path, depth, .. } => (path, *depth),
        }
    }
}

/// The znodes that a walk skipped because the session may not read them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnreadableZnodes {
    count: u64,
    first: Option<CommandFailure>,
}

impl UnreadableZnodes {
    /// Records an unreadable znode.
    pub fn add(&mut self, failure: &CommandFailure) {
        self.count += 1;
        self.first.get_or_insert_with(|| failure.clone());
    }

    /// Fails if any znode was skipped, reporting the count and the first error.
    pub fn check(self, verb: &str) -> Result<()> {
        match (self.first, self.count) {
            (None, _) => Ok(()),
            (Some(first), 1) => {
                Err(first.with_context(format!("{verb}: 1 znode could not be read")))
            }
            (Some(first), count) => Err(first
                .with_context(format!("{verb}: {count} znodes could not be read; first error"))),
        }
    }
}

/// Traverses like [`visit`], but skips unreadable znodes. This is meant for read-only commands.
pub fn visit_readable(
    conn: &ClientSession,
    root: &str,
    depth_max: usize,
    mut visitor: impl FnMut(&VisitedZnode) -> Result<()>,
) -> Result<UnreadableZnodes> {
    visit_all(conn, root, depth_max, |step| match step {
        WalkStep::Readable(visit) => visitor(visit),
        WalkStep::Denied { .. } => Ok(()),
    })
}

/// Traverses like [`visit_readable`], but also passes unreadable znodes to `visitor`.
pub fn visit_all(
    conn: &ClientSession,
    root: &str,
    depth_max: usize,
    mut visitor: impl FnMut(&WalkStep<'_>) -> Result<()>,
) -> Result<UnreadableZnodes> {
    let mut denied = UnreadableZnodes::default();
    walk(conn, root, depth_max, |step| {
        if let WalkStep::Denied { failure, .. } = step {
            denied.add(failure);
        }
        visitor(step)
    })?;
    Ok(denied)
}

fn walk(
    conn: &ClientSession,
    root: &str,
    depth_max: usize,
    mut visitor: impl FnMut(&WalkStep<'_>) -> Result<()>,
) -> Result<()> {
    let mut stack = vec![UnvisitedZnode { path: root.to_owned(), depth: 0, reply: None }];
    loop {
        // Prefetch, so that the walk does not pay one round trip per znode.
        for next in stack.iter_mut().rev().take(PREFETCH_COUNT).filter(|next| next.reply.is_none())
        {
            next.reply = Some(conn.start_children(&next.path)?);
        }

        let Some(UnvisitedZnode { path, depth, reply }) = stack.pop() else { return Ok(()) };
        let reply = reply.expect("the top of the stack has just been prefetched");
        let (children, stat) = match reply.wait() {
            Ok((mut children, stat)) => {
                children.sort();
                (children, stat)
            }
            Err(failure) if failure.is_no_node() && depth > 0 => continue,
            Err(failure) if failure.exit_code == exit::NO_AUTH && depth > 0 => {
                visitor(&WalkStep::Denied { path: &path, depth, failure: &failure })?;
                continue;
            }
            // Repeat the request as a blocking call, which diagnoses the exact cause.
            Err(failure) if failure.code.is_some() => {
                return Err(conn.children(&path, false).err().unwrap_or(failure));
            }
            Err(failure) => return Err(failure),
        };

        let visit = VisitedZnode { path, depth, stat, children };
        visitor(&WalkStep::Readable(&visit))?;
        if depth < depth_max {
            let names = visit.children.iter().rev();
            stack.extend(names.map(|name| UnvisitedZnode {
                path: child(&visit.path, name),
                depth: depth + 1,
                reply: None,
            }));
        }
    }
}

/// Returns all paths in the subtree at `root`, with parents before their children.
pub fn paths(conn: &ClientSession, root: &str) -> Result<Vec<String>> {
    let mut paths = Vec::new();
    visit(conn, root, usize::MAX, |visit| {
        paths.push(visit.path.clone());
        Ok(())
    })?;
    Ok(paths)
}

/// Deletes `paths` in reverse order and in batches, and returns how many were deleted. Missing
/// znodes are ignored, but a newly created child causes an error.
pub fn delete(
    conn: &ClientSession,
    paths: &[String],
    progress: &ProgressBar,
    check_interrupt: &dyn Fn() -> Result<()>,
) -> Result<u64> {
    delete_versions(conn, paths, &|_| -1, progress, check_interrupt)
}

/// Deletes like [`delete`], but also fails if a znode's version differs from `version_of(path)`.
pub fn delete_versions(
    conn: &ClientSession,
    paths: &[String],
    version_of: &dyn Fn(&str) -> i32,
    progress: &ProgressBar,
    check_interrupt: &dyn Fn() -> Result<()>,
) -> Result<u64> {
    let mut deleted = 0;
    for batch in paths.rchunks(DELETE_BATCH_SIZE) {
        check_interrupt()?;
        let writes: Vec<Write<'_>> =
            batch.iter().rev().map(|path| Write::Delete(path, version_of(path))).collect();
        let outcomes = conn.multi(&writes)?;
        if outcomes.iter().all(|outcome| *outcome == Outcome::Deleted) {
            deleted += batch.len() as u64;
        } else {
            for path in batch.iter().rev() {
                match conn.delete(path, version_of(path)) {
                    Ok(()) => deleted += 1,
                    Err(failure) if failure.is_no_node() => {}
                    Err(failure) => return Err(failure),
                }
            }
        }
        progress.inc(batch.len() as u64);
    }
    Ok(deleted)
}

/// Returns the failure that aborted a multi, if any. `operations` contains the name and path of
/// each operation.
pub fn multi_failure(
    outcomes: &[Outcome],
    operations: &[(String, String)],
) -> Option<CommandFailure> {
    for (index, outcome) in outcomes.iter().enumerate() {
        if let Outcome::Failed(code) = outcome
            && *code != Code::OK
            && *code != Code::RUNTIME_INCONSISTENCY
        {
            let (name, path) = &operations[index];
            let failure = CommandFailure::from_server_code(name, path, *code);
            return Some(failure.with_context(format_args!("operation {}", index + 1)));
        }
    }
    None
}
