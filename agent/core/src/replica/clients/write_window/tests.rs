use zk_wire::Op;
use zk_wire::header::RequestHeader;

use super::model::{Delays, FloodedEnsemble, FloodedServer};
use super::{IDLE_AFTER_MS, PROBE_INTERVAL_MS, PROBE_INTERVALS_MAX, SIZE_MIN, WriteWindow};
use crate::hash::SeededRng;
use crate::ids::{ClientHandle, ConnId};
use crate::pending::UnappliedWrite;
use crate::time::Now;

const UNLIMITED: usize = usize::MAX;
/// The longest time between two probes.
const SETTLE_MS: i64 = PROBE_INTERVALS_MAX as i64 * PROBE_INTERVAL_MS;
const FAST: Delays = Delays { link_ms: 1, sync_ms: 1 };

fn link(link_ms: i64) -> Delays {
    Delays { link_ms, sync_ms: 0 }
}

/// Goal: a flood keeps its throughput without a long queue, whatever the hardware, and whatever
/// its latency used to be.
/// Method: draw the server count, the write size, the speed and a load that no window limits, and
/// change the delay twice. Some logs are throttled.
#[test]
fn the_window_keeps_the_log_busy_and_its_queue_short() {
    for seed in 0..12 {
        let mut rng = SeededRng::new(seed);
        let servers = 1 + rng.below(5) as i64;
        let write_bytes = [100, 10_000, 500_000][rng.below(3) as usize];
        let slowdown = if seed % 4 == 0 { 10 } else { 1 };
        let ns_per_cost = slowdown * (2 + rng.below(5) as i64);
        let demands = vec![UNLIMITED; servers as usize];
        let mut ensemble = FloodedEnsemble::new(&demands, write_bytes, ns_per_cost);
        ensemble.background_percent = [0, 7][rng.below(2) as usize];
        for _ in 0..3 {
            let delay_ms = [1, 4, 12, 60][rng.below(4) as usize];
            // A fast log has short rounds and so frequent probes, and is expensive to model.
            let is_fast = ensemble.service_us < 1000 && slowdown == 1;
            ensemble.run(if is_fast { 2 * PROBE_INTERVAL_MS } else { SETTLE_MS }, link(delay_ms));
            ensemble.run(PROBE_INTERVAL_MS, link(delay_ms));
            let busy_percent = ensemble.busy_percent();
            assert!(busy_percent >= 90, "seed {seed}: the log is {busy_percent}% busy");

            // The smallest windows alone may cause a queue on a slow log.
            let smallest_ms = (ensemble.service_us / 1000).max(ns_per_cost / 3);
            let limit_ms = 50 + 6 * delay_ms + 12 * servers * smallest_ms;
            let worst_ms = ensemble.worst_ms();
            assert!(worst_ms <= limit_ms, "seed {seed}: {worst_ms} ms exceed {limit_ms} ms");
        }
    }
}

/// Goal: no server is locked out, whichever latencies it has seen and whenever its flood begins.
/// Method: in each phase, draw the delays and the servers that are flooded. Their floods begin one
/// after another. Some servers restart.
#[test]
fn flooded_servers_share_the_log_whatever_their_past() {
    for seed in 0..12 {
        let mut rng = SeededRng::new(seed);
        let write_bytes = [10_000, 240_000][rng.below(2) as usize];
        let demand = [30, 300, UNLIMITED][rng.below(3) as usize];
        let mut ensemble = FloodedEnsemble::new(&[1, 1, 1], write_bytes, 2);
        ensemble.run(1000, FAST);
        for _ in 0..3 {
            let mut delay_ms = || [1, 5, 25, 100][rng.below(4) as usize];
            let delays = Delays { link_ms: delay_ms(), sync_ms: delay_ms() };
            for server in &mut ensemble.servers {
                server.demand = 0;
            }
            let first = rng.below(3) as usize;
            let flooded = [first, (first + 1) % 3];
            for index in flooded {
                if rng.below(4) == 0 {
                    ensemble.run(2000, delays);
                    ensemble.servers[index] = FloodedServer::new(0);
                }
                ensemble.servers[index].demand = demand;
                ensemble.run(rng.below(4000) as i64, delays);
            }
            ensemble.run(SETTLE_MS + PROBE_INTERVAL_MS, delays);
            ensemble.run(PROBE_INTERVAL_MS, delays);

            let answered = flooded.map(|index| ensemble.servers[index].latencies_ms.len());
            let [few, many] = [answered[0].min(answered[1]), answered[0].max(answered[1])];
            // Windows whose probes differ by one large write share a saturated log unevenly.
            let ratio_max = if ensemble.busy_percent() < 50 { 2 } else { 7 };
            assert!(ratio_max * few >= many, "seed {seed}: {answered:?} with {delays:?}");
        }
    }
}

