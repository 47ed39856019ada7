//! Applies ACLs and a memory limit to the contents of a response.
//!
//! A response may show only the znodes that its caller could discover as a client. Every handler
//! that lists paths must filter them through this module.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use zk_core::session::auth::permitted;
use zk_core::tree::DataTree;
use zk_core::tree::znode::ROOT;
use zk_wire::{Id, path, perms};

use super::shared::{AdminState, HandlerResult};
use crate::admin::format::estimate_memory_bytes;
use crate::admin::http::HttpResponse;
use crate::admin::queries::lock;

/// The identities and memory reservation of one request.
///
/// Clones share the reservation, and can be moved into queries for the event loop.
#[derive(Clone)]
pub struct AccessRights(Arc<AccessRightsInner>);

struct AccessRightsInner {
    shared: Arc<AdminState>,
    ids: Vec<Id>,
    /// Whether the client port would reject this caller. If so, the caller cannot list any znode.
    lacks_required_login: bool,
    /// This request's share of `AdminState::building_bytes`.
    reserved_bytes: AtomicUsize,
    /// Whether a reservation has failed. If so, the response is incomplete and must not be sent.
    is_too_large: AtomicBool,
}

impl Drop for AccessRightsInner {
    fn drop(&mut self) {
        self.shared.building_bytes.fetch_sub(*self.reserved_bytes.get_mut(), Relaxed);
    }
}

/// Describes the client port's authentication requirement if `ids` does not satisfy it.
pub fn missing_login(shared: &AdminState, ids: &[Id]) -> Option<String> {
    let has_scheme = |scheme: &str| ids.iter().any(|id| id.scheme() == scheme);
    let enforced = &shared.config.enforced_schemes;
    if has_scheme("super") {
        None
    } else if !enforced.is_empty() && !enforced.iter().any(|scheme| has_scheme(scheme)) {
        Some(format!("clients must authenticate with {}", enforced.join(" or ")))
    } else if lock(&shared.clients).need_certificates && !has_scheme("x509") {
        Some("clients must present a certificate".to_owned())
    } else {
        None
    }
}

impl AccessRights {
    pub fn new(shared: &Arc<AdminState>, ids: Vec<Id>) -> AccessRights {
        AccessRights::build(shared, ids, false)
    }

    /// Creates the rights for a caller that may be on another host.
    ///
    /// Such a caller sees no paths unless it meets the client port's authentication requirements.
    pub fn for_untrusted(shared: &Arc<AdminState>, ids: Vec<Id>) -> AccessRights {
        let lacks_required_login = missing_login(shared, &ids).is_some();
        AccessRights::build(shared, ids, lacks_required_login)
    }

    fn build(shared: &Arc<AdminState>, ids: Vec<Id>, lacks_required_login: bool) -> AccessRights {
        AccessRights(Arc::new(AccessRightsInner {
            shared: Arc::clone(shared),
            ids,
            lacks_required_login,
            reserved_bytes: AtomicUsize::new(0),
            is_too_large: AtomicBool::new(false),
        }))
    }

    pub fn shared(&self) -> &Arc<AdminState> {
        &self.0.shared
    }

    pub fn ids(&self) -> &[Id] {
        &self.0.ids
    }

    pub fn has_scheme(&self, scheme: &str) -> bool {
        self.ids().iter().any(|id| id.scheme() == scheme)
    }

    pub fn is_super(&self) -> bool {
        self.has_scheme("super")
    }

    pub fn permits(&self, tree: &DataTree, number: u32, permission: i32) -> bool {
        let node = tree.node(number);
        let ancestors = tree.acls_upward(node.parent);
        permitted(&self.shared().config, &tree.acls, node.acl, ancestors, permission, self.ids())
    }

    /// Returns whether the caller may read a znode, provided that it may read the znode's parent.
    pub fn may_read_child(&self, tree: &DataTree, number: u32) -> bool {
        let acl = tree.node(number).acl;
        permitted(&self.shared().config, &tree.acls, acl, [], perms::READ, self.ids())
    }

    /// Returns whether the caller may list this znode and all of its ancestors.
    fn may_reach(&self, tree: &DataTree, number: u32) -> bool {
        let mut ancestors = std::iter::successors(Some(number), |node| {
            (*node != ROOT).then(|| tree.node(*node).parent)
        });
        !self.0.lacks_required_login && ancestors.all(|node| self.may_read_child(tree, node))
    }

    /// Returns whether `path` may be revealed to the caller. The znode does not have to exist.
    pub fn may_see(&self, tree: &DataTree, path: &str) -> bool {
        let ancestors = std::iter::successors(Some(path), |child| {
            path::parent(child).filter(|parent| parent.len() > 1)
        });
        let nearest = ancestors.skip(1).find_map(|ancestor| tree.find(ancestor));
        path == "/" || self.may_reach(tree, nearest.unwrap_or(ROOT))
    }

    /// Copies `path` for the response, if the caller may see it and it fits within the memory
    /// limit.
    pub fn visible_path(&self, tree: &DataTree, path: &str) -> Option<String> {
        (self.may_see(tree, path) && self.reserve(1, path.len())).then(|| path.to_owned())
    }

    /// Returns a znode's path if the caller may see it and it fits within the memory limit. The
    /// znode must not be the root.
    pub fn visible_znode_path(&self, tree: &DataTree, number: u32) -> Option<String> {
        if self.is_too_large() || !self.may_reach(tree, tree.node(number).parent) {
            return None;
        }
        let path = tree.path(number);
        self.reserve(1, path.len()).then_some(path)
    }

    /// Reserves memory for `values` values with a total of `text_bytes` of text.
    ///
    /// Returns `false` if the limit is reached, in which case the request will fail.
    pub fn reserve(&self, values: usize, text_bytes: usize) -> bool {
        let shared = self.shared();
        let bytes = estimate_memory_bytes(values, text_bytes);
        let fits =
            |used: usize| Some(used + bytes).filter(|total| *total <= shared.building_bytes_max);
        if self.is_too_large() || shared.building_bytes.try_update(Relaxed, Relaxed, fits).is_err()
        {
            self.0.is_too_large.store(true, Relaxed);
            return false;
        }
        self.0.reserved_bytes.fetch_add(bytes, Relaxed);
        true
    }

    pub fn is_too_large(&self) -> bool {
        self.0.is_too_large.load(Relaxed)
    }

    /// Returns an error if the response is incomplete because it reached the memory limit.
    pub fn check_size(&self) -> HandlerResult<()> {
        if !self.is_too_large() {
            return Ok(());
        }
        let reason = format!(
            "the response needs more memory than the {} MiB shared by all responses; use a \
             smaller limit, or request less data with /api/sessions, /api/session or \
             watch_summary",
            self.shared().building_bytes_max >> 20
        );
        Err(HttpResponse::error(503, reason))
    }
}
