//! Handles signals, reloads and admin requests in the event loop, and runs periodic tasks such as
//! updating the status and the memory limits.

use zk_core::{ConnId, Event, LoadedState};

use super::admin_frontend::answer_word;
use super::lifecycle::{status_line, store_listeners};
use super::{LoopExit, RunningServer};
use crate::admin::health::STUCK_MS;
use crate::admin::view::{AdminAction, ServerView};
use crate::log_events::SERVER_STOPPING;
use crate::service::reload_result::ReloadOutcome;
use crate::settings::{PortTlsMode, ServerSettings, Word};
use crate::sys::signal::SignalRequest;
use crate::sys::{clock, heap};

/// The maximum time for which shutdown is postponed to prepare the next startup. The limit is low
/// because `safe-to-stop` on other hosts still counts this server as running.
const PREPARE_MS: i64 = 2000;

impl RunningServer {
    /// Notifies the service manager that the server is ready.
    pub fn announce_ready(&mut self) {
        self.on_membership_read();
        self.keep_sockets();
        // A health check may follow the notification at once, before the first turn has ended.
        self.admin.accept_queries(clock::now().mono_ms);
        self.lifecycle.on_ready();
        self.notify_status();
    }

    /// Returns a view of the server's state for admin requests and status reports.
    pub fn view(&mut self) -> ServerView<'_> {
        ServerView {
            last_step_ms: self.core.last_step_ms(),
            core: &mut self.core.replica,
            clients: &mut self.clients.table,
            info: &mut self.admin.info,
            meters: &mut self.admin.meters,
            disk: &self.disk,
            peers: self.peers.as_ref().map(|peers| &*peers.links),
            settings: self.reloader.settings(),
            sasl: self.clients.sasl.settings(),
            now: self.now,
            is_stopping: self.lifecycle.is_stop_requested(),
            high_memory_percent: self.memory.high_usage_percent(),
            action: None,
        }
    }

    pub(super) fn take_signals(&mut self) {
        while let Some(request) = self.lifecycle.signals.next_request() {
            match request {
                SignalRequest::Reload => self.reload(),
                SignalRequest::Stop if self.lifecycle.is_stop_requested() => {
                    self.exit_reason = Some(LoopExit::StoppedImmediately);
                }
                SignalRequest::Stop if self.can_hand_over() => {
                    self.prepare_next_start();
                    self.lifecycle.postpone_stop(self.now.mono_ms + PREPARE_MS);
                }
                SignalRequest::Stop => self.begin_stop(),
            }
        }
    }

    /// Begins a postponed shutdown once the preparation for the next startup finishes or times out.
    pub(super) fn stop_if_due(&mut self) {
        if let Some(at_ms) = self.lifecycle.stop_at_ms()
            && (at_ms <= self.now.mono_ms || !self.is_preparing())
        {
            self.begin_stop();
        }
    }

    fn begin_stop(&mut self) {
        log::info!("{SERVER_STOPPING} clients={}", self.clients.table.count());
        self.clients.on_stopping(self.poll.registry());
        self.lifecycle.on_stopping(self.now.mono_ms, self.can_hand_over());
        self.step(Event::Stopping);
    }

    fn reload(&mut self) {
        if let Err(error) = self.reloader.begin(&self.lifecycle.systemd) {
            self.end_reload(&Err(error.to_string()));
        }
    }

    /// Applies the settings, users and certificates that worker threads have read. A reload is
    /// reported only after the connections with withdrawn identities have been closed.
    #[inline]
    pub(super) fn take_reloaded(&mut self) {
        self.clients.check_certificate_files(self.now.mono_ms);
        let outcome = match self.reloader.next(&mut self.clients.sasl, self.now.mono_ms) {
            Some(Ok(new)) => Some(Ok(self.apply_settings(*new))),
            Some(Err(error)) => Some(Err(error.to_string())),
            None => None,
        };
        if self.clients.take_new_credentials() {
            self.close_withdrawn_clients();
        }
        if let Some(outcome) = outcome {
            self.end_reload(&outcome);
        }
    }

    /// Applies the reloadable settings, and returns a description of each change.
    fn apply_settings(&mut self, new: ServerSettings) -> Vec<String> {
        let mut changes = self.reloader.adopt(&new);
        if let Some(ensemble) = &new.core.ensemble {
            self.step(Event::MembershipReloaded { members: &ensemble.members });
            self.on_membership_read();
        }
        self.step(Event::SettingsReloaded {
            hold_ms: new.core.hold_ms,
            logs_authors: new.core.logs_authors,
            enforce_quota: new.core.enforce_quota,
            requests_certificates: new.core.requests_certificates,
        });
        self.disk.limit_history(new.disk.history);
        self.memory.tree_percent = new.tree_memory_percent;
        self.admin.reload(&new, &mut changes);
        self.clients.reload(&new, &mut changes);
        if let Some(peers) = &mut self.peers {
            peers.reload(new.peers, &mut changes);
        }
        changes
    }

    fn end_reload(&mut self, outcome: &ReloadOutcome) {
        self.update_memory_limits();
        if self.reloader.finish(outcome, &mut self.lifecycle.systemd, self.now.mono_ms) {
            self.reload();
        }
    }

    fn on_membership_read(&mut self) {
        if let Some(peers) = &mut self.peers {
            peers.on_membership_read(&self.core.replica, &mut self.admin.info, self.now);
        }
    }

    /// Performs the periodic work at the end of a turn: checking memory, pinging the watchdog and
    /// updating the status line.
    pub(super) fn run_periodic_tasks(&mut self) {
        let now_ms = self.now.mono_ms;
        if self.peers.as_mut().is_some_and(|peers| peers.take_moved()) {
            self.keep_sockets();
        }

        if self.memory.is_due(now_ms) {
            self.update_memory_limits();
        }
        self.memory.check_tree_size(&self.core.replica, now_ms);
        self.memory.check_usage(now_ms);
        self.memory.compact(&mut self.core.replica, now_ms);
        self.clients.table.set_tree_bytes(self.core.replica.tree().allocated_bytes());
        let is_cache_pinned = self.core.replica.is_txn_cache_pinned();
        if self.memory.peak.should_release_memory(self.clients.table.count(), now_ms)
            || self.memory.burst.should_release_memory(is_cache_pinned, now_ms)
        {
            self.clients.table.shrink();
            self.core.shrink();
            heap::trim();
        }

        let stuck_ms = || Some(self.disk.busy_ms()).filter(|busy_ms| *busy_ms > STUCK_MS);
        self.lifecycle.systemd.after_turn(now_ms, stuck_ms);
        self.notify_status();
    }

    fn keep_sockets(&self) {
        let links = self.peers.as_ref().map(|peers| &*peers.links);
        store_listeners(&self.lifecycle.systemd, &self.clients.ports, links);
    }

    /// Rereads the memory limit, and updates the limits that are derived from it.
    fn update_memory_limits(&mut self) {
        let bounds = self.memory.refresh_limit();
        let config = self.core.replica.config();
        self.clients.table.set_buffer_limits(bounds.output_bytes, bounds.input_bytes);
        self.clients.table.bound_sockets(self.memory.socket_bounds());
        if let Some(peers) = &mut self.peers {
            // A learner receives all cached transactions at once, followed by the pending ones.
            peers
                .links
                .set_output_limit(2 * (config.cache_pinned_bytes_max + config.request_bytes_max));
        }
        let bytes_max = self.memory.tree_bytes();
        if bytes_max != config.tree_bytes_max {
            self.step(Event::TreeLimitChanged { bytes_max });
        }
    }

    fn notify_status(&mut self) {
        if self.lifecycle.is_stopping() || !self.lifecycle.systemd.wants_status(self.now.mono_ms) {
            return;
        }
        let (line, lacks_quorum) = status_line(&self.view());
        self.lifecycle.systemd.status(&line);
        if lacks_quorum {
            self.lifecycle.systemd.refresh_status_soon(self.now.mono_ms);
        }
    }

    pub(super) fn serve_word(&mut self, slot: u32, word: Word, mask: Option<i64>) {
        self.clients.table.count_word(slot);
        let whitelist = self.admin.whitelist;
        let text = answer_word(&mut self.view(), &whitelist, ConnId(slot), word, mask);
        self.clients.table.send(slot, text.as_bytes());
        self.clients.table.close(slot, self.now.mono_ms);
    }

    /// Answers one pending query from the admin port, if there is one.
    #[inline]
    pub(super) fn answer_query(&mut self) {
        if self.exit_reason.is_some() {
            return;
        }
        let Some(query) = self.admin.next_query(self.now.mono_ms) else { return };
        let began_us = clock::mono_us();
        let mut view = self.view();
        query(&mut view);
        let action = view.action;
        self.admin.meters.admin_us.add(clock::mono_us() - began_us);

        match action {
            None => {}
            Some(AdminAction::Snapshot) => self.step(Event::SnapshotRequested),
            Some(AdminAction::ForwardToLeader(number, command)) => {
                self.step(Event::LeaderCommand { number, order: &command });
                // The disk and the peers were already flushed in this turn, so flush them again.
                self.disk.submit();
                self.flush_peers();
            }
            Some(AdminAction::EndSession(session)) => {
                self.step(Event::EndSession { session });
                self.disk.submit();
                self.flush_peers();
            }
            Some(AdminAction::Restore(state)) => self.restore(*state),
            Some(AdminAction::AdmitClient(socket, caller)) => {
                let accepted = (socket, caller.address, PortTlsMode::Plain);
                let Some(slot) = self.clients.admit(accepted, self.poll.registry(), self.now)
                else {
                    return;
                };
                self.clients.table.set_internal(slot);

                let conn = ConnId(slot);
                let certificate = caller.certificate.as_deref();
                self.step(Event::ClientOpened { conn, peer: caller.address.ip(), certificate });
                if let Some(user) = caller.sasl_user.as_deref() {
                    self.step(Event::ClientLoggedIn { conn, user });
                }
                if caller.is_socket {
                    self.step(Event::ClientTrusted { conn });
                }
            }
        }
    }

    /// Disconnects all clients of a standalone server and replaces its data with `state`.
    fn restore(&mut self, state: LoadedState) {
        self.open_clients();
        for slot in 0..self.clients.table.slots() {
            self.clients.table.drop_now(slot);
        }
        self.release_closed_clients();
        if !self.disk.restore(state.tree.last_zxid()) {
            self.take_disk_reports();
            return;
        }

        self.now = clock::now();
        self.core.replace(state, self.now);
        self.admin.meters.snapshots.newest = None;
        self.admin.meters.commits.set_role(self.core.replica.role(), true);
    }
}
