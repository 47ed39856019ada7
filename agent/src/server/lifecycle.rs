//! Tracks the service lifecycle, including signals, readiness, shutdown and the status line that
//! `systemctl status` shows.

use std::io;
use std::os::fd::AsRawFd;

use mio::unix::SourceFd;
use mio::{Interest, Registry};
use zk_core::PeerPort;
use zk_core::replica::{DataProblem, ServerRole};

use super::SIGNAL_TOKEN;
use crate::admin::ensemble::{describe_missing_quorum, role_line};
use crate::admin::view::ServerView;
use crate::net::socket_activation::{self, KEPT};
use crate::net::{ClientListeners, PeerConnections};
use crate::service::audit::AuditLog;
use crate::service::memory::tree_warning;
use crate::service::systemd::SystemdNotifier;
use crate::sys::signal::SignalReceiver;

/// The server's lifecycle state and its interface to the service manager.
pub struct ServiceLifecycle {
    pub(super) systemd: SystemdNotifier,
    pub(super) audit: AuditLog,
    pub(super) signals: SignalReceiver,
    phase: LifecyclePhase,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LifecyclePhase {
    Serving,
    /// A stop signal has arrived, but the server keeps serving until this time at the latest.
    StopsAt(i64),
    Stopping {
        since_ms: i64,
        hands_over: bool,
    },
}

impl ServiceLifecycle {
    /// Creates the lifecycle state. `signals` must have been opened before any thread was spawned.
    pub fn new(
        systemd: SystemdNotifier,
        audit: AuditLog,
        signals: SignalReceiver,
    ) -> ServiceLifecycle {
        ServiceLifecycle { systemd, audit, signals, phase: LifecyclePhase::Serving }
    }

    pub(super) fn register(&self, registry: &Registry) -> io::Result<()> {
        registry.register(
            &mut SourceFd(&self.signals.as_raw_fd()),
            SIGNAL_TOKEN,
            Interest::READABLE,
        )
    }

    pub(super) fn deadline_ms(&self) -> i64 {
        self.systemd.deadline_ms().min(self.stop_at_ms().unwrap_or(i64::MAX))
    }

    pub(super) fn on_ready(&mut self) {
        self.systemd.ready();
        self.audit.started();
    }

    pub(super) fn postpone_stop(&mut self, until_ms: i64) {
        self.phase = LifecyclePhase::StopsAt(until_ms);
    }

    /// Returns the deadline of a postponed shutdown.
    pub(super) fn stop_at_ms(&self) -> Option<i64> {
        if let LifecyclePhase::StopsAt(at_ms) = self.phase { Some(at_ms) } else { None }
    }

    pub(super) fn is_stop_requested(&self) -> bool {
        self.phase != LifecyclePhase::Serving
    }

    pub(super) fn on_stopping(&mut self, since_ms: i64, hands_over: bool) {
        self.systemd.stopping();
        self.audit.stopping();
        self.phase = LifecyclePhase::Stopping { since_ms, hands_over };
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping_since_ms().is_some()
    }

    /// Returns whether the server is stopping and will hand its connections to the next process.
    pub(super) fn hands_over(&self) -> bool {
        matches!(self.phase, LifecyclePhase::Stopping { hands_over: true, .. })
    }

    /// Returns the time when shutdown began.
    pub(super) fn stopping_since_ms(&self) -> Option<i64> {
        if let LifecyclePhase::Stopping { since_ms, .. } = self.phase {
            Some(since_ms)
        } else {
            None
        }
    }

    /// Unblocks the signals, so that another SIGTERM kills the process even if the disk hangs.
    pub(super) fn release_signals(self) -> SystemdNotifier {
        self.signals.release();
        self.systemd
    }
}

/// Stores the current listening sockets with the service manager, replacing those stored earlier.
///
/// Sockets that belong to a socket unit are skipped. Does nothing without a service manager.
pub fn store_listeners(
    systemd: &SystemdNotifier,
    ports: &ClientListeners,
    peers: Option<&PeerConnections>,
) {
    let keep = |name: &str, fds: &[_]| {
        let name = format!("{KEPT}{name}");
        systemd.remove_fds(&name);
        // If this fails, the next process binds the ports again.
        let _ = systemd.store_fds(&name, fds);
    };
    keep(socket_activation::CLIENT, &ports.own_fds());
    if let Some(peers) = peers {
        for port in [PeerPort::Quorum, PeerPort::Election] {
            keep(socket_activation::port_name(port), &peers.own_fds(port).collect::<Vec<_>>());
        }
    }
}

/// Returns the line for `systemctl status`, and whether the server lacks a quorum.
pub(super) fn status_line(view: &ServerView<'_>) -> (String, bool) {
    let ServerView { core, clients, info, peers, now, .. } = view;
    let status = core.status();
    let role = core.role();
    let lacks_quorum = view.lacks_quorum();
    let role = match &info.ensemble {
        None => "Standalone".to_owned(),
        Some(info) if role == ServerRole::Looking && !lacks_quorum => {
            format!("Server {}", info.my_id)
        }
        Some(info) => {
            let role = role_line(&role, info, now.mono_ms);
            format!("Server {} {role}", info.my_id)
        }
    };

    let zxid = status.zxid;
    let line = if lacks_quorum {
        let cause = peers.map(|peers| describe_missing_quorum(core, peers, now.mono_ms));
        format!("{role}: {}; zxid {zxid}", cause.unwrap_or_default())
    } else {
        format!(
            "{role}, zxid {zxid}, {} sessions, {} znodes; {} connections on {}",
            status.sessions,
            status.znodes,
            clients.count(),
            info.address
        )
    };

    let memory_warning = match view.high_memory_percent {
        Some(percent) => Some(format!("MEMORY {percent} % of the limit")),
        None => tree_warning(core).as_ref().map(ToString::to_string),
    };
    let trouble = core.data_problem().map(|(kind, reason)| match kind {
        DataProblem::ForeignList => format!("REFUSING CLIENTS: {reason}"),
        DataProblem::Repairing => format!("REPAIRING: {reason}"),
        DataProblem::Diverged | DataProblem::WrongTree => format!("DIVERGED: {reason}"),
    });
    let certificate = info.tls_metrics.warning(*now).map(|warning| warning.cause);
    let warnings = [trouble, memory_warning, certificate].into_iter().flatten();
    (warnings.map(|warning| warning + ". ").collect::<String>() + &line, lacks_quorum)
}
