//! What one answer may show: the znodes that its caller could find as a client, as far as memory allows.
//!
//! Lists of paths take each one from here.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use zk_core::session::auth::permitted;
use zk_core::tree::DataTree;
use zk_core::tree::znode::ROOT;
use zk_wire::{Id, path, perms};

use super::shared::{Outcome, Shared};
use crate::admin::format::building_bytes;
use crate::admin::http::Response;
use crate::admin::queries::lock;

/// The identities of one request, for queries to the loop. Clones share the memory that is booked.
#[derive(Clone)]
pub struct Rights(Arc<RightsInner>);

struct RightsInner {
    shared: Arc<Shared>,
    ids: Vec<Id>,
    /// The client port would not serve this caller, so it could list nothing.
    lacks_required_login: bool,
    /// This request's part of `Shared::building_bytes`.
    reserved_bytes: AtomicUsize,
    /// Something was left out, so the answer must not be sent.
    is_too_large: AtomicBool,
}

impl Drop for RightsInner {
    fn drop(&mut self) {
        self.shared.building_bytes.fetch_sub(*self.reserved_bytes.get_mut(), Relaxed);
    }
}

/// What the client port requires, and a caller with these identities lacks.
pub fn missing_login(shared: &Shared, ids: &[Id]) -> Option<String> {
    let has_scheme = |scheme: &str| ids.iter().any(|id| id.scheme() == scheme);
    let enforced = &shared.config.enforced_schemes;
    if has_scheme("super") {
        None
    } else if !enforced.is_empty() && !enforced.iter().any(|scheme| has_scheme(scheme)) {
        Some(format!("clients must authenticate by {}", enforced.join(" or ")))
    } else if lock(&shared.clients).need_certificates && !has_scheme("x509") {
        Some("clients must show a certificate".to_owned())
    } else {
        None
    }
}

impl Rights {
    pub fn new(shared: &Arc<Shared>, ids: Vec<Id>) -> Rights {
        Rights::of(shared, ids, false)
    }

    /// The same for a caller who may come from another host. It sees no path unless it has the login that
    /// clients need.
    pub fn of_untrusted(shared: &Arc<Shared>, ids: Vec<Id>) -> Rights {
        let lacks_required_login = missing_login(shared, &ids).is_some();
        Rights::of(shared, ids, lacks_required_login)
    }

    fn of(shared: &Arc<Shared>, ids: Vec<Id>, lacks_required_login: bool) -> Rights {
        Rights(Arc::new(RightsInner {
            shared: Arc::clone(shared),
            ids,
            lacks_required_login,
            reserved_bytes: AtomicUsize::new(0),
            is_too_large: AtomicBool::new(false),
        }))
    }

    pub fn shared(&self) -> &Arc<Shared> {
        &self.0.shared
    }

    pub fn ids(&self) -> &[Id] {
        &self.0.ids
    }

    pub fn holds(&self, scheme: &str) -> bool {
        self.ids().iter().any(|id| id.scheme() == scheme)
    }

    pub fn is_super(&self) -> bool {
        self.holds("super")
    }

    pub fn permit(&self, tree: &DataTree, number: u32, permission: i32) -> bool {
        permitted(&self.shared().config, &tree.acls, tree.node(number).acl, permission, self.ids())
    }

    /// Whether the caller may list this znode and all above it.
    fn may_reach(&self, tree: &DataTree, number: u32) -> bool {
        let mut ancestors = std::iter::successors(Some(number), |node| {
            (*node != ROOT).then(|| tree.node(*node).parent)
        });
        !self.0.lacks_required_login && ancestors.all(|node| self.permit(tree, node, perms::READ))
    }

    /// Whether the caller may learn of a path, which need not exist.
    pub fn see(&self, tree: &DataTree, path: &str) -> bool {
        let ancestors = std::iter::successors(Some(path), |child| {
            path::parent(child).filter(|parent| parent.len() > 1)
        });
        let nearest = ancestors.skip(1).find_map(|ancestor| tree.find(ancestor));
        path == "/" || self.may_reach(tree, nearest.unwrap_or(ROOT))
    }

    /// A copy of a path for the answer, if the caller may see it and there is room.
    pub fn show(&self, tree: &DataTree, path: &str) -> Option<String> {
        (self.see(tree, path) && self.book(1, path.len())).then(|| path.to_owned())
    }

    /// The same for the path of a znode other than the root.
    pub fn show_znode(&self, tree: &DataTree, number: u32) -> Option<String> {
        if self.is_too_large() || !self.may_reach(tree, tree.node(number).parent) {
            return None;
        }
        let path = tree.path(number);
        self.book(1, path.len()).then_some(path)
    }

    /// Books memory for values with this much text in all. After `false` the answer is refused.
    pub fn book(&self, values: usize, text_bytes: usize) -> bool {
        let shared = self.shared();
        let bytes = building_bytes(values, text_bytes);
        let fits =
            |used: usize| Some(used + bytes).filter(|total| *total <= shared.building_bytes_max);
        if self.is_too_large()
            || shared.building_bytes.fetch_update(Relaxed, Relaxed, fits).is_err()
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

    /// Refuses an answer that is not whole.
    pub fn check_size(&self) -> Outcome<()> {
        if !self.is_too_large() {
            return Ok(());
        }
        let reason = format!(
            "the answer needs more memory than the {} MiB that all answers share; ask for a part, by \
             /api/sessions, /api/session or a smaller limit, or for watch_summary",
            self.shared().building_bytes_max >> 20
        );
        Err(Response::error(503, reason))
    }
}
