//! Checks for renewed TLS files before a handle reconnects.
//!
//! File access may block, so the check runs on a short-lived thread while the attempt waits. A
//! handle has at most one such thread.

use std::net::SocketAddr;

use super::{ApiFrontend, Handle, HandleState};
use crate::runtime::reactor::TaskContext;
use crate::runtime::threads;

/// The minimum interval between checks while attempts keep failing.
const CHECK_INTERVAL_MS: u64 = 1000;

/// How long an attempt waits for the check. It then uses the previous files, so that a stalled file
/// system does not expire the session.
const WAIT_MS_MAX: u64 = 500;

/// The progress of a handle's checks for renewed files.
#[derive(Default)]
pub(super) struct TlsReloadState {
    is_running: bool,
    /// When the latest check started.
    started_ms: u64,
    /// The session's number of successful connections at that time.
    connects: u64,
    /// The address of the attempt that is waiting for the check.
    waiting_dial: Option<SocketAddr>,
}

impl TlsReloadState {
    /// Creates the state for files that have just been read.
    pub(super) fn new(now_ms: u64) -> TlsReloadState {
        TlsReloadState { started_ms: now_ms, ..TlsReloadState::default() }
    }

    /// Returns when the waiting attempt must proceed, or `u64::MAX` if there is none.
    pub(super) fn deadline_ms(&self) -> u64 {
        self.waiting_dial.map_or(u64::MAX, |_| self.started_ms + WAIT_MS_MAX)
    }

    /// Returns the address of the waiting attempt once it may proceed.
    pub(super) fn take_ready_dial(&mut self, now_ms: u64) -> Option<SocketAddr> {
        let is_ready = !self.is_running || now_ms >= self.deadline_ms();
        self.waiting_dial.take_if(|_| is_ready)
    }

    pub(super) fn cancel_dial(&mut self) {
        self.waiting_dial = None;
    }
}

impl<K: ApiFrontend> Handle<K> {
    /// Connects to `address`, after checking the TLS files if that is due.
    pub(super) fn reload_and_dial(
        &self,
        turn: &TaskContext<'_>,
        inner: &mut HandleState<K>,
        address: SocketAddr,
    ) {
        self.start_tls_reload(turn.now_ms, inner);
        if inner.tls_reload.is_running {
            inner.tls_reload.waiting_dial = Some(address);
        } else {
            inner.dial(turn, address);
        }
    }

    /// Starts a check of the TLS files, if one is due.
    pub(super) fn start_tls_reload(&self, now_ms: u64, inner: &mut HandleState<K>) {
        let connects = inner.session.counters().connects;
        let reload = &mut inner.tls_reload;
        let is_due = connects != reload.connects || now_ms >= reload.started_ms + CHECK_INTERVAL_MS;
        if !is_due || reload.is_running || !inner.security.has_tls_files() {
            return;
        }
        reload.started_ms = now_ms;
        reload.connects = connects;

        let security = inner.security.clone();
        let handle = self.weak_self.clone();
        let spawned = threads::spawn("zkc-tls", move || {
            let warning = security.reload_tls_files();
            let Some(handle) = handle.upgrade() else { return };
            let mut inner = handle.inner();
            inner.tls_reload.is_running = false;
            inner.to_log.extend(warning);
            handle.request_turn(&mut inner, true);
        });
        match spawned {
            Ok(_) => reload.is_running = true,
            Err(error) => {
                let message = format!("tls: cannot start a thread to reload the files: {error}");
                inner.session.log_problem(message);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_stops_waiting_for_a_stalled_file_system() {
        let waiting_dial = Some(SocketAddr::from(([127, 0, 0, 1], 1)));
        let mut state = TlsReloadState { is_running: true, waiting_dial, ..TlsReloadState::new(0) };
        assert_eq!(state.take_ready_dial(WAIT_MS_MAX - 1), None);
        assert_eq!(state.take_ready_dial(WAIT_MS_MAX), waiting_dial);
        assert_eq!(state.deadline_ms(), u64::MAX);
    }
}
