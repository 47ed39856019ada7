//! Limits the bulk writes that this server's clients have in progress.
//!
//! Transactions commit in order, so every write waits for all earlier ones. The *write window*
//! keeps that queue only as deep as throughput needs. Like a delay-based TCP window, it is adjusted
//! once per round trip, until writes take a few times their *base latency*, which is their
//! latency without a queue. Slow disks and long links therefore get a larger window.
//!
//! Flooded servers must agree on the base latency, or the one with the highest would crowd out the
//! others. They can only measure it while nobody causes a queue, so they all *probe* at the same
//! time by using their smallest window. The time in the transactions tells them when.
//!
//! The window is only advice to the shell, which leaves further bulk writes unread. It never
//! changes the result of a request. All sizes are in the units of `request::cost`.

use zk_wire::Op;

use crate::conn::ClientConn;
use crate::pending::UnappliedWrite;
use crate::request::cost::write_cost;

/// The work that a connection may have in progress without using the window. It corresponds to
/// about 14 small writes, or 15 KiB of data.
const INTERACTIVE_COST_MAX: usize = 64 << 10;
/// The smallest window, which fits about 50 small writes.
const SIZE_MIN: usize = 256 << 10;
/// A round with at most this much work measures the base latency. It leaves space for several
/// servers that have the smallest window.
const UNLOADED_COST_MAX: usize = 6 * SIZE_MIN;
/// The shortest time between two probes. A probe leaves the ensemble almost idle for one or two
/// commits, so the time doubles up to `PROBE_INTERVALS_MAX` times this until it has enough rounds.
const PROBE_INTERVAL_MS: i64 = 5000;
const PROBE_INTERVALS_MAX: usize = 8;
const ROUNDS_PER_PROBE: usize = 24;
/// A window takes part in probes after this many rounds of bulk writes without a break. A shorter
/// batch ends before its queue matters, and would only be delayed.
const FLOOD_ROUNDS: usize = 4;
/// The work per millisecond that a probe assumes for writes which it could not hold back. It
/// corresponds to about 18,000 small writes or 20 MB per second.
const ASSUMED_COST_PER_MS: usize = 80 << 10;
/// The work per millisecond that a probe assumes for the data of its own write, which is about
/// 100 MB per second. The base latency is meant for small writes, because quiet clients make those.
const TRANSFER_COST_PER_MS: usize = 400 << 10;
/// At most this fraction of a write's latency is attributed to its data.
const TRANSFER_SHARE_DIVISOR: usize = 2;
/// The target latency as a multiple of the base latency. Group commit alone doubles the latency,
/// and slow disks also need large batches.
const TARGET_FACTOR: usize = 4;
const TARGET_MS_MIN: usize = 12;
/// A window takes its ideal size in one step while the target is at least this multiple of the
/// latency. Otherwise it moves halfway.
const FAST_GROWTH_FACTOR: usize = 3;
/// The disks or links have probably become slower when both the window and the rate have fallen to
/// this many thirds of their peaks.
const SLOWDOWN_THIRDS: usize = 2;
/// A probe treats a rise by up to this fraction of the base latency, plus a millisecond, as noise.
const NOISE_DIVISOR: usize = 4;
/// A probe under load takes at least this fraction of its latency as the base latency.
const LOADED_BASE_DIVISOR: usize = 3;
/// A base latency that rises by more than this factor may have been measured during a stall.
const JUMP_FACTOR: usize = 2;
/// A window grows whatever the latency while its writes are less than one in this many parts of the
/// ensemble's work. This evens out the windows, and keeps writes that no window limits, such as
/// writes through a ZooKeeper member, from crowding out this server's writes.
const FAIR_PARTS: usize = 4;
/// Slows that growth, so that such a window keeps about a ninth of the work at any latency.
const SHORTFALL_DIVISOR: usize = 10;
/// The work that an idle window accepts until its first reply. ZooKeeper's C client closes its
/// socket at the first reply after `zookeeper_close`, which discards the requests that are unread.
const BURST_COST_MAX: usize = 8 << 20;
/// The window is idle after it has been empty for this long.
const IDLE_AFTER_MS: i64 = 50;

/// Returns how much of the window a write takes, which is 0 unless it is a bulk write.
#[inline]
pub(super) fn bulk_cost(conn: &ClientConn, op: Op, bytes: usize) -> u32 {
    let cost = write_cost(op, bytes);
    // Assume that the connection's unanswered requests are similar.
    let is_bulk = (conn.waiting.len() + conn.throttled + 1) * cost > INTERACTIVE_COST_MAX;
    if is_bulk && op != Op::CLOSE_SESSION { u32::try_from(cost).unwrap_or(u32::MAX) } else { 0 }
}

