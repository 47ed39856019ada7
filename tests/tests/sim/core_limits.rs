//! Limits apply to what a request expands to: its transaction, or its reply.

use zk_core::{Config, Effect};
use zk_tests::drive::{DatabaseState, DriverEvent, ReplicaDriver, chaos, expansion};
use zk_tests::raw::{RawReply, request};
use zk_tests::search_size::search_size;
use zk_tests::{keeper, record};
use zk_wire::{Acl, Code, Op};

const LARGE: usize = 900_000;

fn driver(config: Config) -> ReplicaDriver {
    let password_digest = Some((|bytes| format!("{bytes:x?}")) as fn(&[u8]) -> String);
    let mut driver = ReplicaDriver::new(Config { password_digest, ..config }, chaos::start_time());
    (0..2).for_each(|conn| driver.connect(conn, 0));
    driver.settle();
    driver
}

fn send(driver: &mut ReplicaDriver, conn: u32, op: Op, record: &[u8]) {
    driver.step(&DriverEvent::Frame(conn, request(1, op, record)));
}

fn log_in(driver: &mut ReplicaDriver, user: &str) -> Code {
    driver.call(Op::AUTH, &record::auth("digest", user.as_bytes()))
}

#[test]
fn identities_do_not_grow_a_txn_without_bound() {
    let mut driver = driver(Config::default());
    (0..500).for_each(|user| assert_eq!(log_in(&mut driver, &format!("{user}:p")), Code::OK));
    let own = |entries: i32| (1..=entries).map(|n| Acl::new(n, "auth", "")).collect::<Vec<_>>();
    let create = |entries| record::create_acl("/n", None, &own(entries), 2);
    let before = DatabaseState::of_replica(&driver.replica).digest;
    for (op, record) in [
        (Op::MULTI, record::multi(&vec![(Op::CREATE, create(1)); 2_000])),
        (Op::CREATE, create(2_000)),
        (Op::SET_ACL, record::set_acl("/", &own(2_000), -1)),
    ] {
        assert_eq!(driver.call(op, &record), Code::BAD_ARGUMENTS, "{op:?}");
        assert!(driver.log.last().unwrap().1.len() < 100);
    }
    assert_eq!(DatabaseState::of_replica(&driver.replica).digest, before);
    let fits = record::multi(&vec![(Op::CREATE, create(1)); 100]);
    assert_eq!(driver.call(Op::MULTI, &fits), Code::OK);
    assert!(driver.log.last().unwrap().1.len() > 1 << 20);
}

/// Goal: a write of any shape is refused if its transaction is above the limit, and only then.
#[test]
fn txns_near_the_limit_stay_below_it() {
    let seeds = search_size(6, 20);
    let accepted = (1..=seeds as u64).filter(|seed| expansion::run(*seed).unwrap()).count();
    assert!((1..seeds).contains(&accepted), "{accepted} are accepted");
}

/// Goal: a learner can send all identities of a client to its leader.
#[test]
fn identities_are_limited_in_number_and_length() {
    for (name_bytes, accepted) in [(1, 1023), (20_000, 2)] {
        let mut driver = driver(Config::default());
        let user = |number| format!("{number}{}:p", "u".repeat(name_bytes));
        let count = (0..5_000).take_while(|n| log_in(&mut driver, &user(*n)) == Code::OK).count();
        assert_eq!(count, accepted);
    }
}

#[test]
fn a_multi_of_reads_has_a_bounded_reply() {
    let mut driver = driver(Config::default());
    driver.call(Op::CREATE, &record::create("/a", &[0; LARGE], 0));
    let reads =
        |count| record::multi(&vec![(Op::GET_DATA, record::path_watch("/a", false)); count]);
    assert_eq!(driver.call(Op::MULTI_READ, &reads(30)), Code::OK);
    send(&mut driver, 0, Op::MULTI_READ, &reads(400));
    assert!(driver.effects.list.iter().any(|it| matches!(it, Effect::ClientRefused { .. })));
    assert_eq!(RawReply::parse(&driver.sent[0].1).header.code, Code::BAD_ARGUMENTS);
}

/// Sends a multiRead that repeats one read of `path`, and returns the reply.
fn repeat_read(driver: &mut ReplicaDriver, op: Op, path: &str, count: usize) -> RawReply {
    let reads = record::multi(&vec![(op, record::path_watch(path, false)); count]);
    send(driver, 0, Op::MULTI_READ, &reads);
    RawReply::parse(&driver.sent.last().unwrap().1)
}

#[test]
fn a_multi_of_reads_has_any_number_of_operations_by_default() {
    let reply = repeat_read(&mut driver(Config::default()), Op::GET_DATA, "/", 1_001);
    assert_eq!(reply.header.code, Code::OK);
}

/// Goal: the configured limits count operations and bytes exactly as ZooKeeper does.
/// Method: the data has 7 bytes. The only child's name also counts as 7, but is encoded in 9.
#[test]
fn a_multi_of_reads_obeys_the_configured_limits() {
    let mut driver = driver(Config {
        multi_read_ops_max: Some(4),
        multi_read_bytes_max: Some(14),
        ..Config::default()
    });
    assert_eq!(driver.call(Op::CREATE, &record::create("/a", &[0; 7], 0)), Code::OK);
    assert_eq!(driver.call(Op::CREATE, &record::create("/a/été", b"", 0)), Code::OK);
    assert_eq!(repeat_read(&mut driver, Op::GET_DATA, "/missing", 4).header.code, Code::OK);
    let refused = repeat_read(&mut driver, Op::GET_DATA, "/missing", 5);
    assert_eq!((refused.header.code, refused.record.len()), (Code::BAD_ARGUMENTS, 0));
    for op in [Op::GET_DATA, Op::GET_CHILDREN] {
        let accepted = repeat_read(&mut driver, op, "/a", 2);
        assert_eq!(accepted.header.code, Code::OK, "{op:?}");
        let refused = repeat_read(&mut driver, op, "/a", 3);
        assert_eq!((refused.header.code, refused.record), (Code::BAD_ARGUMENTS, accepted.record));
    }
}

