//! Keeps sessions alive while the server is not reading their pings.
//!
//! The server stops reading from a client if the core pauses it, if it has too much queued output,
//! if it waits for the write window or the audit log, or if it repeats an oversized request. The
//! core then sees none of its pings, so the event loop reports on its behalf that it is alive.
//!
//! A client with too much output counts as alive only if it reads some output or sends more data.
//! It is disconnected if its output exceeds the hard limit and it has stopped reading. A wait for the
//! audit log has no time limit either, so such a client counts as alive only if it sends more data.
//! If it sends none, it is disconnected in time to resume its session.

use std::collections::BTreeMap;

use super::ClientTable;
use super::threads::find_connection;
use crate::net::clients::io_thread::ClientSlotId;
use crate::net::clients::pause::ReadPauseReason;

/// The interval between liveness checks.
const CHECK_INTERVAL_MS: i64 = 100;
/// A client above the hard limit for output is disconnected if it reads nothing during this many
/// checks. Counting checks instead of time avoids blaming it for a stall of the server.
const STALLED_CHECKS_MAX: u8 = 50;
/// After the event loop has stopped reading for this long, clients on network threads are assumed
/// to be alive, because the loop cannot see whether they have sent anything.
const UNKNOWN_AFTER_MS: i64 = 1000;

/// The clients that need liveness checks, and the schedule for those checks.
#[derive(Debug, Default)]
pub(super) struct LivenessMonitor {
    clients: Vec<ClientSlotId>,
    /// For each client that waits for the audit log, when it last counted as alive or began to wait.
    audit_waits: BTreeMap<ClientSlotId, i64>,
    next_check_ms: i64,
    /// The time at which the event loop stopped reading from all clients, if it has stopped.
    reading_stopped_ms: Option<i64>,
}

impl LivenessMonitor {
    /// Returns the monitored clients, which include all that have paused before a request.
    pub fn monitored(&self) -> Vec<ClientSlotId> {
        self.clients.clone()
    }

    pub fn deadline_ms(&self) -> Option<i64> {
        (!self.clients.is_empty() || self.reading_stopped_ms.is_some())
            .then_some(self.next_check_ms)
    }
}

impl ClientTable {
    /// Includes a client in the liveness checks until it is resumed and has no incomplete request.
    pub(super) fn monitor_liveness(&mut self, slot: u32) {
        let Some(conn) = self.get_mut(slot) else { return };
        if !std::mem::replace(&mut conn.liveness.is_monitored, true) {
            let generation = conn.generation;
            self.liveness.clients.push((slot, generation));
        }
    }

    /// Starts the time within which a client that waits for the audit log must show that it is alive.
    pub(super) fn begin_audit_wait(&mut self, slot: u32, now_ms: i64) {
        let Some(conn) = self.get_mut(slot) else { return };
        let client = (slot, conn.generation);
        self.liveness.audit_waits.insert(client, now_ms);
    }

    /// Pauses a client that repeatedly sends oversized requests. Some clients, such as Kafka, retry
    /// as soon as they receive the error.
    pub fn on_oversized_request(&mut self, slot: u32) {
        let Some(conn) = self.get_mut(slot) else { return };
        conn.pause.on_oversized_request();
        if conn.pause.contains(ReadPauseReason::Oversized) {
            self.monitor_liveness(slot);
        }
    }

    /// Returns the clients that are alive even though none of their requests reach the core. The
    /// result is empty if no check is due.
    ///
    /// `is_reading` is whether the event loop reads from clients in this turn. `timeout_ms` returns
    /// the session timeout of the client in a slot.
    #[inline]
    pub fn check_liveness(
        &mut self,
        now_ms: i64,
        is_reading: bool,
        timeout_ms: impl Fn(u32) -> i32,
    ) -> Vec<u32> {
        let monitor = &mut self.liveness;
        if is_reading {
            monitor.reading_stopped_ms = None;
        } else if monitor.reading_stopped_ms.is_none() {
            monitor.reading_stopped_ms = Some(now_ms);
        }
        if monitor.deadline_ms().is_none_or(|due_ms| now_ms < due_ms) {
            return Vec::new();
        }

        monitor.next_check_ms = now_ms + CHECK_INTERVAL_MS;
        let mut alive = self.check_monitored(now_ms, timeout_ms);
        self.remove_resumed_writers();
        if let Some(since_ms) = self.liveness.reading_stopped_ms {
            let is_unknown = now_ms - since_ms >= UNKNOWN_AFTER_MS;
            let waiting = self.iter().filter(|(_, conn)| {
                !conn.io.hung_up && (conn.has_work() || is_unknown && conn.owner.is_handed_off())
            });
            alive.extend(waiting.map(|(slot, _)| slot));
        }
        alive
    }