/// The measurements from the submission of one write until it is answered.
#[derive(Debug, Default)]
struct WindowRound {
    started_ms: i64,
    is_complete: bool,
    used_max: usize,
    answered: usize,
    answered_cost: usize,
    total_latency_ms: usize,
    /// The lowest latency, less the time for that write's data.
    least_latency_ms: usize,
    /// The cost of the applied transactions from the clients of all servers.
    applied_cost: usize,
    /// The same, with at most `SIZE_MIN` for each. Even the smallest window admits one write of any
    /// size, so a large write is not a queue.
    applied_load: usize,
}

/// A measurement of the base latency, during which the window is limited to `SIZE_MIN`.
#[derive(Clone, Copy, Debug)]
struct Probe {
    /// Whether the other servers are probing too.
    is_shared: bool,
    first_latency_ms: Option<usize>,
}

#[derive(Debug)]
pub(super) struct WriteWindow {
    size: usize,
    /// The cost of the unanswered bulk writes, including writes of clients that have disconnected.
    used: usize,
    /// The time from which an empty window is idle.
    idle_from_ms: i64,
    /// Whether no bulk write has been answered since the window was idle.
    is_burst: bool,
    /// The number of rounds since the window was idle.
    busy_rounds: usize,
    /// The average latency in the last round that was not a probe.
    latency_ms: usize,
    /// The largest part of `size` that was used since the last probe.
    peak_used: usize,
    /// The ensemble's highest work per millisecond since the last probe.
    peak_rate: usize,
    /// The base latency, or 0 until the first round is complete.
    base_latency_ms: usize,
    /// Whether a probe has more than doubled the base latency since the last regular probe. The
    /// cause may have been a stall, so this window does not skip the next one.
    has_base_jumped: bool,
    /// The time of the last applied transaction, divided by `PROBE_INTERVAL_MS`.
    probe_number: Option<i64>,
    probe: Option<Probe>,
    round: Option<WindowRound>,
}

impl WriteWindow {
    pub fn new() -> WriteWindow {
        WriteWindow {
            size: SIZE_MIN,
            used: 0,
            idle_from_ms: i64::MIN,
            is_burst: false,
            busy_rounds: 0,
            latency_ms: 0,
            peak_used: 0,
            peak_rate: 0,
            base_latency_ms: 0,
            has_base_jumped: false,
            probe_number: None,
            probe: Some(Probe { is_shared: false, first_latency_ms: None }),
            round: None,
        }
    }

    #[inline]
    pub fn is_full(&self) -> bool {
        let size = if self.probe.is_some() { SIZE_MIN } else { self.size };
        self.used >= size && (!self.is_burst || self.used >= BURST_COST_MAX)
    }

    #[inline]
    pub fn on_submitted(&mut self, bulk_cost: u32, now_ms: i64) {
        if self.used == 0 && now_ms >= self.idle_from_ms {
            self.busy_rounds = 0;
            // Before the first round, a burst's latency would become the base latency.
            self.is_burst |= self.base_latency_ms > 0;
        }
        self.used += bulk_cost as usize;
        let round = self.round.get_or_insert_with(|| WindowRound {
            started_ms: now_ms,
            least_latency_ms: usize::MAX,
            ..WindowRound::default()
        });
        round.used_max = round.used_max.max(self.used);
    }

    /// Records a transaction from the clients of any server. `time_ms` is the time in its header.
    #[inline]
    pub fn on_applied(&mut self, op: Op, bytes: usize, time_ms: i64) {
        let probe_number = time_ms / PROBE_INTERVAL_MS;
        if self.probe_number.replace(probe_number).is_some_and(|last| last != probe_number) {
            self.begin_regular_probe_if_due(probe_number);
        }
        if let Some(round) = &mut self.round {
            let cost = write_cost(op, bytes);
            round.applied_cost += cost;
            round.applied_load += cost.min(SIZE_MIN);
        }
    }

    #[cold]
    fn begin_regular_probe_if_due(&mut self, probe_number: i64) {
        // All servers see about the same latency, so they skip the same probes.
        let intervals = (ROUNDS_PER_PROBE * self.latency_ms).div_ceil(PROBE_INTERVAL_MS as usize);
        let intervals = intervals.next_power_of_two().min(PROBE_INTERVALS_MAX);
        let is_flooded = self.used > 0 && self.busy_rounds >= FLOOD_ROUNDS;
        let is_shared = probe_number % intervals as i64 == 0;
        if is_flooded && (is_shared || self.has_base_jumped) {
            self.has_base_jumped = false;
            self.round = None;
            self.probe = Some(Probe { is_shared, first_latency_ms: None });
        }
    }

