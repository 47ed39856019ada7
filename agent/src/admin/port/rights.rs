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
pub struct Rights(Arc<Inner>);

struct Inner {
    shared: Arc<Shared>,
    ids: Vec<Id>,
    /// The client port would not serve this caller, so it could list nothing.
    is_kept_out: bool,
    /// This request's part of `Shared::building_bytes`.
    booked_bytes: AtomicUsize,
    /// Something was left out, so the answer must not be sent.
    is_too_large: AtomicBool,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.shared.building_bytes.fetch_sub(*self.booked_bytes.get_mut(), Relaxed);
    }
}

/// What the client port requires, and a caller with these identities lacks.
pub fn missing_login(shared: &Shared, ids: &[Id]) -> Option<String> {
    let holds = |scheme: &str| ids.iter().any(|id| id.scheme() == scheme);
    let enforced = &shared.config.enforced_schemes;
    if holds("super") {
        None
    } else if !enforced.is_empty() && !enforced.iter().any(|scheme| holds(scheme)) {
        Some(format!("clients must authenticate by {}", enforced.join(" or ")))
    } else {
        let lacks = lock(&shared.clients).need_certificates && !holds("x509");
        lacks.then(|| "clients must show a certificate".to_owned())
    }
}

impl Rights {
    pub fn new(shared: &Arc<Shared>, ids: Vec<Id>) -> Rights {
        Rights::of(shared, ids, false)
    }

    /// The same for a caller who may come from another host. It sees no path unless it has the login that
    /// clients need.
    pub fn of_untrusted(shared: &Arc<Shared>, ids: Vec<Id>) -> Rights {
        let is_kept_out = missing_login(shared, &ids).is_some();
        Rights::of(shared, ids, is_kept_out)
    }

    fn of(shared: &Arc<Shared>, ids: Vec<Id>, is_kept_out: bool) -> Rights {
        let (shared, (booked_bytes, is_too_large)) = (Arc::clone(shared), Default::default());
        Rights(Arc::new(Inner { shared, ids, is_kept_out, booked_bytes, is_too_large }))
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

    pub fn permit(&self, tree: &DataTree, number: u32, wanted: i32) -> bool {
        permitted(&self.shared().config, &tree.acls, tree.node(number).acl, wanted, self.ids())
    }

    /// Whether the caller may list this znode and all above it.
    fn may_reach(&self, tree: &DataTree, number: u32) -> bool {
        let mut path =
            std::iter::successors(Some(number), |at| (*at != ROOT).then(|| tree.node(*at).parent));
        !self.0.is_kept_out && path.all(|at| self.permit(tree, at, perms::READ))
    }

    /// Whether the caller may learn of a path, which need not exist.
    pub fn see(&self, tree: &DataTree, path: &str) -> bool {
        let ancestors =
            std::iter::successors(Some(path), |at| path::parent(at).filter(|it| it.len() > 1));
        let nearest = ancestors.skip(1).find_map(|ancestor| tree.find(ancestor));
        path == "/" || self.may_reach(tree, nearest.unwrap_or(ROOT))
    }

    /// A copy of a path for the answer, if the caller may see it and there is room.
    pub fn show(&self, tree: &DataTree, path: &str) -> Option<String> {
        (self.see(tree, path) && self.book(1, path.len())).then(|| path.to_owned())
    }

    /// The same for the path of a znode other than the root.
    pub fn show_znode(&self, tree: &DataTree, number: u32) -> Option<String> {
        let is_shown = !self.is_too_large() && self.may_reach(tree, tree.node(number).parent);
        is_shown.then(|| tree.path(number)).filter(|path| self.book(1, path.len()))
    }

    /// Books memory for values with this much text in all. After `false` the answer is refused.
    pub fn book(&self, values: usize, text_bytes: usize) -> bool {
        let shared = self.shared();
        let bytes = building_bytes(values, text_bytes);
        let fits = |used: usize| Some(used + bytes).filter(|it| *it <= shared.building_bytes_max);
        if self.is_too_large()
            || shared.building_bytes.fetch_update(Relaxed, Relaxed, fits).is_err()
        {
            self.0.is_too_large.store(true, Relaxed);
            return false;
        }
        self.0.booked_bytes.fetch_add(bytes, Relaxed);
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