    fn check_monitored(&mut self, now_ms: i64, timeout_ms: impl Fn(u32) -> i32) -> Vec<u32> {
        let mut alive = Vec::new();
        let mut audit_waits = std::mem::take(&mut self.liveness.audit_waits);
        for client @ (slot, _) in std::mem::take(&mut self.liveness.clients) {
            let Some(conn) = find_connection(&mut self.slots, client) else { continue };
            if conn.unsent() > conn.output_allowance_bytes() {
                conn.liveness.stalled_checks += 1;
                if conn.liveness.stalled_checks >= STALLED_CHECKS_MAX {
                    self.drop_for_overflow(slot, "has stopped reading");
                    continue;
                }
            }

            let has_waiting_input = !conn.pause.contains(ReadPauseReason::OutputFull)
                && !conn.pause.contains(ReadPauseReason::AuditLog)
                && !conn.is_served()
                && conn.has_input();
            if (std::mem::take(&mut conn.liveness.was_active) || has_waiting_input)
                && !conn.io.hung_up
            {
                audit_waits.remove(&client);
                alive.push(slot);
            }
            // Its pings may be stuck behind its writes, and ZooKeeper's C client sends none while
            // it waits for a reply. Other clients ping after a third of the timeout.
            if conn.pause.contains(ReadPauseReason::AuditLog) {
                let alive_ms = audit_waits.remove(&client).unwrap_or(now_ms);
                if now_ms - alive_ms > i64::from(timeout_ms(slot)) * 2 / 5 {
                    self.drop_now(slot);
                    continue;
                }
                self.liveness.audit_waits.insert(client, alive_ms);
            }

            conn.pause.on_liveness_check();
            conn.liveness.is_monitored =
                !conn.pause.is_closing() && (!conn.is_served() || conn.has_partial_request());
            if conn.liveness.is_monitored {
                self.liveness.clients.push(client);
            }
            self.schedule_read(slot);
        }
        alive
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::settings::{PortTlsMode, SettingsSource, load};

    const TIMEOUT_MS: i32 = 10_000;

    /// Returns a table whose only client has unread input, and the listener at its other end.
    fn one_client() -> (ClientTable, TcpListener) {
        let overrides = vec![("dataDir".to_owned(), "/none".to_owned())];
        let limits = load(&SettingsSource::default().with_command_line(overrides)).unwrap().limits;
        let mut clients = ClientTable::new(limits, 1);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let arrival = (mio::net::TcpStream::connect(address).unwrap(), address, PortTlsMode::Plain);
        clients
            .admit(arrival, mio::Poll::new().unwrap().registry(), Default::default(), 0)
            .unwrap();
        clients.get_mut(0).unwrap().io.readable = true;
        (clients, listener)
    }

    #[test]
    fn a_wait_for_the_audit_log_ends_the_connection_after_two_fifths_of_a_timeout_without_data() {
        for (active_ms, dropped_ms) in [(None, 4100), (Some(3000), 7100)] {
            let (mut clients, _listener) = one_client();
            clients.wait_for_audit_log(0, 0);
            for now_ms in (CHECK_INTERVAL_MS..=dropped_ms).step_by(CHECK_INTERVAL_MS as usize) {
                let is_active = active_ms == Some(now_ms);
                clients.get_mut(0).expect("it was dropped too early").liveness.was_active =
                    is_active;
                let alive = clients.check_liveness(now_ms, true, |_| TIMEOUT_MS);
                assert_eq!(alive.len(), usize::from(is_active), "at {now_ms}");
            }
            assert_eq!(clients.count(), 0);
        }
    }

    #[test]
    fn a_client_is_read_again_without_a_time_limit_once_the_audit_log_has_caught_up() {
        let (mut clients, _listener) = one_client();
        clients.wait_for_audit_log(0, 0);
        assert!(!clients.is_served(0));
        clients.resume_audited_writers();
        assert!(clients.is_served(0));
        assert_eq!(clients.pop_ready(), Some(0));
        clients.check_liveness(60_000, true, |_| TIMEOUT_MS);
        assert_eq!((clients.count(), clients.liveness.deadline_ms()), (1, None));
    }

    #[test]
    fn unread_input_keeps_a_paused_client_alive_unless_the_pause_has_no_time_limit() {
        for (reason, has_input, has_hung_up, is_alive) in [
            (ReadPauseReason::Requested, true, false, true),
            (ReadPauseReason::Requested, false, false, false),
            (ReadPauseReason::Requested, true, true, false),
            (ReadPauseReason::WriteWindow, true, false, true),
            (ReadPauseReason::OutputFull, true, false, false),
            (ReadPauseReason::AuditLog, true, false, false),
        ] {
            let (mut clients, _listener) = one_client();
            let conn = clients.get_mut(0).unwrap();
            conn.pause.insert(reason);
            conn.io.readable = has_input;
            conn.io.hung_up = has_hung_up;
            clients.monitor_liveness(0);
            let alive = clients.check_liveness(0, true, |_| TIMEOUT_MS);
            assert_eq!(alive == [0], is_alive, "{reason:?} {has_input} {has_hung_up}");
        }
    }
}
