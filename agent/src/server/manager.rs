//! The loop's side of the service manager and of signals: readiness, the line of `systemctl
//! status`, the watchdog, reload and stop.

use zk_core::replica::{ServerRole, Trouble};
use zk_core::{Event, Port};

use crate::admin::ensemble::role_line;
use crate::admin::health::STUCK_MS;
use crate::net::socket_activation::{self, KEPT};
use crate::net::{Peers, Ports};
use crate::server::{End, Parts, STOP_MS, Server};
use crate::service::memory::tree_warning;
use crate::service::systemd::Systemd;
use crate::sys::heap;
use crate::sys::signal::Request;

/// Has the service manager keep the sockets that this server listens on and that no socket unit holds:
/// these and no others. Without a service manager it does nothing.
pub fn keep_sockets(systemd: &Systemd, ports: &Ports, peers: Option<&Peers>) {
    let keep = |name: &str, fds: &[_]| {
        let name = format!("{KEPT}{name}");
        systemd.forget(&name);
        systemd.keep(&name, fds);
    };
    keep(socket_activation::CLIENT, &ports.own_fds());
    if let Some(peers) = peers {
        for port in [Port::Quorum, Port::Election] {
            keep(socket_activation::name_of(port), &peers.own_fds(port).collect::<Vec<_>>());
        }
    }
}

impl Server {
    /// Notifies the service manager that clients are served.
    pub fn announce(&mut self) {
        self.keep_sockets();
        self.parts.systemd.ready();
        self.parts.audit.started();
        self.notify_status();
    }

    fn keep_sockets(&self) {
        let Parts { systemd, ports, peers, .. } = &self.parts;
        keep_sockets(systemd, ports, peers.as_deref());
    }

    /// Ends a turn: pings the watchdog and updates the status line, when these are due.
    pub(super) fn notify_manager(&mut self) {
        if self.moved | self.parts.peers.as_mut().is_some_and(|peers| peers.take_moved()) {
            self.moved = false;
            self.keep_sockets();
        }
        if self.parts.memory.is_due(self.now.mono_ms) {
            self.fit_memory();
        }
        let Parts { systemd, disk, memory, clients, core, .. } = &mut self.parts;
        memory.look_at_tree(core, self.now.mono_ms);
        memory.look(self.now.mono_ms);
        if memory.peak.has_left(clients.count(), self.now.mono_ms) {
            clients.shrink();
            heap::trim();
        }
        systemd.after_turn(self.now.mono_ms, || {
            Some(disk.busy_ms()).filter(|busy_ms| *busy_ms > STUCK_MS)
        });
        self.notify_status();
    }

    /// Reads the memory limit, and applies the bounds that can change while the server runs.
    pub(super) fn fit_memory(&mut self) {
        let Parts { memory, clients, peers, core, .. } = &mut self.parts;
        let bounds = memory.read();
        clients.bound(bounds.output_bytes, bounds.input_bytes);
        if let Some(peers) = peers {
            // A learner is sent the txns in memory at once, and the pending ones after them.
            let at_once = core.config().history_pinned_bytes_max + core.config().request_bytes_max;
            peers.bound(2 * at_once);
        }
        let bytes_max = memory.tree_bytes();
        if bytes_max != core.config().tree_bytes_max {
            self.step(Event::TreeLimit { bytes_max });
        }
    }

    /// Sends the status line when it is due.
    fn notify_status(&mut self) {
        let Parts { core, clients, systemd, info, peers, memory, .. } = &mut self.parts;
        let now_ms = self.now.mono_ms;
        if self.stop_by_ms.is_some() || !systemd.wants_status(now_ms) {
            return;
        }
        let (status, role) = (core.status(), core.role());
        let apart = matches!(role, ServerRole::Looking | ServerRole::ReadOnly);
        let role = match &info.ensemble {
            None => "Standalone".to_owned(),
            Some(info) => {
                let role = role_line(&role, info, now_ms);
                format!("Server {} {role}", info.me)
            }
        };
        let zxid = status.zxid;
        let line = if apart {
            let both = info.ensemble.as_ref().zip(peers.as_deref());
            let away = both.map(|(info, peers)| info.unreachable(core, peers)).unwrap_or_default();
            format!("{role}: {away}; zxid {zxid}")
        } else {
            let (sessions, znodes, count) = (status.sessions, status.znodes, clients.count());
            let address = info.address;
            format!(
                "{role}, zxid {zxid}, {sessions} sessions, {znodes} znodes; {count} connections on \
                 {address}"
            )
        };
        let scarce = memory.scarce().map(|percent| format!("MEMORY {percent} % of the limit"));
        let scarce = scarce.or_else(|| tree_warning(core));
        let trouble = core.trouble().map(|(kind, why)| match kind {
            Trouble::Repairing => format!("REPAIRING: {why}"),
            Trouble::Diverged | Trouble::WrongTree => format!("DIVERGED: {why}"),
        });
        let warnings = trouble.into_iter().chain(scarce).chain(info.secured.warning(self.now));
        systemd.status(&(warnings.map(|warning| warning + ". ").collect::<String>() + &line));
        if apart {
            systemd.status_is_bad(now_ms);
        }
    }

    pub(super) fn take_signals(&mut self) {
        while let Some(told) = self.parts.signals.next_request() {
            match told {
                Request::Reload => self.reload(),
                Request::Stop if self.stop_by_ms.is_some() => self.end = Some(End::StoppedAtOnce),
                Request::Stop => {
                    log::info!("server: stopping clients={}", self.parts.clients.count());
                    // New clients are refused at once and can try another server; if the service
                    // manager holds the socket, they wait for the next start.
                    self.parts.ports.leave(self.parts.poll.registry());
                    self.parts.systemd.stopping();
                    self.parts.audit.stopping();
                    self.stop_by_ms = Some(self.now.mono_ms + STOP_MS);
                    if let Some(threads) = &mut self.parts.clients.threads {
                        threads.on_stopping();
                    }
                    self.step(Event::Stopping);
                }
            }
        }
    }

    /// Whether everything appended is durable, every reply is sent, and the followers can elect
    /// another leader.
    pub(super) fn is_finished(&self) -> bool {
        let Parts { disk, clients, core, .. } = &self.parts;
        disk.queued_bytes() == 0 && !clients.has_output() && core.is_idle()
    }

    /// Ends a stopping server when it is finished, or its time is over.
    pub(super) fn end_if_stopped(&mut self) {
        let Some(stop_by_ms) = self.stop_by_ms else { return };
        if self.parts.disk.queued_bytes() == 0 {
            // The last report may have arrived after this turn's reports were taken.
            self.take_disk_reports();
            self.parts.clients.flush_dirty();
        }
        if self.end.is_none() && (self.is_finished() || self.now.mono_ms >= stop_by_ms) {
            self.step(Event::Stopped);
            self.flush_peers();
            while self.parts.clients.dirty_count() > 0 {
                self.parts.clients.flush_dirty();
            }
            if let Some(members) = &mut self.parts.members {
                members.close();
            }
            self.end = Some(End::Stopped);
        }
    }
}
