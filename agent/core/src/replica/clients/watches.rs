//! Sends watch events. They are encoded before the reply to the write that causes them, so that no
//! client sees a change before its event.

use zk_wire::watch::event;
use zk_wire::{Zxid, path, perms};

use super::ClientManager;
use crate::config::Config;
use crate::conn::ConnPhase;
use crate::effect::Effect;
use crate::replica::context::StepContext;
use crate::replica::pipeline::{TreeListener, ZnodeChange};
use crate::request::read::put_event;
use crate::session::auth::permitted;
use crate::tree::DataTree;
use crate::tree::acl_table::OPEN;
use crate::tree::watch_table::mark;
use crate::tree::znode::ROOT;

/// The watch types that are triggered by a change to the znode itself.
const ZNODE_WATCHES: u32 = mark::DATA | mark::PERSISTENT | mark::RECURSIVE;
/// The watch types that are triggered by a change to the znode's child list.
const CHILD_WATCHES: u32 = mark::CHILD | mark::PERSISTENT;

#[derive(Clone, Copy)]
struct WatchNotification<'a> {
    kind: i32,
    path: &'a str,
    /// The index of the znode's ACL. Only clients with read permission are notified.
    acl: u32,
    zxid: Zxid,
}

impl TreeListener for ClientManager {
    #[inline]
    fn before_delete(&mut self, tree: &DataTree, path: &str) {
        if !self.listings.is_empty() {
            self.forget_listed(tree, path);
        }
    }

    fn fire(
        &mut self,
        cx: &mut StepContext,
        tree: &DataTree,
        zxid: Zxid,
        change: ZnodeChange,
        path: &str,
        acl: u32,
    ) {
        if self.watches.is_empty() {
            return;
        }
        let kind = match change {
            ZnodeChange::Created => event::CREATED,
            ZnodeChange::Deleted => event::DELETED,
            ZnodeChange::DataChanged => event::DATA_CHANGED,
        };
        let notification = WatchNotification { kind, path, acl, zxid };
        self.watches.begin_round();
        self.notify(cx, tree, notification, ZNODE_WATCHES);
        match change {
            ZnodeChange::DataChanged => return,
            // Fire these in the same round, so that a client with both watch types gets only one
            // event.
            ZnodeChange::Deleted => self.notify(cx, tree, notification, CHILD_WATCHES),
            ZnodeChange::Created => {}
        }

        let path = path::parent(path).filter(|parent| !parent.is_empty()).unwrap_or("/");
        let Some(parent) = tree.find(path) else { return };
        let kind = event::CHILDREN_CHANGED;
        let acl = tree.node(parent).acl;
        self.watches.begin_round();
        self.notify(cx, tree, WatchNotification { kind, path, acl, zxid }, CHILD_WATCHES);
    }
}

impl ClientManager {
    /// Fires the watches of the types in `marks`. The event is encoded once for all recipients.
    fn notify(
        &mut self,
        cx: &mut StepContext,
        tree: &DataTree,
        notification: WatchNotification<'_>,
        marks: u32,
    ) {
        let watchers = self.watches.fire(notification.path, marks, marks & mark::RECURSIVE != 0);
        if watchers.is_empty() {
            return;
        }

        let frames = cx
            .encode(|out| put_event(out, notification.zxid, notification.kind, notification.path));
        cx.metrics.watchers[(notification.kind - event::CREATED) as usize]
            .add(watchers.len() as i64);
        cx.metrics.counts.watch_bytes += (frames.len() * watchers.len()) as u64;
        let restrictions = ancestor_restrictions(cx.config, tree, notification.path);
        for id in watchers {
            let Some(conn) = self.conns.get_mut(*id) else { continue };
            let acl = notification.acl;
            let ancestors = restrictions.iter().copied();
            let may_read = permitted(cx.config, &tree.acls, acl, ancestors, perms::READ, &conn.ids);
            if may_read && conn.phase != ConnPhase::Closing {
                conn.stats.sent += 1;
                self.stats.sent += 1;
                cx.push(Effect::Send { conn: *id, frames: frames.clone() });
            }
        }
    }
}

/// Returns the ACLs above `path` that can restrict it, so that all watchers share one walk. The
/// znode itself may have just been deleted.
fn ancestor_restrictions(config: &Config, tree: &DataTree, path: &str) -> Vec<u32> {
    if !config.private_subtrees {
        return Vec::new();
    }
    let parent = path::parent(path).and_then(|parent| tree.find(parent));
    tree.acls_upward(parent.unwrap_or(ROOT)).filter(|acl| *acl != OPEN).collect()
}