    #[inline]
    pub fn on_answered(&mut self, write: &UnappliedWrite, now_ms: i64) {
        if write.bulk_cost > 0 {
            // The write may be from an earlier leader's time, before this window existed.
            self.used = self.used.saturating_sub(write.bulk_cost as usize);
            self.is_burst = false;
            self.idle_from_ms = now_ms + IDLE_AFTER_MS;
        }
        // A window in use is sized by its own writes, which may be slower than small ones.
        if let Some(round) = &mut self.round
            && write.client.is_some()
            && (write.bulk_cost > 0 || self.used == 0)
        {
            let latency_ms = usize::try_from(now_ms - write.arrived_ms).unwrap_or(0);
            round.answered += 1;
            round.answered_cost += write.bulk_cost as usize;
            round.total_latency_ms += latency_ms;
            let transfer_ms = (write.bulk_cost as usize / TRANSFER_COST_PER_MS)
                .min(latency_ms / TRANSFER_SHARE_DIVISOR);
            round.least_latency_ms = round.least_latency_ms.min(latency_ms - transfer_ms);
            round.is_complete |= write.arrived_ms >= round.started_ms;
        }
    }

    /// Resizes the window if the round is complete. Call this after a batch of transactions.
    pub fn adjust(&mut self) {
        let Some(round) = self.round.take_if(|round| round.is_complete) else { return };
        self.busy_rounds += 1;
        match self.probe.take() {
            Some(probe) => self.continue_probe(probe, &round),
            None => self.resize(&round),
        }
    }

    fn resize(&mut self, round: &WindowRound) {
        let latency_ms = (round.total_latency_ms / round.answered).max(1);
        self.latency_ms = latency_ms;
        self.base_latency_ms = self.base_latency_ms.min(latency_ms);
        let target_ms = TARGET_MS_MIN.max(TARGET_FACTOR * self.base_latency_ms);

        // The ideal size meets the target at this round's rate. Scaling the current size instead
        // would overshoot, because the latency lags behind it.
        let ideal = round.answered_cost.saturating_mul(target_ms) / latency_ms;
        let used = round.used_max.min(self.size);
        let is_far_below_target = FAST_GROWTH_FACTOR * latency_ms <= target_ms;
        let size = if is_far_below_target { ideal } else { used.midpoint(ideal) };
        let shortfall = round.applied_cost.saturating_sub(FAIR_PARTS * round.answered_cost);
        let size = size.min(TARGET_FACTOR * used) + shortfall / SHORTFALL_DIVISOR;

        let rate = round.applied_cost / latency_ms;
        self.peak_used = self.peak_used.max(used);
        self.peak_rate = self.peak_rate.max(rate);
        if latency_ms < target_ms {
            self.size = self.size.max(size);
            return;
        }

        self.size = size.max(SIZE_MIN);
        // A queue does not lower the rate, so the disks or links have probably become slower.
        let has_fallen = |value: usize, peak: usize| 3 * value <= SLOWDOWN_THIRDS * peak;
        let is_slower = has_fallen(self.size, self.peak_used) && has_fallen(rate, self.peak_rate);
        if is_slower || self.size == SIZE_MIN {
            self.probe = Some(Probe { is_shared: false, first_latency_ms: None });
        }
    }

    fn continue_probe(&mut self, probe: Probe, round: &WindowRound) {
        let old_ms = self.base_latency_ms;
        let latency_ms = round.least_latency_ms.min(probe.first_latency_ms.unwrap_or(usize::MAX));
        let excess_load = round.applied_load.saturating_sub(UNLOADED_COST_MAX);

        // A smaller rise is noise. With a base of 3 ms, it would still add a third to the queue.
        let has_risen = old_ms == 0 || latency_ms > old_ms + old_ms / NOISE_DIVISOR + 1;

        // The first write of a probe may still wait behind the queues of other servers, and one
        // slow sync is common.
        let is_doubtful = excess_load > 0 || has_risen;
        if is_doubtful && old_ms > 0 && probe.first_latency_ms.is_none() {
            self.probe = Some(Probe { first_latency_ms: Some(latency_ms), ..probe });
            return;
        }

        if excess_load == 0 {
            self.base_latency_ms =
                if has_risen { latency_ms } else { latency_ms.min(old_ms) }.max(1);
        } else if probe.is_shared {
            // The load comes from writes that no window limits. If they explain the latency, this
            // server's writes may still add a third to it.
            let queue_ms = excess_load / ASSUMED_COST_PER_MS;
            self.base_latency_ms =
                latency_ms.saturating_sub(queue_ms).max(latency_ms / LOADED_BASE_DIVISOR).max(1);
        } else if old_ms == 0 {
            // The queue may belong to other windows, so aim no higher than they do.
            self.base_latency_ms = (latency_ms / TARGET_FACTOR).max(1);
        }
        self.has_base_jumped |=
            excess_load == 0 && old_ms > 0 && self.base_latency_ms > JUMP_FACTOR * old_ms;
        (self.peak_used, self.peak_rate) = (0, 0);
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
