//! Predicts the answers of the library. Nothing here uses the library's own logic.

use std::collections::{BTreeMap, BTreeSet};

use super::subject::PERMITS;

pub(super) const TREE_PATHS: [&str; 5] = ["/t", "/t/a", "/t/a/x", "/t/a-b", "/t/b"];

/// The data of plain znodes by path. Every write uses new data.
pub(super) type Tree = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct Model {
    pub(super) tree: Tree,
    /// The lock's contenders in order of arrival, including those of other libraries.
    pub(super) lock: Vec<LockEntry>,
    /// The queue's items by priority and order of arrival.
    pub(super) items: BTreeMap<(usize, usize), Item>,
    pub(super) counter: usize,
    pub(super) clients: Vec<ModelClient>,
    /// The recipes by name, each with the index of its client.
    pub(super) recipes: BTreeMap<String, (usize, Recipe)>,
}

#[derive(Default)]
pub(super) struct ModelClient {
    pub(super) is_offline: bool,
    /// Whether the session has expired during the current outage.
    pub(super) is_expired: bool,
    /// Whether the program has destroyed the client, but not its recipes.
    pub(super) is_dropped: bool,
    pub(super) watched_paths: BTreeSet<String>,
}

pub(super) struct LockEntry {
    /// The name of the recipe, or an empty string for another library.
    pub(super) owner: String,
    pub(super) kind: &'static str,
    pub(super) znode: String,
}

pub(super) struct Item {
    pub(super) data: String,
    pub(super) claim: Option<String>,
}

pub(super) enum Recipe {
    /// `state` is the last state that the contender had while it was connected.
    Contender {
        kind: &'static str,
        state: &'static str,
    },
    Registration,
    /// `seen` is the tree according to the cache's events.
    Cache {
        root: &'static str,
        seen: Tree,
    },
    Claim,
}

impl Model {
    /// Returns whether a contender of this kind holds the lock at this position in the queue.
    pub(super) fn is_granted(&self, kind: &str, position: usize) -> bool {
        let has_only_peers = self.lock[..position].iter().all(|entry| entry.kind == kind);
        match kind {
            "read" => has_only_peers,
            "permit" => has_only_peers && position < PERMITS,
            _ => position == 0,
        }
    }

    pub(super) fn contender_state(&self, name: &str) -> &'static str {
        match self.lock.iter().position(|entry| entry.owner == name) {
            None => "lost",
            Some(position) if self.is_granted(self.lock[position].kind, position) => "held",
            Some(_) => "waiting",
        }
    }

    pub(super) fn first_unclaimed(&self) -> Option<(usize, usize)> {
        self.items.iter().find(|(_, item)| item.claim.is_none()).map(|(key, _)| *key)
    }

    /// Removes a recipe's place in the lock or its claim.
    pub(super) fn release(&mut self, name: &str) {
        self.lock.retain(|entry| entry.owner != name);
        for item in self.items.values_mut() {
            item.claim.take_if(|claim| claim == name);
        }
    }

    /// Applies a plain write, and returns its answer.
    pub(super) fn write(&mut self, command: &str, path: &str, data: &str) -> &'static str {
        let parent = &path[..path.rfind('/').unwrap()];
        let exists = self.tree.contains_key(path);
        match command {
            "create" if exists => return "error -110",
            "create" if !parent.is_empty() && !self.tree.contains_key(parent) => {
                return "error -101";
            }
            "set" | "delete" if !exists => return "error -101",
            "delete" if !children(&self.tree, path).is_empty() => return "error -111",
            "delete" => self.tree.remove(path),
            _ => self.tree.insert(path.to_owned(), data.to_owned()),
        };
        "ok"
    }

    pub(super) fn subtree(&self, root: &str) -> Tree {
        let mut tree = self.tree.clone();
        tree.retain(|path, _| is_below(path, root));
        tree
    }
}

/// Returns the answer to a read of a cache that contains `tree`.
pub(super) fn cache_answer(tree: &Tree, root: &str, path: &str) -> String {
    let names = children(tree, path);
    match tree.get(path) {
        _ if !is_below(path, root) => "error -8".to_owned(),
        None => "none".to_owned(),
        Some(data) => format!("{data} {} {}", names.len(), names.concat()),
    }
}

fn is_below(path: &str, root: &str) -> bool {
    std::path::Path::new(path).starts_with(root)
}

fn children<'a>(tree: &'a Tree, parent: &str) -> Vec<&'a str> {
    let splits = tree.keys().filter_map(|path| path.rsplit_once('/'));
    splits.filter(|(other, _)| *other == parent).map(|(_, name)| name).collect()
}
