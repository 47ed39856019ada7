//! Limits the bulk writes that this server's clients have in progress.
//!
//! Transactions commit in order, so every write waits for all earlier ones. The *write window*
//! keeps that queue only as deep as throughput needs. Like a delay-based TCP window, it is adjusted
//! once per round trip, until writes take a little over twice their *base latency*, which is their
//! latency without a queue. Slow disks and long links therefore get a larger window.
//!
//! The window is only advice to the shell, which leaves further bulk writes unread. It never
//! changes the result of a request. All sizes are in the units of `request::cost`.

use zk_wire::Op;

use crate::conn::ClientConn;
use crate::pending::UnappliedWrite;
use crate::request::cost::write_cost;

/// A write is a bulk write if it costs more than this, which is about 15 KiB of data.
const INTERACTIVE_COST_MAX: usize = 64 << 10;
/// A write is also a bulk write if its connection has this many unanswered requests.
const PIPELINED_MIN: usize = 4;
/// The smallest window, which fits about 50 small writes.
const SIZE_MIN: usize = 256 << 10;
const SIZE_INITIAL: usize = 16 * SIZE_MIN;
/// A round with at most this much work measures the base latency. It leaves space for several
/// servers that have the smallest window.
const UNLOADED_COST_MAX: usize = 6 * SIZE_MIN;
/// The queueing delay that is accepted even if the base latency is close to zero.
const DELAY_MS: usize = 8;
/// The window is at least the ensemble's work per round divided by this number. Otherwise, writes
/// that no window limits, such as writes through a ZooKeeper member, would crowd it out.
const SHARE_DIVISOR: usize = 8;

/// Returns how much of the window a write takes, which is 0 unless it is a bulk write.
#[inline]
pub(super) fn bulk_cost(conn: &ClientConn, op: Op, bytes: usize) -> u32 {
    let cost = write_cost(op, bytes);
    let is_bulk = cost > INTERACTIVE_COST_MAX || conn.waiting.len() >= PIPELINED_MIN;
    if is_bulk && op != Op::CLOSE_SESSION { u32::try_from(cost).unwrap_or(u32::MAX) } else { 0 }
}

/// The measurements from the submission of one write until it is answered.
#[derive(Debug, Default)]
struct WindowRound {
    started_ms: i64,
    is_complete: bool,
    used_max: usize,
    answered: usize,
    total_latency_ms: usize,
    /// The number of applied transactions from the clients of all servers.
    applied: usize,
    applied_cost: usize,
}

#[derive(Debug)]
pub(super) struct WriteWindow {
    size: usize,
    /// The cost of the unanswered bulk writes, including writes of clients that have disconnected.
    used: usize,
    base_latency_ms: usize,
    round: Option<WindowRound>,
}

impl WriteWindow {
    pub fn new() -> WriteWindow {
        WriteWindow { size: SIZE_INITIAL, used: 0, base_latency_ms: usize::MAX, round: None }
    }

    #[inline]
    pub fn is_full(&self) -> bool {
        self.used >= self.size
    }

    #[inline]
    pub fn on_submitted(&mut self, bulk_cost: u32, now_ms: i64) {
        self.used += bulk_cost as usize;
        let round = self
            .round
            .get_or_insert_with(|| WindowRound { started_ms: now_ms, ..WindowRound::default() });
        round.used_max = round.used_max.max(self.used);
    }

    /// Records a transaction from the clients of any server.
    #[inline]
    pub fn on_applied(&mut self, op: Op, bytes: usize) {
        if let Some(round) = &mut self.round {
            round.applied += 1;
            round.applied_cost += write_cost(op, bytes);
        }
    }

    #[inline]
    pub fn on_answered(&mut self, write: &UnappliedWrite, now_ms: i64) {
        // A write may have been submitted under an earlier leader, before this window existed.
        self.used = self.used.saturating_sub(write.bulk_cost as usize);
        if let Some(round) = &mut self.round
            && write.client.is_some()
        {
            round.answered += 1;
            round.total_latency_ms += usize::try_from(now_ms - write.arrived_ms).unwrap_or(0);
            round.is_complete |= write.arrived_ms >= round.started_ms;
        }
    }

    /// Resizes the window if the round is complete. Call this after a batch of transactions.
    pub fn adjust(&mut self) {
        let Some(round) = self.round.take_if(|round| round.is_complete) else { return };
        let latency_ms = round.total_latency_ms / round.answered;

        // If the disks or links become slower, the window shrinks until a round is unloaded. Even
        // the smallest window admits one write of any size, so a large write is not a queue.
        let load = self.used + round.applied_cost.min(round.applied * SIZE_MIN);
        if load <= UNLOADED_COST_MAX || latency_ms < self.base_latency_ms {
            self.base_latency_ms = latency_ms;
        }

        let target_ms = 2 * self.base_latency_ms + DELAY_MS;
        let ideal = round.used_max.saturating_mul(target_ms) / latency_ms.max(1);
        if latency_ms <= target_ms {
            self.size = self.size.max(ideal.min(2 * round.used_max));
        } else if ideal < self.size && round.used_max > 0 {
            self.size = self.size.midpoint(ideal);
        }
        self.size = self.size.max(SIZE_MIN).max(round.applied_cost / SHARE_DIVISOR);
    }
}
