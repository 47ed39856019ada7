//! The core as the loop drives it: its effects, and when it gets a tick.

use zk_core::{ConnId, Effect, Effects, Event, Now, Recovered, Replica};

use super::AT_ONCE;
use crate::sys::clock;

/// Turns after a stall in which clients are read before the core gets a tick.
const STALL_TURNS_MAX: u32 = 256;
/// Memory of effects that is kept for the next turn.
const EFFECT_BYTES_KEPT_MAX: usize = 4 << 20;

/// What time has made due.
pub enum Due {
    Nothing,
    Tick,
    /// The first tick, and a snapshot that shortens the next start.
    Snapshot,
}

/// The replica, with the effects that the loop has yet to carry out.
pub struct Core {
    pub(super) replica: Replica,
    pub(super) effects: Effects,
    /// The time of the last step; session deadlines are relative to it.
    stepped: Now,
    wants_snapshot: bool,
    /// The remaining turns after a stall in which the core gets no tick.
    stall_turns: u32,
}

impl Core {
    /// `wants_snapshot`: whether to take a snapshot with the first tick.
    pub fn new(replica: Replica, wants_snapshot: bool) -> Core {
        Core {
            replica,
            effects: Effects::new(),
            stepped: clock::now(),
            wants_snapshot,
            stall_turns: 0,
        }
    }

    pub(super) fn deadline_ms(&self) -> i64 {
        if self.is_after_stall() || self.wants_snapshot {
            AT_ONCE
        } else {
            self.replica.deadline(self.stepped)
        }
    }

    #[inline]
    pub(super) fn step(&mut self, now: Now, event: Event<'_>) {
        self.stepped = now;
        self.replica.step(now, event, &mut self.effects);
    }

    pub(super) fn stepped_ms(&self) -> i64 {
        self.stepped.mono_ms
    }

    /// After a stall the clients are read before the next tick, so that no session expires whose
    /// client has sent something meanwhile.
    pub(super) fn on_stall(&mut self) {
        self.stall_turns = STALL_TURNS_MAX;
    }

    pub(super) fn is_after_stall(&self) -> bool {
        self.stall_turns > 0
    }

    pub(super) fn end_stall(&mut self) {
        self.stall_turns = 0;
    }

    /// Called once a turn. A turn in which the network threads catch up does not count.
    pub(super) fn take_due(&mut self, now_ms: i64, threads_catch_up: impl FnOnce() -> bool) -> Due {
        if self.is_after_stall() {
            if !threads_catch_up() {
                self.stall_turns -= 1;
            }
            Due::Nothing
        } else if std::mem::take(&mut self.wants_snapshot) {
            Due::Snapshot
        } else if now_ms >= self.replica.deadline(self.stepped) {
            Due::Tick
        } else {
            Due::Nothing
        }
    }

    /// Whether the newest effects mean that the client's next request must wait.
    #[inline]
    pub(super) fn must_stop_reading(&self, conn: ConnId, seen: &mut usize) -> bool {
        let new_effects = &self.effects.list[*seen..];
        *seen = self.effects.list.len();
        new_effects.iter().any(|effect| match effect {
            Effect::Pause { conn: target } | Effect::Close { conn: target } => *target == conn,
            _ => false,
        })
    }

    /// Empties the effects' buffer, and frees it after a huge reply.
    #[inline]
    pub(super) fn forget_bytes(&mut self) {
        let bytes = &mut self.effects.bytes;
        bytes.clear();
        if bytes.capacity() > EFFECT_BYTES_KEPT_MAX {
            *bytes = Vec::new();
        }
    }

    /// Frees the memory that many clients have needed.
    pub(super) fn shrink(&mut self) {
        self.replica.shrink();
        self.effects.list.shrink_to_fit();
        self.effects.bytes.shrink_to_fit();
    }

    /// Goes on from another state, with the same settings and metrics.
    pub(super) fn replace(&mut self, state: Recovered, now: Now) {
        let measures = std::mem::take(self.replica.measures());
        self.replica = Replica::new(self.replica.config().clone(), state, now);
        *self.replica.measures() = measures;
        self.stepped = now;
    }
}
