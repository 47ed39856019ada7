//! Tests that recovery from a snapshot and the log restores the state of the server.

use zk_core::StateLoader;
use zk_tests::drive::chaos::{self, EventGenerator};
use zk_tests::drive::{CollectedSnapshot, DatabaseState, DriverEvent, ReplicaDriver, load};
use zk_tests::search_size::search_size;

const LIVES: usize = 25;
const STEPS_MAX: usize = 2_500;

fn portrait(
    driver: &ReplicaDriver,
    snapshot: Option<&CollectedSnapshot>,
    seed: u64,
    through: usize,
) -> DatabaseState {
    let loaded = load(&driver.config, snapshot, &driver.log[..through]);
    let loaded = loaded.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    assert_eq!(loaded.mismatches, None, "seed {seed}: a txn's digest is not the tree's");
    DatabaseState::of_recovered(&loaded)
}

/// Goal: whenever the server stops, both the log alone and a snapshot plus the log restore its
/// data, stats, ACLs, owners, sessions, quotas and digest.
/// Method: run random traffic with many restarts. Before each restart, load the newest complete
/// snapshot and the durable part of the log, and compare the result with the replica. Then make the
/// rest of the log durable and compare again. The server restarts from the loaded state.
fn lives(seed: u64) {
    let config = chaos::config(seed);
    let mut chaos = EventGenerator::new(seed);
    let mut driver = ReplicaDriver::new(config.clone(), chaos::start_time());
    let mut newest: Option<CollectedSnapshot> = None;
    let mut with_snapshot = 0;
    let mut with_tail = 0;
    for _ in 0..LIVES {
        for _ in 0..chaos.rng().below(STEPS_MAX) {
            let event = chaos.next_event(&driver);
            driver.step(&event);
            chaos.consume_replies(&mut driver);
            if let Some(done) = driver.snapshot.as_ref().filter(|snapshot| snapshot.complete) {
                newest = Some(done.clone());
            }
        }
        let durable = driver.log.partition_point(|(zxid, _)| *zxid <= driver.durable);
        let running = DatabaseState::of_replica(&driver.replica);
        assert_eq!(running.zxid, driver.durable, "what is durable is applied");
        let loaded = portrait(&driver, None, seed, durable);
        loaded.assert_same(&running, &format!("seed {seed}, the log alone"));
        if let Some(snapshot) = &newest {
            let loaded = portrait(&driver, Some(snapshot), seed, durable);
            loaded.assert_same(&running, &format!("seed {seed}, snapshot at {}", snapshot.zxid));
            with_snapshot += 1;
        }
        with_tail += usize::from(durable < driver.log.len());
        // An unacknowledged transaction may survive the restart, and then takes effect.
        let keeps_tail = chaos.rng().one_in(2);
        let kept = if keeps_tail { driver.log.len() } else { durable };
        driver.settle();
        let settled = DatabaseState::of_replica(&driver.replica);
        let all = portrait(&driver, newest.as_ref(), seed, driver.log.len());
        all.assert_same(&settled, &format!("seed {seed}, with the tail"));
        driver.log.truncate(kept);
        let recovered = load(&config, newest.as_ref(), &driver.log).expect("loaded just now");
        let log = std::mem::take(&mut driver.log);
        driver = ReplicaDriver::from_recovered(config.clone(), driver.now, recovered, log);
        chaos.on_restart();
    }
    println!("seed {seed}: {} txns, {with_snapshot} snapshots", driver.log.len());
    assert!(
        with_snapshot > LIVES / 2 && with_tail > 2,
        "seed {seed}: {with_snapshot}, {with_tail}"
    );
}

#[test]
fn recovery_restores_the_state_of_the_running_server() {
    (1..=search_size(1, 4)).for_each(lives);
}

/// Goal: an incomplete snapshot is refused, wherever it ends.
#[test]
fn an_incomplete_snapshot_is_refused() {
    let mut chaos = EventGenerator::new(9);
    let mut driver = ReplicaDriver::new(chaos::config(9), chaos::start_time());
    let mut snapshot = None;
    while snapshot.is_none() || driver.log.len() < 1_000 {
        let event = chaos.next_event(&driver);
        driver.step(&event);
        chaos.consume_replies(&mut driver);
        let whole = driver.snapshot.clone().filter(|s| s.complete && s.pieces.len() > 6);
        snapshot = whole.or(snapshot);
    }
    let snapshot = snapshot.expect("the loop went on until there was one");
    assert!(load(&driver.config, Some(&snapshot), &[]).is_ok());
    for count in 0..snapshot.pieces.len() {
        let pieces = snapshot.pieces[..count].to_vec();
        let half = CollectedSnapshot { pieces, ..snapshot.clone() };
        assert!(load(&driver.config, Some(&half), &[]).is_err(), "{count} pieces");
        let mut without = snapshot.clone();
        let piece = without.pieces.remove(count);
        // The loader does not notice a missing piece without znodes. Only the checks of the
        // snapshot file cover sessions.
        if piece.len() > 1 && piece[0] != b'S' {
            assert!(load(&driver.config, Some(&without), &[]).is_err(), "without piece {count}");
        }
    }
    let mut loader = StateLoader::new(&driver.config);
    assert!(loader.load_piece(&[]).is_err(), "an empty piece");
}

#[test]
fn a_failed_snapshot_is_repeated_after_a_second_and_then_less_often() {
    let mut driver = ReplicaDriver::new(zk_core::Config::default(), chaos::start_time());
    driver.step(&DriverEvent::SnapshotWanted);
    for pause_s in [1, 2, 4, 8, 16, 32, 60, 60] {
        assert!(driver.snapshot.take().is_some(), "before the pause of {pause_s} s");
        driver.step(&DriverEvent::SnapshotFailed);
        driver.step(&DriverEvent::Tick(pause_s * 1000 - 1, 0));
        assert!(driver.snapshot.is_none(), "in the pause of {pause_s} s");
        driver.step(&DriverEvent::Tick(1, 0));
    }
}
