//! Holds the tree, which a member releases before it loads another one.
//!
//! A released tree leaves a stand-in that has only the reserved znodes, so that status reports can
//! still read the applied zxid and the root's ACL. The stand-in must never be mistaken for data:
//!
//! - Only [`TreeSlot::get_mut`] gives mutable access, which every transaction, snapshot and
//!   transfer needs. It never returns the stand-in.
//! - Voting and serving need a [`TreePresence`], which only this module can create.

use std::marker::PhantomData;
use std::ops::Deref;

use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::start::count_client_znodes;
use crate::tree::DataTree;
use crate::tree::znode::ROOT;

/// Proof that the tree is in memory. The tree cannot be released while this value exists.
#[derive(Clone, Copy, Debug)]
pub struct TreePresence<'a>(PhantomData<&'a DataTree>);

/// The size of a tree, as it is reported to operators.
#[derive(Clone, Copy, Debug)]
pub struct TreeSize {
    pub znodes: usize,
    pub client_znodes: usize,
    pub ephemerals: usize,
    pub content_bytes: u64,
}

#[derive(Debug)]
pub(super) struct TreeSlot {
    tree: DataTree,
    /// The size of the released tree. If this is set, `tree` is the stand-in.
    released: Option<TreeSize>,
}

impl TreeSlot {
    pub fn new(tree: DataTree) -> TreeSlot {
        TreeSlot { tree, released: None }
    }

    #[inline]
    pub fn is_released(&self) -> bool {
        self.released.is_some()
    }

    pub fn presence(&self) -> Option<TreePresence<'_>> {
        (!self.is_released() || bugs::on(PlantedBug::ReleasedTreeVotes))
            .then_some(TreePresence(PhantomData))
    }

    #[inline]
    pub fn get_mut(&mut self) -> Option<&mut DataTree> {
        (!self.is_released() || bugs::on(PlantedBug::ReleasedTreeSaved)).then_some(&mut self.tree)
    }

    /// Returns the tree for work that only a leader or a synchronized member does.
    #[inline]
    pub fn expect_mut(&mut self) -> &mut DataTree {
        self.get_mut().expect("a member has its tree unless it is waiting for another one")
    }

    /// Returns the size of the tree. A released tree keeps its size, because its data is still on
    /// disk, and tools must not take the member for an empty one.
    pub fn size(&self) -> TreeSize {
        self.released.unwrap_or_else(|| TreeSize {
            znodes: self.tree.len(),
            client_znodes: count_client_znodes(&self.tree),
            ephemerals: self.tree.ephemeral_count(),
            content_bytes: self.tree.content_bytes(),
        })
    }

    /// Frees the tree's memory before it returns.
    pub fn release(&mut self, config: &Config) {
        let mut stand_in = DataTree::fresh(config.seed, config.emulate_353_ttl);
        // The root's ACL decides who may use the admin port.
        let root_acl = self.tree.acls.bytes(self.tree.node(ROOT).acl);
        stand_in.set_acl("/", root_acl, 0).expect("every tree has a root");
        stand_in.mark_applied(self.tree.last_zxid());
        self.released = Some(self.size());
        self.tree = stand_in;
    }
}

impl Deref for TreeSlot {
    type Target = DataTree;

    #[inline]
    fn deref(&self) -> &DataTree {
        &self.tree
    }
}
