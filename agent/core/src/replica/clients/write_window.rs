//! Limits the bulk writes that this server's clients have in progress.
//!
//! Transactions commit in order, so every write waits for all earlier ones. The *write window*
//! keeps that queue only as deep as throughput needs. Like a delay-based TCP window, it is adjusted
//! once per round trip, until writes take a few times their *base latency*, which is their
//! latency without a queue. Slow disks and long links therefore get a larger window.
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
/// The work per millisecond that an ensemble is assumed to manage without a queue, unless it has
/// proved to be slower. It corresponds to about 18,000 small writes or 20 MB per second.
const UNLOADED_COST_PER_MS: usize = 80 << 10;
/// The target latency as a multiple of the base latency. Group commit alone doubles the latency,
/// and slow disks also need large batches.
const TARGET_FACTOR: usize = 4;
const TARGET_MS_MIN: usize = 12;
/// The window is at least the ensemble's work per round divided by this number. Otherwise, writes
/// that no window limits, such as writes through a ZooKeeper member, would crowd it out.
const SHARE_DIVISOR: usize = 12;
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
    /// The time from which an empty window is idle.
    idle_from_ms: i64,
    /// Whether no bulk write has been answered since the window was idle.
    is_burst: bool,
    base_latency_ms: usize,
    /// The latency in the most recent unloaded round.
    unloaded_latency_ms: usize,
    /// The ensemble's work per millisecond when this window last grew until it caused a queue.
    capacity_per_ms: usize,
    is_growing: bool,
    round: Option<WindowRound>,
}

impl WriteWindow {
    pub fn new() -> WriteWindow {
        WriteWindow {
            size: SIZE_MIN,
            used: 0,
            idle_from_ms: i64::MIN,
            is_burst: false,
            base_latency_ms: usize::MAX,
            unloaded_latency_ms: usize::MAX,
            capacity_per_ms: usize::MAX,
            is_growing: false,
            round: None,
        }
    }

    #[inline]
    pub fn is_full(&self) -> bool {
        self.used >= self.size && (!self.is_burst || self.used >= BURST_COST_MAX)
    }

