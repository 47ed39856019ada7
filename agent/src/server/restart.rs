//! Hands client connections to the next process at shutdown, and adopts them at startup.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;

use zk_core::replica::saved_identities;
use zk_core::{ConnId, Event};
use zk_secure::process::random_u64;

use super::RunningServer;
use super::credentials::WithdrawalCheck;
use crate::handover::state::{HandoverState, SavedConnection, TlsHandover};
use crate::handover::{self, AdoptedConnections, STATE_BYTES_MAX, TOO_LATE};
use crate::log_events::{HANDED_OVER, NOT_HANDED_OVER, SNAPSHOT_BEFORE_STOP};
use crate::net::clients::DetachedClient;
use crate::net::clients::framing::XidWidth;
use crate::net::clients::readmission::TlsReadmission;
use crate::settings::PortTlsMode;
use crate::sys::clock;

impl RunningServer {
    /// Returns whether stopping now would hand any connections over to the service manager.
    pub(super) fn can_hand_over(&self) -> bool {
        self.lifecycle.systemd.can_store_fds()
            && self.core.replica.can_hand_over(self.now)
            && self.clients.table.has_external_clients()
    }

    /// Speeds up the next startup by preloading the data files and, if the log is long, taking a
    /// snapshot. Clients are still served during this work, whereas they have to wait during
    /// startup.
    pub(super) fn prepare_next_start(&mut self) {
        if self.core.replica.has_long_log() {
            self.step(Event::SnapshotRequested);
        }
        if self.core.replica.is_writing_snapshot() {
            log::info!("{SNAPSHOT_BEFORE_STOP} (to speed up the next startup)");
        }
        self.disk.preload();
    }

    pub(super) fn is_preparing(&mut self) -> bool {
        self.disk.is_preloading() || self.core.replica.is_writing_snapshot()
    }

    /// Stores the client connections for the next process, and closes any that cannot be kept.
    /// Call this after [`Event::HandingOver`].
    pub(super) fn hand_over(&mut self, stopped_ms: i64) {
        self.clients.table.stop_threads();
        let slots: Vec<u32> = self.clients.table.iter().map(|(slot, _)| slot).collect();
        let head = self.core.replica.hand_over(stopped_ms);

        let mut conns = Vec::new();
        let mut sockets = Vec::new();
        let mut bytes = self.clients.table.certificates.bytes();
        let mut closed: BTreeMap<&str, usize> = BTreeMap::new();
        for slot in slots {
            let taken = match &head {
                Err(reason) => Err(*reason),
                Ok(_) if bytes > STATE_BYTES_MAX => Err("the handover state is too large"),
                Ok(_) => self.take_client(slot),
            };
            match taken {
                Ok((conn, socket)) => {
                    bytes += conn.size();
                    conns.push(conn);
                    sockets.push(socket);
                }
                Err(reason) => {
                    *closed.entry(reason).or_default() += 1;
                    self.clients.table.close(slot, self.now.mono_ms);
                }
            }
        }

        if let Ok(head) = head
            && !conns.is_empty()
        {
            let mut admission = self.reloader.admission().clone();
            admission.users.clone_from(&self.withdrawals.checked.users);
            let directory = self.disk.dir().identity().directory_id;
            let tls = conns.iter().any(|conn| conn.tls.is_some()).then(|| TlsHandover {
                label: random_u64().max(1),
                admission: self.clients.tls_admission.clone(),
            });
            let state = HandoverState { directory, admission, head, conns, tls };
            if let Err(error) = handover::store(&self.lifecycle.systemd, &state, &sockets) {
                let count = sockets.len();
                let reason = error.to_string();
                log::warn!("{NOT_HANDED_OVER} connections={count} reason={reason:?}");
                return;
            }
        }
        log_handed_over(sockets.len(), &closed);
    }

    fn take_client(&mut self, slot: u32) -> Result<(SavedConnection, OwnedFd), &'static str> {
        let table = &mut self.clients.table;
        let mut core = Vec::new();
        let due_ms = self.core.replica.hand_over_conn(self.now, ConnId(slot), &mut core)?;
        if let Some(obstacle) = table.handover_obstacle(slot) {
            return Err(obstacle);
        }
        if self.clients.sasl.is_in_exchange(slot) {
            return Err("the client is still authenticating");
        }

