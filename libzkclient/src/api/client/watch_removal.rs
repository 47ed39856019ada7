//! Removes the application's watches from a path, and never those of a recipe.
//!
//! The server has one watch for all of a session's watchers. Before ZooKeeper 3.9, it does not even
//! keep one-time and persistent watches apart. It therefore keeps all watches on a recipe's path.

use zk_wire::{Code, Op};

use super::delivery::ReplyHandler;
use super::settings::{Watcher, WatcherRole};
use crate::error::{Error, Result};
use crate::session::Session;
use crate::session::watches::{KINDS, WatchKind};

/// Removes the application's watchers of these kinds, and returns the operation to send.
///
/// If a recipe watches the path, this is `checkWatches`, which has the same request and reply as
/// `removeWatches`. If the application has no watch there, the result is `NO_WATCHER`.
pub(super) fn remove_locally(
    session: &mut Session<ReplyHandler, Watcher>,
    path: &str,
    kinds: &[WatchKind],
) -> Result<Op> {
    let mut has_removed = false;
    let mut is_used_by_recipe = false;
    for kind in KINDS {
        session.retain_watchers(kind, path, |Watcher(_, role)| {
            let is_removed = *role == WatcherRole::Application && kinds.contains(&kind);
            has_removed |= is_removed;
            is_used_by_recipe |= *role != WatcherRole::Application;
            !is_removed
        });
    }
    match (is_used_by_recipe, has_removed) {
        (false, _) => Ok(Op::REMOVE_WATCHES),
        (true, true) => Ok(Op::CHECK_WATCHES),
        (true, false) => Err(Error::Server(Code::NO_WATCHER)),
    }
}
