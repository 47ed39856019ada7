//! Work that is large by nature is done in slices, and other clients are served between them.
//!
//! Method: one core with small limits, whose disk and ticks the test plays.

use zk_core::{Config, ConnId};
use zk_tests::drive::{DatabaseState, DriverEvent, ReplicaDriver, chaos, load};
use zk_tests::raw::{RawReply, request};
use zk_tests::{fixture, record};
use zk_wire::connect::ConnectResponse;
use zk_wire::{Code, Op, Reader};

const OWNER: u32 = 0;
const OTHER: u32 = 1;

/// A server on which the first client has 30 ephemerals below `/p`, and the id of that session.
fn driver() -> (ReplicaDriver, i64) {
    let config = Config { ephemerals_per_txn_max: 10, listed_at_once_max: 10, ..Config::default() };
    let mut driver = ReplicaDriver::new(config, chaos::start_time());
    [OWNER, OTHER].into_iter().for_each(|conn| driver.connect(conn, 0));
    driver.settle();
    let session = ConnectResponse::decode(&mut Reader::new(&driver.sent[0].1)).unwrap().session_id;
    call(&mut driver, OWNER, Op::CREATE, &record::create("/p", b"", 0));
    (0..30).for_each(|n| call(&mut driver, OWNER, Op::CREATE, &record::create(&child(n), b"", 1)));
    driver.sent.clear();
    (driver, session)
}

fn child(number: usize) -> String {
    format!("/p/{number:02}")
}

fn call(driver: &mut ReplicaDriver, conn: u32, op: Op, record: &[u8]) {
    driver.step(&DriverEvent::Frame(conn, request(op.0.abs(), op, record)));
    driver.settle();
}

fn tick(driver: &mut ReplicaDriver) {
    assert_eq!(driver.replica.deadline(driver.now), driver.now.mono_ms, "no slice is due");
    driver.step(&DriverEvent::Tick(0, 0));
    driver.settle();
}

fn replies(driver: &ReplicaDriver, conn: u32) -> Vec<RawReply> {
    let own = driver.sent.iter().filter(|(to, _)| *to == ConnId(conn));
    own.map(|(_, frame)| RawReply::parse(frame)).collect()
}

#[test]
fn a_close_is_answered_after_its_last_ephemeral() {
    let (mut driver, _) = driver();
    driver.step(&DriverEvent::Frame(OWNER, request(7, Op::CLOSE_SESSION, &[])));
    call(&mut driver, OWNER, Op::CREATE, &record::create("/late", b"", 0));
    // Another client takes over one of the paths meanwhile.
    call(&mut driver, OTHER, Op::DELETE, &record::path_int(&child(3), -1));
    call(&mut driver, OTHER, Op::CREATE, &record::create(&child(3), b"", 1));
    while replies(&driver, OWNER).is_empty() {
        let before = driver.replica.tree().ephemeral_count();
        tick(&mut driver);
        assert!(before - driver.replica.tree().ephemeral_count() <= 10);
    }
    let [reply] = &replies(&driver, OWNER)[..] else { panic!("a later request is answered") };
    assert_eq!((reply.header.xid, reply.header.code), (7, Code::OK));
    assert_eq!(reply.header.zxid, driver.logged());
    let now = DatabaseState::of_replica(&driver.replica);
    assert_eq!(now.ephemerals.values().flatten().collect::<Vec<_>>(), [&child(3)]);
    assert!(!now.znodes.contains_key("/late") && !driver.open.contains(&OWNER));
}

/// Goal: a session that has lost some of its ephemerals never comes back.
#[test]
fn a_restart_between_the_txns_finishes_the_end() {
    let (mut driver, session) = driver();
    call(&mut driver, OWNER, Op::CLOSE_SESSION, &[]);
    tick(&mut driver);
    assert_eq!(driver.replica.tree().ephemeral_count(), 28);
    let recovered = load(&driver.config, None, &driver.log).unwrap();
    assert_eq!(recovered.mismatches, None);
    let mut driver = ReplicaDriver::from_recovered(
        driver.config.clone(),
        driver.now,
        recovered,
        driver.log.clone(),
    );
    while driver.replica.knows_session(session) {
        driver.connect(OWNER, session);
        assert!(driver.sent.is_empty() && driver.closing.contains(&OWNER));
        tick(&mut driver);
    }
    assert_eq!(driver.replica.tree().ephemeral_count(), 0);
}

#[test]
fn a_long_list_shows_its_end_and_keeps_the_order_of_its_session() {
    let (mut driver, _) = driver();
    call(&mut driver, OWNER, Op::GET_CHILDREN, &record::path_watch("/p", true));
    call(&mut driver, OWNER, Op::CREATE, &record::create("/p/own", b"", 0));
    tick(&mut driver);
    for number in [0, 1, 20] {
        call(&mut driver, OTHER, Op::DELETE, &record::path_int(&child(number), -1));
    }
    call(&mut driver, OTHER, Op::CREATE, &record::create("/p/new", b"", 0));
    assert_eq!((replies(&driver, OTHER).len(), replies(&driver, OWNER).len()), (4, 0));
    while replies(&driver, OWNER).is_empty() {
        tick(&mut driver);
    }
    let [list, event, created] = &replies(&driver, OWNER)[..] else { panic!("other replies") };
    let kept = (2..30).filter(|number| *number != 20).map(|number| format!("{number:02}"));
    assert_eq!(
        fixture::sorted_strings(&list.record),
        kept.chain(["new".into()]).collect::<Vec<_>>()
    );
    assert_eq!(event.event().unwrap().path, "/p");
    assert_eq!(created.header.zxid.0, list.header.zxid.0 + 1);
}

/// Goal: a list that a write of its own session follows at once does not show that write.
#[test]
fn a_long_list_between_two_writes_is_made_at_once() {
    let (mut driver, _) = driver();
    let delete = |number| request(1, Op::DELETE, &record::path_int(&child(number), -1));
    for frame in [delete(0), request(2, Op::GET_EPHEMERALS, &record::path("/")), delete(1)] {
        driver.step(&DriverEvent::Frame(OWNER, frame));
    }
    driver.settle();
    let listed = fixture::sorted_strings(&replies(&driver, OWNER)[1].record);
    assert_eq!(listed, (1..30).map(child).collect::<Vec<_>>());
}
