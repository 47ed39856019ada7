//! Resolves the host names of a handle, and passes the addresses to its session.

use std::sync::atomic::Ordering;

use super::{ApiFrontend, Handle, HandleState};
use crate::runtime::reactor::{TaskContext, WakeReason};
use crate::runtime::resolver;

impl<K: ApiFrontend> Handle<K> {
    pub(super) fn resolve(&self, turn: &TaskContext<'_>, inner: &mut HandleState<K>) {
        if std::mem::take(&mut inner.looked_up) || !resolver::has_names(&inner.servers) {
            inner.update_addresses(turn.now_ms);
            return;
        }

        let shared = self.shared.clone();
        let slot = self.slot.load(Ordering::Acquire);
        let Some(handle) = self.weak_self.upgrade() else { return };
        inner.lookup_id += 1;
        let lookup_id = inner.lookup_id;
        resolver::look_up_aside(inner.servers.clone(), move |servers| {
            shared.answer(slot, handle, WakeReason::Servers(lookup_id, servers));
        });
    }
}

impl<K: ApiFrontend> HandleState<K> {
    /// Passes the resolved server addresses to the session.
    pub(super) fn update_addresses(&mut self, now_ms: u64) {
        let addresses = resolver::addresses(&self.servers);
        let needs_names = self.security.has_tls() || self.security.has_sasl();
        if needs_names && !addresses.is_empty() {
            self.active_servers.clone_from(&self.servers);
        }
        self.session.on_addresses(now_ms, addresses);
    }
}
