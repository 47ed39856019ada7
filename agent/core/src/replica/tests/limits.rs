//! Tests each limit on requests with the last value that is accepted and the first that is not.

use zk_wire::request::{
    encode_auth, encode_create, encode_path, encode_path_watch, encode_set_data, flags,
};
use zk_wire::{Acl, Code, Op, Reader, keeper, multi};

use super::standalone::{StandaloneDriver, TIMEOUT_MS};
use crate::config::Config;
use crate::conn::IDS_MAX;
use crate::event::Event;
use crate::ids::ConnId;
use crate::request::prepare::is_due_for_deletion;
use crate::tree::ZnodeKind;
use crate::tree::znode::TTL_MAX_MS;
use crate::trouble::Trouble;
use crate::txn::Txn;

fn connected(config: Config) -> StandaloneDriver {
    let mut driver = StandaloneDriver::new(config);
    driver.connect(0);
    driver
}

fn create(driver: &mut StandaloneDriver, path: &str, data_bytes: usize) -> Code {
    let data = vec![0; data_bytes];
    driver.call(0, Op::CREATE, |out| encode_create(out, path, Some(&data), &Acl::open(), 0, None)).0
}

fn use_keeper(driver: &mut StandaloneDriver) {
    driver.call(0, Op::GET_DATA, |out| encode_path_watch(out, keeper::FEATURE_FLAGS_PATH, false));
}

fn multi_read(driver: &mut StandaloneDriver, op: Op, count: usize) -> Code {
    let (code, _) = driver.call(0, Op::MULTI_READ, |out| {
        for _ in 0..count {
            multi::encode_header(out, op.0, false, -1);
            encode_path_watch(out, "/a", true);
        }
        multi::encode_end(out);
    });
    assert_eq!(driver.replica.watches().iter().count(), 0, "a multi sets no watches");
    assert_eq!(driver.refusals.pop(), (code != Code::OK).then_some(Trouble::TooLarge));
    code
}

#[test]
fn the_limits_of_a_read_only_multi() {
    // ZooKeeper counts the data and each name with its length. Keeper counts the whole result.
    for (is_keeper, op, result_bytes) in [
        (false, Op::GET_DATA, 10),
        (false, Op::GET_CHILDREN, 4 + 1),
        (true, Op::GET_DATA, 9 + 4 + 10 + 68),
        (true, Op::GET_CHILDREN, 9 + 4 + 4 + 1),
        (true, Op::GET_CHILDREN2, 9 + 4 + 4 + 1 + 68),
        (true, Op::EXISTS, 9 + 68),
    ] {
        for (multi_read_ops_max, multi_read_bytes_max, code) in [
            (Some(2), Some(2 * result_bytes), Code::OK),
            (Some(1), None, Code::BAD_ARGUMENTS),
            (None, Some(2 * result_bytes - 1), Code::BAD_ARGUMENTS),
        ] {
            let mut driver = connected(Config {
                multi_read_ops_max,
                multi_read_bytes_max,
                keeper_features: is_keeper,
                ..Config::default()
            });
            use_keeper(&mut driver);
            create(&mut driver, "/a", 10);
            create(&mut driver, "/a/b", 0);
            assert_eq!(multi_read(&mut driver, op, 2), code, "{op:?}, Keeper: {is_keeper}");
        }
    }
}

#[test]
fn each_write_of_a_keeper_connection_is_limited_like_an_ordinary_request() {
    let config = Config { keeper_features: true, request_bytes_max: 100, ..Config::default() };
    let mut driver = connected(config);
    assert_eq!(driver.replica.keeper_request_bytes_max(ConnId(0)), None);
    use_keeper(&mut driver);
    assert_eq!(driver.replica.keeper_request_bytes_max(ConnId(0)), Some(8 << 20));
    for (extra_bytes, code) in [(0, Code::OK), (1, Code::CONNECTION_LOSS)] {
        // The path, the length of the data and the version take 13 bytes.
        let set = |out: &mut Vec<u8>, header_bytes: usize| {
            encode_set_data(out, "/", Some(&vec![0; 100 - 13 - header_bytes + extra_bytes]), -1);
        };
        assert_eq!(driver.call(0, Op::SET_DATA, |out| set(out, 8)).0, code);
        let (multi_code, _) = driver.call(0, Op::MULTI, |out| {
            for _ in 0..2 {
                multi::encode_header(out, Op::SET_DATA.0, false, -1);
                set(out, multi::HEADER_BYTES);
            }
            multi::encode_end(out);
        });
        assert_eq!(multi_code, code);
    }
    assert_eq!(driver.refusals, [Trouble::TooLarge; 2]);
}

