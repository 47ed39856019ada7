//! The core gives the same effects for the same events, whatever else is different.

use zk_tests::drive::chaos::{self, EventGenerator};
use zk_tests::drive::{DatabaseState, ReplicaDriver};
use zk_tests::search_size::search_size;

const STEPS: usize = 40_000;

/// Goal: same state and same event give the same effects, to the byte.
/// Method: two replicas get the same random events and must agree after each one. They live at
/// other addresses, and one of them is given a fresh list of effects each time.
fn twins(seed: u64) {
    let config = chaos::config(seed);
    let mut first = ReplicaDriver::new(config.clone(), chaos::start_time());
    let _elsewhere: Vec<Vec<u8>> = (0..500).map(|n| vec![0; n * 7]).collect();
    let mut second = ReplicaDriver::new(config, chaos::start_time());
    let mut chaos = EventGenerator::new(seed);
    let mut effects = 0;
    let mut appended = 0;
    for at in 0..STEPS {
        let event = chaos.next_event(&first);
        first.step(&event);
        second.effects = Default::default();
        second.step(&event);
        let a = &first.effects;
        let b = &second.effects;
        assert_eq!(a.list, b.list, "seed {seed}, step {at}: {event:?}");
        assert_eq!(a.bytes, b.bytes, "seed {seed}, step {at}: {event:?}");
        assert_eq!(
            first.replica.deadline(first.now),
            second.replica.deadline(second.now),
            "seed {seed}, step {at}"
        );
        effects += a.list.len();
        appended = first.log.len();
        chaos.consume_replies(&mut first);
        second.sent.clear();
    }
    println!("seed {seed}: {effects} effects, {appended} txns");
    assert!(appended > STEPS / 10, "seed {seed}: {appended} txns are too few to show anything");
    assert_eq!(
        DatabaseState::of_replica(&first.replica),
        DatabaseState::of_replica(&second.replica)
    );
}

#[test]
fn same_events_give_same_effects() {
    (1..=search_size(1, 4)).for_each(twins);
}

/// Goal: the events decide; another seed gives another run, so that the test above compares
/// something.
#[test]
fn other_events_give_other_effects() {
    let digest = |seed| {
        let mut driver = ReplicaDriver::new(chaos::config(seed), chaos::start_time());
        let mut chaos = EventGenerator::new(seed);
        for _ in 0..3_000 {
            let event = chaos.next_event(&driver);
            driver.step(&event);
            chaos.consume_replies(&mut driver);
        }
        driver.settle();
        driver.replica.tree().digest()
    };
    assert_eq!(digest(1), digest(1));
    assert_ne!(digest(1), digest(2));
}
