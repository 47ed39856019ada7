//! How connections end, and when their slots are free again.

use std::net::SocketAddr;

use zk_core::refusal::Cause;

use super::Clients;
use crate::net::clients::conn::{Conn, Place};
use crate::net::clients::io_thread::Order;
use crate::net::clients::pause::PauseReason;
use crate::net::stream::reset_on_close;

/// Clients that have hung up and are closed in one turn. Thousands at once would keep the others waiting.
const PARTING_PER_TURN: usize = 64;

impl Clients {
    /// Moves some of the clients that have hung up to `ready`: one more for each that was
    /// `accepted` in this turn, so that connections end as fast as they arrive.
    pub fn ready_parting(&mut self, accepted: usize) {
        let count = self.parting.len().min(PARTING_PER_TURN + accepted);
        self.ready.extend(self.parting.drain(..count));
    }

    /// Closes a client when everything queued has been sent, or after a while if it doesn't read.
    pub fn close(&mut self, slot: u32, now_ms: i64) {
        let deadline = now_ms + self.limits.handshake_ms;
        let Some(conn) = self.get_mut(slot) else { return };
        if conn.pause.is_closing() {
            return;
        }

        conn.pause.insert(PauseReason::Closing);
        let is_sent = conn.queue.is_empty() && !conn.place.owes() && !conn.io.blocked;
        // Only its thread knows whether a handed-off socket is full.
        if !is_sent || conn.place.is_handed_off() {
            conn.flush_until_ms = deadline;
            let generation = conn.generation;
            self.deadlines.push_back((deadline, slot, generation));
        }

        // A server that loses its leader closes all clients, which takes several turns.
        self.make_dirty(slot);
    }

    /// Prevents the kernel from keeping a client's unread output for minutes after the close.
    pub(super) fn discard_output_on_close(&mut self, slot: u32) {
        let Some(conn) = self.get_mut(slot) else { return };
        if let Some(stream) = conn.place.stream() {
            reset_on_close(stream.socket());
        } else if let Some(threads) = &mut self.threads {
            threads.order(slot, Order::ResetOnClose);
        }
    }

    /// Ends a connection at once; what was queued for it is lost.
    pub fn drop_now(&mut self, slot: u32) {
        if self.budget.is_limited() && self.get(slot).is_some_and(Conn::has_unsent) {
            self.discard_output_on_close(slot);
        }
        let Some(mut conn) = self.slots.get_mut(slot as usize).and_then(Option::take) else {
            return;
        };
        match (&mut conn.place, &mut self.threads) {
            (Place::Loop(stream), _) => {
                let buffer = self.shared.last_mut().map_or(&mut [][..], Vec::as_mut_slice);
                stream.leave(conn.pause.is_closing(), buffer, &mut conn.io);
            }
            (Place::Thread(_), Some(threads)) => {
                threads.order(slot, Order::Drop);
            }
            (Place::Thread(_), None) => unreachable!("slot {slot} is handed off without a thread"),
        }

        self.forget_handshake(&conn);
        self.input_bytes -= conn.partial.len();
        self.output_bytes -= conn.queue.len();
        self.large_bytes -= conn.large_bytes;
        self.live -= 1;
        let ip = conn.peer.ip();
        if let Some(count) = self.per_ip.get_mut(&ip) {
            *count -= 1;
            if *count == 0 {
                self.per_ip.remove(&ip);
            }
        }
        self.gone.push((slot, (!conn.pause.is_closing()).then_some(conn.peer)));
    }

    /// Takes a closed connection that has not been reported to the core: its slot, and its address unless
    /// it was closed in order.
    pub fn pop_gone(&mut self) -> Option<(u32, Option<SocketAddr>)> {
        self.gone.pop()
    }

    /// Whether a closed connection has yet to be reported to the core.
    pub fn has_gone(&self) -> bool {
        !self.gone.is_empty()
    }

    /// The core knows that the client of this slot is gone; the slot may be used again.
    pub fn release(&mut self, slot: u32) {
        debug_assert!(self.get(slot).is_none());
        self.free.push(slot);
    }

    /// Closes each client that has not sent its first frame, or read its last reply, in time.
    pub fn expire(&mut self, now_ms: i64) {
        while let Some(&(deadline, slot, generation)) = self.deadlines.front() {
            if deadline > now_ms {
                break;
            }
            self.deadlines.pop_front();
            let Some(conn) = self.get(slot) else { continue };
            // The deadline of the handshake may come while the connection closes.
            let is_overdue = if conn.pause.is_closing() {
                deadline >= conn.flush_until_ms
            } else {
                !conn.framing.is_greeted()
            };
            if conn.generation == generation && is_overdue {
                if !conn.pause.is_closing() {
                    self.counters.handshake_late += 1;
                    let reason = "it has asked for no session within nio.sessionlessCnxnTimeout";
                    self.note_refusal(slot, Cause::Late, reason);
                }
                self.drop_now(slot);
            }
        }
    }

    /// When [`Clients::expire`], [`Clients::take_unread`] or [`Clients::check_budget`] is due,
    /// `Now::mono_ms`.
    pub fn deadline_ms(&self) -> Option<i64> {
        let expiry = self.deadlines.front().map(|&(deadline, ..)| deadline);
        [expiry, self.held.deadline_ms(), self.budget.deadline_ms()].into_iter().flatten().min()
    }
}