#[test]
fn the_flags_and_the_ttl_of_a_create_must_match() {
    use flags::{CONTAINER, PERSISTENT, PERSISTENT_SEQUENTIAL_TTL, PERSISTENT_TTL};
    for (ttl_znodes, op, flags, ttl_ms, code) in [
        (true, Op::CREATE_TTL, PERSISTENT_TTL, Some(0), Code::BAD_ARGUMENTS),
        (true, Op::CREATE_TTL, PERSISTENT_TTL, Some(1), Code::OK),
        (true, Op::CREATE_TTL, PERSISTENT_SEQUENTIAL_TTL, Some(TTL_MAX_MS), Code::OK),
        (true, Op::CREATE_TTL, PERSISTENT_TTL, Some(TTL_MAX_MS + 1), Code::BAD_ARGUMENTS),
        (true, Op::CREATE_TTL, PERSISTENT, Some(-1), Code::BAD_ARGUMENTS),
        (true, Op::CREATE, PERSISTENT_TTL, None, Code::BAD_ARGUMENTS),
        (true, Op::CREATE, 7, None, Code::BAD_ARGUMENTS),
        (false, Op::CREATE_TTL, PERSISTENT_TTL, Some(1), Code::UNIMPLEMENTED),
        (false, Op::CREATE_CONTAINER, CONTAINER, None, Code::OK),
    ] {
        let mut driver =
            connected(Config { ttl_znodes, ttl_if_present: true, ..Config::default() });
        let encode = |out: &mut _| encode_create(out, "/a", None, &Acl::open(), flags, ttl_ms);
        assert_eq!(driver.call(0, op, encode).0, code, "{op:?} {flags} {ttl_ms:?}");
    }
}

#[test]
fn the_age_at_which_a_znode_is_deleted() {
    use ZnodeKind::{Container, Ttl};
    for (kind, cversion, age_ms, container_never_used_ms, is_due) in [
        (Ttl(10), 0, 10, 0, false),
        (Ttl(10), 0, 11, 0, true),
        (Container, 0, 10, 10, false),
        (Container, 0, 11, 10, true),
        (Container, 0, 11, 0, false),
        (Container, 1, 0, 0, true),
    ] {
        for (is_top_level, private_subtrees) in [(false, true), (true, false), (true, true)] {
            let config = Config { container_never_used_ms, private_subtrees, ..Config::default() };
            let is_kept = kind == Container && is_top_level && private_subtrees;
            let actual = is_due_for_deletion(kind, is_top_level, cversion, age_ms, &config);
            assert_eq!(actual, is_due && !is_kept, "{kind:?} {cversion} {age_ms}");
        }
    }
}

#[test]
fn a_close_lists_its_ephemerals_only_if_they_fit_into_a_request() {
    let path = format!("/{}", "e".repeat(95));
    for (request_bytes_max, close_session_paths, is_listed) in
        [(100, true, true), (99, true, false), (100, false, false)]
    {
        let config = Config { request_bytes_max, close_session_paths, ..Config::default() };
        let mut driver = connected(config);
        driver.create(0, 1, &path, flags::EPHEMERAL);
        driver.call(0, Op::CLOSE_SESSION, |_| {});
        let txn = Txn::decode(&driver.log.last().unwrap().1).unwrap();
        assert_eq!(txn.digest.is_some(), is_listed);
        assert!(driver.replica.tree().find(&path).is_none());
    }
}