        let conn = table.get(slot).expect("the caller passes an occupied slot");
        let peer = conn.peer;
        let accepted_wall_ms = conn.accepted_wall_ms;
        let received = conn.frames_received;
        let DetachedClient { socket, input, output, tls } = table.take_for_handover(slot)?;
        let saved = SavedConnection {
            due_ms,
            peer,
            accepted_wall_ms,
            received,
            input,
            output,
            core,
            tls,
            logins: self.clients.sasl.logins(slot),
            xid_aliases: self.clients.wide.remove(slot),
        };
        Ok((saved, socket))
    }

    /// Adopts the previous process's connections, subject to the usual connection limits. A TLS
    /// connection is adopted only if it would be admitted now. Call this before the first turn.
    pub fn adopt(&mut self, mut inherited: AdoptedConnections) {
        let withdrawn_sessions = self.discard_withdrawn(&mut inherited);
        self.adopt_admitted(inherited);
        self.begin_ending_sessions(withdrawn_sessions);
    }

    /// Closes the connections whose identities have been withdrawn, before the core can execute
    /// their saved requests. Returns the sessions that must end.
    fn discard_withdrawn(&self, inherited: &mut AdoptedConnections) -> Vec<i64> {
        let current = &self.withdrawals.checked;
        let previous = current.before_restart(std::mem::take(&mut inherited.users));
        let mut check = WithdrawalCheck::new(&previous, current);
        let mut sessions = Vec::new();
        let mut closed: BTreeMap<String, usize> = BTreeMap::new();
        inherited.conns.retain(|(conn, _)| {
            // The core closes a connection whose state is malformed.
            let Ok((session, ids)) = saved_identities(&conn.core) else { return true };
            let certificate = conn.tls.as_ref().and_then(|tls| tls.certificate.as_deref());
            let Some(withdrawal) = check.find(certificate, &conn.logins, &ids) else { return true };
            sessions.extend(withdrawal.ends_session.then_some(session));
            *closed.entry(withdrawal.reason).or_default() += 1;
            false
        });
        for (reason, count) in closed {
            handover::log_not_adopted(count, &reason);
        }
        sessions
    }

    fn adopt_admitted(&mut self, mut inherited: AdoptedConnections) {
        // At a connection limit, the clients with the most time to reconnect are closed.
        inherited.conns.sort_by_key(|(conn, _)| conn.due_ms);
        let mut readmission = match inherited.tls_admission.check(&self.clients.tls_admission) {
            Ok(()) => self.clients.table.tls_readmission().ok_or("TLS is turned off".to_owned()),
            Err(change) => Err(change.to_string()),
        };

        if let Ok(readmission) = &mut readmission {
            let now_ms = clock::now().mono_ms;
            readmission.verify_chains(inherited.conns.iter().filter_map(|(conn, _)| {
                Some((conn.tls.as_ref()?.certificate.as_deref()?, conn.due_ms - now_ms))
            }));
        }

        let mut states = Vec::new();
        let mut tls_conns = Vec::new();
        let mut closed: BTreeMap<String, usize> = BTreeMap::new();
        for (conn, socket) in inherited.conns {
            let uses_tls = conn.tls.is_some() && !self.clients.is_unified;
            match self.adopt_client(conn, socket, &mut readmission) {
                Ok((conn, state)) => {
                    tls_conns.extend(uses_tls.then_some(conn));
                    states.push((conn, state));
                }
                Err(reason) => *closed.entry(reason).or_default() += 1,
            }
        }
        for (reason, count) in closed {
            handover::log_not_adopted(count, &reason);
        }

        if states.is_empty() {
            return;
        }

        // Verifying thousands of certificates takes long enough to matter for the holds.
        self.now = clock::now();
        let conns: Vec<_> = states.iter().map(|(conn, core)| (*conn, &core[..])).collect();
        self.step(Event::ConnectionsAdopted { head: &inherited.head, conns: &conns });
        for conn in tls_conns {
            self.step(Event::ClientUsesTls { conn });
        }
    }

    /// Adds one connection to the table, and returns its ID and the core's state for it.
    fn adopt_client(
        &mut self,
        conn: SavedConnection,
        socket: OwnedFd,
        readmission: &mut Result<TlsReadmission, String>,
    ) -> Result<(ConnId, Vec<u8>), String> {
        let tls = match (conn.tls, readmission) {
            (None, _) => None,
            (Some(_), Err(reason)) => return Err(reason.clone()),
            (Some(_), _) if conn.due_ms <= clock::now().mono_ms => return Err(TOO_LATE.to_owned()),
            (Some(tls), Ok(readmission)) => Some(readmission.readmit(tls, conn.peer.ip())?),
        };

        // The connection needs no handshake, whichever port it came from.
        let socket = mio::net::TcpStream::from_std(socket.into());
        let accepted = (socket, conn.peer, PortTlsMode::Plain);
        let slot = self.clients.admit(accepted, self.poll.registry(), self.now);
        let slot = slot.ok_or("a connection limit was reached")?;
        let counts = (conn.accepted_wall_ms, conn.received);
        let width = if conn.xid_aliases.is_some() { XidWidth::Wide } else { XidWidth::Narrow };
        self.clients.table.restore_connection(slot, conn.input, &conn.output, tls, counts, width);
        if let Some(aliases) = conn.xid_aliases {
            self.clients.wide.insert(slot, aliases);
        }
        self.clients.sasl.restore_logins(slot, conn.logins);
        Ok((ConnId(slot), conn.core))
    }
}

fn log_handed_over(connections: usize, closed: &BTreeMap<&str, usize>) {
    let count: usize = closed.values().sum();
    let mut line = format!("{HANDED_OVER} connections={connections} closed={count}");
    if count > 0 {
        let reasons =
            Vec::from_iter(closed.iter().map(|(reason, count)| format!("{reason} ({count})")));
        line += &format!(" reason={:?}", reasons.join("; "));
    }
    if connections > 0 {
        line += " (the saved connections stay open only if the server restarts immediately)";
    }
    if connections + count > 0 {
        log::info!("{line}");
    }
}
