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
