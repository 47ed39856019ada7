//! Tracks which recipes use which watches, so that a watch can be removed with its last user.

use std::collections::BTreeSet;
use std::hash::Hash;

use super::machine::RecipeId;
use super::request::{WatchKey, WatchType};
use crate::session::watches::WatchKind;
use crate::session::{Session, WatchWish};

#[derive(Default)]
pub(super) struct WatchUsers {
    users: BTreeSet<(WatchKey, RecipeId)>,
    /// The watches that may have lost their last user.
    released: Vec<WatchKey>,
}

impl WatchUsers {
    /// Adds a user to a watch. Returns false if the recipe already uses it.
    pub(super) fn add(&mut self, watch: WatchKey, id: RecipeId) -> bool {
        self.users.insert((watch, id))
    }

    pub(super) fn release(&mut self, watch: WatchKey, id: RecipeId) {
        self.users.remove(&(watch.clone(), id));
        self.release_if_unused(watch);
    }

    pub(super) fn release_if_unused(&mut self, watch: WatchKey) {
        self.released.push(watch);
    }

    /// Removes and returns the users of a watch that has fired.
    pub(super) fn take_users(&mut self, watch: &WatchKey) -> Vec<RecipeId> {
        let ids: Vec<RecipeId> = self.users_of(watch).collect();
        for id in &ids {
            self.users.remove(&(watch.clone(), *id));
        }
        ids
    }

    /// Removes and returns a released watch that no recipe uses.
    pub(super) fn take_unused(&mut self) -> Option<WatchKey> {
        loop {
            let watch = self.released.pop()?;
            if self.users_of(&watch).next().is_none() {
                return Some(watch);
            }
        }
    }

    fn users_of(&self, watch: &WatchKey) -> impl Iterator<Item = RecipeId> {
        let first = (watch.clone(), RecipeId(0));
        let last = (watch.clone(), RecipeId(u64::MAX));
        self.users.range(first..=last).map(|(_, id)| *id)
    }
}

impl WatchType {
    pub(super) fn wish(self) -> WatchWish {
        match self {
            WatchType::Children => WatchWish::Children,
            WatchType::Data => WatchWish::Data,
        }
    }

    pub(super) fn table(self) -> WatchKind {
        match self {
            WatchType::Children => WatchKind::Children,
            WatchType::Data => WatchKind::Data,
        }
    }
}

/// Returns whether the session has or is about to get a watch of any kind on `path`.
///
/// The server has one watch for all of a session's watchers. Before ZooKeeper 3.9, it does not
/// even keep one-time and persistent watches apart.
pub(crate) fn is_watched<T, W: Clone + Eq + Hash>(session: &Session<T, W>, path: &str) -> bool {
    let kinds = [
        (WatchKind::Data, WatchWish::Data),
        (WatchKind::Exist, WatchWish::DataOrExist),
        (WatchKind::Children, WatchWish::Children),
        (WatchKind::Persistent, WatchWish::Persistent),
        (WatchKind::Recursive, WatchWish::Recursive),
    ];
    kinds.into_iter().any(|(table, wish)| {
        session.watches().holds(table, path, None) || session.awaits_watch(wish, path)
    })
}