    #[inline]
    pub fn on_submitted(&mut self, bulk_cost: u32, now_ms: i64) {
        // Before the first unloaded round, a burst's latency would become the base latency.
        let knows_base = self.unloaded_latency_ms != usize::MAX;
        self.is_burst |= knows_base && self.used == 0 && now_ms >= self.idle_from_ms;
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
        if write.bulk_cost > 0 {
            // The write may be from an earlier leader's time, before this window existed.
            self.used = self.used.saturating_sub(write.bulk_cost as usize);
            self.is_burst = false;
            self.idle_from_ms = now_ms + IDLE_AFTER_MS;
        }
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
        let size_min = SIZE_MIN.max(round.applied_cost / SHARE_DIVISOR);
        // Slow rounds collect many writes that no window limits. Once this window has shrunk, they
        // are unloaded too if their work is too little to explain their latency. Without the known
        // capacity, flooded servers would keep mistaking each other's queue for slow commits.
        let has_shrunk = self.size <= 2 * size_min;
        let cost_per_ms = round.applied_cost / latency_ms.max(1);
        let is_light = cost_per_ms <= UNLOADED_COST_PER_MS.min(self.capacity_per_ms / 2);
        if load <= UNLOADED_COST_MAX || (has_shrunk && is_light) {
            // Raising the base takes two such rounds, because one slow sync is common.
            self.base_latency_ms = std::mem::replace(&mut self.unloaded_latency_ms, latency_ms);
        }
        self.base_latency_ms = self.base_latency_ms.min(latency_ms);

        let target_ms = TARGET_MS_MIN.max(TARGET_FACTOR * self.base_latency_ms);
        let was_growing = std::mem::replace(&mut self.is_growing, latency_ms < target_ms);
        // The first round of a burst applies too little to show the capacity.
        let is_limiting =
            !has_shrunk && round.used_max >= self.size && round.applied_cost >= self.size / 2;
        if was_growing && is_limiting && (target_ms..2 * target_ms).contains(&latency_ms) {
            self.capacity_per_ms = cost_per_ms;
        }

        let used = round.used_max.min(self.size);
        let ideal = used.saturating_mul(target_ms) / latency_ms.max(1);
        // A minimum step keeps the window moving when the base latency has risen to the target.
        let step = used / 16;
        if latency_ms < target_ms {
            self.size = self.size.max(ideal.clamp(used + step, 2 * used));
        } else {
            self.size -= step.max((used - ideal) / 2);
        }
        self.size = self.size.max(size_min);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use zk_wire::header::RequestHeader;

    use super::*;
    use crate::hash::SeededRng;
    use crate::ids::{ClientHandle, ConnId};
    use crate::time::Now;

    /// Flooded servers whose writes pass through one bottleneck, followed by a fixed delay.
    struct FloodedEnsemble {
        windows: Vec<WriteWindow>,
        write_bytes: usize,
        /// The time that the bottleneck needs for one write.
        service_us: i64,
        busy_until_us: i64,
        now_ms: i64,
        /// The share of the bottleneck's time that goes to writes which no window limits.
        background_percent: i64,
        /// The bottleneck's time that those writes have yet to use.
        background_due_us: i64,
        /// The writes in commit order, with their commit times and servers.
        writes: VecDeque<(i64, Option<usize>, UnappliedWrite)>,
    }

    impl FloodedEnsemble {
        fn new(servers: i64, write_bytes: usize, service_us: i64) -> FloodedEnsemble {
            FloodedEnsemble {
                windows: (0..servers).map(|_| WriteWindow::new()).collect(),
                write_bytes,
                service_us,
                busy_until_us: 0,
                now_ms: 0,
                background_percent: 0,
                background_due_us: 0,
                writes: VecDeque::new(),
            }
        }

        /// Returns the latencies of the writes that were answered.
        fn run(&mut self, duration_ms: i64, delay_ms: i64) -> Vec<i64> {
            let mut latencies_ms = Vec::new();
            for _ in 0..duration_ms {
                self.now_ms += 1;
                while self.writes.front().is_some_and(|(due_ms, ..)| *due_ms <= self.now_ms) {
                    let (_, server, write) = self.writes.pop_front().unwrap();
                    for window in &mut self.windows {
                        window.on_applied(write.op, self.write_bytes);
                    }
                    if let Some(server) = server {
                        self.windows[server].on_answered(&write, self.now_ms);
                    }
                    latencies_ms.push(self.now_ms - write.arrived_ms);
                }
                self.background_due_us += 10 * self.background_percent;
                while self.background_due_us >= self.service_us {
                    self.background_due_us -= self.service_us;
                    self.submit(None, delay_ms);
                }
                for server in 0..self.windows.len() {
                    self.windows[server].adjust();
                    while !self.windows[server].is_full() {
                        self.submit(Some(server), delay_ms);
                    }
                }
            }
            latencies_ms
        }

        fn submit(&mut self, server: Option<usize>, delay_ms: i64) {
            let client = Some(ClientHandle { conn: ConnId(0), serial: 1 });
            let header = RequestHeader { xid: 1, op: Op::SET_DATA };
            let now = Now { mono_ms: self.now_ms, ..Now::default() };
            let mut write = UnappliedWrite::new(client, header, now);
            write.bulk_cost = write_cost(header.op, self.write_bytes) as u32;
            if let Some(server) = server {
                self.windows[server].on_submitted(write.bulk_cost, self.now_ms);
            }
            self.busy_until_us = self.busy_until_us.max(self.now_ms * 1000) + self.service_us;
            self.writes.push_back((self.busy_until_us / 1000 + delay_ms, server, write));
        }
    }

    /// Goal: a flood keeps its throughput without a long queue, whatever the hardware.
    /// Method: draw the server count, the write size, the speed and a load that no window limits,
    /// and change the delay twice. Some single servers have a throttled disk.
    #[test]
    fn the_window_keeps_the_bottleneck_busy_and_its_queue_short() {
        for seed in 0..40 {
            let mut rng = SeededRng::new(seed);
            let servers = 1 + rng.below(5) as i64;
            let write_bytes = [100, 10_000, 500_000][rng.below(3) as usize];
            let cost = write_cost(Op::SET_DATA, write_bytes) as i64;
            let slowdown = if servers == 1 && seed % 2 == 0 { 10 } else { 1 };
            let service_us = cost * slowdown * (2 + rng.below(5) as i64) / 1000;
            let mut ensemble = FloodedEnsemble::new(servers, write_bytes, service_us);
            ensemble.background_percent = [0, 7][rng.below(2) as usize];
            let mut longest_delay_ms = 0;
            for _ in 0..3 {
                let delay_ms = [1, 4, 12, 60][rng.below(4) as usize];
                longest_delay_ms = longest_delay_ms.max(delay_ms);
                // Relearning the base latency and growing again takes a few dozen rounds.
                ensemble.run(8000, delay_ms);
                let latencies_ms = ensemble.run(1000, delay_ms);
                let busy_percent = latencies_ms.len() as i64 * service_us / 10_000;
                assert!(busy_percent >= 90, "seed {seed}: the bottleneck is {busy_percent}% busy");

                let worst_ms = latencies_ms.into_iter().max().unwrap();
                let limit_ms = 50 + 6 * (longest_delay_ms + servers * service_us / 1000);
                assert!(worst_ms <= limit_ms, "seed {seed}: {worst_ms} ms exceed {limit_ms} ms");
            }
        }
    }

    /// Goal: floods on several servers of a slow ensemble do not keep raising each other's target.
    #[test]
    fn competing_windows_settle_on_a_slow_disk() {
        for (servers, write_bytes) in [(2, 100), (2, 10_000), (3, 10_000), (3, 100_000)] {
            let service_us = write_cost(Op::SET_DATA, write_bytes) as i64 * 25 / 1000;
            let mut ensemble = FloodedEnsemble::new(1, write_bytes, service_us);
            for _ in 1..servers {
                ensemble.run(5000, 4);
                ensemble.windows.push(WriteWindow::new());
            }
            ensemble.run(20_000, 4);
            let settled_ms = ensemble.run(10_000, 4).into_iter().max().unwrap();
            let later_ms = ensemble.run(60_000, 4).into_iter().max().unwrap();
            assert!(
                2 * later_ms <= 3 * settled_ms,
                "{servers} servers, {write_bytes} bytes: {settled_ms} ms grew to {later_ms} ms"
            );
        }
    }

    #[test]
    fn a_slow_round_shows_the_capacity_only_if_it_applied_much_of_the_window() {
        let size = 4 << 20;
        for (applied_cost, capacity_per_ms) in [(4096, usize::MAX), (size, size / TARGET_MS_MIN)] {
            let round = WindowRound {
                is_complete: true,
                used_max: size,
                answered: 1,
                total_latency_ms: TARGET_MS_MIN,
                applied: 1,
                applied_cost,
                ..WindowRound::default()
            };
            let mut window = WriteWindow {
                size,
                unloaded_latency_ms: 1,
                is_growing: true,
                round: Some(round),
                ..WriteWindow::new()
            };
            window.adjust();
            assert_eq!(window.capacity_per_ms, capacity_per_ms, "after applying {applied_cost}");
        }
    }

    #[test]
    fn only_an_idle_window_accepts_a_burst() {
        let header = RequestHeader { xid: 1, op: Op::SET_DATA };
        let mut write = UnappliedWrite::new(None, header, Now::default());
        write.bulk_cost = 4 << 20;
        let mut window = WriteWindow { unloaded_latency_ms: 1, ..WriteWindow::new() };
        for (now_ms, is_full) in [(0, false), (1, true), (1 + IDLE_AFTER_MS, false)] {
            window.on_submitted(write.bulk_cost, now_ms);
            assert_eq!(window.is_full(), is_full, "at {now_ms} ms");
            window.on_answered(&write, now_ms);
        }
    }
}