/// Goal: after a sudden rise of the latency, a flood does not wait for the next regular probe.
#[test]
fn a_window_follows_slower_commits_within_a_few_rounds() {
    for (link_ms, sync_ms) in [(6, 4), (50, 25), (50, 75)] {
        for (demands, write_bytes) in
            [(&[8, 8, 8][..], 600_000), (&[64], 240_000), (&[64; 3], 10_000)]
        {
            let slow = Delays { link_ms, sync_ms };
            let [was_fast, always_slow] = [FAST, slow].map(|earlier| {
                let mut ensemble = FloodedEnsemble::new(demands, write_bytes, 2);
                ensemble.run(PROBE_INTERVAL_MS + 1000, earlier);
                ensemble.run(3000, slow);
                ensemble.answered()
            });
            assert!(
                4 * was_fast >= 3 * always_slow,
                "{demands:?} with {slow:?}: {was_fast} writes instead of {always_slow}"
            );
        }
    }
}

/// Returns the base latency after a probe whose rounds each apply `sizes` and take `latency_ms`.
fn base_after_probe(base_latency_ms: usize, sizes: &[usize], latency_ms: i64) -> usize {
    let header = RequestHeader { xid: 1, op: Op::SET_DATA };
    let client = Some(ClientHandle { conn: ConnId(0), serial: 1 });
    let write = UnappliedWrite::new(client, header, Now::default());
    let mut window = WriteWindow { base_latency_ms, ..WriteWindow::new() };
    while window.probe.is_some() {
        window.on_submitted(0, 0);
        for bytes in sizes {
            window.on_applied(Op::SET_DATA, *bytes, 0);
        }
        window.on_answered(&write, latency_ms);
        window.adjust();
    }
    window.base_latency_ms
}

#[test]
fn a_probe_does_not_take_large_writes_among_small_ones_for_a_queue() {
    let sizes = [[100; 15].as_slice(), &[600_000; 3]].concat();
    assert_eq!(base_after_probe(1, &sizes, 40), 40);
}

#[test]
fn a_probe_follows_every_fall_of_the_latency_but_only_a_clear_rise() {
    for (latency_ms, base_ms) in [(2, 2), (4, 3), (5, 5)] {
        assert_eq!(base_after_probe(3, &[100], latency_ms), base_ms);
    }
}

/// Goal: the queue that a stall leaves behind does not postpone the probe that ends it.
#[test]
fn a_window_forgets_a_stall_at_the_next_probe() {
    let mut ensemble = FloodedEnsemble::new(&[UNLIMITED], 200_000, 10);
    ensemble.run(PROBE_INTERVAL_MS + 1000, FAST);
    ensemble.run(2000, Delays { link_ms: 1, sync_ms: 200 });
    ensemble.run(PROBE_INTERVAL_MS, FAST);
    ensemble.run(PROBE_INTERVAL_MS, FAST);
    assert!(ensemble.worst_ms() <= 100, "{} ms", ensemble.worst_ms());
}

/// Goal: windows that take part in no shared probe do not keep raising each other's target.
#[test]
fn batches_on_several_servers_keep_the_queue_short() {
    let delays = Delays { link_ms: 1, sync_ms: 2 };
    let mut ensemble = FloodedEnsemble::new(&[0; 3], 10_000, 10);
    let mut worst_ms = 0;
    for now_ms in (0..60_000).step_by(10) {
        for (server, busy_ms) in ensemble.servers.iter_mut().zip([100, 137, 174]) {
            server.demand = if now_ms % (busy_ms + 200) < busy_ms { UNLIMITED } else { 0 };
        }
        ensemble.run(10, delays);
        let latencies_ms = ensemble.servers.iter().flat_map(|server| &server.latencies_ms);
        worst_ms = latencies_ms.copied().fold(worst_ms, i64::max);
    }
    assert!(worst_ms <= 400, "{worst_ms} ms");
}

/// Goal: floods on several servers of a slow ensemble do not keep raising each other's target.
#[test]
fn competing_windows_settle_on_a_slow_disk() {
    for (servers, write_bytes) in [(2, 100), (2, 10_000), (3, 10_000), (3, 100_000)] {
        let mut ensemble = FloodedEnsemble::new(&[UNLIMITED], write_bytes, 25);
        for _ in 1..servers {
            ensemble.run(6000, link(4));
            ensemble.servers.push(FloodedServer::new(UNLIMITED));
        }
        ensemble.run(10_000, link(4));
        // The worst latency varies by a factor of two from probe to probe, so compare long periods.
        let [settled_ms, later_ms] = [SETTLE_MS; 2].map(|duration_ms| {
            ensemble.run(duration_ms, link(4));
            ensemble.worst_ms()
        });
        assert!(
            2 * later_ms <= 3 * settled_ms,
            "{servers} servers, {write_bytes} bytes: {settled_ms} ms grew to {later_ms} ms"
        );
    }
}