#[test]
fn the_number_of_identities_is_limited() {
    let password_digest = Some((|_| "hash".to_owned()) as fn(&[u8]) -> String);
    let mut driver = connected(Config { password_digest, ..Config::default() });
    // The address is the first identity.
    for count in 2..=IDS_MAX + 1 {
        let login = format!("{count}:");
        let (code, _) =
            driver.call(0, Op::AUTH, |out| encode_auth(out, "digest", login.as_bytes()));
        assert_eq!(code == Code::OK, count <= IDS_MAX, "{count}");
    }
    assert_eq!((driver.closed, driver.refusals), (vec![ConnId(0)], vec![Trouble::Auth]));
    assert_eq!(driver.replica.status().stats.auth_failed, 1);
}

#[test]
fn a_throttled_request_may_wait_exactly_as_long_as_the_limits_allow() {
    for (waited_ms, refused, dropped) in
        [(50, 0, 0), (51, 1, 0), (TIMEOUT_MS, 1, 0), (TIMEOUT_MS + 1, 0, 1)]
    {
        let mut driver = connected(Config {
            throttle_requests_max: 1,
            throttled_op_wait_ms: 50,
            throttle_drops_late: true,
            ..Config::default()
        });
        driver.is_disk_stalled = true;
        driver.create(0, 1, "/a", 0);
        driver.request(0, 2, Op::SYNC, |out| encode_path(out, "/"));
        assert_eq!(driver.replica.conn_status(ConnId(0)).unwrap().outstanding, 2);
        driver.now.mono_ms += waited_ms;
        driver.sync_disk();
        let counts = driver.replica.metrics().counts;
        let actual = (counts.throttled, counts.throttled_refused, counts.throttled_dropped);
        assert_eq!(actual, (1, refused, dropped), "{waited_ms} ms");
        let conn = driver.replica.conn_status(ConnId(0)).unwrap();
        assert!(dropped == 1 || conn.outstanding == 0, "{conn:?}");
    }
}

#[test]
fn only_an_oversized_request_of_the_application_keeps_its_connection() {
    for (xid, op, stays) in [
        (1, Op::CREATE, true),
        (0, Op::CREATE, false),
        (1, Op::SET_WATCHES, false),
        (1, Op::AUTH, false),
    ] {
        let mut driver = connected(Config::default());
        let head = [i32::to_be_bytes(xid), op.0.to_be_bytes()].concat();
        driver.step(Event::ClientOversized { conn: ConnId(0), head: &head });
        assert_eq!((driver.closed.is_empty(), driver.sent.len()), (stays, stays.into()));
        let conn = driver.replica.conn_status(ConnId(0)).unwrap();
        assert_eq!((conn.stats.received, conn.outstanding), (2, 0));
        assert_eq!(driver.replica.status().stats.received, 2);
    }
}

/// Goal: the cache of long child lists never returns a stale list or another znode's.
/// Method: list more parents than the cache holds, and change some of them between the rounds.
#[test]
fn cached_child_lists_stay_current() {
    let mut driver = connected(Config::default());
    for parent in 0..18 {
        create(&mut driver, &format!("/{parent}"), 0);
        for child in 0..64 {
            create(&mut driver, &format!("/{parent}/{parent}-{child}"), 0);
        }
    }
    for round in 0..3 {
        for parent in (0..18).chain([17, 16, 0]) {
            let path = format!("/{parent}");
            let (_, body) = driver.call(0, Op::GET_CHILDREN, |out| {
                encode_path_watch(out, &path, false);
            });
            let mut reader = Reader::new(&body);
            let count = reader.int("count").unwrap();
            assert_eq!(count, 64 + if parent % 2 == 1 { round } else { 0 });
            for _ in 0..count {
                assert!(reader.string("name").unwrap().starts_with(&format!("{parent}-")));
            }
            assert!(reader.rest().is_empty());
        }
        for parent in (1..18).step_by(2) {
            create(&mut driver, &format!("/{parent}/{parent}-new{round}"), 0);
        }
    }
}
