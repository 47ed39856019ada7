//! The checker of histories, checked: correct histories pass, and each planted anomaly is found.

use std::collections::BTreeMap;

use zk_tests::drive::model::TreeChange;
use zk_tests::history::generate::{HistorySize, generate};
use zk_tests::history::mutate::{PLANTED_ANOMALIES, plant};
use zk_tests::history::search::{SearchSummary, search};
use zk_tests::history::{
    CheckSummary, CheckedGuarantees, ClientHistory, RecordedEvent, RecordedReply, RecordedRequest,
    check,
};
use zk_tests::rng::Rng;
use zk_tests::search_size::search_size;

const STRICT: CheckedGuarantees = CheckedGuarantees {
    linearizable_sync: true,
    linearizable_reads: false,
    session_order: false,
    expiry_slack_ms: Some(0),
};

fn history(seed: u64) -> ClientHistory {
    let servers = 1 + seed as usize % 5;
    let clients = 1 + seed as usize % 7;
    generate(seed, HistorySize { servers, clients, steps: 1500 })
}

/// Goal: no false alarm. Method: histories of an ensemble of maps that cannot be wrong.
#[test]
fn correct_histories_pass() {
    let mut all = CheckSummary::default();
    let seeds = search_size(200, 1000);
    for seed in 0..seeds as u64 {
        match check(&history(seed), &STRICT) {
            Ok(summary) => all += summary,
            Err(found) => panic!("seed {seed}: {} anomalies, first {}", found.len(), found[0]),
        }
    }
    println!("{all:?}");
    assert!(
        all.reads > 50 * seeds && all.watches > 5 * seeds && all.unknown > 5 * seeds,
        "{all:?}"
    );
}

/// Goal: whatever is wrong is found, and by the rule that is for it.
/// Method: one anomaly is planted in a correct history, many times for every kind.
#[test]
fn planted_anomalies_are_found() {
    let mut planted: BTreeMap<String, usize> = BTreeMap::new();
    let scale = search_size(1, 10);
    for seed in 0..50 * scale as u64 {
        let good = history(seed);
        let mut rng = Rng::new(seed);
        for (kind, rule) in PLANTED_ANOMALIES {
            let Some(bad) = plant(&good, *kind, &mut rng) else { continue };
            let Err(found) = check(&bad, &STRICT) else { panic!("seed {seed}: {kind:?} passes") };
            let hit = found.iter().any(|anomaly| anomaly.rule == *rule);
            assert!(hit, "seed {seed}: {kind:?} is not found by {rule:?} but by {}", found[0]);
            *planted.entry(format!("{kind:?}")).or_default() += 1;
        }
    }
    let total: usize = planted.values().sum();
    println!("{total}: {planted:#?}");
    assert!(total >= 1000 * scale, "{total} planted only");
    for (kind, _) in PLANTED_ANOMALIES {
        let count = planted.get(&format!("{kind:?}")).copied().unwrap_or(0);
        assert!(count >= search_size(1, 30), "{kind:?} was planted {count} times only");
    }
}

/// Steps of the search for a znode.
const STEPS_MAX: usize = 50_000;

/// Goal: the search, too, raises no false alarm, and decides nearly always.
#[test]
fn correct_histories_have_an_order() {
    let mut all = SearchSummary::default();
    for seed in 0..300 {
        let found = search(&history(seed).entries, STEPS_MAX);
        let found = found.unwrap_or_else(|text| panic!("seed {seed}: {text}"));
        all.znodes += found.znodes;
        all.operations += found.operations;
        all.undecided += found.undecided;
    }
    println!("{all:?}");
    assert!(all.operations > 20_000 && all.undecided * 50 < all.znodes, "{all:?}");
}

/// Plants a read that is too old: after a sync, it shows what was there before a write that was
/// answered before that sync was called. False when there is no place for one.
fn plant_an_old_read(history: &mut ClientHistory, rng: &mut Rng) -> bool {
    let mut requests: BTreeMap<u64, (usize, RecordedRequest, usize)> = BTreeMap::new();
    // By path: what was read last and where, and where a write was answered that was called since.
    let mut shown: BTreeMap<String, (RecordedReply, usize, Option<usize>)> = BTreeMap::new();
    let mut synced: BTreeMap<i64, usize> = BTreeMap::new();
    let mut places = Vec::new();
    for (at, entry) in history.entries.iter().enumerate() {
        match &entry.event {
            RecordedEvent::Invoke { call, session, request, .. } => {
                let from = synced.remove(session).unwrap_or(0);
                if matches!(request, RecordedRequest::Sync) {
                    synced.insert(*session, at);
                }
                requests.insert(*call, (at, request.clone(), from));
            }
            RecordedEvent::Detached { session } => {
                synced.remove(session);
            }
            RecordedEvent::Return { call, reply, .. } => {
                let (called, request, from) = &requests[call];
                match (request, reply) {
                    (
                        RecordedRequest::Change(
                            TreeChange::SetData(path, ..) | TreeChange::Delete(path, _),
                        ),
                        RecordedReply::Changed(_),
                    ) => match shown.get_mut(path) {
                        Some((_, read, written @ None)) if *read < *called => *written = Some(at),
                        _ => {}
                    },
                    // Only a read after a sync has a place in the order.
                    (RecordedRequest::GetData(path, _), RecordedReply::Data(..)) if *from > 0 => {
                        match shown.get(path) {
                            // Names that the server gave are not searched.
                            Some((old, _, Some(written)))
                                if written < from && !path.contains("-") =>
                            {
                                places.push((at, old.clone()));
                            }
                            _ => {}
                        }
                        shown.insert(path.clone(), (reply.clone(), at, None));
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
    if places.is_empty() {
        return false;
    }
    let (at, old) = rng.pick(&places).clone();
    let RecordedEvent::Return { reply, .. } = &mut history.entries[at].event else { return false };
    *reply = old;
    true
}

/// Goal: without using zxids, the search either detects stale reads or reaches its step limit. It
/// never finds a valid order.
#[test]
fn old_reads_have_no_order() {
    let mut planted = 0;
    let mut found = 0;
    let seeds = search_size(45, 300);
    for seed in 0..seeds {
        let servers = 1 + seed as usize % 5;
        let clients = 2 + seed as usize % 3;
        let mut bad = generate(seed, HistorySize { servers, clients, steps: 8000 });
        if !plant_an_old_read(&mut bad, &mut Rng::new(seed)) {
            continue;
        }
        planted += 1;
        match search(&bad.entries, STEPS_MAX) {
            Err(_) => found += 1,
            Ok(searched) => assert!(searched.undecided > 0, "seed {seed}: {searched:?}"),
        }
    }
    println!("{found} of {planted}");
    assert!(planted >= seeds * 2 / 3 && found * 100 >= planted * 90, "{found} of {planted}");
}