/// Goal: probes take little of the time, even if a commit takes as long as their usual interval.
#[test]
fn a_flood_keeps_its_throughput_with_very_slow_commits() {
    for sync_ms in [250, 1000, 3000] {
        let slow = Delays { link_ms: 1, sync_ms };
        let mut ensemble = FloodedEnsemble::new(&[800], 100, 2);
        ensemble.run(60_000, slow);
        ensemble.run(120_000, slow);
        let percent = ensemble.answered() as i64 * sync_ms * 100 / (800 * 120_000);
        assert!(percent >= 75, "{percent}% of the throughput with syncs of {sync_ms} ms");
    }
}

/// Goal: a batch after a quiet interval is not delayed by the probe that was due in the meantime.
#[test]
fn an_occasional_batch_meets_no_probe() {
    let slow = Delays { link_ms: 1, sync_ms: 100 };
    let mut ensemble = FloodedEnsemble::new(&[60], 100_000, 2);
    ensemble.run(3000, slow);
    for _ in 0..3 {
        ensemble.servers[0].demand = 0;
        ensemble.run(PROBE_INTERVAL_MS, slow);
        ensemble.servers[0].demand = 60;
        ensemble.run(350, slow);
        assert_eq!(ensemble.answered(), 120);
    }
}

/// Goal: a window grows only by being used, so that it limits the next flood.
#[test]
fn a_changing_latency_does_not_inflate_an_unused_window() {
    let mut ensemble = FloodedEnsemble::new(&[1], 100, 2);
    for delay_ms in [1, 50].repeat(10) {
        ensemble.run(PROBE_INTERVAL_MS, link(delay_ms));
    }
    ensemble.run(1000, link(1));
    ensemble.servers[0].demand = UNLIMITED;
    ensemble.run(1000, link(1));
    assert!(ensemble.worst_ms() <= 60, "{} ms", ensemble.worst_ms());
}

#[test]
fn only_an_idle_window_accepts_a_burst() {
    let header = RequestHeader { xid: 1, op: Op::SET_DATA };
    let mut write = UnappliedWrite::new(None, header, Now::default());
    write.bulk_cost = 4 << 20;
    let mut window = WriteWindow { base_latency_ms: 1, probe: None, ..WriteWindow::new() };
    for (now_ms, is_full) in [(0, false), (1, true), (1 + IDLE_AFTER_MS, false)] {
        window.on_submitted(write.bulk_cost, now_ms);
        assert_eq!(window.is_full(), is_full, "at {now_ms} ms");
        window.on_answered(&write, now_ms);
    }
}

/// Returns a flooded window that has measured a base latency of 10 ms.
fn settled_window() -> WriteWindow {
    let mut window = WriteWindow { size: 8 * SIZE_MIN, ..WriteWindow::new() };
    for _ in 0..5 {
        complete_round(&mut window, 10, 0, 0);
    }
    assert_eq!(window.base_latency_ms, 10);
    window
}

/// Submits and answers one bulk write, while `foreign` large writes of other servers are applied.
/// All transactions have the time `time_ms`.
fn complete_round(window: &mut WriteWindow, latency_ms: i64, foreign: usize, time_ms: i64) {
    let header = RequestHeader { xid: 1, op: Op::SET_DATA };
    let client = Some(ClientHandle { conn: ConnId(0), serial: 1 });
    let mut write = UnappliedWrite::new(client, header, Now::default());
    write.bulk_cost = 100_000;
    window.on_submitted(write.bulk_cost, 0);
    window.on_applied(Op::SET_DATA, 100, time_ms);
    for _ in 0..foreign {
        window.on_applied(Op::SET_DATA, SIZE_MIN, time_ms);
    }
    window.on_answered(&write, latency_ms);
    window.adjust();
}

#[test]
fn a_fast_round_lowers_the_base_latency_but_not_the_size() {
    let mut window = settled_window();
    complete_round(&mut window, 4, 0, 0);
    assert_eq!((window.base_latency_ms, window.size), (4, 8 * SIZE_MIN));
}

/// Goal: a shared probe ignores the writes that preceded it, and discounts a foreign queue.
#[test]
fn a_shared_probe_measures_the_latency_without_a_queue() {
    // 16 large writes exceed the unloaded cost by the work of 32 ms.
    for (foreign, base_latency_ms) in [(0, 60), (16, 28)] {
        let mut window = settled_window();
        for latency_ms in [11, 60, 60] {
            complete_round(&mut window, latency_ms, foreign, PROBE_INTERVAL_MS);
        }
        assert_eq!(window.base_latency_ms, base_latency_ms, "{foreign} foreign writes");
    }
}

#[test]
fn a_first_probe_beside_a_foreign_queue_takes_a_part_of_the_latency_as_its_base() {
    let mut window = WriteWindow::new();
    complete_round(&mut window, 200, 16, 0);
    assert!((50..=100).contains(&window.base_latency_ms), "{} ms", window.base_latency_ms);
}
