//! Resolves the host names of a handle, and passes the addresses to its session.

use std::net::SocketAddr;

use super::{ApiFrontend, Handle, HandleState};
use crate::runtime::reactor::TaskContext;
use crate::runtime::resolver::{self, LookupProgress};
use crate::runtime::threads;

impl<K: ApiFrontend> Handle<K> {
    pub(super) fn resolve(&self, turn: &TaskContext<'_>, inner: &mut HandleState<K>) {
        if std::mem::take(&mut inner.looked_up) || !resolver::has_names(&inner.servers) {
            inner.update_addresses(turn.now_ms);
            return;
        }

        inner.lookup_id += 1;
        let lookup_id = inner.lookup_id;
        let servers = inner.servers.clone();
        let handle = self.weak_self.clone();
        let spawned = threads::spawn("zkc-names", move || {
            resolver::look_up_concurrently(servers, resolver::system_lookup, |progress| {
                if let Some(handle) = handle.upgrade() {
                    handle.queue_lookup_progress(lookup_id, progress);
                }
            });
        });
        if let Err(error) = spawned {
            let message = format!("servers: cannot start a thread for DNS, trying again: {error}");
            inner.session.log_problem(message);
            inner.update_addresses(turn.now_ms);
        }
    }

    fn queue_lookup_progress(&self, lookup_id: u64, progress: LookupProgress) {
        let mut inner = self.inner();
        if lookup_id == inner.lookup_id {
            inner.lookup_progress = Some((lookup_id, progress));
            self.request_turn(&mut inner, true);
        }
    }
}

impl<K: ApiFrontend> HandleState<K> {
    /// Applies the results that a lookup has queued since the last turn.
    pub(super) fn apply_lookup_progress(&mut self, now_ms: u64) {
        let Some((lookup_id, progress)) = self.lookup_progress.take() else { return };
        for warning in progress.warnings {
            self.session.log_problem(warning);
        }
        if lookup_id != self.lookup_id {
            return;
        }
        if progress.unfinished_count == 0 {
            self.servers = progress.servers;
            self.has_lookup_result = true;
            self.update_addresses(now_ms);
        } else if !self.session.state().is_connected() {
            self.servers = progress.servers;
            let addresses = self.activate_servers();
            self.session.on_partial_addresses(now_ms, addresses);
        }
    }

    /// Passes the resolved server addresses to the session.
    pub(super) fn update_addresses(&mut self, now_ms: u64) {
        let addresses = self.activate_servers();
        self.session.on_addresses(now_ms, addresses);
    }

    /// Records that the session is about to use `servers`, and returns their addresses.
    fn activate_servers(&mut self) -> Vec<SocketAddr> {
        let addresses = resolver::addresses(&self.servers);
        let needs_names = self.security.has_tls() || self.security.has_sasl();
        if needs_names && !addresses.is_empty() {
            self.active_servers.clone_from(&self.servers);
        }
        addresses
    }
}