#[test]
fn a_keeper_connection_does_not_escape_the_configured_limits() {
    let mut driver = driver(Config {
        keeper_features: true,
        multi_read_ops_max: Some(4),
        multi_read_bytes_max: Some(1_000),
        ..Config::default()
    });
    assert_eq!(driver.call(Op::CREATE, &record::create("/a", &[0; 600], 0)), Code::OK);
    assert_eq!(driver.call(Op::GET_DATA, &keeper::flags_record()), Code::OK);
    for (op, count_max) in [(Op::EXISTS, 4), (Op::GET_DATA, 1)] {
        assert_eq!(repeat_read(&mut driver, op, "/a", count_max).header.code, Code::OK, "{op:?}");
        let refused = repeat_read(&mut driver, op, "/a", count_max + 1);
        assert_eq!(refused.header.code, Code::BAD_ARGUMENTS, "{op:?}");
    }
}

/// Goal: Keeper's replies are limited individually, and together if one commit releases them.
/// Method: a memory limit lowers the reply limit to 40 MiB. Lists of 36 MB wait behind writes.
#[test]
fn keeper_lists_have_bounded_replies() {
    let mut driver =
        driver(Config { keeper_features: true, pending_bytes_max: 10 << 20, ..Config::default() });
    driver.connect(2, 0);
    driver.settle();
    let create = record::create("/", &[0; LARGE], 2);
    for _ in 0..40 {
        assert_eq!(driver.call(Op::CREATE, &create), Code::OK);
    }
    let (op, list) = keeper::detailed_list("/", false, 0, [true, true]);
    for conn in 0..3 {
        send(&mut driver, conn, Op::GET_DATA, &keeper::flags_record());
        send(&mut driver, conn, Op::SET_DATA, &record::set_data("/", None, -1));
        send(&mut driver, conn, op, &list);
        assert!(driver.effects.list.iter().any(|effect| matches!(effect, Effect::Pause { .. })));
    }
    driver.settle();
    let codes = [0, 1, 2].map(|conn| {
        let (_, reply) = driver.sent.iter().rfind(|(to, _)| to.0 == conn).unwrap();
        RawReply::parse(reply).header.code
    });
    assert_eq!(codes, [Code::OK, Code::OK, Code::BAD_ARGUMENTS]);
    assert_eq!(driver.open.len(), 3);

    for _ in 0..7 {
        driver.call(Op::CREATE, &create);
    }
    assert_eq!(driver.call(op, &list), Code::BAD_ARGUMENTS);
}

/// The number of waiting reads of a large znode that exceed what connections may borrow.
const SHARED_READS: usize = (4usize << 20).div_ceil(LARGE);

/// Goal: small reads after a large write count as large, but pause a client only once the shared
/// limit for borrowing is reached.
#[test]
fn reads_behind_a_large_write_share_one_limit() {
    let mut driver = driver(Config::default());
    let reads_until_pause = [0, 1].map(|conn| {
        send(&mut driver, conn, Op::SET_DATA, &record::set_data("/", Some(&[0; LARGE]), -1));
        (1..=100).find(|_| {
            send(&mut driver, conn, Op::GET_DATA, &record::path_watch("/zookeeper", false));
            driver.paused.contains(&conn)
        })
    });
    assert_eq!(reads_until_pause, [Some(SHARED_READS), Some(2)]);
    driver.settle();
    assert!(driver.paused.is_empty());
}

/// Goal: the core pauses a client after a few waiting reads of a large znode, in each queue.
#[test]
fn reads_that_wait_count_with_their_replies() {
    let [small, large] = [0, LARGE].map(|bytes| record::set_data("/", Some(&vec![0; bytes]), -1));
    for case in ["large before", "own write", "another's write", "handshake", "throttle"] {
        let throttle_requests_max = usize::from(case == "throttle");
        let mut driver = driver(Config { throttle_requests_max, ..Config::default() });
        send(&mut driver, u32::from(case != "own write"), Op::SET_DATA, &large);
        if case == "large before" {
            driver.settle();
        }
        let conn = if case == "handshake" { 2 } else { 0 };
        match conn {
            2 => driver.connect(conn, 0),
            _ => send(&mut driver, conn, Op::SET_DATA, &record::set_data("/zookeeper", None, -1)),
        }
        let mut reads = 0;
        while !driver.paused.contains(&conn) {
            send(&mut driver, conn, Op::GET_DATA, &record::path_watch("/", false));
            reads += 1;
            assert!(reads <= SHARED_READS, "{case}");
        }
        driver.settle();
        let replies = driver.sent.iter().filter(|(_, reply)| reply.len() > LARGE).count();
        assert_eq!((replies, driver.paused.len()), (reads, 0), "{case}");
        assert_eq!(driver.call(Op::SET_DATA, &small), Code::OK);
    }
}
